/* SPDX-License-Identifier: Apache-2.0 */
/* Spark and Hive once used java.sql's calendar, which is Julian before 1582 and has offsets of its
 * own before 1900. So such timestamps can be converted only if they were written in UTC. */
#include "formats/arrow/arrow_metadata.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/json.h"

#define SPARK        "org.apache.spark."
#define SPARK_SCHEMA SPARK "sql.parquet.row.metadata"

enum { SCHEMA_METADATA = 2, FIELD_METADATA = 6, PAIR_KEY = 0, PAIR_VALUE = 1 };
enum { FIELD_PAIRS_MAX = 256 }; /* that are searched; all fields could share one long list */

/* The data is NULL if the key is absent. */
static struct slice find(struct flat_table table, unsigned id, uint32_t limit, const char *key)
{
    for (uint32_t i = 0; i < MIN(flat_count(table, id), limit); i++) {
        const struct flat_table pair = flat_element(table, id, i);

        if (slice_equal_str(flat_vector(pair, PAIR_KEY, 1), key))
            return flat_vector(pair, PAIR_VALUE, 1);
    }
    return slice_of(NULL, 0);
}

static struct slice get(struct flat_table schema, const char *key)
{
    return find(schema, SCHEMA_METADATA, UINT32_MAX, key);
}

/* What follows the first occurrence of `part`; empty if there is none. */
static struct slice after(struct slice text, const char *part)
{
    const size_t len = strlen(part);
    const uint8_t *at = text.len > 0 ? memmem(text.data, text.len, part, len) : NULL;

    return at != NULL ? slice_of(at + len, text.len - (size_t)(at - text.data) - len)
                      : slice_str("");
}

static struct slice member(const struct json_value *object, const char *name)
{
    return json_value_text(json_value_get(object, name));
}

/* Parses only one member, because Python writes NaN elsewhere. Leaves *doc if it is absent. */
static int parse_member(struct slice json, const char *key, struct json_doc **doc,
                        struct tg_errmsg *msg)
{
    const struct slice text = after(json, key);
    size_t used;
    const int err =
        text.len > 0 ? json_doc_parse_first(text.data, text.len, NULL, doc, &used, msg) : 0;

    return err == 0 || err == TG_NOMEM
               ? err
               : tg_fail(msg, TG_CORRUPT, "malformed metadata after %s", key);
}

static struct arrow_field *find_column(struct arrow_field *fields, uint32_t count,
                                       struct slice name)
{
    for (uint32_t i = 0; i < count; i += fields[i].size)
        if (slice_equal(fields[i].name, name))
            return &fields[i];
    return NULL;
}

/* ---- Types that are stored as others ---- */

static struct slice extension_name(struct flat_table field)
{
    return find(field, FIELD_METADATA, FIELD_PAIRS_MAX, "ARROW:extension:name");
}

bool arrow_metadata_is_uuid(struct flat_table field)
{
    return slice_equal_str(extension_name(field), "arrow.uuid");
}

const char *arrow_metadata_unsupported(struct flat_table field)
{
    static const char *const names[] = {"pandas.period", "arrow.parquet.variant",
                                        "parquet.variant"};
    const struct slice name = extension_name(field);

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (slice_equal_str(name, names[i]))
            return names[i];
    return NULL;
}

/* Spark stores intervals as plain months or microseconds. */
static int mark_intervals(struct slice json, struct arrow_field *fields, uint32_t count,
                          struct tg_errmsg *msg)
{
    struct json_doc *doc = NULL;
    struct buf text = BUF_INIT;
    int err = after(json, "\"interval ").len > 0 ? parse_member(json, "\"fields\":", &doc, msg) : 0;
    const struct json_value *field;
    struct json_iter iter;

    if (doc == NULL)
        return err;
    json_iter_init(&iter, json_doc_root(doc));
    for (uint32_t i = 0; err == 0 && i < count && json_iter_element(&iter, &field); i++) {
        struct arrow_field *column = find_column(fields, count, member(field, "name"));

        buf_clear(&text);
        json_value_print(field, &text);
        err = text.err;
        /* The key is "type", "elementType", "keyType" or "valueType". */
        if (column != NULL && after(buf_slice(&text), "ype\":\"interval ").len > 0)
            column->unsupported = "interval";
    }
    buf_close(&text);
    json_doc_close(doc);
    return err;
}

/* ---- The index of pandas ---- */

