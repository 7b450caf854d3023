/* SPDX-License-Identifier: Apache-2.0 */
/* A type has its own name unless the table gives another. */
#include "coordinator/serve/ops/column_text.h"

#include <ctype.h>
#include <string.h>

/* Characters of a VARCHAR that InnoDB can index. Longer ones would also soon exceed its row size. */
enum { MARIADB_VARCHAR_MAX = 768 };

/* In a result, Connector/J would take "largeint" and "array<int>" for INT. */
static const char *const names[TYPE_KIND_LAST + 1][TYPE_FORMS] = {
    [TYPE_BOOLEAN] = {NULL, "tinyint", "tinyint(1)", "tinyint(1)", "tinyint(1)"},
    [TYPE_LARGEINT] = {NULL, "bigint unsigned", NULL, "varchar(64)", "decimal(39,0)"},
    [TYPE_STRING] = {"text", "varchar", "text", "text", "longtext"},
    [TYPE_JSON] = {[TYPE_AS_MARIADB] = "longtext"},
    [TYPE_IPV4] = {[TYPE_AS_RESULT] = "varchar(64)", "varchar(15)"},
    [TYPE_IPV6] = {[TYPE_AS_RESULT] = "varchar(64)", "varchar(45)"}};

void column_text_type(const struct schema_column *column, enum type_form form, struct buf *out)
{
    const struct column_type type = column->type;
    const bool is_json = form >= TYPE_AS_RESULT && type_is_document(type);
    const char *name =
        is_json && form == TYPE_AS_RESULT ? "json" : names[is_json ? TYPE_JSON : type.kind][form];
    bool is_quoted = false;

    if (column->mysql_type != NULL && (form != TYPE_AS_MARIADB || column->bits != 0)) {
        const char *own = column->mysql_type;

        buf_append(out, own, form == TYPE_AS_DATA_TYPE ? strcspn(own, "( ") : strlen(own));
        return;
    }
    if (name != NULL) {
        buf_append_str(out, name);
        return;
    }
    if (form == TYPE_AS_MARIADB && (type.kind == TYPE_CHAR || type.kind == TYPE_VARCHAR)) {
        /* Its CHAR would drop trailing spaces. */
        if (type.length <= MARIADB_VARCHAR_MAX)
            buf_printf(out, "varchar(%u)", type.length);
        else
            buf_append_str(out, "mediumtext");
        return;
    }
    if (type.kind == TYPE_VARBINARY && form != TYPE_AS_DECLARED &&
        type.length > (form == TYPE_AS_MARIADB ? MARIADB_VARCHAR_MAX : VARCHAR_LENGTH_MAX)) {
        buf_append_str(out, "mediumblob");
        return;
    }
    size_t at = out->len;
    if (column->bits != 0 && form != TYPE_AS_DECLARED) /* its results are integers */
        type_print_name(type, out);
    else
        schema_print_type(column, out);
    for (; at < out->len && (form != TYPE_AS_DATA_TYPE || isalnum(out->data[at])); at++) {
        is_quoted ^= out->data[at] == '`'; /* the name of a field */
        if (!is_quoted)
            out->data[at] = (uint8_t)tolower(out->data[at]);
    }
    out->len = at;
}
