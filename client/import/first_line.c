/* SPDX-License-Identifier: Apache-2.0 */
/* A wrong verdict loses a row or invents one, so a verdict needs evidence and none against it.
 *
 * A field is a *value* if it is a number, a time, a code or an address, and otherwise a *word*.
 * For a header: a word above a column of values, or a word with traits that no field below it has.
 * Codes such as c10 and c11 are names if others like them stand above columns of numbers or times.
 * For data: a value above similar ones, unless the row's numbers look like years or labels. */
#include "client/import/first_line.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/types/ids.h"
#include "formats/text/type_guess.h"

enum { SAMPLE_ROWS = 1000, SAMPLE_CELLS = 64 * 1024, HEADER_ROWS_MAX = 10, WORD_BYTES = 24 };

enum trait {
    IS_WORD = 1 << 0,
    IS_VALUE = 1 << 1,
    IS_CODE = 1 << 2, /* a value with letters that has no type */
    IS_DATE = 1 << 3,
    IS_INTEGER = 1 << 4,
    IS_YEAR = 1 << 5,
    /* The traits of names. */
    IS_COMMON_NAME = 1 << 6,
    ENDS_IN_COMMON_NAME = 1 << 7,
    HAS_UNDERSCORE = 1 << 8,
    STARTS_LOWER = 1 << 9,
    HAS_LOWER = 1 << 10,
    IS_LETTER = 1 << 11,
    NAME_TRAITS = ENDS_IN_COMMON_NAME | HAS_UNDERSCORE | STARTS_LOWER | HAS_LOWER | IS_LETTER
};

struct cell {
    uint64_t hash;
    uint64_t stem; /* see hash_stem */
    int64_t integer;
    size_t len;
    unsigned traits; /* 0 for a missing value */
    bool is_dash;
    bool is_unit; /* although it may count as missing or as a value */
};

static const char COMMON_NAMES[] =
    " abbreviation account action address age alias amount answer area artist author body brand "
    "capital category city class code col color colour column comment company content continent "
    "count country county currency customer date day definition department description district "
    "domain email employee event field file filename firstname gender genre group header host id "
    "identifier index item k key kind label lang language lastname level link location message "
    "model month name note number owner parent path phone place price product province quantity "
    "question region result role sentence sex size sku source state status street subject summary "
    "surname symbol tag target team term text time title token type unit url user username v val "
    "value version word year zip zone ";
static const char MISSING[] = " na nan n/a null none nil unknown missing tbd \\n #n/a ";

static bool is_listed(const char *list, struct slice text)
{
    char word[WORD_BYTES] = " ";

    if (text.len == 0 || text.len + 3 > sizeof word || memchr(text.data, ' ', text.len) != NULL)
        return false;
    for (size_t i = 0; i < text.len; i++)
        word[i + 1] = text.data[i] != 0 ? (char)tolower(text.data[i]) : '?';
    word[text.len + 1] = ' ';
    return strstr(list, word) != NULL;
}

static bool is_common_name(struct slice text)
{
    return is_listed(COMMON_NAMES, text) ||
           (text.len > 3 && tolower(text.data[text.len - 1]) == 's' &&
            is_listed(COMMON_NAMES, slice_of(text.data, text.len - 1)));
}

static unsigned word_traits(struct slice text)
{
    unsigned traits =
        IS_WORD | (islower(text.data[0]) ? STARTS_LOWER : 0) | (text.len == 1 ? IS_LETTER : 0);
    size_t last = 0, end = text.len;

    while (end > 0 && !isalpha(text.data[end - 1]))
        end--;
    for (size_t i = 0; i < end; i++) {
        traits |= text.data[i] == '_' ? HAS_UNDERSCORE : islower(text.data[i]) ? HAS_LOWER : 0;
        if (i > 0 && ((!isalpha(text.data[i - 1]) && text.data[i - 1] < 0x80) ||
                      (islower(text.data[i - 1]) && isupper(text.data[i]))))
            last = i;
    }
    if (is_common_name(slice_of(text.data + last, end - last)))
        traits |= ENDS_IN_COMMON_NAME | (last == 0 && end == text.len ? IS_COMMON_NAME : 0);
    return traits;
}

static unsigned value_traits(struct slice text, size_t digits, int64_t *integer)
{
    unsigned traits = IS_VALUE;
    size_t leading = 0;

    for (; leading < MIN(text.len, 18) && isdigit(text.data[leading]); leading++)
        *integer = *integer * 10 + (text.data[leading] - '0');
    if (leading == text.len)
        traits |= IS_INTEGER;
    /* Also 2019/20, 2019-01 and 2019Q1. */
    if (leading == 4 && *integer >= 1800 && *integer <= 2100 &&
        (text.len == 4 || (digits <= 8 && text.data[4] != '.' && text.data[4] != ',')))
        traits |= IS_YEAR;
    size_t dashes = 0;
    for (size_t i = 1; i < text.len; i++)
        dashes += text.data[i] == '-' || text.data[i] == '/';
    return traits | (dashes >= 2 && digits + dashes == text.len ? IS_DATE : 0);
}

