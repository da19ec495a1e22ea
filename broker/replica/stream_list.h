/* Lists the messages of a stream on any node, without blocking the cluster
 * thread. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_STREAM_LIST_H
#define BROKER_REPLICA_STREAM_LIST_H

#include "broker/replica/replica.h"
#include "broker/state/model/streams.h"

struct stream_listing {
    struct bytes name; /* copied */
    /* It starts at the first message that has at least this `ts` and this
     * number. A `ts` costs a binary search, and a number does not. */
    uint64_t from_ts, from_number;
    uint32_t max; /* messages to read; 0: REPLICA_LISTING_SPAN */
    /* Called for each message in order, until it returns false, which leaves
     * that message for the next listing. The message is borrowed. */
    bool (*item)(void *ctx, uint64_t number, const struct stream_message *m);
    /* Called once at the end, perhaps before replica_list_stream() returns.
     * Status: 0, ERR_NOTFOUND, or ERR_BUSY to try again later. With `more`, the
     * stream goes on at number `next`: a listing also ends at LANE_READ_BYTES.
     */
    void (*done)(void *ctx, int status, bool more, uint64_t next);
    void *ctx;
};
void replica_list_stream(struct replica *r,
                         const struct stream_listing *listing);

#endif
