/* SPDX-License-Identifier: Apache-2.0 */
/* Client helpers for integration tests: statements, loads, commits and reads. A transport error
 * fails the test, so call them from the test's main thread. */
#ifndef TG_TESTS_LIB_TEST_LOAD_H
#define TG_TESTS_LIB_TEST_LOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/test_http.h"

enum { TEST_TEXT_BYTES = 1024, TEST_WORD_BYTES = 40 };

struct test_load {
    long long txn;
    char label[TEST_WORD_BYTES * 4];
    char two_phase[TEST_WORD_BYTES];
    char status[TEST_WORD_BYTES];
    char existing[TEST_WORD_BYTES];
    char message[TEST_TEXT_BYTES];
    long long total, loaded, filtered, unselected;
    long long bytes;
    char error_url[TEST_TEXT_BYTES];
};

/* Run a statement that must succeed, or one that must fail (its error message goes to `out`). */
void test_sql(uint16_t port, const char *db, const char *statement);
void test_sql_fails(uint16_t port, const char *db, const char *statement, char *out, size_t cap);

/* Loads through any node, following redirects. `headers` holds extra CRLF-terminated lines. */
void test_load(uint16_t port, const char *db, const char *table, const char *headers,
               const void *body, size_t len, struct test_load *load);
void test_load_text(uint16_t port, const char *db, const char *table, const char *headers,
                    const char *body, struct test_load *load);
/* Returns false if this is not a load response. */
bool test_load_parse(const struct test_response *response, struct test_load *load);
/* Asserts Success with these row counts. */
void test_assert_loaded(const struct test_load *load, long long total, long long filtered);
/* Asserts Fail with no rows loaded and a message containing `message`. */
void test_assert_load_failed(const struct test_load *load, const char *message);

struct test_2pc {
    char status[TEST_WORD_BYTES];
    char msg[TEST_TEXT_BYTES];
    long long txn; /* set by begin */
};
/* headers: "txn_operation: commit\r\ntxn_id: 7\r\n". With `may_fail`, returns false if there is no
 * response and may be called from any thread. */
bool test_2pc(uint16_t port, const char *db, const char *headers, bool may_fail,
              struct test_2pc *response);
/* Commits, aborts or precommits by transaction id. */
void test_2pc_txn(uint16_t port, const char *db, const char *operation, long long txn,
                  struct test_2pc *response);
/* Commits and asserts Success. The rows may not be visible yet; see TEST_WAIT_VISIBLE. */
void test_commit(uint16_t port, const char *db, long long txn);

/* Returns the label's state from get_load_state. */
void test_state(uint16_t port, const char *db, const char *label, char out[TEST_WORD_BYTES]);
/* Waits until a label is in a state. */
void test_wait_state(uint16_t port, const char *db, const char *label, const char *state);
/* Waits until the coordinator reports exactly `count` participants online. */
void test_wait_online(uint16_t port, unsigned count);
/* Polls GET `target` until the body contains `text`. Fails the test after TEST_WAIT_MS. */
void test_wait_body(uint16_t port, const char *target, const char *text);

/* GET of /api/DB/TABLE/ROUTE_AND_QUERY, redirects followed. */
void test_get(uint16_t port, const char *db, const char *table, const char *route,
              struct test_response *response);
/* Returns the rows as CSV, asserting status 200. The caller frees them. */
char *test_rows(uint16_t port, const char *db, const char *table, const char *route);
/* Asserts that the read returns exactly this CSV. */
void test_assert_rows(uint16_t port, const char *db, const char *table, const char *route,
                      const char *expected);
size_t test_row_count(uint16_t port, const char *db, const char *table, const char *route);

/* The text of a top-level member of a JSON object; "" if there is none. */
const char *test_json(const struct test_response *response, const char *name, char *out,
                      size_t cap);

#endif
