/* SPDX-License-Identifier: Apache-2.0 */
/* A commit creates vN.metadata.json, which only one writer can do. Any number of tasks may be at work, and
 * any of them may be arbitrarily late, so nothing here relies on being alone.
 *
 * Old metadata files are deleted, so a very late task can create its number a second time. A state
 * therefore counts only once a listing after its read or write has shown it to be the newest. That one is
 * never deleted, so a repeated number never passes.
 *
 * A crash leaves files that no state names. They are garbage after the next commit (iceberg_state.c). */
#include "participant/export/lake_location.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/failpoint.h"
#include "common/base/random.h"
#include "formats/iceberg/iceberg_foreign.h"
#include "formats/iceberg/iceberg_metadata.h"

#define SWEPT "metadata/tidegate-swept.text" /* the last number whose garbage was deleted */

enum {
    STATE_EXPANSION = 13, /* memory per encoded byte; a list of tiny files takes the most */
    /* On S3, or with more objects, listing them all is worth it only once in so many commits. */
    SWEEP_ALWAYS_OBJECTS = 2000,
    SWEEP_COMMITS = 16,
    SWEEP_BATCH = 50000 /* names held at once */
};

static int no_memory(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_NOMEM, "out of memory");
}

static int delete_all(struct lake_location *l, const struct buf *names, struct tg_errmsg *msg)
{
    int err = 0;

    for (size_t at = 0; at < names->len && err == 0; at += ICEBERG_NAME_BYTES)
        err = object_store_delete(l->store, (const char *)names->data + at, msg);
    return err;
}

static int append_name(struct buf *names, const char *name)
{
    char padded[ICEBERG_NAME_BYTES] = "";

    snprintf(padded, sizeof padded, "%s", name);
    buf_append(names, padded, sizeof padded);
    return names->err;
}

void lake_location_close(struct lake_location *l)
{
    (void)delete_all(l, &l->uncommitted, NULL);
    buf_close(&l->uncommitted);
    buf_close(&l->metadata);
    buf_close(&l->needed);
    buf_close(&l->listed);
    buf_close(&l->damaged);
    record_close(iceberg_state_record, &l->state);
    memory_charge_set(&l->charge, 0);
    object_store_close(l->store);
}

/* ---- Loading ---- */

/* 0 if the file is missing or damaged. */
static int get_number(struct lake_location *l, const char *name, uint64_t *number,
                      struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;
    const int err = object_store_get(l->store, name, 32, &text, msg);

    *number = err == 0 && buf_cstr(&text) != NULL ? strtoull(buf_cstr(&text), NULL, 10) : 0;
    buf_close(&text);
    return err == TG_NOT_FOUND || err == TG_TOO_LARGE ? 0 : err;
}

int lake_location_read_hint(struct lake_location *l, uint64_t *number, struct tg_errmsg *msg)
{
    return get_number(l, LAKE_HINT, number, msg);
}

struct search {
    uint64_t newest;
    bool has_foreign;  /* a commit that we cannot read, such as v2.gz.metadata.json */
    bool has_numbered; /* such as 00001-UUID.metadata.json, which a catalog writes beside ours */
};

static int note_metadata(void *data, const char *name)
{
    struct search *search = data;
    const uint64_t number = iceberg_metadata_number(name);

    search->newest = MAX(search->newest, number);
    if (number == 0 && strstr(name, ".metadata.json") != NULL) {
        search->has_numbered = true;
        search->has_foreign |= name[strlen("metadata/")] == 'v';
    }
    return 0;
}

static int foreign(const struct lake_location *l, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_CONFLICT,
                   "another program has written the Iceberg table at \"%s\"; export to a location "
                   "that nothing else writes",
                   object_store_url(l->store));
}

static int unreadable(const struct lake_location *l, const char *name, struct tg_errmsg *msg)
{
    return tg_fail(
        msg, TG_CORRUPT,
        "\"%s/%s\" is missing or damaged; if the export does not repair that, restore the file",
        object_store_url(l->store), name);
}

