/* SPDX-License-Identifier: Apache-2.0 */
/* LIKE and regular expressions. Both backtrack, so each value gets a number of steps that is linear
 * in its length. Steps, unlike a timer, do not depend on the machine's load.
 *
 * Binding cannot be interrupted, so what it spends on patterns is limited in sum: compiling them, and
 * matching them against constants. The unit of that cost is one character of a caseless range, for
 * which PCRE2 needs a few nanoseconds. */
#define PCRE2_CODE_UNIT_WIDTH 8
#include <ctype.h>
#include <pcre2.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/memory_account.h"
#include "common/base/utf8.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/like.h"

enum { STEPS_MIN = 20000, STEPS_PER_BYTE = 200, BYTES_PER_STEP = 16, REGEX_HEAP_KIB = 4096 };

enum {
    REGEX_BYTES_MAX = 32 * 1024, /* some of PCRE2's passes are quadratic */
    PATTERN_COST_MAX = 64 * 1024 * 1024,
    COST_PER_BYTE = 32,
    COST_PER_STEP = 4,
    CODE_POINT_MAX = 0x10FFFF
};

static int64_t step_budget(const struct expr *e, struct slice text)
{
    const int64_t steps = STEPS_MIN + STEPS_PER_BYTE * (int64_t)text.len;

    if (!e->is_constant)
        return steps;
    const uint64_t spent = MIN(*e->program->pattern_cost, PATTERN_COST_MAX);
    return MIN(steps, (int64_t)(PATTERN_COST_MAX - spent) / COST_PER_STEP);
}

/* Call after matching one value. */
static void charge_steps(const struct expr *e, int64_t steps)
{
    if (e->is_constant)
        *e->program->pattern_cost += (uint64_t)steps * COST_PER_STEP;
}

/* The first offset from `at` on at which a match of the pattern's character `c` can begin. */
static inline size_t next_candidate(struct slice text, size_t at, int c, int escape)
{
    if (c == '_' || c == escape || (c & 0xC0) == 0x80)
        return at;
    const uint8_t *found = memchr(text.data + at, c, text.len - at);
    return found != NULL ? (size_t)(found - text.data) : text.len;
}

/* Backtracks only to the most recent '%'. */
static EXPR_INLINE uint8_t match_like(struct slice text, struct slice pattern, int escape,
                                      bool any_case, bool is_binary, int64_t *steps,
                                      struct expr_value *out)
{
    size_t t = 0, p = 0, retry = 0, after_percent = 0;

    for (; t < text.len; --*steps) {
        const int c = p < pattern.len ? pattern.data[p] : -1;
        const bool escaped = c == escape && p + 1 < pattern.len;

        if (*steps == 0)
            return EXPR_TOO_SLOW;
        if (c == '%') {
            after_percent = ++p;
            retry = t = p == pattern.len ? text.len : t;
        } else if (c == '_') {
            p++;
            t = is_binary ? t + 1 : expr_next_char(text, t);
        } else if (c >= 0 &&
                   (pattern.data[p + escaped] == text.data[t] ||
                    (any_case && tolower(pattern.data[p + escaped]) == tolower(text.data[t])))) {
            p += escaped ? 2 : 1;
            t++;
        } else if (after_percent > 0) {
            p = after_percent;
            retry = is_binary ? retry + 1 : expr_next_char(text, retry);
            t = retry = any_case ? retry : next_candidate(text, retry, pattern.data[p], escape);
        } else {
            return EXPR_VALUE;
        }
    }
    while (p < pattern.len && pattern.data[p] == '%')
        p++;
    out->i = p == pattern.len;
    return EXPR_VALUE;
}

static void check_escape(struct expr *e)
{
    const struct slice text = e->count > 2 ? expr_constant(e->args[2]).s : slice_str("\\");

    if (text.len != 1 || text.data[0] == '%' || text.data[0] == '_')
        expr_fail(e->program, TG_INVALID, "ESCAPE takes one ASCII character other than %% and _");
}

