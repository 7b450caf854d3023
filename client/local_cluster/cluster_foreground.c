/* SPDX-License-Identifier: Apache-2.0 */
/* Supervises the nodes of a local cluster. Signals are blocked and then waited for, which also
 * works as PID 1, where the kernel discards those that have their default action. */
#include "client/local_cluster/cluster_foreground.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "client/local_cluster/cluster_node.h"
#include "client/local_cluster/cluster_watch.h"

struct supervisor {
    struct cluster *cluster;
    const struct cluster_foreground *options;
    sigset_t signals;
    bool uses_tls;
    unsigned started; /* the first nodes of the list */
    bool is_ready;
    bool is_stopping;
    bool was_signalled;
    long terminated; /* the last process that was sent SIGTERM */
    int err;         /* the first failure */
    struct tg_errmsg *msg;
};

static void block_signals(struct supervisor *s)
{
    struct sigaction hangup;

    sigemptyset(&s->signals);
    sigaddset(&s->signals, SIGCHLD);
    sigaddset(&s->signals, SIGINT);
    sigaddset(&s->signals, SIGTERM);
    /* nohup ignores it, but a blocked signal would be received anyway. */
    if (s->uses_tls || (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN))
        sigaddset(&s->signals, SIGHUP);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &s->signals, NULL);
}

/* A child's id cannot be reused before it is reaped, which clears node->pid. */
static void signal_all(const struct supervisor *s, int number)
{
    for (unsigned i = 0; i < s->started; i++)
        if (s->cluster->nodes[i].pid != 0)
            kill((pid_t)s->cluster->nodes[i].pid, number);
}

static void on_exit_of(struct supervisor *s, struct cluster_node *node, int status)
{
    /* A server that has only just started has no handler yet. */
    const bool was_asked = node->pid == s->terminated &&
                           (status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM));

    node->pid = 0;
    /* An init system may signal all processes of a service at once. */
    if (s->err != 0 || was_asked || (s->is_stopping && status == 0))
        return;
    s->is_stopping = true;
    if (WIFSIGNALED(status))
        s->err = tg_fail(s->msg, TG_CLOSED, "%s was ended by signal %d (%s)%s", node->name,
                         WTERMSIG(status), strsignal(WTERMSIG(status)),
                         WTERMSIG(status) == SIGKILL ? "; check the memory limit" : "");
    else
        s->err = tg_fail(s->msg, TG_CLOSED, "%s exited with status %d; see its messages above",
                         node->name, WEXITSTATUS(status));
}

/* PID 1 also inherits orphans. */
static void reap(struct supervisor *s)
{
    int status;

    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
        for (unsigned i = 0; i < s->started; i++)
            if (s->cluster->nodes[i].pid == pid)
                on_exit_of(s, &s->cluster->nodes[i], status);
}

static void on_signal(struct supervisor *s, int number)
{
    if (number == SIGCHLD) {
        reap(s);
    } else if (number == SIGHUP && s->uses_tls) {
        signal_all(s, SIGHUP);
    } else if (!s->was_signalled) {
        s->was_signalled = s->is_stopping = true;
        s->options->stopping(s->options->data);
    } else if (number != SIGHUP) { /* both the shell and the terminal send that */
        signal_all(s, SIGKILL);
        if (s->err == 0)
            s->err =
                tg_fail(s->msg, TG_CANCELED,
                        "stopped without waiting for running requests; committed data is safe");
    }
}

/* Starts the next node once the previous one serves, so that it has no failed attempts to log.
 * There is no deadline: recovery takes as long as it takes. */
static void continue_start(struct supervisor *s)
{
    struct cluster *cluster = s->cluster;

    if (s->started > 0 && !cluster_watch_serves(cluster, &cluster->nodes[s->started - 1]))
        return;
    if (s->started == cluster->count) {
        s->is_ready = true;
        cluster_dir_formed(cluster);
        s->options->ready(s->options->data);
        return;
    }
    struct cluster_node *node = &cluster->nodes[s->started];
    s->err = cluster_node_start_with(cluster, node,
                                     node->is_coordinator ? &s->options->coordinator_flags
                                                          : &s->options->participant_flags,
                                     s->msg);
    if (s->err == 0)
        s->started++;
    else
        s->is_stopping = true;
}

/* Participants need the coordinators to finish their loads. Returns false once no node runs. */
static bool continue_stop(struct supervisor *s)
{
    for (unsigned i = s->started; i-- > 0;) {
        const long pid = s->cluster->nodes[i].pid;

        if (pid == 0)
            continue;
        if (pid != s->terminated)
            kill((pid_t)pid, SIGTERM);
        s->terminated = pid;
        return true;
    }
    return false;
}

int cluster_foreground_run(struct cluster *cluster, const struct cluster_foreground *options,
                           struct tg_errmsg *msg)
{
    long step_ms = 0; /* grows, so that a short start is noticed early and a long one is cheap */
    char ca_file[CLUSTER_CA_PATH_BYTES];
    struct supervisor s = {.cluster = cluster, .options = options, .msg = msg};

    s.uses_tls = cluster_dir_ca_file(cluster, &cluster->nodes[0], ca_file) != NULL;
    block_signals(&s);
    while (!s.is_stopping || continue_stop(&s)) {
        const bool is_starting = !s.is_ready && !s.is_stopping;
        const struct timespec step = {.tv_nsec = step_ms * 1000000L};
        const int number = sigtimedwait(&s.signals, NULL, is_starting ? &step : NULL);

        if (number > 0)
            on_signal(&s, number);
        else if (is_starting)
            continue_start(&s);
        step_ms += step_ms < CLUSTER_STEP_MS;
    }
    return s.err;
}
