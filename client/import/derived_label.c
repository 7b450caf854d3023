/* SPDX-License-Identifier: Apache-2.0 */
/* A label is NAME-OPTIONS FILES without the space. NAME is the first of the files' names. FILES is a hash of
 * their names and contents, in any order, because the order of a shell pattern depends on the locale.
 * Labels are stored, so a change to their computation would load the files of an earlier release twice. */
#include "client/import/derived_label.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/proto/txn_2pc_response.h"

#define PIPE_NAME "load"

enum { OPTIONS_DIGITS = 8, FILES_DIGITS = 16, DIGITS = OPTIONS_DIGITS + FILES_DIGITS };

void derived_label_add(struct derived_label *label, const struct input_file *file, uint64_t pipe_id)
{
    const char *name = input_file_name(file);

    label->files += name[0] != '\0'
                        ? checksum64_named(name, strlen(name), &file->digest, sizeof file->digest)
                        : pipe_id;
    if (label->first_name == NULL || strcmp(name, label->first_name) < 0)
        label->first_name = name;
}

void derived_label_print(const struct derived_label *label, uint32_t options,
                         char text[LABEL_BYTES])
{
    snprintf(text, LABEL_BYTES, "%.64s-%0*" PRIx32 "%0*" PRIx64,
             label->first_name[0] != '\0' ? label->first_name : PIPE_NAME, OPTIONS_DIGITS, options,
             FILES_DIGITS, label->files);
    for (char *c = text; *c != '\0'; c++)
        if (!txn_label_is_plain((char[]){*c, '\0'}))
            *c = '_';
}

/* What the timeline says about the newest commit whose label is derived from the same name. */
struct last_load {
    const char *label; /* of the file */
    size_t name_len;   /* with the dash */
    uint64_t completed_us;
    bool has_other_contents, is_undone, is_replaced;
};

static bool note_last_load(void *data, const struct json_value *instant)
{
    struct last_load *last = data;
    const char *label = client_json_str(instant, "label", "");
    const size_t files_at = last->name_len + OPTIONS_DIGITS;

    if (client_json_uint(instant, "txn") == 0 || client_json_uint(instant, "version") == 0 ||
        strlen(label) < last->name_len + DIGITS ||
        strspn(label + last->name_len, "0123456789abcdef") != DIGITS)
        return false;
    if (memcmp(label + files_at, last->label + files_at, FILES_DIGITS) != 0) {
        last->has_other_contents = true;
        return false;
    }
    last->completed_us = client_json_uint(instant, "completed_us");
    last->is_undone = json_value_get(instant, "undone") != NULL;
    return true;
}

static bool note_replacement(void *data, const struct json_value *instant)
{
    struct last_load *last = data;

    last->is_replaced = json_value_get(instant, "undone") == NULL;
    return last->is_replaced;
}

/* A file of a set has only an empty transaction under its label, which is in no table's timeline. */
static int find_last_load(struct destination *d, struct last_load *last)
{
    char text[LABEL_BYTES + 1];

    snprintf(text, sizeof text, "%.*s%%", (int)last->name_len, last->label);
    const int err = destination_visit_labels(d, text, note_last_load, last);
    if (err != 0 || last->completed_us == 0)
        return err;
    snprintf(text, sizeof text, "action=replacecommit&from=%" PRIu64, last->completed_us + 1);
    return destination_visit_instants(d, text, note_replacement, last);
}

int derived_label_find(struct destination *destination, const struct input_file *file,
                       uint32_t options, enum file_state *state)
{
    struct destination d = *destination;
    struct derived_label derived = {0};
    char label[LABEL_BYTES];

    derived_label_add(&derived, file, 0);
    derived_label_print(&derived, options, label);
    d.label = label;
    struct last_load last = {.label = label, .name_len = strlen(label) - DIGITS};
    int err = destination_check_uncommitted(&d);

    if (err == TG_EXISTS)
        err = find_last_load(&d, &last);
    else if (err == 0)
        err = TG_NOT_FOUND;
    destination->msg = d.msg;
    *state = last.is_undone ? FILE_REVERTED : last.is_replaced ? FILE_REMOVED : FILE_IMPORTED;
    return err == 0 && d.has_key && last.has_other_contents && last.completed_us != 0 ? TG_CONFLICT
                                                                                      : err;
}

struct completion_search {
    uint64_t completed_us; /* 0 until the version is visible */
    bool is_found;
};

static bool note_completion(void *data, const struct json_value *instant)
{
    struct completion_search *search = data;

    search->completed_us = client_json_uint(instant, "completed_us");
    search->is_found = true;
    return true;
}

static int find_completion(struct destination *d, uint64_t version,
                           struct completion_search *search)
{
    char filter[32];

    snprintf(filter, sizeof filter, "version=%" PRIu64, version);
    return destination_visit_instants(d, filter, note_completion, search);
}

struct unlisted_search {
    const struct known_files *list;
    uint64_t last;
    bool is_found;
};

/* A label that begins with PIPE_NAME counts too, because files may have come with the pipe. */
static bool note_unlisted_load(void *data, const struct json_value *instant)
{
    struct unlisted_search *search = data;
    const uint64_t version = client_json_uint(instant, "version");
    const char *dash = strrchr(client_json_str(instant, "label", ""), '-');

    search->is_found = version != 0 && version <= search->last && dash != NULL &&
                       strspn(dash + 1, "0123456789abcdef") == DIGITS &&
                       !known_files_has_version(search->list, version);
    return search->is_found;
}

int derived_label_find_unlisted(struct destination *destination, const struct known_files *list,
                                struct version_span gaps, bool *is_found)
{
    struct unlisted_search search = {.list = list, .last = gaps.last};
    struct completion_search first = {0}, last = {0};
    char filter[128];
    int err = gaps.last != 0 ? find_completion(destination, gaps.last, &last) : 0;

    *is_found = false;
    /* If that version has left the timeline, so have the earlier ones. */
    if (err != 0 || !last.is_found)
        return err;
    if (gaps.first > 1 && (err = find_completion(destination, gaps.first, &first)) != 0)
        return err;
    const size_t len = (size_t)snprintf(filter, sizeof filter, "label=%%25-%.*s", DIGITS,
                                        "________________________");
    /* An instant that is not complete yet counts by its earlier time of request. */
    if (last.completed_us != 0)
        snprintf(filter + len, sizeof filter - len, "&from=%" PRIu64 "&to=%" PRIu64,
                 first.completed_us, last.completed_us);
    err = destination_visit_instants(destination, filter, note_unlisted_load, &search);
    *is_found = search.is_found;
    return err;
}