static inline uint8_t like(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const int escape = e->count > 2 ? v[2].s.data[0] : '\\';
    const int64_t budget = step_budget(e, v[0].s);
    int64_t steps = budget;
    const uint8_t state = match_like(v[0].s, v[1].s, escape, false, e->has_binary, &steps, out);

    charge_steps(e, budget - steps);
    if (budget - steps >= STEPS_MIN)
        expr_is_stopped(e->program);
    return state;
}

static void like_batch(struct expr *e, uint32_t rows)
{
    expr_map(e, rows, like, e->values, e->count);
}

bool like_matches(const char *pattern, const char *text, bool any_case)
{
    struct expr_value value = {.i = 0};

    match_like(slice_str(text), slice_str(pattern), '\\', any_case, false, &(int64_t){INT64_MAX},
               &value);
    return value.i != 0;
}

struct regex {
    struct expr_program *program;
    pcre2_code *code;
    pcre2_match_data *match;
    pcre2_match_context *context;
    const uint8_t *pattern;
    int64_t budget, steps; /* given to the current value, and left */
    uint32_t callouts;
    size_t position;
};

/* Runs before each item of the pattern. PCRE2's own match limit is not enough: it restarts at every
 * position and ignores the bytes that a repeat scans. */
static int count_step(pcre2_callout_block *block, void *data)
{
    struct regex *r = data;
    const uint8_t *item = r->pattern + block->pattern_position;
    const uint8_t *brace = memrchr(item, '{', block->next_item_length);
    int64_t repeats = 0; /* x{n} may scan n bytes and then fail without moving */

    while (brace != NULL && ++brace < item + block->next_item_length && isdigit(*brace) &&
           repeats < UINT16_MAX)
        repeats = repeats * 10 + (*brace - '0');
    r->steps -=
        1 + (repeats + labs((long)block->current_position - (long)r->position)) / BYTES_PER_STEP;
    r->position = block->current_position;
    if (++r->callouts % 1024 == 0 && expr_is_stopped(r->program))
        r->steps = 0;
    return r->steps > 0 ? 0 : PCRE2_ERROR_MATCHLIMIT;
}

/* PCRE2 keeps these in the compiled code, and passes them on to its match data. */
static void *charged_alloc(size_t bytes, void *data)
{
    (void)data;
    return memory_alloc(bytes);
}

static void charged_free(void *block, void *data)
{
    (void)data;
    memory_free(block);
}

/* Sets *code as pcre2_compile does. */
static void compile(struct regex *r, struct slice pattern, int *code, size_t *offset)
{
    const uint32_t options = PCRE2_UTF | PCRE2_UCP | PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY |
                             PCRE2_NEVER_BACKSLASH_C | PCRE2_AUTO_CALLOUT;
    pcre2_general_context *memory = pcre2_general_context_create(charged_alloc, charged_free, NULL);
    pcre2_compile_context *context = memory != NULL ? pcre2_compile_context_create(memory) : NULL;

    *code = PCRE2_ERROR_HEAP_FAILED;
    if (context != NULL && (r->context = pcre2_match_context_create(memory)) != NULL)
        r->code = pcre2_compile(pattern.data, pattern.len, options, code, offset, context);
    pcre2_compile_context_free(context);
    pcre2_general_context_free(memory);
}

static void regex_close(void *data)
{
    struct regex *r = data;

    pcre2_match_context_free(r->context);
    pcre2_code_free(r->code);
    free(r);
}

/* Whether the pattern has an option setting with an i, such as (?i) or (?s-i: */
static bool may_be_caseless(struct slice pattern)
{
    bool in_options = false;

    for (size_t i = 1; i < pattern.len; i++) {
        const uint8_t c = pattern.data[i];

        if (in_options && c == 'i')
            return true;
        in_options = (c == '?' && pattern.data[i - 1] == '(') ||
                     (in_options && (isalpha(c) || c == '-' || c == '^'));
    }
    return false;
}

/* No character that the pattern names is higher. Besides literally, one above 0777 can only be
 * written as \x{...}, \o{...} or \N{U+...}; reading octal digits as hexadecimal errs upward. */
