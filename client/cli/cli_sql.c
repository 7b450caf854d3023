/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate sql: statements over Doris's HTTP query API. */
#include <errno.h>
#include <histedit.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/sql_script.h"
#include "client/cli/table_print.h"
#include "common/base/check.h"
#include "common/base/terminal.h"
#include "common/operation/result.h"
#include "common/types/ids.h"
#include "sql/expr/sql_lexer.h"

enum { STATEMENT_BYTES_MAX = 16 * 1024 * 1024, HISTORY_ENTRIES = 1000 };

struct shell {
    struct client *client;
    const char *db;
    char used_db[NAME_BYTES];
    bool as_json, as_csv;
    const char *source; /* the name of the script, for error messages; may be NULL */
    struct sql_script script;
};

static void print_no_effect(const struct json_value *list, FILE *out)
{
    for (size_t i = 0; list != NULL && i < json_value_count(list); i++) {
        struct slice text = json_value_text(json_value_at(list, i));
        const char *remark = result_note_remark(text);

        fprintf(out, "note: %.*s%s%s\n", (int)text.len, (const char *)text.data,
                remark[0] != '\0' ? " " : "", remark);
    }
}

/* HTTP has no sessions, so USE is handled here. */
static bool parse_use(const char *statement, char db[NAME_BYTES])
{
    struct sql_lexer lexer;
    bool is_use = sql_lexer_open(&lexer, statement, strlen(statement), NULL) == 0 &&
                  sql_lexer_take(&lexer, "USE") &&
                  sql_lexer_name(&lexer, "a database", db, NAME_BYTES) == 0 &&
                  lexer.token.kind == SQL_END;

    sql_lexer_close(&lexer);
    return is_use;
}

/* True if it has only comments for later versions, which the server would refuse as empty. */
static bool is_empty(const char *statement)
{
    struct sql_lexer lexer;
    bool empty = sql_lexer_open(&lexer, statement, strlen(statement), NULL) == 0 &&
                 lexer.token.kind == SQL_END;

    sql_lexer_close(&lexer);
    return empty;
}

/* Returns false if the statement has no result set. */
static bool print_rows(const struct shell *shell, const struct json_value *data)
{
    if (shell->as_csv)
        return table_print_csv(data, stdout);
    return shell->script.vertical ? table_print_vertical(data, stdout) : table_print(data, stdout);
}

/* *data gets the errno of a failure. */
static bool write_csv(void *data, const void *bytes, size_t len)
{
    if (fwrite(bytes, 1, len, stdout) != len)
        *(int *)data = errno;
    return *(int *)data == 0;
}

static int run_statement(struct shell *shell)
{
    struct tg_errmsg msg = {0};
    const struct json_value *data = NULL;
    const char *statement = buf_cstr(&shell->script.statement);
    FILE *remarks = shell->as_csv ? stderr : stdout; /* they would pass for rows of CSV */
    char db[NAME_BYTES];

    TG_CHECK_MEMORY(statement != NULL);
    if (is_empty(statement)) {
        buf_clear(&shell->script.statement);
        return CLI_OK;
    }
    bool is_use = parse_use(statement, db);
    int write_errno = 0;
    int err =
        client_sql_csv(shell->client, is_use ? db : shell->db, is_use ? "SHOW TABLES" : statement,
                       shell->as_csv ? write_csv : NULL, &write_errno, &data, &msg);
    if (write_errno != 0)
        err = tg_fail(&msg, TG_IO, "could not write the result: %s", strerror(write_errno));
    buf_clear(&shell->script.statement);
    if (err != 0) {
        if (shell->source != NULL)
            tg_wrap(&msg, err, "in the statement at %s:%u", shell->source,
                    shell->script.first_line);
        return cli_failed(&msg);
    }
    if (data == NULL && shell->as_csv) /* the rows are written */
        return CLI_OK;
    if (is_use) {
        shell->db = memcpy(shell->used_db, db, sizeof db);
    } else if (shell->as_json) {
        err = cli_print_json(data, &msg);
    } else if (json_value_get(data, "affected_rows") != NULL) {
        unsigned long long rows = client_json_uint(data, "affected_rows");
        unsigned long long changed = client_json_uint(data, "changed_values");

        fprintf(remarks, "ok, %llu row%s\n", rows, rows == 1 ? "" : "s");
        print_no_effect(json_value_get(data, "no_effect"), remarks);
        if (client_json_uint(data, "expired_rows") > 0)
            fprintf(stderr, "warning: the table's row TTL already hides some of the rows\n");
        if (changed > 0)
            fprintf(stderr, "warning: rounded %llu value%s\n", changed, changed == 1 ? "" : "s");
    } else if (!print_rows(shell, data)) {
        fputs("ok\n", remarks);
        print_no_effect(json_value_get(data, "no_effect"), remarks);
    }
    return err == 0 ? CLI_OK : cli_failed(&msg);
}

/* Runs the statements that `lines` completes, up to the first that fails. */
static int feed(struct shell *shell, const char *lines)
{
    int rc = CLI_OK;

    while (rc == CLI_OK && sql_script_next(&shell->script, &lines))
        rc = run_statement(shell);
    TG_CHECK_MEMORY(shell->script.statement.err == 0);
    return rc;
}

/* The last statement needs no semicolon. */
static int finish(struct shell *shell, int rc)
{
    if (shell->script.inside == '*' && shell->script.statement.len == 0)
        buf_append_str(&shell->script.statement, "/*"); /* for the server to refuse */
    if (rc == CLI_OK && shell->script.statement.len > 0)
        rc = run_statement(shell);
    buf_close(&shell->script.statement);
    shell->script = (struct sql_script){0};
    shell->source = NULL;
    return rc;
}

