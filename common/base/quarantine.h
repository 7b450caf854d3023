/* SPDX-License-Identifier: Apache-2.0 */
/* Holds back work that keeps killing nodes (docs/operate/runbook.md#a-node-keeps-crashing).
 *
 * Replicas do not protect against a bug, because each repeats the same work, and failed work moves
 * to the next node. So every node reports which work was running when it died (crash_history.h and
 * running_work.h). The leader adds up those reports, and sends the resulting list in its heartbeat
 * responses. Code that starts work looks it up first, and uses the wait or refusal that it has anyway.
 *
 * A quarantine only keeps work from starting. It deletes nothing, and changes no result. The list is
 * not stored: it follows from the reports, so a new leader arrives at the same one once all nodes have
 * reported. Until then the participants keep their old entries. */
#ifndef TG_COMMON_BASE_QUARANTINE_H
#define TG_COMMON_BASE_QUARANTINE_H

#include "common/base/activity.h"
#include "common/base/err.h"

enum {
    QUARANTINE_MAX = 48,
    /* Two crashes within the window start a quarantine, and each further one doubles its length. */
    QUARANTINE_CRASHES = 2,
    QUARANTINE_WINDOW_S = 3600,
    QUARANTINE_AFTER_CRASHES_S = 600,
    /* Likewise for deaths without a crash report. The work may be innocent, so this one is shorter. */
    QUARANTINE_DEATHS = 3,
    QUARANTINE_AFTER_DEATHS_S = 60,
    QUARANTINE_LENGTH_S_MAX = 6 * 3600,
    QUARANTINE_TALLY_MAX = 128
};

/* The id in an entry for a table that the option names, but that does not exist. */
#define QUARANTINE_UNKNOWN_TABLE UINT64_MAX

enum quarantine_cause {
    QUARANTINE_BY_CRASHES,
    QUARANTINE_BY_DEATHS,
    QUARANTINE_BY_OPTION /* then the members of `work` that are 0 or "" match anything */
};

struct quarantine_entry {
    struct activity work; /* see activity_is_same_work */
    enum quarantine_cause cause;
    /* The rest is 0 for QUARANTINE_BY_OPTION. */
    uint32_t count; /* of crashes or deaths */
    uint32_t length_s, ends_in_s;
    uint64_t node; /* the participant that died; 0 for crashes */
};

struct quarantine {
    uint32_t count;
    struct quarantine_entry entries[QUARANTINE_MAX];
};

/* ---- making a list; pure ---- */

/* The crashes of each piece of work. Start with count = 0. */
struct crash_tally {
    uint32_t count;
    struct tallied_work {
        const struct activity *work;
        uint32_t crashes;
        uint64_t last_age_ms, previous_age_ms; /* of the two latest crashes */
    } works[QUARANTINE_TALLY_MAX];
};

/* Counts a crash, unless its work cannot be quarantined or the tally is full. Borrows `work`. */
void crash_tally_add(struct crash_tally *tally, const struct activity *work, uint64_t age_ms);

/* These three add nothing to a full list, and nothing whose time is over. */
void quarantine_add(struct quarantine *list, const struct quarantine_entry *entry);
void quarantine_add_crashes(struct quarantine *list, const struct crash_tally *tally);
/* `age_ms` is the time since the last of those deaths. */
void quarantine_add_suspect(struct quarantine *list, const struct activity_suspect *suspect,
                            uint64_t node, uint64_t age_ms);

/* ---- using a list; pure ---- */

/* Returns the entry that holds the work back, or NULL. A NULL list is empty. */
const struct quarantine_entry *quarantine_find(const struct quarantine *list,
                                               const struct activity *work);
/* Whether the participant must still observe the entry. The work of a tablet resumes on one participant
 * after another. If it still crashes, the first then renews the quarantine for the other replicas. */
bool quarantine_applies_to(const struct quarantine_entry *entry, uint64_t node);
/* Writes a phrase such as "after 2 crashes, for another 540 s". */
enum { QUARANTINE_TEXT_BYTES = 128 };
void quarantine_describe(const struct quarantine_entry *entry, char text[QUARANTINE_TEXT_BYTES]);
/* Returns 0, or TG_REFUSED with CAUSE_QUARANTINED and a message for the client of a request. */
int quarantine_check(const struct quarantine *list, const struct activity *request,
                     struct tg_errmsg *msg);

/* ---- the list of a participant's process; thread-safe, and one atomic load while it is empty ---- */

/* Replaces the list, which starts empty; or with `keeps_old`, adds to it. Returns its new length. */
uint32_t quarantine_install(const struct quarantine_entry *entries, uint32_t count, bool keeps_old);
bool quarantine_covers(const struct activity *work);
/* Like quarantine_check. */
int quarantine_admit(const struct activity *request, struct tg_errmsg *msg);

#endif
