/* SPDX-License-Identifier: Apache-2.0 */
/* The file descriptor budget of a server process. */
#include "common/net/fd_limit.h"

#include <inttypes.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "common/base/check.h"
#include "common/base/log.h"

/* A node opens up to four links to each of 256 participants. A low limit suggests a small cluster. */
enum { RESERVED_FDS_MIN = 384, RESERVED_FDS_MAX = 128 + 4 * 256 };

static unsigned reserved_fds(uint64_t open_files)
{
    return (unsigned)MIN(MAX(open_files / 8, RESERVED_FDS_MIN), RESERVED_FDS_MAX);
}

/* Reduces `wanted` so that, out of open_files descriptors, enough remain for storage, outbound
 * links and 503 responses. No limit is reduced to 0. */
static struct connection_limits fd_limit_fit(struct connection_limits wanted, uint64_t open_files)
{
    uint64_t per_http = 1 + wanted.relays;
    uint64_t available = MAX(open_files - MIN(reserved_fds(open_files), open_files * 3 / 4), 4);
    /* When descriptors are scarce, MySQL is guaranteed an eighth, and RPC a quarter of the rest. */
    uint64_t spare = available - MIN(available, wanted.http * per_http + wanted.rpc);
    uint64_t mysql = MIN(wanted.mysql, MAX(spare, (available + 7) / 8));
    available = MAX(available - mysql, 4);
    uint64_t http = MIN(wanted.http, (available - MIN(wanted.rpc, available / 4)) / per_http);
    return (struct connection_limits){(unsigned)http,
                                      (unsigned)MIN(wanted.rpc, available - http * per_http),
                                      (unsigned)mysql, wanted.relays};
}

struct connection_limits fd_limit_apply(struct connection_limits wanted)
{
    struct rlimit limit;
    TG_CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    struct rlimit raised = {limit.rlim_max, limit.rlim_max};
    uint64_t open_files = setrlimit(RLIMIT_NOFILE, &raised) == 0 ? limit.rlim_max : limit.rlim_cur;
    struct connection_limits fitted = fd_limit_fit(wanted, open_files);

    if (fitted.http < wanted.http || fitted.rpc < wanted.rpc || fitted.mysql < wanted.mysql)
        log_warn("process",
                 "connection limits reduced http_connections_max=%u rpc_connections_max=%u "
                 "open_files=%" PRIu64 " needed=%u reason=%s",
                 fitted.http, fitted.rpc, open_files,
                 wanted.http * (1u + wanted.relays) + wanted.rpc + wanted.mysql + RESERVED_FDS_MAX,
                 log_quote("the limit on open files is too low; raise ulimit -Hn or LimitNOFILE"));
    return fitted;
}
