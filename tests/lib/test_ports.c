/* SPDX-License-Identifier: Apache-2.0 */
/* Port reservations for tests. */
#include "tests/lib/test_ports.h"

#include <netinet/in.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"

enum { FIRST_PORT = 8030, LOCK_PORT = 8099, FIRST_OFFSET = 2000, BLOCKS = 217 };

/* Returns the bound socket, or -1 if the port is taken. */
static int bind_port(unsigned port, int reuse)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    TG_CHECK(fd >= 0);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
    if (bind(fd, (struct sockaddr *)&address, sizeof address) == 0)
        return fd;
    close(fd);
    return -1;
}

static bool range_is_free(unsigned first, unsigned end)
{
    for (unsigned port = first; port < end; port++) {
        int fd = bind_port(port, 1);

        if (fd < 0)
            return false;
        close(fd);
    }
    return true;
}

unsigned test_ports_reserve(int *fd)
{
    for (unsigned i = 0;; i++) {
        unsigned offset = FIRST_OFFSET + ((unsigned)getpid() + i) % BLOCKS * 100;

        TG_CHECK(i < BLOCKS);
        *fd = bind_port(LOCK_PORT + offset, 0);
        if (*fd < 0)
            continue;
        if (range_is_free(FIRST_PORT + offset, LOCK_PORT + offset) &&
            range_is_free(9000 + offset, 9030 + offset))
            return offset;
        close(*fd);
    }
}

uint16_t test_ports_next(void)
{
    static unsigned next, end;
    static int fd;

    if (next == end) {
        unsigned offset = test_ports_reserve(&fd);

        next = FIRST_PORT + offset;
        end = LOCK_PORT + offset;
    }
    return (uint16_t)next++;
}
