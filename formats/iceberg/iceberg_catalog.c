/* SPDX-License-Identifier: Apache-2.0 */
/* Glue stores only the name of our metadata file, and has a version to make an update conditional.
 *
 * A REST catalog keeps metadata of its own, to which it applies our updates. Its conditions can only name refs,
 * and a commit that sets a tag or expires a snapshot does not move `main`. So each commit has a tag with its
 * number (iceberg_metadata.c). An update requires all the refs that it saw, and so fails after any other. */
#include "formats/iceberg/iceberg_catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/checksum.h"
#include "formats/iceberg/iceberg_metadata.h"

#define COMMIT_PROPERTY "tidegate.commit"
#define REFS_PROPERTY   "tidegate.refs" /* tells the tag of a dropped savepoint from a foreign one */

#define EACH_ELEMENT(iter, array, value) \
    for (json_iter_init(&(iter), array); json_iter_element(&(iter), &(value));)
#define EACH_MEMBER(iter, object, name, value) \
    for (json_iter_init(&(iter), object); json_iter_member(&(iter), &(name), &(value));)

/* A REST catalog keeps every schema that it was ever given, and each new snapshot searches them. */
enum { SCHEMAS_MAX = 10000 };

typedef const struct json_value *json;

static struct slice text_of(json object, const char *name)
{
    return json_value_text(json_value_get(object, name));
}

/* "" if it does not fit. */
static const char *copy_text(struct slice text, char out[ICEBERG_NAME_BYTES])
{
    const size_t len = text.len < ICEBERG_NAME_BYTES ? text.len : 0;

    snprintf(out, ICEBERG_NAME_BYTES, "%.*s", (int)len, len > 0 ? (const char *)text.data : "");
    return out;
}

/* 0 if it is absent or negative. */
static uint64_t number_of(json object, const char *name)
{
    char text[ICEBERG_NAME_BYTES];
    uint64_t number;

    return ascii_parse_uint(copy_text(text_of(object, name), text), 0, INT64_MAX, &number) ? number
                                                                                           : 0;
}

/* The element of an array whose `key` equals the `like_key` of `like`, or NULL. */
static json find(json array, const char *key, json like, const char *like_key)
{
    const struct slice wanted = text_of(like, like_key); /* which may search a huge object */
    struct json_iter iter;
    json element;

    EACH_ELEMENT (iter, array, element)
        if (slice_equal(text_of(element, key), wanted))
            return element;
    return NULL;
}

static json member(json object, struct slice name)
{
    struct json_iter iter;
    struct slice other;
    json value;

    EACH_MEMBER (iter, object, other, value)
        if (slice_equal(name, other))
            return value;
    return NULL;
}

/* The name of a file relative to our location, or "". */
static const char *name_in_location(json ours, struct slice url, char name[ICEBERG_NAME_BYTES])
{
    const struct slice top = text_of(ours, "location");

    if (url.len <= top.len || memcmp(url.data, top.data, top.len) != 0 || url.data[top.len] != '/')
        return "";
    return copy_text(slice_of(url.data + top.len + 1, url.len - top.len - 1), name);
}

static int check_order(json ours, uint64_t number, struct tg_errmsg *msg)
{
    if (number <= number_of(ours, "last-sequence-number"))
        return 0;
    return tg_fail(msg, TG_CONFLICT,
                   "it has commit %" PRIu64 ", which the location lacks; " ICEBERG_CATALOG_RESET,
                   number);
}

static json current_schema(json metadata)
{
    return find(json_value_get(metadata, "schemas"), "schema-id", metadata, "current-schema-id");
}

/* ---- REST ---- */

