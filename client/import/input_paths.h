/* SPDX-License-Identifier: Apache-2.0 */
/* What a label does not say about a load: the paths of its files, and their contents in order. A load
 * records hashes of both in its comment, so that a later run can compare its own files with them. */
#ifndef TG_CLIENT_IMPORT_INPUT_PATHS_H
#define TG_CLIENT_IMPORT_INPUT_PATHS_H

#include "client/import/upload.h"

enum { INPUT_PATHS_MAX = 8, INPUT_PATHS_TEXT_BYTES = 96 };

struct input_paths {
    uint32_t contents;                /* a hash of all files, in the order of the load */
    uint32_t hashes[INPUT_PATHS_MAX]; /* of the paths of the first files */
    size_t count;                     /* of hashes; 0 for release 0.4.0 and other clients */
    bool has_more;                    /* files than hashes */
};

struct input_paths input_paths_of(const struct upload *uploads, size_t count);
/* Whether a path is among the hashes of both. */
bool input_paths_overlap(const struct input_paths *a, const struct input_paths *b);
/* Prints the text for a comment. */
void input_paths_print(const struct input_paths *paths, char text[INPUT_PATHS_TEXT_BYTES]);
/* The part of a comment that its user wrote. */
struct slice input_paths_strip(const char *comment);
/* Reads the last such text of a comment. Without one, the result is all zero. */
struct input_paths input_paths_parse(const char *comment);

#endif
