/* SPDX-License-Identifier: Apache-2.0 */
/* Thousands of jobs share a few sets of keys, and a provider may be slow or down. The first request that
 * finds a set near its expiry refreshes it, outside the lock. Others meanwhile use the old keys, and wait
 * only if those have expired. A failure leaves the old keys, and is remembered so that it is not repeated
 * at once. Nothing is stored on disk. An OAuth token is cached in the same way as a set of keys. */
#include "common/s3/credentials_cache.h"

#include <openssl/sha.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/s3/credentials_providers.h"

enum {
    ENTRIES_MAX = 8192, /* more than there are threads, so one can always be replaced */
    IDLE_MS = 3600000,  /* an entry that was not refreshed for this long is replaced first */
    MARGIN_MS = 10 * 60000,
    UNKNOWN_LIFETIME_MS = 30 * 60000,
    PAUSE_MS = 1000,        /* between two requests for one entry */
    SPARE_PAUSE_MS = 10000, /* the same after a failure, while the keys are valid */
    POLL_MS = 10
};

struct entry {
    uint8_t id[SHA256_DIGEST_LENGTH];
    struct issued_credentials issued;
    uint64_t refresh_ms; /* Unix */
    uint64_t asked_ms;   /* monotonic; when the last request ended, or 0 */
    bool is_refreshing;
    int err; /* of the last request */
    struct tg_errmsg error;
};

struct credentials_cache {
    struct credentials_source source; /* must be first */
    pthread_mutex_t lock;
    struct entry **entries;
    size_t count;
};

static void append_part(struct buf *text, const char *part)
{
    buf_printf(text, "%zu %s", part != NULL ? strlen(part) + 1 : 0, part != NULL ? part : "");
}

/* Covers the secrets, so that only who knows them gets the keys of their role, or their token. */
static void identify(const struct object_settings *s, const struct oauth_client *oauth,
                     uint8_t id[SHA256_DIGEST_LENGTH])
{
    const char *parts[] = {s->role_arn, s->external_id, s->access_key, s->secret_key,
                           s->session_token};
    struct buf text = BUF_INIT;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        append_part(&text, parts[i]);
    if (oauth != NULL) {
        append_part(&text, oauth->url);
        append_part(&text, oauth->secret);
        append_part(&text, oauth->scope);
        append_part(&text, s->ca_pem);
        buf_append(&text, oauth->id.data, oauth->id.len);
    }
    TG_CHECK_MEMORY(text.err == 0 && SHA256(text.data, text.len, id) != NULL);
    buf_close(&text);
}

/* Valid while the lock is held or the entry is being refreshed. */
static struct entry *find(struct credentials_cache *c, const uint8_t *id, uint64_t now_ms)
{
    struct entry *e = NULL;

    for (size_t i = 0; i < c->count; i++) {
        if (memcmp(c->entries[i]->id, id, sizeof e->id) == 0)
            return c->entries[i];
        if (!c->entries[i]->is_refreshing && (e == NULL || c->entries[i]->asked_ms < e->asked_ms))
            e = c->entries[i];
    }
    if (e == NULL || (c->count < ENTRIES_MAX && now_ms < e->asked_ms + IDLE_MS)) {
        c->entries = tg_must_realloc(c->entries, (c->count + 1) * sizeof(struct entry *));
        e = c->entries[c->count++] = tg_must_calloc(1, sizeof *e);
    }
    buf_close(&e->issued.keys);
    *e = (struct entry){0};
    memcpy(e->id, id, sizeof e->id);
    return e;
}

static int fetch(const struct object_options *options, const struct oauth_client *oauth,
                 bool was_denied, struct issued_credentials *issued, struct tg_errmsg *msg)
{
    struct object_options with_keys = *options, node = *options;
    struct issued_credentials own = {0};
    int err = 0;

    if (oauth != NULL) {
        err = oauth_fetch_token(options, oauth, issued, msg);
        if (err == TG_NOT_FOUND) /* a proxy responds like that while the token server is down */
            err = TG_UNREACHABLE;
        return err == 0 ? 0 : tg_wrap(msg, err, "could not get a token from %.200s", oauth->url);
    }
    if (options->settings.role_arn == NULL)
        return credentials_provider_fetch(options, issued, msg);
    node.settings = (struct object_settings){0};
    if (options->settings.credentials != NULL &&
        (err = credentials_cache_get(&node, NULL, was_denied, &own, msg)) == 0)
        object_settings_set_keys(&with_keys.settings, &own.keys);
    if (err == 0)
        err = credentials_provider_assume_role(&with_keys, issued, msg);
    buf_close(&own.keys);
    return err;
}

