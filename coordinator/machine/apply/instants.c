/* SPDX-License-Identifier: Apache-2.0 */
/* Records instants in the timelines of their tables and database. */
#include "coordinator/machine/apply/instants.h"

#include <string.h>

#include "coordinator/machine/apply/handlers.h"

/* A table in the recycle bin keeps its timeline. The archive has none, or archiving would create more
 * to archive. */
static void append(struct state *state, db_id db, struct instant *instant, bool to_database)
{
    if (db == SYSTEM_DB_ID || catalog_stored_database(&state->catalog, db) == NULL)
        return;
    struct buf bytes = BUF_INIT;
    record_encode(instant_record, instant, &bytes);
    while (bytes.len > TIMELINE_PAGE_BYTES &&
           (instant->partition_count > 0 || instant->comment[0] != '\0')) {
        if (instant->partition_count > 0)
            instant->partition_count--;
        else
            instant->comment[0] = '\0';
        buf_clear(&bytes);
        record_encode(instant_record, instant, &bytes);
    }
    TG_CHECK_MEMORY(bytes.err == 0);
    struct slice encoded = slice_of(bytes.data, bytes.len);
    if (to_database)
        timeline_append(&state->timeline, timeline_of_db(db), instant->completed_us, encoded);
    for (uint32_t i = 0; i < instant->table_count; i++)
        if (catalog_stored_table(&state->catalog, instant->tables[i].table) != NULL)
            timeline_append(&state->timeline, timeline_of_table(instant->tables[i].table),
                            instant->completed_us, encoded);
    buf_close(&bytes);
}

void instant_add_txn(struct state *state, const struct txn *txn)
{
    struct instant instant;

    /* Each table gets an instant that lists it. The database gets the first of those. */
    for (uint32_t first = 0; first == 0 || first < txn->table_count; first += INSTANT_TABLES_MAX) {
        instant_of_txn(&state->catalog, txn, first, &instant);
        append(state, txn->db, &instant, first == 0);
    }
}

void instant_add_event(struct state *state, const struct audit_note *note)
{
    struct instant event = {.action = INSTANT_AUDIT,
                            .state = INSTANT_COMPLETED,
                            .completed_us = state_take_time(state),
                            .note = *note};
    struct buf bytes = BUF_INIT;

    memcpy(event.user, state->acting_user, sizeof event.user);
    record_encode(instant_record, &event, &bytes);
    TG_CHECK_MEMORY(bytes.err == 0);
    timeline_append(&state->timeline, TIMELINE_AUDIT, event.completed_us, buf_slice(&bytes));
    buf_close(&bytes);
}

int apply_audit(struct state *state, const struct command_audit *command,
                struct apply_result *result)
{
    (void)state, (void)command, (void)result;
    return 0;
}

struct instant *instant_request(struct state *state, const struct table *table,
                                enum instant_action action, version_t version)
{
    TG_CHECK(!table->purged);
    struct instant *instant = timeline_add_pending(&state->timeline, table->id);
    instant->action = (uint8_t)action;
    instant->state = INSTANT_REQUESTED;
    instant->requested_us = state_take_time(state);
    memcpy(instant->user, state->acting_user, sizeof instant->user);
    instant->table_count = 1;
    instant->tables[0] = (struct instant_table){.table = table->id, .version = version};
    return instant;
}

void instant_complete(struct state *state, struct instant *instant)
{
    const struct table *table = catalog_stored_table(&state->catalog, instant->tables[0].table);
    TG_CHECK(table != NULL);
    instant->state = INSTANT_COMPLETED;
    instant->completed_us = state_take_time(state);
    append(state, table->db, instant, true);
    timeline_remove_pending(&state->timeline, instant);
}

int apply_timeline_summarize(struct state *state, const struct command_summarize *command,
                             struct apply_result *result)
{
    (void)result;
    for (uint32_t i = 0; i < command->count; i++) {
        const struct work_summary *summary = &command->summaries[i];
        const struct table *table = catalog_stored_table(&state->catalog, summary->table);
        if (table == NULL)
            continue;
        struct instant *instant = instant_request(state, table, summary->action, 0);
        if (summary->since_us < instant->requested_us)
            instant->requested_us = summary->since_us;
        instant->automatic = true;
        instant->stats = summary->stats;
        instant_complete(state, instant);
    }
    return 0;
}