static int find_newest(struct lake_location *l, uint64_t known, uint64_t *number,
                       struct tg_errmsg *msg)
{
    struct search search = {0};
    int err = object_store_list(l->store, known > 0 ? "metadata/v" : "metadata/", note_metadata,
                                &search, msg);

    *number = search.newest;
    if (err == 0 && (search.has_foreign || (search.has_numbered && search.newest == 0)))
        return foreign(l, msg);
    return err;
}

static int get_metadata(struct lake_location *l, uint64_t number, struct buf *json,
                        struct iceberg_properties *properties, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_metadata_name(number, name);
    int err = object_store_get(l->store, name, ICEBERG_METADATA_BYTES_MAX, json, msg);
    if (err == 0 && (err = iceberg_read_properties(buf_slice(json), properties)) != 0)
        return err == TG_NOMEM     ? no_memory(msg)
               : err == TG_CORRUPT ? unreadable(l, name, msg)
                                   : foreign(l, msg);
    return err;
}

int lake_location_read_metadata(struct lake_location *l, uint64_t *number, struct buf *json,
                                struct tg_errmsg *msg)
{
    struct iceberg_properties unused;
    uint64_t newest;
    int err = get_metadata(l, *number, json, &unused, msg);

    if (err != TG_NOT_FOUND || (err = find_newest(l, *number, &newest, msg)) != 0)
        return err;
    *number = MAX(*number, newest);
    return get_metadata(l, *number, json, &unused, msg);
}

int lake_location_charge(struct memory_charge *charge, size_t bytes, struct tg_errmsg *msg)
{
    return memory_charge_set(charge, STATE_EXPANSION * bytes) ? 0 : no_memory(msg);
}

int lake_location_vanished(const struct lake_location *l, const char *name, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_STALE,
                   "\"%s/%s\" is listed, but was not found; if that lasts, check the storage",
                   object_store_url(l->store), name);
}

bool lake_location_is_damaged(const struct lake_location *l, const char *name)
{
    for (size_t at = 0; at < l->damaged.len; at += ICEBERG_NAME_BYTES)
        if (strcmp((const char *)l->damaged.data + at, name) == 0)
            return true;
    return false;
}

int lake_location_damaged(struct lake_location *l, struct iceberg_object object,
                          enum iceberg_kind kind, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_object_name(object, kind, name);
    if (lake_location_is_damaged(l, name))
        return unreadable(l, name, msg);
    return append_name(&l->damaged, name) != 0 ? no_memory(msg) : unreadable(l, name, msg);
}

int lake_location_get_private(struct lake_location *l, struct iceberg_object object,
                              enum iceberg_kind kind, size_t max, struct buf *bytes,
                              struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_object_name(object, kind, name);
    const int err = object_store_get(l->store, name, max + sizeof(uint64_t), bytes, msg);
    if (err != 0 && err != TG_TOO_LARGE)
        return err;
    if (err != 0 || bytes->len < sizeof(uint64_t))
        return lake_location_damaged(l, object, kind, msg);
    bytes->len -= sizeof(uint64_t);
    return load_u64le(bytes->data + bytes->len) ==
                   checksum64_named(name, strlen(name), bytes->data, bytes->len)
               ? 0
               : lake_location_damaged(l, object, kind, msg);
}