/* Servers differ in the order of members, and in the space within "decimal(9, 2)". `a` bounds the depth. */
static bool is_equal(json a, json b)
{
    const struct slice text = json_value_text(a), other = json_value_text(b);
    struct json_iter iter, others;
    struct slice name;
    json value, counterpart;

    if (b == NULL || json_value_kind(a) != json_value_kind(b) ||
        json_value_count(a) != json_value_count(b) || json_value_bool(a) != json_value_bool(b))
        return false;
    json_iter_init(&others, b);
    EACH_ELEMENT (iter, a, value)
        if (!json_iter_element(&others, &counterpart) || !is_equal(value, counterpart))
            return false;
    EACH_MEMBER (iter, a, name, value)
        if (!is_equal(value, member(b, name)))
            return false;
    if (other.len + 1 == text.len && text.len > 8 && memcmp(text.data, "decimal(", 8) == 0) {
        const uint8_t *space = memchr(text.data, ' ', text.len);
        const size_t at = space != NULL ? (size_t)(space - text.data) : 0;

        return memcmp(text.data, other.data, at) == 0 &&
               memcmp(text.data + at + 1, other.data + at, other.len - at) == 0;
    }
    return slice_equal(text, other);
}

struct update {
    json ours, theirs;
    struct buf *out;
    struct buf added; /* our ids of the schemas that the request adds, as uint64_t */
};

/* Returns the catalog's id for a schema of ours, and adds the schema if necessary. A catalog numbers schemas
 * itself: it reuses the id of an equal one, and otherwise takes the highest plus one. */
static uint64_t map_schema(struct update *u, json schema)
{
    const uint64_t id = number_of(schema, "schema-id");
    json fields = json_value_get(schema, "fields"), other;
    struct json_iter iter;
    struct cursor added;
    uint64_t next = 0;

    EACH_ELEMENT (iter, json_value_get(u->theirs, "schemas"), other) {
        if (is_equal(fields, json_value_get(other, "fields")))
            return number_of(other, "schema-id");
        next = MAX(next, number_of(other, "schema-id") + 1);
    }
    for (cursor_init(&added, u->added.data, u->added.len); cursor_left(&added) > 0; next++)
        if (cursor_u64le(&added) == id)
            return next;
    buf_append_u64le(&u->added, id);
    buf_printf(u->out,
               ",{\"action\":\"add-schema\",\"last-column-id\":%" PRIu64
               ",\"schema\":{\"type\":\"struct\",\"schema-id\":%" PRIu64 ",\"fields\":",
               MAX(number_of(u->ours, "last-column-id"), number_of(u->theirs, "last-column-id")),
               next);
    json_value_print(fields, u->out);
    buf_append_str(u->out, "}}");
    return next;
}

/* Iceberg's library refuses a snapshot that is over a minute older than the table's last change, as that of an
 * old savepoint can be. Such a snapshot gets the time of that change. */
static void add_snapshot(struct update *u, json snapshot, uint64_t *updated_ms)
{
    const uint64_t schema =
        map_schema(u, find(json_value_get(u->ours, "schemas"), "schema-id", snapshot, "schema-id"));
    struct json_iter iter;
    struct slice name;
    json value;

    *updated_ms = MAX(*updated_ms, number_of(snapshot, "timestamp-ms"));
    buf_printf(u->out,
               ",{\"action\":\"add-snapshot\",\"snapshot\":{\"schema-id\":%" PRIu64
               ",\"timestamp-ms\":%" PRIu64,
               schema, *updated_ms);
    EACH_MEMBER (iter, snapshot, name, value)
        if (!slice_equal_str(name, "schema-id") && !slice_equal_str(name, "timestamp-ms")) {
            buf_printf(u->out, ",\"%.*s\":", (int)name.len, (const char *)name.data);
            json_value_print(value, u->out);
        }
    buf_append_str(u->out, "}}");
}

/* A version that has expired may be exported again, so only the list of manifests identifies a snapshot. */
static bool has_snapshot(json metadata, json snapshot, const char *key)
{
    return find(json_value_get(metadata, "snapshots"), key, snapshot, key) != NULL;
}

