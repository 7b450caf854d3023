/* SPDX-License-Identifier: Apache-2.0 */
/* Process control for the nodes of a local cluster. */
#include "client/local_cluster/cluster_node.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/local_cluster/cluster_env.h"
#include "client/local_cluster/cluster_json.h"

enum { PROC_FILE_BYTES = 4096, CHILD_FD_MAX = 1024, EXEC_STEPS_MAX = 2000 };

static const char *program_of(const struct cluster_node *node)
{
    return node->is_coordinator ? "tidegate-coordinator" : "tidegate-participant";
}

/* ---- identifying and stopping ---- */

static bool has_program(long pid, const char *program)
{
    char link[64];
    char exe[PATH_MAX];

    snprintf(link, sizeof link, "/proc/%ld/exe", pid);
    ssize_t n = readlink(link, exe, sizeof exe - 1);
    if (n <= 0)
        return false;
    exe[n] = '\0';
    char *deleted = strstr(exe, " (deleted)"); /* rebuilt while running */
    if (deleted != NULL)
        *deleted = '\0';
    const char *name = strrchr(exe, '/');
    return name != NULL && strcmp(name + 1, program) == 0;
}

/* Reads /proc/PID/NAME, NUL-terminated. Returns its length, or -1 if there is no such process. */
static ssize_t read_proc(long pid, const char *name, char text[PROC_FILE_BYTES])
{
    char path[64];

    snprintf(path, sizeof path, "/proc/%ld/%s", pid, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, text, PROC_FILE_BYTES - 1);
    if (fd >= 0)
        close(fd);
    text[n > 0 ? n : 0] = '\0';
    return n;
}

static bool has_argument(const char *line, ssize_t n, const char *argument)
{
    bool found = false;

    for (const char *at = line; at < line + n && !found; at += strlen(at) + 1)
        found = strcmp(at, argument) == 0;
    return found;
}

static bool is_node_process(const struct cluster *cluster, const struct cluster_node *node)
{
    char conf[CLUSTER_PATH_BYTES];
    char line[PROC_FILE_BYTES];
    ssize_t n = 0;

    cluster_dir_conf_path(cluster, node, conf);
    /* During exec, the executable is visible before the arguments are. */
    for (int i = 0; i < EXEC_STEPS_MAX && n == 0; i++) {
        if (i > 0)
            usleep(1000);
        if (node->pid <= 1 || !has_program(node->pid, program_of(node)))
            return false;
        n = read_proc(node->pid, "cmdline", line);
    }
    return n > 0 && has_argument(line, n, conf);
}

/* Whether the process is a server that was killed or has begun to exit. By then its executable
 * and arguments may be unreadable, which leaves only its name (15 bytes) to identify it. */
static bool is_exiting(const struct cluster_node *node)
{
    static const char pending_key[] = "\nShdPnd:";
    char status[PROC_FILE_BYTES];
    char name[32];

    snprintf(name, sizeof name, "Name:\t%.15s\n", program_of(node));
    read_proc(node->pid, "status", status);
    const char *pending = strstr(status, pending_key);
    uint64_t signals = pending != NULL ? strtoull(pending + strlen(pending_key), NULL, 16) : 0;
    return strstr(status, name) != NULL &&
           ((signals & 1u << (SIGKILL - 1)) != 0 || strstr(status, "\nVmSize:") == NULL);
}

/* glibc has wrappers for these two system calls only since 2.36. */
static int sys_pidfd_open(pid_t pid)
{
    return (int)syscall(SYS_pidfd_open, pid, 0);
}

static int sys_pidfd_send_signal(int fd, int number)
{
    return (int)syscall(SYS_pidfd_send_signal, fd, number, NULL, 0);
}

/* A pidfd becomes readable once all threads have exited and their files are closed. */
static bool poll_exit(int fd, int timeout_ms)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    int rc;

    do
        rc = poll(&poll_fd, 1, timeout_ms);
    while (rc < 0 && errno == EINTR);
    return rc > 0;
}

