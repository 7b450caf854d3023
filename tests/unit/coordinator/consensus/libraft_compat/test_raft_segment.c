/* SPDX-License-Identifier: Apache-2.0 */
/* Torn and damaged open segments. libraft writes them, with the same wrappers as in the coordinator, and
 * loads what is left of them. */
#include "coordinator/consensus/libraft_compat/raft_segment.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <raft.h>
#include <raft/uv.h>

#include "common/base/endian.h"
#include "coordinator/consensus/libraft_compat/raft_sync.h"
#include "tests/lib/test_dir.h"

enum {
    SECTOR = 512,
    ENTRY_BYTES = 200,
    BATCH_BYTES = 32 + ENTRY_BYTES,
    BATCHES_MAX = 200,
    FILE_BYTES = 64 * 1024
};

struct log {
    uv_loop_t loop;
    struct raft_uv_transport transport;
    struct raft_io io;
    size_t loaded; /* entries */
};

static void open_log(struct log *log, const struct test_dir *dir)
{
    struct raft_snapshot *snapshot;
    struct raft_entry *entries;
    raft_term term;
    raft_id vote;
    raft_index first;

    *log = (struct log){.transport.version = 1};
    assert_int_equal(uv_loop_init(&log->loop), 0);
    assert_int_equal(raft_uv_tcp_init(&log->transport, &log->loop), 0);
    assert_int_equal(raft_uv_init(&log->io, &log->loop, dir->path, &log->transport), 0);
    raft_uv_set_auto_recovery(&log->io, false);
    raft_uv_set_segment_size(&log->io, FILE_BYTES);
    assert_int_equal(log->io.init(&log->io, 1, "127.0.0.1:1"), 0);
    assert_int_equal(
        log->io.load(&log->io, &term, &vote, &snapshot, &first, &entries, &log->loaded), 0);
    for (size_t i = 0; i < log->loaded; i++)
        if (i + 1 == log->loaded || entries[i].batch != entries[i + 1].batch)
            raft_free(entries[i].batch);
    raft_free(entries);
}

static void close_log(struct log *log)
{
    log->io.close(&log->io, NULL);
    uv_run(&log->loop, UV_RUN_DEFAULT);
    raft_uv_close(&log->io);
    raft_uv_tcp_close(&log->transport);
    assert_int_equal(uv_loop_close(&log->loop), 0);
}

static void on_appended(struct raft_io_append *request, int status)
{
    assert_int_equal(status, 0);
    --*(size_t *)request->data;
}

/* Appends batches of one entry without waiting in between. In a new log they all wait for the segment, and
 * share one write. Otherwise the first is written alone, and the others share the next write. */
static void append(struct log *log, size_t count)
{
    static uint8_t data[ENTRY_BYTES];
    const struct raft_entry entry = {.term = 1, .type = RAFT_COMMAND, .buf = {data, sizeof data}};
    struct raft_io_append requests[BATCHES_MAX];
    size_t left = count;

    memset(data, 'x', sizeof data);
    for (size_t i = 0; i < count; i++) {
        requests[i].data = &left;
        assert_int_equal(log->io.append(&log->io, &requests[i], &entry, 1, on_appended), 0);
    }
    while (left > 0)
        uv_run(&log->loop, UV_RUN_ONCE);
}

/* Fills `file` with an open segment of `alone` writes of one batch, and then a write of `together`. */
static void write_segment(uint8_t file[FILE_BYTES], size_t alone, size_t together)
{
    struct test_dir dir;
    struct log log;
    size_t len;

    assert_true(raft_sync_is_linked());
    test_dir_make(&dir);
    open_log(&log, &dir);
    for (size_t i = 1; i < alone; i++)
        append(&log, 1);
    append(&log, together + (alone > 0));
    char *bytes = test_dir_read(&dir, "open-1", &len);
    assert_int_equal(len, FILE_BYTES);
    memcpy(file, bytes, len);
    free(bytes);
    close_log(&log);
    test_dir_remove(&dir);
}

static size_t offset_of(size_t batch)
{
    return 8 + batch * BATCH_BYTES;
}

/* Recovers a directory with this segment, and returns the number of entries that libraft then finds. */
static size_t entries_after_recovery(const uint8_t *file, size_t len)
{
    struct test_dir dir;
    struct log log;

    test_dir_make(&dir);
    test_dir_write(&dir, "open-1", file, len);
    assert_int_equal(raft_segments_recover(dir.path, NULL), 0);
    open_log(&log, &dir);
    close_log(&log);
    test_dir_remove(&dir);
    return log.loaded;
}

/* Stores the segment as `name`, and expects that it is named and left as it is. */
static void assert_refused(const struct test_dir *dir, const char *name, const uint8_t *file)
{
    struct tg_errmsg msg = {0};
    size_t len;

    test_dir_write(dir, name, file, FILE_BYTES);
    assert_int_equal(raft_segments_recover(dir->path, &msg), TG_CORRUPT);
    assert_non_null(strstr(msg.text, name));
    char *bytes = test_dir_read(dir, name, &len);
    assert_int_equal(len, FILE_BYTES);
    assert_memory_equal(bytes, file, len);
    free(bytes);
}

