/* SPDX-License-Identifier: Apache-2.0 */
/* Labels that are derived from files. They make a running load known to the next attempt, and they are
 * the only record of the files that a table got below feature level 6, or from an older client. */
#ifndef TG_CLIENT_IMPORT_DERIVED_LABEL_H
#define TG_CLIENT_IMPORT_DERIVED_LABEL_H

#include "client/import/destination.h"
#include "client/import/input_file.h"
#include "client/import/known_files.h"

/* Starts zeroed. */
struct derived_label {
    const char *first_name; /* borrowed */
    uint64_t files;
};

/* A pipe has no name that could tell a retry from an equal batch, so `pipe_id` stands for it. */
void derived_label_add(struct derived_label *label, const struct input_file *file,
                       uint64_t pipe_id);
/* `options` is a hash of the flags and the table. */
void derived_label_print(const struct derived_label *label, uint32_t options,
                         char text[LABEL_BYTES]);

/* Looks for a load of this one file under its derived label. Returns 0 and sets *state if there was one,
 * and otherwise TG_NOT_FOUND. TG_CONFLICT if the table has a key, and its last file of that name had other
 * contents. Other errors are those of client_call. */
int derived_label_find(struct destination *destination, const struct input_file *file,
                       uint32_t options, enum file_state *state);
/* Sets *is_found to whether the timeline has a load under a derived label that `list` lacks. `gaps` is
 * from known_files_gaps. */
int derived_label_find_unlisted(struct destination *destination, const struct known_files *list,
                                struct version_span gaps, bool *is_found);

#endif
