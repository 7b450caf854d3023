/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a condition on the node that runs a read: that of a change feed, or of a read whose terms have
 * needs_filter. Other reads are filtered by the replicas (tablet_scan.h). */
#ifndef TG_PARTICIPANT_READ_READ_FILTER_H
#define TG_PARTICIPANT_READ_READ_FILTER_H

#include "participant/read/read_request.h"
#include "sql/expr/expr.h"

struct read_filter;

/* Appends the columns that the condition needs to terms->ids. *filter is NULL if the request has no
 * condition; close it even on failure. The arguments must outlive it. Fails as expr_program_error. */
int read_filter_open(const struct read_request *request, const struct schema *schema,
                     struct read_terms *terms, const atomic_bool *stop, struct read_filter **filter,
                     struct tg_errmsg *msg);
void read_filter_close(struct read_filter *filter);
/* Evaluates a batch whose columns are those of terms->ids. Accepts NULL. */
int read_filter_run(struct read_filter *filter, const struct vector *columns, uint32_t rows);
/* Returns 1 if a row of that batch is selected, 0 if not, or TG_INVALID if it has a fault or a refused loss.
 * It may evaluate a further part of the batch, and then fail as read_filter_run. Ask in ascending order. */
int read_filter_selects(struct read_filter *filter, uint32_t row);

#endif