static uint8_t sound[FILE_BYTES], changed[FILE_BYTES];

static void test_damage_before_the_last_write_is_refused(void **state)
{
    enum { WRITES = 8 };
    struct test_dir dir;

    (void)state;
    write_segment(sound, WRITES - 1, 1);
    test_dir_make(&dir);
    /* The format, the checksums, the counts, the sizes and the data. */
    for (size_t at = 0; at < offset_of(WRITES - 1); at += at < offset_of(2) ? 1 : 7) {
        memcpy(changed, sound, FILE_BYTES);
        changed[at] ^= (uint8_t)(1 << at % 8);
        assert_refused(&dir, "open-1", changed);
    }
    for (size_t at = 0; at + SECTOR <= offset_of(WRITES - 1); at += SECTOR) {
        memcpy(changed, sound, FILE_BYTES);
        memset(changed + at, 0, SECTOR);
        assert_refused(&dir, "open-1", changed);
    }
    test_dir_remove(&dir);
}

/* Leaves out of the write that began at `start` each sector whose bit is set in `missed`. */
static void tear(size_t start, uint64_t missed)
{
    memcpy(changed, sound, FILE_BYTES);
    for (size_t at = start; at < FILE_BYTES; at++)
        if (at / SECTOR - start / SECTOR < 64 &&
            (missed >> (at / SECTOR - start / SECTOR) & 1) != 0)
            changed[at] = 0;
}

static void assert_is_cut_off(size_t batches)
{
    size_t same = 0;

    while (same < offset_of(batches) && changed[same] == sound[same])
        same++;
    assert_int_equal(entries_after_recovery(changed, FILE_BYTES),
                     same < offset_of(0) ? 0 : (same - offset_of(0)) / BATCH_BYTES);
}

static void test_torn_write_is_cut_off(void **state)
{
    (void)state;
    for (size_t alone = 0; alone <= 3; alone += 3) {
        const size_t start = alone > 0 ? offset_of(alone) : 0;

        write_segment(sound, alone, 7);
        for (uint64_t missed = 0; missed < 16; missed++) {
            tear(start, missed);
            assert_is_cut_off(alone + 7);
        }
        /* However many intact batches follow the hole. */
        write_segment(sound, alone, BATCHES_MAX - alone);
        tear(start, 1);
        assert_is_cut_off(BATCHES_MAX);
        /* A disk may also leave garbage in the sector that it was writing. */
        tear(start, 0);
        memset(changed + 4 * SECTOR, 0xa5, SECTOR);
        assert_is_cut_off(BATCHES_MAX);
    }
}

static void test_short_file_is_cut_off(void **state)
{
    (void)state;
    write_segment(sound, 3, 1);
    assert_int_equal(entries_after_recovery(sound, offset_of(4) - 8), 3); /* a write grew it */
    assert_int_equal(entries_after_recovery(sound, offset_of(4) + 8), 4); /* nearly full */
}

static void test_only_the_last_used_segment_may_be_torn(void **state)
{
    static const uint8_t unused[FILE_BYTES];
    struct test_dir dir;

    (void)state;
    write_segment(sound, 3, 7);
    tear(offset_of(3), 2);
    test_dir_make(&dir);
    test_dir_write(&dir, "open-10", sound, FILE_BYTES);
    test_dir_write(&dir, "open-11", unused, FILE_BYTES);
    assert_refused(&dir, "open-9", changed);
    test_dir_write(&dir, "open-10", changed, FILE_BYTES);
    assert_refused(&dir, "open-9", changed);
    test_dir_write(&dir, "open-9", sound, FILE_BYTES);
    assert_int_equal(raft_segments_recover(dir.path, NULL), 0);
    test_dir_remove(&dir);
}

/* Segments of 0.4.0 have these values at this place. */
static void test_marks_are_pinned(void **state)
{
    (void)state;
    write_segment(sound, 3, 7);
    assert_int_equal(sound[offset_of(3) + 25], 1);
    assert_int_equal(sound[offset_of(4) + 25], 2);
}

unsigned byteCrc32(const void *buf, size_t size, unsigned init);

static void test_unmarked_segment_is_treated_as_before(void **state)
{
    struct test_dir dir;

    (void)state;
    write_segment(sound, 3, 7);
    for (size_t i = 0; i < 10; i++) {
        uint8_t *batch = sound + offset_of(i);

        batch[16 + RAFT_ENTRY_MARK_AT] = RAFT_WRITE_UNMARKED;
        store_u32le(batch, byteCrc32(batch + 8, 24, 0));
    }
    tear(offset_of(3), 2);
    assert_is_cut_off(10);
    tear(0, 1);
    test_dir_make(&dir);
    assert_refused(&dir, "open-1", changed);
    test_dir_remove(&dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_damage_before_the_last_write_is_refused),
        cmocka_unit_test(test_torn_write_is_cut_off),
        cmocka_unit_test(test_short_file_is_cut_off),
        cmocka_unit_test(test_only_the_last_used_segment_may_be_torn),
        cmocka_unit_test(test_marks_are_pinned),
        cmocka_unit_test(test_unmarked_segment_is_treated_as_before),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
