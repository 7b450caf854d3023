/* SPDX-License-Identifier: Apache-2.0 */
/* The table is process-wide because the connections that log are short-lived. */
#include "common/net/log_throttle.h"

#include <pthread.h>
#include <string.h>

#include "common/base/checksum.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct entry {
    uint64_t key;
    uint64_t expires_ms;
} entries[LOG_THROTTLE_KEYS];

bool log_throttle_allow(const char *event, const char *peer, uint64_t now_ms)
{
    uint64_t key = checksum64(event, strlen(event)) ^ checksum64(peer, strlen(peer));
    struct entry *slot = NULL;

    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < LOG_THROTTLE_KEYS; i++) {
        if (entries[i].expires_ms <= now_ms) {
            slot = &entries[i];
        } else if (entries[i].key == key) {
            slot = NULL;
            break;
        }
    }
    if (slot != NULL)
        *slot = (struct entry){key, now_ms + LOG_THROTTLE_MS};
    pthread_mutex_unlock(&lock);
    return slot != NULL;
}
