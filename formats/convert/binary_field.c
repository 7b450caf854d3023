/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the columns and expressions that read a field. */
#include "formats/convert/binary_field.h"

bool binary_field_is_stored(const struct row_mapping *m, uint32_t field)
{
    for (uint32_t i = 0; i < m->target_count; i++) {
        const struct row_target *t = &m->targets[i];

        if (t->type.kind == TYPE_VARBINARY &&
            (t->field == (int)field || (t->is_copy && t->copied == field)))
            return true;
    }
    return false;
}

int binary_field_check_readers(const struct row_mapping *m, uint32_t field, struct tg_errmsg *msg)
{
    uint32_t others = m->fields[field].mentions + m->fields[field].meets_words;

    for (uint32_t i = 0; i < m->target_count; i++) {
        const struct row_target *t = &m->targets[i];

        if (t->type.kind == TYPE_VARBINARY && !t->is_copy && t->reads != NULL && t->reads[field] &&
            expr_type(t->expr).kind != TYPE_VARBINARY)
            return tg_fail(msg, TG_INVALID,
                           "the VARBINARY column '%s' is assigned text that is computed from '%s'; "
                           "assign the field itself, or use CAST(... AS BINARY) or unhex(...)",
                           t->name, m->fields[field].name);
        if (t->type.kind == TYPE_VARBINARY)
            others -= t->is_copy && t->copied == field;
        else
            others += t->field == (int)field;
    }
    if (others == 0 || !binary_field_is_stored(m, field))
        return 0;
    return tg_fail(msg, TG_INVALID,
                   "'%s' is loaded into a VARBINARY column, so expressions and columns of other "
                   "types cannot read it; send it again under another name, or name the table's "
                   "column in a condition",
                   m->fields[field].name);
}
