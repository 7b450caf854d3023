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
#include "formats/iceberg/iceberg_metadata.h"

#define SWEPT "metadata/tidegate-swept.text" /* the last number whose garbage was deleted */

enum {
    STATE_EXPANSION = 12, /* memory per encoded byte; a list of tiny files takes the most */
    /* With more objects, listing them all is worth it only once in so many commits. */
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
    record_close(iceberg_state_record, &l->state);
    memory_charge_set(&l->charge, 0);
    object_store_close(l->store);
}

/* ---- Loading ---- */

struct search {
    uint64_t newest;
    bool has_foreign;
    bool has_numbered; /* such as 00001-UUID.metadata.json, which a catalog writes beside ours */
};

static int note_metadata(void *data, const char *name)
{
    struct search *search = data;
    const uint64_t number = iceberg_metadata_number(name);

    search->newest = MAX(search->newest, number);
    if (number == 0 && strstr(name, ".metadata.json") != NULL) {
        search->has_numbered = true;
        search->has_foreign |= strspn(name + strlen("metadata/"), "0123456789") == 0;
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

static int find_newest(struct lake_location *l, uint64_t known, uint64_t *number,
                       struct tg_errmsg *msg)
{
    struct search search = {0};
    int err = object_store_list(l->store, known > 0 ? "metadata/v" : "metadata/", note_metadata,
                                &search, msg);

    *number = search.newest;
    if (err == 0 && (search.has_foreign || (search.has_numbered && search.newest == 0)))
        return foreign(l, msg);
    if (err == 0 && search.newest < known)
        return tg_fail(
            msg, TG_CONFLICT,
            "\"%s\" lacks metadata/v%" PRIu64 ".metadata.json, which was written earlier; "
            "if it is a folder, all participants must share it, and otherwise create the "
            "export again",
            object_store_url(l->store), known);
    return err;
}

static int get_metadata(struct lake_location *l, uint64_t number, struct buf *json,
                        struct iceberg_properties *properties, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_metadata_name(number, name);
    int err = object_store_get(l->store, name, ICEBERG_METADATA_BYTES_MAX, json, msg);
    if (err == 0 && (err = iceberg_read_properties(buf_slice(json), properties)) != 0)
        return err == TG_NOMEM ? no_memory(msg) : foreign(l, msg);
    return err;
}

int lake_location_read_metadata(struct lake_location *l, uint64_t *number, struct buf *json,
                                struct tg_errmsg *msg)
{
    struct iceberg_properties unused;
    int err = get_metadata(l, *number, json, &unused, msg);

    if (err == TG_NOT_FOUND && (err = find_newest(l, *number, number, msg)) == 0)
        err = get_metadata(l, *number, json, &unused, msg);
    return err;
}

int lake_location_charge(struct memory_charge *charge, size_t bytes, struct tg_errmsg *msg)
{
    return memory_charge_set(charge, STATE_EXPANSION * bytes) ? 0 : no_memory(msg);
}

int lake_location_damaged(const struct lake_location *l, struct iceberg_object object,
                          enum iceberg_kind kind, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_object_name(object, kind, name);
    return tg_fail(msg, TG_CORRUPT,
                   "\"%s/%s\" has changed since it was exported; restore the file, or export to a "
                   "new location, which will lack dropped partitions",
                   object_store_url(l->store), name);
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

static int read_state(struct lake_location *l, uint64_t number, struct buf *bytes,
                      struct tg_errmsg *msg)
{
    struct iceberg_properties properties = {0};
    char name[ICEBERG_NAME_BYTES];
    int err = get_metadata(l, number, bytes, &properties, msg);
    const struct iceberg_object object = {number, properties.state_id};

    l->gc_enabled = properties.gc_enabled;
    iceberg_object_name(object, ICEBERG_STATE, name);
    if (err == 0)
        err = object_store_get(l->store, name, ICEBERG_STATE_BYTES_MAX, bytes, msg);
    if (err != 0 || (err = lake_location_charge(&l->charge, bytes->len, msg)) != 0)
        return err;
    err = iceberg_state_decode(buf_slice(bytes), &l->state);
    if (err == 0 && memcmp(&l->state.self, &object, sizeof object) != 0)
        err = TG_CORRUPT;
    if (err == 0)
        return 0;
    return tg_fail(
        msg, err, "could not read \"%s/%s\": %s%s", object_store_url(l->store), name,
        tg_strerror(err),
        err == TG_CORRUPT
            ? "; restore the file, or export to a new location, which will lack dropped partitions"
            : "");
}

int lake_location_check_newest(struct lake_location *l, uint64_t number, struct tg_errmsg *msg)
{
    uint64_t newest;
    const int err = find_newest(l, number, &newest, msg);

    return err != 0 || newest == number
               ? err
               : tg_fail(msg, TG_STALE, "another task is writing to \"%s\"",
                         object_store_url(l->store));
}

int lake_location_load(struct lake_location *l, uint64_t known, struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;
    uint64_t number;
    int err = find_newest(l, known, &number, msg);

    record_close(iceberg_state_record, &l->state);
    if (err != 0 || number == 0)
        return err;
    err = read_state(l, number, &bytes, msg);
    l->used_percent = iceberg_used_percent(&l->state, bytes.len);
    buf_close(&bytes);
    const bool is_missing = err == TG_NOT_FOUND;
    /* The file may have been deleted and created again since the first listing. */
    if ((err != 0 && !is_missing) || (err = lake_location_check_newest(l, number, msg)) != 0)
        return err;
    /* A program that commits to the table copies the id of the state, whose name has our number. */
    return is_missing ? foreign(l, msg) : 0;
}

/* ---- Committing ---- */

struct iceberg_object lake_location_name(const struct lake_location *l)
{
    return (struct iceberg_object){lake_next_number(l), random_u64(random_system())};
}

int lake_location_add(struct lake_location *l, struct iceberg_object object, enum iceberg_kind kind,
                      const struct buf *bytes, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];

    /* Closing deletes it, so no committed state may have it. Only the state is added after its number is set. */
    TG_CHECK(object.number == (kind == ICEBERG_STATE ? l->state.self.number : lake_next_number(l)));
    iceberg_object_name(object, kind, name);
    if (bytes->err != 0 || append_name(&l->uncommitted, name) != 0)
        return no_memory(msg);
    return object_store_start_add(l->store, name, buf_slice(bytes), msg);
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
        err = lake_location_add(l, self, ICEBERG_STATE, &bytes, msg);
    buf_clear(&bytes);
    iceberg_write_metadata(&l->state, &bytes);
    if (err == TG_TOO_LARGE || bytes.len > ICEBERG_METADATA_BYTES_MAX)
        err = tg_fail(msg, TG_TOO_LARGE,
                      "the Iceberg table at \"%s\" would have too many files or snapshots; raise "
                      "file_rows, or give up old snapshots: lower keep_seconds, or drop savepoints",
                      object_store_url(l->store));
    if (err == 0 && (err = object_store_flush(l->store, msg)) == 0)
        err = bytes.err != 0 ? no_memory(msg) : create_metadata(l, buf_slice(&bytes), msg);
    buf_close(&bytes);
    if (err == 0)
        err = find_newest(l, self.number, &newest, msg);
    else if (err == TG_CONFLICT)
        err = 0;
    if (err == 0 && newest != self.number)
        err = lake_location_load(l, self.number - 1, msg);
    /* The server may return any state under our name, and the winner goes on from its version. */
    *won = memcmp(&l->state.self, &self, sizeof self) == 0 && l->state.current.version == version;
    if (*won)
        l->gc_enabled = false;
    return err;
}

/* ---- Tidying ---- */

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

static int put_number(struct lake_location *l, const char *name, struct tg_errmsg *msg)
{
    char text[24], scratch[ICEBERG_NAME_BYTES];

    snprintf(text, sizeof text, "%" PRIu64, l->state.self.number);
    name_scratch(l, scratch);
    return object_store_replace(l->store, name, scratch, slice_str(text), msg);
}

struct sweep {
    const struct iceberg_state *state;
    struct buf live, garbage;
    struct buf current; /* like `live`, but without the files that only older snapshots have */
    uint64_t listed[ICEBERG_SCRATCH + 1]; /* files of `current` in the last listing, by kind */
    uint64_t found; /* garbage files in it, of which `garbage` has the first batch */
};

static int note_garbage(void *data, const char *name)
{
    struct sweep *s = data;
    struct iceberg_object object;
    enum iceberg_kind kind;

    if (iceberg_object_parse(name, &object, &kind))
        s->listed[kind] += iceberg_index_has(buf_slice(&s->current), object);
    if (!iceberg_is_garbage(s->state, buf_slice(&s->live), name))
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
        memset(s->listed, 0, sizeof s->listed);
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

/* Rounds seldom read what they wrote, so the job would otherwise extend a table that nobody can read. */
static int check_listed(struct lake_location *l, enum iceberg_kind kind, const struct sweep *s,
                        struct tg_errmsg *msg)
{
    const struct iceberg_contents *current = &l->state.current;
    const uint64_t listed =
        s->listed[kind] +
        s->listed[kind == ICEBERG_DATA ? ICEBERG_DELETES : ICEBERG_DELETE_MANIFEST];
    uint64_t needed = 0, newest;

    for (uint32_t i = 0; i < current->partition_count; i++) {
        const struct iceberg_partition *p = &current->partitions[i];

        for (uint32_t j = 0; kind == ICEBERG_DATA && j < p->file_count; j++)
            needed += p->files[j].deletes.rows > 0 ? 2 : 1;
        if (kind == ICEBERG_MANIFEST)
            needed += p->delete_manifest_bytes > 0 ? 2 : 1;
    }
    if (listed >= needed)
        return 0;
    const int err = find_newest(l, l->state.self.number, &newest, msg);
    if (err != 0 || newest != l->state.self.number) /* a later commit may have deleted them */
        return err;
    return tg_fail(msg, TG_CORRUPT,
                   "\"%s\" lacks %" PRIu64 " of its %" PRIu64
                   " %s; put them back, or stop the export and create it in an empty location, "
                   "which will lack dropped partitions",
                   object_store_url(l->store), needed - listed, needed,
                   kind == ICEBERG_DATA ? "data files" : "manifests");
}

int lake_location_tidy(struct lake_location *l, bool thorough, struct tg_errmsg *msg)
{
    const uint64_t number = l->state.self.number;
    const struct iceberg_state current = {.current = l->state.current};
    struct sweep s = {.state = &l->state};
    uint64_t hint, swept = 0;

    TG_CHECK(number > 0 && l->uncommitted.len == 0);
    if (l->may_lead_catalog)
        return 0;
    int err = get_number(l, LAKE_HINT, &hint, msg);
    if (err == 0 && hint < number && !l->omits_hint)
        err = put_number(l, LAKE_HINT, msg);
    FAILPOINT("export.hinted");
    if (err == 0)
        err = get_number(l, SWEPT, &swept, msg);
    if (err == 0 && (iceberg_index_objects(&l->state, &s.live) != 0 ||
                     iceberg_index_objects(&current, &s.current) != 0))
        err = no_memory(msg);
    const bool is_large = s.live.len > SWEEP_ALWAYS_OBJECTS * sizeof(struct iceberg_object);
    if (err == 0 && (thorough || swept + (is_large ? SWEEP_COMMITS : 1) <= number) &&
        (err = sweep_folder(l, &s, "data/", msg)) == 0 &&
        (err = check_listed(l, ICEBERG_DATA, &s, msg)) == 0 &&
        (err = sweep_folder(l, &s, "metadata/", msg)) == 0 &&
        (err = check_listed(l, ICEBERG_MANIFEST, &s, msg)) == 0 && swept < number)
        err = put_number(l, SWEPT, msg);
    buf_close(&s.live);
    buf_close(&s.current);
    buf_close(&s.garbage);
    return err;
}
