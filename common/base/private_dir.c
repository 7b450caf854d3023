/* SPDX-License-Identifier: Apache-2.0 */
/* Permissions of data directories. */
#include "common/base/private_dir.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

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
