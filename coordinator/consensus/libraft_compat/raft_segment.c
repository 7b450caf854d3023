/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies the open segments of the log before libraft loads them. */
#include "coordinator/consensus/libraft_compat/raft_segment.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <raft.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/endian.h"
#include "common/base/log.h"

enum { WORD_BYTES = 8, PREAMBLE_BYTES = 16 /* the checksums and the count of a batch */ };

/* libraft's private checksum. */
unsigned byteCrc32(const void *buf, size_t size, unsigned init);

struct batch {
    size_t bytes; /* 0 unless its header is intact; may reach beyond the file */
    bool is_intact;
    enum raft_write_mark mark;
};

/* Examines what may be a batch at offset `at`. */
static struct batch read_batch(struct slice file, size_t at)
{
    if (file.len - at < PREAMBLE_BYTES)
        return (struct batch){0};
    const uint8_t *start = file.data + at;
    const uint8_t *entries = start + PREAMBLE_BYTES;
    const uint64_t count = load_u64le(start + WORD_BYTES);
    size_t data_bytes = 0;

    if (count == 0 || count > (file.len - at - PREAMBLE_BYTES) / RAFT_ENTRY_HEADER_BYTES)
        return (struct batch){0};
    const uint8_t *data = entries + count * RAFT_ENTRY_HEADER_BYTES;
    for (const uint8_t *entry = entries; entry < data; entry += RAFT_ENTRY_HEADER_BYTES) {
        /* This spares the search in damaged bytes nearly all checksums. */
        if (entry[RAFT_ENTRY_TYPE_AT] < RAFT_COMMAND || entry[RAFT_ENTRY_TYPE_AT] > RAFT_CHANGE)
            return (struct batch){0};
        data_bytes += load_u32le(entry + RAFT_ENTRY_SIZE_AT);
    }
    const uint8_t *header = start + WORD_BYTES;
    if (byteCrc32(header, (size_t)(data - header), 0) != load_u32le(start))
        return (struct batch){0};
    const size_t bytes = (size_t)(data - start) + data_bytes;
    return (struct batch){.bytes = bytes,
                          .is_intact = bytes <= file.len - at &&
                                       byteCrc32(data, data_bytes, 0) == load_u32le(start + 4),
                          .mark = (enum raft_write_mark)entries[RAFT_ENTRY_MARK_AT]};
}

static bool is_zeros(const uint8_t *bytes, size_t len)
{
    return len == 0 || (bytes[0] == 0 && memcmp(bytes, bytes + 1, len - 1) == 0);
}

struct segment {
    char name[NAME_MAX + 1];
    size_t end;         /* of the intact batches at its start; 0 if there are none */
    bool has_bad_bytes; /* something other than zeros follows them */
    bool is_damaged;    /* and a torn write does not explain that */
};

static void examine(struct slice file, struct segment *segment)
{
    if (is_zeros(file.data, file.len))
        return;
    const uint64_t format = file.len >= WORD_BYTES ? load_u64le(file.data) : UINT64_MAX;
    size_t at = WORD_BYTES;

    /* A sector that a torn write has missed still has its zeros. */
    if (format != RAFT_SEGMENT_FORMAT && format != 0) {
        segment->has_bad_bytes = segment->is_damaged = true;
        return;
    }
    for (struct batch batch; format != 0 && (batch = read_batch(file, at)).is_intact;) {
        at += batch.bytes;
        segment->end = at;
    }
    segment->has_bad_bytes = !is_zeros(file.data + at, file.len - at);
    const size_t first_bad = format != 0 ? at : 0;

    /* An intact header suffices as evidence of a later write. An unmarked batch may be of any write, so
     * libraft's own rule applies: it refuses a segment without a format, and cuts off any other. */
    while (segment->has_bad_bytes && !segment->is_damaged && at < file.len) {
        const struct batch batch = read_batch(file, at);

        if (batch.bytes > 0 && at > first_bad)
            segment->is_damaged = batch.mark == RAFT_WRITE_BEGINS ||
                                  (batch.mark == RAFT_WRITE_UNMARKED && format == 0);
        at += batch.bytes > 0 ? batch.bytes : WORD_BYTES;
    }
}

