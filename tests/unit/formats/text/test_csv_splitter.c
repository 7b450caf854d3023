/* SPDX-License-Identifier: Apache-2.0 */
/* CSV splitting matches a naive reference and does not depend on chunk boundaries. */
#include "formats/text/csv_splitter.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/random.h"
#include "common/base/utf8.h"
#include "tests/lib/test_frames.h"

static struct csv_format format_of(const char *column, const char *line, uint32_t columns)
{
    struct csv_format format = {.enclose = -1, .escape = -1, .columns = columns};
    assert_int_equal(load_text_separator(column, &format.column, NULL), 0);
    assert_int_equal(load_text_separator(line, &format.line, NULL), 0);
    format.strip_cr = format.line.len == 1 && format.line.bytes[0] == '\n';
    return format;
}

static bool is_literal(const struct field_rows *rows, uint32_t row, uint32_t field)
{
    for (uint32_t i = 0; i < rows->literal_count; i++)
        if (rows->literals[i].row == row && rows->literals[i].field == field)
            return true;
    return false;
}

static void print_rows(const struct field_rows *rows, struct buf *good, struct buf *bad)
{
    for (uint32_t r = 0; r < rows->rows; r++) {
        for (uint32_t f = 0; f < rows->columns; f++) {
            uint32_t i = r * rows->columns + f;
            assert_true(rows->begins[i] <= rows->ends[i]);
            buf_append_str(good, is_literal(rows, r, f) ? "<!" : "<");
            buf_append(good, rows->text + rows->begins[i], rows->ends[i] - rows->begins[i]);
            buf_append_str(good, ">");
        }
        buf_append_str(good, "\n");
    }
    for (uint32_t i = 0; i < rows->bad_count; i++) {
        buf_printf(bad, "%d %u ", (int)rows->bad[i].kind, rows->bad[i].found);
        buf_append(bad, rows->bad[i].line.data, rows->bad[i].line.len);
        buf_append_str(bad, "\n");
    }
}

/* Feeds the body in `piece`-byte writes to a `chunk`-byte buffer. Prints valid rows, then bad
 * rows. */
static char *split(const struct csv_format *format, const char *body, size_t len, size_t chunk,
                   size_t piece)
{
    struct csv_splitter *splitter;
    struct buf good = BUF_INIT;
    struct buf bad = BUF_INIT;
    size_t at = 0;
    bool final = false;

    assert_int_equal(csv_splitter_open(format, chunk, &splitter), 0);
    while (!final) {
        uint8_t *to;
        size_t available;
        assert_int_equal(csv_splitter_buffer(splitter, &to, &available), 0);
        while (available > 0 && at < len) {
            size_t n = piece < available ? piece : available;
            n = n < len - at ? n : len - at;
            memcpy(to, body + at, n);
            csv_splitter_filled(splitter, n);
            to += n;
            available -= n;
            at += n;
        }
        final = at == len;
        struct field_rows rows;
        do {
            assert_int_equal(csv_splitter_split(splitter, final, &rows), 0);
            print_rows(&rows, &good, &bad);
        } while (!rows.done);
    }
    csv_splitter_close(splitter);
    buf_append_str(&good, "--\n");
    buf_append(&good, bad.data, bad.len);
    buf_close(&bad);
    assert_non_null(buf_cstr(&good));
    return (char *)buf_take(&good, &len);
}

static void check(const struct csv_format *format, const char *body, const char *expected)
{
    struct buf frames = test_frames(slice_str(body));
    size_t len = format->framed ? frames.len : strlen(body);

    if (format->framed)
        body = (const char *)frames.data;
    for (size_t chunk = 16; chunk <= len + 20; chunk++) {
        char *got = split(format, body, len, chunk, 1 + chunk % 7);
        assert_string_equal(got, expected);
        free(got);
    }
    char *got = split(format, body, len, CSV_CHUNK_BYTES, len);
    assert_string_equal(got, expected);
    free(got);
    buf_close(&frames);
}

static void test_rows_end_with_their_message(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    format.framed = true;
    format.enclose = '"';
    format.escape = '\\';
    check(&format, "1,\"a~2,b\"~3,\"c\nd\"", "<2><b\">\n<3><c\nd>\n--\n4 0 1,\"a\n");
    check(&format, "1,a\\~2,~~\n~3,c\r\n4,d\n~5,e",
          "<1><a\\>\n<2><>\n<3><c>\n<4><d>\n<5><e>\n--\n");
    check(&format, "\xFF\xFE,~\xEF\xBB\xBFx,y~a\nb\nc,d",
          "<x><y>\n<c><d>\n--\n2 0 \xFF\xFE,\n1 1 a\n1 1 b\n");
    /* The length of the second message is the code of a quote. */
    check(&format, "1,~2,34567890123456789012345678901234",
          "<1><>\n<2><34567890123456789012345678901234>\n--\n");
}

