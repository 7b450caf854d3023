/* SPDX-License-Identifier: Apache-2.0 */
/* Loads that keep some values of a key can together build a row of any size, which nothing could then read or
 * compact. A load does not see that row. So in such a load, each long column of the table has an equal share of the
 * limit. Private to the row pipeline. */
#ifndef TG_PARTICIPANT_INGEST_ROW_LIMIT_H
#define TG_PARTICIPANT_INGEST_ROW_LIMIT_H

struct load_pipeline;
struct row_batch;

/* Returns 0, or TG_INVALID with pipeline->msg if a value exceeds its share. */
int row_limit_check_batch(struct load_pipeline *pipeline, const struct row_batch *batch);

#endif
