/* SPDX-License-Identifier: Apache-2.0 */
/* The queries of tidegate load --check: see docs/guide/commits.md. */
#ifndef TG_CLIENT_CLI_LOAD_CHECK_H
#define TG_CLIENT_CLI_LOAD_CHECK_H

#include "client/import/destination.h"
#include "client/string_list.h"

/* Returns TG_INVALID unless the query is a SELECT that names the present state of the table. Any other
 * could pass without seeing the load. Uses no server, so a view of the table does not count. */
int load_check_validate(const char *db, const char *table, const char *query,
                        struct tg_errmsg *msg);

/* Frees the label if an earlier run was killed during its checks, by aborting that run's transaction.
 * Only a derived label shows that the transaction has the same input; for another one, the result
 * is TG_REFUSED. Errors are in destination->msg. */
int load_check_free_label(struct destination *destination, bool is_derived);

/* Runs validated queries on the destination's precommitted transaction, up to the first that does not
 * pass, and prints that one's rows or error to stderr. Returns 0 only if no query returned a row.
 * Otherwise TG_REFUSED, or TG_CANCELED once options->canceled is set, with a short reason in
 * destination->msg. The transaction stays precommitted. */
int load_check_run(struct destination *destination, const struct client_options *options,
                   const struct string_list *queries, bool is_quiet);

#endif
