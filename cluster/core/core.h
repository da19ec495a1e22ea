/* The cluster node without input or output: Raft (consensus.h), the live set
 * (roster.h), numbered proposals (proposer.h), leases (lease.h), barriers
 * (barrier.h) and cluster time (time.h) put together. Pure: time, disk and
 * network are the caller's, which makes the same code run in cluster.c (real)
 * and in tests/sim (fake).
 *
 * Owner: one thread. Every call belongs to a *turn*: core_turn() first gives
 * the clocks, then any of the calls below, and at the end of the turn
 * core_apply() until it says that nothing is left or the budget is spent. */
#ifndef CLUSTER_CORE_H
#define CLUSTER_CORE_H

#include "cluster/common/io.h"
#include "cluster/common/types.h"
#include "cluster/core/resources.h"
#include "cluster/core/store_report.h"

/* The most that a follower lags because of thrifty rounds (core_replicate()). */
#define CORE_LAG_MS    10u
#define CORE_LAG_BYTES (32u << 10)

/* A node renews its lease at least so often within its length. */
#define CORE_ASKS_PER_LEASE 6u

struct cluster_read;
struct core;

struct core_options {
    uint64_t id;               /* 1..CLUSTER_NODES_MAX */
    uint64_t seed;             /* per node, random */
    uint64_t name_hash;        /* of the cluster's name: frames of others are
                                  dropped */
    unsigned election_ms;      /* 500 */
    unsigned heartbeat_ms;     /* 50 */
    unsigned lease_ms;         /* D: 1200, longer than an election */
    unsigned lease_ask_ms;     /* 200 */
    size_t proposal_bytes_max; /* unapplied, per node: 16 MiB */
    size_t proposal_count_max; /* 16384 */
    size_t entry_bytes_max;    /* largest proposal */
    size_t cache_bytes_max;    /* 64 MiB: a checkpoint is due after so much log;
                                  memory holds at most about four times it */
    uint32_t level;            /* highest machine level this program offers */
    uint32_t serving_level;    /* see serving.h; at most `level` */
    /* After its start, a leader waits so long for members that have not greeted
     * it, before any node serves: one of them may have been restored. */
    unsigned first_dial_ms;
    /* The member list, this node included: an empty node founds a cluster with
     * these nodes or joins theirs (formation.h). A node that has data ignores
     * it. n 0: an empty node waits until an operator adds it. */
    const struct cluster_member *bootstrap;
    size_t bootstrap_n;
    bool replica; /* an empty node asks to join without a vote */
    bool rounds;  /* a leader's new entries wait for core_replicate() */
    /* Of this node, for the others; "": none. Put into the configuration where
     * that has none, because the node was a cluster of one. */
    char address[sizeof((struct cluster_member *)0)->address];
    const struct cluster_events *events;
    void *events_ctx;
    struct core_world world;
};

/* What the disk holds at start. */
struct core_start {
    uint64_t term, voted_for;
    uint64_t incarnation;  /* last one used, 0: none */
    uint32_t origin;       /* of a cluster that was recovered, else 0 … */
    uint32_t replaces;     /* … and the one that it goes on from */
    uint64_t restored_index; /* at which a backup began this log, or 0 */
    struct bytes position; /* core_position() of the checkpoint; empty */
    const struct core_record
        *records; /* the log from checkpoint+1 or earlier */
    size_t n;
    uint64_t state_bytes; /* size of the checkpoint, about */
    enum cluster_data_fault fault;
    uint64_t boot_ms, wall_ms;
};

/* Returns 0, or ERR_CORRUPT / ERR_INVALID with a sentence in error (256). */
int core_create(struct core **out, const struct core_options *opt,
                const struct core_start *start, char *error);
void core_destroy(struct core *c);

/* ---- a turn */
/* boot_ms: CLOCK_BOOTTIME (never back); wall_ms: CLOCK_REALTIME. */
void core_turn(struct core *c, uint64_t boot_ms, uint64_t wall_ms);
/* Applies committed entries, at most `max`; true when more can be applied
 * now. */
bool core_apply(struct core *c, unsigned max);
/* When core_timeout() wants to be called, in boot_ms; at least now + 1. */
uint64_t core_next_timeout(const struct core *c);
void core_timeout(struct core *c);

