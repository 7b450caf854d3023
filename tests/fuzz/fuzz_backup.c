/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the reader of backups. The input is every file, and with a valid checksum the manifest. */
#include <openssl/sha.h>
#include <string.h>

#include "client/backup/backup_format.h"
#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct slice input;

/* These take the place of storage.c. A reader writes nothing. */
int storage_put(struct storage *s, const char *name, struct slice bytes, struct tg_errmsg *msg)
{
    (void)s, (void)name, (void)bytes, (void)msg;
    abort();
}

int storage_create(struct storage *s, const char *name, struct slice bytes, struct tg_errmsg *msg)
{
    return storage_put(s, name, bytes, msg);
}

bool storage_share(struct storage *s, struct storage *from, const char *name)
{
    (void)s, (void)from, (void)name;
    abort();
}

const char *storage_etag(struct storage *s, const char *name)
{
    (void)s, (void)name;
    return "";
}

int storage_get(struct storage *s, const char *name, struct buf *out, struct tg_errmsg *msg)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];

    (void)s;
    (void)msg;
    TG_CHECK(name[0] != '.' && strchr(name, '/') == NULL);
    buf_clear(out);
    buf_append(out, input.data, input.len);
    if (strcmp(name, BACKUP_MANIFEST) == 0) {
        SHA256(input.data, input.len, digest);
        buf_append_str(out, "\"sha256\":\"");
        for (size_t i = 0; i < sizeof digest; i++)
            buf_printf(out, "%02x", digest[i]);
        buf_append_str(out, "\"}\n");
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_manifest manifest;

    input = slice_of(data, size);
    if (backup_get_manifest(NULL, BACKUP_MANIFEST, "key", &manifest, NULL) == 0)
        backup_verify(NULL, &manifest, NULL, NULL, NULL);
    backup_manifest_close(&manifest);
    return 0;
}