bool cluster_node_is_running(const struct cluster *cluster, const struct cluster_node *node)
{
    /* In this order, because the process may begin to exit between the two checks. */
    bool running = is_node_process(cluster, node);

    if (!is_exiting(node))
        return running && kill((pid_t)node->pid, 0) == 0;
    int fd = sys_pidfd_open((pid_t)node->pid);
    if (fd >= 0) {
        poll_exit(fd, CLUSTER_KILL_MS);
        close(fd);
    }
    return false;
}

/* Returns a pidfd, or -1 if the node is not running. Opening it before the identity check protects
 * against pid reuse. */
static int open_pidfd(const struct cluster *cluster, const struct cluster_node *node)
{
    int fd = node->pid > 1 ? sys_pidfd_open((pid_t)node->pid) : -1;

    if (fd >= 0 && !cluster_node_is_running(cluster, node)) {
        close(fd);
        return -1;
    }
    return fd;
}

static bool wait_exit(int fd, const struct cluster_node *node, int timeout_ms)
{
    if (!poll_exit(fd, timeout_ms))
        return false;
    waitpid((pid_t)node->pid, NULL, WNOHANG); /* reap it if it is our child */
    return true;
}

static void clear_pid(const struct cluster *cluster, struct cluster_node *node)
{
    char path[CLUSTER_PATH_BYTES];

    node->pid = 0;
    cluster_dir_path(cluster, node, "pid", path);
    unlink(path);
}

int cluster_node_stop(const struct cluster *cluster, struct cluster_node *node, bool *killed,
                      struct tg_errmsg *msg)
{
    int fd = open_pidfd(cluster, node);
    int err = 0;

    *killed = false;
    if (fd >= 0) {
        sys_pidfd_send_signal(fd, SIGTERM);
        if (!wait_exit(fd, node, CLUSTER_STOP_MS)) {
            *killed = true;
            sys_pidfd_send_signal(fd, SIGKILL);
            if (!wait_exit(fd, node, CLUSTER_KILL_MS))
                err = tg_fail(msg, TG_IO, "%s (pid %ld) did not exit after SIGKILL", node->name,
                              node->pid);
        }
        close(fd);
    }
    if (err == 0)
        clear_pid(cluster, node);
    return err;
}

int cluster_node_kill(const struct cluster *cluster, struct cluster_node *node,
                      struct tg_errmsg *msg)
{
    int fd = open_pidfd(cluster, node);
    int err = 0;

    if (fd < 0)
        return tg_fail(msg, TG_NOT_FOUND, "%s is not running", node->name);
    if (sys_pidfd_send_signal(fd, SIGKILL) != 0 || !wait_exit(fd, node, CLUSTER_KILL_MS))
        err = tg_fail(msg, TG_IO, "could not kill %s (pid %ld)", node->name, node->pid);
    close(fd);
    if (err == 0)
        clear_pid(cluster, node);
    return err;
}

/* ---- starting ---- */

static int find_program(const struct cluster_node *node, char out[PATH_MAX], struct tg_errmsg *msg)
{
    char self[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    char *slash;

    if (n <= 0)
        return tg_fail(msg, TG_IO, "/proc/self/exe: %s", strerror(errno));
    self[n] = '\0';
    slash = strrchr(self, '/');
    *slash = '\0';
    if (snprintf(out, PATH_MAX, "%s/%s", self, program_of(node)) >= PATH_MAX ||
        access(out, X_OK) != 0)
        return tg_fail(msg, TG_NOT_FOUND, "%s not found in %s; install it next to tidegate",
                       program_of(node), self);
    return 0;
}

struct child {
    char *argv[3 + STRING_LIST_MAX + 1];
    char **environment;
    int null_fd, log_fd;
    pid_t parent; /* with which it dies, or 0 */
};

/* Runs in the child and must be async-signal-safe. Writes errno to error_pipe on failure; a
 * successful exec closes the pipe. */
static void __attribute__((noreturn)) exec_child(const struct child *child, int error_pipe)
{
    sigset_t none;
    int error;

    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    signal(SIGPIPE, SIG_DFL);
    setsid();
    if (child->parent != 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != child->parent))
        _exit(126);
    if (dup2(child->null_fd, 0) >= 0 && dup2(child->log_fd, 1) >= 0 &&
        dup2(child->log_fd, 2) >= 0) {
        for (int fd = 3; fd < CHILD_FD_MAX; fd++)
            if (fd != error_pipe)
                close(fd);
        execve(child->argv[0], child->argv, child->environment);
    }
    error = errno;
    _exit(write(error_pipe, &error, sizeof error) > 0 ? 127 : 126);
}

