/* What the files of consensus share. No other folder sees libraft. */
#ifndef CLUSTER_CONSENSUS_INTERNAL_H
#define CLUSTER_CONSENSUS_INTERNAL_H

#include "cluster/raft/consensus.h"
#include "cluster/raft/frames.h"
#include "cluster/raft/libraft.h"
#include "cluster/raft/log_sizes.h"
#include "cluster/raft/wire.h"

/* 0.22 frees and hands over as this file expects; later versions do not. */
_Static_assert(RAFT_VERSION_NUMBER >= 2201 && RAFT_VERSION_NUMBER < 2300,
               "libraft 0.22.1 is needed");
_Static_assert((int)CONSENSUS_COMMAND == (int)RAFT_COMMAND &&
                   (int)CONSENSUS_BARRIER == (int)RAFT_BARRIER &&
                   (int)CONSENSUS_CHANGE == (int)RAFT_CHANGE,
               "entry types are libraft's");
#ifdef RAFT__LEGACY_no
#error "RAFT__LEGACY_no changes struct raft: the library was built without it"
#endif

/* A snapshot that a peer was given. It has a connection of its own, so that it
 * does not end with the link. */
struct stream {
    uint64_t at_least; /* its index; 0: none, or the peer has caught up since */
    bool sent;
    unsigned losses; /* snapshots in a row that arrived, but were not loaded */
    uint64_t sent_at;
    uint64_t match_when_sent;
    uint64_t deadline; /* when sent: nothing came of it */
    uint64_t received; /* `at_least` of the first that the peer got whole: it
                          may go on from there, however often another one is
                          begun; 0: none, or it has caught up since */
    uint64_t received_deadline; /* the log is not kept for it any longer */
};

/* Entries (index, end] that are still to be sent to a peer: see replay.c. */
struct replay {
    bool active;
    bool reading; /* a read is pending; it may outlast the replay */
    uint8_t version;
    uint64_t index, index_term, end;
    uint64_t credit; /* bytes to send before waiting for an acknowledgement */
    uint64_t heartbeat_at;
};

/* Entries (from, to] that were given to a peer's link: see pipeline.c. */
struct pipeline {
    bool active;
    bool paused; /* the peer rejected an append while the link had a backlog */
    uint64_t from, to, to_term;
    uint64_t heartbeat_at; /* when the next priority heartbeat is due */
    uint64_t overdue_at;   /* 0: no entries were sent since the last result */
};

/* Entries (index, end] that libraft believes to be sent: see defer.c. */
struct deferred {
    uint8_t version;
    uint64_t index, index_term, end;
    uint64_t released_at;
};

/* How fast a stand-by catches up: the log ended at `end` then. */
struct round {
    uint64_t end, since;
};

/* A checkpoint that Raft has not been told of yet. */
struct checkpoint {
    uint64_t index, term, config_index;
    struct buf config;
};

struct consensus {
    struct raft raft;
    struct consensus_options opt;
    uint64_t now;
    struct log_cache cache;
    struct log_sizes sizes; /* of the entries before the cache */

    struct frames outbox;
    bool first_wipe; /* the log on disk is void: its entries go first */

    uint64_t linked;
    uint64_t held_back; /* see consensus_hold_back() */
    uint64_t withheld;  /* bit per node: see consensus_withhold() */
    uint64_t told[CLUSTER_NODES_MAX + 1]; /* commit index, by appends */
    struct stream streams[CLUSTER_NODES_MAX + 1];
    struct round rounds[CLUSTER_NODES_MAX + 1];
    struct replay replays[CLUSTER_NODES_MAX + 1];
    struct pipeline pipelines[CLUSTER_NODES_MAX + 1];
    struct deferred deferred[CLUSTER_NODES_MAX + 1];
    uint64_t deferring; /* bit per node whose deferred range is in use */
    struct checkpoint checkpoint;
    uint64_t log_budget;  /* consensus_set_log_budget() */
    bool log_crowded;     /* likewise */
    bool throttled;       /* consensus_throttle() */
    uint64_t state_bytes; /* what a snapshot holds, about */
    struct raft_snapshot_metadata install;
    uint64_t timeout_at;   /* of the last TIMEOUT event */
    uint64_t leader_heard; /* an append of the current term, or a later one */
    /* A leader whose connection has closed since then; see election.c. */
    struct lost_leader {
        uint64_t id, term; /* 0: none */
        uint64_t stand_at; /* when this node asks for pre-votes; 0: not early */
        bool has_yielded;  /* to a candidate whose log is at least as long */
        bool is_back;      /* it has a new connection */
    } lost;
    /* This node's latest vote, for itself or another node; see election.c. */
    struct ballot {
        uint64_t term; /* 0: its election is over */
        uint64_t op;   /* the write that stores it; 0: it is durable */
        uint64_t cast_at, write_ms;
        uint64_t backoff_ms;
        bool undecided; /* this node has known no leader since */
    } ballot;
    struct {
        uint64_t term, index, at; /* term 0: none */
    } confirmed;                  /* the last positive answer to the leader */
    bool heartbeat;               /* the append at work has no entries */
    uint64_t yields_until; /* to another candidate, see break_tie() */
    bool stepping;
    struct log_block *incoming; /* holds the entries of the event at work */
    struct buf scratch;
    struct raft_entry *entries; /* scratch */
    size_t entries_cap;
};

