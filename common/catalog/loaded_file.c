/* SPDX-License-Identifier: Apache-2.0 */
/* The text of an entry is STATE ON_CHANGE DIGEST SIZE DIRECTORY STAMP FLAGS NAME, with single spaces. FLAGS is
 * twice the selection, plus 1 if it was forced. The numbers are hexadecimal, and the name is percent-encoded. */
#include "common/catalog/loaded_file.h"

#include <endian.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/percent.h"

RECORD_DEFINE(loaded_file, LOADED_FILE_FIELDS, );

enum { WORD_DIGITS = 16 };

static const char *const STATES[] = {"loaded", "empty", "copy", "imported", "reverted", "removed"};
static const char *const CHANGES[] = {"-", "refuse", "add", "replace"};

const char *file_state_name(enum file_state state)
{
    return STATES[state];
}

enum file_change file_change_of_name(const char *name)
{
    for (unsigned i = FILE_CHANGE_REFUSE; i <= FILE_CHANGE_REPLACE; i++)
        if (strcmp(name, CHANGES[i]) == 0)
            return (enum file_change)i;
    return FILE_CHANGE_UNSET;
}

void loaded_file_print(const struct loaded_file *file, struct buf *out)
{
    uint64_t digest[2];

    memcpy(digest, file->digest.bytes, sizeof digest);
    buf_printf(
        out, "%s %s %016" PRIx64 "%016" PRIx64 " %" PRIx64 " %" PRIx32 " %" PRIx64 " %" PRIx64 " ",
        STATES[file->state], CHANGES[file->on_change], be64toh(digest[0]), be64toh(digest[1]),
        file->size, file->directory, file->stamp, (uint64_t)file->selection << 1 | file->is_forced);
    percent_encode(slice_str(file->name), "", out);
}

/* Reads one of the words, and the space after it. */
static bool read_word(const char **at, const char *const *words, size_t count, uint8_t *index)
{
    const struct slice word = slice_of(*at, strcspn(*at, " "));

    for (*index = 0; *index < count; ++*index)
        if (slice_equal_str(word, words[*index]) && (*at)[word.len] == ' ') {
            *at += word.len + 1;
            return true;
        }
    return false;
}

/* Reads up to WORD_DIGITS digits, and returns how many there were. */
static unsigned read_digits(const char **at, uint64_t *value)
{
    unsigned count = 0;

    for (*value = 0; count < WORD_DIGITS; count++, ++*at) {
        const char c = **at;

        if ((c < '0' || c > '9') && (c < 'a' || c > 'f'))
            break;
        *value = *value << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    return count;
}

/* Reads a number, and the space after it. */
static bool read_number(const char **at, uint64_t *value)
{
    return read_digits(at, value) > 0 && *(*at)++ == ' ';
}

static bool read_digest(const char **at, struct digest *digest)
{
    uint64_t words[2];

    for (size_t i = 0; i < 2; i++) {
        if (read_digits(at, &words[i]) != WORD_DIGITS)
            return false;
        words[i] = htobe64(words[i]);
    }
    memcpy(digest->bytes, words, sizeof words);
    return *(*at)++ == ' ';
}

static bool read_name(const char **at, char name[LOADED_FILE_NAME_BYTES])
{
    const size_t len = strcspn(*at, ",");
    struct buf decoded = BUF_INIT;

    percent_decode(slice_of(*at, len), false, &decoded);
    TG_CHECK_MEMORY(buf_cstr(&decoded) != NULL);
    const bool is_valid = decoded.len > 0 && decoded.len < LOADED_FILE_NAME_BYTES &&
                          strlen(buf_cstr(&decoded)) == decoded.len;
    if (is_valid)
        memcpy(name, decoded.data, decoded.len + 1);
    buf_close(&decoded);
    *at += len + ((*at)[len] == ',');
    return is_valid;
}

bool loaded_file_parse(const char **at, struct loaded_file *file)
{
    uint64_t directory = 0, flags = 0;

    *file = (struct loaded_file){0};
    const bool is_valid =
        read_word(at, STATES, sizeof STATES / sizeof STATES[0], &file->state) &&
        read_word(at, CHANGES, sizeof CHANGES / sizeof CHANGES[0], &file->on_change) &&
        read_digest(at, &file->digest) && read_number(at, &file->size) &&
        read_number(at, &directory) && read_number(at, &file->stamp) && read_number(at, &flags) &&
        read_name(at, file->name);

    file->directory = (uint32_t)directory;
    file->is_forced = (flags & 1) != 0;
    file->selection = (uint32_t)(flags >> 1);
    return is_valid && directory <= UINT32_MAX && flags >> 1 <= UINT32_MAX;
}

uint32_t loaded_file_count(const char *list)
{
    struct loaded_file file;
    uint32_t count = 0;

    for (; *list != '\0'; count++)
        if (!loaded_file_parse(&list, &file))
            return 0;
    return count;
}

uint64_t loaded_file_mark(uint64_t required, const char *list)
{
    return checksum64_named(&required, sizeof required, list, strlen(list)) | 1;
}
