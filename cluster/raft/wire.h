/* Raft's messages as bytes. Pure; knows no libraft, so that it can be fuzzed
 * alone. Numbers of fixed width, big-endian; entries follow an append. */
#ifndef CLUSTER_CONSENSUS_WIRE_H
#define CLUSTER_CONSENSUS_WIRE_H

#include "base/bytes.h"

enum consensus_message_type {
    CONSENSUS_APPEND = 1,
    CONSENSUS_APPEND_RESULT = 2,
    CONSENSUS_VOTE = 3,
    CONSENSUS_VOTE_RESULT = 4,
    CONSENSUS_TIMEOUT_NOW = 6,
};

enum consensus_message_flags {
    CONSENSUS_FLAG_YES = 1, /* vote granted; disrupt the leader */
    CONSENSUS_FLAG_PRE_VOTE = 2,
};

/* One shape for all types; unused fields are 0. */
struct consensus_message {
    uint8_t type;
    uint8_t version; /* libraft's version of the message */
    uint8_t flags;
    uint16_t features;
    uint16_t capacity;
    uint64_t term;
    uint64_t index;      /* append: previous; vote: last; result: last */
    uint64_t index_term; /* term of that index */
    uint64_t other;      /* append: commit; vote: candidate; result: rejected */
    uint32_t count;      /* entries that follow */
};

/* One entry behind an append. */
struct consensus_record {
    uint64_t term;
    uint8_t type;
    struct bytes payload;
};

#define CONSENSUS_HEAD_BYTES   43u
#define CONSENSUS_RECORD_BYTES 13u /* before the payload */

void consensus_message_encode(struct buf *out,
                              const struct consensus_message *m);
void consensus_record_encode(struct buf *out, const struct consensus_record *r);

/* 0, or ERR_CORRUPT. The entries stay in the reader. */
int consensus_message_decode(struct reader *in, struct consensus_message *m);
/* The next entry, its payload borrowed; in->failed at the end. */
struct consensus_record consensus_record_decode(struct reader *in);

#endif
