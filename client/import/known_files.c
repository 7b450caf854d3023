/* SPDX-License-Identifier: Apache-2.0 */
/* Each index is a hash table of chains, newest first. A link is 1 + the index of an entry, or 0. */
#include "client/import/known_files.h"

#include <string.h>

#include "common/base/check.h"

enum { BUCKETS = LOADED_FILES_MAX / 16 };

static uint32_t *bucket_of(const struct known_files *list, enum known_index index, const char *name,
                           uint32_t directory, const struct digest *digest)
{
    uint64_t hash = 0;

    if (index == KNOWN_BY_NAME || index == KNOWN_BY_PATH)
        hash = checksum64(name, strlen(name));
    if (index == KNOWN_BY_DIRECTORY || index == KNOWN_BY_PATH)
        hash ^= directory;
    if (index == KNOWN_BY_DIGEST)
        hash = checksum64(digest, sizeof *digest);
    return &list->buckets[(size_t)index * BUCKETS + hash % BUCKETS];
}

static bool has_key(const struct known_file *entry, enum known_index index,
                    const struct loaded_file *file)
{
    if (index == KNOWN_BY_DIGEST)
        return digest_equal(&entry->digest, &file->digest);
    return (index == KNOWN_BY_NAME || entry->directory == file->directory) &&
           (index == KNOWN_BY_DIRECTORY || strcmp(entry->name, file->name) == 0);
}

static int by_version(const void *version, const void *entry)
{
    const uint64_t a = *(const uint64_t *)version, b = ((const struct known_file *)entry)->version;

    return (a > b) - (a < b);
}

bool known_files_has_version(const struct known_files *list, uint64_t version)
{
    return list->committed > 0 && bsearch(&version, list->entries, list->committed,
                                          sizeof *list->entries, by_version) != NULL;
}

struct version_span known_files_gaps(const struct known_files *list, uint64_t last)
{
    uint64_t first = 1;

    for (uint32_t i = list->committed; i > 0 && list->entries[i - 1].version >= last; i--)
        last -= list->entries[i - 1].version == last;
    for (uint32_t i = 0; i < list->committed && list->entries[i].version <= first; i++)
        first += list->entries[i].version == first;
    return (struct version_span){last != 0 ? first : 0, last};
}

bool known_files_has_later_name(const struct known_files *list, const char *name, unsigned readings)
{
    for (enum date_reading reading = 0; list->count > 0 && reading < DATE_READINGS; reading++)
        if ((readings >> reading & 1) != 0 &&
            file_name_follows(list->entries[list->count - 1].last_names[reading], name, reading))
            return true;
    return false;
}

void known_files_add(struct known_files *list, const struct loaded_file *file, uint64_t version)
{
    TG_CHECK(version == 0 || list->committed == list->count);
    if (list->capacity == 0)
        list->buckets = tg_must_calloc((size_t)KNOWN_INDEX_COUNT * BUCKETS, sizeof *list->buckets);
    if (list->count == list->capacity) {
        list->capacity = 2 * list->capacity + 16;
        list->entries = tg_must_reallocarray(list->entries, list->capacity, sizeof *list->entries);
    }
    char *name = tg_must_strdup(file->name);
    struct known_file entry = {.name = name,
                               .digest = file->digest,
                               .directory = file->directory,
                               .selection = file->selection,
                               .stamp = file->stamp,
                               .version = version,
                               .state = (enum file_state)file->state,
                               .is_forced = file->is_forced};

    for (enum date_reading reading = 0; reading < DATE_READINGS; reading++)
        entry.last_names[reading] = known_files_has_later_name(list, name, 1u << reading)
                                        ? list->entries[list->count - 1].last_names[reading]
                                        : name;
    list->entries[list->count++] = entry;
    for (enum known_index index = 0; index < KNOWN_INDEX_COUNT; index++) {
        uint32_t *bucket = bucket_of(list, index, name, file->directory, &file->digest);

        list->entries[list->count - 1].older[index] = *bucket;
        if (version != 0 || index != KNOWN_BY_NAME)
            *bucket = list->count;
    }
    if (version == 0)
        return;
    list->committed = list->count;
    if (file->on_change != FILE_CHANGE_UNSET)
        list->on_change = (enum file_change)file->on_change;
}

void known_files_truncate(struct known_files *list, uint32_t count)
{
    while (list->count > list->committed && list->count > count) {
        struct known_file *entry = &list->entries[--list->count];

        for (enum known_index index = 0; index < KNOWN_INDEX_COUNT; index++)
            *bucket_of(list, index, entry->name, entry->directory, &entry->digest) =
                entry->older[index];
        free(entry->name);
    }
}

void known_files_close(struct known_files *list)
{
    for (uint32_t i = 0; i < list->count; i++)
        free(list->entries[i].name);
    free(list->entries);
    free(list->buckets);
    *list = (struct known_files){0};
}

const struct known_file *known_files_find(const struct known_files *list, enum known_index index,
                                          const struct loaded_file *file,
                                          const struct known_file *after)
{
    if (list->count == 0)
        return NULL;
    uint32_t link = after != NULL
                        ? after->older[index]
                        : *bucket_of(list, index, file->name, file->directory, &file->digest);

    while (link != 0 && !has_key(&list->entries[link - 1], index, file))
        link = list->entries[link - 1].older[index];
    return link != 0 ? &list->entries[link - 1] : NULL;
}
