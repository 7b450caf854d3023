/* SPDX-License-Identifier: Apache-2.0 */
/* The verdict for a file after each kind of history. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "client/import/file_verdict.h"

/* A file is [DIRECTORY/]NAME=CONTENTS, with one letter each for the directory and the contents. In a list,
 * a further letter is its state, '+' if it has the version of the entry before it, or '!' if it was forced. */
static struct loaded_file parse_file(const char **at, bool *is_joined)
{
    static const char states[] = "lecirx";
    struct loaded_file file = {0};

    if ((*at)[1] == '/') {
        file.directory = (uint32_t)(*at)[0];
        *at += 2;
    }
    const size_t len = strcspn(*at, "=");
    memcpy(file.name, *at, len);
    file.digest.bytes[0] = (uint8_t)(*at)[len + 1];
    *at += len + 2;
    *is_joined = **at == '+';
    file.is_forced = **at == '!';
    if (**at != '\0' && strchr(states, **at) != NULL)
        file.state = (uint8_t)(strchr(states, **at) - states);
    *at += strcspn(*at, " ");
    *at += strspn(*at, " ");
    return file;
}

static struct file_rules parse_rules(const char *text)
{
    struct file_rules rules = {.is_keyed = strstr(text, "key") != NULL,
                               .in_folder = strstr(text, "folder") != NULL,
                               .overwrites = strstr(text, "overwrite") != NULL,
                               .overwrites_table = strstr(text, "overwrite-table") != NULL,
                               .is_forced = strstr(text, "force") != NULL};

    if (strstr(text, "add") != NULL)
        rules.on_change = FILE_CHANGE_ADD;
    if (strstr(text, "replace") != NULL)
        rules.on_change = FILE_CHANGE_REPLACE;
    return rules;
}

