/* SPDX-License-Identifier: Apache-2.0 */
/* Range analysis of bound conditions. No encoded value starts with 0xFF, so the tuples that start
 * with v are the range [v, v + 0xFF). */
#include "sql/expr/expr_ranges.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/knob.h"
#include "common/base/memory_account.h"
#include "common/base/search.h"
#include "common/catalog/row_key.h"
#include "common/types/type_widen.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/expr_set.h"

enum { PRODUCT_RANGES_MAX = 4096, PRODUCT_BYTES_MAX = 1024 * 1024, MEMBER_RANGES_MAX = 8192 };
enum { BELOW = 1, AT = 2, ABOVE = 4, ANYWHERE = 7 };

#define NOTHING    slice_of("", 0)
#define NULL_VALUE slice_of("\0", 1)
#define END        slice_of("\xFF", 1)

/* ---- Sets ---- */

void value_ranges_close(struct value_ranges *ranges)
{
    for (uint32_t i = 0; i < ranges->count; i++)
        buf_close(&ranges->bounds[i]);
    free(ranges->bounds);
    *ranges = (struct value_ranges){0};
}

uint32_t value_ranges_seek(const struct value_ranges *ranges, struct slice value)
{
    uint32_t at;

    BINARY_SEARCH(at, ranges->count / 2,
                  slice_compare(buf_slice(&ranges->bounds[2 * at + 1]), value) <= 0);
    return 2 * at;
}

static void add_bound(struct value_ranges *set, struct slice prefix, struct slice suffix)
{
    if (set->err == 0 && (set->count & (set->count - 1)) == 0) { /* a power of two, or zero */
        struct buf *bounds = realloc(set->bounds, (2 * (size_t)set->count + 1) * sizeof *bounds);

        if (bounds == NULL)
            set->err = TG_NOMEM;
        else
            set->bounds = bounds;
    }
    if (set->err != 0)
        return;
    struct buf *bound = &set->bounds[set->count++];
    buf_init(bound);
    buf_append(bound, prefix.data, prefix.len);
    buf_append(bound, suffix.data, suffix.len);
    set->err = bound->err;
}

/* The values on the given sides of `value`. NULL is not among those below. */
static struct value_ranges around(struct slice value, int sides)
{
    struct value_ranges set = {0};
    const bool below = sides & BELOW, at = sides & AT, above = sides & ABOVE;

    if (below)
        add_bound(&set, NULL_VALUE, END);
    if (below != at)
        add_bound(&set, value, NOTHING);
    if (at != above)
        add_bound(&set, value, END);
    if (above)
        add_bound(&set, NOTHING, END);
    return set;
}

static struct value_ranges all_values(void)
{
    return around(NULL_VALUE, AT | ABOVE);
}

static bool is_all(const struct value_ranges *set)
{
    return set->count == 2 && slice_equal(buf_slice(&set->bounds[0]), NULL_VALUE) &&
           slice_equal(buf_slice(&set->bounds[1]), END);
}

/* Returns the intersection or the union, and closes both sets. */
static struct value_ranges combine(struct value_ranges a, struct value_ranges b, bool intersect)
{
    struct value_ranges set = {.err = a.err != 0 ? a.err : b.err};

    for (uint32_t i = 0, j = 0; set.err == 0 && (i < a.count || j < b.count);) {
        int order = i == a.count ? 1
                    : j == b.count
                        ? -1
                        : slice_compare(buf_slice(&a.bounds[i]), buf_slice(&b.bounds[j]));
        const struct buf *bound = order <= 0 ? &a.bounds[i] : &b.bounds[j];

        i += order <= 0;
        j += order >= 0;
        /* A value is in a set if an odd number of its bounds precede it. */
        if ((intersect ? i & j : i | j) % 2 != set.count % 2)
            add_bound(&set, buf_slice(bound), NOTHING);
    }
    value_ranges_close(&a);
    value_ranges_close(&b);
    return set;
}

/* ---- One term ---- */

static bool is_same(const struct expr *a, const struct expr *b)
{
    if (a == b)
        return true;
    if (!type_equal(a->type, b->type) || a->is_constant != b->is_constant)
        return false;
    if (a->is_constant) /* by bytes, because 0.0 and -0.0 compare as equal */
        return vector_compare(a->column, 0, b->column, 0) == 0 &&
               (a->family != CLASS_REAL ||
                memcmp(a->column->fixed, b->column->fixed, a->column->width) == 0);
    bool same = a->function != NULL && a->function == b->function && a->count == b->count &&
                !a->function->has_members;
    for (uint32_t i = 0; same && i < a->count; i++)
        same = is_same(a->args[i], b->args[i]);
    return same;
}

/* A FLOAT is compared through a cast to DOUBLE. Casts are the functions without a name. TRY_CAST differs
 * from its CAST only in rows whose blocks an index does not summarize. */
static bool is_term(const struct expr *e, const struct expr *term)
{
    if (e->function == &EXPR_TRY)
        return is_term(e->args[0], term);
    bool widens = term->type.kind == TYPE_FLOAT && e->type.kind == TYPE_DOUBLE &&
                  e->function != NULL && e->function->names == NULL;

    /* An index lacks the values that do not fit the type, although they may match. */
    return !term->is_wide && is_same(widens ? e->args[0] : e, term);
}