/* For a text that could be a numbered name, returns a hash of what remains without its digits, so that c9
 * and c10 have the same. Otherwise returns 0. */
static uint64_t hash_stem(struct slice text, size_t digits)
{
    uint8_t stem[NAME_BYTES];
    size_t len = 0;

    if (digits == 0 || text.len > sizeof stem || !(isalpha(text.data[0]) || text.data[0] == '_'))
        return 0;
    for (size_t i = 0; i < text.len; i++)
        if (!isdigit(text.data[i]))
            stem[len++] = text.data[i];
    return checksum64(stem, len);
}

/* Whether the text is a unit that is no word: %, [1], (1000 t) or 1000 EUR. An amount in parentheses is negative. */
static bool is_unit(struct slice text, size_t digits, size_t letters)
{
    static const char SIGNS[] = " % \u2030 $ \u20AC \u00A3 \u00A5 # ";
    const uint8_t first = text.len > 1 ? text.data[0] : 0,
                  last = text.len > 1 ? text.data[text.len - 1] : 0;
    size_t zeros = 0;

    while (first == '1' && zeros + 1 < text.len && text.data[zeros + 1] == '0')
        zeros++;
    return (digits == 0 && text.len <= 3 && is_listed(SIGNS, text)) ||
           (first == '[' && last == ']' && digits <= 1) ||
           (first == '(' && last == ')' && (digits == 0 || letters > 0)) ||
           (zeros > 1 && zeros + 1 == digits && digits + 1 < text.len && text.data[digits] == ' ');
}

void line_sample_add(struct line_sample *sample, struct slice text)
{
    struct cell cell = {.hash = checksum64(text.data, text.len), .len = text.len};
    struct type_guess guess = {0};
    size_t digits = 0, letters = 0;

    for (size_t i = 0; i < text.len; i++) {
        digits += isdigit(text.data[i]) != 0;
        letters += isalpha(text.data[i]) || (text.data[i] & 0xE0) == 0xC0 || text.data[i] > 0xE2;
    }
    cell.is_dash = slice_equal_str(text, "-");
    cell.is_unit = is_unit(text, digits, letters);
    if (digits > 0 || (letters > 0 && !is_listed(MISSING, text))) {
        cell.stem = hash_stem(text, digits);
        type_guess_add(&guess, VALUE_FIELD, text, NULL);
        if (letters == 0 || type_guess_is_typed(&guess))
            cell.traits = value_traits(text, digits, &cell.integer);
        else if ((digits > 1 && digits >= letters) || digits > 8 ||
                 memmem(text.data, text.len, "://", 3) != NULL ||
                 (memchr(text.data + 1, '@', text.len - 1) != NULL &&
                  memchr(text.data, ' ', text.len) == NULL))
            cell.traits = value_traits(text, digits, &cell.integer) | IS_CODE;
        else
            cell.traits = word_traits(text);
    }
    buf_append(&sample->cells, &cell, sizeof cell);
    TG_CHECK_MEMORY(sample->cells.err == 0);
}

static size_t count_rows(const struct line_sample *sample)
{
    return sample->cells.len / sizeof(struct cell) / sample->columns;
}

bool line_sample_is_full(const struct line_sample *sample)
{
    return count_rows(sample) >= MIN(SAMPLE_ROWS, SAMPLE_CELLS / sample->columns);
}

static const struct cell *cell_at(const struct line_sample *sample, size_t row, uint32_t column)
{
    return (const struct cell *)(const void *)sample->cells.data + row * sample->columns + column;
}

/* The fields below one, without missing values. */
struct below {
    size_t count, values;
    size_t similar; /* values of the same sort as the field */
    size_t years;
    size_t equal; /* to the field */
    size_t same_stem;
    size_t shortest, longest;
    unsigned traits; /* of any of them */
};

static struct below look_below(const struct line_sample *sample, size_t row, uint32_t column)
{
    const struct cell *top = cell_at(sample, row, column);
    struct below b = {.shortest = SIZE_MAX};

    while (++row < count_rows(sample)) {
        const struct cell *cell = cell_at(sample, row, column);

        if (cell->traits == 0)
            continue;
        b.count++;
        b.values += (cell->traits & IS_VALUE) != 0;
        b.similar += ((cell->traits ^ top->traits) & (IS_VALUE | IS_CODE | IS_DATE)) == 0;
        b.years += (cell->traits & IS_YEAR) != 0;
        b.equal += cell->hash == top->hash;
        b.same_stem += cell->stem == top->stem;
        b.shortest = MIN(b.shortest, cell->len);
        b.longest = MAX(b.longest, cell->len);
        b.traits |= cell->traits;
    }
    return b;
}