static bool read_integer(const struct json_value *object, const char *name, int64_t *value)
{
    char text[24], *end;

    ascii_copy(text, sizeof text, member(object, name));
    errno = 0;
    *value = strtoll(text, &end, 10);
    return errno == 0 && end != text && *end == '\0';
}

/* Adds the range at `position` of the index. Without a name, it gets the one that pyarrow gives to a
 * column for that level. */
static int read_range(struct arrow_metadata *m, const struct json_value *range, size_t position,
                      struct tg_errmsg *msg)
{
    const struct slice name = member(range, "name");
    struct arrow_range *r = &m->ranges[m->range_count++];
    int64_t stop;

    if (!read_integer(range, "start", &r->start) || !read_integer(range, "stop", &stop) ||
        !read_integer(range, "step", &r->step) || r->step == 0)
        return tg_fail(msg, TG_CORRUPT,
                       "malformed pandas index; call reset_index() before writing");
    const __int128 span = (__int128)stop - r->start + r->step + (r->step > 0 ? -1 : 1);
    r->rows = (uint64_t)MAX(span / r->step, 0);
    if (name.len > 0)
        buf_append(&r->name, name.data, name.len);
    else
        buf_printf(&r->name, "__index_level_%zu__", position);
    return r->name.err;
}

/* Sets is_row_number of the column for the first level, unless the index has another level or a name.
 * pyarrow also calls a named level __index_level_0__, if a column has the level's name. A second level
 * is recognized without the metadata too, because other programs drop that when they copy a file. */
static int mark_row_number(struct slice json, struct arrow_field *fields, uint32_t count,
                           struct tg_errmsg *msg)
{
    struct arrow_field *column = find_column(fields, count, slice_str("__index_level_0__"));
    const bool is_integer = column != NULL && column->value_type.kind == ARROW_NUMBER &&
                            column->value_type.precision == 0 && column->unsupported == NULL;
    struct json_doc *doc = NULL;
    const struct json_value *entry;
    struct json_iter iter;

    if (!is_integer || find_column(fields, count, slice_str("__index_level_1__")) != NULL)
        return 0;
    const int err = parse_member(json, "\"columns\":", &doc, msg);

    column->is_row_number = err == 0;
    if (doc == NULL)
        return err == TG_NOMEM ? err : 0; /* a column can have the name NaN */
    for (json_iter_init(&iter, json_doc_root(doc)); json_iter_element(&iter, &entry);) {
        const struct slice name = member(entry, "name");

        if (slice_equal(member(entry, "field_name"), column->name))
            column->is_row_number = name.len == 0 || slice_equal(name, column->name);
    }
    json_doc_close(doc);
    return 0;
}

static int read_index(struct arrow_metadata *m, struct slice json, struct arrow_field *fields,
                      uint32_t count, struct tg_errmsg *msg)
{
    struct json_doc *doc = NULL;
    int err = parse_member(json, "\"index_columns\":", &doc, msg);
    const struct json_value *level;
    struct json_iter iter;
    uint32_t ranges = 0;
    const bool is_multi_index = doc != NULL && json_value_count(json_doc_root(doc)) > 1;

    if (err == 0 && !is_multi_index)
        err = mark_row_number(json, fields, count, msg);
    if (doc == NULL)
        return err;
    json_iter_init(&iter, json_doc_root(doc));
    for (size_t i = 0; err == 0 && json_iter_element(&iter, &level); i++) {
        const struct slice name = member(level, "name");

        if (!slice_equal_str(member(level, "kind"), "range") || (name.len == 0 && !is_multi_index))
            continue;
        if (++ranges > ARROW_RANGES_MAX)
            err = tg_fail(msg, TG_UNSUPPORTED,
                          "its pandas index has over %d ranges; call reset_index() before writing",
                          ARROW_RANGES_MAX);
        else if (name.len == 0 || find_column(fields, count, name) == NULL)
            err = read_range(m, level, i, msg);
    }
    json_doc_close(doc);
    return err;
}

/* ---- Calendars and zones ---- */

static bool is_utc(struct slice zone)
{
    return zone.len > 0 && ascii_list_has("UTC Etc/UTC GMT Etc/GMT Z +00:00", ' ', zone);
}

