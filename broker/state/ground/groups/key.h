/* The keys of a group that is ordered or fair, limits its keys' concurrency, or
 * (from level 4 on) has a hash strategy.
 *
 *   keys.c      the jobs of each key, and who may take the next one
 *   key_next.c  which key is served next
 *
 * A key whose first job can be assigned is in one of two sets: its owner's, if
 * only that member may take it, or else the group's pool. So a member without
 * room holds up only its own keys. All of this follows from the rows.
 *
 * Private to this folder. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_KEY_H
#define BROKER_STATE_GROUND_GROUPS_KEY_H

#include "broker/state/ground/groups/internal.h"

struct group_key {
    uint64_t hash; /* see groups_key_of() */
    struct group *group;
    /* struct group_entry.link, by id. Jobs in a back-off are here only in an
     * ordered group, where they hold up the rest. */
    struct list waiting;
    uint64_t waiting_count, waiting_bytes;
    size_t inflight;
    /* The waiting entry that came back last, or NULL. A member returns
     * thousands in order of id, so the next one's place is sought from here. */
    struct group_entry *returned;
    uint64_t revocation; /* the last one */

    /* The serving member that a hash strategy prefers; NULL: none. */
    struct group_member *home;
    struct list home_link;
    /* Of the jobs in flight in an ordered group. NULL if several members have
     * them, after a change of the policy. */
    struct group_member *holder;
    struct ordered *set;        /* that it is in; NULL: none */
    struct group_member *owner; /* of that set; NULL: the pool */
    uint64_t rank; /* there: its first job's id, or in a fair group its hash */

    /* Not replicated: its entries with `refilled`, and where they count. */
    uint64_t refilled_count, refilled_bytes;
    struct lane_queue *supplies;
};

struct key_home {
    uint64_t identity;
    struct group_member *member;
};

struct group_keys {
    uint32_t limit; /* of a key's jobs in flight; 0: none */
    struct u64map by_hash;
    struct ordered pool; /* keys by rank */
    /* Members with room and keys, by `runnable_rank` and id. */
    struct ordered runnable;
    /* The serving members by id, packed so that ranking them all is fast.
     * Valid while group.homes is not empty. */
    struct key_home *homes;
    size_t home_count, home_cap;
};

static inline struct group_entry *key_first(const struct group_key *k)
{
    return container_of(k->waiting.next, struct group_entry, link);
}

/* The position of the first key with at least this rank. */
struct ordered_pos key_seek(const struct ordered *set, uint64_t rank);

/* In a fair group: the next job in turn that no member has seen and that `m`
 * may take. NULL if GROUP_PASSED_MAX keys have none. */
struct group_entry *key_next_probe(const struct group_member *m);

#endif