/* Numbers of columns, unless noted. */
struct evidence {
    uint32_t words;
    uint32_t above_values;      /* a word above values only */
    uint32_t above_most_values; /* a word that does not recur, above mostly values */
    uint32_t common_names;      /* a common name, above none */
    uint32_t name_points;       /* two for a common name, one for other traits of a name */
    uint32_t recurring;         /* a word that recurs below and is no common name */
    uint32_t values;            /* a value above similar ones, or above nothing */
    uint32_t odd_values;        /* a value above no similar one */
    uint32_t odd_years;         /* of `values`: a year above a column that is not one of years */
    uint32_t odd_lengths;       /* of `values`: much shorter or longer than all below */
    bool counts_up;             /* some column counts its first rows */
};

static void weigh_word(const struct cell *cell, const struct below *b, struct evidence *e)
{
    const unsigned own = cell->traits & ~b->traits;
    const bool odd_length = b->count >= 3 && b->shortest == b->longest && cell->len != b->longest;

    e->words++;
    e->above_values += b->count > 0 && b->values == b->count;
    e->above_most_values += 2 * b->values > b->count && b->equal == 0;
    e->common_names += (own & IS_COMMON_NAME) != 0;
    e->name_points +=
        own & IS_COMMON_NAME ? 2 : b->count > 0 && ((own & NAME_TRAITS) || odd_length);
    e->recurring += b->equal > 0 && !(cell->traits & IS_COMMON_NAME);
}

static bool counts_up(const struct line_sample *sample, size_t row, uint32_t column)
{
    const int64_t first = cell_at(sample, row, column)->integer;

    for (size_t i = 0; i < 3 && row + i < count_rows(sample); i++) {
        const struct cell *cell = cell_at(sample, row + i, column);

        if (!(cell->traits & IS_INTEGER) || cell->integer != first + (int64_t)i)
            return false;
    }
    return true;
}

static struct evidence weigh(const struct line_sample *sample, size_t row)
{
    struct evidence e = {0};

    for (uint32_t i = 0; i < sample->columns; i++) {
        const struct cell *cell = cell_at(sample, row, i);
        const struct below b = look_below(sample, row, i);

        if (cell->traits & IS_WORD) {
            weigh_word(cell, &b, &e);
        } else if (cell->traits != 0 && b.count > 0 && b.similar == 0) {
            e.odd_values++;
        } else if (cell->traits != 0) {
            e.values++;
            if (b.count == 0)
                continue;
            e.odd_years += (cell->traits & IS_YEAR) && 10 * b.years < 9 * b.count;
            e.odd_lengths +=
                b.count >= 3 && (cell->len + 1 < b.shortest || cell->len > b.longest + 1);
            e.counts_up |= counts_up(sample, row, i);
        }
    }
    return e;
}

/* The length of the row's longest run of integers that rise or fall in equal steps, as labels do. */
static uint32_t longest_series(const struct line_sample *sample, size_t row)
{
    const struct cell *cells = cell_at(sample, row, 0);
    uint32_t longest = 0, run = 0;

    for (uint32_t i = 0; i < sample->columns; i++) {
        int64_t step = run > 0 ? cells[i].integer - cells[i - 1].integer : 0;

        if (!(cells[i].traits & IS_INTEGER))
            run = 0;
        else if (step == 0)
            run = 1;
        else
            run = run > 1 && step == cells[i - 1].integer - cells[i - 2].integer ? run + 1 : 2;
        longest = MAX(longest, run);
    }
    return longest;
}

/* Whether the first row's values may be names, such as years, sizes or the 0,1,2 of pandas. */
static bool values_are_labels(const struct line_sample *sample, const struct evidence *e)
{
    const uint32_t series = longest_series(sample, 0);

    if (e->odd_years > 1 && 2 * e->odd_years > e->values)
        return true;
    return !e->counts_up &&
           (e->odd_years == e->values || (e->odd_lengths == e->values && e->words > 0) ||
            (series >= 3 && 2 * series > e->values && count_rows(sample) > 1 &&
             longest_series(sample, 1) < series));
}

/* Whether two different fields of the first row have this stem and are marked in `is_above_numbers`. */
static bool is_stem_of_names(const struct line_sample *sample, const bool *is_above_numbers,
                             uint64_t stem)
{
    const struct cell *found = NULL;

    for (uint32_t i = 0; i < sample->columns; i++) {
        const struct cell *cell = cell_at(sample, 0, i);

        if (cell->stem != stem || !is_above_numbers[i])
            continue;
        if (found != NULL && found->hash != cell->hash)
            return true;
        found = cell;
    }
    return false;
}

