/* SPDX-License-Identifier: Apache-2.0 */
/* The list of marks, its text and its file. */
#include "coordinator/consensus/rejected_entries.h"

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

static struct rejected_entry with_check_bits(uint64_t index, uint64_t checksum)
{
    uint8_t bytes[16];

    checksum &= ~CHECK_BITS;
    store_u64le(bytes, index);
    store_u64le(bytes + 8, checksum);
    return (struct rejected_entry){index,
                                   checksum | (checksum64(bytes, sizeof bytes) & CHECK_BITS)};
}

struct rejected_entry rejected_entry_of(uint64_t index, struct slice entry)
{
    return with_check_bits(index, checksum64(entry.data, entry.len));
}

static bool precedes(struct rejected_entry a, struct rejected_entry b)
{
    return a.index != b.index ? a.index < b.index : a.checksum < b.checksum;
}

bool rejected_entries_have(const struct rejected_entries *marks, struct rejected_entry mark)
{
    for (uint32_t i = 0; i < marks->count; i++)
        if (marks->list[i].index == mark.index && marks->list[i].checksum == mark.checksum)
            return true;
    return false;
}

bool rejected_entries_match(const struct rejected_entries *marks, uint64_t index,
                            struct slice entry)
{
    for (uint32_t i = 0; i < marks->count; i++)
        if (marks->list[i].index == index)
            return rejected_entries_have(marks, rejected_entry_of(index, entry));
    return false;
}

int rejected_entries_add(struct rejected_entries *marks, struct rejected_entry mark,
                         uint64_t first_index, struct tg_errmsg *msg)
{
    struct rejected_entry *list = marks->list;

    if (rejected_entries_have(marks, mark))
        return 0;
    if (marks->count == REJECTED_ENTRIES_MAX) {
        if (list[0].index >= first_index)
            return tg_fail(msg, TG_LIMIT,
                           "%d entries are already rejected, and this log still needs the oldest "
                           "mark, at index %" PRIu64,
                           REJECTED_ENTRIES_MAX, list[0].index);
        memmove(list, list + 1, --marks->count * sizeof *list);
    }
    uint32_t at = marks->count++;
    for (; at > 0 && precedes(mark, list[at - 1]); at--)
        list[at] = list[at - 1];
    list[at] = mark;
    return 0;
}

/* ---- Text ---- */

const char *rejected_entry_print(struct rejected_entry mark, char text[REJECTED_ENTRY_TEXT_BYTES])
{
    snprintf(text, REJECTED_ENTRY_TEXT_BYTES, "%" PRIu64 "-%016" PRIx64, mark.index, mark.checksum);
    return text;
}

const char *rejected_entries_print(const struct rejected_entries *marks,
                                   char text[REJECTED_ENTRIES_TEXT_BYTES])
{
    char *end = memset(text, 0, REJECTED_ENTRIES_TEXT_BYTES);

    for (uint32_t i = 0; i < marks->count; i++) {
        if (i > 0)
            *end++ = ' ';
        end += strlen(rejected_entry_print(marks->list[i], end));
    }
    return text;
}

/* Returns the text after the mark, or NULL. */
static const char *take_mark(const char *text, struct rejected_entry *mark)
{
    char *end;

    mark->index = strtoull(text, &end, 10);
    if (*end != '-')
        return NULL;
    mark->checksum = strtoull(end + 1, &end, 16);
    return with_check_bits(mark->index, mark->checksum).checksum == mark->checksum ? end : NULL;
}

int rejected_entry_parse(const char *text, struct rejected_entry *mark, struct tg_errmsg *msg)
{
    const char *end = take_mark(text, mark);

    if (end == NULL || *end != '\0')
        return tg_fail(msg, TG_INVALID, "\"%.64s\" is not a mark; copy it from --show-entry", text);
    return 0;
}

int rejected_entries_parse(const char *text, struct rejected_entries *marks)
{
    *marks = (struct rejected_entries){0};
    while (*(text += strspn(text, " \n")) != '\0') {
        struct rejected_entry mark;

        text = take_mark(text, &mark);
        if (text == NULL || rejected_entries_add(marks, mark, 0, NULL) != 0)
            return TG_INVALID;
    }
    return 0;
}

/* ---- The file ---- */

int rejected_entries_load(const char *dir, struct rejected_entries *marks, struct tg_errmsg *msg)
{
    char text[REJECTED_ENTRIES_TEXT_BYTES];
    int code = private_dir_read(dir, MARKS_FILE, text, sizeof text);

    *marks = (struct rejected_entries){0};
    if (code == ENOENT)
        return 0;
    if (code != 0)
        return tg_fail(msg, TG_IO, "could not read \"%s/" MARKS_FILE "\": %s", dir, strerror(code));
    if (rejected_entries_parse(text, marks) != 0 || marks->count == 0)
        return tg_fail(msg, TG_CORRUPT,
                       "\"%s/" MARKS_FILE "\" is corrupt; copy it from another coordinator", dir);
    return 0;
}

int rejected_entries_store(const char *dir, const struct rejected_entries *marks,
                           struct tg_errmsg *msg)
{
    char text[REJECTED_ENTRIES_TEXT_BYTES];

    text[strlen(rejected_entries_print(marks, text))] = '\n';
    int code = private_dir_write(dir, MARKS_FILE, text);
    return code == 0 ? 0
                     : tg_fail(msg, TG_IO, "could not write \"%s/" MARKS_FILE "\": %s", dir,
                               strerror(code));
}