static int read_state_file(struct lake_location *l, struct iceberg_object object,
                           enum iceberg_kind kind, struct buf *bytes, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    record_close(iceberg_state_record, &l->state);
    iceberg_object_name(object, kind, name);
    int err = object_store_get(l->store, name, ICEBERG_STATE_BYTES_MAX, bytes, msg);
    if (err == TG_NOT_FOUND)
        return unreadable(l, name, msg);
    if (err != 0 || (err = lake_location_charge(&l->charge, bytes->len, msg)) != 0)
        return err;
    err = iceberg_state_decode(buf_slice(bytes), &l->state);
    if (err == TG_CORRUPT || (err == 0 && memcmp(&l->state.self, &object, sizeof object) != 0))
        return lake_location_damaged(l, object, kind, msg);
    return err == 0 ? 0
                    : tg_fail(msg, err, "could not read \"%s/%s\": %s", object_store_url(l->store),
                              name, tg_strerror(err));
}

int lake_location_read_state(struct lake_location *l, struct iceberg_object object,
                             struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;
    int err = read_state_file(l, object, ICEBERG_HIDDEN_STATE, &bytes, msg);

    if (err == TG_CORRUPT)
        err = read_state_file(l, object, ICEBERG_STATE, &bytes, msg);
    l->used_percent = iceberg_used_percent(&l->state, bytes.len);
    buf_close(&bytes);
    return err;
}

static int lacks_metadata(const struct lake_location *l, uint64_t number, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_metadata_name(number, name);
    return unreadable(l, name, msg);
}

/* Sets the number of the state whose id is given. */
static int find_state_number(void *data, const char *name)
{
    struct iceberg_object *wanted = data, object;
    enum iceberg_kind kind;

    if (iceberg_object_parse(name, &object, &kind) && object.id == wanted->id &&
        object.number < wanted->number)
        *wanted = object;
    return 0;
}

static int read_commit(struct lake_location *l, uint64_t number, struct tg_errmsg *msg)
{
    struct iceberg_properties properties = {0};
    int err = get_metadata(l, number, &l->metadata, &properties, msg);
    struct iceberg_object state = {number, properties.state_id};
    char name[ICEBERG_NAME_BYTES];

    iceberg_metadata_name(number, name);
    l->gc_enabled = properties.gc_enabled;
    l->first_foreign = 0;
    if (err != 0)
        return err == TG_NOT_FOUND ? lake_location_vanished(l, name, msg) : err;
    /* A program that commits to the table copies the id of our last state. */
    if (properties.commit != number) {
        err = object_store_list(l->store, "metadata/", find_state_number, &state, msg);
        l->first_foreign = MIN(state.number + 1, number);
    }
    if (err == 0 && (err = lake_location_read_state(l, state, msg)) == 0)
        l->state.self.number = number;
    return err;
}

int lake_location_check_owner(const struct lake_location *l, const char *cluster, table_id table,
                              struct tg_errmsg *msg)
{
    const char *url = object_store_url(l->store);

    if (strcmp(l->state.cluster, cluster) == 0 && l->state.table == table &&
        strcmp(l->state.location, url) == 0)
        return 0;
    return tg_fail(
        msg, TG_CONFLICT,
        "\"%s\" has the export of another table, cluster or location; choose an empty location",
        url);
}

int lake_location_check_newest(struct lake_location *l, uint64_t number, struct tg_errmsg *msg)
{
    uint64_t newest;
    const int err = find_newest(l, number, &newest, msg);

    return err != 0 || newest <= number
               ? err
               : tg_fail(msg, TG_STALE, "another task is writing to \"%s\"",
                         object_store_url(l->store));
}

int lake_location_load(struct lake_location *l, uint64_t known, struct tg_errmsg *msg)
{
    uint64_t hint, number;
    int err = lake_location_read_hint(l, &hint, msg);

    record_close(iceberg_state_record, &l->state);
    if (err != 0 || (err = find_newest(l, known, &number, msg)) != 0)
        return err;
    if (number < MAX(known, hint))
        return lacks_metadata(l, MAX(known, hint), msg);
    if (number == 0 || ((err = read_commit(l, number, msg)) != 0 && err != TG_CORRUPT))
        return err;
    /* The file may have been deleted and created again since the first listing. */
    const int why = lake_location_check_newest(l, number, msg);
    return why != 0 ? why : err;
}

