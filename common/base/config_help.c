/* SPDX-License-Identifier: Apache-2.0 */
/* Generates --help and the annotated example file from an option table. */
#include <inttypes.h>
#include <string.h>

#include "common/base/config.h"

static const char *value_placeholder(enum config_kind kind)
{
    switch (kind) {
    case CONFIG_PATH:
    case CONFIG_SECRET:
    case CONFIG_STRING:
        return " TEXT";
    case CONFIG_UINT:
        return " NUMBER";
    case CONFIG_BYTES:
        return " BYTES";
    case CONFIG_BOOL:
        return "";
    }
    return "";
}

/* Uses the largest exact suffix: 64m rather than 67108864. */
static void append_amount(struct buf *out, enum config_kind kind, uint64_t value)
{
    static const char letters[] = "gmk";
    for (int i = 0; kind == CONFIG_BYTES && value != 0 && i < 3; i++) {
        int shift = 30 - 10 * i;
        if ((value & ((UINT64_C(1) << shift) - 1)) == 0) {
            buf_printf(out, "%" PRIu64 "%c", value >> shift, letters[i]);
            return;
        }
    }
    buf_printf(out, "%" PRIu64, value);
}

/* Appends a range such as "1..65535, " for numeric options. */
static void append_bounds(struct buf *out, const struct config_option *option)
{
    if (option->kind != CONFIG_UINT && option->kind != CONFIG_BYTES)
        return;
    append_amount(out, option->kind, option->min);
    if (option->max == UINT64_MAX) {
        buf_append_str(out, " or more, ");
        return;
    }
    buf_append_str(out, "..");
    append_amount(out, option->kind, option->max);
    buf_append_str(out, ", ");
}

static const char *default_text(const struct config_option *option)
{
    return option->default_value == NULL || option->default_value[0] == '\0'
               ? "empty"
               : option->default_value;
}

void config_print_help(const struct config_option *options, size_t count, const char *program,
                       const char *purpose, struct buf *out)
{
    buf_printf(out, "Usage: %s [--config FILE] [--OPTION VALUE]...\n%s\n\n", program, purpose);
    buf_append_str(
        out, "  --config FILE\n      Read options from FILE. Variables such as TIDEGATE_DATA_DIR "
             "override it, and flags override both.\n"
             "  --help\n      Print this help and exit.\n"
             "  --version\n      Print the version and exit.\n");
    for (size_t i = 0; i < count; i++) {
        const struct config_option *option = &options[i];
        if (option->section != NULL)
            buf_printf(out, "\n%s:\n", option->section);
        buf_append_str(out, "  --");
        for (const char *c = option->name; *c != '\0'; c++)
            buf_append_u8(out, (uint8_t)(*c == '_' ? '-' : *c));
        buf_printf(out, "%s\n        %s (", value_placeholder(option->kind), option->help);
        append_bounds(out, option);
        buf_printf(out, "default %s)\n", default_text(option));
    }
}

void config_print_example(const struct config_option *options, size_t count, struct buf *out)
{
    buf_append_str(out, "# All options with their defaults. Uncomment a line to change it.\n");
    for (size_t i = 0; i < count; i++) {
        const struct config_option *option = &options[i];
        if (option->section != NULL)
            buf_printf(out, "\n# ---- %s ----\n", option->section);
        buf_printf(out, "\n# %s", option->help);
        if (option->kind == CONFIG_UINT || option->kind == CONFIG_BYTES) {
            struct buf bounds = BUF_INIT;
            append_bounds(&bounds, option);
            if (bounds.len > 2)
                buf_printf(out, " (%.*s)", (int)bounds.len - 2, (const char *)bounds.data);
            buf_close(&bounds);
        }
        buf_printf(out, "\n#%s = %s\n", option->name,
                   option->default_value == NULL ? "" : option->default_value);
    }
}
