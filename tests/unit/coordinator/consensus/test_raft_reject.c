/* SPDX-License-Identifier: Apache-2.0 */
/* Which log entries may be marked as rejected, and the list of marks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/crash.h"
#include "common/base/log.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/consensus/raft_reject.h"
#include "coordinator/machine/apply/batch.h"

enum { ENTRIES_MAX = 4 };

static struct buf batches[ENTRIES_MAX];
static struct raft_entry entries[ENTRIES_MAX];

/* Applying a batch that is out of order logs an error, which stands in for a defect here. */
static void abort_on_error(void *data, enum log_level level, const char *line)
{
    (void)data;
    (void)line;
    if (level == LOG_ERROR)
        abort();
}

static int setup(void **state)
{
    (void)state;
    log_set_sink(abort_on_error, NULL);
    return setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
}

static int teardown(void **state)
{
    (void)state;
    for (size_t i = 0; i < ENTRIES_MAX; i++)
        buf_close(&batches[i]);
    return 0;
}

/* One entry per letter: g is good, c crashes, d does not decode, u has an unknown command, r is from
 * --recover-alone, b is a barrier, and G is good and of the next term. */
static struct raft_stored_log make_log(const char *letters)
{
    size_t count = strlen(letters);

    for (size_t i = 0; i < count; i++) {
        const char kind = letters[i];
        const char *command = kind == 'd' ? "\x3e\x91\x01" : kind == 'u' ? "\x63\x90" : "";
        uint64_t timestamp = kind == 'c' ? 0 : kind == 'r' ? BATCH_TIMESTAMP_NEXT : i + 1;

        buf_clear(&batches[i]);
        batch_begin(&(struct batch_header){.timestamp_us = timestamp, .count = *command != '\0'},
                    &batches[i]);
        buf_append_str(&batches[i], command);
        batch_end(&batches[i]);
        entries[i] = (struct raft_entry){.term = kind == 'G' ? 2 : 1,
                                         .type = kind == 'b' ? RAFT_BARRIER : RAFT_COMMAND,
                                         .buf = {batches[i].data, batches[i].len}};
    }
    return (struct raft_stored_log){
        .first_index = 1, .entries = entries, .count = count, .window = 2};
}

static struct rejected_entry mark_at(uint64_t index)
{
    return rejected_entry_of(index, buf_slice(&batches[index - 1]));
}

static void expect(const struct raft_stored_log *log, const struct rejected_entries *marks,
                   uint64_t index, int err, const char *text)
{
    struct tg_errmsg msg;

    signal(SIGABRT, SIG_DFL);
    if (raft_reject_check(log, marks, mark_at(index), &msg) != err || !strstr(msg.text, text))
        fail_msg("expected \"%s\", got \"%s\"", text, msg.text);
}

static void test_only_an_entry_that_nobody_applied_may_be_rejected(void **state)
{
    static const struct {
        const char *log;
        int err;
        const char *text;
    } cases[] = {
        {"gd", 0, "could not decode command 1 of 1"},
        {"gc", 0, "dies of signal 6"},
        {"gdg", 0, "could not decode"}, /* in the same window */
        {"gdbr", 0, "could not decode"},
        {"gdrr", 0, "could not decode"},
        {"gg", TG_REFUSED, "applies without an error"},
        {"gdgg", TG_REFUSED, "before proposing entry 4"},
        {"gdG", TG_REFUSED, "before proposing entry 3"},
        {"gu", TG_REFUSED, "incompatible version"},
        {"cd", TG_REFUSED, "entry 1 fails before it"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct raft_stored_log log = make_log(cases[i].log);
        expect(&log, &(struct rejected_entries){0}, 2, cases[i].err, cases[i].text);
    }
}

static void test_replay_starts_from_the_snapshot_and_skips_marked_entries(void **state)
{
    static struct state empty;
    struct raft_stored_log log = make_log("ccd");
    struct buf snapshot = BUF_INIT;
    struct rejected_entries marks = {0};

    (void)state;
    state_init(&empty);
    assert_int_equal(raft_fsm_encode_snapshot(&empty, 1, &snapshot), 0);
    log.snapshot_index = 1;
    log.snapshot = buf_slice(&snapshot);
    expect(&log, &marks, 1, TG_REFUSED, "its snapshot is at index 1");
    expect(&log, &marks, 3, TG_REFUSED, "entry 2 fails before it");
    assert_int_equal(rejected_entries_add(&marks, mark_at(2), 1, NULL), 0);
    expect(&log, &marks, 3, 0, "could not decode");
    assert_false(rejected_entries_match(&marks, 2, buf_slice(&batches[2]))); /* it was replaced */
    buf_close(&snapshot);
    state_close(&empty);
}

static void test_oldest_mark_goes_only_once_the_log_has_passed_it(void **state)
{
    struct rejected_entries marks = {0}, parsed;
    char text[REJECTED_ENTRIES_TEXT_BYTES];
    const struct slice entry = slice_str("entry");
    const uint64_t oldest = UINT64_MAX - REJECTED_ENTRIES_MAX;

    (void)state;
    for (uint64_t index = UINT64_MAX - 1; index >= oldest; index--)
        assert_int_equal(rejected_entries_add(&marks, rejected_entry_of(index, entry), 1, NULL), 0);
    struct rejected_entry next = rejected_entry_of(UINT64_MAX, entry);
    assert_int_equal(rejected_entries_add(&marks, next, oldest, NULL), TG_LIMIT);
    assert_int_equal(rejected_entries_add(&marks, next, oldest + 1, NULL), 0);
    assert_int_equal(rejected_entries_parse(rejected_entries_print(&marks, text), &parsed), 0);
    assert_int_equal(parsed.count, REJECTED_ENTRIES_MAX);
    assert_true(parsed.list[0].index == oldest + 1 && rejected_entries_have(&parsed, next));
}

static struct apply_result *no_results(void *data, uint64_t index, uint32_t *results_max)
{
    (void)data;
    (void)index;
    *results_max = 0;
    return NULL;
}

static void test_crash_names_the_entry(void **unused)
{
    static struct raft raft = {.last_applied = 41};
    static struct raft_fsm_shell shell;
    static struct state state;
    char text[4096] = "";
    int ends[2], status;
    void *result;

    (void)unused;
    make_log("c");
    assert_int_equal(pipe(ends), 0);
    pid_t child = fork();
    if (child == 0) {
        signal(SIGABRT, SIG_DFL);
        crash_install("test", "1");
        raft_fsm_report_crashes();
        if (dup2(ends[1], STDERR_FILENO) < 0)
            _exit(1);
        state_init(&state);
        raft_fsm_init(&shell, &state, 1);
        shell.raft = &raft;
        shell.results = no_results;
        _exit(shell.fsm.apply(&shell.fsm, &entries[0].buf, &result));
    }
    close(ends[1]);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(read(ends[0], text, sizeof text - 1) > 0);
    close(ends[0]);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    assert_non_null(strstr(text, "crashed while applying log index 42"));
    assert_non_null(strstr(text, "--show-entry 42"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_an_entry_that_nobody_applied_may_be_rejected),
        cmocka_unit_test(test_replay_starts_from_the_snapshot_and_skips_marked_entries),
        cmocka_unit_test(test_oldest_mark_goes_only_once_the_log_has_passed_it),
        cmocka_unit_test(test_crash_names_the_entry),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
