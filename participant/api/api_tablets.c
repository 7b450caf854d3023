/* SPDX-License-Identifier: Apache-2.0 */
/* GET /api/_tablets. */
#include "participant/api/api_tablets.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/json.h"

static int print_tablet(struct tablet_set *tablets, tablet_id tablet, uint64_t *scanned,
                        struct json_writer *json)
{
    struct version_map map;
    struct digest chain;
    char text[2 * sizeof chain.bytes + 1];

    tablet_set_snapshot(tablets, tablet, &map);
    int err = version_map_chain(&map, UINT64_MAX, &chain);
    if (err == 0) {
        ascii_print_hex(chain.bytes, sizeof chain.bytes, text);
        json_writer_object(json);
        json_member_uint(json, "tablet", tablet);
        json_member_uint(json, "version", version_map_last(&map));
        json_member_str(json, "digest", text);
        json_writer_object_end(json);
    }
    *scanned += map.version_count;
    version_map_close(&map);
    return err;
}

static int take_after(const char *query, tablet_id *after)
{
    char *end;

    *after = 0;
    if (query == NULL || query[0] == '\0')
        return 0;
    if (strncmp(query, "after=", 6) != 0 || query[6] < '0' || query[6] > '9')
        return TG_INVALID;
    *after = strtoull(query + 6, &end, 10);
    return *end == '\0' ? 0 : TG_INVALID;
}

int api_tablets_print(struct tablet_set *tablets, const char *query, struct buf *out)
{
    tablet_id after;
    uint64_t scanned = 0;
    struct json_writer json;
    int err = take_after(query, &after);

    if (err != 0)
        return err;
    tablet_id *ids = tg_must_malloc(API_TABLETS_MAX * sizeof *ids);
    uint32_t count = tablet_set_list(tablets, after, ids, API_TABLETS_MAX);
    uint32_t printed = 0;
    json_writer_init(&json, out, 0);
    json_writer_object(&json);
    json_member_str(&json, "msg", "success");
    json_member_uint(&json, "code", 0);
    json_member_object(&json, "data");
    json_member_array(&json, "tablets");
    while (printed < count && err == 0 && scanned < API_TABLETS_VERSIONS_MAX)
        err = print_tablet(tablets, ids[printed++], &scanned, &json);
    json_writer_array_end(&json);
    json_member_bool(&json, "more", printed < count || count == API_TABLETS_MAX);
    json_writer_object_end(&json);
    json_member_uint(&json, "count", 0);
    json_writer_object_end(&json);
    buf_append_str(out, "\n");
    free(ids);
    return err != 0 ? err : out->err;
}