static void test_plain_messages_split_like_lines(void **state)
{
    (void)state;
    static const char alphabet[] = "aaaaaaaaaaaa,,,,~~\n\r\xFF";
    char body[4000];
    unsigned seed = 1;

    for (uint32_t round = 0; round < 200; round++) {
        struct csv_format format = format_of(",", "\\n", 1 + round % 4);

        for (size_t i = 0; i < sizeof body; i++)
            body[i] = alphabet[i == 0 ? 0 : (size_t)rand_r(&seed) % strlen(alphabet)];
        struct buf frames = test_frames(slice_of(body, sizeof body));
        for (size_t i = 0; i < sizeof body; i++)
            body[i] = body[i] == '~' ? '\n' : body[i];
        char *lines = split(&format, body, sizeof body, CSV_CHUNK_BYTES, sizeof body);
        format.framed = true;
        char *messages =
            split(&format, (const char *)frames.data, frames.len, 16 + 20 * round, 100);
        assert_string_equal(messages, lines);
        free(messages);
        free(lines);
        buf_close(&frames);
    }
}

static void test_last_row_without_delimiter(void **state)
{
    (void)state;
    struct csv_format format = format_of("|", "@@", 2);
    check(&format, "1|aa@@2|bb@@3|cc", "<1><aa>\n<2><bb>\n<3><cc>\n--\n");
    check(&format, "1|aa@@2|bb@@3|cc@@", "<1><aa>\n<2><bb>\n<3><cc>\n--\n");
    check(&format, "1|aa@@2|bb@@3|cc@", "<1><aa>\n<2><bb>\n<3><cc@>\n--\n");
}

static void test_overlapping_separators(void **state)
{
    (void)state;
    struct csv_format format = format_of("||", "\\n", 4);
    check(&format, "x||y||||\n", "<x><y><><>\n--\n");
    format = format_of("aaaa", "\\n", 4);
    check(&format, "111aaaa2222aaaaaaaa\n", "<111><2222><><>\n--\n");
    format = format_of("##", "\\n", 3);
    check(&format, "a####b\n", "<a><><b>\n--\n");
}

static void test_line_delimiter_takes_precedence(void **state)
{
    (void)state;
    struct csv_format format = format_of("|@|", "|@|\\n", 2);
    check(&format, "1|@|a|@|\n2|@|b|@|\n", "<1><a>\n<2><b>\n--\n");
}

static void test_mixed_lf_and_crlf(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    check(&format, "1,abc\n2,def\r\n3,qwe\n4,hello\r\n",
          "<1><abc>\n<2><def>\n<3><qwe>\n<4><hello>\n--\n");
    check(&format, "5,a\rb\n", "<5><a\rb>\n--\n");
    format = format_of(",", "\\r\\n", 2);
    check(&format, "1,abc\r\n2,def\r\n", "<1><abc>\n<2><def>\n--\n");
    format = format_of("\\r", "\\n", 2); /* a '\r' separator is never stripped */
    check(&format, "1\rabc\n2\r\n", "<1><abc>\n<2><>\n--\n");
}

static void test_quoted_separators(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    format.enclose = '"';
    format.escape = '~';
    format.trim_double_quotes = true;
    check(&format, "1,\"{~\"t~\": ~\"v~\", ~\"u~\": 2}\"\n2,\"a\nb\"\n",
          "<1><{\"t\": \"v\", \"u\": 2}>\n<2><a\nb>\n--\n");
}

static void test_doris_quoting_rules(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    format.enclose = '"';
    check(&format, "1,\"a\"\"b\"\n", "<1><a\"b>\n--\n");
    check(&format, "1,ab\"c\n2,\"x,y\"\n", "<1><ab\"c>\n<2><x,y>\n--\n");
    check(&format, "1,\"g\"hi\n", "<1><\"g\"hi>\n--\n");
    check(&format, "1,\"aa,\"bbb\"\n", "<1><aa,\"bbb>\n--\n");
    check(&format, "\"1\",\"\"\n", "<1><>\n--\n");
    check(&format, "1,\"\n", "--\n4 0 1,\"\n\n");
}

static void test_unclosed_quote(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 3);
    format.enclose = '"';
    check(&format, "1,\"a,b\n2,c,d\n", "--\n4 0 1,\"a,b\n2,c,d\n\n");
}

