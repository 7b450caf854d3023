/* SPDX-License-Identifier: Apache-2.0 */
/* A type that has no exact equivalent is stored as PostgreSQL's text. */
#include "client/mirror/definition.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "client/client.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/checksum.h"

enum {
    OID_BOOL = 16,
    OID_BYTEA = 17,
    OID_INT8 = 20,
    OID_INT2 = 21,
    OID_INT4 = 23,
    OID_TEXT = 25,
    OID_FLOAT4 = 700,
    OID_FLOAT8 = 701,
    OID_VARCHAR = 1043,
    OID_DATE = 1082,
    OID_TIMESTAMP = 1114,
    OID_TIMESTAMPTZ = 1184,
    OID_NUMERIC = 1700
};
enum { INITIAL_BYTES_MAX = 256, BUCKET_BYTES = 1 << 30, FIRST_BUCKETS_MAX = 256 };

static struct column_type choose_type(uint64_t oid, uint64_t modifier, bool is_key)
{
    static const struct {
        uint32_t oid;
        uint8_t kind, scale;
    } plain[] = {{OID_BOOL, TYPE_BOOLEAN, 0},
                 {OID_INT2, TYPE_SMALLINT, 0},
                 {OID_INT4, TYPE_INT, 0},
                 {OID_INT8, TYPE_BIGINT, 0},
                 {OID_FLOAT4, TYPE_FLOAT, 0},
                 {OID_FLOAT8, TYPE_DOUBLE, 0},
                 {OID_DATE, TYPE_DATE, 0},
                 {OID_TIMESTAMP, TYPE_DATETIME, 6},
                 {OID_TIMESTAMPTZ, TYPE_DATETIME, 6}};
    /* No modifier gives a huge precision, and a negative scale a huge scale. */
    const uint64_t precision = (modifier - 4) >> 16, scale = (modifier - 4) & 0xffff;
    struct column_type type = {.kind = TYPE_STRING};

    if (oid == OID_BYTEA)
        return (struct column_type){.kind = TYPE_VARBINARY,
                                    .length = is_key ? VARCHAR_LENGTH_MAX : STRING_BYTES_MAX};
    if (oid == OID_NUMERIC && precision <= DECIMAL_PRECISION_MAX && scale <= precision)
        return (struct column_type){TYPE_DECIMAL, (uint8_t)precision, (uint8_t)scale, 0};
    for (size_t i = 0; i < sizeof plain / sizeof plain[0]; i++)
        if (plain[i].oid == oid)
            type = (struct column_type){.kind = plain[i].kind, .scale = plain[i].scale};
    if (is_key && !type_can_be_key(type))
        return (struct column_type){.kind = TYPE_VARCHAR, .length = VARCHAR_LENGTH_MAX};
    return type;
}

static size_t count_labels(const struct source_column *column)
{
    return column->labels != NULL ? json_value_count(column->labels) : 0;
}

struct definition *definition_parse(const char *text)
{
    struct json_doc *doc;

    if (json_doc_parse(text, strlen(text), NULL, &doc, NULL) != 0)
        return NULL;
    const struct json_value *root = json_doc_root(doc), *columns = json_value_get(root, "columns");
    const size_t count = columns != NULL ? json_value_count(columns) : 0;
    if (count == 0 || count > PG_COLUMNS_MAX) {
        json_doc_close(doc);
        return NULL;
    }
    struct definition *d = tg_must_calloc(1, sizeof *d + count * sizeof d->columns[0]);
    d->text = tg_must_strdup(text);
    d->doc = doc;
    d->name = client_json_str(root, "name", "");
    d->sql_name = client_json_str(root, "sql_name", "");
    d->signature = client_json_str(root, "signature", "");
    d->partitions = client_json_str(root, "partitions", "");
    d->file = (uint32_t)client_json_uint(root, "file");
    d->is_partitioned = d->file == 0;
    d->last_number = (uint32_t)client_json_uint(root, "last_number");
    JSON_FOR_EACH (entry, columns) {
        struct source_column *column = &d->columns[d->count++];

        column->name = client_json_str(entry, "name", "");
        column->number = (uint32_t)client_json_uint(entry, "number");
        column->altered_by = (uint32_t)client_json_uint(entry, "altered_by");
        column->source_type = (uint32_t)client_json_uint(entry, "type");
        column->key = (uint32_t)client_json_uint(entry, "key");
        column->is_nulled = client_json_uint(entry, "nulled") != 0;
        column->initial = column->is_nulled ? NULL : client_json_str(entry, "initial", NULL);
        column->type = choose_type(client_json_uint(entry, "base"),
                                   client_json_uint(entry, "modifier"), column->key != 0);
        column->is_instant = client_json_uint(entry, "base") == OID_TIMESTAMPTZ;
        column->labels = json_value_get(entry, "labels");
        column->labeled_by = client_json_str(entry, "labeled_by", "");
        d->label_count += count_labels(column);
        d->has_nulled |= column->is_nulled;
        d->key_count += column->key != 0;
    }
    return d;
}

