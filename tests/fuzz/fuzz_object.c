/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes S3's XML, and, from a first line and the rest, URLs, patterns and path columns. */
#include <string.h>

#include "common/base/check.h"
#include "common/s3/s3_xml.h"
#include "common/source/glob.h"
#include "common/source/object_url.h"
#include "formats/convert/extra_fields.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int visit(void *ctx, const char *key, const struct object_info *info, struct tg_errmsg *msg)
{
    (void)ctx, (void)msg;
    TG_CHECK(key[0] != '\0' && glob_matches("**", key) && strpbrk(info->version, "\r\n") == NULL);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf text = BUF_INIT;
    struct extra_fields row = {0};
    struct object_url url;
    char names[][NAME_BYTES] = {"a", "b"};

    (void)s3_xml_listing(slice_of(data, size), visit, NULL, &text, NULL);
    buf_clear(&text);
    buf_append(&text, data, size);
    const char *all = buf_cstr(&text), *rest = all + strcspn(all, "\n");
    char *first = strndup(all, (size_t)(rest - all));

    rest += *rest != '\0';
    if (object_url_parse(first, &url, NULL) == 0 && url.bucket.len > 0 &&
        glob_matches((const char *)url.path.data, rest))
        TG_CHECK(strncmp((const char *)url.path.data, rest,
                         glob_prefix((const char *)url.path.data)) == 0);
    (void)object_settings_check(&(struct object_settings){.endpoint = first, .region = rest}, NULL);
    (void)extra_fields_set_path(&row, &(struct load_names){.count = 2, .names = names}, rest, NULL);
    free(first);
    extra_fields_close(&row);
    buf_close(&text);
    return 0;
}
