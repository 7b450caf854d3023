/* SPDX-License-Identifier: Apache-2.0 */
/* Options from the command line. */
#include <string.h>

#include "common/base/config.h"
#include "common/base/config_table.h"
#include "common/base/secret.h"

struct flag_reader {
    const struct config_option *options;
    size_t count;
    int argc;
    char **argv;
    int at; /* index of the current argument */
    void *into;
    struct tg_errmsg *msg;
    const char *file; /* value of --config, or NULL */
    bool help;
    bool version;
    bool is_last_pass;
};

/* --name or --name=value. */
struct flag {
    struct slice name;
    const char *value; /* NULL without '=' */
};

static struct flag split_flag(const char *arg)
{
    const char *name = arg + 2;
    const char *equals = strchr(name, '=');
    size_t len = equals == NULL ? strlen(name) : (size_t)(equals - name);
    return (struct flag){slice_of(name, len), equals == NULL ? NULL : equals + 1};
}

/* Gets the flag's value, consuming the next argument if there is no '='. */
static int flag_value(struct flag_reader *reader, const struct flag *flag, const char **value)
{
    *value = flag->value;
    if (*value != NULL)
        return 0;
    if (reader->at + 1 >= reader->argc)
        return tg_fail(reader->msg, TG_INVALID, "%.100s needs a value", reader->argv[reader->at]);
    *value = reader->argv[++reader->at];
    return 0;
}

static int parse_config_flag(struct flag_reader *reader, const struct flag *flag)
{
    if (reader->file != NULL)
        return tg_fail(reader->msg, TG_INVALID, "--config is given twice");
    return flag_value(reader, flag, &reader->file);
}

/* A boolean flag consumes the next argument only if that is a boolean literal. */
static int parse_option(struct flag_reader *reader, const struct flag *flag)
{
    size_t index = 0;
    int err = config_find(reader->options, reader->count, flag->name, &index, reader->msg);
    if (err != 0)
        return err;
    const struct config_option *option = &reader->options[index];
    bool truth;
    bool last = reader->at + 1 >= reader->argc;
    bool alone = option->kind == CONFIG_BOOL && flag->value == NULL &&
                 (last || !config_parse_bool(reader->argv[reader->at + 1], &truth));
    const char *value = "true";
    if (!alone)
        err = flag_value(reader, flag, &value);
    if (err == 0)
        err = config_override(option, value, reader->into, reader->msg);
    if (err == 0 && option->kind == CONFIG_SECRET && reader->is_last_pass)
        secret_hide(value);
    return err;
}

/* Sets every option that has a flag, up to --help or --version. */
static int parse_flags(struct flag_reader *reader)
{
    int err = 0;
    reader->file = NULL;
    for (reader->at = 1; err == 0 && reader->at < reader->argc; reader->at++) {
        const char *arg = reader->argv[reader->at];
        if (strncmp(arg, "--", 2) != 0 || arg[2] == '\0')
            return tg_fail(reader->msg, TG_INVALID, "unexpected argument '%.100s'", arg);
        reader->help = strcmp(arg, "--help") == 0;
        reader->version = strcmp(arg, "--version") == 0;
        if (reader->help || reader->version)
            return 0;
        struct flag flag = split_flag(arg);
        if (slice_equal_str(flag.name, "config"))
            err = parse_config_flag(reader, &flag);
        else
            err = parse_option(reader, &flag);
    }
    return err;
}

static int read_secret_file(const struct config_option *option, char *into, struct tg_errmsg *msg)
{
    const char *path = into + option[1].offset;

    return path[0] != '\0'
               ? secret_read(path, option->name, into + option->offset, option->size, msg)
               : 0;
}

int config_read_flags(const struct config_option *options, size_t count, int argc, char **argv,
                      void *into, bool *help, bool *version, struct tg_errmsg *msg)
{
    struct flag_reader reader = {
        .options = options, .count = count, .argc = argc, .argv = argv, .into = into, .msg = msg};
    int err = parse_flags(&reader);
    *help = reader.help;
    *version = reader.version;
    if (*help || *version)
        return err;
    if (err == 0 && reader.file != NULL)
        err = config_read_file(options, count, reader.file, into, msg);
    /* Also after an error, so that it is reported in the log format that the environment asks
     * for. */
    const int variables = config_read_environment(options, count, into, err == 0 ? msg : NULL);
    err = err != 0 ? err : variables;
    /* Apply the flags again so that they override the rest. */
    reader.is_last_pass = true;
    if (err == 0)
        err = parse_flags(&reader);
    for (size_t i = 0; i < count && err == 0; i++)
        if (options[i].kind == CONFIG_SECRET)
            err = read_secret_file(&options[i], into, msg);
    return err;
}