void definition_free(struct definition *definition)
{
    if (definition == NULL)
        return;
    json_doc_close(definition->doc);
    free(definition->text);
    free(definition);
}

/* ---- Values ---- */

bool source_column_holds(const struct source_column *column, struct slice text)
{
    switch (column->type.kind) {
    case TYPE_DATE:
    case TYPE_DATETIME: /* not infinite, after 9999 or BC */
        return text.len >= 10 && text.data[4] == '-' && text.data[text.len - 1] != 'C';
    case TYPE_DECIMAL:
        return text.len > 0 && isdigit(text.data[text.len - 1]);
    case TYPE_VARBINARY:
        return text.len >= 2 && (text.len - 2) / 2 <= column->type.length;
    case TYPE_VARCHAR:
        return text.len <= column->type.length;
    default:
        return text.len <= STRING_BYTES_MAX;
    }
}

bool source_column_has_label(const struct source_column *column, struct pg_value value)
{
    if (column->labels == NULL || value.kind != PG_TEXT)
        return true;
    JSON_FOR_EACH (label, column->labels)
        if (slice_equal(json_value_text(label), value.text))
            return true;
    return false;
}

/* Appends a name for a flag that the user will paste into a shell; see SQL_SHELL_ESCAPE. */
static void append_escaped(struct buf *out, const char *name)
{
    for (const char *at = name; *at != '\0'; at++) {
        if (isascii(*at) && !isalnum((unsigned char)*at) && *at != '_')
            buf_append_u8(out, '\\');
        buf_append(out, at, 1);
    }
}

int definition_refuse_value(const struct definition *d, const struct pg_value *row, uint32_t column,
                            struct tg_errmsg *msg)
{
    const struct source_column *c = &d->columns[column];
    const bool is_long = type_is_bytes(c->type);
    struct buf key = BUF_INIT, name = BUF_INIT;
    char value[48] = "a value of this length";

    for (uint32_t i = 0; i < d->count; i++)
        if ((d->columns[i].key != 0 || d->key_count == 0) && row[i].kind == PG_TEXT)
            buf_printf(&key, "%s%s=%.*s", key.len > 0 ? ", " : "", d->columns[i].name,
                       (int)MIN(row[i].text.len, 60), row[i].text.data);
    if (!is_long)
        ascii_copy(value, sizeof value, row[column].text);
    append_escaped(&name, d->name);
    buf_append_u8(&name, '.');
    append_escaped(&name, c->name);
    TG_CHECK_MEMORY(buf_cstr(&key) != NULL && buf_cstr(&name) != NULL);
    tg_fail(msg, TG_DATA_QUALITY,
            "table %s, key (%.120s), column %s: cannot store %s; change it in PostgreSQL and start "
            "the mirror again, or %s %s",
            d->name, key.data, c->name, value,
            !is_long      ? "add --as-text"
            : c->key == 0 ? "to store only NULL in the whole column, add --as-null"
                          : "choose a key without",
            name.data);
    buf_close(&name);
    buf_close(&key);
    return TG_DATA_QUALITY;
}

uint64_t definition_hash_value(struct column_type type, struct pg_value value)
{
    const struct type_rules rules = {.strict = true, .exact = true};
    union type_value parsed;
    char text[TYPE_TEXT_MAX];
    uint64_t hash = 1;

    if (value.kind == PG_NULL)
        return 0;
    if (type.kind == TYPE_VARBINARY) { /* after 0x or \x */
        for (size_t at = 2, len; at < value.text.len;
             hash = checksum64_named(&hash, sizeof hash, text, len))
            for (len = 0; len < sizeof text && at < value.text.len; len++)
                text[len] = (char)tolower(value.text.data[at++]);
        return hash;
    }
    if (!type_is_bytes(type) && type_parse(type, (const char *)value.text.data, value.text.len,
                                           &rules, &parsed) == TYPE_PARSED)
        return checksum64(text, type_print(type, &parsed, text));
    return checksum64(value.text.data, value.text.len);
}

