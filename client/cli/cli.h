/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommands of `tidegate`. Each takes the arguments after its name and returns one of the
 * CLI_ statuses of cli_flags.h. */
#ifndef TG_CLIENT_CLI_CLI_H
#define TG_CLIENT_CLI_CLI_H

int cli_cluster(int argc, char **argv);
int cli_cert(int argc, char **argv);
int cli_coordinator(int argc, char **argv);
int cli_node(int argc, char **argv);
int cli_declare_lost(int argc, char **argv);
int cli_sql(int argc, char **argv);
int cli_load(int argc, char **argv);
int cli_txn(int argc, char **argv);
int cli_get(int argc, char **argv);
int cli_range(int argc, char **argv);
int cli_scan(int argc, char **argv);
int cli_diff(int argc, char **argv);
int cli_history(int argc, char **argv);
int cli_changes(int argc, char **argv);
int cli_timeline(int argc, char **argv);
int cli_show(int argc, char **argv);
int cli_recluster(int argc, char **argv);
int cli_compact(int argc, char **argv);
int cli_clean(int argc, char **argv);
int cli_restore(int argc, char **argv);
int cli_savepoint(int argc, char **argv);
int cli_hold(int argc, char **argv);
int cli_backup(int argc, char **argv);

#endif
