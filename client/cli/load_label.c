/* SPDX-License-Identifier: Apache-2.0 */
#include "client/cli/load_label.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/import/derived_label.h"

/* A digest is DIGEST_PREFIX, a hash of the options and the files in any order, ':', and a hash of that
 * order. Digests are stored, so any change to their computation needs another prefix. */
#define DIGEST_PREFIX "files:"

size_t load_label_count_pipes(const struct file_load *job)
{
    size_t count = 0;

    for (size_t i = 0; i < job->count; i++)
        count += input_file_name(&job->uploads[i].file)[0] == '\0';
    return count;
}

/* A load that repeats files gets the position in the list as well, because the plain label is taken. One
 * without files gets a suffix, so that nobody takes it for a load of files that the list lacks. */
static void derive_label(struct file_load *job)
{
    const struct load_known *known = &job->known;
    struct derived_label derived = {0};
    char *label = job->derived_label;

    for (size_t i = 0; i < job->count; i++)
        derived_label_add(&derived, &job->uploads[i].file, job->pipe_id);
    derived_label_print(&derived, (uint32_t)(job->options->identity ^ job->destination.created_us),
                        label);
    if (load_label_count_pipes(job) == job->count)
        snprintf(label + strlen(label), LABEL_BYTES - strlen(label), "-pipe");
    else if (known->repeats && !job->options->overwrites)
        snprintf(label + strlen(label), LABEL_BYTES - strlen(label), "-%" PRIu64,
                 known->is_kept ? known->list.committed + 1u : job->pipe_id);
    job->destination.label = label;
}

static void set_digest(struct file_load *job)
{
    uint64_t sum = job->options->identity;
    uint32_t order = 0;

    for (size_t i = 0; i < job->count; i++) {
        const struct digest *digest = &job->uploads[i].file.digest;

        sum += checksum64(digest, sizeof *digest);
        order = (uint32_t)checksum64_named(&order, sizeof order, digest, sizeof *digest);
    }
    snprintf(job->digest, sizeof job->digest, DIGEST_PREFIX "%016" PRIx64 ":%08" PRIx32, sum,
             order);
    job->destination.digest = job->digest;
}

void load_label_choose(struct file_load *job)
{
    if (job->options->label == NULL)
        derive_label(job);
    else
        set_digest(job);
}

/* Fails if the load that has the user's label had another input. Compares bytes, because only the
 * server can count the rows, and its count depends on --where and --max-filter-ratio. */
static int check_same_size(struct file_load *job, const struct stored_input *earlier)
{
    struct destination *d = &job->destination;
    uint64_t bytes = 0;
    int err;

    if (!earlier->has_size)
        return 0;
    for (size_t i = 0; i < job->count; i++)
        if ((err = upload_add_size(&job->uploads[i], &bytes, &d->msg)) != 0)
            return tg_wrap(&d->msg, err, "could not read \"%s\"", job->uploads[i].file.path);
    if (bytes == earlier->bytes)
        return 0;
    return tg_fail(&d->msg, TG_REFUSED,
                   "nothing was loaded: label %s has stored %" PRIu64 " row%s in table %s.%s from "
                   "an input of %" PRIu64 " bytes, but this input has %" PRIu64
                   "; load the rows that the table lacks with a new --label",
                   d->label, earlier->rows, earlier->rows == 1 ? "" : "s", d->db, d->table,
                   earlier->bytes, bytes);
}

/* Fails if the load that has the user's label had another input, or is from a client whose inputs cannot
 * be compared with files. Sets *is_compared to whether that load has a digest. */
static int check_same_input(struct file_load *job, bool *is_compared)
{
    struct destination *d = &job->destination;
    struct stored_input earlier;
    int err = destination_stored_input(d, &earlier);

    if (err != 0)
        return err;
    *is_compared = earlier.digest[0] != '\0';
    if (*is_compared && strncmp(earlier.digest, DIGEST_PREFIX, strlen(DIGEST_PREFIX)) != 0)
        return tg_fail(
            &d->msg, TG_REFUSED,
            "nothing was loaded: another kind of client, such as the Python package, has "
            "loaded table %s.%s under label %s, and its input cannot be compared with "
            "these files; give a new --label, unless the table already has these rows",
            d->db, d->table, d->label);
    if ((err = check_same_size(job, &earlier)) != 0 || !*is_compared)
        return err;
    const size_t order_at = (size_t)(strrchr(job->digest, ':') - job->digest);
    const bool differs = strncmp(earlier.digest, job->digest, order_at) != 0;
    if (!differs && d->has_key && strcmp(earlier.digest, job->digest) != 0)
        return tg_fail(
            &d->msg, TG_REFUSED,
            "nothing was loaded: label %s has stored these files in table %s.%s in another "
            "order, and for rows with the same key the later file wins; to load them "
            "again in this order, give a new --label",
            d->label, d->db, d->table);
    if (!differs)
        return 0;
    return tg_fail(
        &d->msg, TG_REFUSED,
        "nothing was loaded: label %s has stored an input with other contents or flags in table "
        "%s.%s, and those rows stay; if this input corrects them, remove them, for example with "
        "tidegate revert, and give a new --label; if it only repeats them, do not load it again",
        d->label, d->db, d->table);
}

int load_label_check_retry(struct file_load *job)
{
    struct destination *d = &job->destination;
    bool is_compared = false;
    const int err = check_same_input(job, &is_compared);

    if (err != 0)
        return err;
    if (is_compared)
        printf("Already used: label %s has stored the same input, so nothing was loaded. If its "
               "rows have been removed since, give a new --label.\n",
               d->label);
    else
        printf("Already used: label %s, so nothing was loaded. The inputs could not be compared, "
               "because the label is from a backup, another client, an earlier release or a load "
               "with --raw. If this input differs from that load's, or its rows have been "
               "removed, give a new --label.\n",
               d->label);
    fflush(stdout);
    return 0;
}
