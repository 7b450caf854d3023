/* SPDX-License-Identifier: Apache-2.0 */
/* The manifest has the checksum of every file, and ends with its own. */
#include "client/backup/backup_format.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <zstd.h>

#include "client/client.h"
#include "common/base/ascii.h"
#include "common/base/check.h"

#define TRAILER "\"sha256\":\"%s\"}\n"

/* The last is either of the others with missing objects, which 0.2.0 would restore as empty tables. */
enum { FORMAT_DATABASE = 1, FORMAT_CLUSTER = 2, FORMAT_INCOMPLETE = 3 };
enum { ZSTD_LEVEL = 1, HEX_BYTES = 2 * SHA256_DIGEST_LENGTH + 1 };
enum { TRAILER_LEN = sizeof TRAILER - sizeof "%s" + HEX_BYTES - 1 };

const char *backup_text(const struct json_value *object, const char *key)
{
    return client_json_str(object, key, "");
}

bool backup_is_of_cluster(const struct json_value *snapshot)
{
    return json_value_get(snapshot, "databases") != NULL;
}

size_t backup_database_count(const struct json_value *snapshot)
{
    return backup_is_of_cluster(snapshot) ? json_value_count(json_value_get(snapshot, "databases"))
                                          : 1;
}

const struct json_value *backup_database(const struct json_value *snapshot, size_t index)
{
    return backup_is_of_cluster(snapshot)
               ? json_value_at(json_value_get(snapshot, "databases"), index)
               : snapshot;
}

bool backup_file_is_in(const struct json_value *file, const struct json_value *database)
{
    const char *name = backup_text(file, "database"); /* release 0.1 wrote none */

    return name[0] == '\0' || strcmp(name, backup_text(database, "database")) == 0;
}

static const char *sha256(struct slice bytes, char hex[HEX_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];

    TG_CHECK_MEMORY(SHA256(bytes.data, bytes.len, digest) != NULL);
    ascii_print_hex(digest, sizeof digest, hex);
    return hex;
}

/* ---- Writing ---- */

static void add_entry(struct storage *storage, struct backup_part *part, const char *name,
                      uint64_t rows, uint64_t bytes, const char *hex)
{
    struct json_writer out;

    buf_append_str(&part->entries, ",\n");
    json_writer_init(&out, &part->entries, 0);
    json_writer_object(&out);
    json_member_str(&out, "name", name);
    json_member_str(&out, "database", part->db);
    json_member_str(&out, "table", part->table);
    json_member_str(&out, "key", part->key);
    json_member_uint(&out, "rows", rows);
    json_member_uint(&out, "bytes", bytes);
    json_member_str(&out, "sha256", hex);
    json_member_str(&out, "etag", storage_etag(storage, name));
    json_writer_object_end(&out);
    TG_CHECK_MEMORY(part->entries.err == 0);
    part->rows += rows;
}

int backup_put_file(struct storage *storage, struct backup_part *part, struct slice contents,
                    uint64_t rows, struct tg_errmsg *msg)
{
    const size_t bound = ZSTD_compressBound(contents.len);
    void *bytes = tg_must_malloc(bound);
    const size_t len = ZSTD_compress(bytes, bound, contents.data, contents.len, ZSTD_LEVEL);
    char name[96], hex[HEX_BYTES];

    TG_CHECK_MEMORY(!ZSTD_isError(len));
    snprintf(name, sizeof name, "%s-%.16s.%s.zst", part->key, sha256(slice_of(bytes, len), hex),
             part->table[0] != '\0' ? "arrows" : "labels");
    int err = storage_put(storage, name, slice_of(bytes, len), msg);
    if (err == 0)
        add_entry(storage, part, name, rows, len, hex);
    free(bytes);
    return err;
}

int backup_reuse_file(struct storage *storage, struct backup_part *part, struct storage *from,
                      const struct json_value *file, struct tg_errmsg *msg)
{
    const char *name = backup_text(file, "name"), *etag = backup_text(file, "etag");
    const bool is_intact = etag[0] != '\0' && strcmp(storage_etag(from, name), etag) == 0;
    struct buf bytes = BUF_INIT;
    int err = is_intact ? 0 : backup_get_file(from, file, &bytes, msg);

    if (err == 0 && from != storage && !storage_share(storage, from, name) &&
        (!is_intact || (err = backup_get_file(from, file, &bytes, msg)) == 0))
        err = storage_put(storage, name, buf_slice(&bytes), msg);
    if (err == 0)
        add_entry(storage, part, name, client_json_uint(file, "rows"),
                  client_json_uint(file, "bytes"), backup_text(file, "sha256"));
    buf_close(&bytes);
    return err;
}

