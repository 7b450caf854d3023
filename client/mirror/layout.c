/* SPDX-License-Identifier: Apache-2.0 */
/* Only its number identifies a column, but a RELATION message has only names and types. The mirror knows
 * the catalog before and after the message, and between those a column may have had any name. So after
 * "DROP a, ADD b", a column that the message calls b may also be a, renamed before it was dropped.
 *
 * Three things are certain: the message lists columns in the order of their numbers, a column whose row
 * in the catalog is unchanged has kept its name, and most changes of a type need a rewrite. If those
 * allow one way to match the message, that is taken. If they allow several, the names decide, provided
 * that none was reused and that the order of the transactions gives the same answer. Each of those two
 * can mislead: the names if one was reused unseen, and the order if the transactions overlap or the drop
 * has a savepoint. A wrong match needs both at once. */
#include "client/mirror/layout.h"

#include "common/base/check.h"

/* A column that the message may have. Both pointers are NULL if neither definition has it. */
struct candidate {
    const struct source_column *before, *after;
    uint32_t dropped_by;
};

struct matcher {
    const struct definition *d;
    const struct pg_message *relation;
    struct candidate candidates[PG_COLUMNS_MAX];
    uint32_t count;
    bool *matches; /* see rest_matches() */
};

static void list_candidates(struct matcher *matcher, const struct definition *earlier)
{
    const struct definition *d = matcher->d;

    for (uint32_t number = 1; number <= d->last_number && number <= PG_COLUMNS_MAX; number++) {
        const struct candidate c = {definition_find(earlier, number), definition_find(d, number),
                                    definition_dropped_by(d, number)};
        /* Also a generated column, which the stream has after DROP EXPRESSION. */
        const bool was_dropped_since = c.dropped_by != 0 && earlier->dropped != NULL &&
                                       definition_dropped_by(earlier, number) == 0;

        if (c.before != NULL || number > earlier->last_number || was_dropped_since)
            matcher->candidates[matcher->count++] = c;
    }
}

/* ---- By what is certain ---- */

/* Whether the candidates from `index` on can be the message's columns from `place` on. */
static bool *rest_matches(const struct matcher *matcher, uint32_t index, uint32_t place)
{
    return &matcher->matches[index * (matcher->relation->column_count + 1) + place];
}

static bool may_take(const struct matcher *matcher, uint32_t index, uint32_t place)
{
    const struct candidate *c = &matcher->candidates[index];
    const struct source_column *known = c->after != NULL ? c->after : c->before;

    if (place == matcher->relation->column_count || !*rest_matches(matcher, index + 1, place + 1))
        return false;
    const struct pg_column *sent = &matcher->relation->columns[place];
    if (c->before != NULL && c->after != NULL && c->before->altered_by == c->after->altered_by)
        return slice_equal_str(sent->name, known->name);
    return known == NULL || !source_types_need_rewrite(known->source_type, sent->type);
}

static bool may_skip(const struct matcher *matcher, uint32_t index, uint32_t place)
{
    const struct candidate *c = &matcher->candidates[index];
    const bool may_be_added_later = c->before == NULL && place == matcher->relation->column_count;

    return (c->after == NULL || may_be_added_later) && *rest_matches(matcher, index + 1, place);
}

/* Follows the match that takes each candidate if it can, and the one that skips each if it can. All
 * other matches lie between those two, so a place is certain if both have it. */
static bool match_certainly(struct matcher *matcher, int *places)
{
    const uint32_t sent_count = matcher->relation->column_count;

    matcher->matches = tg_must_calloc(matcher->count + 1, (sent_count + 1) * sizeof(bool));
    *rest_matches(matcher, matcher->count, sent_count) = true;
    for (uint32_t index = matcher->count; index-- > 0;)
        for (uint32_t place = 0; place <= sent_count; place++)
            *rest_matches(matcher, index, place) =
                may_take(matcher, index, place) || may_skip(matcher, index, place);

    bool is_certain = *rest_matches(matcher, 0, 0);
    for (uint32_t index = 0, high = 0, low = 0; is_certain && index < matcher->count; index++) {
        const struct source_column *column = matcher->candidates[index].after;

        if (column != NULL) {
            is_certain = low == high;
            places[column - matcher->d->columns] = low < sent_count ? (int)low : -1;
        }
        high += may_take(matcher, index, high);
        low += !may_skip(matcher, index, low);
    }
    free(matcher->matches);
    return is_certain;
}

/* ---- By name ---- */

/* Whether the definitions give the name to this candidate, and to no other. */
static bool owns_name(const struct matcher *matcher, uint32_t index, struct slice name)
{
    for (uint32_t i = 0; i < matcher->count; i++) {
        const struct candidate *c = &matcher->candidates[i];
        const bool has_name = (c->before != NULL && slice_equal_str(name, c->before->name)) ||
                              (c->after != NULL && slice_equal_str(name, c->after->name));

        if (has_name != (i == index))
            return false;
    }
    return true;
}

/* Expects the columns that were not dropped before transaction `xid`, and checks their names. */
static bool match_by_name(const struct matcher *matcher, uint32_t xid, int *places)
{
    const struct pg_message *relation = matcher->relation;
    uint32_t place = 0;

    for (uint32_t index = 0; index < matcher->count; index++) {
        const struct candidate *c = &matcher->candidates[index];
        const bool is_dropped = c->after == NULL, is_sent = place < relation->column_count;

        if (is_dropped && (c->before == NULL || c->dropped_by == 0 || c->dropped_by == xid))
            return false;
        if (is_dropped && pg_xid_precedes(c->dropped_by, xid))
            continue;
        if (is_sent ? !owns_name(matcher, index, relation->columns[place].name) : c->before != NULL)
            return false;
        if (!is_dropped)
            places[c->after - matcher->d->columns] = is_sent ? (int)place : -1;
        place += is_sent;
    }
    return place == relation->column_count;
}

/* Values that were left out cannot be taken back, so a table that has any is never matched by name. */
static bool match_altered(const struct definition *d, const struct definition *earlier,
                          const struct pg_message *relation, uint32_t xid, int *places)
{
    struct matcher matcher = {.d = d, .relation = relation};

    list_candidates(&matcher, earlier);
    return match_certainly(&matcher, places) ||
           (!d->has_nulled && !earlier->has_nulled && match_by_name(&matcher, xid, places));
}

static bool match_unaltered(const struct definition *d, const struct pg_message *relation,
                            int *places)
{
    bool is_equal = relation->column_count == d->count;

    for (uint32_t i = 0; is_equal && i < d->count; i++) {
        is_equal = slice_equal_str(relation->columns[i].name, d->columns[i].name);
        places[i] = (int)i;
    }
    return is_equal;
}

bool layout_match(const struct definition *d, const struct definition *earlier,
                  const struct pg_message *relation, uint32_t xid, int places[PG_COLUMNS_MAX])
{
    if (earlier != NULL ? !match_altered(d, earlier, relation, xid, places)
                        : !match_unaltered(d, relation, places))
        return false;
    for (uint32_t i = 0; i < d->count; i++) {
        if (places[i] < 0)
            continue;
        const struct pg_column *sent = &relation->columns[places[i]];
        const bool identifies_row = d->columns[i].key != 0 || d->key_count == 0;
        if (!source_types_print_alike(sent->type, d->columns[i].source_type) ||
            (identifies_row && !sent->in_identity))
            return false;
    }
    return true;
}
