/* How often something happened within the last second, by key: a small table
 * that forgets the older of two keys that fall on one place.
 * Private to broker/session. Owner: the worker. Limit: RECENT_SLOTS keys. */
#ifndef BROKER_SESSION_CONTAINERS_RECENT_H
#define BROKER_SESSION_CONTAINERS_RECENT_H

#include <stdbool.h>
#include <stdint.h>

#define RECENT_SLOTS 1024u

/* Zero-initialised is empty and valid. */
struct recent {
    struct recent_slot {
        uint64_t key;
        uint64_t since_ms; /* of the second that is counted */
        uint32_t count;    /* 0: free */
    } slots[RECENT_SLOTS];
};

void recent_note(struct recent *t, uint64_t key, uint64_t now_ms);
/* How often in the running second. */
uint32_t recent_count(const struct recent *t, uint64_t key, uint64_t now_ms);

#endif