void backup_put_missing(struct buf *missing, const char *db, const char *table, const char *text)
{
    struct json_writer out;

    buf_append_str(missing, missing->len > 0 ? ",\n" : "");
    json_writer_init(&out, missing, 0);
    json_writer_object(&out);
    json_member_str(&out, "database", db);
    json_member_str(&out, "table", table);
    json_member_str(&out, "error", text);
    json_writer_object_end(&out);
    TG_CHECK_MEMORY(missing->err == 0);
}

int backup_put_manifest(struct storage *storage, const struct json_value *snapshot,
                        const char *hold, const struct buf *entries, const struct buf *missing,
                        struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;
    char hex[HEX_BYTES];

    buf_printf(&text, "{\"format\":%d,\n\"snapshot\":",
               missing->len > 0                 ? FORMAT_INCOMPLETE
               : backup_is_of_cluster(snapshot) ? FORMAT_CLUSTER
                                                : FORMAT_DATABASE);
    json_value_print(snapshot, &text);
    if (hold != NULL)
        buf_printf(&text, ",\n\"hold\":\"%s\"", hold);
    buf_append_str(&text, ",\n\"files\":[");
    if (entries->len > 0)
        buf_append(&text, entries->data + 1, entries->len - 1);
    if (missing->len > 0) {
        buf_append_str(&text, "\n],\n\"missing\":[\n");
        buf_append(&text, missing->data, missing->len);
    }
    buf_append_str(&text, "\n],\n");
    buf_printf(&text, TRAILER, sha256(buf_slice(&text), hex));
    TG_CHECK_MEMORY(text.err == 0 && entries->err == 0);
    int err = hold != NULL ? storage_put(storage, BACKUP_PROGRESS, buf_slice(&text), msg)
                           : storage_create(storage, BACKUP_MANIFEST, buf_slice(&text), msg);
    buf_close(&text);
    return err;
}

/* ---- Reading ---- */

static bool has_checksum(struct slice text)
{
    char trailer[TRAILER_LEN + 1], hex[HEX_BYTES];

    if (text.len < TRAILER_LEN)
        return false;
    text.len -= TRAILER_LEN;
    snprintf(trailer, sizeof trailer, TRAILER, sha256(text, hex));
    return memcmp(text.data + text.len, trailer, TRAILER_LEN) == 0;
}

static bool is_array(const struct json_value *value)
{
    return value != NULL && json_value_kind(value) == JSON_ARRAY;
}

static bool is_complete(const struct json_value *snapshot, uint64_t format)
{
    const struct json_value *databases = json_value_get(snapshot, "databases");

    if (format == FORMAT_DATABASE || (format == FORMAT_INCOMPLETE && databases == NULL))
        return databases == NULL && is_array(json_value_get(snapshot, "tables"));
    if (!is_array(databases))
        return false;
    JSON_FOR_EACH (database, databases)
        if (!is_array(json_value_get(database, "tables")))
            return false;
    return is_array(json_value_get(snapshot, "users")) &&
           is_array(json_value_get(snapshot, "jobs"));
}

static int by_text(const void *a, const void *b)
{
    const struct backup_entry *x = a, *y = b;
    const int order = strcmp(x->text, y->text);

    return order != 0 ? order
                      : ((uintptr_t)x->file > (uintptr_t)y->file) -
                            ((uintptr_t)x->file < (uintptr_t)y->file);
}

size_t backup_find_files(const struct backup_manifest *manifest, const char *text, size_t *first)
{
    const size_t count = json_value_count(manifest->files);
    size_t end = count;

    for (*first = 0; *first < end;) {
        const size_t middle = (*first + end) / 2;

        if (strcmp(manifest->sorted[middle].text, text) < 0)
            *first = middle + 1;
        else
            end = middle;
    }
    while (end < count && strcmp(manifest->sorted[end].text, text) == 0)
        end++;
    return end - *first;
}

static int parse_manifest(struct slice text, const char *sort_by, struct backup_manifest *m,
                          struct tg_errmsg *msg)
{
    size_t count = 0;

