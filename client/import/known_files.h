/* SPDX-License-Identifier: Apache-2.0 */
/* A client's copy of a table's list of files, indexed by name, directory and contents. No I/O. */
#ifndef TG_CLIENT_IMPORT_KNOWN_FILES_H
#define TG_CLIENT_IMPORT_KNOWN_FILES_H

#include "client/import/file_name.h"
#include "common/catalog/loaded_file.h"

enum known_index {
    KNOWN_BY_NAME, /* lacks the pending entries, of which any number may share a name */
    KNOWN_BY_DIRECTORY,
    KNOWN_BY_PATH, /* both of those */
    KNOWN_BY_DIGEST,
    KNOWN_INDEX_COUNT
};

struct known_file {
    char *name; /* owned */
    struct digest digest;
    uint32_t directory, selection;
    uint64_t stamp;
    uint64_t version; /* 0 while the entry is pending */
    enum file_state state;
    bool is_forced;
    uint32_t older[KNOWN_INDEX_COUNT];     /* private */
    const char *last_names[DATE_READINGS]; /* likewise; of the entries up to this one */
};

/* Starts zeroed. The table's entries come first, oldest first. They are followed by pending ones, which
 * this client has yet to commit. Adding an entry invalidates pointers to the others. */
struct known_files {
    struct known_file *entries;
    uint32_t count, committed, capacity;
    enum file_change on_change; /* what the table remembers */
    uint32_t *buckets;
};

/* A version of 0 makes the entry pending. Any other requires that none is. */
void known_files_add(struct known_files *list, const struct loaded_file *file, uint64_t version);
/* Removes pending entries until `count` entries, or none of them, remain. */
void known_files_truncate(struct known_files *list, uint32_t count);
/* Leaves the list empty and usable. */
void known_files_close(struct known_files *list);

/* Whether a committed entry has that version. */
bool known_files_has_version(const struct known_files *list, uint64_t version);
/* The oldest and the newest of some versions; both are 0 if there are none. */
struct version_span {
    uint64_t first, last;
};
/* Of the versions up to `last` that no entry has. */
struct version_span known_files_gaps(const struct known_files *list, uint64_t last);
/* Whether any entry follows the name in one of the readings, a bit for each. */
bool known_files_has_later_name(const struct known_files *list, const char *name,
                                unsigned readings);
/* Returns the newest entry that has the file's key in that index and is older than `after`, which may be NULL;
 * or NULL. */
const struct known_file *known_files_find(const struct known_files *list, enum known_index index,
                                          const struct loaded_file *file,
                                          const struct known_file *after);

#endif
