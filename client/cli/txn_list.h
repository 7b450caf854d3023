/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate txn list. */
#ifndef TG_CLIENT_CLI_TXN_LIST_H
#define TG_CLIENT_CLI_TXN_LIST_H

#include "client/cli/cli_connect.h"

/* Prints the unfinished transactions that the user may see, the oldest first. With a database in
 * `connect`, prints only that database's. Returns CLI_OK, or prints an error and returns CLI_FAILED. */
int txn_list_print(const struct cli_connect *connect, bool as_json);

#endif