/* A constant is enough: libraft only compares it. */
#define CONSENSUS_PEER_ADDRESS "peer"

/* One event. Returns libraft's code; only SUBMIT and TRANSFER may fail, all
 * else is fatal. `flags` (may be NULL) tells what the update held. */
int consensus_step(struct consensus *c, struct raft_event *e, unsigned *flags);

/* A write; carries what the disk still has to forget. */
struct frames_write_op *consensus_write_begin(struct consensus *c);

/* Starts a frame in the scratch buffer. */
struct buf *consensus_frame_begin(struct consensus *c);
/* Sends the entries (m->index, m->index + n], which are in the cache. */
void consensus_send_cached(struct consensus *c, uint64_t node,
                           struct consensus_message *m, uint64_t n);

/* defer.c: takes an append of n entries that libraft asks for. */
void consensus_defer_append(struct consensus *c, uint64_t node,
                            struct consensus_message *m, uint64_t n);

/* pipeline.c: sends an append of n entries that libraft asks for, without the
 * entries that are already on their way. */
void consensus_pipeline_append(struct consensus *c, uint64_t node,
                               struct consensus_message *m, uint64_t n);
/* The entries (from, to] were given to the peer's link. */
void consensus_pipeline_sent(struct consensus *c, uint64_t node, uint64_t from,
                             uint64_t to, uint64_t to_term);
/* The peer has answered an append, with or without success. */
void consensus_pipeline_answered(struct consensus *c, uint64_t node);
/* The peer rejected an append. */
void consensus_pipeline_rejected(struct consensus *c, uint64_t node);

/* replay.c: takes over an append of n entries if it needs the disk or follows
 * one that does. Returns false if the caller is to send it. */
bool consensus_replay(struct consensus *c, uint64_t node,
                      const struct consensus_message *m, uint64_t n);
/* Continues the peer's replay, if it has one that can go on. */
void consensus_replay_step(struct consensus *c, uint64_t node);
/* The peer rejected an append that follows `index`. */
void consensus_replay_rejected(struct consensus *c, uint64_t node,
                               uint64_t index);

/* Scratch space for n entries, valid until the next call. */
struct raft_entry *consensus_entries(struct consensus *c, size_t n);

/* 0 or ERR_CORRUPT; on 0 the configuration is the caller's. */
int consensus_raft_config(struct bytes encoded, struct raft_configuration *out);

/* election.c: may this node vote against the leader that it knows? */
bool election_leader_is_silent(const struct consensus *c);
/* Is the request to be dropped, because the lost leader is back? */
bool election_ignores(const struct consensus *c,
                      const struct raft_request_vote *v);
void election_link_opened(struct consensus *c, uint64_t node);
/* This node has voted, and the write `op` stores that. */
void election_vote_cast(struct consensus *c, uint64_t op);
/* The writes up to `op` are durable. */
void election_written(struct consensus *c, uint64_t op);
/* This node leads, or has heard a leader. */
void election_decided(struct consensus *c);
/* raft_timeout(), or later during an election; UINT64_MAX: after a write. */
uint64_t election_timeout_at(const struct consensus *c);
/* When this node stands early, in ms; UINT64_MAX if it does not. */
uint64_t election_due(const struct consensus *c);
/* Call before each RAFT_TIMEOUT. */
void election_start_if_due(struct consensus *c);
/* Call after libraft has answered the request. */
void election_vote_requested(struct consensus *c,
                             const struct raft_request_vote *v);

/* snapshot.c: tells libraft of a checkpoint as soon as it may. */
void consensus_checkpoint_step(struct consensus *c);
/* Asks for a stream to a peer, unless there is one. */
void consensus_stream(struct consensus *c, uint64_t node, uint64_t index);

/* message.c: of all types but RAFT_INSTALL_SNAPSHOT, which has no
 * frame, and to all but RAFT_APPEND_ENTRIES, which has entries. */
void consensus_message_of(const struct raft_message *in,
                          struct consensus_message *m);
void consensus_message_to(const struct consensus_message *m, uint64_t node,
                          struct raft_message *out);

#endif