/* One at a time, which older servers require. */
static void remove_snapshots(struct update *u, bool replaced)
{
    struct json_iter iter;
    json snapshot;

    EACH_ELEMENT (iter, json_value_get(u->theirs, "snapshots"), snapshot)
        if (!has_snapshot(u->ours, snapshot, "manifest-list") &&
            has_snapshot(u->ours, snapshot, "snapshot-id") == replaced)
            buf_printf(u->out, ",{\"action\":\"remove-snapshots\",\"snapshot-ids\":[%" PRIu64 "]}",
                       number_of(snapshot, "snapshot-id"));
}

/* A checksum that does not depend on their order, from 1 to INT64_MAX. */
static uint64_t sum_refs(json metadata)
{
    struct json_iter iter;
    struct slice name;
    uint64_t sum = 0;
    json ref;

    EACH_MEMBER (iter, json_value_get(metadata, "refs"), name, ref)
        sum += (checksum64(name.data, name.len) | 1) * number_of(ref, "snapshot-id");
    return sum % INT64_MAX + 1;
}

static void print_requirements(json theirs, struct buf *out)
{
    json refs = json_value_get(theirs, "refs"), ref;
    struct json_iter iter;
    struct slice name;

    buf_append_str(out, "{\"requirements\":[{\"type\":\"assert-table-uuid\",\"uuid\":");
    json_append_string(out, text_of(theirs, "table-uuid"));
    buf_printf(out, "},{\"type\":\"assert-current-schema-id\",\"current-schema-id\":%" PRIu64 "}",
               number_of(theirs, "current-schema-id"));
    if (json_value_get(refs, "main") == NULL)
        buf_append_str(
            out, ",{\"type\":\"assert-ref-snapshot-id\",\"ref\":\"main\",\"snapshot-id\":null}");
    EACH_MEMBER (iter, refs, name, ref) {
        buf_append_str(out, ",{\"type\":\"assert-ref-snapshot-id\",\"ref\":");
        json_append_string(out, name);
        buf_printf(out, ",\"snapshot-id\":%" PRIu64 "}", number_of(ref, "snapshot-id"));
    }
}

static void print_updates(struct update *u, uint64_t their_number)
{
    json refs = json_value_get(u->ours, "refs"), value;
    uint64_t updated_ms = number_of(u->theirs, "last-updated-ms");
    struct json_iter iter;
    struct slice name;

    /* The catalog writes a metadata file for each update, and only it knows which are old. */
    buf_printf(u->out,
               "],\"updates\":[{\"action\":\"set-properties\",\"updates\":{\"" COMMIT_PROPERTY
               "\":\"%" PRIu64 "\",\"" REFS_PROPERTY "\":\"%" PRIu64 "\",\"" ICEBERG_GC_PROPERTY
               "\":\"false"
               "\",\"write.metadata.delete-after-commit.enabled\":\"true\"}}",
               number_of(u->ours, "last-sequence-number"), sum_refs(u->ours));
    EACH_MEMBER (iter, json_value_get(u->theirs, "refs"), name, value)
        if (member(refs, name) == NULL) {
            buf_append_str(u->out, ",{\"action\":\"remove-snapshot-ref\",\"ref-name\":");
            json_append_string(u->out, name);
            buf_append_u8(u->out, '}');
        }
    remove_snapshots(u, true);
    EACH_ELEMENT (iter, json_value_get(u->ours, "snapshots"), value)
        if (number_of(value, "sequence-number") > their_number)
            add_snapshot(u, value, &updated_ms);
    const uint64_t schema = map_schema(u, current_schema(u->ours));
    buf_printf(u->out, ",{\"action\":\"set-current-schema\",\"schema-id\":%" PRIu64 "}", schema);
    EACH_MEMBER (iter, refs, name, value) {
        buf_append_str(u->out, ",{\"action\":\"set-snapshot-ref\",\"ref-name\":");
        json_append_string(u->out, name);
        buf_printf(u->out, ",\"type\":\"%s\",\"snapshot-id\":%" PRIu64 "}",
                   slice_equal_str(name, "main") ? "branch" : "tag",
                   number_of(value, "snapshot-id"));
    }
    remove_snapshots(u, false);
    buf_append_str(u->out, "]}");
}

