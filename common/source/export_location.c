/* SPDX-License-Identifier: Apache-2.0 */
/* Locations are compared as text and shown to users, so they may have neither aliases nor credentials. */
#include "common/source/export_location.h"

#include <stdio.h>
#include <string.h>

#include "common/source/object_url.h"

static const char *after(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* Whether the first `len` bytes are names between single slashes. */
static bool is_plain(const char *path, size_t len)
{
    for (size_t at = 0, n; at < len; at += n + 1) {
        n = strcspn(path + at, "/");
        if (n <= 2 && strspn(path + at, ".") == n)
            return false;
    }
    for (size_t i = 0; i < len; i++)
        if ((unsigned char)path[i] < ' ' || strchr("?#%\\", path[i]) != NULL)
            return false;
    return len > 0;
}

int export_location_parse(const char *text, char url[EXPORT_LOCATION_BYTES], struct tg_errmsg *msg)
{
    const char *folder = text[0] == '/' ? text + 1 : after(text, "file:///");
    const char *path = folder != NULL ? folder : after(text, "s3://");
    size_t len = path != NULL ? strlen(path) : 0;
    struct object_url parts;

    while (len > 0 && path[len - 1] == '/')
        len--;
    if (is_plain(path, len) &&
        snprintf(url, EXPORT_LOCATION_BYTES, "%s%.*s", folder != NULL ? "file:///" : "s3://",
                 (int)len, path) < EXPORT_LOCATION_BYTES &&
        (folder != NULL || object_url_parse(url, &parts, NULL) == 0))
        return 0;
    return tg_fail(
        msg, TG_INVALID,
        "invalid location; expected s3://bucket/prefix or an absolute path, of less than "
        "%d bytes, without ?, #, %%, \\, \"//\", \".\" and \"..\"",
        EXPORT_LOCATION_BYTES);
}

const char *export_location_join(const char *location, const char *folder,
                                 char url[EXPORT_LOCATION_BYTES])
{
    snprintf(url, EXPORT_LOCATION_BYTES, "%s%s%s", location, folder[0] != '\0' ? "/" : "", folder);
    return url;
}