static void test_quoted_null_marker(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 3);
    format.enclose = '"';
    check(&format, "\\N,\"\\N\",x\n", "<\\N><!\\N><x>\n--\n");
    format = format_of(",", "\\n", 2);
    format.trim_double_quotes = true;
    check(&format, "\"\\N\",\"a\n", "<!\\N><\"a>\n--\n");
    format = format_of(",", "\\n", 2);
    format.escape = '\\';
    check(&format, "\\N,\\\\N\n", "<\\N><!\\N>\n--\n");
}

static void test_blank_lines_are_skipped(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    check(&format, "1,a\n\n2,b\n\n\r\n", "<1><a>\n<2><b>\n--\n");
    check(&format, "1,a\n \n", "<1><a>\n--\n1 1  \n");
    format = format_of(",", "\\n", 1);
    check(&format, "1\n\n2\r\n\r\n3", "<1>\n<2>\n<3>\n--\n");
}

static void test_wrong_field_count(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    check(&format, "1\n1,2\n1,2,3\n4,5\n", "<1><2>\n<4><5>\n--\n1 1 1\n1 3 1,2,3\n");
}

static void test_invalid_utf8_row(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    check(&format, "1,\xC3\xA4\n2,\xFF\n3,c\n", "<1><\xC3\xA4>\n<3><c>\n--\n2 0 2,\xFF\n");
    format = format_of("||", "\\n", 2);
    check(&format, "1||\xC3\xA4\n2||\xFF\n3||c\n", "<1><\xC3\xA4>\n<3><c>\n--\n2 0 2||\xFF\n");
}

static void test_bom_and_skip_lines(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    check(&format,
          "\xEF\xBB\xBF"
          "1,a\n",
          "<1><a>\n--\n");
    format.skip_lines = 2;
    check(&format, "k,v\nINT,INT,INT\n1,a\n", "<1><a>\n--\n");
    check(&format, "k,v", "--\n");
}

static void test_huge_field_count(void **state)
{
    (void)state;
    struct csv_format format = format_of(",", "\\n", 2);
    size_t len = 300000;
    char *body = malloc(len + 4);
    memset(body, ',', len);
    memcpy(body + len, "\n1,2", 4);
    char *got = split(&format, body, len + 4, 64 * 1024, len);
    assert_true(strncmp(got, "<1><2>\n--\n1 300001 ,,,", 20) == 0);
    free(got);
    free(body);
}

/* ---- against a naive reference ---- */

static bool at_text(const struct load_separator *s, const char *text, size_t at, size_t len)
{
    return at + s->len <= len && memcmp(text + at, s->bytes, s->len) == 0;
}

/* A minimal reference implementation, without enclose. */
static char *reference(const struct csv_format *format, const char *body, size_t len)
{
    struct buf good = BUF_INIT;
    struct buf bad = BUF_INIT;
    size_t from = 0;

    while (from < len) {
        size_t end = from;
        while (end < len && !at_text(&format->line, body, end, len))
            end++;
        size_t next = end < len ? end + format->line.len : len;
        struct buf row = BUF_INIT;
        uint32_t found = 0;
        size_t begin = from;
        size_t text_end = end;
        if (format->strip_cr && text_end > from && body[text_end - 1] == '\r')
            text_end--;
        for (size_t at = from; at <= end;) {
            if (at == end || at_text(&format->column, body, at, end)) {
                size_t stop = at == end ? text_end : at;
                buf_append_str(&row, "<");
                buf_append(&row, body + begin, stop - begin);
                buf_append_str(&row, ">");
                found++;
                if (at == end)
                    break;
                at += format->column.len;
                begin = at;
            } else {
                at++;
            }
        }
        if (text_end > from) {
            if (found != format->columns) {
                buf_printf(&bad, "1 %u ", found);
                buf_append(&bad, body + from, text_end - from);
                buf_append_str(&bad, "\n");
            } else {
                buf_append(&good, row.data, row.len);
                buf_append_str(&good, "\n");
            }
        }
        buf_close(&row);
        from = next;
    }
    buf_append_str(&good, "--\n");
    buf_append(&good, bad.data, bad.len);
    buf_close(&bad);
    assert_non_null(buf_cstr(&good));
    return (char *)buf_take(&good, &len);
}

