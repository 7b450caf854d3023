/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the failpoint file and performs its actions. */
#include "common/base/failpoint.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/log.h"

enum { ARMED_MAX = 1024, LINE_BYTES = 128, WORD_BYTES = 64, HOLD_POLL_MS = 5 };

const char *failpoint_file;

/* A line that this process has seen. */
struct armed {
    char line[LINE_BYTES];
    char name[WORD_BYTES];
    unsigned hits;
    unsigned done;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct armed armed[ARMED_MAX];
static unsigned armed_count;

static struct armed *find_or_add(const char *line, const char *name)
{
    for (unsigned i = 0; i < armed_count; i++)
        if (strcmp(armed[i].line, line) == 0)
            return &armed[i];
    TG_CHECK(armed_count < ARMED_MAX);
    struct armed *entry = &armed[armed_count++];
    snprintf(entry->line, sizeof entry->line, "%s", line);
    snprintf(entry->name, sizeof entry->name, "%s", name);
    return entry;
}

static void sleep_ms(long ms)
{
    struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    nanosleep(&time, NULL);
}

static void *kill_later(void *data)
{
    sleep_ms((long)(intptr_t)data);
    kill(getpid(), SIGKILL);
    return NULL;
}

/* Whether NAME or NAME@WORK from a line applies to the calling thread. */
static bool selects(const char *selector, const char *name)
{
    const char *at = strchrnul(selector, '@');
    const size_t len = (size_t)(at - selector);

    if (strncmp(selector, name, len) != 0 || name[len] != '\0')
        return false;
    if (*at == '\0')
        return true;
    const struct activity activity = activity_current();
    return activity.table != 0 ? activity.table == strtoull(at + 1, NULL, 10)
                               : strcmp(activity.object, at + 1) == 0;
}

/* Counts a hit and returns whether the line's action fires. The caller holds the lock. */
static bool should_fire(const char *name, const char *line, char action[WORD_BYTES])
{
    char named[WORD_BYTES];
    unsigned number = 0;
    int pid = 0;
    if (sscanf(line, "%63s %63s %u %d", named, action, &number, &pid) < 3 ||
        !selects(named, name) || (pid != 0 && pid != getpid()))
        return false;
    struct armed *found = find_or_add(line, name);
    if (++found->hits != number)
        return false;
    found->done++;
    return true;
}

/* Returns whether the file still has this line. A temporary error, such as a lack of descriptors,
 * counts as true, so that only the test can release a thread. */
static bool is_armed(const char *wanted)
{
    FILE *file = fopen(failpoint_file, "re");
    char line[LINE_BYTES];
    bool found = false;
    if (file == NULL)
        return errno != ENOENT;
    while (!found && fgets(line, sizeof line, file) != NULL)
        found = strcmp(line, wanted) == 0;
    fclose(file);
    return found;
}

static bool fire(const char *name, const char *action, const char *line)
{
    long ms = 0;
    fprintf(stderr, "failpoint %s %s\n", name, action);
    if (strcmp(action, "kill") == 0) {
        kill(getpid(), SIGKILL);
    } else if (strcmp(action, "crash") == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        abort();
    } else if (strncmp(action, "hold:", strlen("hold:")) == 0) {
        while (is_armed(line))
            sleep_ms(HOLD_POLL_MS);
    } else if (sscanf(action, "sleep:%ld", &ms) == 1) {
        sleep_ms(ms);
    } else if (sscanf(action, "later:%ld", &ms) == 1) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, kill_later, (void *)(intptr_t)ms) == 0)
            pthread_detach(thread);
    }
    return strcmp(action, "error") == 0;
}

void failpoints_enable_from_environment(void)
{
    const char *path = getenv("TIDEGATE_FAILPOINTS");
    if (path == NULL || path[0] == '\0')
        return;
    failpoint_file = path;
    log_warn("options", "failpoints_enabled file=%s", path);
}

bool failpoint_hit(const char *name)
{
    FILE *file = fopen(failpoint_file, "re");
    char line[LINE_BYTES];
    char action[WORD_BYTES];
    bool due = false;
    if (file == NULL)
        return false;
    pthread_mutex_lock(&lock);
    while (!due && fgets(line, sizeof line, file) != NULL)
        due = should_fire(name, line, action);
    pthread_mutex_unlock(&lock);
    fclose(file);
    return due && fire(name, action, line);
}

unsigned failpoint_fired(const char *name)
{
    unsigned done = 0;
    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < armed_count; i++)
        if (strcmp(armed[i].name, name) == 0)
            done += armed[i].done;
    pthread_mutex_unlock(&lock);
    return done;
}
