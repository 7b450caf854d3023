/* SPDX-License-Identifier: Apache-2.0 */
/* Anyone who can register a schema controls this input. Each JSON value is compiled once, so that work is
 * proportional to the text. The description repeats a named type wherever it is used, and could grow
 * exponentially, so its size is checked at every node. */
#include "formats/convert/avro_schema.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/hash.h"
#include "common/base/memory_account.h"
#include "common/base/utf8.h"
#include "common/types/types.h"
#include "formats/convert/big_number.h"

#define CONNECT_PREFIX  "org.apache.kafka.connect.data."
#define DEBEZIUM_PREFIX "io.debezium."
#define SHOWN(text)                                    \
    (int)utf8_prefix_len((text).data, (text).len, 64), \
        (text).len > 0 ? (const char *)(text).data : ""

enum {
    FULL_NAME_BYTES_MAX = 1024,
    GRAPH_BYTES_MAX = 4 * 1024 * 1024,
    ATTRIBUTES_MAX = 64, /* of one type; bounds the lookups for each use of a named type */
    /* A parsed JSON value takes 16 bytes, and those of a description have 5 bytes of text or more. */
    PARSED_BYTES_PER_BYTE = 5
};

/* One allocation of a schema. They are freed together. */
struct avro_block {
    struct avro_block *next;
    void *data[];
};

struct named_type {
    struct avro_node *node;
    bool is_open; /* its fields are being compiled */
    UT_hash_handle hh;
};

struct compiler {
    struct avro_schema *schema;
    struct named_type *names;
    struct buf scratch;
    struct buf description;
    size_t visits; /* of nodes and branches, for the description */
    int err;       /* the first; a function that returns NULL has set it */
    struct tg_errmsg *msg;
};

static const struct {
    const char *avro, *connect;
} KINDS[] = {[AVRO_NULL] = {"null", "string"},     [AVRO_BOOLEAN] = {"boolean", "boolean"},
             [AVRO_INT] = {"int", "int32"},        [AVRO_LONG] = {"long", "int64"},
             [AVRO_FLOAT] = {"float", "float"},    [AVRO_DOUBLE] = {"double", "double"},
             [AVRO_BYTES] = {"bytes", "bytes"},    [AVRO_STRING] = {"string", "string"},
             [AVRO_FIXED] = {"fixed", "bytes"},    [AVRO_ENUM] = {"enum", "string"},
             [AVRO_RECORD] = {"record", "struct"}, [AVRO_ARRAY] = {"array", "array"},
             [AVRO_MAP] = {"map", "map"}};

static const struct logical_type {
    const char *avro;    /* its logicalType, or NULL */
    const char *connect; /* its name in a description, or NULL */
    enum avro_kind kind;
    enum avro_meaning meaning;
    int32_t scale;
    uint32_t size; /* that an AVRO_FIXED must have, or 0 for any */
} LOGICAL_TYPES[] = {
    {"date", DEBEZIUM_PREFIX "time.Date", AVRO_INT, AVRO_DATE, 0, 0},
    {NULL, CONNECT_PREFIX "Date", AVRO_INT, AVRO_DATE, 0, 0},
    {"time-millis", DEBEZIUM_PREFIX "time.Time", AVRO_INT, AVRO_TIME, 3, 0},
    {NULL, CONNECT_PREFIX "Time", AVRO_INT, AVRO_TIME, 3, 0},
    {"time-micros", DEBEZIUM_PREFIX "time.MicroTime", AVRO_LONG, AVRO_TIME, 6, 0},
    {NULL, DEBEZIUM_PREFIX "time.NanoTime", AVRO_LONG, AVRO_TIME, 9, 0},
    {"local-timestamp-millis", DEBEZIUM_PREFIX "time.Timestamp", AVRO_LONG, AVRO_LOCAL_TIMESTAMP, 3,
     0},
    {NULL, CONNECT_PREFIX "Timestamp", AVRO_LONG, AVRO_LOCAL_TIMESTAMP, 3, 0},
    {"local-timestamp-micros", DEBEZIUM_PREFIX "time.MicroTimestamp", AVRO_LONG,
     AVRO_LOCAL_TIMESTAMP, 6, 0},
    {"local-timestamp-nanos", DEBEZIUM_PREFIX "time.NanoTimestamp", AVRO_LONG, AVRO_LOCAL_TIMESTAMP,
     9, 0},
    {"timestamp-millis", DEBEZIUM_PREFIX "time.ZonedTimestamp", AVRO_LONG, AVRO_INSTANT, 3, 0},
    {"timestamp-micros", DEBEZIUM_PREFIX "time.ZonedTimestamp", AVRO_LONG, AVRO_INSTANT, 6, 0},
    {"timestamp-nanos", NULL, AVRO_LONG, AVRO_INSTANT, 9, 0},
    {"decimal", CONNECT_PREFIX "Decimal", AVRO_BYTES, AVRO_DECIMAL, 0, 0},
    {"decimal", CONNECT_PREFIX "Decimal", AVRO_FIXED, AVRO_DECIMAL, 0, 0},
    {"big-decimal", NULL, AVRO_BYTES, AVRO_BIG_DECIMAL, 0, 0},
    {"uuid", DEBEZIUM_PREFIX "data.Uuid", AVRO_STRING, AVRO_PLAIN, 0, 0},
    {"uuid", DEBEZIUM_PREFIX "data.Uuid", AVRO_FIXED, AVRO_UUID, 0, 16},
    {"duration", DEBEZIUM_PREFIX "time.Interval", AVRO_FIXED, AVRO_DURATION, 0, 12}};

