/* A set of packet identifiers, in 8 KiB. Pure. Zero-initialized is empty. */
#ifndef BROKER_MQTT_ID_SET_H
#define BROKER_MQTT_ID_SET_H

#include "base/bytes.h"

struct id_set {
    uint64_t bits[(UINT16_MAX + 1) / 64];
};

static inline void id_set_add(struct id_set *set, uint16_t id)
{
    set->bits[id / 64] |= UINT64_C(1) << id % 64;
}

/* `list` has two bytes for each identifier. */
static inline void id_set_init(struct id_set *set, struct bytes list)
{
    *set = (struct id_set){0};
    for (struct reader r = reader_of(list); reader_left(&r) >= 2;) {
        id_set_add(set, reader_u16(&r));
    }
}

static inline bool id_set_has(const struct id_set *set, uint16_t id)
{
    return (set->bits[id / 64] >> id % 64 & 1) != 0;
}

#endif