/* ---- Committing ---- */

void lake_location_retire_manifest(struct lake_location *l, struct iceberg_partition *p)
{
    if (p->manifest.number != 0)
        *ICEBERG_APPEND(l->state.retired, l->state.retired_count) =
            (struct iceberg_retired){.object = p->manifest,
                                     .until = lake_next_number(l),
                                     .has_delete_manifest = p->delete_manifest_bytes > 0};
    p->manifest = (struct iceberg_object){0};
}

struct iceberg_object lake_location_name(const struct lake_location *l)
{
    return (struct iceberg_object){lake_next_number(l), random_u64(random_system())};
}

int lake_location_add(struct lake_location *l, struct iceberg_object object, enum iceberg_kind kind,
                      struct buf *bytes, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    /* Closing deletes it, so no committed state may have it. Only the state is added after its number is set. */
    const bool is_state = kind == ICEBERG_STATE || kind == ICEBERG_HIDDEN_STATE;
    TG_CHECK(object.number == (is_state ? l->state.self.number : lake_next_number(l)));
    iceberg_object_name(object, kind, name);
    if (bytes->err != 0 || append_name(&l->uncommitted, name) != 0)
        return no_memory(msg);
    return object_store_start_add(l->store, name, bytes, msg);
}

int lake_location_add_private(struct lake_location *l, struct iceberg_object object,
                              enum iceberg_kind kind, struct buf *bytes, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES], scratch[ICEBERG_NAME_BYTES];

    iceberg_object_name(object, kind, name);
    buf_append_u64le(bytes, checksum64_named(name, strlen(name), bytes->data, bytes->len));
    if (kind != ICEBERG_CHECKPOINT || bytes->err != 0)
        return lake_location_add(l, object, kind, bytes, msg);
    const int err = object_store_flush(l->store, msg);
    if (err != 0)
        return err;
    /* From here on another task may commit the files, whatever the response. */
    buf_clear(&l->uncommitted);
    iceberg_object_name(lake_location_name(l), ICEBERG_SCRATCH, scratch);
    return object_store_replace(l->store, name, scratch, buf_slice(bytes), msg);
}

/* A temporary file has the state's number, so that it is garbage if a crash leaves it. */
static void name_scratch(const struct lake_location *l, char name[ICEBERG_NAME_BYTES])
{
    iceberg_object_name((struct iceberg_object){l->state.self.number, random_u64(random_system())},
                        ICEBERG_SCRATCH, name);
}

static int create_metadata(struct lake_location *l, struct slice json, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES], scratch[ICEBERG_NAME_BYTES];

    FAILPOINT("export.written");
    iceberg_metadata_name(l->state.self.number, name);
    name_scratch(l, scratch);
    /* From here on the table may have the files, whatever the response. */
    buf_clear(&l->uncommitted);
    const int err = object_store_create(l->store, name, scratch, json, msg);
    return err != 0 ? err : FAILPOINT_ERROR("export.committed", TG_UNREACHABLE);
}

int lake_location_restore_metadata(struct lake_location *l, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES], scratch[ICEBERG_NAME_BYTES];
    struct iceberg_properties unused;
    struct buf json = BUF_INIT;
    int err = get_metadata(l, l->state.self.number, &json, &unused, msg);

    iceberg_metadata_name(l->state.self.number, name);
    name_scratch(l, scratch);
    buf_clear(&json);
    iceberg_write_metadata(&l->state, &json);
    if (json.err != 0)
        err = no_memory(msg);
    else if (err == TG_CORRUPT)
        err = object_store_replace(l->store, name, scratch, buf_slice(&json), msg);
    else if (err == TG_NOT_FOUND)
        err = object_store_create(l->store, name, scratch, buf_slice(&json), msg);
    buf_close(&json);
    return err == TG_CONFLICT ? 0 : err;
}

