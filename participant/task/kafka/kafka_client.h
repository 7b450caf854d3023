/* SPDX-License-Identifier: Apache-2.0 */
/* The connections to the brokers of one topic. A client joins no consumer group and stores no offsets
 * in Kafka. One thread at a time may use it. */
#ifndef TG_PARTICIPANT_TASK_KAFKA_KAFKA_CLIENT_H
#define TG_PARTICIPANT_TASK_KAFKA_KAFKA_CLIENT_H

#include <librdkafka/rdkafka.h>
#include <pthread.h>

#include "common/catalog/properties.h"
#include "common/source/host_policy.h"

struct kafka_client {
    rd_kafka_t *handle;
    rd_kafka_topic_t *topic;

    /* Private. */
    struct properties source;
    const struct host_policy *hosts;
    pthread_mutex_t lock; /* guards the rest, which librdkafka's threads also set */
    int err;
    struct tg_errmsg error;
};

/* Does not wait for a connection. Copies `source` and borrows `hosts`. The client must not move, and must
 * be closed also after a failure. `fetches` is how many will share its memory at a time. Returns 0,
 * TG_INVALID or TG_NOMEM. */
int kafka_client_open(struct kafka_client *client, const struct properties *source,
                      const struct host_policy *hosts, uint32_t fetches, struct tg_errmsg *msg);
/* Turns to the topic of a source that has the same other settings. Returns 0 or TG_INVALID. */
int kafka_client_set_topic(struct kafka_client *client, const struct properties *source,
                           struct tg_errmsg *msg);
/* Waits for librdkafka's threads. */
void kafka_client_close(struct kafka_client *client);

/* Returns 0, TG_UNREACHABLE if a connection has failed since the last call (librdkafka reconnects by
 * itself), or for good TG_DENIED or TG_REFUSED. Sets `msg` only with an error. */
int kafka_client_poll(struct kafka_client *client, struct tg_errmsg *msg);
/* Our code for an error of librdkafka: TG_UNREACHABLE if a retry may help. */
int kafka_error_code(rd_kafka_resp_err_t error);

#endif
