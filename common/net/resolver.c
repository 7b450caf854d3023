/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups live in a static table because their threads may outlive any event loop. */
#include "common/net/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

/* Results are not cached, with one exception: if every requester has timed out, the result is kept
 * this long for the next one. Otherwise DNS that is slower than the timeout could never succeed. */
enum { UNCLAIMED_RESULT_MS = 5000 };

struct resolver_lookup {
    char host[HOST_BYTES]; /* constant while running */
    bool running;
    struct resolver_request *requests;
    struct resolver_result unclaimed;
    uint64_t unclaimed_until_ms;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* lookups and attached requests */
static struct resolver_lookup lookups[RESOLVER_LOOKUPS_MAX];

static uint64_t now_ms(void)
{
    return uv_hrtime() / 1000000;
}

static bool add_literal(struct resolver_result *result, const char *host)
{
    union socket_address *address = &result->addresses[result->count];
    if (inet_aton(host, &address->v4.sin_addr) != 0)
        address->v4.sin_family = AF_INET;
    else if (inet_pton(AF_INET6, host, &address->v6.sin6_addr) == 1)
        address->v6.sin6_family = AF_INET6;
    else
        return false;
    result->count++;
    return true;
}

/* "localhost" bypasses DNS, so that host_is_loopback holds however the machine is configured. */
static bool resolve_constant(const char *host, struct resolver_result *result)
{
    memset(result, 0, sizeof *result);
    if (host_is_localhost(host))
        return add_literal(result, "127.0.0.1") && add_literal(result, "::1");
    return add_literal(result, host);
}

bool resolver_needs_lookup(const char *host)
{
    struct resolver_result result;
    return !resolve_constant(host, &result);
}

void resolver_resolve(const char *host, struct resolver_result *result)
{
    if (resolve_constant(host, result))
        return;
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    int rc = getaddrinfo(host, NULL, &hints, &list);
    if (rc != 0) {
        result->error = gai_strerror(rc);
        return;
    }
    result->error = "the name maps to a wildcard address";
    for (struct addrinfo *at = list; at != NULL && result->count < RESOLVER_ADDRESSES_MAX;
         at = at->ai_next) {
        char ip[INET6_ADDRSTRLEN];
        if (uv_ip_name(at->ai_addr, ip, sizeof ip) == 0 && !host_is_wildcard(ip))
            memcpy(&result->addresses[result->count++], at->ai_addr, at->ai_addrlen);
    }
    freeaddrinfo(list);
}

static void *run_lookup(void *data)
{
    struct resolver_lookup *lookup = data;
    struct resolver_result result;

    resolver_resolve(lookup->host, &result);
    pthread_mutex_lock(&lock);
    if (lookup->requests == NULL) {
        lookup->unclaimed = result;
        lookup->unclaimed_until_ms = now_ms() + UNCLAIMED_RESULT_MS;
    }
    for (struct resolver_request *at = lookup->requests; at != NULL; at = at->next) {
        at->result = result;
        at->lookup = NULL;
        uv_async_send(at->done);
    }
    lookup->requests = NULL;
    lookup->running = false;
    pthread_mutex_unlock(&lock);
    return NULL;
}

/* The thread blocks all signals, which are the loop thread's to handle. */
static bool start_thread(struct resolver_lookup *lookup, const char *host)
{
    sigset_t all;
    sigset_t previous;
    pthread_t thread;

    snprintf(lookup->host, sizeof lookup->host, "%s", host);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    lookup->running = pthread_create(&thread, NULL, run_lookup, lookup) == 0;
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    if (lookup->running)
        pthread_detach(thread);
    return lookup->running;
}

/* Returns a running or unclaimed lookup for host, or NULL. Call with the lock held. */
static struct resolver_lookup *find_or_start(const char *host)
{
    struct resolver_lookup *unused = NULL;
    uint64_t now = now_ms();

    for (size_t i = 0; i < RESOLVER_LOOKUPS_MAX; i++) {
        if (!lookups[i].running && lookups[i].unclaimed_until_ms <= now)
            unused = &lookups[i];
        else if (strcmp(lookups[i].host, host) == 0)
            return &lookups[i];
    }
    return unused != NULL && start_thread(unused, host) ? unused : NULL;
}

void resolver_start(struct resolver_request *request, const char *host)
{
    if (resolve_constant(host, &request->result)) {
        uv_async_send(request->done);
        return;
    }
    pthread_mutex_lock(&lock);
    struct resolver_lookup *lookup = find_or_start(host);
    if (lookup == NULL) {
        request->result.error = "could not start a resolver thread";
        uv_async_send(request->done);
    } else if (!lookup->running) {
        request->result = lookup->unclaimed;
        lookup->unclaimed_until_ms = 0;
        uv_async_send(request->done);
    } else {
        request->lookup = lookup;
        request->next = lookup->requests;
        lookup->requests = request;
    }
    pthread_mutex_unlock(&lock);
}

void resolver_finish(struct resolver_request *request)
{
    pthread_mutex_lock(&lock);
    if (request->lookup != NULL) {
        struct resolver_request **at = &request->lookup->requests;
        while (*at != request)
            at = &(*at)->next;
        *at = request->next;
        request->lookup = NULL;
    }
    pthread_mutex_unlock(&lock);
}