/* Records why the schema is invalid, and returns NULL. `subject` is the name that the reason is about. */
static void *refuse(struct compiler *c, const char *reason, struct slice subject)
{
    if (c->err == 0 && subject.len > 0)
        c->err = tg_fail(c->msg, TG_INVALID, "`%.*s` %s", SHOWN(subject), reason);
    else if (c->err == 0)
        c->err = tg_fail(c->msg, TG_INVALID, "a type %s", reason);
    return NULL;
}

/* Zeroed memory that lasts as long as the schema. */
static void *allocate(struct compiler *c, size_t bytes)
{
    if (c->schema->bytes + bytes > GRAPH_BYTES_MAX)
        return refuse(c, "has too many members", slice_str(""));
    struct avro_block *block = memory_calloc(sizeof *block + bytes);

    if (block == NULL) {
        c->err = TG_NOMEM;
        return NULL;
    }
    block->next = c->schema->blocks;
    c->schema->blocks = block;
    c->schema->bytes += sizeof *block + bytes + 2 * MEMORY_BLOCK_OVERHEAD;
    return block->data;
}

/* Copies the scratch buffer into the schema. */
static struct slice keep_scratch(struct compiler *c)
{
    void *copy = c->scratch.err == 0 ? allocate(c, c->scratch.len) : NULL;

    if (copy == NULL) {
        c->err = c->err != 0 ? c->err : TG_NOMEM;
        return slice_str("");
    }
    return slice_of(memcpy(copy, c->scratch.data, c->scratch.len), c->scratch.len);
}

static struct slice attribute(const struct json_value *definition, const char *name)
{
    return json_value_text(json_value_get(definition, name));
}

static bool parse_int(struct slice text, int32_t *number)
{
    union type_value value = {0};
    const bool is_valid =
        text.len > 0 && text.len < TYPE_TEXT_MAX &&
        type_parse((struct column_type){.kind = TYPE_INT}, (const char *)text.data, text.len,
                   &(struct type_rules){.exact = true}, &value) == TYPE_PARSED;

    *number = value.i32;
    return is_valid;
}

/* ---- Names ---- */

/* Puts the full name into the scratch buffer. `space` applies only to a name without a dot. */
static bool qualify(struct compiler *c, struct slice space, struct slice name)
{
    if (name.len == 0 || memchr(name.data, '.', name.len) != NULL)
        space.len = 0;
    if (name.len == 0 || space.len + name.len >= FULL_NAME_BYTES_MAX) {
        refuse(c, "has no name, or one that is too long", name);
        return false;
    }
    buf_clear(&c->scratch);
    buf_append(&c->scratch, space.data, space.len);
    buf_append_str(&c->scratch, space.len > 0 ? "." : "");
    buf_append(&c->scratch, name.data, name.len);
    c->err = c->scratch.err;
    return c->err == 0;
}