static int run_script(struct shell *shell, const char *path)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    const char *problem = NULL;
    char *line = NULL;
    size_t capacity = 0;
    ssize_t len;
    int rc = CLI_OK;

    shell->source = file == stdin ? "stdin" : path;
    while (file != NULL && rc == CLI_OK && problem == NULL &&
           (len = getline(&line, &capacity, file)) >= 0) {
        if (strlen(line) != (size_t)len)
            problem = "it contains a NUL byte; convert it to UTF-8";
        else if (shell->script.statement.len > STATEMENT_BYTES_MAX)
            problem = "a statement is larger than 16 MiB; look for an unclosed quote";
        else
            rc = feed(shell, line);
    }
    if (rc == CLI_OK && (file == NULL || problem != NULL || !feof(file))) {
        fprintf(stderr, "tidegate: could not read \"%s\": %s\n", shell->source,
                problem != NULL ? problem : strerror(errno));
        rc = CLI_FAILED;
    }
    free(line);
    if (file != NULL && file != stdin)
        fclose(file);
    return finish(shell, rc);
}

static const char *prompt(EditLine *editor)
{
    static char text[NAME_BYTES + 2];
    void *data;

    el_get(editor, EL_CLIENTDATA, &data);
    const struct shell *shell = data;
    const char *name = shell->db[0] != '\0' ? shell->db : "tidegate";
    snprintf(text, sizeof text, "%*s> ", (int)strlen(name),
             shell->script.statement.len > 0 ? "-" : name);
    return text;
}

static void on_interrupt(int number)
{
    (void)number;
}

/* Ctrl-C discards the statement at the prompt, and otherwise ends the program. */
static const char *read_line(struct shell *shell, EditLine *editor)
{
    struct sigaction previous;
    const char *line;
    int len;

    sigaction(SIGINT, &(struct sigaction){.sa_handler = on_interrupt}, &previous);
    while ((line = el_gets(editor, &len)) == NULL && len < 0 && errno == EINTR) {
        finish(shell, CLI_FAILED);
        putchar('\n');
    }
    sigaction(SIGINT, &previous, NULL);
    return line;
}

/* The history is not saved, because statements can contain passwords. */
static int run_interactive(struct shell *shell)
{
    setlocale(LC_CTYPE, "");
    EditLine *editor =
        el_init("tidegate", stdin, terminal_unguarded(stdout), terminal_unguarded(stderr));
    History *lines = history_init();
    HistEvent event;
    const char *line;
    char word[8];

    TG_CHECK_MEMORY(editor != NULL && lines != NULL);
    history(lines, &event, H_SETSIZE, HISTORY_ENTRIES);
    el_set(editor, EL_HIST, history, lines);
    el_set(editor, EL_EDITOR, "emacs");
    el_set(editor, EL_SIGNAL, 1);
    el_set(editor, EL_CLIENTDATA, shell);
    el_set(editor, EL_PROMPT, prompt);
    el_source(editor, NULL);
    puts(
        "End each statement with ';', or \\G for a line per column. Type quit or Ctrl-D to leave.");
    while ((line = read_line(shell, editor)) != NULL) {
        if (shell->script.statement.len == 0 && sscanf(line, " %7[^; \n]", word) == 1 &&
            (strcmp(word, "quit") == 0 || strcmp(word, "exit") == 0 || strcmp(word, "\\q") == 0))
            break;
        if (line[0] != '\n')
            history(lines, &event, H_ENTER, line);
        feed(shell, line);
    }
    buf_close(&shell->script.statement);
    history_end(lines);
    el_end(editor);
    return CLI_OK;
}

int cli_sql(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT;
    struct string_list files = {.count = 0};
    struct shell shell = {0};
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(connect),
        {"file", 'f', CLI_LIST, &files, 0, "FILE", "run a script first; may be repeated"},
        {"csv", 0, CLI_BOOL, &shell.as_csv, 0, NULL,
         "print rows as CSV with a header; NULL is \\N"},
        {"json", 0, CLI_BOOL, &shell.as_json, 0, NULL, "print the result as JSON, not as a table"}};
    const struct cli_usage usage = {
        "tidegate sql [FLAGS] [STATEMENT...]",
        "Runs statements, separated by semicolons, and stops at the first error. Without\n"
        "STATEMENT or --file, or for '-', it reads standard input; on a terminal it prompts.\n"
        "End a statement with \\G instead to print each column on its own line.",
        flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc == CLI_OK && shell.as_csv && shell.as_json)
        return cli_usage_error(&usage, "--csv and --json are mutually exclusive");
    if (rc != CLI_OK || (rc = cli_connect(&connect, &shell.client)) != CLI_OK)
        return rc;
    shell.db = connect.db;
    terminal_set_exact(shell.as_csv);
    if (files.count + args.count == 0)
        rc = isatty(STDIN_FILENO) ? run_interactive(&shell) : run_script(&shell, "-");
    for (size_t i = 0; i < files.count && rc == CLI_OK; i++)
        rc = run_script(&shell, files.items[i]);
    for (size_t i = 0; i < args.count && rc == CLI_OK; i++)
        rc = strcmp(args.items[i], "-") == 0 ? run_script(&shell, "-")
                                             : finish(&shell, feed(&shell, args.items[i]));
    client_close(shell.client);
    return rc;
}