static int foreign(const char *what, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_CONFLICT, "another program has %s; undo that, or " ICEBERG_CATALOG_RESET,
                   what);
}

/* A catalog at our commit may lack old snapshots, but must have nothing else that differs. */
static int check_contents(json ours, json theirs, bool is_current, struct tg_errmsg *msg)
{
    const uint64_t expected = is_current
                                  ? sum_refs(ours)
                                  : number_of(json_value_get(theirs, "properties"), REFS_PROPERTY);
    char text[ICEBERG_NAME_BYTES];
    struct iceberg_object list;
    enum iceberg_kind kind;
    struct json_iter iter;
    json value;

    if (json_value_count(json_value_get(theirs, "snapshots")) > ICEBERG_SNAPSHOTS_MAX ||
        json_value_count(json_value_get(theirs, "refs")) > 2 * ICEBERG_TAGS_MAX)
        return foreign("added snapshots or tags", msg);
    if (json_value_count(json_value_get(theirs, "schemas")) > SCHEMAS_MAX)
        return tg_fail(msg, TG_CONFLICT, "it has over %d schemas; " ICEBERG_CATALOG_RESET,
                       SCHEMAS_MAX);
    EACH_ELEMENT (iter, json_value_get(theirs, "snapshots"), value)
        if (is_current ? !has_snapshot(ours, value, "manifest-list")
                       : !iceberg_object_parse(
                             name_in_location(ours, text_of(value, "manifest-list"), text), &list,
                             &kind)) {
            snprintf(text, sizeof text, "added snapshot %" PRIu64, number_of(value, "snapshot-id"));
            return foreign(text, msg);
        }
    if (expected != 0 && expected != sum_refs(theirs))
        return foreign("changed a branch or a tag", msg);
    if (is_current && !is_equal(json_value_get(current_schema(ours), "fields"),
                                json_value_get(current_schema(theirs), "fields")))
        return foreign("changed the schema", msg);
    return 0;
}

int iceberg_rest_update(json ours, json theirs, struct buf *request, struct tg_errmsg *msg)
{
    /* A table that was only registered lacks our properties, and gets them now. */
    const uint64_t updated = number_of(json_value_get(theirs, "properties"), COMMIT_PROPERTY);
    const uint64_t number = updated != 0 ? updated : number_of(theirs, "last-sequence-number");
    const bool is_current = number == number_of(ours, "last-sequence-number");
    struct update u = {.ours = ours, .theirs = theirs, .out = request};

    if (!slice_equal(text_of(ours, "table-uuid"), text_of(theirs, "table-uuid")))
        return tg_fail(msg, TG_CONFLICT,
                       "it has another table of that name; set 'catalog.table', or if nobody needs "
                       "that table, drop it without purging its files");
    int err = check_contents(ours, theirs, is_current, msg);
    if (err != 0 || (err = check_order(ours, number, msg)) != 0 || (is_current && updated != 0))
        return err;
    print_requirements(theirs, request);
    print_updates(&u, number);
    if (u.added.err != 0)
        request->err = u.added.err;
    buf_close(&u.added);
    return 0;
}

/* ---- Glue ---- */