/* The calendar of the values that `key` marks as legacy, as all were before the release `since`. */
static struct arrow_type spark_calendar(struct flat_table schema, const char *key,
                                        const char *since)
{
    char version[32] = "";

    if (get(schema, SPARK "version").len > 0)
        ascii_copy(version, sizeof version, get(schema, SPARK "version"));
    if (get(schema, key).data != NULL || (version[0] != '\0' && strverscmp(version, since) < 0))
        return (struct arrow_type){.is_julian = true};
    /* Early releases record no version, but neither do other writers that add Spark's schema. */
    const bool is_unknown =
        version[0] == '\0' &&
        (get(schema, SPARK_SCHEMA).len > 0 || get(schema, SPARK "legacyDateTime").data != NULL);
    return (struct arrow_type){.first_day = is_unknown ? ARROW_GREGORIAN_DAY : 0};
}

/* Hive's timestamps have no zone, but are stored as if they were instants in that of the writer. */
static int use_hive_zone(struct arrow_metadata *m, struct slice zone, struct arrow_type *int96,
                         struct tg_errmsg *msg)
{
    char name[TIME_ZONE_NAME_BYTES];

    *int96 = (struct arrow_type){.first_day = ARROW_GREGORIAN_DAY};
    if (is_utc(zone))
        return 0;
    *int96 = (struct arrow_type){.first_day = ARROW_1900_DAY, .zone = &m->writer_zone};
    ascii_copy(name, sizeof name, zone);
    if (time_zone_open(name, &m->writer_zone) == 0)
        return 0;
    m->writer_zone = (struct time_zone){0};
    return tg_fail(msg, TG_UNSUPPORTED,
                   "its writer's time zone '%s' is unknown; update tzdata, or rewrite the file",
                   name);
}

static int adjust_times(struct arrow_metadata *m, struct flat_table schema,
                        const char *assumed_zone, struct arrow_field *fields, uint32_t count,
                        struct tg_errmsg *msg)
{
    const struct slice marks = get(schema, "tidegate.int96"),
                       hive_zone = get(schema, "writer.time.zone");
    const struct slice zone = get(schema, SPARK "timeZone");
    const bool in_utc =
        is_utc(zone.len > 0 || assumed_zone == NULL ? zone : slice_str(assumed_zone));
    const struct arrow_type instant = spark_calendar(schema, SPARK "legacyDateTime", "3.0");
    struct arrow_type int96 = spark_calendar(schema, SPARK "legacyINT96", "3.1"), date = instant;

    int96.is_utc = int96.is_julian || int96.first_day != 0 || get(schema, SPARK "version").len > 0;
    date.is_julian |= slice_equal_str(get(schema, "writer.date.proleptic"), "false");
    if (hive_zone.len > 0 && marks.len > 0 && memchr(marks.data, 't', marks.len) != NULL &&
        use_hive_zone(m, hive_zone, &int96, msg) != 0)
        return TG_UNSUPPORTED;
    for (uint32_t i = 0, leaf = 0; i < count; i++) {
        struct arrow_type *type = &fields[i].value_type;
        const int mark = type->kind < ARROW_LIST && leaf < marks.len ? marks.data[leaf++] : '-';
        const bool is_date = type->kind == ARROW_DATE;
        const struct arrow_type *rule = is_date ? &date : mark != '-' ? &int96 : &instant;

        if (!is_date && (type->kind != ARROW_TIMESTAMP || (mark == '-' && !type->is_utc)))
            continue;
        type->is_utc |= !is_date && (rule->is_utc || mark == 'z');
        type->is_julian = rule->is_julian;
        type->first_day = rule->is_julian && !is_date && !in_utc ? ARROW_1900_DAY : rule->first_day;
        type->zone = type->is_utc ? NULL : rule->zone;
        if (!fields[i].has_dictionary)
            fields[i].type = *type;
    }
    return 0;
}

int arrow_metadata_read(struct arrow_metadata *m, struct flat_table schema,
                        const char *assumed_zone, struct arrow_field *fields, uint32_t count,
                        struct tg_errmsg *msg)
{
    int err = adjust_times(m, schema, assumed_zone, fields, count, msg);

    if (err == 0)
        err = mark_intervals(get(schema, SPARK_SCHEMA), fields, count, msg);
    return err != 0 ? err : read_index(m, get(schema, "pandas"), fields, count, msg);
}

void arrow_metadata_close(struct arrow_metadata *m)
{
    time_zone_close(&m->writer_zone);
    for (uint32_t i = 0; i < m->range_count; i++)
        buf_close(&m->ranges[i].name);
}
