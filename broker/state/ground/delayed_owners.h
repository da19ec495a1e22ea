/* An index of delayed messages by owner: how many each owner has, and the ids
 * of those that repeat. It follows from the rows and is not stored. It costs
 * about 80 bytes and the name for each owner, and 16 bytes for a repeating
 * message. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_OWNERS_H
#define BROKER_STATE_GROUND_DELAYED_OWNERS_H

#include "base/bytes.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "broker/state/ground/store/holdings.h"
#include "broker/state/ground/store/pairs.h"

#define DELAYED_OWNERS_CLASSES    64U
#define DELAYED_OWNERS_VISITS_MAX 4096U

struct delayed_owner {
    /* False: `name` is an MQTT user name, empty for all anonymous clients.
     * True: it is "key:NAME" or "user:NAME", or empty if that is unknown. */
    bool api;
    struct bytes name;
};

static inline bool delayed_owner_equal(struct delayed_owner a,
                                       struct delayed_owner b)
{
    return a.api == b.api && bytes_equal(a.name, b.name);
}

static inline struct holder_id delayed_owner_id(struct delayed_owner owner)
{
    return owner.api && owner.name.len == 0
               ? (struct holder_id){0}
               : holder_login(owner.api, owner.name);
}

/* Zero-initialised is empty and valid. It must not move once it is in use. */
struct delayed_owners {
    struct hashmap by_name;
    struct pairs repeating; /* the owner's number, id */
    uint64_t last_number;
    /* List n has the owners with 2^n to 2^(n+1) - 1 messages. */
    struct list by_class[DELAYED_OWNERS_CLASSES];
};

void delayed_owners_add(struct delayed_owners *all, struct delayed_owner owner,
                        uint64_t id, bool repeats);
/* Takes the arguments of an earlier delayed_owners_add(). */
void delayed_owners_remove(struct delayed_owners *all,
                           struct delayed_owner owner, uint64_t id,
                           bool repeats);

bool delayed_owners_has(const struct delayed_owners *all,
                        struct delayed_owner owner);
/* The lowest id among the owner's repeating messages; 0 if it has none. */
uint64_t delayed_owners_first_repeating(const struct delayed_owners *all,
                                        struct delayed_owner owner);

struct delayed_share {
    struct delayed_owner owner; /* valid until the next change */
    uint64_t count;
};
/* Writes the at most `max` owners with the most messages, in descending order,
 * and returns their number. It visits at most DELAYED_OWNERS_VISITS_MAX owners,
 * the largest classes first. An owner that it skips has less than twice the
 * count of any result. The order of equal counts differs between nodes. */
size_t delayed_owners_top(const struct delayed_owners *all,
                          struct delayed_share *out, size_t max);

void delayed_owners_close(struct delayed_owners *all);

#endif
