/* SPDX-License-Identifier: Apache-2.0 */
/* The list of marks, its text and its file. */
#include "coordinator/consensus/raft_marks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/private_dir.h"

#define MARKS_FILE "rejected"
#define CHECK_BITS UINT64_C(0xffff)

static struct raft_mark with_check_bits(uint64_t index, uint64_t checksum)
{
    uint8_t bytes[16];

    checksum &= ~CHECK_BITS;
    store_u64le(bytes, index);
    store_u64le(bytes + 8, checksum);
    return (struct raft_mark){index, checksum | (checksum64(bytes, sizeof bytes) & CHECK_BITS)};
}

struct raft_mark raft_mark_of(uint64_t index, struct slice entry)
{
    return with_check_bits(index, checksum64(entry.data, entry.len));
}

static bool precedes(struct raft_mark a, struct raft_mark b)
{
    return a.index != b.index ? a.index < b.index : a.checksum < b.checksum;
}

bool raft_marks_have(const struct raft_marks *marks, struct raft_mark mark)
{
    for (uint32_t i = 0; i < marks->count; i++)
        if (marks->list[i].index == mark.index && marks->list[i].checksum == mark.checksum)
            return true;
    return false;
}

bool raft_marks_reject(const struct raft_marks *marks, uint64_t index, struct slice entry)
{
    for (uint32_t i = 0; i < marks->count; i++)
        if (marks->list[i].index == index)
            return raft_marks_have(marks, raft_mark_of(index, entry));
    return false;
}

int raft_marks_add(struct raft_marks *marks, struct raft_mark mark, uint64_t first_index,
                   struct tg_errmsg *msg)
{
    struct raft_mark *list = marks->list;

    if (raft_marks_have(marks, mark))
        return 0;
    if (marks->count == RAFT_MARKS_MAX) {
        if (list[0].index >= first_index)
            return tg_fail(msg, TG_LIMIT,
                           "%d entries are already rejected, and this log still needs the oldest "
                           "mark, at index %" PRIu64,
                           RAFT_MARKS_MAX, list[0].index);
        memmove(list, list + 1, --marks->count * sizeof *list);
    }
    uint32_t at = marks->count++;
    for (; at > 0 && precedes(mark, list[at - 1]); at--)
        list[at] = list[at - 1];
    list[at] = mark;
    return 0;
}

/* ---- Text ---- */

const char *raft_mark_print(struct raft_mark mark, char text[RAFT_MARK_TEXT_BYTES])
{
    snprintf(text, RAFT_MARK_TEXT_BYTES, "%" PRIu64 "-%016" PRIx64, mark.index, mark.checksum);
    return text;
}

const char *raft_marks_print(const struct raft_marks *marks, char text[RAFT_MARKS_TEXT_BYTES])
{
    char *end = memset(text, 0, RAFT_MARKS_TEXT_BYTES);

    for (uint32_t i = 0; i < marks->count; i++) {
        if (i > 0)
            *end++ = ' ';
        end += strlen(raft_mark_print(marks->list[i], end));
    }
    return text;
}

/* Returns the text after the mark, or NULL. */
static const char *take_mark(const char *text, struct raft_mark *mark)
{
    char *end;

    mark->index = strtoull(text, &end, 10);
    if (*end != '-')
        return NULL;
    mark->checksum = strtoull(end + 1, &end, 16);
    return with_check_bits(mark->index, mark->checksum).checksum == mark->checksum ? end : NULL;
}

int raft_mark_parse(const char *text, struct raft_mark *mark, struct tg_errmsg *msg)
{
    const char *end = take_mark(text, mark);

    if (end == NULL || *end != '\0')
        return tg_fail(msg, TG_INVALID, "\"%.64s\" is not a mark; copy it from --show-entry", text);
    return 0;
}

int raft_marks_parse(const char *text, struct raft_marks *marks, struct tg_errmsg *msg)
{
    *marks = (struct raft_marks){0};
    while (*(text += strspn(text, " \n")) != '\0') {
        struct raft_mark mark;

        text = take_mark(text, &mark);
        if (text == NULL || raft_marks_add(marks, mark, 0, NULL) != 0)
            return tg_fail(msg, TG_INVALID, "invalid list of rejected log entries");
    }
    return 0;
}

/* ---- The file ---- */

int raft_marks_load(const char *dir, struct raft_marks *marks, struct tg_errmsg *msg)
{
    char text[RAFT_MARKS_TEXT_BYTES];
    int code = private_dir_read(dir, MARKS_FILE, text, sizeof text);

    *marks = (struct raft_marks){0};
    if (code == ENOENT)
        return 0;
    if (code != 0)
        return tg_fail(msg, TG_IO, "could not read \"%s/" MARKS_FILE "\": %s", dir, strerror(code));
    if (raft_marks_parse(text, marks, NULL) != 0 || marks->count == 0)
        return tg_fail(msg, TG_CORRUPT,
                       "\"%s/" MARKS_FILE "\" is corrupt; copy it from another coordinator", dir);
    return 0;
}

int raft_marks_store(const char *dir, const struct raft_marks *marks, struct tg_errmsg *msg)
{
    char text[RAFT_MARKS_TEXT_BYTES];

    text[strlen(raft_marks_print(marks, text))] = '\n';
    int code = private_dir_write(dir, MARKS_FILE, text);
    return code == 0 ? 0
                     : tg_fail(msg, TG_IO, "could not write \"%s/" MARKS_FILE "\": %s", dir,
                               strerror(code));
}