static void test_random_input_matches_reference(void **state)
{
    (void)state;
    static const struct {
        const char *column, *line;
    } CASES[] = {{",", "\\n"}, {"||", "\\n"}, {"|@|", "\\r\\n"},
                 {"aa", "ab"}, {",", "@@"},   {"aab", "aa"}};
    static const char LETTERS[] = "aab,,||@@\n\n\r\r12";
    struct random_seeded random;

    random_seeded_init(&random, 7);
    for (int round = 0; round < 4000; round++) {
        size_t c = random_below(&random.source, sizeof CASES / sizeof CASES[0]);
        struct csv_format format = format_of(CASES[c].column, CASES[c].line,
                                             1 + (uint32_t)random_below(&random.source, 3));
        char body[400];
        size_t len = random_below(&random.source, sizeof body);
        for (size_t i = 0; i < len; i++)
            body[i] = LETTERS[random_below(&random.source, sizeof LETTERS - 1)];
        char *expected = reference(&format, body, len);
        char *got = split(&format, body, len, 16 + random_below(&random.source, 300),
                          1 + random_below(&random.source, 50));
        assert_string_equal(got, expected);
        free(expected);
        free(got);
    }
}

/* The fast and slow paths agree on quoted input. */
static void test_fast_and_slow_paths_agree(void **state)
{
    (void)state;
    static const char LETTERS[] = "a\"\"\"\",,\n\nb\r";
    struct random_seeded random;

    random_seeded_init(&random, 11);
    for (int round = 0; round < 4000; round++) {
        struct csv_format format =
            format_of(",", "\\n", 1 + (uint32_t)random_below(&random.source, 3));
        format.enclose = '"';
        char body[400];
        size_t len = random_below(&random.source, sizeof body - 8);
        for (size_t i = 0; i < len; i++)
            body[i] = LETTERS[random_below(&random.source, sizeof LETTERS - 1)];
        char *whole = split(&format, body, len, 4096, len + 1);
        char *pieces = split(&format, body, len, 16 + random_below(&random.source, 100), 3);
        assert_string_equal(pieces, whole);
        /* An escape character before a separator, here in a bad first row, forces the slow path. */
        struct csv_format escaped = format;
        escaped.escape = '~';
        char more[sizeof body + 8] = "~~,,,\n";
        memcpy(more + 6, body, len);
        char *masks = split(&format, more, len + 6, 4096, len + 6);
        char *slow = split(&escaped, more, len + 6, 4096, len + 6);
        assert_string_equal(slow, masks);
        free(masks);
        free(whole);
        free(pieces);
        free(slow);
    }
}

static void test_random_escapes_ignore_chunking(void **state)
{
    static const char LETTERS[] = "ant\\\\\",,,\n\n\r";
    struct random_seeded random;

    (void)state;
    random_seeded_init(&random, 13);
    for (int round = 0; round < 4000; round++) {
        struct csv_format format =
            format_of(round & 1 ? "," : ",,", round & 2 ? "\\n" : "\\r\\n", 2);
        char body[200];
        size_t len = random_below(&random.source, sizeof body);

        format.escape = '\\';
        format.enclose = round & 4 ? '"' : -1;
        format.last_optional = round & 8;
        format.dialect = round & 16 ? CSV_MYSQL : CSV_DORIS;
        for (size_t i = 0; i < len; i++)
            body[i] = LETTERS[random_below(&random.source, sizeof LETTERS - 1)];
        char *whole = split(&format, body, len, 4096, len + 1);
        char *pieces = split(&format, body, len, 16 + random_below(&random.source, 40), 3);
        assert_string_equal(pieces, whole);
        free(whole);
        free(pieces);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_end_with_their_message),
        cmocka_unit_test(test_plain_messages_split_like_lines),
        cmocka_unit_test(test_last_row_without_delimiter),
        cmocka_unit_test(test_overlapping_separators),
        cmocka_unit_test(test_line_delimiter_takes_precedence),
        cmocka_unit_test(test_mixed_lf_and_crlf),
        cmocka_unit_test(test_quoted_separators),
        cmocka_unit_test(test_doris_quoting_rules),
        cmocka_unit_test(test_unclosed_quote),
        cmocka_unit_test(test_quoted_null_marker),
        cmocka_unit_test(test_blank_lines_are_skipped),
        cmocka_unit_test(test_wrong_field_count),
        cmocka_unit_test(test_invalid_utf8_row),
        cmocka_unit_test(test_bom_and_skip_lines),
        cmocka_unit_test(test_huge_field_count),
        cmocka_unit_test(test_random_input_matches_reference),
        cmocka_unit_test(test_fast_and_slow_paths_agree),
        cmocka_unit_test(test_random_escapes_ignore_chunking),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
