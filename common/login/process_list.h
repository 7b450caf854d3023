/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that users are running on one node, for SHOW PROCESSLIST, KILL and DROP USER. As in MySQL,
 * each is called a process. Event loop only. */
#ifndef TG_COMMON_LOGIN_PROCESS_LIST_H
#define TG_COMMON_LOGIN_PROCESS_LIST_H

#include "common/proto/msg_process.h"

struct process;

struct process_ops {
    /* Fills in the row's host, db, command, state and info, as far as they are known. */
    void (*describe)(const struct process *process, struct process_row *row);
    /* Makes the request fail with `reason`, unless it is too late for that. A connection stays open if
     * query_only is set. May be called repeatedly, and may remove any process from the list. */
    void (*kill)(struct process *process, bool query_only, const char *reason);
};

/* Embedded in the request's own struct, and zeroed at first. The owner sets the first three members. */
struct process {
    const struct process_ops *ops;
    void *data;
    const char *user; /* borrowed */
    uint64_t id;      /* assigned by process_add() if 0 */
    /* Private. */
    struct process_list *list;
    uint64_t started_ms;
    struct process *prev, *next;
};

/* Starts zeroed. */
struct process_list {
    uint64_t last_id;
    struct process *first;   /* the oldest */
    struct process *visited; /* next, while killing */
};

/* The upper half of an id is the participant that assigned it, or 0 for a connection to a coordinator. */
static inline node_id process_id_node(uint64_t id)
{
    return (node_id)(id >> 32);
}

/* Makes the ids those of this participant. They continue from a random number, so that an id from before a
 * restart does not name another request. */
void process_list_set_node(struct process_list *list, node_id node, uint32_t random);

/* Does nothing if the list is NULL. */
void process_add(struct process_list *list, struct process *process);
/* Does nothing if the process is in no list. */
void process_remove(struct process *process);

/* The caller closes the reply. */
void process_list_show(const struct process_list *list, const struct msg_process *filter,
                       struct msg_process_reply *reply);
/* Returns the number of processes that the filter selected. */
uint32_t process_list_kill(struct process_list *list, const struct msg_process *filter,
                           bool query_only);
/* Ends the requests of users who no longer exist. Their idle connections stay open. */
void process_list_end_dropped(struct process_list *list,
                              bool (*exists)(void *data, const char *user), void *data);

/* Sets a text member of a row, cut at a character and with invalid UTF-8 replaced. */
void process_row_set(char *member, size_t size, struct slice text);
#define PROCESS_ROW_SET(member, text) process_row_set(member, sizeof(member), slice_str(text))

#endif
