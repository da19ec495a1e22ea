/* An idempotent librdkafka producer. Its messages never time out one by one,
 * because that would leave gaps. The owner stops the whole producer instead.
 * Owner: the sink's thread. */
#ifndef PLUGINS_SINKS_KAFKA_PRODUCER_H
#define PLUGINS_SINKS_KAFKA_PRODUCER_H

#include "plugins/sinks/kafka/settings.h"

#include <librdkafka/rdkafka.h>

/* Zero-initialized is stopped. It must not move while it runs. */
struct kafka_producer {
    rd_kafka_t *handle; /* NULL: stopped */
    bool ordered;
    bool has_bad_nonce; /* it uses SCRAM, and librdkafka is older than 2.6.1 */
    json_t *topics;     /* the names that it has produced to, as keys */
    rd_kafka_topic_t *topic; /* of the last message, or NULL */
    struct buf body;         /* of the last message, if the sink has one */
    struct buf text;         /* an expanded template */
    size_t in_flight;        /* messages without a delivery report */
    bool has_delivered;
    /* Set by librdkafka's error events; the owner may clear them. */
    bool all_brokers_down;
    char last_error[SINK_ERROR_SIZE];
};

/* With `ordered`, a failed message stops all later ones. Returns 0, or -1 with
 * an error. */
int kafka_producer_start(struct kafka_producer *producer,
                         const struct kafka_settings *settings, bool ordered,
                         char *error);

/* Queues a copy of the message. `*report` receives the outcome, at once or
 * while the producer is polled, and must stay valid until then or until the
 * producer is stopped. It is RD_KAFKA_RESP_ERR__IN_PROGRESS meanwhile, and
 * RD_KAFKA_RESP_ERR__BAD_MSG if the templates give no valid record. Only that
 * report comes with an error. */
void kafka_producer_send(struct kafka_producer *producer,
                         const struct kafka_settings *settings,
                         struct sink_values *values,
                         rd_kafka_resp_err_t *report, char *error);

/* Discards the messages in flight. Accepts a stopped producer. */
void kafka_producer_stop(struct kafka_producer *producer);

#endif
