/* SPDX-License-Identifier: Apache-2.0 */
/* An LMDB file begins with a page header, a magic number and a data version. The last two have 32
 * bits each, in the host's byte order. The formats differ in the size of the page header:
 *
 *     library     page header    data version
 *     LMDB 0.9    16 bytes       1
 *     LMDB 1.0    24 bytes       3 */
#include "participant/storage/store/lmdb_format.h"

#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#define LMDB_MAGIC 0xBEEFC0DEu

enum {
    MAGIC_WORD_0_9 = 4,  /* the position of the magic number, in words of 32 bits */
    SEARCHED_WORDS = 16, /* leaves room for the page headers of later formats */
    DATA_VERSION_1_0 = 3,
    FIRST_UNRELEASED_PATCH = 70 /* as in scripts/pins.txt; 1.0 was developed as 0.9.90 */
};

int lmdb_format_check_library(int major, int minor, int patch, struct tg_errmsg *msg)
{
    if (major == 0 && minor == 9 && patch < FIRST_UNRELEASED_PATCH)
        return 0;
    return tg_fail(msg, TG_UNSUPPORTED,
                   "this program has loaded LMDB %d.%d.%d, but Tidegate's files need a release of "
                   "LMDB 0.9; nothing was changed; install that library, or rebuild Tidegate as "
                   "docs/operate/building.md describes",
                   major, minor, patch);
}

int lmdb_format_check_file(const char *dir, const char *name, struct tg_errmsg *msg)
{
    char path[PATH_MAX];
    uint32_t words[SEARCHED_WORDS];

    (void)snprintf(path, sizeof path, "%s/%s/data.mdb", dir, name);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    const ssize_t len = pread(fd, words, sizeof words, 0);
    close(fd);
    if (len != (ssize_t)sizeof words || words[MAGIC_WORD_0_9] == LMDB_MAGIC)
        return 0;
    for (unsigned i = 0; i + 1 < SEARCHED_WORDS; i++) {
        if (words[i] != LMDB_MAGIC)
            continue;
        const uint32_t version = words[i + 1];

        return tg_fail(msg, TG_UNSUPPORTED,
                       "%s/data.mdb needs %s (data version %u), but this program uses LMDB 0.9; "
                       "nothing was changed; keep the directory, run the build that wrote it, and "
                       "see docs/operate/runbook.md#another-version-of-lmdb",
                       name, version == DATA_VERSION_1_0 ? "LMDB 1.0" : "another version of LMDB",
                       version);
    }
    return 0;
}
