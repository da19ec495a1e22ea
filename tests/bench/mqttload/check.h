/* Finds lost, duplicated and reordered messages in each flow. */
#ifndef MQTTLOAD_CHECK_H
#define MQTTLOAD_CHECK_H

#include "tests/bench/mqttload/util.h"

typedef struct { uint32_t lo, hi; } ival;      /* missing sequence numbers */
typedef struct {
    uint32_t key;                              /* flow + 1, 0 = free */
    uint32_t next;                             /* next expected sequence */
    uint32_t nmiss, cmiss;
    ival *miss;
} fstate;
typedef struct { fstate *t; uint32_t mask, used; } fmap;

enum { SEQ_OK, SEQ_LATE, SEQ_DUP };

/* A set of sequence numbers per flow, shared by the members of a group. */
#define BM_BITS (1u << 18)
#define BM_CHUNKS 2048u
typedef _Atomic uint64_t aword;
typedef _Atomic(aword *) achunk;
typedef struct { _Atomic(achunk *) *flow; } group;

fstate *fmap_get(fmap *m, uint32_t flow);
int seq_check(fstate *f, uint32_t seq);
bool group_mark(group *g, uint32_t flow, uint32_t seq);  /* true: new */

#endif
