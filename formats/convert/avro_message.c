/* SPDX-License-Identifier: Apache-2.0 */
/* The format is described under "Wire format" in the documentation of Confluent's Schema Registry. */
#include "formats/convert/avro_message.h"

#include "common/base/endian.h"
#include "common/base/hash.h"

enum { HEADER_BYTES = 5 };

struct avro_entry {
    int64_t tagged_id;          /* from tag_id() */
    struct avro_schema *schema; /* NULL if it is unusable */
    UT_hash_handle hh;
    char fault[];
};

/* Combines an id with whether a key or a value uses it, for the hash table. */
static int64_t tag_id(int32_t id, bool is_key)
{
    return (int64_t)id * 2 + is_key;
}

static const struct avro_entry *find(const struct avro_schemas *schemas, int32_t id, bool is_key)
{
    const int64_t tagged_id = tag_id(id, is_key);
    const struct avro_entry *entry;

    HASH_FIND(hh, schemas->entries, &tagged_id, sizeof tagged_id, entry);
    return entry;
}

bool avro_message_id(struct slice message, int32_t *id)
{
    if (message.len < HEADER_BYTES || message.data[0] != 0 || message.data[1] >= 0x80)
        return false;
    *id = (int32_t)load_u32be(message.data + 1);
    return true;
}

static int decode(const struct avro_schemas *schemas, struct slice message, bool is_key,
                  struct buf *out, struct avro_decoding *decoding, struct tg_errmsg *msg)
{
    int32_t id = 0;

    if (!avro_message_id(message, &id))
        return tg_fail(msg, TG_SYNTAX,
                       "it does not begin with a zero byte and a schema id; check that the "
                       "producer uses a schema registry's Avro serializer");
    const struct avro_entry *entry = find(schemas, id, is_key);
    if (entry == NULL)
        return tg_fail(msg, TG_SYNTAX,
                       "the schema registry has no schema %d; check that the producer uses the "
                       "same registry",
                       id);
    if (entry->schema == NULL)
        return tg_fail(msg, TG_INVALID, "schema %d cannot be used: %s", id, entry->fault);
    const int err = avro_datum_decode(
        entry->schema, slice_of(message.data + HEADER_BYTES, message.len - HEADER_BYTES), out,
        decoding, msg);

    return err == 0 || err == TG_NOMEM ? err : tg_wrap(msg, err, "with schema %d", id);
}

int avro_message_decode(const struct avro_schemas *schemas, struct slice message, struct buf *out,
                        struct avro_decoding *decoding, struct tg_errmsg *msg)
{
    return decode(schemas, message, false, out, decoding, msg);
}

int avro_message_decode_key(const struct avro_schemas *schemas, struct slice key, struct buf *out,
                            struct avro_decoding *decoding, struct tg_errmsg *msg)
{
    return decode(schemas, key, true, out, decoding, msg);
}

bool avro_schemas_has(const struct avro_schemas *schemas, int32_t id, bool is_key)
{
    return find(schemas, id, is_key) != NULL;
}

void avro_schemas_add(struct avro_schemas *schemas, int32_t id, bool is_key,
                      struct avro_schema *schema, const char *fault)
{
    const size_t fault_len = schema == NULL ? strlen(fault) : 0;
    const size_t bytes = sizeof(struct avro_entry) + fault_len + 1;
    struct avro_entry *entry = tg_must_calloc(1, bytes);

    TG_CHECK(!avro_schemas_has(schemas, id, is_key));
    entry->tagged_id = tag_id(id, is_key);
    entry->schema = schema;
    if (schema == NULL)
        memcpy(entry->fault, fault, fault_len);
    HASH_ADD(hh, schemas->entries, tagged_id, sizeof entry->tagged_id, entry);
    schemas->bytes += bytes + (schema != NULL ? schema->bytes : 0);
}

void avro_schemas_clear(struct avro_schemas *schemas)
{
    struct avro_entry *entry = schemas->entries;

    HASH_CLEAR(hh, schemas->entries);
    for (struct avro_entry *next; entry != NULL; entry = next) {
        next = entry->hh.next;
        avro_schema_close(entry->schema);
        free(entry);
    }
    schemas->bytes = 0;
}