/* Whether the first row has values, and all are numbered names, as in c0,c1,...,c299. Codes above codes are
 * no evidence, because a row of data may be A10,A11 above B10,B11. */
static bool values_are_numbered_names(const struct line_sample *sample)
{
    bool is_above_numbers[COLUMNS_MAX]; /* or above times; in either case above nothing else */
    uint32_t names = 0;

    TG_CHECK(sample->columns <= COLUMNS_MAX);
    for (uint32_t i = 0; i < sample->columns; i++) {
        const struct cell *cell = cell_at(sample, 0, i);
        const struct below b = look_below(sample, 0, i);

        if ((cell->traits & IS_VALUE) && (cell->stem == 0 || b.same_stem > 0))
            return false;
        is_above_numbers[i] = b.count > 0 && !(b.traits & (IS_WORD | IS_CODE));
    }
    for (uint32_t i = 0; i < sample->columns; i++) {
        const struct cell *cell = cell_at(sample, 0, i);

        if (!(cell->traits & IS_VALUE))
            continue;
        if (!is_stem_of_names(sample, is_above_numbers, cell->stem))
            return false;
        names++;
    }
    return names > 0;
}

/* Files that were joined repeat their header. */
static bool first_row_recurs(const struct line_sample *sample)
{
    for (size_t row = 1; row < count_rows(sample); row++) {
        uint32_t same = 0;

        while (same < sample->columns &&
               cell_at(sample, row, same)->hash == cell_at(sample, 0, same)->hash)
            same++;
        if (same == sample->columns)
            return true;
    }
    return false;
}

enum line_verdict first_line_judge(const struct line_sample *sample)
{
    const struct evidence e = weigh(sample, 0);
    const bool has_traits = e.name_points >= 2 && 4 * e.name_points >= e.words;

    if (values_are_numbered_names(sample))
        return LINE_NAMES;
    if (e.values > 0 && values_are_labels(sample, &e))
        return e.odd_years == e.values && (e.above_values > 0 || e.common_names > 0)
                   ? LINE_NAMES
                   : LINE_DISPUTED;
    if (e.values > 0)
        return e.above_values > 0 || e.odd_values > e.values ||
                       (e.common_names > 0 && !e.counts_up && count_rows(sample) > 1)
                   ? LINE_DISPUTED
                   : LINE_DATA;
    if (e.above_values > 0 || (e.recurring == 0 && has_traits))
        return LINE_NAMES;
    if (e.odd_values > 0 || e.above_most_values > 0 || has_traits)
        return LINE_DISPUTED;
    if (first_row_recurs(sample))
        return e.recurring < e.words ? LINE_DISPUTED : LINE_UNKNOWN;
    return e.words > 1 && e.recurring == e.words ? LINE_DATA : LINE_UNKNOWN;
}

bool first_line_is_title(const struct line_sample *sample)
{
    if (sample->columns < 2 || count_rows(sample) < 2 || cell_at(sample, 0, 0)->len == 0)
        return false;
    for (uint32_t i = 1; i < sample->columns; i++)
        if (cell_at(sample, 0, i)->len > 0)
            return false;
    return cell_at(sample, 1, sample->columns - 1)->len > 0 || cell_at(sample, 1, 1)->len > 0 ||
           cell_at(sample, 1, 0)->len == 0;
}

/* Whether the row has a unit above numbers, and no value of its own. A dash is one only in a row without words. */
static bool has_units(const struct line_sample *sample, size_t row)
{
    bool has_unit = false, has_dash = false, has_word = false;

    for (uint32_t i = 0; i < sample->columns; i++) {
        const struct cell *cell = cell_at(sample, row, i);

        if (!cell->is_unit && (cell->traits & IS_VALUE))
            return false;
        has_word |= (cell->traits & IS_WORD) != 0;
        if (!cell->is_unit && !cell->is_dash)
            continue;
        const struct below b = look_below(sample, row, i);

        *(cell->is_unit ? &has_unit : &has_dash) |=
            b.count > 0 && !(b.traits & (IS_WORD | IS_CODE));
    }
    return has_unit || (has_dash && !has_word);
}

uint32_t first_line_header_rows(const struct line_sample *sample)
{
    const size_t rows = count_rows(sample);
    uint32_t header = 1;

    for (uint32_t row = 1; row < HEADER_ROWS_MAX && row + 1 < rows; row++) {
        const struct evidence e = weigh(sample, row);

        if (has_units(sample, row)) {
            header = row + 1;
            continue;
        }
        if (e.values > e.odd_years)
            break;
        /* One word above one number is as likely a column of mixed values. */
        if ((e.above_values + (e.odd_years > 1 ? e.odd_years : 0)) * (rows - row - 1) > 1)
            header = row + 1;
    }
    return header;
}
