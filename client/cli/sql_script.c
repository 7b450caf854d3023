/* SPDX-License-Identifier: Apache-2.0 */
/* A scanner that knows only quotes, comments and the ends of statements. */
#include "client/cli/sql_script.h"

#include <ctype.h>
#include <string.h>

/* Updates *inside for the next one or two characters, and returns their number. */
static size_t step(char *inside, const char *at)
{
    if (strncmp(at, *inside == '*' ? "*/" : "/*", 2) == 0 && (*inside == 0 || *inside == '*')) {
        *inside = *inside == 0 ? '*' : 0;
        return 2;
    }
    if ((*inside == '\'' || *inside == '"') && at[0] == '\\' && (at[1] == '\\' || at[1] == *inside))
        return 2;
    if (*inside == 0 && strncmp(at, "\\G", 2) == 0)
        return 2;
    if (*inside == 0 && strncmp(at, "--", 2) == 0)
        *inside = '#';
    else if (*inside == 0 && strchr("'\"`#", *at) != NULL)
        *inside = *at;
    else if (*inside != '*' && *at == (*inside == '#' ? '\n' : *inside))
        *inside = 0;
    return 1;
}

bool sql_script_next(struct sql_script *script, const char **text)
{
    while (**text != '\0') {
        const char *at = *text;
        char before = script->inside;
        size_t len = step(&script->inside, at);
        bool is_versioned = strncmp(at, "/*!", 3) == 0 || strncmp(at, "/*M!", 4) == 0;
        bool is_token = before == 0 && script->inside != '#' &&
                        (script->inside != '*' || is_versioned) && !isspace((unsigned char)*at);

        script->vertical = is_token && strncmp(at, "\\G", 2) == 0;
        bool is_end = script->vertical || (is_token && *at == ';');
        *text += len;
        script->lines += *at == '\n';
        if (script->statement.len == 0 && (!is_token || is_end))
            continue;
        if (is_end)
            return true;
        if (script->statement.len == 0)
            script->first_line = script->lines + 1;
        buf_append(&script->statement, at, len);
    }
    return false;
}
