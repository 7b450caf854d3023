/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for repair tests on database d of a three-participant cluster: tables, loads, waiting for
 * convergence, and fault injection. They fail the test on error. */
#ifndef TG_TESTS_LIB_TEST_REPLICAS_H
#define TG_TESTS_LIB_TEST_REPLICAS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/test_cluster.h"
#include "tests/lib/test_load.h"

/* Starts three coordinators and three participants with fast heartbeats, and creates database d.
 * `options` holds extra flags, or "". */
void test_replicas_start(struct test_cluster *cluster, const char *options);
/* Options for continuous, unthrottled scrubbing. */
#define TEST_REPLICAS_SCRUB \
    "--participant-option scrub_bytes_per_s=0 --participant-option scrub_interval_s=1"

/* Creates (k INT, v VARCHAR(64)). `key` is "DUPLICATE" or "UNIQUE"; replicas 0 means the
 * default. */
void test_replicas_table(const struct test_cluster *cluster, const char *table, const char *key,
                         unsigned buckets, unsigned replicas);
/* Loads the row (k, value-k) through a running participant. */
void test_replicas_row(const struct test_cluster *cluster, const char *table, int k);
/* Loads CSV rows with the given headers. */
void test_replicas_load(const struct test_cluster *cluster, const char *table, const char *headers,
                        const char *body, struct test_load *result);
/* Rows of (k, 40 random letters), which compress poorly. */
void test_replicas_load_big(const struct test_cluster *cluster, const char *table, unsigned rows);

/* The number of lagging replicas, or -1 if no coordinator responded. */
long test_replicas_lagging(const struct test_cluster *cluster);
/* Waits until some replicas are lagging, or until none is. */
void test_replicas_wait(const struct test_cluster *cluster, bool lagging);
/* Waits until all participants have identical versions and rowsets. */
void test_replicas_agree(const struct test_cluster *cluster);
/* Waits until no replica is lagging and all are identical. */
void test_replicas_heal(const struct test_cluster *cluster);
/* Waits until every unbound rowset has been garbage-collected. */
void test_replicas_clean(const struct test_cluster *cluster);

/* Runs a shell command in the node's directory, where its data is in ./data. */
void test_replicas_shell(const struct test_cluster *cluster, const char *node, const char *command);
/* Starts a stopped participant, which must print the text and exit within a minute. Returns its
 * exit status. */
int test_replicas_start_fails(const struct test_cluster *cluster, const char *node,
                              const char *text);
/* Empties the data directory of a stopped node. */
void test_replicas_wipe(const struct test_cluster *cluster, const char *node);
/* DIR/NODE/data/NAME. */
void test_replicas_path(const struct test_cluster *cluster, const char *node, const char *name,
                        char *out, size_t cap);
/* Corrupts one byte in each run of overflow pages in both block files, leaving the B-trees intact.
 * Returns how many. */
unsigned test_replicas_corrupt(const struct test_cluster *cluster, const char *node);

#endif
