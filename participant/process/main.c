/* SPDX-License-Identifier: Apache-2.0 */
/* Entry point of tidegate-participant. */
#include <librdkafka/rdkafka.h>
#include <lmdb.h>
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
#include "participant/process/participant.h"

#define PURPOSE                                                                                \
    "Stores the rows of a Tidegate cluster: accepts loads over HTTP, makes them visible when " \
    "the coordinators commit them, and serves reads as of any version."

static int print(struct buf *text)
{
    fwrite(text->data, 1, text->len, stdout);
    buf_close(text);
    return fflush(stdout) == 0 ? 0 : 1;
}

/* Asks the libraries for their versions, since shared ones may differ from their headers. */
static void print_version(void)
{
    int major, minor, patch;

    mdb_version(&major, &minor, &patch);
    printf("tidegate-participant %s\n", version_with_commit);
    printf("LMDB %d.%d.%d\n", major, minor, patch);
    printf("librdkafka %s\n", rd_kafka_version_str());
}

static bool wants_example(int argc, char **argv)
{
    return argc == 2 && strcmp(argv[1], "--print-example-config") == 0;
}

int main(int argc, char **argv)
{
    static struct participant_options options;
    struct tg_errmsg msg = {0};
    struct buf text = BUF_INIT;
    bool help = false;
    bool version = false;
    int err;

    crash_install("tidegate-participant", version_with_commit);
    terminal_guard_streams();
    private_dir_set_umask();
    /* Heartbeats and identity updates block on disk I/O in this pool; libuv's default is 4. */
    setenv("UV_THREADPOOL_SIZE", "8", 0);
    if (wants_example(argc, argv)) {
        config_print_example(participant_option_table, participant_option_count, &text);
        return print(&text);
    }
    bool shrink = argc > 1 && strcmp(argv[1], "shrink") == 0;
    err = config_defaults(participant_option_table, participant_option_count, &options, &msg);
    if (err == 0)
        err = config_read_flags(participant_option_table, participant_option_count, argc - shrink,
                                argv + shrink, &options, &help, &version, &msg);
    if (err == 0 && help) {
        config_print_help(participant_option_table, participant_option_count,
                          "tidegate-participant", PURPOSE, &text);
        buf_append_str(&text, "\n  --print-example-config\n        Print an annotated "
                              "configuration file and exit.\n"
                              "\n  tidegate-participant shrink [options]\n        Return the free "
                              "space in a stopped participant's files to the file system.\n");
        return print(&text);
    }
    if (err == 0 && version) {
        print_version();
        return 0;
    }
    if (err == 0 && !shrink)
        err = participant_options_check(&options, &msg);
    if (log_configure("participant", options.log_level, options.log_format,
                      err == 0 ? &msg : NULL) != 0)
        err = TG_INVALID;
    if (err == 0)
        err = access_log_configure(options.log_requests, options.log_level, &msg);
    knobs_draw_from_environment();
    failpoints_enable_from_environment();
    config_warn_of_typos(participant_option_table, participant_option_count);
    if (err != 0) {
        config_name_variables(participant_option_table, participant_option_count, &msg);
        fprintf(stderr, "tidegate-participant: %s\n", msg.text);
        return 2;
    }
    return shrink ? participant_shrink(&options) : participant_run(&options);
}
