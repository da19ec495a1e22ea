/* Raft: libraft's core (raft_step) with its log cache, its durable writes and
 * its frames. Only consensus*.c know libraft. Pure: the world
 * is struct core_world.
 *
 * Owner: the cluster thread; no call may be made from within the world's
 * callbacks. Entries in memory are bounded by the user's checkpoints. Whatever
 * libraft reports as impossible stops the process (fatal()): its state is half
 * changed then, a restart from the disk is right. */
#ifndef CLUSTER_CONSENSUS_H
#define CLUSTER_CONSENSUS_H

#include "cluster/common/io.h"
#include "cluster/raft/log_cache.h"

/* A frame buffer that a large entry has grown beyond this is freed again. */
#define CONSENSUS_SCRATCH_KEEP_BYTES (4u << 20)

struct consensus;

enum consensus_entry_type {
    CONSENSUS_COMMAND = 1,
    CONSENSUS_BARRIER = 2, /* a leader's own first entry; carries nothing */
    CONSENSUS_CHANGE = 3,  /* payload: a configuration */
};

/* A Raft configuration; sorted by id. */
struct consensus_config {
    struct consensus_server {
        uint64_t id;
        char address[CLUSTER_ADDRESS_SIZE];
        bool voter;   /* else a stand-by that is catching up, or … */
        bool leaving; /* … nothing more, but it may still be live */
        bool replica; /* a stand-by that is never made a voter, … */
        bool serving; /* … and that has caught up, so that it may go live */
    } servers[CLUSTER_NODES_MAX];
    size_t n;
};

struct consensus_options {
    uint64_t id, seed;
    unsigned election_ms, heartbeat_ms;
    size_t cache_bytes_max;    /* scale of the log in memory */
    struct bytes frame_prefix; /* put before each frame; kept by the caller */
    bool defers;               /* appends wait for consensus_release() */
    const struct core_world *world;
};

struct consensus_start {
    uint64_t now_ms;
    uint64_t term, voted_for;
    /* The checkpoint; index 0: none. `config` is the encoded configuration. */
    uint64_t index, index_term, config_index;
    struct bytes config;
    const struct core_record *records;
    size_t n;
    /* With neither checkpoint nor records: the first configuration, or NULL to
     * wait for a leader that adds this node. */
    const struct consensus_config *bootstrap;
};

/* 0, ERR_CORRUPT or ERR_INVALID with a sentence in error (256 bytes). */
int consensus_create(struct consensus **out,
                     const struct consensus_options *opt,
                     const struct consensus_start *start, char *error);
void consensus_destroy(struct consensus *c);
/* Writes the first configuration on a node that has no term and no log. */
void consensus_bootstrap(struct consensus *c,
                         const struct consensus_config *first);
/* Drops log and configuration, on disk too; term and vote stay. */
void consensus_forget(struct consensus *c);

/* ---- events */
void consensus_turn(struct consensus *c, uint64_t now_ms);
uint64_t consensus_next_timeout(const struct consensus *c);
void consensus_timeout(struct consensus *c);
void consensus_receive(struct consensus *c, uint64_t node, struct bytes body);
void consensus_link(struct consensus *c, uint64_t node, bool up);
/* The connection to this node has closed. If it is the leader, this node stands
 * for election without waiting for its timeout. */
void consensus_link_closed(struct consensus *c, uint64_t node);
void consensus_written(struct consensus *c, uint64_t op);
void consensus_snapshot_sent(struct consensus *c, uint64_t node, bool ok);
/* The peer has applied the log up to `applied`, holds no snapshot, and could
 * install one. If it has lost its last snapshot, it may get another soon. */
void consensus_snapshot_ready(struct consensus *c, uint64_t node,
                              uint64_t applied);
/* The result of core_world.read_log; n is 0 if the entries are gone. */
void consensus_log_read(struct consensus *c, uint64_t node,
                        const struct core_record *records, size_t n);
/* While throttled, a follower accepts heartbeats but no entries. */
void consensus_throttle(struct consensus *c, bool throttled);
bool consensus_is_throttled(const struct consensus *c);

/* ---- the log */
/* Disk space for entries that only other members need, in bytes. Takes effect
 * at the next checkpoint. Initially unlimited. They may always take
 * cache_bytes_max, unless the log is `crowded`. */
void consensus_set_log_budget(struct consensus *c, uint64_t bytes,
                              bool crowded);
/* Appends commands as the leader; payloads lie in `block` (own references are
 * taken). False when this node may not (no leader, leadership in transfer). */
bool consensus_submit(struct consensus *c, struct log_block *block,
                      const struct bytes *payloads, size_t n);
