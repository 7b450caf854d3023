/* SPDX-License-Identifier: Apache-2.0 */
/* Errors that libraft would mishandle make the process exit. Linked with the same wrappers as the
 * coordinator. */
#include "coordinator/consensus/libraft_compat/raft_sync.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/check.h"

static void fail_syncs_with_eio(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EIO),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
    TG_CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    TG_CHECK(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0);
}

#define assert_fatal(call)                                            \
    do {                                                              \
        int status;                                                   \
        pid_t child = fork();                                         \
        if (child == 0) {                                             \
            fail_syncs_with_eio();                                    \
            _exit((call) != 0);                                       \
        }                                                             \
        assert_int_equal(waitpid(child, &status, 0), child);          \
        assert_int_equal(WEXITSTATUS(status), RAFT_SYNC_EXIT_STATUS); \
    } while (0)

static void test_failed_sync_is_fatal(void **state)
{
    uv_fs_t request;
    (void)state;
    assert_fatal(fsync(STDOUT_FILENO));
    assert_fatal(fdatasync(STDOUT_FILENO));
    assert_fatal(uv_fs_fsync(NULL, &request, STDOUT_FILENO, NULL));
    assert_fatal(uv_fs_fdatasync(NULL, &request, STDOUT_FILENO, NULL));
}

static void test_failed_listing_is_fatal(void **state)
{
    uv_fs_t request;
    (void)state;
    assert_fatal(uv_fs_scandir(NULL, &request, "/dev/null", 0, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failed_sync_is_fatal),
        cmocka_unit_test(test_failed_listing_is_fatal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