/* Returns the child's pid once exec has succeeded, or -1 with errno set. */
static pid_t spawn(const struct child *child)
{
    int error_pipe[2];
    int error = 0;

    if (pipe2(error_pipe, O_CLOEXEC) != 0)
        return -1;
    pid_t pid = fork();
    if (pid == 0)
        exec_child(child, error_pipe[1]);
    error = errno;
    close(error_pipe[1]);
    if (pid > 0 && read(error_pipe[0], &error, sizeof error) == (ssize_t)sizeof error) {
        waitpid(pid, NULL, 0);
        pid = -1;
    }
    close(error_pipe[0]);
    errno = error;
    return pid;
}

static int record_pid(const struct cluster *cluster, const struct cluster_node *node,
                      struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];
    char text[24];
    int len = snprintf(text, sizeof text, "%ld\n", node->pid);

    cluster_dir_path(cluster, node, "pid", path);
    return cluster_file_write(path, slice_of(text, (size_t)len), msg);
}

int cluster_node_start_with(const struct cluster *cluster, struct cluster_node *node,
                            const struct string_list *flags, struct tg_errmsg *msg)
{
    char program[PATH_MAX];
    char conf[CLUSTER_PATH_BYTES];
    char log[CLUSTER_PATH_BYTES];
    char config_flag[] = "--config";
    struct child child = {.argv = {program, config_flag, conf},
                          .parent = cluster->foreground ? getpid() : 0};
    int err = find_program(node, program, msg);

    if (err != 0)
        return err;
    memcpy(&child.argv[3], flags->items, flags->count * sizeof flags->items[0]);
    cluster_dir_conf_path(cluster, node, conf);
    cluster_dir_path(cluster, node, "log", log);
    child.environment = cluster_env_for(cluster, node);
    child.null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    child.log_fd = cluster->foreground ? fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0)
                                       : open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    pid_t pid = child.null_fd < 0 || child.log_fd < 0 ? -1 : spawn(&child);
    if (pid < 0)
        err = tg_fail(msg, TG_IO, "could not start %s: %s", node->name, strerror(errno));
    if (child.null_fd >= 0)
        close(child.null_fd);
    if (child.log_fd >= 0)
        close(child.log_fd);
    free(child.environment);
    if (err != 0)
        return err;
    node->pid = pid;
    return cluster->foreground ? 0 : record_pid(cluster, node, msg);
}

int cluster_node_start(const struct cluster *cluster, struct cluster_node *node, const char *flag,
                       struct tg_errmsg *msg)
{
    const struct string_list flags = {.items = {flag}, .count = flag != NULL};

    return cluster_node_start_with(cluster, node, &flags, msg);
}

void cluster_node_log_tail(const struct cluster *cluster, const struct cluster_node *node,
                           struct buf *out)
{
    char path[CLUSTER_PATH_BYTES];
    struct buf text = BUF_INIT;
    const uint8_t *at;

    cluster_dir_path(cluster, node, "log", path);
    if (cluster_file_read(path, CLUSTER_LOG_TAIL_BYTES, &text) == 0 && text.len > 0) {
        at = text.len == CLUSTER_LOG_TAIL_BYTES ? memchr(text.data, '\n', text.len) : NULL;
        at = at != NULL ? at + 1 : text.data; /* skip a partial line */
        buf_append(out, at, (size_t)(text.data + text.len - at));
    }
    buf_close(&text);
}
