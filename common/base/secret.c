/* SPDX-License-Identifier: Apache-2.0 */
/* Reads secrets from files and the terminal. */
#include "common/base/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

/* Unbuffered, so that the rest of a pipe stays unread. Returns NULL or what is wrong. */
static const char *read_line(int fd, char *out, size_t cap)
{
    size_t len = 0;
    ssize_t n;
    char c;

    while ((n = read(fd, &c, 1)) == 1 && c != '\n') {
        if (len + 1 == cap || c == '\0')
            return "it is too long, or is not text";
        out[len++] = c;
    }
    if (len > 0 && out[len - 1] == '\r')
        len--;
    out[len] = '\0';
    return n < 0 ? strerror(errno) : len == 0 ? "it is empty" : NULL;
}

static const char *prompt(int fd, const char *what, char *out, size_t cap)
{
    struct termios saved;

    if (tcgetattr(fd, &saved) != 0)
        return strerror(errno);
    struct termios silent = saved;
    silent.c_lflag = (silent.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
    if (tcsetattr(fd, TCSAFLUSH, &silent) != 0)
        return strerror(errno);
    dprintf(fd, "Enter %s: ", what);
    const char *problem = read_line(fd, out, cap);
    tcsetattr(fd, problem != NULL ? TCSAFLUSH : TCSANOW, &saved);
    return problem;
}

int secret_read(const char *path, const char *what, char *out, size_t cap, struct tg_errmsg *msg)
{
    const bool asks = strcmp(path, "-") == 0;

    if (asks)
        path = "/dev/tty";
    int fd = open(path, (asks ? O_RDWR : O_RDONLY) | O_CLOEXEC | O_NOCTTY);
    if (fd < 0)
        return tg_fail(msg, TG_IO, "could not read %s from \"%s\": %s", what, path,
                       strerror(errno));
    const char *problem = asks ? prompt(fd, what, out, cap) : read_line(fd, out, cap);
    close(fd);
    return problem == NULL
               ? 0
               : tg_fail(msg, TG_INVALID, "could not read %s from \"%s\": %s", what, path, problem);
}

void secret_hide(const char *argument)
{
    memset((char *)argument, 'x', strlen(argument));
}
