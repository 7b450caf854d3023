/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for subcommands that connect to a cluster. */
#include "client/cli/cli_connect.h"
#include "common/base/secret.h"
#include "common/base/terminal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int cli_failed(const struct tg_errmsg *msg)
{
    fflush(stdout); /* the error belongs after the rows */
    fprintf(stderr, "tidegate: %s\n", msg->text);
    return CLI_FAILED;
}

static const char *getenv_or(const char *name, const char *fallback)
{
    const char *value = getenv(name);

    return value != NULL ? value : fallback;
}

static int set_credentials(const struct cli_connect *connect, struct client_options *options,
                           struct tg_errmsg *msg)
{
    static char entered[CLI_PASSWORD_BYTES]; /* a command may connect repeatedly */
    const char *path = connect->ask_password ? "-" : connect->password_file;

    options->user = connect->user != NULL ? connect->user : getenv_or("TIDEGATE_USER", "root");
    options->password = path != NULL                   ? entered
                        : connect->password[0] != '\0' ? connect->password
                                                       : getenv_or("TIDEGATE_PASSWORD", "");
    return path != NULL && entered[0] == '\0'
               ? secret_read(path, "the password", entered, sizeof entered, msg)
               : 0;
}

int cli_client_options(const struct cli_connect *connect, struct client_options *options)
{
    const char *url = connect->url != NULL ? connect->url : getenv("TIDEGATE_URL");

    *options = (struct client_options){
        .url = url != NULL ? url : "127.0.0.1:8030",
        .timeout_ms = connect->timeout_s * 1000,
        .ca_file = connect->ca_file != NULL ? connect->ca_file : getenv("TIDEGATE_CA_FILE"),
    };
    struct tg_errmsg msg;
    return set_credentials(connect, options, &msg) == 0 ? CLI_OK : cli_failed(&msg);
}

int cli_connect(const struct cli_connect *connect, struct client **client)
{
    struct client_options options;
    struct tg_errmsg msg = {0};

    if (cli_client_options(connect, &options) != CLI_OK)
        return CLI_FAILED;
    options.checks_release = !connect->accepts_earlier_release;
    if (client_open(&options, client, &msg) != 0)
        return cli_failed(&msg);
    client_choose_address(*client);
    return CLI_OK;
}

bool cli_take_table(struct cli_args *args, size_t index, struct cli_connect *connect,
                    const char **table)
{
    const bool has_db = connect->db[0] != '\0';

    if (*table != NULL || index >= args->count)
        return has_db && *table != NULL;
    const char *name = args->items[index];
    size_t len = strcspn(name, ".");
    const bool has_dot = name[len] == '.';

    if (len == 0 || len >= sizeof connect->db_storage ||
        (has_dot ? name[len + 1] == '\0' : !has_db) ||
        (has_dot && has_db && !slice_equal_str(slice_of(name, len), connect->db)))
        return false;
    if (!has_db) {
        memcpy(connect->db_storage, name, len);
        connect->db_storage[len] = '\0';
        connect->db = connect->db_storage;
    }
    *table = has_dot ? name + len + 1 : name;
    args->count--;
    memmove(args->items + index, args->items + index + 1,
            (args->count - index) * sizeof args->items[0]);
    return true;
}

void cli_parameter(struct buf *out, const char *name, const char *value)
{
    if (value == NULL)
        return;
    buf_append_str(out, out->len > 0 && memchr(out->data, '?', out->len) != NULL ? "&" : "?");
    buf_printf(out, "%s=", name);
    client_url_encode(value, out);
}

void cli_header(struct buf *out, const char *name, const char *value)
{
    if (value != NULL)
        buf_printf(out, "%s: %s\r\n", name, value);
}

void cli_condition_headers(struct buf *out, const struct cli_condition *condition)
{
    cli_header(out, "if_version", condition->version);
    cli_header(out, "if_unchanged_since", condition->since);
}

void cli_print_body(const struct http_reply *reply)
{
    const bool was_exact = terminal_set_exact(true);

    if (reply->body.len > 0 && fwrite(reply->body.data, 1, reply->body.len, stdout) > 0 &&
        reply->body.data[reply->body.len - 1] != '\n')
        putchar('\n');
    terminal_set_exact(was_exact);
}

/* Prints a response that was not streamed: an envelope, or an error. */
static int print_buffered(const struct http_reply *reply, struct tg_errmsg *msg)
{
    struct json_doc *doc;
    const struct json_value *data;
    int err = client_envelope(reply, &doc, &data, msg);

    json_doc_close(doc);
    if (err == 0 && reply->status != 200)
        err = tg_fail(msg, TG_REFUSED, "HTTP status %d", reply->status);
    if (err == 0)
        cli_print_body(reply);
    return err;
}

int cli_print_json(const struct json_value *value, struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;

    json_value_print(value, &text);
    const char *line = buf_cstr(&text);
    int err = line != NULL ? 0 : tg_fail(msg, TG_NOMEM, "out of memory");
    const bool was_exact = terminal_set_exact(true);
    if (line != NULL)
        puts(line);
    terminal_set_exact(was_exact);
    buf_close(&text);
    return err;
}

int cli_call(const struct cli_connect *connect, const char *method, struct buf *target,
             void (*print)(const struct json_value *data))
{
    struct tg_errmsg msg = {0};
    const struct json_value *data;
    struct client *client;
    int rc = cli_connect(connect, &client);

    if (rc == CLI_OK) {
        int err = client_call(client, method, buf_cstr(target), &data, &msg);

        if (err == 0 && print != NULL)
            print(data);
        else if (err != 0 || cli_print_json(data, &msg) != 0)
            rc = cli_failed(&msg);
        client_close(client);
    }
    buf_close(target);
    return rc;
}

static bool write_stdout(void *data, const void *bytes, size_t len)
{
    int *error = data;

    terminal_set_exact(true); /* for good, because only rows follow */
    if (fwrite(bytes, 1, len, stdout) == len)
        return true;
    *error = errno;
    return false;
}

int cli_output_failed(int error)
{
    if (error != EPIPE)
        fprintf(stderr, "tidegate: could not write to standard output%s%s\n",
                error != 0 ? ": " : "", error != 0 ? strerror(error) : "");
    clearerr(stdout);
    return CLI_FAILED;
}

int cli_download(struct client *client, struct buf *target, client_sink *sink, void *data,
                 struct http_reply *reply)
{
    struct tg_errmsg msg = {0};
    const char *path = buf_cstr(target);
    int write_error = 0;
    int err = path == NULL ? tg_fail(&msg, TG_NOMEM, "out of memory")
              : sink != NULL
                  ? client_download(client, path, sink, data, reply, &msg)
                  : client_download(client, path, write_stdout, &write_error, reply, &msg);

    if (err == 0 && (reply->status != 200 || reply->body.len > 0))
        err = print_buffered(reply, &msg);
    buf_close(target);
    if (write_error != 0)
        return cli_output_failed(write_error);
    return err == 0 ? CLI_OK : err == TG_CANCELED ? CLI_FAILED : cli_failed(&msg);
}
