/* SPDX-License-Identifier: Apache-2.0 */
/* The apply function of each command. */
#ifndef TG_COORDINATOR_APPLY_HANDLERS_H
#define TG_COORDINATOR_APPLY_HANDLERS_H

#include "coordinator/apply/apply.h"

int apply_cluster_init(struct state *state, const struct command_cluster_init *command,
                       struct apply_result *result);
int apply_set_limits(struct state *state, const struct command_limits *command,
                     struct apply_result *result);
int apply_coordinator_found(struct state *state, const struct command_coordinator *command,
                            struct apply_result *result);
int apply_coordinator_add(struct state *state, const struct command_coordinator *command,
                          struct apply_result *result);
int apply_coordinator_promote(struct state *state, const struct command_coordinator *command,
                              struct apply_result *result);
int apply_coordinator_drop(struct state *state, const struct command_coordinator *command,
                           struct apply_result *result);
int apply_coordinator_gone(struct state *state, const struct command_coordinator *command,
                           struct apply_result *result);
int apply_create_db(struct state *state, const struct command_name *command,
                    struct apply_result *result);
int apply_drop_db(struct state *state, const struct command_name *command,
                  struct apply_result *result);
int apply_create_table(struct state *state, const struct command_create_table *command,
                       struct apply_result *result);
int apply_drop_table(struct state *state, const struct command_name *command,
                     struct apply_result *result);
int apply_truncate_table(struct state *state, const struct command_name *command,
                         struct apply_result *result);
int apply_replica_add(struct state *state, const struct command_move *command,
                      struct apply_result *result);
int apply_replica_remove(struct state *state, const struct command_move *command,
                         struct apply_result *result);
int apply_node_drain(struct state *state, const struct command_node *command,
                     struct apply_result *result);
int apply_node_drop(struct state *state, const struct command_node *command,
                    struct apply_result *result);
int apply_member_register(struct state *state, const struct command_register *command,
                          struct apply_result *result);
int apply_member_rejoin(struct state *state, const struct command_register *command,
                        struct apply_result *result);
int apply_replica_behind(struct state *state, const struct command_behind *command,
                         struct apply_result *result);
int apply_replica_lacks(struct state *state, const struct command_replica *command,
                        struct apply_result *result);
int apply_replica_catch(struct state *state, const struct command_replica *command,
                        struct apply_result *result);
int apply_replica_proven(struct state *state, const struct command_proven *command,
                         struct apply_result *result);
int apply_declare_lost(struct state *state, const struct command_lost *command,
                       struct apply_result *result);
int apply_txn_begin(struct state *state, const struct command_begin *command,
                    struct apply_result *result);
int apply_load_start(struct state *state, const struct command_load_start *command,
                     struct apply_result *result);
int apply_forget(struct state *state, const struct command_forget *command,
                 struct apply_result *result);
int apply_txn_precommit(struct state *state, const struct command_finish *command,
                        struct apply_result *result);
int apply_txn_commit(struct state *state, const struct command_finish *command,
                     struct apply_result *result);
int apply_txn_abort(struct state *state, const struct command_finish *command,
                    struct apply_result *result);
int apply_load_done(struct state *state, const struct command_load_done *command,
                    struct apply_result *result);
int apply_load_failed(struct state *state, const struct command_load_failed *command,
                      struct apply_result *result);
int apply_txn_visible(struct state *state, const struct command_visible *command,
                      struct apply_result *result);
int apply_txn_confirm(struct state *state, const struct command_visible *command,
                      struct apply_result *result);

#endif
