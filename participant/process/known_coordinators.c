/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator address cache: a text file with one address per line. */
#include "participant/process/known_coordinators.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { KNOWN_PATH_BYTES = 1200 };

void known_coordinators_load(struct known_coordinators *known, const char *data_dir)
{
    char path[KNOWN_PATH_BYTES];
    char line[ADDRESS_BYTES + 2];

    memset(known, 0, sizeof *known);
    snprintf(path, sizeof path, "%s/coordinators", data_dir);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return;
    while (known->count < COORDINATORS_MAX && fgets(line, sizeof line, file) != NULL) {
        size_t len = strcspn(line, "\n");

        if (line[len] != '\n' || len == 0 || len >= ADDRESS_BYTES)
            break;
        memcpy(known->list[known->count], line, len);
        known->list[known->count++][len] = '\0';
    }
    fclose(file);
}

void known_coordinators_set(struct known_coordinators *known,
                            const char (*addresses)[ADDRESS_BYTES], uint32_t count)
{
    bool same = known->count == count;

    for (uint32_t i = 0; i < count && same; i++)
        same = strcmp(known->list[i], addresses[i]) == 0;
    if (same || count > COORDINATORS_MAX)
        return;
    memcpy(known->list, addresses, count * sizeof *addresses);
    known->count = count;
    known->changed = true;
}

int known_coordinators_save(struct known_coordinators *known, const char *data_dir)
{
    char path[KNOWN_PATH_BYTES];
    char temp_path[KNOWN_PATH_BYTES + 8];

    if (!known->changed)
        return 0;
    snprintf(path, sizeof path, "%s/coordinators", data_dir);
    snprintf(temp_path, sizeof temp_path, "%s.new", path);
    FILE *file = fopen(temp_path, "we");
    bool ok = file != NULL;
    for (uint32_t i = 0; i < known->count && ok; i++)
        ok = fprintf(file, "%s\n", known->list[i]) > 0;
    ok = ok && fflush(file) == 0 && fsync(fileno(file)) == 0;
    int saved_errno = errno;
    if (file != NULL && fclose(file) != 0)
        ok = false;
    if (ok && rename(temp_path, path) != 0) {
        ok = false;
        saved_errno = errno;
    }
    if (ok)
        known->changed = false;
    return ok ? 0 : saved_errno == ENOSPC ? TG_NOSPACE : TG_IO;
}