/* Reads the named segment, and fills in the rest. Returns 0 or an errno. */
static int read_segment(int dir, struct segment *segment)
{
    const int fd = openat(dir, segment->name, O_RDONLY | O_CLOEXEC);
    struct stat file;

    if (fd < 0)
        return errno;
    uint8_t *bytes = fstat(fd, &file) == 0 ? malloc((size_t)file.st_size + 1) : NULL;
    const ssize_t len = bytes != NULL ? read(fd, bytes, (size_t)file.st_size) : -1;
    const int code = len < 0 ? errno : len != file.st_size ? EIO : 0;

    if (code == 0)
        examine(slice_of(bytes, (size_t)len), segment);
    free(bytes);
    close(fd);
    return code;
}

static bool is_open_segment(const char *name)
{
    return strncmp(name, "open-", 5) == 0 && name[5] != '\0' &&
           name[5 + strspn(name + 5, "0123456789")] == '\0';
}

/* Of the open segments, in the order in which they were written. A name is "" if there is none. */
struct findings {
    struct segment first_bad; /* with bad bytes */
    struct segment last_used; /* with batches or bad bytes */
};

static int examine_all(DIR *dir, const char *path, struct findings *found, struct tg_errmsg *msg)
{
    const struct dirent *entry;

    for (errno = 0; (entry = readdir(dir)) != NULL; errno = 0) {
        struct segment segment = {0};

        if (!is_open_segment(entry->d_name))
            continue;
        snprintf(segment.name, sizeof segment.name, "%s", entry->d_name);
        const int code = read_segment(dirfd(dir), &segment);
        if (code != 0)
            return tg_fail(msg, code == ENOMEM ? TG_NOMEM : TG_IO, "could not read \"%s/%s\": %s",
                           path, segment.name, strerror(code));
        if (segment.has_bad_bytes && (!found->first_bad.has_bad_bytes ||
                                      strverscmp(segment.name, found->first_bad.name) < 0))
            found->first_bad = segment;
        if ((segment.end > 0 || segment.has_bad_bytes) &&
            strverscmp(segment.name, found->last_used.name) > 0)
            found->last_used = segment;
    }
    return errno == 0
               ? 0
               : tg_fail(msg, TG_IO, "could not read directory \"%s\": %s", path, strerror(errno));
}

/* Truncates the segment after its intact batches. libraft would refuse a torn end that lacks the format or
 * reaches beyond the file, and even a sound one that leaves less room than a preamble. A crash may undo
 * this, and the next start then repeats it. */
static int cut_off(int dir, const char *path, const struct segment *segment, struct tg_errmsg *msg)
{
    const int fd = openat(dir, segment->name, O_WRONLY | O_CLOEXEC);
    const int code = fd >= 0 && ftruncate(fd, (off_t)segment->end) == 0 ? 0 : errno;

    if (fd >= 0)
        close(fd);
    if (code != 0)
        return tg_fail(msg, TG_IO, "could not truncate \"%s/%s\": %s", path, segment->name,
                       strerror(code));
    if (segment->has_bad_bytes)
        log_warn("raft", "cut off an incomplete write file=%s/%s offset=%zu", path, segment->name,
                 segment->end);
    return 0;
}

int raft_segments_recover(const char *path, struct tg_errmsg *msg)
{
    struct findings found = {0};
    const struct segment *bad = &found.first_bad;
    DIR *dir = opendir(path);

    if (dir == NULL)
        return errno == ENOENT ? 0
                               : tg_fail(msg, TG_IO, "could not read directory \"%s\": %s", path,
                                         strerror(errno));
    int err = examine_all(dir, path, &found, msg);
    const bool is_damaged =
        bad->is_damaged || (bad->has_bad_bytes && strcmp(bad->name, found.last_used.name) != 0);

    if (err == 0 && is_damaged)
        err =
            tg_fail(msg, TG_CORRUPT,
                    "Raft log \"%s/%s\" is damaged after byte %zu, and has later entries; nothing "
                    "was changed; keep the directory; if other coordinators have a leader, start "
                    "this one with an empty directory; otherwise it may have the only copy, so see "
                    "\"A coordinator's log is damaged\" in docs/operate/runbook.md",
                    path, bad->name, bad->end);
    if (err == 0 && found.last_used.name[0] != '\0')
        err = cut_off(dirfd(dir), path, &found.last_used, msg);
    closedir(dir);
    return err;
}