static int add_copy(struct lake_location *l, enum iceberg_kind kind, const struct buf *state,
                    struct tg_errmsg *msg)
{
    struct buf copy = {.err = state->err};

    buf_append(&copy, state->data, state->len);
    const int err = lake_location_add(l, l->state.self, kind, &copy, msg);
    buf_close(&copy);
    return err;
}

static int add_state(struct lake_location *l, const struct buf *bytes, struct tg_errmsg *msg)
{
    const int err = add_copy(l, ICEBERG_HIDDEN_STATE, bytes, msg);

    return err == 0 && l->copies_state ? add_copy(l, ICEBERG_STATE, bytes, msg) : err;
}

/* Fails if a folder no longer has the previous commit. It may have been unmounted during the round,
 * and a commit would make the bare mount point look like a damaged table. */
static int check_mounted(struct lake_location *l, uint64_t previous, struct tg_errmsg *msg)
{
    uint64_t newest;

    if (!object_store_is_folder(l->store) || previous == 0 || l->is_restarted)
        return 0;
    const int err = find_newest(l, previous, &newest, msg);
    return err != 0 || newest >= previous ? err : lacks_metadata(l, previous, msg);
}

/* Replaces l->metadata with that of the state. Damaged metadata has nothing to inherit. */
static void write_metadata(struct lake_location *l)
{
    struct json_doc *previous = NULL;
    const int err = l->metadata.len > 0
                        ? json_doc_parse(l->metadata.data, l->metadata.len, NULL, &previous, NULL)
                        : TG_NOT_FOUND;

    buf_clear(&l->metadata);
    iceberg_foreign_merge(&l->state, err == 0 ? json_doc_root(previous) : NULL, &l->metadata);
    if (err == TG_NOMEM)
        l->metadata.err = err;
    json_doc_close(previous);
    l->first_foreign = 0;
    l->needs_commit = false;
}

int lake_location_commit(struct lake_location *l, bool *won, struct tg_errmsg *msg)
{
    const struct iceberg_object self = lake_location_name(l);
    const version_t version = l->state.current.version;
    struct buf bytes = BUF_INIT;
    uint64_t newest = 0;

    l->state.self = self;
    int err = iceberg_state_encode(&l->state, &bytes);
    l->used_percent = iceberg_used_percent(&l->state, bytes.len);
    if (err != TG_TOO_LARGE)
        err = add_state(l, &bytes, msg);
    write_metadata(l);
    if (err == TG_TOO_LARGE || l->metadata.len > ICEBERG_METADATA_BYTES_MAX)
        err = tg_fail(msg, TG_TOO_LARGE,
                      "the Iceberg table at \"%s\" would have too many files or snapshots; raise "
                      "file_rows, or give up old snapshots: lower keep_seconds, or drop savepoints",
                      object_store_url(l->store));
    if (err == 0)
        err = object_store_flush(l->store, msg);
    if (err == 0 && (err = check_mounted(l, self.number - 1, msg)) == 0)
        err = l->metadata.err != 0 ? no_memory(msg)
                                   : create_metadata(l, buf_slice(&l->metadata), msg);
    buf_close(&bytes);
    if (err == 0)
        err = find_newest(l, self.number, &newest, msg);
    else if (err == TG_CONFLICT)
        err = 0;
    if (err == 0 && newest != self.number)
        err = lake_location_load(l, self.number - 1, msg);
    /* The server may return any state under our name, and the winner goes on from its version. */
    *won = memcmp(&l->state.self, &self, sizeof self) == 0 && l->state.current.version == version;
    l->is_restarted = false;
    if (*won)
        l->gc_enabled = false;
    return err;
}

/* ---- Tidying ---- */

static int put_number(struct lake_location *l, const char *name, struct tg_errmsg *msg)
{
    char text[24], scratch[ICEBERG_NAME_BYTES];

    snprintf(text, sizeof text, "%" PRIu64, l->state.self.number);
    name_scratch(l, scratch);
    return object_store_replace(l->store, name, scratch, slice_str(text), msg);
}