/* ---- rounds of replication (options.rounds) */
/* Sends the entries that wait. Call it at the end of a turn, unless they are to
 * wait for more. If `thrifty`, only a majority gets them now, and only the nodes
 * that wait for them learn of the commit at once. Should the commit be late,
 * call it again without `thrifty`. */
void core_replicate(struct core *c, bool thrifty);
/* From events.apply: apart from its proposer, only these nodes (bit per id)
 * wait for this entry. Without this call, all do. */
void core_concerns(struct core *c, uint64_t nodes);
/* This node waits for an entry that may not concern it. Asks the leader to send
 * it every entry and commit at once, for the next half second at least. */
void core_want_prompt(struct core *c);

/* ---- the world answers */
void core_written(struct core *c, uint64_t op);
void core_incarnation_stored(struct core *c, uint64_t incarnation);
void core_receive(struct core *c, uint64_t node, struct bytes frame);
/* A fragment of a large frame has arrived from this node. */
void core_receiving(struct core *c, uint64_t node);
void core_link(struct core *c, uint64_t node, bool up);
/* The users' own connections to a live node do not come about; said about every
 * lease_ms while that lasts. Said for lease_ms, the pair counts as one without
 * a link, and the leader declares one of the two down. */
void core_unreachable(struct core *c, uint64_t node);
/* The result of world.read_log(); n is 0 if the entries are gone. */
void core_log_read(struct core *c, uint64_t node,
                   const struct core_record *records, size_t n);
/* A stream of world.stream_snapshot() ended. */
void core_snapshot_sent(struct core *c, uint64_t node, bool ok);

/* ---- commands */
/* Numbers and sends a command; applied later with mine = true and this cookie
 * (> 0), or proposal_lost. Returns ERR_FULL (admission), ERR_CLOSED (no open
 * incarnation), ERR_TOOBIG. The payload is copied. */
int core_propose(struct core *c, struct bytes payload, uint64_t cookie);
/* See cluster_events.barrier_done. */
void core_barrier(struct core *c, uint64_t index, uint64_t cookie);
/* The workers' route tables include everything up to index. */
void core_published(struct core *c, uint64_t index);
/* Tells the leader that this node has stopped serving, so that the other nodes'
 * barriers need not wait for its lease to end. No turn may follow. */
void core_return_lease(struct core *c);

/* ---- checkpoints and snapshots */
/* The blob that a checkpoint at the applied index must carry (index, term,
 * configuration, roster, cluster time). Appended to out; call between two
 * applies. */
void core_position(struct core *c, struct buf *out);
/* Index inside such a blob; 0 if it is none. */
uint64_t core_position_index(struct bytes position);
/* While held, the log waits for a checkpoint: a follower accepts no entries,
 * and the leader adds none of its own proposals. A leader that is held for
 * long hands over to a voter that has disk space. */
void core_hold_log(struct core *c, bool hold);
/* See consensus_set_log_budget(). */
void core_set_log_budget(struct core *c, uint64_t bytes, bool crowded);
/* A checkpoint with this position is durable: the log may be trimmed. What
 * members still lack stays on disk, in proportion to state_bytes and within the
 * budget. */
void core_checkpointed(struct core *c, struct bytes position,
                       uint64_t state_bytes);
/* Calls events.checkpoint_wanted, unless a checkpoint is already requested. */
void core_request_checkpoint(struct core *c);
/* Bytes of the applied entries that no checkpoint covers. */
uint64_t core_bytes_since_checkpoint(const struct core *c);
/* Another one is due, whatever it costs: the log has grown too long. */
bool core_checkpoint_overdue(const struct core *c);
/* Halfway from overdue to lagging: background work should wait. */
bool core_checkpoint_is_slow(const struct core *c);
/* Checkpoints lag so far that publishers should wait. If the lag doubles, a
 * follower stops accepting entries. */
bool core_checkpoint_lags(const struct core *c);
/* A staged snapshot is whole: true when it is wanted: then events.install is
 * the caller's duty, and core_installed() ends it; nothing is applied between.
 * Closes the own incarnation first. */
bool core_install(struct core *c, struct bytes position);
void core_installed(struct core *c);