/* Releases the lock meanwhile. */
static void refresh(struct credentials_cache *c, struct entry *e,
                    const struct object_options *options, const struct oauth_client *oauth)
{
    struct clock *clock = object_options_clock(options);
    const bool was_denied = e->err == TG_DENIED;
    struct issued_credentials issued = {0};
    struct tg_errmsg error = {0};

    e->is_refreshing = true;
    pthread_mutex_unlock(&c->lock);
    int err = fetch(options, oauth, was_denied, &issued, &error);
    if (err == 0 && issued.keys.len == 0 && c->source.scope != NULL)
        err = tg_fail(&error, TG_DENIED,
                      "the participant has no cloud identity; see docs/operate/s3-roles.md");
    if (err != 0 && err != TG_CANCELED && e->issued.keys.len > 0)
        log_warn("s3", "could not refresh keys error=%s", log_quote(error.text));
    pthread_mutex_lock(&c->lock);
    e->is_refreshing = false;
    if (err != TG_CANCELED) { /* which concerns only this caller */
        e->asked_ms = clock_monotonic_ms(clock);
        e->err = err;
        e->error = error;
    }
    if (err != 0) {
        buf_close(&issued.keys);
        return;
    }
    const uint64_t now = clock_wall_us(clock) / 1000;
    issued.received_ms = now;
    if (issued.expires_ms == 0)
        issued.expires_ms = now + UNKNOWN_LIFETIME_MS;
    const uint64_t left = issued.expires_ms > now ? issued.expires_ms - now : 0;
    buf_close(&e->issued.keys);
    e->issued = issued;
    e->refresh_ms = issued.expires_ms - MIN(left / 2, MARGIN_MS);
}

int credentials_cache_get(const struct object_options *options, const struct oauth_client *oauth,
                          bool was_rejected, struct issued_credentials *issued,
                          struct tg_errmsg *msg)
{
    struct credentials_cache *c = (struct credentials_cache *)options->keys;
    struct clock *clock = object_options_clock(options);
    uint8_t id[SHA256_DIGEST_LENGTH];
    int err = 0;

    identify(&options->settings, oauth, id);
    pthread_mutex_lock(&c->lock);
    for (bool has_asked = false;;) {
        const uint64_t now = clock_wall_us(clock) / 1000, ticks = clock_monotonic_ms(clock);
        struct entry *e = find(c, id, ticks);
        const bool is_valid = !was_rejected && now < e->issued.expires_ms;
        const uint64_t pause = is_valid && e->err != 0 ? SPARE_PAUSE_MS : PAUSE_MS;
        const bool may_ask = e->asked_ms == 0 || (!has_asked && ticks >= e->asked_ms + pause);

        if (options->stop != NULL && atomic_load(options->stop)) {
            err = tg_fail(msg, TG_CANCELED, "the transfer was stopped");
            break;
        }
        if (e->is_refreshing && !is_valid) {
            pthread_mutex_unlock(&c->lock);
            poll(NULL, 0, POLL_MS);
            pthread_mutex_lock(&c->lock);
        } else if (!e->is_refreshing && may_ask && (!is_valid || now >= e->refresh_ms)) {
            refresh(c, e, options, oauth);
            has_asked = true;
        } else {
            /* New keys are used even if our clock says that they have expired. */
            buf_clear(&issued->keys);
            buf_append(&issued->keys, e->issued.keys.data, e->issued.keys.len);
            issued->expires_ms = e->issued.expires_ms;
            issued->received_ms = e->issued.received_ms;
            if (e->err != 0 && !is_valid)
                err = tg_fail_with(msg, e->err, &e->error);
            break;
        }
    }
    pthread_mutex_unlock(&c->lock);
    return err == 0 && issued->keys.err != 0 ? tg_fail(msg, TG_NOMEM, "out of memory") : err;
}

static int get(struct credentials_source *source, const struct object_options *options,
               const char *service, const char *url, bool was_rejected, struct buf *keys,
               struct tg_errmsg *msg)
{
    const struct object_settings *s = &options->settings;
    struct issued_credentials issued = {.keys = *keys};

    TG_CHECK(source == options->keys);
    /* Otherwise the node's identity would be used without the check below. */
    TG_CHECK(s->credentials != NULL || (s->role_arn != NULL && s->access_key != NULL));
    int err = s->credentials != NULL && source->scope != NULL
                  ? identity_scope_check(source->scope, s, service, url, msg)
                  : 0;
    if (err == 0)
        err = credentials_cache_get(options, NULL, was_rejected, &issued, msg);
    *keys = issued.keys;
    return err;
}

struct credentials_source *credentials_cache_open(const struct identity_scope *scope)
{
    struct credentials_cache *c = tg_must_calloc(1, sizeof *c);

    c->source = (struct credentials_source){
        .get = get, .ca_file = object_variable("AWS_CA_BUNDLE", NULL), .scope = scope};
    pthread_mutex_init(&c->lock, NULL);
    return &c->source;
}

void credentials_cache_close(struct credentials_source *source)
{
    struct credentials_cache *c = (struct credentials_cache *)source;

    if (c == NULL)
        return;
    for (size_t i = 0; i < c->count; i++) {
        buf_close(&c->entries[i]->issued.keys);
        free(c->entries[i]);
    }
    free(c->entries);
    pthread_mutex_destroy(&c->lock);
    free(c);
}
