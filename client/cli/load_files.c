/* SPDX-License-Identifier: Apache-2.0 */
/* Examines all files before it changes anything, then loads them in one transaction. */
#include "client/cli/load_files.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/cli/cli_connect.h"
#include "client/cli/load_examine.h"
#include "client/cli/load_known.h"
#include "client/cli/load_label.h"
#include "client/cli/load_notation.h"
#include "client/cli/load_send.h"
#include "client/cli/load_table.h"
#include "client/cli/load_txn.h"
#include "client/import/input_contents.h"
#include "common/base/check.h"
#include "common/base/random.h"
#include "formats/text/input_error.h"

enum { EVOLVE_ATTEMPTS = 16 }; /* each one that fails has lost to another change */

static atomic_bool interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = true;
}

static void catch_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)SA_RESETHAND | SA_RESTART};

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

/* For the error of a CREATE or ALTER: whether the command has found that the files' columns do not fit. The
 * server's refusals have other codes, and may pass. */
static bool blames_columns(int err)
{
    return err == TG_INVALID || err == TG_LIMIT;
}

/* Begins the transaction, after the steps that depend on its label. TG_EXISTS if that has committed. */
static int begin_load(struct file_load *job)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;
    int err = 0;

    d->is_preemptible = !options->two_phase;
    d->cancels_open = options->two_phase || options->label == NULL;
    /* The label is freed first, because a table does not evolve for a label that is in use. */
    if (job->survey.evolution != NULL && (err = destination_free_label(d)) == 0) {
        err = load_table_evolve(job);
        job->is_input_at_fault = blames_columns(err);
    }
    return err != 0 || load_txn_is_one_request(job) ? err : destination_begin(d);
}

/* Returns as load_notation_decide does. */
static int examine_once(struct file_load *job)
{
    int err = 0;

    for (size_t i = 0; err == 0 && i < job->count; i++)
        err = load_examine_file(job, i);
    fflush(stdout);
    if (err == 0)
        err = load_notation_decide(job);
    job->is_input_at_fault = error_blames_input(err) || blames_columns(err);
    return err;
}

/* The types are inferred again if the first pass has found another notation than it assumed. */
static int examine_files(struct file_load *job)
{
    int err = examine_once(job);

    if (err <= 0)
        return err;
    if (job->guess.is_partial)
        return TG_INCOMPLETE; /* the next attempt finds the notation from all values */
    load_table_forget(job);
    return (err = load_table_prepare(job)) != 0 ? err : examine_once(job);
}

