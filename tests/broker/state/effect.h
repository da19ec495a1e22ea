/* One effect of a machine, as the fixture records it. */
#ifndef TESTS_BROKER_STATE_EFFECT_H
#define TESTS_BROKER_STATE_EFFECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum effect_kind {
    EFFECT_OPENED,
    EFFECT_SUBSCRIPTION,
    EFFECT_CLOSE,
    EFFECT_DELIVER,
    EFFECT_PUBREL,
    EFFECT_GROUP_DELIVER,
    EFFECT_PUBLISH,
    EFFECT_ROUTE,
    EFFECT_GROUP,
    EFFECT_DROPPED,
    EFFECT_SETTING,
    EFFECT_OFFER,
    EFFECT_REVOKE,
};

struct effect {
    enum effect_kind kind;
    uint64_t node, conn, session, seq;
    uint64_t n; /* entry, counter's amount, nodes of a route */
    uint8_t qos, reason;
    bool dup, retain, present, durable, joined;
    uint32_t ids[4];
    size_t id_count;
    char topic[64]; /* or filter, name */
    char payload[64];
    uint64_t expires_ms, published_ms;
};

#endif
