/* Adapts a destination that was built for an older version of
 * plugins/sinks/sink.h. Any thread. */
#ifndef BROKER_SINKS_LEGACY_H
#define BROKER_SINKS_LEGACY_H

#include "plugins/sinks/sink.h"

/* Interface 1, of Avocet 0.2.0. Its other structs are prefixes of today's. */
struct sink_destination_v1 {
    uint32_t version;
    const char *type;
    uint32_t default_batch_size;
    int (*validate)(const json_t *settings, char *error);
    json_t *(*redact)(const json_t *settings);
    void *(*open)(const char *name, const json_t *settings, char *error);
    void (*deliver)(void *instance, const struct sink_batch *batch,
                    struct sink_result *result);
    int (*test)(void *instance, char *error);
    void (*interrupt)(void *instance);
    void (*close)(void *instance);
};

/* `exported` is the SINK_DESTINATION_SYMBOL of a shared object that stays
 * loaded. Returns its destination, which is never freed, or NULL if its version
 * is unknown. */
const struct sink_destination *sink_destination_adapt(const void *exported);

#endif
