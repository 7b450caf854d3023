/* SPDX-License-Identifier: Apache-2.0 */
/* A file that has contents A, then B and then A again derives the same label twice, although the third
 * run is no retry. So once the derived label has committed, the timeline decides:
 *
 * 1. The *last load* is the newest commit of this input. Its label starts with the derived label.
 * 2. A *rival* is a later commit that had other contents, and may have had one of the same files.
 *    In a table with a key, so is a later write that does not say which files it had.
 * 3. Without a rival, the input is a retry of the last load. With one, the run fails.
 *
 * The input is never loaded again unasked, because a script that writes each batch to one path, and is
 * run again, looks the same. The error offers the label DERIVED-VERSION, with the version of the last
 * load. A commit under that label becomes the last load, so the run after it is a retry. */
#include "client/import/earlier_loads.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"

enum { FILTER_BYTES = 64 };
enum { LABEL_DIGITS = LABEL_OPTIONS_DIGITS + LABEL_FILES_DIGITS };

/* What the timeline says about a commit. */
struct earlier_load {
    uint64_t version;      /* 0 if no commit was found */
    uint64_t completed_us; /* 0 until it is visible */
    char label[LABEL_BYTES];
    struct input_paths paths;
};

struct search {
    struct destination *destination;
    const struct input_paths *paths;
    struct earlier_load last;
    struct buf partitions;  /* that the last load wrote, each followed by NUL; empty if unknown */
    uint64_t rival_version; /* of the newest rival, or 0 */
    bool is_rival_unknown;  /* it does not say which files it had */
    uint64_t replaced_by;   /* a version that replaced or dropped one of `partitions`, or 0 */
};

static struct earlier_load read_load(const struct json_value *instant)
{
    struct earlier_load load = {.version = client_json_uint(instant, "version"),
                                .completed_us = client_json_uint(instant, "completed_us"),
                                .paths =
                                    input_paths_parse(client_json_str(instant, "comment", ""))};

    snprintf(load.label, sizeof load.label, "%s", client_json_str(instant, "label", ""));
    return load;
}

/* Whether the instant is a committed transaction. A savepoint also has a label and a version. */
static bool is_commit(const struct json_value *instant)
{
    return client_json_uint(instant, "txn") != 0 && client_json_uint(instant, "version") != 0;
}

/* ---- The last load ---- */

/* False for an unpartitioned table, and for an instant with too many partitions to list. */
static bool lists_all_partitions(const struct json_value *instant)
{
    const size_t listed = json_value_count(json_value_get(instant, "partitions"));

    return listed > 0 && listed == client_json_uint(instant, "partition_count");
}

static bool note_last_load(void *data, const struct json_value *instant)
{
    struct search *search = data;

    if (!is_commit(instant))
        return false;
    search->last = read_load(instant);
    if (!lists_all_partitions(instant))
        return true;
    JSON_FOR_EACH (partition, json_value_get(instant, "partitions")) {
        const struct slice name = json_value_text(json_value_get(partition, "name"));

        buf_append(&search->partitions, name.data, name.len);
        buf_append(&search->partitions, "", 1);
    }
    TG_CHECK_MEMORY(search->partitions.err == 0);
    return true;
}

static int find_last_load(struct search *search)
{
    char pattern[LABEL_BYTES + 1];

    snprintf(pattern, sizeof pattern, "%s%%", search->destination->label);
    return destination_visit_labels(search->destination, pattern, note_last_load, search);
}

/* Fails unless the server confirms the last load, or else the derived label. */
static int check_loaded(struct search *search)
{
    struct destination asked = *search->destination;

    if (search->last.version != 0)
        asked.label = search->last.label;
    const int err = destination_check_loaded(&asked);
    search->destination->msg = asked.msg;
    return err;
}

/* ---- Rivals ---- */

/* Whether a label is derived from the same first name as `derived`, but from other files or contents. */
static bool is_same_name_with_other_contents(const char *derived, const char *label)
{
    const size_t name_len = strlen(derived) - LABEL_DIGITS;
    const size_t files_at = name_len + LABEL_OPTIONS_DIGITS;

    return strncmp(label, derived, name_len) == 0 &&
           strspn(label + name_len, "0123456789abcdef") == LABEL_DIGITS &&
           memcmp(label + files_at, derived + files_at, LABEL_FILES_DIGITS) != 0;
}

static bool is_rival(const struct search *search, const struct earlier_load *later)
{
    const struct destination *d = search->destination;
    const struct input_paths *ours = search->paths, *theirs = &later->paths;
    const bool has_other_contents = theirs->count > 0 && theirs->contents != ours->contents;
    /* Without a key, no later row hides those of the last load, so a large set is no reason to fail. */
    const bool may_share_a_file =
        input_paths_overlap(ours, theirs) || (d->has_key && (ours->has_more || theirs->has_more));
    /* Paths tell the files of a loop over DAY/rows.csv apart, unless the input has moved. */
    const bool can_compare_paths =
        theirs->count > 0 && input_paths_overlap(ours, &search->last.paths);

    return (has_other_contents && may_share_a_file) ||
           (!can_compare_paths && is_same_name_with_other_contents(d->label, later->label));
}

/* Whether a label is derived from the name of a file, as those of release 0.4.0, which have no paths. */
static bool names_a_file(const char *label)
{
    const char *dash = strrchr(label, '-');

    return dash != NULL && strlen(dash + 1) == LABEL_DIGITS &&
           strspn(dash + 1, "0123456789abcdef") == LABEL_DIGITS &&
           !slice_equal_str(slice_of(label, (size_t)(dash - label)), LABEL_NAME_OF_PIPES);
}