static uint32_t highest_code_point(struct slice pattern)
{
    uint32_t highest = 0777, number = 0;
    bool in_number = false;

    for (size_t i = 0; i < pattern.len; i++) {
        const uint8_t c = pattern.data[i];

        if (c >= 0xF0 && i + 1 < pattern.len) { /* the first two bytes of four */
            highest = MAX(highest, (c & 7u) << 18 | (pattern.data[i + 1] & 0x3Fu) << 12 | 0xFFF);
        } else if (c >= 0xC0) {
            highest = MAX(highest, c >= 0xE0 ? 0xFFFFu : 0x7FFu);
        } else if (c == '{' || c == '}') {
            in_number = c == '{' && i >= 2 && pattern.data[i - 2] == '\\' &&
                        memchr("xoN", pattern.data[i - 1], 3) != NULL;
            number = 0;
        } else if (in_number && isxdigit(c)) {
            const uint32_t digit = (uint32_t)(isdigit(c) ? c - '0' : tolower(c) - 'a' + 10);

            number = MIN(number * 16 + digit, CODE_POINT_MAX);
            highest = MAX(highest, number);
        }
    }
    return highest;
}

/* PCRE2 looks up the other case of each character in a caseless range. An estimate that parsed the
 * pattern could disagree with PCRE2, so this takes every hyphen for the widest possible range. */
static uint64_t compile_cost(struct slice pattern)
{
    uint64_t hyphens = 0;

    for (size_t i = 0; i < pattern.len; i++)
        hyphens += pattern.data[i] == '-';
    return pattern.len * COST_PER_BYTE +
           (may_be_caseless(pattern) ? hyphens * highest_code_point(pattern) : 0);
}

static bool admit_pattern(struct expr_program *p, struct slice pattern)
{
    const uint64_t cost = compile_cost(pattern);

    if (pattern.len > REGEX_BYTES_MAX)
        expr_fail(p, TG_TOO_LARGE, "a regular expression is longer than %d bytes; split it",
                  REGEX_BYTES_MAX);
    else if (*p->pattern_cost + cost > PATTERN_COST_MAX)
        expr_fail(p, TG_TOO_LARGE,
                  "the regular expressions would take too long to compile; use fewer or shorter "
                  "ones, and avoid wide character ranges with (?i)");
    else
        *p->pattern_cost += cost;
    return p->err == 0;
}

static void regex_open(struct expr *e)
{
    const struct slice pattern = expr_constant(e->args[1]).s;
    struct regex *r = e->data = tg_must_calloc(1, sizeof *r);
    uint32_t references = 0;
    size_t offset = 0, size = 0;
    int code;

    if (!admit_pattern(e->program, pattern))
        return;
    r->program = e->program;
    r->pattern = pattern.data;
    compile(r, pattern, &code, &offset);
    if (code == PCRE2_ERROR_HEAP_FAILED) {
        expr_no_memory(e->program);
        return;
    }
    if (r->code == NULL) {
        uint8_t reason[128];
        pcre2_get_error_message(code, reason, sizeof reason);
        expr_fail(e->program, TG_INVALID, "invalid regular expression at offset %zu: %s", offset,
                  reason);
        return;
    }
    pcre2_pattern_info(r->code, PCRE2_INFO_SIZE, &size);
    e->program->memory += size;
    /* A short pattern can repeat a group into long code, of at most 64 KiB. */
    *e->program->pattern_cost += size * size / 512;
    pcre2_pattern_info(r->code, PCRE2_INFO_BACKREFMAX, &references);
    if (references > 0)
        expr_fail(e->program, TG_UNSUPPORTED,
                  "backreferences in regular expressions are not supported");
    pcre2_set_callout(r->context, count_step, r);
    pcre2_set_heap_limit(r->context, REGEX_HEAP_KIB);
}