/* Converts a constant to the term's fixed-width type: to itself, or else to a value next to it.
 * Returns false if it is out of range. */
static bool convert(const struct expr *constant, const struct expr *term, union type_value *out,
                    bool *exact)
{
    struct expr_value v = expr_constant(constant);

    if (term->layout == LAYOUT_F32) {
        out->f32 = (float)v.f;
        *exact = (double)out->f32 == v.f;
    } else if (term->layout == LAYOUT_F64) {
        out->f64 = v.f;
    } else if (term->layout == LAYOUT_DATE) {
        out->i128 = type_datetime_date((int64_t)v.i);
        *exact = type_datetime_us((int64_t)v.i) == 0;
    } else if (term->family != CLASS_EXACT) {
        out->i128 = v.i;
    } else {
        if (!decimal_shift(v.i, term->type.scale - constant->type.scale, &out->i128))
            return false;
        *exact = decimal_compare(out->i128, term->type.scale, v.i, constant->type.scale) == 0;
        return out->i128 >= term->min && out->i128 <= term->max;
    }
    return true;
}

static struct value_ranges compared(const struct expr *term, const struct expr *constant, int sides)
{
    union type_value value = {.i128 = 0};
    const struct vector converted = {
        .type = term->type, .width = (uint8_t)type_width(term->type), .fixed = value.bytes};
    const struct vector *column = converted.width > 0 ? &converted : constant->column;
    struct buf key = BUF_INIT;
    bool exact = true;

    if (!constant->is_constant || (expr_state_at(constant->column, 0) & EXPR_FAULTS))
        return all_values();
    if (vector_is_null(constant->column, 0))
        return (struct value_ranges){0};
    if (constant->family != term->family ||
        (converted.width > 0 && !convert(constant, term, &value, &exact)))
        return all_values();
    row_key_encode(&column, 1, 0, &key);
    struct value_ranges set = around(buf_slice(&key), exact ? sides : sides | AT);
    set.err = key.err != 0 ? key.err : set.err;
    buf_close(&key);
    return set;
}

static struct value_ranges listed(const struct expr *term, struct expr *const *list, uint32_t count,
                                  bool truth)
{
    if (count == 0 && truth)
        return (struct value_ranges){0};
    if (count == 0)
        return all_values();
    if (count == 1)
        return compared(term, list[0], truth ? AT : BELOW | ABOVE);
    return combine(listed(term, list, count / 2, truth),
                   listed(term, list + count / 2, count - count / 2, truth), !truth);
}

