/* SPDX-License-Identifier: Apache-2.0 */
/* Moves the constants of long conditions into hash sets, so that a row costs the same however many there are.
 *
 * The result must be that of the plain evaluation, with all its conversions and refusals. So each constant is
 * bound and converted as usual. Its value is then copied to the set, and its nodes are discarded. A constant
 * that needs more than a test for equality, such as one that has lost its value, stays a node. */
#include "sql/expr/expr_list.h"

#include <strings.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/memory_account.h"
#include "common/types/type_binary.h"
#include "sql/expr/decimal.h"
#include "sql/expr/expr_set.h"

enum {
    LIST_CHUNK_VALUES = 256, /* that are converted together */
    LIST_SETS_MAX = 2,       /* text is compared with JSON in two forms */
    SHAPES_MAX = 8,          /* sets of one chain */
    UNCHARGED_LITERAL_BYTES_MAX = 256
};

/* ---- Constants ---- */

/* Whether the node is a value as people write one. Binding it takes time in proportion to its text. */
static bool is_literal(const struct sql_node *node)
{
    if (node->kind < SQL_NODE_COLUMN)
        return true;
    if (node->count != 1 || node->depth > 2 || node->set != NULL || node->declared != NULL)
        return false;
    return (node->kind == SQL_NODE_CAST ||
            ascii_list_has("negative date timestamp", ' ', slice_str(node->text))) &&
           is_literal(node->args[0]);
}

typedef struct expr *literal_binder(const struct expr_binder *b, const struct sql_node *node);

/* A substitute could be an input, which must not be discarded. */
static struct expr *bind_literal(const struct expr_binder *b, const struct sql_node *node)
{
    struct expr_program *p = b->program;
    expr_substitute *substitute = p->substitute;

    p->substitute = NULL;
    struct expr *e = b->bind(p, node, b->resolve, b->ctx);
    p->substitute = substitute;
    return e;
}

/* The same for a list's few samples, and for literals of which at most a chunk exists at a time. A short one
 * is charged to no account: the scan of each tablet binds the list again, and the threads would queue for the
 * account's lock. */
static struct expr *bind_briefly(const struct expr_binder *b, const struct sql_node *node)
{
    const struct sql_node *value = node;

    while (value->count == 1)
        value = value->args[0];
    if (value->len > UNCHARGED_LITERAL_BYTES_MAX)
        return bind_literal(b, node);
    struct memory_account *account = memory_account_enter(NULL);
    struct expr *e = bind_literal(b, node);

    memory_account_enter(account);
    return e;
}

/* Whether a comparison of `operand` with `e` is only a test for equality with a constant value. */
static bool is_plain_value(const struct expr *operand, const struct expr *e)
{
    const struct expr_program *p = e->program;

    if (!e->is_constant || e->has_losses || expr_state_at(e->column, 0) != EXPR_VALUE)
        return false;
    const bool tracks_instants = operand->has_instant || e->has_instant || p->on_computed != NULL;
    return e->family != CLASS_TIME || !tracks_instants ||
           !expr_time_repeats(p->env.zone, (int64_t)expr_constant(e).i);
}

static void push(struct expr_program *p, struct buf *list, struct expr *e)
{
    buf_append(list, (const void *)&e, sizeof(struct expr *));
    if (list->err != 0)
        expr_no_memory(p);
}

static struct expr **items_of(const struct buf *list)
{
    return (struct expr **)(void *)list->data;
}

static uint32_t count_of(const struct buf *list)
{
    return (uint32_t)(list->len / sizeof(struct expr *));
}

/* ---- Lists ----
 *
 * The conversions of IN depend on all its values: a single DOUBLE makes all of them DOUBLEs. A first pass
 * therefore keeps a sample of each kind of literal. Any part of the list is then converted like the whole, if
 * the samples and the values that are no literals accompany it. */

struct list {
    const struct expr_binder *binder;
    const struct sql_node *node;
    struct buf kept;      /* struct expr *: the operand, the samples, and what is no literal */
    struct buf kinds;     /* uint32_t: those of the samples */
    int whole, scale;     /* the most digits that a sample has before and after the point */
    struct buf irregular; /* uint32_t: the positions of the literals that no set can hold */
    struct buf args;      /* struct expr *: of the current call */
    struct expr_members *sets[LIST_SETS_MAX];
    bool has_null[LIST_SETS_MAX]; /* `irregular` has one */
};