void definition_split_row(const struct definition *d, const struct json_value *object,
                          struct pg_value *row)
{
    for (uint32_t i = 0; i < d->count; i++) {
        const struct json_value *value = json_value_get(object, d->columns[i].name);

        row[i] = (struct pg_value){value != NULL && json_value_kind(value) == JSON_NULL ? PG_NULL
                                                                                        : PG_TEXT,
                                   json_value_text(value)};
    }
}

/* ---- Changes ---- */

static const struct source_column *find(const struct definition *d, uint32_t number)
{
    for (uint32_t i = 0; i < d->count; i++)
        if (d->columns[i].number == number)
            return &d->columns[i];
    return NULL;
}

static bool has_type(const struct definition *d, uint32_t type)
{
    for (uint32_t i = 0; i < d->count; i++)
        if (d->columns[i].source_type == type)
            return true;
    return false;
}

static bool print_alike(uint32_t a, uint32_t b)
{
    return a == b || (MIN(a, b) == OID_TEXT && MAX(a, b) == OID_VARCHAR);
}

/* Whether a quoted DEFAULT is certain to mean the column's initial value. */
static bool has_plain_initial(const struct source_column *column)
{
    const char *text = column->initial;

    return text != NULL && strlen(text) <= INITIAL_BYTES_MAX && strpbrk(text, "\\'") == NULL &&
           strncasecmp(text, "current_", 8) != 0 && source_column_holds(column, slice_str(text));
}

const char *definition_needs_copy(const struct definition *from, const struct definition *to)
{
    const uint32_t added = to->last_number - from->last_number;
    bool is_altered = added > 0;
    uint32_t kept = 0;

    if (strcmp(from->signature, to->signature) != 0 || from->key_count != to->key_count)
        return "its key, its publication or a type that it uses has changed";
    for (const char *at = from->partitions, *end; (end = strchr(at, ')')) != NULL; at = end + 1)
        if (memmem(to->partitions, strlen(to->partitions), at, (size_t)(end + 1 - at)) == NULL)
            return "a partition was removed, truncated or rewritten";
    for (const struct source_column *c = to->columns; c < to->columns + to->count; c++) {
        const struct source_column *old = find(from, c->number);

        if (old == NULL) {
            if (c->number <= from->last_number || (c->initial != NULL && !has_plain_initial(c)))
                return "a new column has values that were not sent";
            if (c->labels != NULL && !has_type(from, c->source_type))
                return "it uses another enum";
            continue;
        }
        if (old->is_nulled != c->is_nulled)
            return c->is_nulled ? "a column is now left out; earlier versions of the table and of "
                                  "its exports keep the values"
                                : "a column is no longer left out";
        if (!print_alike(old->source_type, c->source_type) || old->type.kind != c->type.kind ||
            old->key != c->key || (c->key != 0 && old->type.precision != c->type.precision))
            return "the type of a column has changed";
        /* Two new labels may have exchanged their names, which nothing would show. */
        if (strncmp(old->labeled_by, c->labeled_by, strlen(old->labeled_by)) != 0 ||
            count_labels(c) > count_labels(old) + 1)
            return "a label of an enum was renamed, or several were added";
        is_altered |= old->altered_by != c->altered_by;
        kept++;
    }
    /* TRUNCATE and VACUUM FULL also give a table a new file, but alter no column. */
    if (is_altered && from->file != to->file)
        return "it was rewritten";
    /* The stream does not number the columns, so their count must tell which ones a row has. */
    if (added > 0 && (kept < from->count || to->count != kept + added))
        return "columns were both added and dropped";
    return NULL;
}

bool definition_match(const struct definition *d, const struct definition *earlier,
                      const struct pg_message *relation, int places[PG_COLUMNS_MAX])
{
    const uint32_t count = relation->column_count;
    const struct definition *layout = earlier != NULL && count == earlier->count ? earlier : d;

    if (count != layout->count && (earlier == NULL || count < earlier->count || count > d->count))
        return false;
    for (uint32_t i = 0; i < d->count; i++) {
        const struct source_column *column = &d->columns[i], *old = find(layout, column->number);

        places[i] =
            old != NULL && old < layout->columns + count ? (int)(old - layout->columns) : -1;
        if (places[i] < 0)
            continue;
        const struct pg_column *sent = &relation->columns[places[i]];
        if (!print_alike(sent->type, column->source_type) ||
            ((column->key != 0 || d->key_count == 0) && !sent->in_identity) ||
            (earlier == NULL && !slice_equal_str(sent->name, column->name)))
            return false;
    }
    return true;
}

