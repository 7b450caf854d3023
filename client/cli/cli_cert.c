/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate cert: create-ca, create-node, list. */
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "client/certificates.h"
#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "common/base/check.h"

static int list(const char *dir)
{
    struct tg_errmsg msg;
    char pattern[PATH_MAX];
    glob_t files = {0};
    int rc = CLI_OK;

    snprintf(pattern, sizeof pattern, "%s/*.crt", dir);
    if (glob(pattern, 0, NULL, &files) != 0) {
        tg_fail(&msg, TG_NOT_FOUND, "found no .crt files in \"%s\"", dir);
        rc = cli_failed(&msg);
    }
    for (size_t i = 0; i < files.gl_pathc; i++) {
        struct buf text = BUF_INIT;

        if (certificate_describe(files.gl_pathv[i], &text, &msg) != 0)
            rc = cli_failed(&msg);
        TG_CHECK_MEMORY(buf_cstr(&text) != NULL);
        fputs(buf_cstr(&text), stdout);
        buf_close(&text);
    }
    globfree(&files);
    return rc;
}

int cli_cert(int argc, char **argv)
{
    struct certificate_request request = {0};
    uint64_t days = UINT64_MAX;
    const struct cli_flag flags[] = {
        {"dir", 'd', CLI_TEXT, &request.dir, 0, "DIR", "directory of the CA and the certificates"},
        {"name", 0, CLI_TEXT, &request.name, 0, "NAME",
         "create-node: name of the files (default the first HOST)"},
        {"days", 0, CLI_UINT, &days, CERTIFICATE_DAYS_MAX, "N",
         "lifetime (default 3650 for a CA, 730 for a node)"},
        {"overwrite", 0, CLI_BOOL, &request.overwrite, 0, NULL,
         "create-node: replace an existing certificate and key"},
    };
    const struct cli_usage usage = {
        "tidegate cert create-ca | create-node HOST... | list --dir DIR",
        "Manages the certificates for TLS.\n\n"
        "  create-ca    create DIR/ca.crt and DIR/ca.key; keep the key off the nodes\n"
        "  create-node  create DIR/NAME.crt and DIR/NAME.key, signed by that CA\n"
        "  list         show the names and expiry dates of the certificates in DIR\n\n"
        "Give every host name and IP address at which nodes and clients reach the node.",
        flags, sizeof flags / sizeof flags[0]};
    struct tg_errmsg msg;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    const char *verb = args.count > 0 ? args.items[0] : "";
    bool is_ca = strcmp(verb, "create-ca") == 0;
    bool is_node = strcmp(verb, "create-node") == 0;
    if (!is_ca && !is_node && strcmp(verb, "list") != 0)
        return cli_usage_error(&usage, "expected create-ca, create-node or list");
    if (request.dir == NULL || request.dir[0] == '\0')
        return cli_usage_error(&usage, "--dir is required");
    if (is_node != (args.count > 1))
        return cli_usage_error(&usage, is_node ? "a HOST is required" : "too many arguments");
    if (!is_node && (request.name != NULL || request.overwrite))
        return cli_usage_error(&usage, "--name and --overwrite apply only to create-node");
    if (!is_ca && !is_node)
        return list(request.dir);
    if (days == UINT64_MAX)
        days = is_ca ? CERTIFICATE_CA_DAYS : CERTIFICATE_NODE_DAYS;
    if (request.name == NULL)
        request.name = is_ca ? "ca" : args.items[1];
    request.days = (unsigned)days;
    request.hosts = args.items + 1;
    request.host_count = args.count - 1;
    int err = is_ca ? certificate_create_ca(request.dir, request.days, &msg)
                    : certificate_create_node(&request, &msg);
    if (err != 0)
        return cli_failed(&msg);
    printf("created %s/%s.crt and %s/%s.key%s\n", request.dir, request.name, request.dir,
           request.name, days == 0 ? " (already expired)" : "");
    return CLI_OK;
}