/* Whether the literal could change the conversions that the samples so far cause. It then becomes one. */
static bool note_kind(struct list *l, const struct expr *e)
{
    const struct expr_value value = expr_constant(e);
    const bool is_text = e->family == CLASS_TEXT && value.state == EXPR_VALUE;
    const struct expr *number = is_text ? l->binder->number(e->program, value.s) : e;
    uint64_t bits;
    const uint32_t is_large =
        e->is_bits && binary_to_number(value.s, &bits) && bits > (uint64_t)INT64_MAX;
    const uint32_t kind = (uint32_t)e->type.kind | (uint32_t)value.state << 8 |
                          (number != NULL ? (uint32_t)number->family + 1 : 0) << 16 |
                          (uint32_t)e->zones << 20 | (uint32_t)expr_zones(e) << 22 |
                          (uint32_t)e->is_untyped << 24 | (uint32_t)e->is_bits << 25 |
                          is_large << 26;
    const uint32_t *kinds = (const void *)l->kinds.data;
    bool is_new = true;

    for (size_t i = 0; i < l->kinds.len / sizeof kind && is_new; i++)
        is_new = kinds[i] != kind;
    if (is_new)
        buf_append(&l->kinds, &kind, sizeof kind);
    if (number == NULL || number->family != CLASS_EXACT || e->is_bits)
        return is_new;
    const int whole = decimal_whole_digits(number->type), scale = number->type.scale;

    is_new |= whole > l->whole || scale > l->scale;
    l->whole = MAX(l->whole, whole);
    l->scale = MAX(l->scale, scale);
    return is_new;
}

static void keep_samples(struct list *l)
{
    const struct expr_binder *b = l->binder;
    struct expr_program *p = b->program;

    for (uint32_t i = 0; i < l->node->count && p->err == 0 && !expr_is_stopped(p); i++) {
        const struct sql_node *arg = l->node->args[i];

        if (i == 0 || !is_literal(arg)) {
            push(p, &l->kept, b->bind(p, arg, b->resolve, b->ctx));
            if (count_of(&l->kept) > SQL_NODES_MAX)
                expr_fail_terms(p);
            continue;
        }
        const struct expr_mark mark = expr_mark_nodes(p);
        struct expr *e = bind_briefly(b, arg);

        /* A list of one value has rules of its own. */
        if (e != NULL && (note_kind(l, e) || i <= 2))
            push(p, &l->kept, e);
        else
            expr_discard_nodes(p, mark);
    }
    if (l->kinds.err != 0)
        expr_no_memory(p);
}

/* Calls IN with the kept values and the literals at `positions`. Stores the comparisons that this makes, and
 * returns its result. */
static struct expr *call_with(struct list *l, const uint32_t *positions, uint32_t count,
                              literal_binder *bind, struct expr *comparisons[LIST_SETS_MAX])
{
    const struct expr_binder *b = l->binder;
    struct expr_program *p = b->program;
    uint32_t found = 0;

    buf_clear(&l->args);
    buf_append(&l->args, l->kept.data, l->kept.len);
    for (uint32_t i = 0; i < count && p->err == 0; i++)
        push(p, &l->args, bind(b, l->node->args[positions[i]]));
    if (l->args.err != 0)
        expr_no_memory(p);
    const struct expr *before = p->newest;
    struct expr *result = b->call(p, &EXPR_IN_LIST, "in", items_of(&l->args), count_of(&l->args));

    for (struct expr *e = p->newest; e != before && p->err == 0; e = e->older) {
        if (e->function != &EXPR_IN_LIST)
            continue;
        TG_CHECK(found < LIST_SETS_MAX);
        if (l->sets[found] == NULL)
            l->sets[found] = expr_members_open(e->args, 1);
        comparisons[found++] = e;
    }
    return result;
}

/* Returns whether the set has taken the place of argument `index` of the comparison. */
static bool move_to_set(struct expr_members *set, const struct expr *comparison, uint32_t index)
{
    const struct expr *operand = comparison->args[0], *e = comparison->args[index];

    if (!is_plain_value(operand, e))
        return false;
    struct expr_value value = expr_constant(e);
    if (!expr_member_convert(operand, e, &value))
        return !operand->is_wide; /* whose values can exceed its type */
    expr_members_add(e->program, set, comparison->args, &value);
    return true;
}