static struct named_type *find_name(const struct compiler *c, struct slice name)
{
    struct named_type *found;

    HASH_FIND(hh, c->names, name.data, name.len, found);
    return found;
}

/* Like Java's Avro, it also looks outside the namespace. */
static const struct avro_node *resolve(struct compiler *c, struct slice space, struct slice name)
{
    if (!qualify(c, space, name))
        return NULL;
    struct named_type *named = find_name(c, buf_slice(&c->scratch));

    if (named == NULL && (named = find_name(c, name)) == NULL)
        return refuse(c, "is not defined", name);
    named->node->is_opaque |= named->is_open;
    return named->node;
}

/* Several references may contain the same type. With different definitions, a use would be ambiguous. */
static const struct avro_node *redefine(struct compiler *c, const struct avro_node *node,
                                        const struct json_value *definition)
{
    buf_clear(&c->scratch);
    json_value_print(node->definition, &c->scratch);
    const size_t len = c->scratch.len;

    json_value_print(definition, &c->scratch);
    if ((c->err = c->scratch.err) != 0)
        return NULL;
    return slice_equal(slice_of(c->scratch.data, len),
                       slice_of(c->scratch.data + len, c->scratch.len - len))
               ? node
               : refuse(c, "has two different definitions", node->name);
}

/* ---- Logical types ---- */

static const struct logical_type *find_logical_type(const struct avro_node *node, bool by_connect)
{
    const struct slice name =
        attribute(node->definition, by_connect ? "connect.name" : "logicalType");

    for (size_t i = 0; name.len > 0 && i < sizeof LOGICAL_TYPES / sizeof LOGICAL_TYPES[0]; i++) {
        const struct logical_type *type = &LOGICAL_TYPES[i];
        const char *known = by_connect ? type->connect : type->avro;

        if (known != NULL && slice_equal_str(name, known) && type->kind == node->kind &&
            (type->size == 0 || type->size == node->count))
            return type;
    }
    return NULL;
}

/* An unknown logical type is ignored, as the specification demands. AvroConverter gives Connect's
 * Timestamp both attributes; Debezium means a local time by it, and Avro an instant. */
static const struct avro_node *add_logical_type(struct compiler *c, struct avro_node *node)
{
    const bool prefers_connect = c->schema->form == AVRO_FORM_CONNECT;
    const struct logical_type *type = find_logical_type(node, prefers_connect);

    if (type == NULL && (type = find_logical_type(node, !prefers_connect)) == NULL)
        return node;
    node->meaning = type->meaning;
    node->scale = type->scale;
    node->connect_name = type->connect;
    if (node->meaning != AVRO_DECIMAL)
        return node;
    const struct json_value *scale = json_value_get(node->definition, "scale");
    const struct json_value *parameters = json_value_get(node->definition, "connect.parameters");

    scale = scale != NULL ? scale : json_value_get(parameters, "scale");
    if (scale != NULL &&
        (!parse_int(json_value_text(scale), &node->scale) || node->scale > BIG_NUMBER_DIGITS_MAX ||
         node->scale < -BIG_NUMBER_DIGITS_MAX))
        return refuse(c, "has an invalid scale", slice_str("decimal"));
    return node;
}

/* The two records that Connect and Debezium use in place of a type that Avro lacks. */
static enum avro_meaning meaning_of_record(const struct avro_node *node)
{
    if (node->count != 2)
        return AVRO_PLAIN;
    if (slice_equal_str(node->name, DEBEZIUM_PREFIX "data.VariableScaleDecimal") &&
        node->members[0].type->kind == AVRO_INT && node->members[1].type->kind == AVRO_BYTES)
        return AVRO_SCALED_DECIMAL;
    const bool is_entry =
        slice_equal_str(node->name, "io.confluent.connect.avro.MapEntry") ||
        slice_equal_str(attribute(node->definition, "connect.internal.type"), "MapEntry");

    return is_entry && !node->is_opaque ? AVRO_PAIR : AVRO_PLAIN;
}

/* ---- Types. `space` is the namespace of the enclosing named type. ---- */

static const struct avro_node *compile(struct compiler *c, const struct json_value *definition,
                                       struct slice space, int depth);

