/* SPDX-License-Identifier: Apache-2.0 */
#include "client/import/input_paths.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/check.h"

/* The hashes are stored in the timeline, so any change to their computation needs another word here. */
#define PATHS_START "[paths"
#define PATHS_MORE  " ...]"

/* Appends each name of a path after a slash. Drops ".", and lets ".." remove the name before it. */
static void append_names(struct buf *out, const char *path)
{
    while (*path != '\0') {
        const struct slice name = slice_of(path, strcspn(path, "/"));

        if (slice_equal_str(name, "..")) {
            while (out->len > 0 && out->data[--out->len] != '/')
                continue;
        } else if (name.len > 0 && !slice_equal_str(name, ".")) {
            buf_append_u8(out, '/');
            buf_append(out, name.data, name.len);
        }
        path += name.len + (path[name.len] == '/');
    }
}

/* Hashes the absolute path. Links are not resolved, not even those in $PWD, because a path such as
 * current/prices.csv stands for the same input wherever the link points, and on every host. */
static uint32_t hash_path(const char *path)
{
    char *directory = path[0] != '/' ? get_current_dir_name() : NULL;
    struct buf absolute = BUF_INIT;

    append_names(&absolute, directory != NULL ? directory : "");
    append_names(&absolute, path);
    TG_CHECK_MEMORY(buf_cstr(&absolute) != NULL);
    const uint32_t hash = (uint32_t)checksum64(absolute.data, absolute.len);
    buf_close(&absolute);
    free(directory);
    return hash;
}

struct input_paths input_paths_of(const struct upload *uploads, size_t count)
{
    struct input_paths paths = {.count = MIN(count, INPUT_PATHS_MAX),
                                .has_more = count > INPUT_PATHS_MAX};

    for (size_t i = 0; i < paths.count; i++)
        paths.hashes[i] = hash_path(uploads[i].file.path);
    for (size_t i = 0; i < count; i++)
        paths.contents = (uint32_t)checksum64_named(&paths.contents, sizeof paths.contents,
                                                    &uploads[i].file.digest, sizeof(struct digest));
    return paths;
}

bool input_paths_overlap(const struct input_paths *a, const struct input_paths *b)
{
    for (size_t i = 0; i < a->count; i++)
        for (size_t j = 0; j < b->count; j++)
            if (a->hashes[i] == b->hashes[j])
                return true;
    return false;
}

void input_paths_print(const struct input_paths *paths, char text[INPUT_PATHS_TEXT_BYTES])
{
    const size_t size = INPUT_PATHS_TEXT_BYTES;
    size_t len = (size_t)snprintf(text, size, PATHS_START " %08" PRIx32, paths->contents);

    for (size_t i = 0; i < paths->count; i++)
        len += (size_t)snprintf(text + len, size - len, " %08" PRIx32, paths->hashes[i]);
    snprintf(text + len, size - len, "%s", paths->has_more ? PATHS_MORE : "]");
}

/* Reads a space and eight digits, and moves *at past them. */
static bool read_hash(const char **at, uint32_t *hash)
{
    if (**at != ' ' || strspn(*at + 1, "0123456789abcdef") != 8)
        return false;
    *hash = (uint32_t)strtoul(*at + 1, NULL, 16);
    *at += 1 + 8;
    return true;
}

struct input_paths input_paths_parse(const char *comment)
{
    struct input_paths found = {0};

    for (const char *at = comment; (at = strstr(at, PATHS_START)) != NULL;) {
        struct input_paths paths = {0};

        at += strlen(PATHS_START);
        if (!read_hash(&at, &paths.contents))
            continue;
        while (paths.count < INPUT_PATHS_MAX && read_hash(&at, &paths.hashes[paths.count]))
            paths.count++;
        paths.has_more = strncmp(at, PATHS_MORE, strlen(PATHS_MORE)) == 0;
        if (paths.has_more || *at == ']')
            found = paths;
    }
    return found;
}

struct slice input_paths_strip(const char *comment)
{
    const char *start = strrchr(comment, '[');

    if (start == NULL || input_paths_parse(start).count == 0 || strchr(start, ']')[1] != '\0')
        return slice_str(comment);
    return slice_of(comment, (size_t)(start - comment) - (start > comment && start[-1] == ' '));
}
