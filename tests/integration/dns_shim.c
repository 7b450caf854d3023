/* SPDX-License-Identifier: Apache-2.0 */
/* A preloaded getaddrinfo for test_network.py. The file $TIDEGATE_TEST_DNS/NAME holds the IP address
 * of NAME; the lookup blocks while it holds "silent" and fails if it is missing. */
#include <dlfcn.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **out)
{
    __typeof__(getaddrinfo) *next = (__typeof__(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo");
    char path[PATH_MAX];
    char ip[64];

    if (host == NULL || strstr(host, ".test") == NULL)
        return next(host, service, hints, out);
    snprintf(path, sizeof path, "%s/%s", getenv("TIDEGATE_TEST_DNS"), host);
    for (;;) {
        FILE *file = fopen(path, "re");
        if (file == NULL)
            return EAI_NONAME;
        int fields = fscanf(file, "%63s", ip);
        fclose(file);
        if (fields == 1 && strcmp(ip, "silent") != 0)
            return next(ip, service, hints, out);
        usleep(50 * 1000);
    }
}
