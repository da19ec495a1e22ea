/* The settings of a Kafka sink. Pure. */
#ifndef PLUGINS_SINKS_KAFKA_SETTINGS_H
#define PLUGINS_SINKS_KAFKA_SETTINGS_H

#include "plugins/sinks/common/body.h"

#define KAFKA_TOPIC_MAX 249u
#define KAFKA_TOPIC_RULE                                                       \
    "a Kafka topic consists of 1 to 249 letters, digits, '.', '_' and '-'"

/* Borrows from the JSON object that it was read from. Absent texts are NULL. */
struct kafka_settings {
    const char *bootstrap_servers;
    const char *topic, *key; /* templates; no key: the order key */
    struct sink_body body;
    const char *compression;
    unsigned max_message_bytes;
    unsigned timeout_ms;
    bool tls;
    const char *cafile, *certfile, *keyfile;
    const char *sasl_mechanism, *username, *password;
};

/* Returns 0, or -1 with an error that names the field. */
int kafka_settings_read(struct kafka_settings *out, const json_t *settings,
                        char *error);

json_t *kafka_settings_redact(const json_t *settings);

bool kafka_topic_is_valid(struct bytes name);

#endif
