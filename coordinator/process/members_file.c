/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes lists of coordinators. */
#include "coordinator/process/members_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/private_dir.h"

_Static_assert(ADDRESS_BYTES == 264, "the widths of sscanf");
enum { FILE_BYTES = 32 + COORDINATORS_MAX * (48 + 3 * ADDRESS_BYTES) };

int members_file_read(const char *data_dir, const char *name, struct member_list *list,
                      struct tg_errmsg *msg)
{
    char text[FILE_BYTES];
    char *save = NULL;
    int code = private_dir_read(data_dir, name, text, sizeof text);

    memset(list, 0, sizeof *list);
    if (code == ENOENT)
        return 0;
    if (code != 0)
        return tg_fail(msg, TG_IO, "could not read \"%s/%s\": %s", data_dir, name, strerror(code));
    const char *line = strtok_r(text, "\n", &save);
    bool valid = line != NULL && sscanf(line, "%16" SCNx64, &list->bootstrap_id) == 1;
    while (valid && (line = strtok_r(NULL, "\n", &save)) != NULL) {
        struct coordinator_info *info = &list->members.list[list->count];

        valid = list->count < COORDINATORS_MAX &&
                sscanf(line, "%10" SCNu64 " %16" SCNx64 " %263s %263s %263s", &info->id,
                       &list->nonces[list->count], info->raft, info->rpc, info->http) == 5;
        list->members.count = list->count += valid;
    }
    return valid ? 0 : tg_fail(msg, TG_CORRUPT, "\"%s/%s\" is corrupt", data_dir, name);
}

int members_file_write(const char *data_dir, const char *name, const struct member_list *list,
                       struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;

    buf_printf(&text, "%016" PRIx64 "\n", list->bootstrap_id);
    for (uint32_t i = 0; i < list->members.count; i++) {
        const struct coordinator_info *info = &list->members.list[i];

        if (info->raft[0] != '\0') /* see copy_initial_addresses */
            buf_printf(&text, "%" PRIu64 " %" PRIx64 " %s %s %s\n", info->id, list->nonces[i],
                       info->raft, info->rpc, info->http);
    }
    int code =
        buf_cstr(&text) != NULL ? private_dir_write(data_dir, name, buf_cstr(&text)) : ENOMEM;
    buf_close(&text);
    return code == 0 ? 0
                     : tg_fail(msg, code == ENOMEM ? TG_NOMEM : TG_IO,
                               "could not write \"%s/%s\": %s", data_dir, name, strerror(code));
}

void members_file_merge(const struct coordinator_infos *stored, const struct coordinator_info *own,
                        struct coordinator_infos *out)
{
    *out = (struct coordinator_infos){.count = 1, .list = {*own}};
    for (uint32_t i = stored->count; i-- > 0 && out->count < COORDINATORS_MAX;) {
        bool is_taken = false;

        for (uint32_t j = 0; j < out->count; j++)
            is_taken = is_taken || out->list[j].id == stored->list[i].id ||
                       strcmp(out->list[j].raft, stored->list[i].raft) == 0;
        if (!is_taken)
            out->list[out->count++] = stored->list[i];
    }
}
