/* SPDX-License-Identifier: Apache-2.0 */
/* Connection flags and output helpers shared by the subcommands. */
#ifndef TG_CLIENT_CLI_CLI_CONNECT_H
#define TG_CLIENT_CLI_CLI_CONNECT_H

#include "client/cli/cli_flags.h"
#include "client/client.h"

enum { CLI_TIMEOUT_S_MAX = 259200, CLI_PASSWORD_BYTES = 256, CLI_DB_BYTES = 256 };

struct cli_connect {
    const char *url;
    const char *db;
    const char *user; /* NULL for the default */
    char password[CLI_PASSWORD_BYTES];
    const char *password_file;
    bool ask_password;
    uint64_t timeout_s;
    bool accepts_earlier_release; /* the command serves to watch or drive an upgrade */
    const char *ca_file;
    char db_storage[CLI_DB_BYTES]; /* for cli_take_table */
};

#define CLI_CONNECT_INIT          \
    {                             \
        .db = "", .timeout_s = 60 \
    }

#define CLI_CONNECT_INIT_FOR_UPGRADES                              \
    {                                                              \
        .db = "", .timeout_s = 60, .accepts_earlier_release = true \
    }

/* The connection flags, for inclusion in a subcommand's flag table. */
/* clang-format off */
#define CLI_CLUSTER_TABLE(connect)                                                               \
    {"url", 0, CLI_TEXT, &(connect).url, 0, "HOST:PORT",                                         \
     "coordinators, comma-separated (default $TIDEGATE_URL or 127.0.0.1:8030)"},                 \
    {"ca-file", 0, CLI_TEXT, &(connect).ca_file, 0, "FILE",                                      \
     "use TLS and trust this CA (default $TIDEGATE_CA_FILE)"},                                   \
    {"user", 'u', CLI_TEXT, &(connect).user, 0, "NAME",                                          \
     "user (default $TIDEGATE_USER, or root)"},                                                  \
    {"password", 'p', CLI_SECRET, (connect).password, CLI_PASSWORD_BYTES, "TEXT",                \
     "password, briefly visible in ps (default $TIDEGATE_PASSWORD)"},                            \
    {"password-file", 0, CLI_TEXT, &(connect).password_file, 0, "FILE",                          \
     "read the password from a file"},                                                           \
    {"ask-password", 'W', CLI_BOOL, &(connect).ask_password, 0, NULL,                            \
     "prompt for the password"},                                                                 \
    {"wait", 0, CLI_UINT, &(connect).timeout_s, CLI_TIMEOUT_S_MAX, "SECONDS",                    \
     "idle timeout (default 60; 3600 for load)"}
/* The same and --db, which comes first, for a subcommand that uses it. */
#define CLI_CONNECT_TABLE(connect)                                                               \
    {"db", 'D', CLI_TEXT, &(connect).db, 0, "NAME", "database"}, CLI_CLUSTER_TABLE(connect)
/* clang-format on */

struct cli_condition {
    const char *version, *since;
};

#define CLI_CONDITION_TABLE(condition)                                       \
    {"if-version",                                                           \
     0,                                                                      \
     CLI_TEXT,                                                               \
     &(condition).version,                                                   \
     0,                                                                      \
     "N",                                                                    \
     "commit only if the table is at that version"},                         \
    {                                                                        \
        "if-unchanged-since", 0, CLI_TEXT, &(condition).since, 0, "N",       \
            "commit only if no later version changed the partitions written" \
    }

/* Unless --table was given, moves the argument at `index` to connect->db and *table. It is DB.TABLE,
 * or with --db also TABLE. Returns whether both are now known, and DB agrees with --db. */
bool cli_take_table(struct cli_args *args, size_t index, struct cli_connect *connect,
                    const char **table);

/* Appends a header line; nothing if value is NULL. */
void cli_header(struct buf *out, const char *name, const char *value);
void cli_condition_headers(struct buf *out, const struct cli_condition *condition);

/* Returns CLI_OK, or prints an error and returns CLI_FAILED. */
int cli_client_options(const struct cli_connect *connect, struct client_options *options);
int cli_connect(const struct cli_connect *connect, struct client **client);
/* Prints the message to stderr and returns CLI_FAILED. */
int cli_failed(const struct tg_errmsg *msg);
/* Reports a failed write to stdout (error is an errno value or 0) and returns CLI_FAILED. A closed
 * pipe, as in `tidegate scan | head`, fails without a message. */
int cli_output_failed(int error);
/* Appends ?name=value or &name=value; nothing if value is NULL. */
void cli_parameter(struct buf *out, const char *name, const char *value);
/* Prints the response body, adding a final newline if it has none. */
void cli_print_body(const struct http_reply *reply);
/* Prints one line. Returns 0 or TG_NOMEM. */
int cli_print_json(const struct json_value *value, struct tg_errmsg *msg);
/* Connects, sends one request and prints the "data" of its response, as JSON if print is NULL. Closes
 * target. Returns CLI_OK, or prints an error and returns CLI_FAILED. */
int cli_call(const struct cli_connect *connect, const char *method, struct buf *target,
             void (*print)(const struct json_value *data));
/* Streams the response of a GET to a sink, or to stdout if that is NULL. Prints any error other than
 * the sink's. Closes target; the caller closes the zeroed reply. */
int cli_download(struct client *client, struct buf *target, client_sink *sink, void *data,
                 struct http_reply *reply);

#endif