/* Readers take the schema from the metadata file. Glue's console and Lake Formation need it in Hive's terms. */
static void print_hive_type(json type, struct buf *out)
{
    const struct slice name = json_value_text(type), kind = text_of(type, "type");
    struct json_iter iter;
    json field;

    if (slice_equal_str(name, "long"))
        buf_append_str(out, "bigint");
    else
        for (size_t i = 0; i < name.len; i++)
            buf_append(out, name.data + i, name.data[i] != ' ');
    if (kind.len == 0)
        return;
    if (slice_equal_str(kind, "list")) {
        buf_append_str(out, "array<");
        print_hive_type(json_value_get(type, "element"), out);
    } else if (slice_equal_str(kind, "map")) {
        buf_append_str(out, "map<");
        print_hive_type(json_value_get(type, "key"), out);
        buf_append_u8(out, ',');
        print_hive_type(json_value_get(type, "value"), out);
    }
    const char *separator = "struct<";
    EACH_ELEMENT (iter, json_value_get(type, "fields"), field) {
        buf_printf(out, "%s%.*s:", separator, (int)text_of(field, "name").len,
                   (const char *)text_of(field, "name").data);
        print_hive_type(json_value_get(field, "type"), out);
        separator = ",";
    }
    buf_append_u8(out, '>');
}

static void print_columns(json ours, struct buf *scratch, struct buf *out)
{
    const char *separator = "";
    struct json_iter iter;
    json field;

    EACH_ELEMENT (iter, json_value_get(current_schema(ours), "fields"), field) {
        scratch->len = 0;
        print_hive_type(json_value_get(field, "type"), scratch);
        buf_printf(out, "%s{\"Name\":", separator);
        json_append_string(out, text_of(field, "name"));
        buf_append_str(out, ",\"Type\":");
        json_append_string(out, buf_slice(scratch));
        buf_append_u8(out, '}');
        separator = ",";
    }
}

/* An update replaces the whole entry, so what users have added must be sent again. */
static void copy_members(json object, const char *names, bool are_wanted, struct buf *out)
{
    struct json_iter iter;
    struct slice name;
    json value;

    EACH_MEMBER (iter, object, name, value)
        if (json_value_kind(value) == JSON_STRING &&
            ascii_list_has(names, ' ', name) == are_wanted) {
            buf_append_u8(out, ',');
            json_append_string(out, name);
            buf_append_u8(out, ':');
            json_append_string(out, json_value_text(value));
        }
}

int iceberg_glue_update(json ours, json theirs, const char *name, struct buf *request,
                        struct tg_errmsg *msg)
{
    const struct slice location = text_of(ours, "location");
    json parameters = json_value_get(theirs, "Parameters");
    char file[ICEBERG_NAME_BYTES];
    const uint64_t number = number_of(ours, "last-sequence-number");
    const uint64_t their_number = iceberg_metadata_number(
        name_in_location(ours, text_of(parameters, "metadata_location"), file));
    struct buf text = BUF_INIT;

    if (theirs != NULL && (their_number == 0 || text_of(theirs, "VersionId").len == 0))
        return tg_fail(msg, TG_CONFLICT,
                       "it has another table of that name, or another program has written the "
                       "table; set 'catalog.table', or drop it without purging its files, which "
                       "loses what others have committed to it");
    if (theirs != NULL && their_number >= number)
        return check_order(ours, their_number, msg);
    if (theirs != NULL)
        buf_append_str(request, ",\"SkipArchive\":true");
    copy_members(theirs, "VersionId", true, request);
    buf_append_str(request, ",\"TableInput\":{\"TableType\":\"EXTERNAL_TABLE\",\"Name\":");
    json_append_cstr(request, name);
    copy_members(theirs, "Description Owner", true, request);
    buf_append_str(request, ",\"Parameters\":{\"table_type\":\"ICEBERG\",\"metadata_location\":");
    iceberg_metadata_name(number, file);
    buf_printf(&text, "%.*s/%s", (int)location.len, (const char *)location.data, file);
    json_append_string(request, buf_slice(&text));
    copy_members(parameters, "table_type metadata_location previous_metadata_location", false,
                 request);
    buf_append_str(request, "},\"StorageDescriptor\":{\"Location\":");
    json_append_string(request, location);
    buf_append_str(request, ",\"Columns\":[");
    print_columns(ours, &text, request);
    buf_append_str(request, "]}}");
    if (text.err != 0)
        request->err = text.err;
    buf_close(&text);
    return 0;
}
