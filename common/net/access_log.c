/* SPDX-License-Identifier: Apache-2.0 */
/* Refusals have a limit of their own, apart from log_throttle.h: a client can make any number of different
 * ones, and must not silence the node's other warnings or the refusals of other addresses. */
#include "common/net/access_log.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/checksum.h"
#include "common/base/log.h"

enum { ESCAPED_BYTES = 3 * ACCESS_NAME_BYTES, FIELDS_BYTES = 2048 };
_Static_assert(2 * ESCAPED_BYTES < (int)ACCESS_TABLES_BYTES, "an entry has room for any one table");

static bool logs_all;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for the interval */
static struct {
    uint64_t ends_ms;
    uint64_t suppressed;
    unsigned count;
    struct {
        uint64_t line, peer; /* hashes */
    } logged[ACCESS_REFUSALS_MAX];
} interval;

int access_log_configure(bool logs_requests, const char *log_level, struct tg_errmsg *msg)
{
    enum log_level level;

    if (logs_requests && log_level_parse(log_level, &level) == 0 && level > LOG_INFO)
        return tg_fail(msg, TG_INVALID,
                       "log_requests has no effect with log_level %s; set log_level to info",
                       log_level);
    logs_all = logs_requests;
    return 0;
}

/* ---- Entries ---- */

/* Percent-encodes all bytes but letters, digits and `plain`, so that a name cannot pass for another field,
 * table or line. Returns the end of the output, which is terminated and takes at most ESCAPED_BYTES. */
static char *escape(const char *name, const char *plain, char *out)
{
    for (size_t i = 0; i < ACCESS_NAME_BYTES - 1 && name[i] != '\0'; i++) {
        const uint8_t c = (uint8_t)name[i];
        const bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';

        if (is_letter || (c >= '0' && c <= '9') || strchr(plain, c) != NULL) {
            *out++ = (char)c;
        } else {
            *out++ = '%';
            *out++ = "0123456789ABCDEF"[c >> 4];
            *out++ = "0123456789ABCDEF"[c & 15];
        }
    }
    *out = '\0';
    return out;
}

void access_entry_init(struct access_entry *entry, const char *port, const char *action,
                       const char *user, const char *peer)
{
    *entry = (struct access_entry){.port = port, .action = action};
    ascii_copy(entry->user, sizeof entry->user, slice_str(user));
    ascii_copy(entry->peer, sizeof entry->peer, slice_str(peer));
}

static bool has_table(const struct access_entry *entry, const char *name, size_t name_len)
{
    const char *list = entry->tables;

    for (size_t len; *list != '\0'; list += len + (list[len] == ',')) {
        len = strcspn(list, ",");
        if (len == name_len && memcmp(list, name, len) == 0)
            return true;
    }
    return false;
}

void access_entry_add_table(struct access_entry *entry, const char *db, const char *table)
{
    char name[2 * ESCAPED_BYTES];

    if (entry == NULL || db[0] == '\0')
        return;
    char *end = escape(db, "_-", name);
    *end++ = '.';
    end = table[0] != '\0' ? escape(table, "_-():", end) : stpcpy(end, "*");
    const size_t len = (size_t)(end - name);
    if (has_table(entry, name, len))
        return;

    size_t at = strlen(entry->tables);
    if (at + 1 + len >= sizeof entry->tables) {
        struct access_entry part = *entry;

        part.cause = 0;
        part.outcome = "CONTINUED";
        access_log_write(&part);
        at = 0;
    }
    if (at > 0)
        entry->tables[at++] = ',';
    memcpy(entry->tables + at, name, len + 1);
}

void access_entry_fail(struct access_entry *entry, int cause)
{
    if (entry->cause == 0)
        entry->cause = cause;
    entry->outcome = "FAILED";
}

/* ---- The limit on refusals ---- */

static uint64_t hash_of(const char *text)
{
    return checksum64(text, strlen(text));
}

/* Returns whether to log a refusal, and otherwise counts it. */
static bool admit_refusal(const char *fields, const char *peer)
{
    const uint64_t line_hash = hash_of(fields), peer_hash = hash_of(peer);
    unsigned from_peer = 0;
    bool is_repeated = false;

    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < interval.count; i++) {
        from_peer += interval.logged[i].peer == peer_hash;
        is_repeated |= interval.logged[i].line == line_hash;
    }
    const bool is_admitted = !is_repeated && from_peer < ACCESS_REFUSALS_PER_PEER_MAX &&
                             interval.count < ACCESS_REFUSALS_MAX;
    if (is_admitted) {
        interval.logged[interval.count].line = line_hash;
        interval.logged[interval.count++].peer = peer_hash;
    } else {
        interval.suppressed++;
    }
    pthread_mutex_unlock(&lock);
    return is_admitted;
}

void access_log_tick(uint64_t now_ms)
{
    uint64_t suppressed = 0;

    pthread_mutex_lock(&lock);
    if (now_ms >= interval.ends_ms) {
        suppressed = interval.suppressed;
        interval.suppressed = 0;
        interval.count = 0;
        interval.ends_ms = now_ms + ACCESS_INTERVAL_MS;
    }
    pthread_mutex_unlock(&lock);
    if (suppressed > 0)
        log_warn("access", "suppressed refusals=%" PRIu64, suppressed);
}

/* ---- Lines ---- */

/* Returns NULL if the cause is no refusal. A request without credentials is none, because many clients send
 * theirs only after they are asked. */
static const char *refusal_event(int cause)
{
    switch (cause) {
    case TG_DENIED:
        return "login_failed";
    case CAUSE_LOGIN_THROTTLED:
        return "login_throttled";
    case CAUSE_NO_PRIVILEGE:
        return "denied";
    default:
        return NULL;
    }
}

static const char *or_dash(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : "-";
}

static void print_fields(const struct access_entry *entry, char fields[FIELDS_BYTES])
{
    char user[ESCAPED_BYTES], peer[ESCAPED_BYTES], method[ESCAPED_BYTES] = "", status[32] = "";
    const char *outcome = entry->outcome != NULL ? entry->outcome : "OK";

    escape(entry->user, "_-.()", user);
    escape(entry->peer, ".:", peer);
    if (entry->method != NULL)
        strcpy(escape(entry->method, "", method), " ");
    if (entry->status != 0)
        snprintf(status, sizeof status, " status=%d", entry->status);
    snprintf(fields, FIELDS_BYTES, "user=%s peer=%s port=%s action=\"%s%s\" tables=%s outcome=%s%s",
             or_dash(user), or_dash(peer), or_dash(entry->port), method, or_dash(entry->action),
             or_dash(entry->tables), entry->cause != 0 ? tg_cause_name(entry->cause) : outcome,
             status);
}

void access_log_write(const struct access_entry *entry)
{
    const char *refusal = refusal_event(entry->cause);
    char fields[FIELDS_BYTES];

    if (refusal == NULL && !logs_all)
        return;
    print_fields(entry, fields);
    if (refusal == NULL)
        log_info("access", "request %s", fields);
    else if (logs_all || admit_refusal(fields, entry->peer))
        log_warn("access", "%s %s", refusal, fields);
}
