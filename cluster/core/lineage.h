/* What distinguishes a committed history from all others.
 *
 * Raft assumes that disks never forget. If they do, two histories can have
 * equal indexes and terms, and Raft would merge them. So a history begins with
 * a random nonce, and records where each of its latest leaders took over.
 *
 * Replicated from feature level LINEAGE_LEVEL on; all zero before. Pure. */
#ifndef CLUSTER_CORE_LINEAGE_H
#define CLUSTER_CORE_LINEAGE_H

#include "base/bytes.h"
#include "cluster/common/levels.h"

#define LINEAGE_EPOCHS_MAX 32u

/* The first entry of a term. */
struct epoch {
    uint64_t term, index;
    uint64_t hash; /* of the entry, which contains a random number */
};

struct lineage {
    uint64_t nonce;
    struct epoch epochs[LINEAGE_EPOCHS_MAX]; /* oldest first */
    size_t count;
};

/* Never 0. `upgraded`: the cluster has served clients without a nonce, so some
 * of its disks may lack it. */
uint64_t lineage_make_nonce(uint64_t random, bool upgraded);
/* Whether a disk cannot belong to the cluster that has `nonce`. `disk_used`: it
 * is from a cluster that has served clients. A nonce of 0 is unknown. */
bool lineage_excludes(uint64_t nonce, uint64_t disk_nonce, bool disk_used);

/* Notes an applied entry. Returns true if it begins an epoch. */
bool lineage_note(struct lineage *l, uint64_t term, uint64_t index,
                  struct bytes entry);
/* Whether two histories, applied up to these indexes, contradict each other.
 * False if one ends before the oldest epoch of the other. */
bool lineage_forked(const struct lineage *a, uint64_t a_applied,
                    const struct lineage *b, uint64_t b_applied);

void lineage_encode(const struct lineage *l, struct buf *out);
/* An input that is already at its end yields zeros. Errors set in->failed. */
void lineage_decode(struct lineage *l, struct reader *in);

#endif