/* The match data holds the backtracking memory, so only one node has it at a time. */
static void regex_batch(struct expr *e, uint32_t rows)
{
    struct regex *r = e->data;

    r->match = pcre2_match_data_create_from_pattern(r->code, NULL);
    if (r->match == NULL)
        expr_no_memory(e->program);
    expr_map(e, rows, e->function->row, e->values, e->count);
    pcre2_match_data_free(r->match);
    charge_steps(e, r->budget - r->steps);
}

/* Sets *groups to 0 if there is no match. The first search in a value starts at 0. */
static uint8_t search(struct expr *e, struct slice text, size_t start, int *groups)
{
    struct regex *r = e->data;

    *groups = 0;
    if (start == 0) {
        r->steps = r->budget = step_budget(e, text);
        r->position = 0;
        if (!utf8_valid(text.data, text.len))
            return EXPR_MALFORMED;
    }
    int rc =
        pcre2_match(r->code, text.data, text.len, start, PCRE2_NO_UTF_CHECK, r->match, r->context);
    if (rc == PCRE2_ERROR_NOMEMORY)
        return expr_no_memory(e->program);
    if (rc > 0)
        *groups = rc;
    return rc > 0 || rc == PCRE2_ERROR_NOMATCH ? EXPR_VALUE : EXPR_TOO_SLOW;
}

static struct slice group(const struct regex *r, struct slice text, int groups, int64_t index)
{
    if (index < 0 || index >= groups)
        return slice_of(text.data, 0);
    const size_t *at = pcre2_get_ovector_pointer(r->match) + 2 * index;
    return at[0] == PCRE2_UNSET || at[0] > at[1] ? slice_of(text.data, 0)
                                                 : slice_of(text.data + at[0], at[1] - at[0]);
}

static uint8_t regexp(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    int groups;
    uint8_t state = search(e, v[0].s, 0, &groups);

    out->i = groups > 0;
    return state;
}

static uint8_t regexp_extract(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    int groups;
    uint8_t state = search(e, v[0].s, 0, &groups);

    out->s = group(e->data, v[0].s, groups, (int64_t)v[2].i);
    return state;
}

/* Appends the replacement, in which \0 to \9 stand for groups. */
static void substitute(struct expr *e, struct slice text, int groups, struct slice with)
{
    struct regex *r = e->data;
    struct buf *result = &e->program->text;

    r->steps -= (int64_t)with.len / BYTES_PER_STEP;
    for (size_t i = 0; i < with.len && result->len <= STRING_BYTES_MAX; i++) {
        bool escaped = with.data[i] == '\\' && i + 1 < with.len;
        i += escaped;
        struct slice part = escaped && isdigit(with.data[i])
                                ? group(r, text, groups, with.data[i] - '0')
                                : slice_of(with.data + i, 1);
        buf_append(result, part.data, part.len);
    }
}

static uint8_t regexp_replace(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct slice text = v[0].s;
    struct buf *result = &e->program->text;
    size_t copied = 0;

    for (size_t start = 0; start <= text.len && result->len <= STRING_BYTES_MAX;) {
        int groups;
        uint8_t state = search(e, text, start, &groups);
        if (state != EXPR_VALUE)
            return state;
        struct slice match = group(e->data, text, groups, 0);
        size_t at = (size_t)(match.data - text.data);
        if (groups == 0 || at < start)
            break;
        buf_append(result, text.data + copied, at - copied);
        if (match.len > 0 || at > copied || start == 0) /* not an empty match right after another */
            substitute(e, text, groups, v[2].s);
        copied = at + match.len;
        start = match.len > 0 ? copied : expr_next_char(text, copied);
    }
    buf_append(result, text.data + copied, text.len - copied);
    return expr_return_text(e, out);
}

#define REGEX .prepare = regex_open, .release = regex_close, .batch = regex_batch

const struct expr_function EXPR_PATTERN[] = {
    {"like", "xx|S:b", .batch = like_batch, .prepare = check_escape},
    {"regexp rlike", "sS:b", .row = regexp, REGEX},
    {"regexp_extract", "sSi:s", .row = regexp_extract, REGEX},
    {"regexp_replace", "sSs:s", .row = regexp_replace, REGEX},
    {0},
};
