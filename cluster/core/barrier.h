/* Waiting until all live nodes have published an index. A round asks each of
 * them once; an answer tells how far the answerer has applied, and the asker
 * catches up with the largest before the round is over.
 * Owner: the cluster thread. */
#ifndef CLUSTER_BARRIER_H
#define CLUSTER_BARRIER_H

#include "base/list.h"
#include "cluster/common/types.h"

/* ---- at the node that waits */
struct barrier_round {
    struct list link;
    uint64_t seq;
    uint64_t index;    /* to be published everywhere */
    uint64_t target;   /* largest applied index among the answers */
    uint64_t answered; /* bit per node */
    uint64_t *cookies;
    size_t n, cap;
};

struct barrier {
    struct list rounds;
    struct barrier_round *open; /* gathers waits until it is begun */
    uint64_t seq;
};

void barrier_init(struct barrier *b);
void barrier_close(struct barrier *b);
void barrier_wait(struct barrier *b, uint64_t index, uint64_t cookie);
/* Begins a round with what gathered; NULL when nothing did. Now ask. */
const struct barrier_round *barrier_begin(struct barrier *b);
void barrier_answer(struct barrier *b, uint64_t node, uint64_t seq,
                    uint64_t applied);
/* Another incarnation of the node: its answers do not count. */
void barrier_forget(struct barrier *b, uint64_t node);
/* Takes out the first round if it is over (`others`: live nodes besides this
 * one), or in any case with `all`: a worker is told of its subscriptions in the
 * order in which it asked. Free it with barrier_round_free(). */
struct barrier_round *barrier_take(struct barrier *b, uint64_t others,
                                   uint64_t applied, uint64_t published,
                                   bool all);
void barrier_round_free(struct barrier_round *r);

/* ---- at the node that answers */
struct barrier_debt {
    uint64_t node, seq, index;
};

struct barrier_debts {
    struct barrier_debt *items;
    size_t n, cap;
};

void barrier_debts_close(struct barrier_debts *d);
/* A repeated question is kept once. */
void barrier_owe(struct barrier_debts *d, uint64_t node, uint64_t seq,
                 uint64_t index);
/* Takes out one that `published` satisfies; false when there is none. */
bool barrier_pay(struct barrier_debts *d, uint64_t published,
                 struct barrier_debt *out);
/* The link to the node broke: it will ask again. */
void barrier_debts_forget(struct barrier_debts *d, uint64_t node);

#endif