struct sweep {
    const struct iceberg_state *state;
    struct slice live;
    uint16_t *listed; /* see struct lake_location */
    bool may_delete;
    bool has_data;      /* any file in that folder */
    bool has_marker;    /* LAKE_KEPT_MARKER */
    char *foreign_file; /* see struct lake_location */
    struct buf garbage;
    uint64_t found; /* garbage files in the last listing, of which `garbage` has the first batch */
};

static void set_listed(struct sweep *s, const char *name, bool is_intact)
{
    struct iceberg_object object;
    enum iceberg_kind kind;

    _Static_assert(ICEBERG_SCRATCH < 16, "each kind has a bit");
    if (!iceberg_object_parse(name, &object, &kind))
        return;
    const size_t at = iceberg_index_find(s->live, object);
    if (at != SIZE_MAX)
        s->listed[at] =
            (uint16_t)(is_intact ? s->listed[at] | 1 << kind : s->listed[at] & ~(1 << kind));
}

/* Whether another program has written the file, and may have stored values of rows in it. Among the
 * metadata, only manifests have values, as bounds. A name that ends with a slash marks a folder on S3. */
static bool may_have_foreign_values(const char *name)
{
    const char *extension = strrchr(name, '.');
    const bool is_data = strncmp(name, "data/", strlen("data/")) == 0 &&
                         name[strlen(name) - 1] != '/' && strcmp(name, LAKE_KEPT_MARKER) != 0;
    const bool is_manifest = extension != NULL && strcmp(extension, ".avro") == 0;
    struct iceberg_object object;
    enum iceberg_kind kind;

    return (is_data || is_manifest) && !iceberg_object_parse(name, &object, &kind);
}

static int note_garbage(void *data, const char *name)
{
    struct sweep *s = data;

    set_listed(s, name, true);
    s->has_data |= strncmp(name, "data/", strlen("data/")) == 0;
    s->has_marker |= strcmp(name, LAKE_KEPT_MARKER) == 0;
    if (s->foreign_file[0] == '\0' && may_have_foreign_values(name))
        snprintf(s->foreign_file, ICEBERG_NAME_BYTES, "%s", name);
    if (!s->may_delete || !iceberg_is_garbage(s->state, s->live, name))
        return 0;
    TG_CHECK(iceberg_metadata_number(name) < s->state->self.number); /* the newest commit stays */
    return s->found++ < SWEEP_BATCH && append_name(&s->garbage, name) != 0 ? TG_NOMEM : 0;
}

static int sweep_folder(struct lake_location *l, struct sweep *s, const char *folder,
                        struct tg_errmsg *msg)
{
    uint64_t before = UINT64_MAX;
    int err = 0;

    for (bool more = true; more && err == 0;) {
        buf_clear(&s->garbage);
        s->found = 0;
        err = object_store_list(l->store, folder, note_garbage, s, msg);
        /* If deleting does not shorten the listing, the rest is left to the next sweep. */
        more = s->found > SWEEP_BATCH && s->found + SWEEP_BATCH / 2 <= before;
        before = s->found;
        if (err == 0)
            err = delete_all(l, &s->garbage, msg);
    }
    return err;
}

/* Writes LAKE_KEPT_MARKER if the state keeps a partition. After a loss of the metadata, the data
 * files of commit 1 would otherwise look like those of a first round that has crashed. */
static int mark_kept(struct lake_location *l, struct tg_errmsg *msg)
{
    for (uint32_t i = 0; i < l->state.current.partition_count; i++)
        if (l->state.current.partitions[i].kept) {
            const int err = object_store_add(l->store, LAKE_KEPT_MARKER, slice_str(""), msg);

            return err == TG_CONFLICT ? 0 : err; /* another task was first */
        }
    return 0;
}

