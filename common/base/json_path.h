/* SPDX-License-Identifier: Apache-2.0 */
/* JSON paths that select one value: $.k, $.a.b, $.c[2], $.t."a.b", and $ or $. for the root. */
#ifndef TG_COMMON_BASE_JSON_PATH_H
#define TG_COMMON_BASE_JSON_PATH_H

#include <stdint.h>

#include "common/base/json.h"

enum { JSON_PATH_STEPS_MAX = 32, JSON_PATHS_MAX = 1024 + 64 };

struct json_path_step {
    char *name; /* NULL for an array index */
    uint32_t index;
};
struct json_path {
    uint32_t count;               /* 0 for the root */
    struct json_path_step *steps; /* owned */
};

/* Returns 0, TG_INVALID or TG_NOMEM. On failure *path is empty. */
int json_path_parse(const char *text, size_t len, struct json_path *path, struct tg_errmsg *msg);
void json_path_close(struct json_path *path);
/* The value at the path below root; NULL if there is none. Sets *is_repeated, unless that is NULL, if an
 * object on the way repeats the key that was followed. */
const struct json_value *json_path_find(const struct json_path *path, const struct json_value *root,
                                        bool *is_repeated);

struct json_paths {
    uint32_t count;
    struct json_path *paths; /* owned */
};
/* Parses the jsonpaths header, a JSON array of paths. Fails as above, or with TG_LIMIT. */
int json_paths_parse(const char *text, struct json_paths *paths, struct tg_errmsg *msg);
void json_paths_close(struct json_paths *paths);

#endif