static struct avro_node *add_node(struct compiler *c, enum avro_kind kind,
                                  const struct json_value *definition)
{
    struct avro_node *node = allocate(c, sizeof *node);

    if (node != NULL)
        *node = (struct avro_node){.kind = kind, .definition = definition};
    return node;
}

/* Makes room for a member for each element of the list. */
static struct avro_member *add_members(struct compiler *c, struct avro_node *node,
                                       const struct json_value *list)
{
    if (json_value_kind(list) != JSON_ARRAY)
        return refuse(c, "lacks its list of fields or symbols", node->name);
    node->count = (uint32_t)json_value_count(list);
    struct avro_member *members = allocate(c, node->count * sizeof *members);

    node->members = members;
    return members;
}

/* Keeps the name as a JSON string, between two other texts. */
static struct slice keep_quoted(struct compiler *c, const char *before, struct slice name,
                                const char *after)
{
    buf_clear(&c->scratch);
    buf_append_str(&c->scratch, before);
    json_append_string(&c->scratch, name);
    buf_append_str(&c->scratch, after);
    return keep_scratch(c);
}

static void compile_fields(struct compiler *c, struct avro_node *node, int depth)
{
    const struct json_value *field, *fields = json_value_get(node->definition, "fields");
    const uint8_t *dot = memrchr(node->name.data, '.', node->name.len);
    const struct slice space =
        slice_of(node->name.data, dot != NULL ? (size_t)(dot - node->name.data) : 0);
    struct avro_member *member = add_members(c, node, fields);
    struct json_iter iter;

    for (json_iter_init(&iter, fields); c->err == 0 && json_iter_element(&iter, &field); member++) {
        if (json_value_kind(json_value_get(field, "name")) != JSON_STRING) {
            refuse(c, "has a field without a name", node->name);
            return;
        }
        member->text = keep_quoted(c, ",", attribute(field, "name"), ":");
        member->type = compile(c, json_value_get(field, "type"), space, depth + 1);
    }
    if (c->err == 0)
        node->meaning = meaning_of_record(node);
}

static void compile_symbols(struct compiler *c, struct avro_node *node)
{
    const struct json_value *symbol, *symbols = json_value_get(node->definition, "symbols");
    struct avro_member *member = add_members(c, node, symbols);
    struct json_iter iter;

    for (json_iter_init(&iter, symbols); c->err == 0 && json_iter_element(&iter, &symbol); member++)
        if (json_value_kind(symbol) == JSON_STRING)
            member->text = keep_quoted(c, "", json_value_text(symbol), "");
        else
            refuse(c, "has a symbol that is no string", node->name);
}

static void compile_fixed(struct compiler *c, struct avro_node *node)
{
    int32_t size = 0;

    if (!parse_int(attribute(node->definition, "size"), &size) || size < 0) {
        refuse(c, "has an invalid size", node->name);
        return;
    }
    node->count = (uint32_t)size;
    add_logical_type(c, node);
}

static const struct avro_node *compile_named(struct compiler *c, enum avro_kind kind,
                                             const struct json_value *definition,
                                             struct slice space, int depth)
{
    const struct json_value *own_space = json_value_get(definition, "namespace");

    if (!qualify(c, json_value_kind(own_space) == JSON_STRING ? json_value_text(own_space) : space,
                 attribute(definition, "name")))
        return NULL;
    struct named_type *named = find_name(c, buf_slice(&c->scratch));
    if (named != NULL)
        return redefine(c, named->node, definition);
    struct avro_node *node = add_node(c, kind, definition);
    if (node == NULL || (named = allocate(c, sizeof *named)) == NULL)
        return NULL;
    node->name = keep_scratch(c);
    if (c->err != 0)
        return NULL;
    *named = (struct named_type){.node = node, .is_open = true};
    HASH_ADD_KEYPTR(hh, c->names, node->name.data, node->name.len, named);
    if (kind == AVRO_RECORD)
        compile_fields(c, node, depth);
    else if (kind == AVRO_ENUM)
        compile_symbols(c, node);
    else
        compile_fixed(c, node);
    named->is_open = false;
    return c->err == 0 ? node : NULL;
}

