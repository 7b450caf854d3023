/* SPDX-License-Identifier: Apache-2.0 */
/* Objects come from the command, not from the statement's text, which a user can pad. A change of a
 * whole database has no event for each table; the search finds it (op_audit.c). */
#include "coordinator/machine/apply/audit_events.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/instants.h"
#include "coordinator/machine/state/views.h"

enum { FULL_EVENTS = 16, SHORT_DETAIL_BYTES = 128 /* of a command's further events */ };

static void add(struct buf *objects, const char *db, const char *table)
{
    char object[AUDIT_OBJECT_BYTES] = "";

    snprintf(object, sizeof object, "%.64s%s%.64s", db, table[0] != '\0' ? "." : "", table);
    buf_append(objects, object, sizeof object);
}

static void add_step(const struct catalog *catalog, const struct table_change *step,
                     struct buf *objects)
{
    const struct database *db = catalog_database(catalog, step->db);

    if (db == NULL || (step->action == TABLE_DROP && catalog_table(db, step->table) == NULL) ||
        (step->action == TABLE_DROP_VIEW && views_find(db, step->table) == NULL))
        return;
    add(objects, step->db, step->table);
    if (!table_change_is_drop(step))
        add(objects, step->db, step->other);
}

/* Accepts NULL. */
static void add_job(const struct catalog *catalog, const struct job *job, struct buf *objects)
{
    const struct database *db = job != NULL ? catalog_stored_database(catalog, job->db) : NULL;

    for (uint32_t i = 0; db != NULL && i < job->target_count; i++) {
        const struct table *table = catalog_stored_table(catalog, job->targets[i].table);

        add(objects, db->name, table != NULL ? table->name : job->targets[i].name);
    }
}

/* `table` is "" if the database gets the name. */
static void add_rename(struct buf *objects, const char *db, const char *table, const char *name)
{
    add(objects, db, table);
    add(objects, table[0] != '\0' ? db : name, table[0] != '\0' ? name : "");
}

static void add_command(const struct state *state, const struct command *c, struct buf *objects)
{
    switch ((int)c->type) {
    case COMMAND_CHANGE_TABLES:
        for (uint32_t i = 0; i < c->change_tables.changes.count; i++)
            add_step(&state->catalog, &c->change_tables.changes.list[i], objects);
        break;
    case COMMAND_RENAME_TABLE:
    case COMMAND_RENAME_DB:
        add_rename(objects, c->alter_schema.db, c->alter_schema.table, c->alter_schema.new_name);
        break;
    case COMMAND_RECYCLE_RECOVER:
        if (c->recycled.kind != RECYCLE_PARTITION && c->recycled.new_name[0] != '\0')
            add_rename(objects, c->recycled.db, c->recycled.table, c->recycled.new_name);
        break;
    case COMMAND_RENAME_DBS:
        for (uint32_t i = 0; i < c->rename_dbs.count; i++)
            add(objects, c->rename_dbs.list[i].name, "");
        break;
    case COMMAND_SET_VIEW:
        add(objects, c->view.db, c->view.view.name);
        break;
    case COMMAND_LOAD_JOB_CONTROL:
        for (uint32_t i = 0; i < c->job_control.count; i++)
            add_job(&state->catalog, jobs_find(&state->jobs, c->job_control.jobs[i]), objects);
        break;
    default:
        add_job(&state->catalog, command_job(c), objects);
    }
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

void audit_events_find_objects(const struct state *state, const struct command *command,
                               struct buf *objects)
{
    add_command(state, command, objects);
    if (objects->len == 0)
        buf_append(objects, command->note.object, AUDIT_OBJECT_BYTES);
    TG_CHECK_MEMORY(objects->err == 0);
    qsort(objects->data, objects->len / AUDIT_OBJECT_BYTES, AUDIT_OBJECT_BYTES, compare_names);
}

static void add_event(struct state *state, const struct command *command, const char *action,
                      const char *object, const char *text, size_t len)
{
    char detail[AUDIT_DETAIL_BYTES];
    struct audit_note note;

    snprintf(detail, sizeof detail, "%.*s", (int)len, text);
    audit_note_init(&note, action, command->note.client, object, detail);
    instant_add_event(state, &note);
}

/* Lists the places of a job, unless its note has them. */
static void add_places(struct state *state, const struct command *command, const char *object)
{
    struct buf places = BUF_INIT;
    const char *at = job_print_places(command_job(command), &places);

    if (strstr(command->note.detail, at) != NULL)
        at = "";
    for (unsigned n = 0; n < AUDIT_PLACE_EVENTS_MAX && *at++ != '\0'; n++) {
        size_t len = strnlen(at, AUDIT_DETAIL_BYTES / 2);

        len += strcspn(at + len, " ");
        add_event(state, command, "job_endpoints", object, at, len);
        at += len;
    }
    buf_close(&places);
}

void audit_events_add(struct state *state, const struct command *command, const struct buf *objects)
{
    const char *first = (const char *)objects->data;
    unsigned count = 0;

    if (command_job(command) != NULL)
        add_places(state, command, first);
    for (const char *name = first; name < first + objects->len; name += AUDIT_OBJECT_BYTES)
        if (name == first || strcmp(name, name - AUDIT_OBJECT_BYTES) != 0)
            add_event(state, command, command->note.action, name, command->note.detail,
                      count++ < FULL_EVENTS ? AUDIT_DETAIL_BYTES - 1 : SHORT_DETAIL_BYTES);
}
