/* SPDX-License-Identifier: Apache-2.0 */
/* Adding and removing cost a few pointer writes, because every get does both. */
#include "common/login/process_list.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/utf8.h"

void process_list_set_node(struct process_list *list, node_id node, uint32_t random)
{
    list->last_id = (uint64_t)node << 32 | random;
}

void process_add(struct process_list *list, struct process *process)
{
    if (list == NULL)
        return;
    TG_CHECK(process->list == NULL);
    if (process->id == 0) {
        process_list_set_node(list, process_id_node(list->last_id), (uint32_t)list->last_id + 1);
        process->id = list->last_id;
    }
    process->list = list;
    process->started_ms = clock_monotonic_ms(clock_system());
    DL_APPEND(list->first, process);
}

void process_remove(struct process *process)
{
    struct process_list *list = process->list;

    if (list == NULL)
        return;
    if (list->visited == process)
        list->visited = process->next;
    DL_DELETE(list->first, process);
    process->list = NULL;
}

static bool selects(const struct msg_process *filter, const struct process *process)
{
    return (filter->id == 0 || filter->id == process->id) &&
           (filter->user[0] == 0 || strcmp(filter->user, process->user) == 0);
}

void process_list_show(const struct process_list *list, const struct msg_process *filter,
                       struct msg_process_reply *reply)
{
    const uint64_t now_ms = clock_monotonic_ms(clock_system());

    *reply = (struct msg_process_reply){0};
    for (const struct process *p = list->first; p != NULL; p = p->next)
        reply->selected += selects(filter, p);
    const uint32_t count = MIN(reply->selected, filter->limit);
    if (count > 0)
        reply->rows = tg_must_calloc(count, sizeof *reply->rows);
    for (const struct process *p = list->first; reply->row_count < count; p = p->next) {
        if (!selects(filter, p))
            continue;
        struct process_row *row = &reply->rows[reply->row_count++];

        row->id = p->id;
        row->elapsed_ms = now_ms - p->started_ms;
        PROCESS_ROW_SET(row->user, p->user);
        p->ops->describe(p, row);
    }
}

/* Returns the next process of a walk that began by setting list->visited. */
static struct process *visit(struct process_list *list)
{
    struct process *process = list->visited;

    if (process != NULL)
        list->visited = process->next;
    return process;
}

uint32_t process_list_kill(struct process_list *list, const struct msg_process *filter,
                           bool query_only)
{
    struct tg_errmsg reason;
    uint32_t count = 0;

    tg_fail(&reason, TG_CANCELED, "the request was killed by user '%s'", filter->actor);
    list->visited = list->first;
    for (struct process *p; (p = visit(list)) != NULL;)
        if (selects(filter, p)) {
            count++;
            p->ops->kill(p, query_only, reason.text);
        }
    if (count > 0)
        log_info("process", "killed count=%u id=%" PRIu64 " user=%s by=%s", count, filter->id,
                 log_quote(filter->user), filter->actor);
    return count;
}

void process_list_end_dropped(struct process_list *list,
                              bool (*exists)(void *data, const char *user), void *data)
{
    struct tg_errmsg reason;

    list->visited = list->first;
    for (struct process *p; (p = visit(list)) != NULL;)
        if (!exists(data, p->user)) {
            tg_fail(&reason, TG_DENIED, "user '%s' has been dropped", p->user);
            p->ops->kill(p, true, reason.text);
        }
}

void process_row_set(char *member, size_t size, struct slice text)
{
    size_t len = 0;

    while (len < text.len) {
        const size_t n = utf8_char_len(text.data + len, text.len - len);

        if (len + MAX(n, 1) >= size)
            break;
        if (n == 0 || text.data[len] == 0)
            member[len] = '?';
        else
            memcpy(member + len, text.data + len, n);
        len += MAX(n, 1);
    }
    member[len] = 0;
}