/* Whether the commit wrote rows of unknown origin, as those of a pipe, of --raw and of other clients. */
static bool has_unknown_input(const struct json_value *instant, const struct earlier_load *load)
{
    const char *action = client_json_str(instant, "action", "");
    const bool writes_rows = strcmp(action, "deltacommit") == 0 || strcmp(action, "commit") == 0;

    return writes_rows && load->paths.count == 0 && !names_a_file(load->label);
}

static bool note_rival(void *data, const struct json_value *instant)
{
    struct search *search = data;
    const struct earlier_load load = read_load(instant);

    if (!is_commit(instant) || load.version <= search->last.version)
        return false;
    search->is_rival_unknown = search->destination->has_key && has_unknown_input(instant, &load);
    if (search->is_rival_unknown || is_rival(search, &load))
        search->rival_version = load.version;
    return search->rival_version != 0;
}

static int find_rival(struct search *search)
{
    char filter[FILTER_BYTES];

    snprintf(filter, sizeof filter, "from=%" PRIu64, search->last.completed_us);
    return destination_visit_instants(search->destination, filter, note_rival, search);
}

/* ---- Retries ---- */

static bool wrote_partition(const struct search *search, struct slice name)
{
    const char *names = (const char *)search->partitions.data;

    for (size_t at = 0; at < search->partitions.len; at += strlen(names + at) + 1)
        if (slice_equal_str(name, names + at))
            return true;
    return false;
}

static bool note_replacement(void *data, const struct json_value *instant)
{
    struct search *search = data;
    const struct json_value *partition;
    struct json_iter iter;
    bool may_overlap = search->partitions.len == 0 || !lists_all_partitions(instant);

    for (json_iter_init(&iter, json_value_get(instant, "partitions"));
         !may_overlap && json_iter_element(&iter, &partition);)
        may_overlap = wrote_partition(search, json_value_text(json_value_get(partition, "name")));
    if (may_overlap)
        search->replaced_by = client_json_uint(instant, "version");
    return search->replaced_by != 0;
}

/* Fails if a TRUNCATE, an overwrite or a dropped partition may have removed the rows of the last load.
 * The server says FINISHED then, so that a late retry does not bring rows back. But a user who
 * empties a table and loads the same file has chosen no label, and must not be told "Already loaded". */
static int check_not_replaced(struct search *search)
{
    struct destination *d = search->destination;
    char filter[FILTER_BYTES];

    if (search->last.completed_us == 0)
        return 0;
    snprintf(filter, sizeof filter, "action=replacecommit&from=%" PRIu64,
             search->last.completed_us + 1);
    const int err = destination_visit_instants(d, filter, note_replacement, search);
    if (err != 0 || search->replaced_by == 0)
        return err;
    return tg_fail(&d->msg, TG_REFUSED,
                   "nothing was loaded: this input was loaded before with label %s, but version "
                   "%" PRIu64
                   " of table %s, a truncation, an overwrite or a DELETE, may have removed its "
                   "rows; give a new --label only if the table lacks them",
                   search->last.label, search->replaced_by, d->table);
}

static int check_retry(struct search *search)
{
    struct destination *d = search->destination;
    const struct earlier_load *last = &search->last;
    const bool may_have_expired =
        last->version == 0 || (last->completed_us != 0 && last->completed_us < d->expired_us);
    const bool order_matters = d->has_key && search->paths->count > 1;
    const bool is_order_known = last->paths.count > 0;
    char next_label[LABEL_BYTES];

    snprintf(next_label, sizeof next_label, "%s-%" PRIu64, d->label, last->version);
    if (search->is_rival_unknown)
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: this input was loaded as version %" PRIu64
                       " of table %s, but version %" PRIu64 ", a write from a pipe or another "
                       "client, may have changed its rows; if the table needs this input again, "
                       "give --label %s; a job that shares its table should choose its own labels",
                       last->version, d->table, search->rival_version, next_label);
    if (search->rival_version != 0)
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: this input was loaded as version %" PRIu64
                       " of table %s, but version %" PRIu64 " then loaded other contents, which "
                       "may have come from the same file; if the table needs this input again, "
                       "give --label %s; a job that reuses one path should give each batch its own "
                       "--label",
                       last->version, d->table, search->rival_version, next_label);
    const int err = check_loaded(search);
    if (err != 0)
        return err;
    if (may_have_expired)
        return tg_fail(
            &d->msg, TG_REFUSED,
            "nothing was loaded: this input was loaded before, but the timeline of table "
            "%s no longer shows what has happened since; to load it again, give --label %s",
            d->table, next_label);
    if (order_matters && (!is_order_known || last->paths.contents != search->paths->contents))
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: version %" PRIu64
                       " of table %s has these files %s, and "
                       "for rows with the same key the later file wins; to load them again in this "
                       "order, give --label %s",
                       last->version, d->table,
                       is_order_known ? "in another order" : "in an unknown order", next_label);
    /* The offered label may have been used after the files had changed once more. */
    if (strcmp(last->label, d->label) != 0 && last->paths.contents != search->paths->contents)
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: this input was loaded before, but label %s then loaded "
                       "other contents or another order of files into table %s; if the table needs "
                       "this input again, give --label %s",
                       last->label, d->table, next_label);
    return check_not_replaced(search);
}

int earlier_loads_check_retry(struct destination *d, const struct input_paths *paths)
{
    struct search search = {.destination = d, .paths = paths, .partitions = BUF_INIT};

    TG_CHECK(strlen(d->label) > LABEL_DIGITS);
    int err = find_last_load(&search);
    if (err == 0 && search.last.version != 0)
        err = find_rival(&search);
    if (err == 0)
        err = check_retry(&search);
    buf_close(&search.partitions);
    return err;
}
