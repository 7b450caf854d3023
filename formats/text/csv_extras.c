/* SPDX-License-Identifier: Apache-2.0 */
#include "formats/text/csv_extras.h"

#include <string.h>

#include "formats/text/body_signature.h"

enum { WORD_BYTES = 16 };

/* As fold writes them. */
static const char TOTALS[][WORD_BYTES] = {"total",
                                          "totals",
                                          "grandtotal",
                                          "sum",
                                          "summe",
                                          "gesamt",
                                          "gesamtsumme",
                                          "ergebnis",
                                          "gesamtergebnis",
                                          "totale",
                                          "totaal",
                                          "totalt",
                                          "totaux",
                                          "suma",
                                          "summa",
                                          "soma",
                                          "razem",
                                          "celkem",
                                          "toplam",
                                          "ialt",
                                          "yhteensä",
                                          "összesen",
                                          "Összesen",
                                          "Σύνολο",
                                          "итого",
                                          "Итого",
                                          "ИТОГО",
                                          "всего",
                                          "Всего",
                                          "ВСЕГО",
                                          "合计",
                                          "合計",
                                          "总计",
                                          "總計",
                                          "총계",
                                          "합계",
                                          ""};
static const char SUBTOTALS[][WORD_BYTES] = {
    "subtotal",      "subtotals", "subtotale", "subtotaal", "soustotal",
    "zwischensumme", "小计",      "小計",      "소계",      ""};

struct slice csv_extras_trim(struct slice row)
{
    const size_t mark = row.len > 0 && row.data[0] == 0xEF ? body_signature_bom(row) : 0;

    return slice_of(row.data + mark,
                    row.len - mark - (row.len > mark && row.data[row.len - 1] == '\r'));
}

uint64_t csv_extras_hash_unordered(struct slice row)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < row.len; i++) {
        const uint64_t spread = (row.data[i] + UINT64_C(1)) * UINT64_C(0x9E3779B97F4A7C15);

        sum += (spread ^ spread >> 32) * spread;
    }
    return sum | 1;
}

/* Copies the letters, those of ASCII in lower case. Returns false if the text cannot be a label. */
static bool fold(struct slice text, char word[WORD_BYTES])
{
    static const char WIDE_COLON[] = "\uFF1A";
    size_t len = 0;

    if (text.len >= strlen(WIDE_COLON) &&
        memcmp(text.data + text.len - strlen(WIDE_COLON), WIDE_COLON, strlen(WIDE_COLON)) == 0)
        text.len -= strlen(WIDE_COLON);
    memset(word, 0, WORD_BYTES);
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.data[i], lower = c | 0x20;
        const bool is_letter = c >= 0x80 || (lower >= 'a' && lower <= 'z');

        if ((c >= '0' && c <= '9') || (is_letter && len + 1 == WORD_BYTES))
            return false;
        if (is_letter)
            word[len++] = (char)(c >= 0x80 ? c : lower);
    }
    return len > 0;
}

static bool is_listed(const char (*list)[WORD_BYTES], const char word[WORD_BYTES])
{
    for (; (*list)[0] != '\0'; list++)
        if (memcmp(*list, word, WORD_BYTES) == 0)
            return true;
    return false;
}

/* Returns `label` if the text is a word for totals. One for subtotals is a label wherever it stands. */
static enum totals_label find_word(struct slice text, enum totals_label label)
{
    char word[WORD_BYTES];

    if (!fold(text, word))
        return TOTALS_NO_LABEL;
    return is_listed(SUBTOTALS, word) ? TOTALS_LABEL
           : is_listed(TOTALS, word)  ? label
                                      : TOTALS_NO_LABEL;
}

enum totals_label csv_extras_find_label(struct slice field)
{
    for (; field.len > 0 && (field.data[0] == ' ' || field.data[0] == '"'); field.len--)
        field.data++;
    while (field.len > 0 && field.data[field.len - 1] == ' ')
        field.len--;
    enum totals_label label = find_word(field, TOTALS_LABEL);
    const uint8_t *first = field.len > 0 ? memchr(field.data, ' ', field.len) : NULL;

    if (label != TOTALS_NO_LABEL || first == NULL)
        return label;
    label = find_word(slice_of(field.data, (size_t)(first - field.data)), TOTALS_FIRST_WORD);
    if (label != TOTALS_NO_LABEL)
        return label;
    const uint8_t *last = memrchr(field.data, ' ', field.len);

    return find_word(slice_of(last, (size_t)(field.data + field.len - last)), TOTALS_LAST_WORD);
}
