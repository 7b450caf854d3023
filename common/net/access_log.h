/* SPDX-License-Identifier: Apache-2.0 */
/* Logs who asked for which tables, and with what outcome (docs/operate/security.md#the-access-log).
 *
 * A request has an entry. The code that checks a privilege adds the table to it, and the request's owner
 * writes it at the end. Refusals are always logged, at a limited rate; with the option log_requests, every
 * entry is. An entry has no member for a value or an error message, because those may be secret.
 *
 * An entry belongs to one thread at a time. The functions are thread-safe. */
#ifndef TG_COMMON_NET_ACCESS_LOG_H
#define TG_COMMON_NET_ACCESS_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

enum {
    ACCESS_NAME_BYTES = 65, /* longer names and addresses are cut */
    ACCESS_TABLES_BYTES = 512,
    /* In each interval, equal refusals are logged once, and different ones up to these limits. */
    ACCESS_INTERVAL_MS = 10 * 1000,
    ACCESS_REFUSALS_PER_PEER_MAX = 20,
    ACCESS_REFUSALS_MAX = 200
};

/* May be copied. The pointers are borrowed, and NULL if unknown. */
struct access_entry {
    const char *port;   /* "http", "mysql", "thrift", or "rpc" for a statement from a coordinator */
    const char *method; /* of HTTP */
    const char *action; /* a route's pattern or a statement's keywords, never a client's text */
    int status;         /* of HTTP, or 0 */
    bool is_relayed;    /* to another node, which knows and logs the outcome */
    int cause;          /* of the failure (base/err.h), or 0 */
    const char *outcome; /* a word for an outcome without a cause; NULL means "OK" */
    char user[ACCESS_NAME_BYTES];
    char peer[ACCESS_NAME_BYTES];     /* the client's IP address */
    char tables[ACCESS_TABLES_BYTES]; /* escaped, and separated by commas */
};

/* Applies the option log_requests. Returns TG_INVALID if log_level would drop the lines. Call it before
 * starting threads. */
int access_log_configure(bool logs_requests, const char *log_level, struct tg_errmsg *msg);

/* Starts an entry without tables. */
void access_entry_init(struct access_entry *entry, const char *port, const char *action,
                       const char *user, const char *peer);
/* Adds a table, or a whole database if table is "". Does nothing if entry is NULL or db is "". If the entry
 * is full, its tables so far are first logged with the outcome CONTINUED, so that none is hidden. */
void access_entry_add_table(struct access_entry *entry, const char *db, const char *table);
/* Records a failure, unless the entry has one. `cause` is 0 if unknown. */
void access_entry_fail(struct access_entry *entry, int cause);

void access_log_write(const struct access_entry *entry);
/* Ends the interval if it is over, and logs how many refusals it has left out. Call it regularly, with a
 * monotonic time. */
void access_log_tick(uint64_t now_ms);

#endif
