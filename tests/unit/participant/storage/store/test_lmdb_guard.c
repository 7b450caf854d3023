/* SPDX-License-Identifier: Apache-2.0 */
/* The guard recognizes LMDB's code, whether the library is the system's or the pinned one. */
#include "common/base/crash.h"
#include "participant/storage/store/lmdb_guard.h"

#include <lmdb.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

/* Returns the wait status of a process in which `touch` gets an unreadable page outside any map. */
static int status_after(void (*touch)(void *page))
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_DUMPABLE, 0);
        signal(SIGSEGV, SIG_DFL); /* instead of cmocka's handler */
        crash_install("test", "1");
        lmdb_guard_add("none", NULL, 0);
        touch(mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

static void touch_as_transaction(void *page)
{
    mdb_txn_id(page);
}

/* LMDB keeps the functions of environments in a section of their own. */
static void touch_as_environment(void *page)
{
    mdb_env_get_userctx(page);
}

static void touch_directly(void *page)
{
    *(volatile char *)page = 0;
}

static void test_fault_in_lmdb_is_reported(void **state)
{
    (void)state;
    assert_int_equal(status_after(touch_as_transaction), W_EXITCODE(LMDB_GUARD_EXIT_CODE, 0));
    assert_int_equal(status_after(touch_as_environment), W_EXITCODE(LMDB_GUARD_EXIT_CODE, 0));
}

static void test_fault_in_other_code_is_passed_on(void **state)
{
    (void)state;
    assert_int_equal(WTERMSIG(status_after(touch_directly)), SIGSEGV);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fault_in_lmdb_is_reported),
        cmocka_unit_test(test_fault_in_other_code_is_passed_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
