/* SPDX-License-Identifier: Apache-2.0 */
/* Lists are short, so they are searched linearly. */
#include "common/catalog/properties.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

static bool has_value(void *record)
{
    return ((struct named_text *)record)->value != NULL;
}

RECORD_DEFINE(named_text, NAMED_TEXT_FIELDS, .validate = has_value);
RECORD_DEFINE(properties, PROPERTIES_FIELDS, );

static struct named_text *find(const struct properties *properties, const char *name)
{
    for (uint32_t i = 0; i < properties->count; i++)
        if (strcmp(properties->list[i].name, name) == 0)
            return &properties->list[i];
    return NULL;
}

const char *properties_get(const struct properties *properties, const char *name)
{
    const struct named_text *found = find(properties, name);
    return found != NULL ? found->value : NULL;
}

bool properties_set(struct properties *properties, const char *name, const char *value)
{
    struct named_text *entry = find(properties, name);
    if (strlen(name) >= NAME_BYTES || strlen(value) >= PROPERTY_BYTES_MAX ||
        (entry == NULL && properties->count == PROPERTIES_MAX))
        return false;
    if (entry == NULL) {
        properties->list =
            tg_must_realloc(properties->list, (properties->count + 1) * sizeof *entry);
        entry = &properties->list[properties->count++];
        *entry = (struct named_text){0};
        memcpy(entry->name, name, strlen(name));
    }
    char *copy = tg_must_strdup(value);
    free(entry->value);
    entry->value = copy;
    return true;
}

void properties_remove(struct properties *properties, const char *name)
{
    struct named_text *entry = find(properties, name);
    if (entry != NULL) {
        free(entry->value);
        *entry = properties->list[--properties->count];
    }
}
