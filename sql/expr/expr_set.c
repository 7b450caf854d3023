/* SPDX-License-Identifier: Apache-2.0 */
/* `x IN (query)`, for more values than a list of constants can hold.
 *
 * The values are bound like a column that is compared with x, so they get the conversions of any comparison.
 * Those run once, over all values. The first batch then builds a hash table of their row numbers, with linear
 * probing and at most half full. */
#include <math.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/memory_account.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_node.h"

struct members {
    bool has_null;
    uint32_t mask;    /* the number of slots, minus one */
    uint32_t slots[]; /* a row of the set plus one; 0 if the slot is free */
};

struct expr *expr_set(struct expr_program *p, const struct vector *values)
{
    struct expr *e = expr_input(p, values->type, NULL);

    TG_CHECK(values->rows > 0);
    if (e != NULL) {
        e->column = values;
        e->set_rows = values->rows;
    }
    return e;
}

/* Gives equal values of the two arguments equal bytes. Returns false if the value is too large for the
 * scale of the other argument, and so equals none of its values. */
static bool to_key(const struct expr *in, const struct expr *arg, struct expr_value *v)
{
    const int shift = MAX(in->args[0]->type.scale, in->args[1]->type.scale) - arg->type.scale;

    if (arg->family == CLASS_REAL) {
        const double real = isnan(v->f) ? (double)NAN : v->f + 0.0; /* -0 becomes 0 */

        v->i = 0;
        memcpy(&v->i, &real, sizeof real);
    }
    return arg->family != CLASS_EXACT || shift == 0 || decimal_shift(v->i, shift, &v->i);
}

/* Returns the slot of the key, or the free one where it belongs. */
static uint32_t *find(const struct expr *in, const struct expr_value *key)
{
    const struct expr *set = in->args[1];
    struct members *members = in->data;
    const bool is_text = set->family == CLASS_TEXT;
    const struct slice bytes = is_text ? key->s : slice_of(&key->i, sizeof key->i);

    for (uint64_t at = checksum64(bytes.data, bytes.len);; at++) {
        uint32_t *slot = &members->slots[at & members->mask];

        if (*slot == 0)
            return slot;
        struct expr_value member = expr_at(set, *slot - 1);
        to_key(in, set, &member);
        if (is_text ? slice_equal(member.s, key->s) : member.i == key->i)
            return slot;
    }
}

/* As in a list of constants, a value that cannot be converted is an error in any query. */
static void build(struct expr *in)
{
    struct expr_program *p = in->program;
    struct expr *set = in->args[1];
    uint32_t count = 2;

    while (count / 2 < set->set_rows)
        count *= 2;
    struct members *members = memory_calloc(sizeof *members + count * sizeof *members->slots);
    if (members == NULL) {
        expr_no_memory(p);
        return;
    }
    in->data = members;
    members->mask = count - 1;
    for (uint32_t row = 0; row < set->set_rows && p->err == 0 && !expr_is_stopped(p); row++) {
        struct expr_value value = expr_at(set, row);

        if (value.state & EXPR_FAULTS)
            expr_fail(p, TG_INVALID, "%s", expr_fault_text(value.state));
        else if (value.state & EXPR_MALFORMED)
            expr_fail_on_loss(set, row, "exclude that value in the subquery of IN");
        else if (value.state != EXPR_VALUE)
            members->has_null = true;
        else if (to_key(in, set, &value))
            *find(in, &value) = row + 1;
    }
}

/* Whether equal local times of the two arguments may be different instants, in a repeated hour. */
static bool may_hide_instants(const struct expr *in)
{
    const bool *has_second_pass = in->program->env.has_second_pass;
    const struct expr *a = in->args[0], *b = in->args[1];

    return (a->has_instant || b->has_instant) && (a->function != NULL || b->function != NULL ||
                                                  (has_second_pass != NULL && *has_second_pass));
}

static void in_set(struct expr *in, uint32_t rows)
{
    struct expr_program *p = in->program;

    if (p->err == 0 && in->data == NULL)
        build(in);
    const struct members *members = in->data;
    const bool checks_instants = may_hide_instants(in);

    for (uint32_t row = 0; row < rows && p->err == 0 && !expr_is_stopped(p); row++) {
        struct expr_value value = expr_at(in->args[0], row);
        uint8_t state = value.state;
        const bool found =
            state == EXPR_VALUE && to_key(in, in->args[0], &value) && *find(in, &value) != 0;

        if (state == EXPR_VALUE && !found && members->has_null)
            state = EXPR_NULL;
        if (found && checks_instants && expr_time_repeats(p->env.zone, (int64_t)value.i))
            expr_fail(p, TG_INVALID, "%s", EXPR_REPEATED_HOUR_TEXT);
        expr_store(in, row, state, &(struct expr_value){.i = found});
    }
}

const struct expr_function EXPR_IN_SET = {"in", "==:b", .batch = in_set, .release = memory_free,
                                          .takes_set = true};
