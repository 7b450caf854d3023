/* SPDX-License-Identifier: Apache-2.0 */
/* Filters the environment for a node. */
#include "client/local_cluster/cluster_env.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/config.h"

enum { NAME_BYTES = 64, VARIABLE_BYTES = NAME_BYTES + CLUSTER_DIR_BYTES };

/* The options that the directory decides. */
static const char layout[] = " participant_id data_dir coordinators bootstrap "
                             "rejoin http_port rpc_port raft_port mysql_port thrift_port ";
/* Those on which the nodes must agree, although they may be started from different shells. */
static const char network[] =
    " host advertise_host public_url plain_http_port thrift_public_address cluster_secret_file "
    "tls_ca_file tls_cert_file tls_key_file tls_public_cert_file tls_public_key_file "
    "root_password_file second_cluster_secret_file ";

static bool lists(const char *list, const char *option)
{
    char word[NAME_BYTES + 2];

    snprintf(word, sizeof word, " %s ", option);
    return strstr(list, word) != NULL;
}

static bool is_in_file(const struct cluster *cluster, const struct cluster_node *node,
                       const char *option, const char *suffix)
{
    char key[NAME_BYTES + 8], value[CLUSTER_OPTION_BYTES];

    snprintf(key, sizeof key, "%s%s", option, suffix);
    cluster_dir_option(cluster, node, key, value);
    return value[0] != '\0';
}

static bool is_passed(const struct cluster *cluster, const struct cluster_node *node,
                      const char *entry)
{
    char option[NAME_BYTES] = "";

    if (strncmp(entry, CONFIG_PREFIX, strlen(CONFIG_PREFIX)) != 0)
        return true;
    entry += strlen(CONFIG_PREFIX);
    for (size_t i = 0; i + 1 < sizeof option && entry[i] != '=' && entry[i] != '\0'; i++)
        option[i] = (char)tolower((unsigned char)entry[i]);
    if (lists(layout, option))
        return false;
    if (cluster->foreground) /* both servers cannot listen on that port */
        return node->is_coordinator || strcmp(option, "plain_http_port") != 0;
    return !lists(network, option) && !is_in_file(cluster, node, option, "") &&
           !is_in_file(cluster, node, option, "_file");
}

char **cluster_env_for(const struct cluster *cluster, const struct cluster_node *node)
{
    size_t count = 0, kept = 0;

    while (environ[count] != NULL)
        count++;
    char **entries = tg_must_calloc(1, (count + 2) * sizeof *entries + VARIABLE_BYTES);
    for (size_t i = 0; i < count; i++)
        if (is_passed(cluster, node, environ[i]))
            entries[kept++] = environ[i];
    /* It is not in the file, so that the directory can be moved. */
    if (!node->is_coordinator && config_getenv("export_folders") == NULL &&
        !is_in_file(cluster, node, "export_folders", "") && strchr(cluster->dir, ',') == NULL) {
        char *variable = entries[kept] = (char *)(entries + count + 2);

        snprintf(variable, VARIABLE_BYTES, CONFIG_PREFIX "EXPORT_FOLDERS=%s/exports", cluster->dir);
        (void)mkdir(strchr(variable, '=') + 1, 0700); /* an export reports a failure */
    }
    return entries;
}
