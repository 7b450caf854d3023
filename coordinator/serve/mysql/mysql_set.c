/* SPDX-License-Identifier: Apache-2.0 */
/* As in MySQL, a user variable is an integer, a decimal, a double or text. */
#include "coordinator/serve/mysql/mysql_set.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/utf8.h"
#include "coordinator/serve/mysql/mysql_packet.h"
#include "sql/parser/variables.h"

enum {
    VALUE_BYTES_MAX = 4000,
    ROWS_BYTES_MAX = (SESSION_ASSIGNMENTS_MAX + 1) * SQL_VARIABLE_BYTES_MAX
};

void mysql_values_columns(struct mysql_values *values, const struct sql_column *columns,
                          uint32_t count)
{
    for (uint32_t i = 0; i < count && i < SESSION_ASSIGNMENTS_MAX; i++)
        values->kinds[i] = columns[i].kind;
}

void mysql_values_rows(struct mysql_values *values, struct slice rows)
{
    buf_append(&values->rows, rows.data, MIN(rows.len, ROWS_BYTES_MAX - values->rows.len));
}

void mysql_values_close(struct mysql_values *values)
{
    buf_close(&values->rows);
    *values = (struct mysql_values){0};
}

/* Returns whether the value is a number, and gives a double an exponent, for which it must have space. */
static bool to_literal(uint8_t kind, char *value)
{
    switch (kind) {
    case TYPE_FLOAT:
    case TYPE_DOUBLE:
        if (!isdigit((unsigned char)value[value[0] == '-'])) /* inf or nan */
            return false;
        if (strchr(value, 'e') == NULL)
            strcat(value, "e0");
        return true;
    case TYPE_BOOLEAN:
    case TYPE_TINYINT:
    case TYPE_SMALLINT:
    case TYPE_INT:
    case TYPE_BIGINT:
    case TYPE_LARGEINT:
    case TYPE_DECIMAL:
        return true;
    default:
        return false;
    }
}

int mysql_values_assign(const struct mysql_values *values,
                        const struct session_statement *statement, struct sql_session *to,
                        struct tg_errmsg *msg)
{
    struct cursor row;
    int err = 0;

    if (values->rows.err != 0)
        return tg_fail(msg, TG_TOO_LARGE, "out of memory for the values of SET");
    cursor_init(&row, values->rows.data, values->rows.len);
    (void)cursor_u32le(&row); /* the length of the only row */
    for (uint32_t i = 0; i < statement->name_count && err == 0; i++) {
        const char *name = statement->names[i];
        char value[SQL_VARIABLE_BYTES_MAX] = "";
        struct slice cell = {0};
        const bool has_value = mysql_cell_decode(&row, &cell);

        if (cell.len > 0 && cell.len <= VALUE_BYTES_MAX)
            memcpy(value, cell.data, cell.len);
        if (row.err != 0 || strlen(value) != cell.len || !utf8_valid(value, cell.len))
            return tg_fail(
                msg, CAUSE_VARIABLE_VALUE,
                "Variable '%s' can't be set to a value that is longer than %d bytes or is not text",
                name, VALUE_BYTES_MAX);
        if (name[0] == '@')
            err = variables_set_user(to, name, has_value ? value : NULL,
                                     to_literal(values->kinds[i], value), msg);
        else
            err = variables_set(to, name, has_value ? value : NULL, msg);
    }
    return err;
}
