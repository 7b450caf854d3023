/* SPDX-License-Identifier: Apache-2.0 */
/* Creating and replacing views. Their queries are checked before they are proposed, and whenever they run. */
#include "coordinator/machine/state/views.h"

#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/names.h"
#include "coordinator/machine/apply/txn_check.h"

int apply_set_view(struct state *state, const struct command_view *command,
                   struct apply_result *result)
{
    const char *name = command->view.name;
    struct database *db;
    struct view_def copy;
    int err = catalog_find_db(&state->catalog, command->db, &db, &result->msg);

    if (err != 0)
        return err;
    const struct view_def *old = views_find(db, name);
    const bool is_table = catalog_table(db, name) != NULL;

    if (command->mode < VIEW_REPLACE && (old != NULL || is_table)) {
        result->repeated = true;
        return command->mode == VIEW_CREATE_IF_MISSING
                   ? 0
                   : tg_fail(&result->msg, CAUSE_TABLE_EXISTS, "Table '%s' already exists", name);
    }
    if (is_table || (old == NULL && command->mode == VIEW_ALTER))
        return views_fail_no_view(name, is_table, &result->msg);
    if (name[0] == '\0' || command->view.column_count == 0 || command->view.query.len == 0)
        return tg_fail(&result->msg, TG_INVALID, "a view must have a name, a query and a column");
    if (old == NULL && views_count(&state->catalog) >= VIEWS_MAX)
        return tg_fail(
            &result->msg, TG_LIMIT,
            "too many views in the cluster (limit %d); drop some and purge the recycle bin, which "
            "cannot be undone",
            VIEWS_MAX);
    if ((err = txn_check_state_size(state, &result->msg)) != 0)
        return err;
    /* With another query or other columns, the name means another view from now on. */
    bool is_same = old != NULL && old->column_count == command->view.column_count &&
                   slice_equal(buf_slice(&old->query), buf_slice(&command->view.query));
    for (uint32_t i = 0; is_same && i < old->column_count; i++)
        is_same = strcmp(old->columns[i].name, command->view.columns[i].name) == 0;
    const struct name_change change =
        old != NULL ? name_change_of(db->id, 0, name, "") : name_change_of(db->id, 0, "", name);
    if ((err = names_check(state, &change, 1, false, &result->msg)) != 0)
        return err;
    if (old != NULL)
        views_drop(db, old);
    record_copy(view_def_record, &command->view, &copy);
    views_add(db, &copy);
    result->time_us = state_take_time(state);
    if (!is_same)
        names_record(state, &change, 1, result->time_us);
    return 0;
}
