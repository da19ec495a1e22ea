/* What the log holds and what a checkpoint must say of its place in it, as
 * bytes. Pure. */
#ifndef CLUSTER_ENTRY_H
#define CLUSTER_ENTRY_H

#include "cluster/common/types.h"
#include "cluster/core/lineage.h"
#include "cluster/core/roster.h"

/* identity_stamp() fills fields that the kinds below leave unused. */
enum entry_kind {
    ENTRY_COMMAND = 1, /* the user's */
    ENTRY_UP = 2,      /* an incarnation goes live */
    ENTRY_DOWN = 3,
    ENTRY_LEVEL = 4, /* number: the new machine level */
    ENTRY_TIME = 5,  /* nothing but a stamp: a leader's first */
    ENTRY_LEASE = 6, /* number: the new roster.lease_max_ms */
};

struct entry {
    uint8_t kind;
    uint64_t node;
    uint64_t stamp_ms;
    uint64_t incarnation;
    uint64_t number;
    struct bytes payload; /* rest of the entry */
};

#define ENTRY_HEAD_BYTES 26u

/* Writes head and payload to `out`, which has ENTRY_HEAD_BYTES + payload.len.
 */
void entry_encode(const struct entry *e, uint8_t *out);
/* 0, ERR_CORRUPT, or ERR_VERSION for a kind that this program does not know. */
int entry_decode(struct bytes in, struct entry *e);

/* Whether this is the ENTRY_TIME in which a recovery has left a command. Older
 * versions ignore its payload, and so do lower feature levels. */
static inline bool entry_has_first_command(const struct entry *e,
                                           uint32_t level)
{
    return e->kind == ENTRY_TIME && e->payload.len > 0 &&
           level >= LINEAGE_LEVEL;
}

/* The place of a checkpoint: everything that the cluster room needs to go on
 * from it. */
struct position {
    uint64_t index, term;
    uint64_t stamp_ms; /* of the last entry */
    uint64_t config_index;
    struct bytes config; /* encoded; borrowed */
    uint32_t origin;     /* which cluster this is, 0: not known */
    struct roster roster;
    struct lineage lineage;
};

void position_encode(const struct position *p, struct buf *out);
/* 0 or ERR_CORRUPT. */
int position_decode(struct bytes in, struct position *p);

#endif
