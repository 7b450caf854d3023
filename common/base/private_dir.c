/* SPDX-License-Identifier: Apache-2.0 */
/* Permissions of data directories, and small files in them. */
#include "common/base/private_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"

enum { GROUP_AND_OTHER = S_IRWXG | S_IRWXO, OPEN_DIRS_MAX = 8 };

void private_dir_set_umask(void)
{
    umask(GROUP_AND_OTHER);
}

static int tighten(const char *path, const struct stat *file, int type, struct FTW *walk)
{
    if (type == FTW_NS || type == FTW_SL || (file->st_mode & GROUP_AND_OTHER) == 0)
        return 0;
    if (chmod(path, file->st_mode & S_IRWXU) != 0)
        log_warn("permissions", "could not restrict access to the owner path=%s reason=%s", path,
                 log_quote(strerror(errno)));
    else if (walk == NULL)
        log_info("permissions", "restricted access to the owner path=%s old_mode=%04o", path,
                 file->st_mode & ALLPERMS);
    return 0;
}

void private_dir_tighten(const char *dir, const char *const *entries)
{
    struct stat file;
    char path[PATH_MAX];

    if (stat(dir, &file) == 0 && (file.st_mode & S_ISVTX) == 0)
        tighten(dir, &file, FTW_D, NULL);
    for (; *entries != NULL; entries++)
        if (snprintf(path, sizeof path, "%s/%s", dir, *entries) < (int)sizeof path)
            (void)nftw(path, tighten, OPEN_DIRS_MAX, FTW_PHYS);
}

int private_dir_read(const char *dir, const char *name, char *text, size_t size)
{
    char path[PATH_MAX];

    if (snprintf(path, sizeof path, "%s/%s", dir, name) >= (int)sizeof path)
        return ENAMETOOLONG;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t len = fd < 0 ? -1 : read(fd, text, size - 1);
    int code = len < 0 ? errno : 0;
    if (fd >= 0)
        close(fd);
    text[len > 0 ? len : 0] = '\0';
    return code;
}

int private_dir_write(const char *dir, const char *name, const char *text)
{
    char temporary[NAME_MAX + 1];
    int parent = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    size_t len = strlen(text);

    if (parent < 0)
        return errno;
    snprintf(temporary, sizeof temporary, "%s.new", name);
    int fd = openat(parent, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ssize_t written = fd < 0 ? -1 : write(fd, text, len);
    int code = written < 0 ? errno : (size_t)written < len ? ENOSPC : 0;
    if (code == 0 &&
        (fsync(fd) != 0 || renameat(parent, temporary, parent, name) != 0 || fsync(parent) != 0))
        code = errno;
    if (fd >= 0)
        close(fd);
    close(parent);
    return code;
}