static bool is_plain_null(const struct expr *e)
{
    return !e->has_losses && expr_state_at(e->column, 0) == EXPR_NULL;
}

static void add_chunk(struct list *l, const uint32_t *positions, uint32_t count)
{
    struct expr_program *p = l->binder->program;
    const struct expr_mark mark = expr_mark_nodes(p);
    struct expr *comparisons[LIST_SETS_MAX] = {0};

    p->nodes = 0; /* they are no terms of the program */
    call_with(l, positions, count, bind_briefly, comparisons);
    for (uint32_t i = 0; i < count && p->err == 0; i++) {
        const uint32_t index = count_of(&l->kept) + i;
        bool stays = false;

        for (uint32_t n = 0; n < LIST_SETS_MAX && comparisons[n] != NULL; n++) {
            if (is_plain_null(comparisons[n]->args[index])) {
                stays |= !l->has_null[n];
                l->has_null[n] = true;
            } else {
                stays |= !move_to_set(l->sets[n], comparisons[n], index);
            }
        }
        if (stays)
            buf_append(&l->irregular, &positions[i], sizeof *positions);
    }
    expr_discard_nodes(p, mark);
}

static void fill_sets(struct list *l)
{
    struct expr_program *p = l->binder->program;
    uint32_t positions[LIST_CHUNK_VALUES], count = 0;

    for (uint32_t i = 1; i < l->node->count && p->err == 0 && !expr_is_stopped(p); i++) {
        if (is_literal(l->node->args[i]))
            positions[count++] = i;
        if (count == KNOB(LIST_CHUNK_VALUES) || (count > 0 && i + 1 == l->node->count)) {
            add_chunk(l, positions, count);
            count = 0;
        }
    }
    if (l->irregular.err != 0)
        expr_no_memory(p);
}

/* Gives the comparison its set, and leaves it only the arguments that the set cannot hold. */
static void attach_set(struct expr *comparison, struct expr_members *set)
{
    uint32_t count = 1;

    comparison->data = set;
    for (uint32_t i = 1; i < comparison->count; i++)
        if (!move_to_set(set, comparison, i))
            comparison->args[count++] = comparison->args[i];
    comparison->count = count;
}

struct expr *expr_bind_list(const struct expr_binder *b, const struct sql_node *node)
{
    struct list l = {.binder = b, .node = node};
    struct expr *comparisons[LIST_SETS_MAX] = {0};

    keep_samples(&l);
    fill_sets(&l);
    struct expr *result =
        call_with(&l, (const void *)l.irregular.data,
                  (uint32_t)(l.irregular.len / sizeof(uint32_t)), bind_literal, comparisons);

    for (uint32_t n = 0; n < LIST_SETS_MAX; n++) {
        if (b->program->err == 0 && comparisons[n] != NULL)
            attach_set(comparisons[n], l.sets[n]);
        else
            expr_members_close(l.sets[n]);
    }
    buf_close(&l.kept);
    buf_close(&l.kinds);
    buf_close(&l.irregular);
    buf_close(&l.args);
    return b->program->err == 0 ? result : NULL;
}

/* ---- Chains ----
 *
 * Alternatives such as `k = 1 AND v = 2` that compare the same operands have one shape, and become the members
 * of one set. The operands must be plain: AND would keep the loss of one from counting if another is false. */

struct shape {
    uint32_t width;
    struct expr *operands[EXPR_SET_WIDTH_MAX];
    struct expr_members *members;
};

struct chain {
    const struct expr_binder *binder;
    uint32_t shape_count;
    struct shape shapes[SHAPES_MAX];
};

/* Returns the position of the column in `column = literal` or `literal = column`; otherwise -1. */
static int column_position(const struct sql_node *node)
{
    for (int at = 0; at < 2 && sql_node_is_call(node, "=") && node->count == 2; at++)
        if (node->args[at]->kind == SQL_NODE_COLUMN && is_literal(node->args[1 - at]))
            return at;
    return -1;
}

/* Binds one such equality, whose column is *operand. Returns whether a set can test it, and if so replaces
 * *operand by what is compared with *value. */