static int compare_keys(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* Encodes the members as values of the term, in `keys`. Returns the distinct ones in ascending order, which the
 * caller frees with memory_free, or NULL if there is no memory. */
static struct slice *sort_members(const struct expr *term, const struct vector *members,
                                  struct buf *keys, uint32_t *count)
{
    struct slice *sorted = memory_alloc((members->rows + 1) * sizeof *sorted);
    union type_value narrow;
    const struct vector floats = {
        .type = term->type, .width = sizeof(float), .fixed = narrow.bytes};
    const bool narrows = term->layout == LAYOUT_F32;
    const struct vector *column = narrows ? &floats : members;

    for (uint32_t row = 0; sorted != NULL && row < members->rows; row++) {
        const size_t start = keys->len;

        if (narrows)
            narrow.f32 = (float)((const double *)(const void *)members->fixed)[row];
        row_key_encode(&column, 1, narrows ? 0 : row, keys);
        sorted[row].len = keys->len - start;
    }
    if (sorted == NULL || keys->err != 0) {
        memory_free(sorted);
        return NULL;
    }
    for (size_t row = 0, at = 0; row < members->rows; at += sorted[row++].len)
        sorted[row].data = keys->data + at;
    qsort(sorted, members->rows, sizeof *sorted, compare_keys);
    *count = 0;
    for (uint32_t row = 0; row < members->rows; row++)
        if (row == 0 || !slice_equal(sorted[row], sorted[*count - 1]))
            sorted[(*count)++] = sorted[row];
    return sorted;
}

/* The values of the term that can be among the members or, without `truth`, can differ from all of them. If
 * there are many members, a range spans several neighbours. */
static struct value_ranges among(const struct expr *term, const struct vector *members, bool truth)
{
    if (!truth && (term->layout == LAYOUT_F32 || members->rows > KNOB(MEMBER_RANGES_MAX)))
        return all_values();
    struct buf keys = BUF_INIT;
    uint32_t count = 0;
    struct slice *sorted = sort_members(term, members, &keys, &count);
    struct value_ranges set = {.err = sorted != NULL ? 0 : TG_NOMEM};
    const uint32_t step = (count + KNOB(MEMBER_RANGES_MAX) - 1) / KNOB(MEMBER_RANGES_MAX);

    if (!truth)
        add_bound(&set, NULL_VALUE, END);
    for (uint32_t i = 0; sorted != NULL && i < count; i += step) {
        add_bound(&set, sorted[i], NOTHING);
        add_bound(&set, sorted[MIN(i + step, count) - 1], END);
    }
    if (!truth)
        add_bound(&set, NOTHING, END);
    memory_free(sorted);
    buf_close(&keys);
    return set;
}

/* For a node whose function has_members. */
static struct value_ranges analyze_members(const struct expr *e, const struct expr *term,
                                           bool truth)
{
    const uint32_t width = expr_members_width(e->data);

    /* A row can differ from every member by its other values. */
    for (uint32_t i = 0; i < width && (truth || width == 1); i++)
        if (is_term(e->args[i], term))
            return combine(among(term, expr_members_column(e->data, i), truth),
                           listed(term, e->args + width, e->count - width, truth), !truth);
    return all_values();
}

static bool calls(const struct expr *e, const char *name)
{
    const char *names = e->function != NULL ? e->function->names : NULL;

    return names != NULL && slice_equal_str(slice_of(names, strcspn(names, " ")), name);
}

static struct value_ranges analyze(const struct expr *e, const struct expr *term, bool truth);

/* In halves, so that a long chain does not copy its ranges once for each operand. */
static struct value_ranges analyze_chain(struct expr *const *operands, uint32_t count,
                                         const struct expr *term, bool truth, bool intersect)
{
    if (count == 1)
        return analyze(operands[0], term, truth);
    const uint32_t half = count / 2;

    return combine(analyze_chain(operands, half, term, truth, intersect),
                   analyze_chain(operands + half, count - half, term, truth, intersect), intersect);
}

/* The values of the term for which the condition can be `truth`, as opposed to its opposite or NULL. */
static struct value_ranges analyze(const struct expr *e, const struct expr *term, bool truth)
{
    static const char *const comparisons[ANYWHERE] = {
        [BELOW] = "<",       [AT] = "=",          [ABOVE] = ">",
        [BELOW | AT] = "<=", [AT | ABOVE] = ">=", [BELOW | ABOVE] = "!="};

    if (e->is_constant && expr_state_at(e->column, 0) == EXPR_VALUE &&
        (expr_constant(e).i != 0) != truth)
        return (struct value_ranges){0};
    if (calls(e, "not"))
        return analyze(e->args[0], term, !truth);
    if (calls(e, "and") || calls(e, "or"))
        return analyze_chain(e->args, e->count, term, truth, calls(e, "and") == truth);
    if (e->function != NULL && e->function->has_members)
        return analyze_members(e, term, truth);
    if (calls(e, "isnull") && is_term(e->args[0], term))
        return around(NULL_VALUE, truth ? AT : ABOVE);
    if (calls(e, "in") && is_term(e->args[0], term))
        return listed(term, e->args + 1, e->count - 1, truth);
    for (int i = BELOW; i < ANYWHERE; i++) {
        int sides = truth ? i : ANYWHERE & ~i;

        if (!calls(e, comparisons[i]))
            continue;
        if (is_term(e->args[0], term))
            return compared(term, e->args[1], sides);
        if (is_term(e->args[1], term))
            return compared(term, e->args[0],
                            (sides & AT) | ((sides & BELOW) ? ABOVE : 0) |
                                ((sides & ABOVE) ? BELOW : 0));
    }
    return all_values();
}

/* ---- Tuples ---- */

static bool are_points(const struct value_ranges *set)
{
    for (uint32_t i = 0; i < set->count; i += 2) {
        const struct buf *from = &set->bounds[i], *to = from + 1;

        if (to->len != from->len + 1 || to->data[from->len] != 0xFF ||
            memcmp(from->data, to->data, from->len) != 0)
            return false;
    }
    return true;
}

/* Appends each value of `next` to each point, unless the result is too large. */
static void extend(struct value_ranges *points, const struct value_ranges *next)
{
    struct value_ranges product = {.err = next->err};
    size_t bytes = 0;

    for (uint32_t i = 0; i < points->count && product.err == 0; i += 2) {
        for (uint32_t j = 0; j < next->count && product.err == 0; j++) {
            add_bound(&product, buf_slice(&points->bounds[i]), buf_slice(&next->bounds[j]));
            bytes += points->bounds[i].len + next->bounds[j].len;
            if (product.count > 2 * KNOB(PRODUCT_RANGES_MAX) || bytes > PRODUCT_BYTES_MAX) {
                value_ranges_close(&product);
                points->are_points = false;
                points->is_coarse = true;
                return;
            }
        }
    }
    product.are_points = product.err == 0 && are_points(next);
    value_ranges_close(points);
    *points = product;
}

int expr_ranges(const struct expr *condition, struct expr *const *terms, uint32_t count,
                struct value_ranges *ranges)
{
    *ranges = count > 0 ? analyze(condition, terms[0], true) : all_values();
    ranges->is_all = is_all(ranges);
    ranges->are_points = ranges->err == 0 && are_points(ranges);
    for (uint32_t i = 1; i < count && ranges->are_points; i++) {
        struct value_ranges next = analyze(condition, terms[i], true);

        extend(ranges, &next);
        value_ranges_close(&next);
    }
    return ranges->err;
}
