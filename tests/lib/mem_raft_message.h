/* SPDX-License-Identifier: Apache-2.0 */
/* Deep copies of Raft messages, allocated as libraft's receive path expects. */
#ifndef TG_TESTS_LIB_MEM_RAFT_MESSAGE_H
#define TG_TESTS_LIB_MEM_RAFT_MESSAGE_H

#include <raft.h>

void mem_raft_message_copy(struct raft_message *to, const struct raft_message *from);
/* Frees a copy that was not delivered. */
void mem_raft_message_close(struct raft_message *message);

#endif