static const struct {
    const char *list, *file, *rules;
    enum file_verdict_kind kind;
    const char *other;
} CASES[] = {{"", "a=A", "", VERDICT_LOAD, NULL},
             {"a=A b=B", "a=A", "key", VERDICT_SKIP_KNOWN, "a"},
             {"a=A b=B", "m/a=A", "key", VERDICT_SKIP_KNOWN, "a"},
             /* Known contents under a new name. */
             {"a=A b=B", "c=A", "", VERDICT_SKIP_COPY, "a"},
             {"a=A", "c=A", "key", VERDICT_SKIP_COPY, "a"},
             {"a=A b=B", "c=A", "key", VERDICT_REFUSE_RETURNED, "b"},
             {"a=Ax b=B", "c=A", "overwrite-table folder", VERDICT_REFUSE_RETURNED, "b"},
             {"a=A b=Br", "c=A", "key", VERDICT_SKIP_COPY, "a"},
             {"a=A b=Ee", "c=A", "key", VERDICT_SKIP_COPY, "a"},
             {"a=A b=Ac c=B", "b=A", "key", VERDICT_SKIP_KNOWN, "b"},
             {"a=Ee b=B", "c=E", "key", VERDICT_LOAD, NULL},
             /* New contents under a known name. */
             {"a=A", "a=B", "", VERDICT_REFUSE_CHANGED, "a"},
             {"a=A", "m/a=B", "", VERDICT_REFUSE_CHANGED, "a"},
             {"a=A", "a=B", "add", VERDICT_LOAD, NULL},
             {"a=A b=B", "a=B", "add", VERDICT_SKIP_COPY, "b"},
             {"a=A b=B", "a=C", "replace", VERDICT_REPLACE, "a"},
             {"a=A", "m/a=B", "replace", VERDICT_REFUSE_IRREPLACEABLE, "a"},
             {"a=A b=B+", "a=C", "replace", VERDICT_REFUSE_IRREPLACEABLE, "a"},
             {"a=Ai", "a=C", "replace", VERDICT_REFUSE_IRREPLACEABLE, "a"},
             {"a=Ar", "a=B", "", VERDICT_LOAD, NULL},
             {"a=Ee", "a=B", "", VERDICT_LOAD, NULL},
             {"a=A", "a=B", "overwrite-table folder", VERDICT_LOAD, NULL},
             /* A name returns to earlier contents. */
             {"a=A a=B", "a=A", "add", VERDICT_REFUSE_RETURNED, "a"},
             {"a=Ar a=B", "a=A", "replace", VERDICT_REPLACE, "a"},
             {"a=Ar a=Br", "a=A", "replace folder", VERDICT_SKIP_REVERTED, "a"},
             {"a=Ar a=Br", "a=B", "replace folder", VERDICT_SKIP_REVERTED, "a"},
             {"a=Ar a=Br", "a=A", "folder", VERDICT_SKIP_REVERTED, "a"},
             {"a=A a=Br", "a=A", "replace", VERDICT_SKIP_KNOWN, "a"},
             {"a=A a=Br", "a=A", "key", VERDICT_SKIP_KNOWN, "a"},
             {"m/a=A t/a=B", "m/a=A", "key add", VERDICT_SKIP_KNOWN, "a"},
             {"m/a=A t/a=B", "w/a=A", "key add", VERDICT_REFUSE_RETURNED, "a"},
             {"a=Ax a=B", "a=A", "overwrite-table folder", VERDICT_LOAD, NULL},
             {"a=Ax b=B", "a=A", "overwrite-table", VERDICT_LOAD, NULL},
             /* Order. */
             {"d10.csv=A", "d9.csv.gz=B", "key", VERDICT_REFUSE_OLDER, "d10.csv"},
             {"d9=A", "d10=B", "key", VERDICT_LOAD, NULL},
             {"d10=A", "d9=B", "", VERDICT_LOAD, NULL},
             {"d10=Ar", "d9=B", "key", VERDICT_LOAD, NULL},
             {"m/d10=A", "t/d9=B", "key", VERDICT_LOAD, NULL},
             {"d10=A", "d9=B", "overwrite-table", VERDICT_REFUSE_OLDER, "d10"},
             {"d10=A", "d9=B", "overwrite", VERDICT_LOAD, NULL},
             {"d10=A", "d9=B", "overwrite folder", VERDICT_REFUSE_OLDER, "d10"},
             {"full=A", "changes=B", "key", VERDICT_LOAD, NULL},
             {"b=A", "a=B", "key folder", VERDICT_REFUSE_OLDER, "b"},
             {"a1=A b1=B", "a2=C", "key folder", VERDICT_LOAD, NULL},
             {"d1=A d2=B", "d1=C", "key replace", VERDICT_REFUSE_CHANGED_OLDER, "d2"},
             {"d1=A d2=B", "d1=C", "key", VERDICT_REFUSE_CHANGED_OLDER, "d2"},
             {"d01.02.2026=A", "d02.01.2026=B", "key", VERDICT_REFUSE_UNORDERED, "d01.02.2026"},
             {"d02.01.2026=A", "d01.02.2026=B", "key", VERDICT_REFUSE_UNORDERED, "d02.01.2026"},
             {"d1=A d2=B", "d1=C", "key replace force", VERDICT_REPLACE, "d1"},
             /* Rows that are gone. */
             {"a=Ar", "a=A", "", VERDICT_SKIP_REVERTED, "a"},
             {"a=Ar b=B", "c=A", "key", VERDICT_SKIP_REVERTED, "a"},
             {"a=Ax", "a=A", "", VERDICT_REFUSE_REMOVED, "a"},
             {"a=Ax", "a=A", "folder", VERDICT_SKIP_KNOWN, "a"},
             /* Force. */
             {"a=Ar", "a=A", "force", VERDICT_LOAD, NULL},
             {"a=Ar", "a=A", "force folder", VERDICT_SKIP_REVERTED, "a"},
             {"a=A b=B", "a=A", "force", VERDICT_LOAD, NULL},
             {"a=A b=B", "b=B", "force", VERDICT_LOAD, NULL},
             {"a=A b=B!", "b=B", "force", VERDICT_SKIP_KNOWN, "b"},
             {"a=A! b=B", "a=A", "force", VERDICT_LOAD, NULL},
             {"a=A b=B", "a=A", "force folder", VERDICT_SKIP_KNOWN, "a"},
             {"a=A b=B", "c=A", "key force folder", VERDICT_LOAD, NULL}};

