/* SPDX-License-Identifier: Apache-2.0 */
/* Entry point of tidegate-coordinator. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/crash.h"
#include "common/base/failpoint.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "common/base/private_dir.h"
#include "common/base/terminal.h"
#include "common/base/version.h"
#include "common/net/access_log.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/process/coordinator.h"
#include "coordinator/process/recover.h"

#define PURPOSE                                                                                    \
    "Keeps the catalog, transactions, versions and members of a Tidegate cluster in a replicated " \
    "log, and serves clients over HTTP."

static int print(struct buf *text)
{
    fwrite(text->data, 1, text->len, stdout);
    buf_close(text);
    return fflush(stdout) == 0 ? 0 : 1;
}

/* Removes flag from argv. Such flags are not options, so a configuration file cannot set them. */
static bool take_flag(int *argc, char **argv, const char *flag)
{
    for (int i = 1; i < *argc; i++)
        if (strcmp(argv[i], flag) == 0) {
            memmove(&argv[i], &argv[i + 1], (size_t)(*argc - i) * sizeof *argv);
            --*argc;
            return true;
        }
    return false;
}

/* Removes flag and its value from argv. Returns the value, "" if there is none, or NULL. */
static const char *take_value(int *argc, char **argv, const char *flag)
{
    for (int i = 1; i + 1 < *argc; i++)
        if (strcmp(argv[i], flag) == 0) {
            const char *value = argv[i + 1];
            memmove(&argv[i], &argv[i + 2], (size_t)(*argc - i - 1) * sizeof *argv);
            *argc -= 2;
            return value;
        }
    return take_flag(argc, argv, flag) ? "" : NULL;
}

static bool wants_example(int argc, char **argv)
{
    return argc == 2 && strcmp(argv[1], "--print-example-config") == 0;
}

int main(int argc, char **argv)
{
    static struct coordinator_options options;
    const struct config_option *table = coordinator_option_table;
    struct tg_errmsg msg = {0};
    struct buf text = BUF_INIT;
    bool help = false;
    bool version = false;
    int err;

    crash_install("tidegate-coordinator", version_with_commit);
    terminal_guard_streams();
    private_dir_set_umask();
    /* Raft issues concurrent disk writes in this pool. Must be set before the first loop opens. */
    setenv("UV_THREADPOOL_SIZE", "16", 0);
    bool recover = take_flag(&argc, argv, RECOVER_FLAG);
    bool accept_loss = recover && take_flag(&argc, argv, RECOVER_ACCEPT);
    const char *shown = recover ? NULL : take_value(&argc, argv, RECOVER_SHOW);
    const char *rejected = recover || shown ? NULL : take_value(&argc, argv, RECOVER_REJECT);
    if (wants_example(argc, argv)) {
        config_print_example(table, coordinator_option_count, &text);
        return print(&text);
    }
    err = config_defaults(table, coordinator_option_count, &options, &msg);
    if (err == 0)
        err = config_read_flags(table, coordinator_option_count, argc, argv, &options, &help,
                                &version, &msg);
    if (err == 0 && help) {
        config_print_help(table, coordinator_option_count, "tidegate-coordinator", PURPOSE, &text);
        buf_append_str(
            &text, "\n  --print-example-config\n        Print an annotated "
                   "configuration file and exit.\n"
                   "  " RECOVER_FLAG " [" RECOVER_ACCEPT "]\n        After losing "
                   "a majority, make this coordinator the only member (docs/operate/runbook.md).\n"
                   "  " RECOVER_SHOW " INDEX\n        Describe an entry of the log of this "
                   "stopped coordinator.\n"
                   "  " RECOVER_REJECT " MARK\n        Never apply an entry that stops the "
                   "coordinators (docs/operate/runbook.md).\n");
        return print(&text);
    }
    if (err == 0 && version) {
        printf("tidegate-coordinator %s\n", version_with_commit);
        return 0;
    }
    if (err == 0)
        err = coordinator_options_check(&options, &msg);
    if (log_configure("coordinator", options.log_level, options.log_format,
                      err == 0 ? &msg : NULL) != 0)
        err = TG_INVALID;
    if (err == 0)
        err = access_log_configure(options.log_requests, options.log_level, &msg);
    knobs_draw_from_environment();
    failpoints_enable_from_environment();
    config_warn_of_typos(table, coordinator_option_count);
    if (err != 0) {
        config_name_variables(table, coordinator_option_count, &msg);
        fprintf(stderr, "tidegate-coordinator: %s\n", msg.text);
        return 2;
    }
    if (shown != NULL)
        return recover_show_entry(&options, shown);
    if (rejected != NULL)
        return recover_reject_entry(&options, rejected);
    raft_fsm_report_crashes();
    return recover ? recover_run(&options, accept_loss) : coordinator_run(&options);
}
