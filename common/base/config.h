/* SPDX-License-Identifier: Apache-2.0 */
/* Table-driven configuration. One table of options (name, kind, bounds, default, help) parses
 * `key = value` files, TIDEGATE_KEY variables and `--key value` flags, and generates --help. */
#ifndef TG_COMMON_BASE_CONFIG_H
#define TG_COMMON_BASE_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

#define CONFIG_PREFIX "TIDEGATE_" /* of environment variables */

enum config_kind {
    CONFIG_STRING, /* char[size] at offset */
    CONFIG_PATH,   /* like CONFIG_STRING; in a file, relative to that file */
    CONFIG_SECRET, /* like CONFIG_STRING; the next row must be its CONFIG_PATH, NAME_file */
    CONFIG_UINT,   /* uint64_t at offset, min..max */
    CONFIG_BYTES,  /* uint64_t at offset; accepts binary suffixes k, m, g */
    CONFIG_BOOL    /* bool at offset; true/false/1/0 */
};

struct config_option {
    const char *name; /* "http_port": also the flag --http-port (either spelling) */
    enum config_kind kind;
    size_t offset;             /* in the options struct */
    size_t size;               /* of text: capacity, including the NUL */
    uint64_t min, max;         /* CONFIG_UINT, CONFIG_BYTES */
    const char *default_value; /* default, as text */
    const char *help;          /* one sentence, with the unit */
    const char *section;       /* heading in --help and example files; NULL continues a section */
};

/* Size limits. */
enum {
    CONFIG_LINE_MAX = 4096,        /* bytes per line */
    CONFIG_FILE_MAX = 1024 * 1024, /* bytes per file */
    CONFIG_OPTIONS_MAX = 256       /* options per table */
};

/* Sets every option to its default. */
int config_defaults(const struct config_option *options, size_t count, void *into,
                    struct tg_errmsg *msg);
/* Reads a file. Unknown keys, invalid values and duplicate keys are reported with file, line and
 * key. A comment is a line that starts with '#' or ';'.
 * Errors: TG_NOT_FOUND, TG_IO, TG_INVALID. */
int config_read_file(const struct config_option *options, size_t count, const char *path,
                     void *into, struct tg_errmsg *msg);
/* Parses the content of a file; path is for error messages. Errors: TG_INVALID, TG_NOMEM. */
int config_read_text(const struct config_option *options, size_t count, struct slice text,
                     const char *path, void *into, struct tg_errmsg *msg);
/* Returns the value of the option's variable. NULL if it is unset or empty, or is the address that
 * Kubernetes defines for a service of that name. */
const char *config_getenv(const char *option);
/* Sets every option that has a valid variable. Returns TG_INVALID for the first one that is not. */
int config_read_environment(const struct config_option *options, size_t count, void *into,
                            struct tg_errmsg *msg);
/* Adds to an error the variables that are set, since the command line does not show them. */
void config_name_variables(const struct config_option *options, size_t count,
                           struct tg_errmsg *msg);
/* Logs each variable that is not an option's, but resembles one. */
void config_warn_of_typos(const struct config_option *options, size_t count);
/* Parses --name value, --name=value and, for booleans, --name. Flags override the environment,
 * which overrides `--config FILE`. `--help` and `--version` set *help and *version.
 *
 * A CONFIG_SECRET is replaced by the content of NAME_file, unless it overrides that option. It is
 * overwritten in argv. */
int config_read_flags(const struct config_option *options, size_t count, int argc, char **argv,
                      void *into, bool *help, bool *version, struct tg_errmsg *msg);
void config_print_help(const struct config_option *options, size_t count, const char *program,
                       const char *purpose, struct buf *out);
/* An annotated configuration file with every option at its default (commented out). */
void config_print_example(const struct config_option *options, size_t count, struct buf *out);

#endif
