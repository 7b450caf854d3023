/* SPDX-License-Identifier: Apache-2.0 */
/* A coordinator's data directory. */
#include "coordinator/process/data_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/private_dir.h"
#include "common/proto/earlier_release.h"
#include "coordinator/consensus/libraft_compat/raft_dir.h"
#include "coordinator/consensus/libraft_compat/raft_segment.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/machine/apply/batch.h"
#include "coordinator/machine/snapshot/snapshot.h"

enum { OWNER_BYTES = 48 };

/* Whether libraft would load this snapshot-TERM-INDEX-TIME file. A crash can leave one without its
 * metadata file, and libraft then starts from the snapshot before it. */
static bool is_complete_snapshot(DIR *dir, const char *name)
{
    char metadata[NAME_MAX + sizeof ".meta"];
    struct stat file;

    snprintf(metadata, sizeof metadata, "%s.meta", name);
    return strncmp(name, "snapshot-", 9) == 0 && faccessat(dirfd(dir), metadata, F_OK, 0) == 0 &&
           fstatat(dirfd(dir), name, &file, 0) == 0 && file.st_size > 0;
}

/* Reads the first bytes of the newest complete snapshot. Returns their number, 0 if there
 * is no snapshot, or -1 with errno set. */
static ssize_t read_newest_snapshot(DIR *dir, uint8_t *prefix, size_t size)
{
    char newest[NAME_MAX + 1] = "";
    const struct dirent *entry;

    for (errno = 0; (entry = readdir(dir)) != NULL; errno = 0) {
        if (is_complete_snapshot(dir, entry->d_name) && strverscmp(entry->d_name, newest) > 0)
            snprintf(newest, sizeof newest, "%s", entry->d_name);
    }
    if (errno != 0)
        return -1;
    if (newest[0] == '\0')
        return 0;
    int fd = openat(dirfd(dir), newest, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    ssize_t len = read(fd, prefix, size);
    close(fd);
    return len;
}

struct levels {
    uint32_t start; /* of the snapshot or of CLUSTER_INIT; 0 while unknown */
    bool has_risen; /* the log raises the level */
};

/* Updates the levels from a log entry. Once `start` is known to be supported, nothing else matters. */
static void find_levels(void *data, struct slice entry)
{
    struct levels *levels = data;
    struct batch_header header = {0};
    struct command command;
    struct cursor in;

    cursor_init(&in, entry.data, entry.len);
    batch_decode_header(&in, &header);
    for (uint32_t i = 0; i < header.count && in.err == 0 && levels->start < FEATURE_LEVEL_MIN;
         i++) {
        const bool is_read = command_read(&in, &command, NULL) == 0;

        if (is_read && command.type == COMMAND_CLUSTER_INIT && levels->start == 0)
            levels->start = command_initial_level(&command.cluster_init);
        levels->has_risen |= is_read && command.type == COMMAND_RAISE_FEATURE_LEVEL;
        command_close(&command);
    }
}

/* Refuses incompatible data before libraft opens the directory, which renames and truncates log segments.
 * The state machine checks the level again, for what a leader sends later. */
static int check_raft_dir(const char *raft_dir, struct tg_errmsg *msg)
{
    struct levels levels = {0};
    uint8_t prefix[256];
    DIR *dir = opendir(raft_dir);

    if (dir == NULL && errno == ENOENT)
        return 0;
    ssize_t len = dir != NULL ? read_newest_snapshot(dir, prefix, sizeof prefix) : -1;
    int err = len < 0 ? tg_fail(msg, TG_IO, "%s", strerror(errno))
                      : raft_fsm_check_format(slice_of(prefix, (size_t)len), &levels.start, msg);
    if (dir != NULL)
        closedir(dir);
    if (err == 0 && levels.start < FEATURE_LEVEL_MIN)
        err = raft_dir_visit_log(raft_dir, find_levels, &levels, msg);
    if (err == 0 && levels.start != 0 &&
        earlier_release_check_replay(levels.start, levels.has_risen, msg) != 0)
        return tg_wrap(msg, TG_UNSUPPORTED, "could not use \"%s\"", raft_dir);
    return err != 0 ? tg_wrap(msg, err, "could not read \"%s\"", raft_dir) : 0;
}

/* The lock file has one line: the owner's id and the snapshot format, which also identifies a log
 * that has no snapshot yet. *id is 0 if the file is empty or was torn by a crash. */
static int read_owner(int lock, uint64_t *id, struct tg_errmsg *msg)
{
    char text[OWNER_BYTES] = {0};
    uint64_t format = 0;

    *id = 0;
    if (pread(lock, text, sizeof text - 1, 0) < 0)
        return tg_fail(msg, TG_IO, "could not read lock file in data_dir: %s", strerror(errno));
    if (strchr(text, '\n') == NULL || sscanf(text, "%20" SCNu64 " %20" SCNu64, id, &format) < 1 ||
        format == SNAPSHOT_FORMAT)
        return 0;
    return tg_fail(msg, TG_UNSUPPORTED, "the format of data_dir is not supported; %s",
                   state_format_advice(format));
}

int data_dir_open(const char *data_dir, int *lock, char raft_dir[DATA_DIR_RAFT_BYTES],
                  struct tg_errmsg *msg)
{
    char path[OPTION_PATH_BYTES + 16];

    *lock = -1;
    if (mkdir(data_dir, 0700) != 0 && errno != EEXIST)
        return tg_fail(msg, TG_IO, "could not create data_dir \"%s\": %s", data_dir,
                       strerror(errno));
    snprintf(path, sizeof path, "%s/lock", data_dir);
    *lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (*lock < 0)
        return tg_fail(msg, TG_IO, "could not open \"%s\": %s", path, strerror(errno));
    if (flock(*lock, LOCK_EX | LOCK_NB) != 0) {
        close(*lock);
        *lock = -1;
        return tg_fail(msg, TG_BUSY,
                       "could not lock data_dir \"%s\": another coordinator is using it", data_dir);
    }
    uint64_t owner;
    snprintf(raft_dir, DATA_DIR_RAFT_BYTES, "%s/raft", data_dir);
    int err = read_owner(*lock, &owner, msg);
    if (err == 0)
        err = check_raft_dir(raft_dir, msg);
    if (err == 0)
        err = raft_segments_recover(raft_dir, msg);
    if (err != 0)
        return err;
    private_dir_tighten(
        data_dir, (const char *[]){"lock", NONCE_FILE, "initial_members", "members", "raft", NULL});
    return raft_dir_prepare(raft_dir, msg);
}

int data_dir_claim(int lock, uint64_t id, struct tg_errmsg *msg)
{
    char text[OWNER_BYTES];
    int len = snprintf(text, sizeof text, "%" PRIu64 " %d\n", id, SNAPSHOT_FORMAT);
    if (ftruncate(lock, 0) == 0 && pwrite(lock, text, (size_t)len, 0) == len &&
        fdatasync(lock) == 0)
        return 0;
    return tg_fail(msg, TG_IO, "could not write coordinator id to lock file: %s", strerror(errno));
}

int data_dir_owner(int lock, uint64_t *id, struct tg_errmsg *msg)
{
    int err = read_owner(lock, id, msg);

    if (err == 0 && *id == 0)
        return tg_fail(
            msg, TG_REFUSED,
            "the file \"lock\" in data_dir has no coordinator id; write the line \"ID %d\" "
            "to it, with the ID that this directory last ran under",
            SNAPSHOT_FORMAT);
    return err;
}

/* The line starts with an id. Only 0.2.0 wrote another than 0, and kept that nonce while voting. */
int data_dir_nonce(const char *data_dir, struct random_source *random, uint64_t *nonce,
                   struct tg_errmsg *msg)
{
    char text[OWNER_BYTES];
    int code = private_dir_read(data_dir, NONCE_FILE, text, sizeof text);

    /* The stored nonce may already be admitted. */
    if (code != 0 && code != ENOENT)
        return tg_fail(msg, TG_IO, "could not read \"%s/" NONCE_FILE "\": %s", data_dir,
                       strerror(code));
    if (code == 0 && sscanf(text, "0 %16" SCNx64, nonce) == 1 && *nonce != 0)
        return 0;
    *nonce = random_u64(random) | 1;
    snprintf(text, sizeof text, "0 %016" PRIx64 "\n", *nonce);
    code = private_dir_write(data_dir, NONCE_FILE, text);
    if (code != 0)
        return tg_fail(msg, TG_IO, "could not write \"%s/" NONCE_FILE "\": %s", data_dir,
                       strerror(code));
    return 0;
}

int data_dir_remove(const char *data_dir, const char *name, struct tg_errmsg *msg)
{
    int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool done = dir >= 0 && (unlinkat(dir, name, 0) == 0 ? fsync(dir) == 0 : errno == ENOENT);
    int err = done ? 0
                   : tg_fail(msg, TG_IO, "could not remove \"%s/%s\": %s", data_dir, name,
                             strerror(errno));

    if (dir >= 0)
        close(dir);
    return err;
}

/* If a crash undoes the rename, the node learns again that it was removed. */
int data_dir_retire_log(const char *raft_dir, struct tg_errmsg *msg)
{
    char retired[DATA_DIR_RAFT_BYTES + 16];

    snprintf(retired, sizeof retired, "%s.removed", raft_dir);
    DIR *earlier = opendir(retired);
    if (earlier != NULL) {
        for (const struct dirent *entry; (entry = readdir(earlier)) != NULL;)
            unlinkat(dirfd(earlier), entry->d_name, 0); /* rename reports what is left */
        closedir(earlier);
    }
    if (rename(raft_dir, retired) != 0)
        return tg_fail(msg, TG_IO, "could not rename \"%s\": %s", raft_dir, strerror(errno));
    return 0;
}
