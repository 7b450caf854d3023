/* SPDX-License-Identifier: Apache-2.0 */
/* Works on one tablet_state, so data that is compacted or expires meanwhile is not taken for corrupt. */
#include "participant/storage/repair/tablet_verify.h"

#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/version_store.h"
#include "participant/storage/tablet/changelog.h"

int tablet_verify_part(const struct verifier *verifier, tablet_id tablet, rowset_id part)
{
    struct rowset_reader reader;

    if (part == 0)
        return 0;
    int err = rowset_reader_open_uncached(verifier->store, tablet, part, &reader);
    if (err == 0)
        err = rowset_reader_verify_progress(&reader, verifier->progress, verifier->data);
    rowset_reader_close(&reader);
    return err;
}

int tablet_verify_run(const struct verifier *verifier, tablet_id tablet, const struct run *run)
{
    int err = tablet_verify_part(verifier, tablet, run->newest.id);

    return err != 0 ? err : tablet_verify_part(verifier, tablet, run->history.id);
}

struct check {
    struct verifier *verifier;
    struct tablet_state state;
    version_t until;
    version_t corrupt;
    struct clone_damage *damage;
};

static void note_version(struct check *c, version_t version)
{
    if (c->corrupt == 0 || version < c->corrupt)
        c->corrupt = version;
}

static void note_entries(struct check *c, version_t first, version_t last)
{
    struct digest chain;
    version_t after;

    note_version(c, first);
    if (last <= changelog_expired(&c->state))
        return;
    if (last > c->damage->last)
        c->damage->last = last;
    if (last <= c->state.manifest->flushed) {
        c->damage->changes = last;
        return;
    }
    if (changelog_find(&c->state, first - 1, &after, &chain) != 0)
        after = first - 1; /* the end of the previous pack */
    if (after < c->damage->intact)
        c->damage->intact = after;
}

static int check_entry(struct check *c, struct changelog_cursor *cursor)
{
    version_t version = cursor->entry.version;
    int err = 0;

    for (uint32_t i = 0; i < cursor->entry.rowset_count && err == 0; i++) {
        err = changelog_verify(cursor, i, c->verifier->progress, c->verifier->data);
        c->verifier->rowsets++;
    }
    if (!rowset_error_is_corruption(err))
        return err;
    note_entries(c, version, version);
    if (changelog_is_referenced(c->state.manifest, version)) {
        c->damage->bulk = c->damage->bulk != 0 ? c->damage->bulk : version;
        c->damage->bulk_last = version;
    }
    return 0;
}

static int check_changelog(struct check *c, version_t after)
{
    for (;;) {
        struct changelog_cursor cursor;
        int err = 0;

        changelog_open_stored(&cursor, &c->state, after, c->until);
        while (err == 0 && changelog_next(&cursor))
            err = check_entry(c, &cursor);
        if (changelog_close(&cursor) != TG_CORRUPT)
            return err != 0 ? err : cursor.err;
        after = cursor.corrupt_last > cursor.after ? cursor.corrupt_last
                                                   : c->state.map.checkpoint.version;
        note_entries(c, cursor.after + 1, after);
    }
}

static int check_runs(struct check *c, version_t from)
{
    const struct manifest *manifest = c->state.manifest;

    if (tablet_lacks_runs(&c->state))
        note_version(c, 1);
    for (uint32_t i = 0; i < manifest->run_count; i++) {
        const struct run *run = &manifest->runs[i];
        int err = run->last >= from && run->first <= c->until
                      ? tablet_verify_run(c->verifier, c->state.tablet, run)
                      : 0;

        if (err == 0)
            continue;
        if (!rowset_error_is_corruption(err))
            return err;
        if (c->corrupt == 0 && changelog_start(&c->state) == 0)
            tablet_set_discard_runs(c->verifier->tablets, &c->state);
        else
            note_version(c, run->first);
        break;
    }
    return 0;
}

/* The stored manifest is otherwise read only at startup, when it is too late. */
static int check_manifest(struct check *c)
{
    tablet_id tablet = c->state.tablet - 1;
    struct buf record = BUF_INIT;

    if (c->state.manifest->flushed == 0)
        return 0;
    int err = run_store_next_manifest(c->verifier->store, &tablet, &record);
    bool intact = err == 0 && tablet == c->state.tablet && record.len > 0;
    buf_close(&record);
    if (intact)
        return 0;
    err = tablet_set_commit(c->verifier->tablets, &c->state, &(struct manifest_edit){0});
    if (err == 0)
        log_error("scrub", "corrupt_manifest_rewritten tablet=%lu", c->state.tablet);
    return err == TG_STALE || err == TG_BEHIND ? 0 : err;
}

static void clear_damage(struct clone_damage *damage)
{
    damage->last = damage->changes = damage->bulk = damage->bulk_last = 0;
}

int tablet_verify(struct verifier *verifier, tablet_id tablet, version_t from, version_t until,
                  version_t *corrupt, struct clone_damage *damage)
{
    struct check c = {.verifier = verifier, .until = until, .damage = damage};
    version_t first_missing;
    int err = version_store_check(verifier->store, tablet, &first_missing);

    tablet_set_state(verifier->tablets, tablet, &c.state);
    if (version_map_last(&c.state.map) > 0)
        FAILPOINT("scrub.before_verify");
    clear_damage(damage);
    damage->intact = tablet_lacks_runs(&c.state) ? 0 : version_map_last(&c.state.map);
    if (first_missing != 0)
        note_entries(&c, first_missing, UINT64_MAX);
    if (err == 0)
        err = check_manifest(&c);
    if (err == 0)
        err = check_changelog(&c, from > 0 ? from - 1 : 0);
    if (err == 0)
        err = check_runs(&c, from);
    if (c.state.readers != NULL && tablet_set_was_dropped(verifier->tablets, &c.state)) {
        clear_damage(damage);
        c.corrupt = 0;
        err = TG_CANCELED;
    }
    *corrupt = c.corrupt;
    if (c.corrupt == 0)
        damage->intact = 0;
    tablet_state_close(&c.state);
    return err;
}
