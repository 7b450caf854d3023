/* SPDX-License-Identifier: Apache-2.0 */
/* As in Doris, the innermost directory of a name counts, and the file's own name does not. */
#include "formats/convert/path_row.h"

#include <strings.h>

#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/base/percent.h"
#include "common/base/utf8.h"

static struct slice find_value(const char *path, const char *name)
{
    const size_t len = strlen(name);
    struct slice value = {0};

    for (const char *end; (end = strchr(path, '/')) != NULL; path = end + 1)
        if ((size_t)(end - path) > len && strncasecmp(path, name, len) == 0 && path[len] == '=')
            value = slice_of(path + len + 1, (size_t)(end - path) - len - 1);
    return slice_equal_str(value, "__HIVE_DEFAULT_PARTITION__") ? slice_str("\\N") : value;
}

int path_row_set(struct path_row *row, const struct load_names *names, const char *path,
                 struct tg_errmsg *msg)
{
    static const char padding[64];

    TG_CHECK(names->count <= PATH_COLUMNS_MAX);
    buf_clear(&row->text);
    for (uint32_t i = 0; i < names->count; i++) {
        const struct slice value = find_value(path, names->names[i]);

        if (value.data == NULL)
            return tg_fail(msg, TG_INVALID, "COLUMNS FROM PATH: the path has no directory %s=VALUE",
                           names->names[i]);
        percent_decode(value, false, &row->text);
        row->bounds[i + 1] = (uint32_t)row->text.len;
        if (row->text.len > 0 && row->text.err == 0 && !utf8_valid(row->text.data, row->text.len))
            return tg_fail(msg, TG_INVALID, "COLUMNS FROM PATH: the value of %s is not UTF-8",
                           names->names[i]);
    }
    buf_append(&row->text, padding, sizeof padding);
    return row->text.err == 0 ? 0 : tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
}
