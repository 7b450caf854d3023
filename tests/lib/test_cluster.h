/* SPDX-License-Identifier: Apache-2.0 */
/* A cluster of real processes on reserved ports, managed through `tidegate cluster`. A guard
 * process removes it if the test program dies. */
#ifndef TG_TESTS_LIB_TEST_CLUSTER_H
#define TG_TESTS_LIB_TEST_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/lib/test_dir.h"

enum {
    TEST_NODES_MAX = 5,
    TEST_WAIT_MS = 60000 /* deadline for any awaited condition; detects hangs, not slowness */
};

/* Options for tests that read right after a commit. By default a commit returns after two seconds
 * even if it is not visible yet. */
#define TEST_WAIT_VISIBLE                                \
    "--coordinator-option commit_visible_wait_ms=20000 " \
    "--participant-option commit_visible_wait_ms=20000"

struct test_node {
    long pid;
    uint16_t http;
    uint16_t rpc;
    uint16_t raft; /* 0 for participants */
};

struct test_cluster {
    struct test_dir dir;
    unsigned coordinator_count;
    unsigned participant_count;
    struct test_node coordinators[TEST_NODES_MAX]; /* [0] is coordinator-1 */
    struct test_node participants[TEST_NODES_MAX];
    pid_t guard;
    int guard_pipe;
    int ports_fd; /* holds the port reservation */
};

/* Starts a cluster and waits until it is ready, or fails the test. options: extra flags for
 * `tidegate cluster start`, or NULL. */
void test_cluster_start(struct test_cluster *cluster, unsigned coordinators, unsigned participants,
                        const char *options);
/* Stops the cluster, even a partly started one, and removes its directory unless TIDEGATE_KEEP is
 * set. Fails the test if a node logged a failed assertion or a sanitizer report. */
void test_cluster_end(struct test_cluster *cluster);

/* Run the tool's command and reload the pids, or fail the test. node is a name such as
 * "coordinator-2", or "leader". */
void test_cluster_kill(struct test_cluster *cluster, const char *node);
bool test_cluster_stop(struct test_cluster *cluster, const char *node); /* false: needed SIGKILL */
void test_cluster_restart(struct test_cluster *cluster, const char *node);
void test_cluster_restart_all(struct test_cluster *cluster);
/* Starts every stopped node. */
void test_cluster_start_again(struct test_cluster *cluster);
/* SIGSTOP and SIGCONT. */
void test_cluster_pause(const struct test_cluster *cluster, const char *node);
void test_cluster_resume(const struct test_cluster *cluster, const char *node);

/* Waits for a leader and returns its index in coordinators[]. */
unsigned test_cluster_leader(const struct test_cluster *cluster);
/* The HTTP port of a running coordinator or participant. */
uint16_t test_cluster_coordinator(const struct test_cluster *cluster);
uint16_t test_cluster_participant(const struct test_cluster *cluster);
/* A field of /proc/PID/status in KiB, such as "RssAnon"; 0 if the process has exited. */
uint64_t test_process_kib(long pid, const char *field);
/* Whether the node's log contains `text` right now. */
bool test_cluster_logged(const struct test_cluster *cluster, const char *node, const char *text);
/* Waits until it does. */
void test_cluster_wait_log(const struct test_cluster *cluster, const char *node, const char *text);

uint64_t test_now_ms(void);
void test_sleep_ms(unsigned ms);
/* Whether TIDEGATE_TEST_SHORT is set, as it is for sanitizer builds. */
bool test_is_short(void);
/* Picks a test size according to TIDEGATE_TEST_SHORT and TIDEGATE_TEST_FULL. */
int test_count(int short_run, int usual, int full);

#endif
