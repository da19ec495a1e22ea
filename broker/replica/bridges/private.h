/* Shared by the files that broker/replica/bridges.h lists. */
#ifndef BROKER_REPLICA_BRIDGES_PRIVATE_H
#define BROKER_REPLICA_BRIDGES_PRIVATE_H

#include "broker/replica/bridges.h"
#include "broker/replica/internal.h"

#define BRIDGES_REVIEW_MS 1000U

/* A bridge of this node's file, as of the last poll. */
struct local_bridge {
    char *name, *local_id, *remote_id; /* the IDs are empty while unknown */
    char *state_topic;
    struct buf filters; /* of bridge_filter_encode() */
    struct bridge_status status;
};

struct replica_bridges {
    struct replica *replica;
    struct event *timer;
    bool joined;  /* the node has had a quorum since it started */
    bool settled; /* logins are never held again */
    uint64_t hold_until_ms;
    bool leads;

    struct local_bridge *local;
    size_t local_count, local_cap;

    /* Proposals are numbered from 1, and end in that order. */
    uint64_t proposed, ended;
    uint64_t failed; /* up to this one, they may have had no effect */

    uint64_t review_ms, review_ticket;
    uint64_t search_after; /* for sessions without a record; UINT64_MAX: done */
};

/* ---- poll.c */

/* After a restore with --paused or --frozen. */
bool bridges_are_paused(const struct machine *m);

/* ---- serve.c; the first two return the proposal's number */

uint64_t bridges_propose(struct replica_bridges *b, const struct command *c);
/* NULL deletes the record. Returns 0 if nothing would change. */
uint64_t bridges_store(struct replica_bridges *b, struct bytes local_id,
                       const struct bridge_record *record);
void bridges_publish(struct replica_bridges *b, struct bytes topic,
                     const char *payload);
bool bridges_is_subscribed(const struct machine *m, struct bytes client_id,
                           struct bytes filter);
/* On the leader, once the bridge's IDs are known. */
void bridges_serve(struct replica_bridges *b, struct bridge_port *port,
                   const struct local_bridge *local);

/* ---- deletions.c; `stored` are those of the bridge's record */

/* Gives the bridge's new deletions the current position. */
void bridges_collect_deletions(struct bridge_port *port, struct bytes stored);
/* Appends those that the remote broker may lack, in the record's format. */
void bridges_list_deletions(struct machine *m, const struct bridge_port *port,
                            struct bytes stored, struct buf *out);

/* ---- scan.c */

void bridges_scan(struct replica *r, struct bridge_port *port, uint64_t session,
                  const struct bridge_record *record);
void bridges_look_up(struct machine *m, struct bridge_lookup *lookup);

/* ---- retire.c */

/* NULL if this node's file does not have the bridge. */
const struct local_bridge *bridges_local(const struct replica_bridges *b,
                                         struct bytes local_id);
/* The other voters that count as having this filter of the bridge, or with NULL
 * the bridge itself. One bit for each node. */
uint64_t bridges_kept_by(const struct replica_bridges *b,
                         const struct bridge_record *record,
                         const struct bridge_filter *filter);
/* Appends, as blobs, the session's subscriptions that `local` (may be NULL)
 * does not have. */
void bridges_leftovers(const struct machine *m, uint64_t session,
                       const struct local_bridge *local, struct buf *out);
/* After each poll, on every node that is live. */
void bridges_review(struct replica_bridges *b);

#endif