static bool bind_equality(const struct expr_binder *b, const struct sql_node *node,
                          struct expr **operand, struct expr_value *value)
{
    const int at = column_position(node);
    struct expr *args[3] = {0};

    args[at] = *operand;
    args[1 - at] = bind_literal(b, node->args[1 - at]);
    const struct expr *e = b->call(b->program, b->equal, "=", args, 2);
    if (e == NULL || e->function != b->equal)
        return false;
    const struct expr *constant = e->args[1 - at];

    *operand = e->args[at];
    if ((*operand)->is_constant || !expr_is_plain_condition(*operand) ||
        !is_plain_value(*operand, constant))
        return false;
    *value = expr_constant(constant);
    return expr_member_convert(*operand, constant, value);
}

static struct shape *find_shape(struct chain *c, const struct shape *wanted)
{
    for (struct shape *s = c->shapes; s < c->shapes + c->shape_count; s++)
        if (s->width == wanted->width &&
            memcmp((const void *)s->operands, (const void *)wanted->operands, sizeof s->operands) ==
                0)
            return s;
    return NULL;
}

/* Returns whether the alternative has become a member of a set. */
static bool add_member(struct chain *c, struct sql_node *alternative)
{
    const struct expr_binder *b = c->binder;
    struct expr_program *p = b->program;
    const bool is_and = sql_node_is_call(alternative, "and") && alternative->count > 1;
    struct sql_node *const *parts = is_and ? alternative->args : &alternative;
    struct shape shape = {.width = is_and ? alternative->count : 1};
    struct expr_value values[EXPR_SET_WIDTH_MAX];
    bool fits = shape.width <= EXPR_SET_WIDTH_MAX;

    for (uint32_t i = 0; fits && i < shape.width; i++)
        fits = column_position(parts[i]) >= 0;
    for (uint32_t i = 0; fits && i < shape.width; i++)
        shape.operands[i] =
            b->bind(p, parts[i]->args[column_position(parts[i])], b->resolve, b->ctx);
    const struct expr_mark mark = expr_mark_nodes(p);

    for (uint32_t i = 0; fits && i < shape.width; i++)
        fits = bind_equality(b, parts[i], &shape.operands[i], &values[i]);
    struct shape *known = fits ? find_shape(c, &shape) : NULL;
    const bool is_new = fits && known == NULL && c->shape_count < SHAPES_MAX;

    if (is_new) {
        known = &c->shapes[c->shape_count++];
        *known = shape;
        known->members = expr_members_open(shape.operands, shape.width);
    }
    if (known != NULL && p->err == 0)
        expr_members_add(p, known->members, known->operands, values);
    if (!is_new) /* whose operands may be among these nodes */
        expr_discard_nodes(p, mark);
    return known != NULL;
}

struct expr *expr_bind_chain(const struct expr_binder *b, const struct expr_function *f,
                             const struct sql_node *node)
{
    struct expr_program *p = b->program;
    struct chain c = {.binder = b};
    struct buf args = BUF_INIT;
    const bool is_or = f->variant != 0;

    for (uint32_t i = 0; i < node->count && p->err == 0 && !expr_is_stopped(p); i++) {
        const uint32_t nodes = p->nodes;

        if (!is_or || !add_member(&c, node->args[i])) {
            push(p, &args, b->bind(p, node->args[i], b->resolve, b->ctx));
            p->chained_terms += node->args[i]->terms;
        }
        p->nodes = nodes;
        if (p->chained_terms > EXPR_CHAINED_TERMS_MAX)
            expr_fail(p, TG_INVALID,
                      "the chains of AND and OR have more than %d terms; use IN, or split the "
                      "request",
                      EXPR_CHAINED_TERMS_MAX);
    }
    for (struct shape *s = c.shapes; s < c.shapes + c.shape_count; s++) {
        struct expr *e = expr_call(p, &EXPR_IN_ROWS, EXPR_TYPE(BOOLEAN), s->operands, s->width);

        if (e != NULL)
            e->data = s->members;
        else
            expr_members_close(s->members);
        push(p, &args, e);
    }
    struct expr *result = count_of(&args) == 1
                              ? items_of(&args)[0]
                              : b->call(p, f, node->text, items_of(&args), count_of(&args));
    buf_close(&args);
    return p->err == 0 ? result : NULL;
}