static void test_verdicts(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        struct known_files list = {0};
        uint64_t version = 0;
        bool is_joined;

        for (const char *at = CASES[i].list; *at != '\0';) {
            const struct loaded_file entry = parse_file(&at, &is_joined);

            version += !is_joined;
            known_files_add(&list, &entry, version);
        }
        const struct loaded_file file = parse_file(&(const char *){CASES[i].file}, &is_joined);
        const struct file_rules rules = parse_rules(CASES[i].rules);
        const struct file_verdict verdict = file_verdict_of(&list, &file, &rules);

        if (verdict.kind != CASES[i].kind)
            fail_msg("%s after %s (%s): verdict %d", CASES[i].file, CASES[i].list, CASES[i].rules,
                     verdict.kind);
        if (CASES[i].other != NULL)
            assert_string_equal(verdict.other->name, CASES[i].other);
        known_files_close(&list);
    }
}

static void test_pending_entries_leave_no_trace(void **state)
{
    struct known_files list = {0};
    const struct loaded_file file = {.name = "a", .on_change = FILE_CHANGE_ADD};

    (void)state;
    known_files_add(&list, &(struct loaded_file){.name = "a"}, 7);
    known_files_add(&list, &file, 0);
    known_files_truncate(&list, 0);
    for (enum known_index index = 0; index < KNOWN_INDEX_COUNT; index++)
        assert_int_equal(known_files_find(&list, index, &file, NULL)->version, 7);
    assert_int_equal(list.on_change, FILE_CHANGE_UNSET);
    known_files_close(&list);
}

/* Backups store this text. */
/* As in day=1/data_0.csv day=1/data_1.csv day=2/data_0.csv. A search of all entries would take minutes. */
static void test_equal_names_in_many_directories(void **state)
{
    enum { FILES = 100000 };
    const struct file_rules rules = {.is_keyed = true};
    struct known_files list = {0};

    (void)state;
    for (unsigned pass = 0; pass < 3; pass++) { /* pending, committed, named again */
        known_files_truncate(&list, 0);
        for (uint32_t i = 0; i < FILES; i++) {
            struct loaded_file file = {.name = {(char)('a' + i % 2)}, .directory = i / 2};

            memcpy(file.digest.bytes, &i, sizeof i);
            if (pass != 1)
                assert_int_equal(file_verdict_of(&list, &file, &rules).kind,
                                 pass == 0 ? VERDICT_LOAD : VERDICT_SKIP_KNOWN);
            if (pass < 2)
                known_files_add(&list, &file, pass);
        }
    }
    known_files_close(&list);
}

static void test_text_of_an_entry(void **state)
{
    static const char text[] =
        "copy add 000102030405060708090a0b0c0d0eff 400 abc 1 0 a%2C%20%FF%0A.csv";
    const char *at = text;
    struct loaded_file file;
    struct buf printed = BUF_INIT;

    (void)state;
    assert_true(loaded_file_parse(&at, &file));
    assert_string_equal(file.name, "a, \xff\n.csv");
    assert_int_equal(file.size, 1024);
    assert_int_equal(file.digest.bytes[15], 0xff);
    loaded_file_print(&file, &printed);
    assert_string_equal(buf_cstr(&printed), text);
    for (size_t len = 1; len <= (size_t)(strrchr(text, ' ') + 1 - text); len++) {
        printed.len = 0;
        buf_append(&printed, text, len);
        assert_int_equal(loaded_file_count(buf_cstr(&printed)), 0);
    }
    buf_close(&printed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_verdicts),
                                       cmocka_unit_test(test_pending_entries_leave_no_trace),
                                       cmocka_unit_test(test_equal_names_in_many_directories),
                                       cmocka_unit_test(test_text_of_an_entry)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