    if (!has_checksum(text) || json_doc_parse(text.data, text.len, NULL, &m->doc, NULL) != 0)
        return tg_fail(msg, TG_CORRUPT, BACKUP_MANIFEST " is corrupt or truncated");
    const struct json_value *root = json_doc_root(m->doc);
    const uint64_t format = client_json_uint(root, "format");
    if (format < FORMAT_DATABASE || format > FORMAT_INCOMPLETE)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "the backup has format %" PRIu64
                       ", but this program reads formats up to %d; upgrade it",
                       format, FORMAT_INCOMPLETE);
    m->snapshot = json_value_get(root, "snapshot");
    m->files = json_value_get(root, "files");
    m->missing = json_value_get(root, "missing");
    if (!is_complete(m->snapshot, format) || !is_array(m->files))
        return tg_fail(msg, TG_CORRUPT, BACKUP_MANIFEST " lacks the list of tables or files");
    m->sorted = tg_must_calloc(json_value_count(m->files) + 1, sizeof *m->sorted);
    JSON_FOR_EACH (file, m->files) {
        const char *name = backup_text(file, "name");

        if (name[0] == '\0' || name[0] == '.' ||
            name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-.")] != '\0')
            return tg_fail(msg, TG_CORRUPT, BACKUP_MANIFEST " has an invalid file name");
        m->bytes += client_json_uint(file, "bytes");
        m->sorted[count++] = (struct backup_entry){backup_text(file, sort_by), file};
    }
    qsort(m->sorted, count, sizeof *m->sorted, by_text);
    return 0;
}

void backup_manifest_close(struct backup_manifest *manifest)
{
    json_doc_close(manifest->doc);
    free(manifest->sorted);
}

int backup_get_manifest(struct storage *storage, const char *name, const char *sort_by,
                        struct backup_manifest *manifest, struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;
    int err = storage_get(storage, name, &text, msg);

    *manifest = (struct backup_manifest){0};
    if (err == 0)
        err = parse_manifest(buf_slice(&text), sort_by, manifest, msg);
    buf_close(&text);
    return err == TG_NOT_FOUND ? tg_wrap(msg, err, "not a complete backup") : err;
}

int backup_get_file(struct storage *storage, const struct json_value *file, struct buf *out,
                    struct tg_errmsg *msg)
{
    const char *name = backup_text(file, "name");
    const uint64_t bytes = client_json_uint(file, "bytes");
    char hex[HEX_BYTES];
    int err = storage_get(storage, name, out, msg);

    if (err != 0)
        return err;
    if (out->len != bytes)
        return tg_fail(msg, TG_CORRUPT,
                       "%s is corrupt or truncated: it has %zu bytes instead of %" PRIu64, name,
                       out->len, bytes);
    if (strcmp(sha256(buf_slice(out), hex), backup_text(file, "sha256")) != 0)
        return tg_fail(msg, TG_CORRUPT, "%s is corrupt: its checksum does not match", name);
    return 0;
}

int backup_decompress(struct slice file, struct buf *out, struct tg_errmsg *msg)
{
    const unsigned long long len = ZSTD_getFrameContentSize(file.data, file.len);

    buf_clear(out);
    if (len > CLIENT_BODY_BYTES_MAX || buf_reserve(out, len) != 0 ||
        ZSTD_decompress(out->data, len, file.data, file.len) != len)
        return tg_fail(msg, TG_CORRUPT, "could not decompress the file");
    out->len = len;
    return 0;
}

int backup_verify(struct storage *storage, const struct backup_manifest *manifest,
                  backup_progress *progress, backup_failure *failure, struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;
    struct json_iter files;
    uint64_t done = 0, damaged = 0;
    int err = 0;

    json_iter_init(&files, manifest->files);
    for (const struct json_value *file; err == 0 && json_iter_element(&files, &file);
         done += bytes.len) {
        if (progress != NULL)
            progress(done, manifest->bytes);
        err = backup_get_file(storage, file, &bytes, msg);
        if (err != TG_CORRUPT && err != TG_NOT_FOUND)
            continue;
        const char *table = backup_text(file, "table");
        if (failure != NULL) {
            tg_wrap(msg, err, "%s %s%s%s", table[0] != '\0' ? "table" : "the labels of",
                    backup_text(file, "database"), table[0] != '\0' ? "." : "", table);
            failure(msg->text);
        }
        damaged++;
        err = 0;
    }
    buf_close(&bytes);
    if (err == 0 && damaged > 0)
        return tg_fail(msg, TG_CORRUPT,
                       "%" PRIu64 " of the backup's files cannot be read; a restore leaves out "
                       "their tables and labels",
                       damaged);
    return err;
}
