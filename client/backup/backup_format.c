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
    const struct json_value *value = json_value_get(object, key);

    /* The parser ends each string with a NUL. */
    return value != NULL && json_value_kind(value) == JSON_STRING
               ? (const char *)json_value_text(value).data
               : "";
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

int backup_put_file(struct storage *storage, struct backup_files *files, const char *db,
                    const char *table, struct slice contents, uint64_t rows, struct tg_errmsg *msg)
{
    const size_t bound = ZSTD_compressBound(contents.len);
    void *bytes = tg_must_malloc(bound);
    const size_t len = ZSTD_compress(bytes, bound, contents.data, contents.len, ZSTD_LEVEL);
    char name[48], hex[HEX_BYTES];

    TG_CHECK_MEMORY(!ZSTD_isError(len));
    snprintf(name, sizeof name, "%06" PRIu64 ".%s.zst", ++files->count,
             table[0] != '\0' ? "arrows" : "labels");
    buf_printf(&files->entries, "%s{\"name\":\"%s\",\"database\":", files->count > 1 ? ",\n" : "",
               name);
    json_append_cstr(&files->entries, db);
    buf_append_str(&files->entries, ",\"table\":");
    json_append_cstr(&files->entries, table);
    buf_printf(&files->entries, ",\"rows\":%" PRIu64 ",\"bytes\":%zu,\"sha256\":\"%s\"}", rows, len,
               sha256(slice_of(bytes, len), hex));
    int err = storage->put(storage, name, slice_of(bytes, len), msg);
    free(bytes);
    return err;
}

void backup_put_missing(struct backup_files *files, const char *db, const char *table,
                        const char *text)
{
    struct json_writer out;

    buf_append_str(&files->missing, files->missing.len > 0 ? ",\n" : "");
    json_writer_init(&out, &files->missing, 0);
    json_writer_object(&out);
    json_member_str(&out, "database", db);
    json_member_str(&out, "table", table);
    json_member_str(&out, "error", text);
    json_writer_object_end(&out);
    TG_CHECK_MEMORY(files->missing.err == 0);
}

int backup_put_manifest(struct storage *storage, const struct json_value *snapshot,
                        const struct backup_files *files, struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;
    char hex[HEX_BYTES];

    buf_printf(&text, "{\"format\":%d,\n\"snapshot\":",
               files->missing.len > 0           ? FORMAT_INCOMPLETE
               : backup_is_of_cluster(snapshot) ? FORMAT_CLUSTER
                                                : FORMAT_DATABASE);
    json_value_print(snapshot, &text);
    buf_append_str(&text, ",\n\"files\":[\n");
    buf_append(&text, files->entries.data, files->entries.len);
    if (files->missing.len > 0) {
        buf_append_str(&text, "\n],\n\"missing\":[\n");
        buf_append(&text, files->missing.data, files->missing.len);
    }
    buf_append_str(&text, "\n],\n");
    buf_printf(&text, TRAILER, sha256(buf_slice(&text), hex));
    TG_CHECK_MEMORY(text.err == 0 && files->entries.err == 0);
    int err = storage->put(storage, BACKUP_MANIFEST, buf_slice(&text), msg);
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
    struct json_iter iter;

    if (format == FORMAT_DATABASE || (format == FORMAT_INCOMPLETE && databases == NULL))
        return databases == NULL && is_array(json_value_get(snapshot, "tables"));
    if (!is_array(databases))
        return false;
    json_iter_init(&iter, databases);
    for (const struct json_value *database; json_iter_element(&iter, &database);)
        if (!is_array(json_value_get(database, "tables")))
            return false;
    return is_array(json_value_get(snapshot, "users")) &&
           is_array(json_value_get(snapshot, "jobs"));
}

static int parse_manifest(struct slice text, struct backup_manifest *m, struct tg_errmsg *msg)
{
    struct json_iter files;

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
    json_iter_init(&files, m->files);
    for (const struct json_value *file; json_iter_element(&files, &file);) {
        const char *name = backup_text(file, "name");

        if (name[0] == '\0' || name[0] == '.' ||
            name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-.")] != '\0')
            return tg_fail(msg, TG_CORRUPT, BACKUP_MANIFEST " has an invalid file name");
        m->bytes += client_json_uint(file, "bytes");
    }
    return 0;
}

int backup_get_manifest(struct storage *storage, struct backup_manifest *manifest,
                        struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;
    int err = storage->get(storage, BACKUP_MANIFEST, &text, msg);

    *manifest = (struct backup_manifest){0};
    if (err == 0)
        err = parse_manifest(buf_slice(&text), manifest, msg);
    buf_close(&text);
    return err == TG_NOT_FOUND ? tg_wrap(msg, err, "not a complete backup") : err;
}

int backup_get_file(struct storage *storage, const struct json_value *file, struct buf *out,
                    struct tg_errmsg *msg)
{
    const char *name = backup_text(file, "name");
    const uint64_t bytes = client_json_uint(file, "bytes");
    char hex[HEX_BYTES];
    int err = storage->get(storage, name, out, msg);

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
    if (len > STORAGE_OBJECT_BYTES_MAX || buf_reserve(out, len) != 0 ||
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