/* The value of a union is that of its branch. Records alone would not tell which branch that was. */
static const struct avro_node *compile_union(struct compiler *c, const struct json_value *branches,
                                             struct slice space, int depth)
{
    struct avro_node *node = add_node(c, AVRO_UNION, NULL);
    struct avro_member *members = node != NULL ? add_members(c, node, branches) : NULL;
    const struct json_value *branch;
    uint32_t types = 0, records = 0;
    struct json_iter iter;

    if (members == NULL)
        return NULL;
    json_iter_init(&iter, branches);
    for (uint32_t i = 0; json_iter_element(&iter, &branch); i++) {
        if ((members[i].type = compile(c, branch, space, depth + 1)) == NULL)
            return NULL;
        if (members[i].type->kind == AVRO_UNION)
            return refuse(c, "directly contains another", slice_str("union"));
        types += members[i].type->kind != AVRO_NULL;
        records += members[i].type->kind == AVRO_RECORD;
        node->has_text_branch |=
            members[i].type->kind == AVRO_STRING || members[i].type->kind == AVRO_ENUM;
    }
    node->is_opaque = types > 1;
    for (uint32_t i = 0; records > 1 && i < node->count && c->err == 0; i++)
        if (members[i].type->kind == AVRO_RECORD)
            members[i].text =
                keep_quoted(c, ",\"" AVRO_TYPE_MEMBER "\":", members[i].type->name, "");
    return c->err == 0 ? node : NULL;
}

/* Returns AVRO_UNION for a name that is not one of Avro's own. */
static enum avro_kind kind_named(struct slice name)
{
    enum avro_kind kind = AVRO_NULL;

    while (kind < AVRO_UNION && !slice_equal_str(name, KINDS[kind].avro))
        kind++;
    return slice_equal_str(name, "error") ? AVRO_RECORD : kind;
}

static const struct avro_node *compile(struct compiler *c, const struct json_value *definition,
                                       struct slice space, int depth)
{
    const bool is_object = json_value_kind(definition) == JSON_OBJECT;
    const struct json_value *type = is_object ? json_value_get(definition, "type") : definition;
    const struct slice name = json_value_text(type);
    const enum avro_kind kind = kind_named(name);

    if (c->err != 0)
        return NULL;
    if (depth > AVRO_DEPTH_MAX)
        return refuse(c, "is nested too deeply", name);
    if (json_value_kind(definition) == JSON_ARRAY)
        return compile_union(c, definition, space, depth);
    if (json_value_kind(type) != JSON_STRING || json_value_count(definition) > ATTRIBUTES_MAX)
        return refuse(c, "is missing or malformed", slice_str(""));
    if (kind == AVRO_UNION || (!is_object && kind > AVRO_STRING))
        return resolve(c, space, name);
    if (kind == AVRO_RECORD || kind == AVRO_ENUM || kind == AVRO_FIXED)
        return compile_named(c, kind, definition, space, depth);
    struct avro_node *node = add_node(c, kind, definition);
    if (node == NULL || kind <= AVRO_STRING)
        return node != NULL ? add_logical_type(c, node) : NULL;
    node->items = compile(c, json_value_get(definition, kind == AVRO_ARRAY ? "items" : "values"),
                          space, depth + 1);
    return node->items != NULL ? node : NULL;
}

/* ---- The description ---- */

/* Where a type is used. */
struct use {
    struct slice field; /* avro_member.text of the field that has the type, or empty */
    bool has_type_member;
    bool is_optional;
    int depth;
};

static void describe(struct compiler *c, const struct avro_node *node, struct use use);

static void describe_child(struct compiler *c, const char *key, const struct avro_node *node,
                           struct use parent)
{
    buf_printf(&c->description, ",\"%s\":", key);
    describe(c, node, (struct use){.depth = parent.depth + 1});
}

static void describe_fields(struct compiler *c, const struct avro_node *node, struct use use)
{
    struct buf *out = &c->description;

    buf_append_str(out, ",\"fields\":[");
    if (use.has_type_member)
        buf_append_str(out, "{\"type\":\"string\",\"optional\":false,\"field\":\"" AVRO_TYPE_MEMBER
                            "\"}");
    for (uint32_t i = 0; i < node->count && c->err == 0; i++) {
        buf_append_str(out, i > 0 || use.has_type_member ? "," : "");
        describe(c, node->members[i].type,
                 (struct use){.field = node->members[i].text, .depth = use.depth + 1});
    }
    buf_append_u8(out, ']');
}