static int by_path(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int check_distinct(const char *const *paths, size_t count, struct tg_errmsg *msg)
{
    const char **sorted = tg_must_calloc(count, sizeof *sorted);
    int err = 0;

    memcpy(sorted, paths, count * sizeof *sorted);
    qsort(sorted, count, sizeof *sorted, by_path);
    for (size_t i = 1; err == 0 && i < count; i++)
        if (strcmp(sorted[i - 1], sorted[i]) == 0)
            err = tg_fail(msg, TG_INVALID, "could not load \"%s\": it is named twice", sorted[i]);
    free(sorted);
    return err;
}

int load_files_open(struct file_load *job, const char *const *paths, size_t count)
{
    struct tg_errmsg *msg = &job->destination.msg;

    if (job->uploads != NULL)
        return 0;
    job->uploads = tg_must_calloc(count, sizeof *job->uploads);
    int err = check_distinct(paths, count, msg);
    for (; err == 0 && job->count < count; job->count++) {
        struct input_file *file = &job->uploads[job->count].file;

        if ((err = input_file_open(file, paths[job->count], msg)) != 0 ||
            (err = input_contents_identify(file, msg)) != 0)
            tg_wrap(msg, err, "could not load \"%s\"", paths[job->count]);
    }
    return err;
}

void load_files_close_uploads(struct file_load *job)
{
    for (size_t i = 0; i < job->count; i++)
        upload_close(&job->uploads[i]);
    free(job->uploads);
    job->uploads = NULL;
    parquet_source_close(job->started);
    job->started = NULL;
    job->count = job->parquet.held_bytes = 0;
    job->needs_begin = false;
}

int load_files_fail_without_list(struct file_load *job)
{
    return tg_fail(&job->destination.msg, TG_REFUSED,
                   "nothing was loaded, because tables list their files only from feature level 6; "
                   "finish the upgrade, or load one file with each command, or give a --label");
}

/* Leaves out the known files. A dry run shows what is detected in those too, if the user has named them. */
static int choose_files(struct file_load *job)
{
    if (job->options->dry_run)
        return 0;
    int err = load_known_update(job);

    if (err == 0)
        err = load_known_select(job);
    if (err == 0 && job->known.notes.len > 0 && (err = load_known_commit_notes(job)) == 0)
        err = load_known_select(job);
    job->is_input_at_fault = job->known.is_refused;
    return err;
}

/* Makes the commit depend on the list that the files were compared with. */
static int rely_on_list(struct file_load *job)
{
    const size_t named = job->count - load_label_count_pipes(job);

    if (job->options->label != NULL || named == 0)
        return 0;
    if (job->known.is_kept)
        job->destination.files_end = job->known.list.committed + 1u;
    return job->known.is_kept || job->count == 1 || job->options->overwrites
               ? 0
               : load_files_fail_without_list(job);
}

static int create_table(struct file_load *job)
{
    struct destination *d = &job->destination;
    const int err = load_table_create(job);

    job->is_input_at_fault = blames_columns(err);
    if (err != 0 || job->options->dry_run)
        return err;
    d->table_id = d->ddl.table_id;
    d->has_key = job->options->key != NULL;
    d->has_sequence = d->has_version = false;
    const int update_err = load_known_update(job);
    /* Another command has found the new table first. */
    job->is_overtaken = job->known.list.committed > 0 && job->options->label == NULL;
    return job->is_overtaken ? tg_fail(&d->msg, TG_CONFLICT, "nothing was loaded") : update_err;
}

static void warn_of_unused_checks(const struct load_files_options *options)
{
    if (options->checks.count > 0 || options->shared_keys == SHARED_KEYS_REFUSE)
        fputs("warning: the checks were not run, because nothing was loaded\n", stderr);
}

/* A derived label has committed if another command has just loaded these files, or an earlier release has. */
static int meet_committed_label(struct file_load *job)
{
    if (job->options->label != NULL) {
        const int err = load_label_check_retry(job);

        if (err == 0)
            warn_of_unused_checks(job->options);
        return err;
    }
    job->known.checks_labels = job->is_overtaken = true;
    return tg_fail(&job->destination.msg, TG_REFUSED,
                   "nothing was loaded, because label %s has committed before; if the table lacks "
                   "these rows, add --force",
                   job->destination.label);
}

static int run_job(struct file_load *job, const char *const *paths, size_t count)
{
    const struct load_files_options *options = job->options;

    /* A converter takes as long to start as the first requests and the hash of a large file. */
    if (count == 1 && job->uploads == NULL && !options->in_folder &&
        input_file_is_named_parquet(paths[0]))
        job->started = parquet_source_open_file(paths[0]);
    int err = load_table_prepare(job);

    if (err == 0)
        err = load_files_open(job, paths, count);
    if (err != 0 || (err = choose_files(job)) != 0)
        return err;
    if (job->count == 0) {
        warn_of_unused_checks(options);
        return 0;
    }
    job->is_overtaken = load_guess_drop_abandoned(job);
    if (job->is_overtaken)
        return tg_fail(&job->destination.msg, TG_CONFLICT, "nothing was loaded");
    load_guess_limit_survey(job);
    err = examine_files(job);
    if (err == 0)
        err = load_guess_declare(job);
    if (err == 0)
        load_examine_warn_of_flags(job);
    if (err == 0 && job->columns.inferred)
        err = create_table(job);
    if (err == 0 && job->table_zone[0] != '\0' && !options->quiet)
        printf("Using the table's time zone, %s.\n", job->table_zone);
    fflush(stdout);
    if (err != 0)
        return err;
    if (options->dry_run) {
        err = job->survey.evolution != NULL ? load_table_evolve(job) : 0;
        job->is_input_at_fault = blames_columns(err);
        return err;
    }
    if ((err = rely_on_list(job)) != 0)
        return err;
    load_label_choose(job);
    if ((err = begin_load(job)) != 0)
        return err == TG_EXISTS && !job->guess.is_partial ? meet_committed_label(job) : err;
    catch_signals();
    return load_txn_run(job);
}

/* Forgets the transaction and the statement of an earlier attempt, or of a folder's earlier file. */
static void begin_attempt(struct file_load *job)
{
    struct destination *d = &job->destination;

    d->txn = d->files_end = d->files_mark = 0;
    d->is_aborted = d->was_preempted = false;
    d->ddl = (struct own_ddl){0};
    job->watched_us = 0;
    for (size_t i = 0; i < job->count; i++) {
        json_doc_close(job->uploads[i].response);
        job->uploads[i].response = NULL;
        job->uploads[i].err = 0;
    }
    job->is_input_at_fault = job->has_csv = job->used_encoding = job->has_path_field = false;
}

int load_files_run(struct file_load *job, const char *const *paths, size_t count)
{
    const struct destination *d = &job->destination;

    job->guess.is_wrong = false;
    for (unsigned attempt = 1;; attempt++) {
        begin_attempt(job);
        load_guess_begin(job, count);
        const int err = run_job(job, paths, count);
        const bool is_taken_back = load_guess_end(job, err);
        const bool repeats = job->is_overtaken && attempt < EVOLVE_ATTEMPTS;

        if (interrupted || d->was_preempted || client_is_disconnected(err) ||
            (d->txn != 0 && !d->is_aborted))
            job->is_input_at_fault = false;
        if (err != 0 && !is_taken_back)
            load_table_undo(job);
        load_table_forget(job);
        notation_survey_close(&job->notation);
        job->known.is_fresh = false;
        if (is_taken_back)
            continue;
        if (!repeats)
            return err;
        if (!job->options->quiet)
            printf("The table has changed meanwhile, so the files are examined again.\n");
    }
}

/* Whether the file is new to the list, with its pending entries, and the table is the one of that list. */
static bool select_ahead(struct file_load *job, const char *path)
{
    return load_table_prepare(job) == 0 && job->destination.table_id == job->known.table_id &&
           load_files_open(job, &path, 1) == 0 && load_known_select(job) == 0 && job->count == 1 &&
           job->known.notes.len == 0 && !job->known.repeats;
}

bool load_files_prepare_ahead(struct file_load *job, const char *path, uint64_t mark)
{
    struct destination *d = &job->destination;

    TG_CHECK(job->known.notes.len == 0 && !job->options->evolve);
    begin_attempt(job);
    d->files_end = job->known.list.count + 1u;
    d->files_mark = mark;
    const bool is_ready =
        select_ahead(job, path) && examine_files(job) == 0 && load_txn_is_one_request(job);

    if (is_ready) {
        load_examine_warn_of_flags(job);
        load_label_choose(job);
        load_send_add_headers(job);
    }
    buf_clear(&job->known.notes);
    load_table_forget(job);
    notation_survey_close(&job->notation);
    return is_ready;
}

int load_files_start(struct file_load *job, const struct load_files_options *options)
{
    struct client_options control = options->client;

    *job = (struct file_load){
        .options = options,
        .interrupted = &interrupted,
        .survey = options->survey,
        .pipe_id = random_u64(random_system()),
        .destination = {.db = options->db, .table = options->table, .label = options->label}};
    control.timeout_ms = MIN(control.timeout_ms, LOAD_CONTROL_TIMEOUT_MS);
    control.checks_release = true;
    const int err = client_open(&control, &job->destination.client, &job->destination.msg);
    if (err == 0)
        client_choose_address(job->destination.client);
    return err;
}

void load_files_end(struct file_load *job)
{
    load_files_close_uploads(job);
    known_files_close(&job->known.list);
    file_order_close(&job->known.order);
    buf_close(&job->known.notes);
    small_parquet_close(&job->parquet);
    client_close(job->uploader);
    client_close(job->destination.client);
}

int load_files(const struct load_files_options *options, const char *const *paths, size_t count)
{
    struct file_load job;
    int err = load_files_start(&job, options);

    if (err == 0)
        err = load_files_run(&job, paths, count);
    load_files_end(&job);
    return err == 0 ? CLI_OK : cli_failed(&job.destination.msg);
}