/* An entry of the cache, NULL if it is not there. */
const struct log_entry *consensus_entry(const struct consensus *c,
                                        uint64_t index);
/* The user reached a committed entry of type CHANGE. */
void consensus_config_applied(struct consensus *c, uint64_t index);
/* Sends `node` the commit index now, unless an append told it already. This
 * releases its deferred entries if one of them is committed. */
void consensus_push_commit(struct consensus *c, uint64_t node);
bool consensus_has_told_commit(const struct consensus *c, uint64_t node);
/* A checkpoint at this index is durable, of so many bytes. */
void consensus_checkpointed(struct consensus *c, uint64_t index, uint64_t term,
                            struct bytes config, uint64_t config_index,
                            uint64_t state_bytes);

/* ---- deferred appends (options.defers); sets of nodes have a bit per id */
/* The nodes for which entries wait. */
uint64_t consensus_deferring(const struct consensus *c);
/* Their size for one such node; UINT64_MAX if they have left the cache. */
uint64_t consensus_deferred_bytes(const struct consensus *c, uint64_t node);
/* Sends these nodes the entries that wait for them. */
void consensus_release(struct consensus *c, uint64_t nodes);
/* When an append or heartbeat was last released to this node, in ms. */
uint64_t consensus_released_at(const struct consensus *c, uint64_t node);

/* ---- snapshots */
/* Offers a staged snapshot; true: the log is forgotten in memory, nothing may
 * be applied until consensus_installed(), which wipes it on disk. */
bool consensus_install(struct consensus *c, uint64_t index, uint64_t term,
                       struct bytes config, uint64_t config_index);
void consensus_installed(struct consensus *c);
/* Leader: streams a checkpoint >= index to a node that Raft's own frames do not
 * go to (no link). One at a time: more calls are ignored. */
void consensus_send_snapshot(struct consensus *c, uint64_t node,
                             uint64_t index);

/* ---- membership; leader only */
/* 0, ERR_NOTLEADER, ERR_BUSY. */
int consensus_change(struct consensus *c, const struct consensus_config *to);
/* Makes a stand-by that has caught up a voter, or a replica that serves. The
 * replicas in `to_vote` (bit per id) become voters. Call now and then. */
void consensus_promote(struct consensus *c, uint64_t to_vote);
/* These nodes (bit per id) get no snapshot and no promotion, until a later call
 * leaves them out. They still get the log. */
void consensus_hold_back(struct consensus *c, uint64_t nodes);
/* These nodes get heartbeats, but no entries, until a later call leaves them
 * out. */
void consensus_withhold(struct consensus *c, uint64_t nodes);
/* 0 when the vote was handed to `id`; ERR_BUSY: its log is behind. */
int consensus_transfer(struct consensus *c, uint64_t id);
bool consensus_transferring(const struct consensus *c);
/* The latest configuration is committed, and no change is under way. */
bool consensus_settled(const struct consensus *c);

/* ---- reading */
enum cluster_role consensus_role(const struct consensus *c);
uint64_t consensus_leader(const struct consensus *c); /* 0: unknown */
uint64_t consensus_term(const struct consensus *c);
uint64_t consensus_commit(const struct consensus *c);
uint64_t consensus_first(const struct consensus *c);
uint64_t consensus_last(const struct consensus *c);
/* The term of that entry; 0 if only the checkpoint has it. */
uint64_t consensus_last_term(const struct consensus *c);
/* Up to where the log is on this node's disk; UINT64_MAX while a snapshot takes
 * its place. */
uint64_t consensus_durable(const struct consensus *c);
/* The number of the oldest write that is not durable yet; 0: there is none. */
uint64_t consensus_pending_write(const struct consensus *c);
/* Leader: what this member has; else 0. */
uint64_t consensus_match(const struct consensus *c, uint64_t node);
uint64_t consensus_cache_bytes(const struct consensus *c);
/* Bytes of the entries (after, last]. */
uint64_t consensus_bytes_after(const struct consensus *c, uint64_t after);
/* The configuration in force (Raft: the latest in the log). */
uint64_t consensus_voters(const struct consensus *c);
/* Voters, and replicas that serve: the nodes that may go live. */
uint64_t consensus_serving(const struct consensus *c);
uint64_t consensus_members(const struct consensus *c);
void consensus_configuration(const struct consensus *c,
                             struct consensus_config *out);

/* The bytes of a configuration, as entries and checkpoints carry them. */
void consensus_config_encode(const struct consensus_config *config,
                             struct buf *out);
/* What tells clusters apart: made of the first configuration; never 0. */
uint32_t consensus_origin(struct bytes encoded);
/* 0 or ERR_CORRUPT. */
int consensus_config_decode(struct bytes encoded,
                            struct consensus_config *config);

#endif