static void describe_name(struct compiler *c, const struct avro_node *node)
{
    struct slice name = attribute(node->definition, "connect.name");

    if (node->connect_name != NULL)
        name = slice_str(node->connect_name);
    else if (node->meaning == AVRO_SCALED_DECIMAL)
        name = node->name;
    /* The text form does not turn these bytes into the number that the name promises. */
    if (name.len == 0 ||
        (c->schema->form == AVRO_FORM_TEXT && slice_equal_str(name, DEBEZIUM_PREFIX "data.Bits")))
        return;
    buf_append_str(&c->description, ",\"name\":");
    json_append_string(&c->description, name);
}

static void describe_parameters(struct compiler *c, const struct avro_node *node)
{
    const struct json_value *given = json_value_get(node->definition, "connect.parameters");
    struct buf *out = &c->description;
    int32_t precision = 0;

    if (json_value_kind(given) == JSON_OBJECT) {
        buf_append_str(out, ",\"parameters\":");
        json_value_print(given, out);
    } else if (node->meaning == AVRO_DECIMAL) {
        buf_printf(out, ",\"parameters\":{\"scale\":\"%d\"", node->scale);
        if (parse_int(attribute(node->definition, "precision"), &precision))
            buf_printf(out, ",\"connect.decimal.precision\":\"%d\"", precision);
        buf_append_u8(out, '}');
    }
}

/* The Connect type of a node that is not opaque. */
static const char *connect_type(const struct avro_node *node, bool has_pairs)
{
    const struct slice narrow = attribute(node->definition, "connect.type");

    if (node->meaning == AVRO_INSTANT || node->meaning == AVRO_BIG_DECIMAL ||
        node->meaning == AVRO_UUID || node->meaning == AVRO_DURATION)
        return "string";
    if (node->kind == AVRO_INT && slice_equal_str(narrow, "int8"))
        return "int8";
    if (node->kind == AVRO_INT && slice_equal_str(narrow, "int16"))
        return "int16";
    return has_pairs ? "map" : KINDS[node->kind].connect;
}

static void describe_type(struct compiler *c, const struct avro_node *node, struct use use)
{
    const bool has_pairs = c->schema->form == AVRO_FORM_CONNECT && node->kind == AVRO_ARRAY &&
                           node->items->meaning == AVRO_PAIR;

    buf_printf(&c->description, "\"type\":\"%s\"", connect_type(node, has_pairs));
    if (has_pairs) {
        describe_child(c, "keys", node->items->members[0].type, use);
        describe_child(c, "values", node->items->members[1].type, use);
    } else if (node->kind == AVRO_ARRAY) {
        describe_child(c, "items", node->items, use);
    } else if (node->kind == AVRO_MAP) {
        buf_append_str(&c->description, ",\"keys\":{\"type\":\"string\",\"optional\":false}");
        describe_child(c, "values", node->items, use);
    } else if (node->kind == AVRO_RECORD) {
        describe_fields(c, node, use);
    }
    describe_name(c, node);
    describe_parameters(c, node);
}

static bool may_be_container(const struct avro_node *node)
{
    for (uint32_t i = 0; node->kind == AVRO_UNION && i < node->count; i++)
        if (node->members[i].type->kind >= AVRO_RECORD)
            return true;
    return node->kind == AVRO_RECORD;
}