/* Deletes the garbage, and records which of the objects of l->needed the location has. Rounds
 * seldom read what they wrote, so the job would otherwise extend a table that nobody can read. */
static int sweep(struct lake_location *l, bool may_delete, struct tg_errmsg *msg)
{
    const size_t bytes = l->needed.len / sizeof(struct iceberg_object) * sizeof(uint16_t);
    struct sweep s = {.state = &l->state,
                      .live = buf_slice(&l->needed),
                      .listed = (void *)buf_extend(&l->listed, bytes),
                      .may_delete = may_delete,
                      .foreign_file = l->foreign_file};

    if (s.listed == NULL)
        return no_memory(msg);
    memset(s.listed, 0, bytes);
    l->foreign_file[0] = '\0';
    int err = sweep_folder(l, &s, "data/", msg);
    if (err == 0)
        err = sweep_folder(l, &s, "metadata/", msg);
    if (err == 0 && may_delete && s.has_data && !s.has_marker)
        err = mark_kept(l, msg);
    for (size_t at = 0; at < l->damaged.len; at += ICEBERG_NAME_BYTES)
        set_listed(&s, (const char *)l->damaged.data + at, false);
    if (err != 0)
        buf_clear(&l->listed);
    buf_close(&s.garbage);
    return err;
}

int lake_location_tidy(struct lake_location *l, bool thorough, struct tg_errmsg *msg)
{
    const uint64_t number = l->state.self.number;
    uint64_t hint, swept = 0;

    TG_CHECK(number > 0 && !l->is_restarted && l->uncommitted.len == 0);
    buf_clear(&l->listed);
    if (iceberg_index_objects(&l->state, &l->needed) != 0)
        return no_memory(msg);
    if (l->may_lead_catalog || l->first_foreign != 0)
        return sweep(l, false, msg);
    int err = lake_location_read_hint(l, &hint, msg);
    l->owes_sweep = true;
    /* If the later commits were lost, ours may repeat a number, and lack files that they need. */
    if (err != 0 || hint > number)
        return err;
    if (hint < number && !l->omits_hint)
        err = put_number(l, LAKE_HINT, msg);
    FAILPOINT("export.hinted");
    if (err == 0)
        err = get_number(l, SWEPT, &swept, msg);
    const bool is_cheap = object_store_is_folder(l->store) &&
                          l->needed.len <= SWEEP_ALWAYS_OBJECTS * sizeof(struct iceberg_object);
    const bool is_recent = swept != 0 && swept <= number && number - swept < SWEEP_COMMITS;

    l->owes_sweep = is_recent && !is_cheap && !thorough;
    if (err == 0 && !l->owes_sweep && (err = sweep(l, true, msg)) == 0 && swept != number)
        err = put_number(l, SWEPT, msg);
    return err;
}

int lake_location_list(struct lake_location *l, struct tg_errmsg *msg)
{
    buf_clear(&l->listed);
    return iceberg_index_objects(&l->state, &l->needed) != 0 ? no_memory(msg)
                                                             : sweep(l, false, msg);
}

int lake_location_request_sweep(struct lake_location *l, struct tg_errmsg *msg)
{
    return object_store_delete(l->store, SWEPT, msg);
}

bool lake_location_lacks(const struct lake_location *l, struct iceberg_object object,
                         enum iceberg_kind kind)
{
    if (l->listed.len == 0)
        return false;
    const uint16_t *listed = (const void *)l->listed.data;
    const size_t at = iceberg_index_find(buf_slice(&l->needed), object);

    return at != SIZE_MAX && (listed[at] & 1 << kind) == 0;
}

bool lake_location_lacks_state(const struct lake_location *l)
{
    return lake_location_lacks(l, l->state.self, ICEBERG_HIDDEN_STATE) ||
           (l->copies_state && lake_location_lacks(l, l->state.self, ICEBERG_STATE));
}