/* ---- membership and leadership: leader only, else ERR_NOTLEADER; ERR_BUSY
 * while another change runs. Progress shows in core_status(). */
int core_member_add(struct core *c, uint64_t id, const char *address);
/* The same, as a replica if so said. */
int core_member_add_as(struct core *c, uint64_t id, const char *address,
                       bool replica);
/* Changes the address of a member that is not live; its role stays. 0 also if
 * it has that address. ERR_NOTFOUND: no member; ERR_DENIED: it is live or
 * leaving; ERR_EXISTS: another member has the address. */
int core_member_move(struct core *c, uint64_t id, const char *address);
/* 0: it is begun. A live node stays a member, without a vote, until its lease
 * is over. The leader first hands leadership over, then asks its successor. */
int core_member_remove(struct core *c, uint64_t id);
/* Begins to make a replica a voter, or a voter a replica; the node goes on
 * serving. 0 also if it has that role already. ERR_INVALID for the only voter.
 */
int core_member_set_voter(struct core *c, uint64_t id, bool voter);
/* 0: to whoever is most caught up. Stops taking proposals until it is over. The
 * leader's own id succeeds and does nothing. */
int core_transfer(struct core *c, uint64_t id);

/* ---- wrong data and wrong addresses */
/* This node's data has a fault: see repair.h. A lesser one changes nothing. */
void core_report_fault(struct core *c, enum cluster_data_fault fault);
/* The whole state was read without finding damage. */
void core_report_verified(struct core *c);
enum cluster_data_fault core_fault(const struct core *c);
/* Whether a voter with intact data is linked. */
bool core_can_be_repaired(const struct core *c);
/* A lagging peer needs a log entry that is damaged on this node's disk. */
void core_bypass_log(struct core *c, uint64_t node);
/* Whether this linked node has a different history: see identity.h. */
bool core_is_foreign(const struct core *c, uint64_t node);
/* A linked member that was restored from a backup after this node's data was
 * written, or 0. This node must not serve or fire meanwhile, because its rejoin
 * will delete what it stores. */
uint64_t core_successor(const struct core *c);
/* A member was reached at the address in the member list, and not at its stored
 * one. The leader then adopts the list's addresses. */
void core_relocate(struct core *c);

/* ---- disk and memory: see resources.h */
void core_report_resources(struct core *c, const struct resource_report *r);
const struct resource_summary *core_resources(const struct core *c);
void core_report_store(struct core *c, const struct store_report *r);
const struct cluster_stores *core_stores(const struct core *c);
const struct resource_report *core_report_of(const struct core *c,
                                             uint64_t node);

/* ---- reading */
/* See cluster/common/read.h. The caller limits the number of reads. */
void core_read(struct core *c, struct cluster_read *r);
void core_status(const struct core *c, struct cluster_status *out);
enum cluster_role core_role(const struct core *c);
/* Is another node known to be the leader? */
bool core_follows(const struct core *c);
/* Do the other nodes go on without this one? */
bool core_is_left_out(const struct core *c);
uint64_t core_applied(const struct core *c);
/* See cluster_peek(). */
bool core_peek(const struct core *c, uint64_t index, struct bytes *out,
               uint64_t *proposer);
uint64_t core_commit(const struct core *c);
/* Leader: a live node has yet to acknowledge a committed entry, and to be told
 * that it is committed. */
bool core_owes_commit(const struct core *c);
/* Leader: its own write could complete a majority, because it is the only voter
 * or a follower has acknowledged an entry that is not committed yet. */
bool core_write_may_commit(const struct core *c);
/* Own proposals that are not applied. */
uint64_t core_pending(const struct core *c);
/* Until when (boot_ms) this node may acknowledge; 0: not. */
uint64_t core_lease_until(const struct core *c);
/* Cluster time - boot_ms, in ms. Leader: exact; others: an estimate. */
int64_t core_time_offset(const struct core *c);
/* By how much this node's wall clock is ahead of cluster time, in ms. */
int64_t core_clock_ahead(const struct core *c);
/* See cluster_clocks(). */
bool core_clocks(const struct core *c, struct cluster_clocks *out);
/* Nodes of the live set as applied here, bit per id. */
uint64_t core_live(const struct core *c);

#endif