static void describe(struct compiler *c, const struct avro_node *node, struct use use)
{
    const struct avro_node *type = node;
    struct buf *out = &c->description;

    c->visits += 1 + (node->kind == AVRO_UNION ? node->count : 0);
    if (c->err != 0)
        return;
    if (MAX(out->len, c->visits) > AVRO_SCHEMA_BYTES_MAX || use.depth > AVRO_DEPTH_MAX) {
        refuse(c, "is too large or too deep once its named types are written out", slice_str(""));
        return;
    }
    for (uint32_t i = 0; node->kind == AVRO_UNION && i < node->count; i++)
        if (node->members[i].type->kind == AVRO_NULL)
            use.is_optional = true;
        else if (!node->is_opaque)
            type = node->members[i].type;
    buf_append_u8(out, '{');
    if (type->kind != AVRO_UNION && (!type->is_opaque || use.depth == 0))
        describe_type(c, type, use);
    else if (may_be_container(type))
        buf_append_str(out, "\"type\":\"string\",\"name\":\"" DEBEZIUM_PREFIX "data.Json\"");
    else
        buf_append_str(out, "\"type\":\"string\"");
    buf_printf(out, ",\"optional\":%s",
               use.is_optional || type->kind == AVRO_NULL ? "true" : "false");
    if (use.field.len > 0) {
        buf_append_str(out, ",\"field\":");
        buf_append(out, use.field.data + strlen(","), use.field.len - strlen(",:"));
    }
    buf_append_u8(out, '}');
    c->err = c->err != 0 ? c->err : out->err;
}

/* Finding an element of a JSON array takes linear time, which each message would otherwise pay. */
static void index_descriptions(struct compiler *c)
{
    const struct json_value *list = json_doc_root(c->schema->doc), *description;
    const struct json_value **to = allocate(c, json_value_count(list) * sizeof *to);
    struct json_iter iter;

    c->schema->descriptions = to;
    for (json_iter_init(&iter, list); to != NULL && json_iter_element(&iter, &description); to++)
        *to = description;
}

static void describe_root(struct compiler *c)
{
    const struct avro_node *root = c->schema->root;
    struct buf *out = &c->description;

    buf_append_u8(out, '[');
    if (root->kind != AVRO_UNION)
        describe(c, root, (struct use){0});
    for (uint32_t i = 0; root->kind == AVRO_UNION && i < root->count && c->err == 0; i++) {
        buf_append_str(out, i > 0 ? "," : "");
        describe(c, root->members[i].type,
                 (struct use){.has_type_member = root->members[i].text.len > 0});
    }
    buf_append_u8(out, ']');
    if (c->err != 0 || (c->err = out->err) != 0)
        return;
    c->err = json_doc_parse(out->data, out->len, NULL, &c->schema->doc, NULL);
    TG_CHECK(c->err == 0 || c->err == TG_NOMEM);
    if (c->err == 0)
        index_descriptions(c);
    c->schema->bytes += out->len * PARSED_BYTES_PER_BYTE;
}

int avro_schema_compile(const struct slice *texts, size_t count, enum avro_form form,
                        struct avro_schema **schema, struct tg_errmsg *msg)
{
    struct json_doc **docs = tg_must_calloc(count, sizeof *docs);
    struct compiler c = {.schema = tg_must_calloc(1, sizeof *c.schema), .msg = msg};
    size_t bytes = 0;

    TG_CHECK(count > 0);
    *c.schema = (struct avro_schema){.form = form, .bytes = sizeof *c.schema};
    for (size_t i = 0; i < count && c.err == 0; i++) {
        if ((bytes += texts[i].len) > AVRO_SCHEMA_BYTES_MAX)
            c.err = tg_fail(msg, TG_INVALID, "it has more than %d bytes", AVRO_SCHEMA_BYTES_MAX);
        else if ((c.err = json_doc_parse(texts[i].data, texts[i].len, NULL, &docs[i], msg)) == 0)
            c.schema->root = compile(&c, json_doc_root(docs[i]), slice_str(""), 0);
    }
    if (c.err == 0)
        describe_root(&c);
    HASH_CLEAR(hh, c.names);
    buf_close(&c.scratch);
    buf_close(&c.description);
    for (size_t i = 0; i < count; i++)
        json_doc_close(docs[i]);
    free(docs);
    if (c.err != 0)
        avro_schema_close(c.schema);
    *schema = c.err == 0 ? c.schema : NULL;
    return c.err == TG_SYNTAX ? TG_INVALID : c.err;
}

void avro_schema_close(struct avro_schema *schema)
{
    if (schema == NULL)
        return;
    for (struct avro_block *block; (block = schema->blocks) != NULL; memory_free(block))
        schema->blocks = block->next;
    json_doc_close(schema->doc);
    free(schema);
}
