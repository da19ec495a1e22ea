/* The limits that apply to messages published through the HTTP API. */
#ifndef ADMIN_HTTP_CORE_LIMITS_H
#define ADMIN_HTTP_CORE_LIMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The same values as for MQTT clients. Sizes are bytes; 0 means no limit. */
struct api_limits {
    size_t packet_size_max;  /* topic, properties and payload together */
    size_t message_size_max; /* payload */
    size_t topic_levels_max, topic_length_max;
    uint32_t queued_max; /* per session */
    uint64_t queued_bytes_max;
    bool retain_available;
    bool delayed_expiry_from_publish;
};

#endif