bool definition_has_partition(const struct definition *d, uint32_t oid)
{
    char entry[16];

    snprintf(entry, sizeof entry, "(%u ", oid);
    return strstr(d->partitions, entry) != NULL;
}

bool definition_is_identified(const struct definition *d, const struct pg_message *relation)
{
    for (const struct source_column *c = d->columns; c < d->columns + d->count; c++)
        for (uint32_t i = 0; (c->key != 0 || d->key_count == 0) && i < relation->column_count; i++)
            if (!relation->columns[i].in_identity &&
                slice_equal_str(relation->columns[i].name, c->name))
                return false;
    return true;
}

/* ---- Statements ---- */

static void print_name(const char *before, const char *name, struct buf *out)
{
    buf_append_str(out, before);
    ascii_backquote(name, out);
}

static void print_column(const char *before, const struct source_column *column,
                         bool keeps_instants, struct buf *out)
{
    print_name(before, column->name, out);
    buf_append_u8(out, ' ');
    if (keeps_instants && column->is_instant)
        buf_printf(out, "TIMESTAMP(%u)", column->type.scale);
    else
        type_print_name(column->type, out);
    buf_append_str(out, column->key != 0 ? " NOT NULL" : " NULL");
}

bool definition_print_changes(const struct definition *from, const struct definition *to,
                              bool keeps_instants, struct buf *out)
{
    for (uint32_t i = 0; i < from->count; i++) {
        if (find(to, from->columns[i].number) == NULL) {
            print_name("DROP COLUMN ", from->columns[i].name, out);
            buf_append_u8(out, 0);
        }
    }
    for (const struct source_column *c = to->columns; c < to->columns + to->count; c++) {
        const struct source_column *old = find(from, c->number);

        if (old != NULL ? old->key != c->key : c->key != 0 || c->number <= from->last_number)
            return false;
        if (old == NULL) {
            print_column("ADD COLUMN ", c, keeps_instants, out);
            if (has_plain_initial(c))
                buf_printf(out, " DEFAULT '%s'", c->initial);
            buf_append_u8(out, 0);
            continue;
        }
        if (strcmp(old->name, c->name) != 0) {
            print_name("RENAME COLUMN ", old->name, out);
            print_name(" ", c->name, out);
            buf_append_u8(out, 0);
        }
        if (old->type.kind != c->type.kind || old->type.precision != c->type.precision ||
            old->type.scale != c->type.scale ||
            (keeps_instants && old->is_instant != c->is_instant)) {
            print_column("MODIFY COLUMN ", c, keeps_instants, out);
            buf_append_u8(out, 0);
        }
    }
    return from->key_count == to->key_count;
}

static void print_key(const struct definition *d, struct buf *out)
{
    for (uint32_t place = 1; place <= d->key_count; place++)
        for (uint32_t i = 0; i < d->count; i++)
            if (d->columns[i].key == place)
                print_name(place > 1 ? ", " : "", d->columns[i].name, out);
}

void definition_print(const struct definition *d, uint64_t bytes, bool keeps_instants,
                      struct buf *out)
{
    const unsigned buckets = (unsigned)MIN(1 + bytes / BUCKET_BYTES, FIRST_BUCKETS_MAX);

    for (uint32_t i = 0; i < d->count; i++)
        print_column(i > 0 ? ", " : "(", &d->columns[i], keeps_instants, out);
    if (d->key_count == 0) {
        buf_printf(out, ") DUPLICATE KEY() DISTRIBUTED BY RANDOM BUCKETS %u", buckets);
        buf_append_str(out, keeps_instants ? " PROPERTIES (" CLIENT_TABLE_IN_UTC ")" : "");
        return;
    }
    buf_append_str(out, ") UNIQUE KEY(");
    print_key(d, out);
    buf_append_str(out, ") DISTRIBUTED BY HASH(");
    print_key(d, out);
    buf_printf(out, ") BUCKETS %u PROPERTIES ('enable_unique_key_merge_on_write' = 'true'%s)",
               buckets, keeps_instants ? ", " CLIENT_TABLE_IN_UTC : "");
}
