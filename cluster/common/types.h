/* Words that the whole cluster room and its users share. */
#ifndef CLUSTER_TYPES_H
#define CLUSTER_TYPES_H

#include "base/bytes.h"
#include "base/tls/channel.h"
#include "cluster/common/clocks.h"

#include <stdbool.h>
#include <stdint.h>

/* Node ids are 1..CLUSTER_NODES_MAX, so that sets of nodes fit in 64 bits. */
#define CLUSTER_NODES_MAX    63u
#define CLUSTER_NODE_BIT(id) (UINT64_C(1) << (id))

/* Runs the next statement for each id in a set of nodes, in rising order. The
 * set is evaluated once. */
#define CLUSTER_FOREACH_NODE(id, nodes)                                        \
    for (uint64_t id##_left = (nodes) & ~UINT64_C(1), id = 0;                  \
         id##_left != 0 && (id = (uint64_t)__builtin_ctzll(id##_left)) != 0;   \
         id##_left &= id##_left - 1)

/* The most that `needed` of these nodes have; 0 if they are fewer. `amounts` is
 * indexed by id. */
static inline uint64_t cluster_most_of(const uint64_t *amounts, uint64_t nodes,
                                       int needed)
{
    uint64_t most = 0;
    CLUSTER_FOREACH_NODE (id, nodes) {
        int count = 0;
        CLUSTER_FOREACH_NODE (other, nodes) {
            count += amounts[other] >= amounts[id];
        }
        most = count >= needed && amounts[id] > most ? amounts[id] : most;
    }
    return most;
}

/* Of "host:port", with its terminator. */
#define CLUSTER_ADDRESS_SIZE 64u

/* Of a node that nobody dials: a cluster of one. */
#define CLUSTER_NO_ADDRESS "127.0.0.1:0"

enum cluster_role {
    CLUSTER_FOLLOWER,
    CLUSTER_CANDIDATE,
    CLUSTER_LEADER,
};

/* One committed command, handed to the state machine. Borrowed for the call. */
struct cluster_entry {
    uint64_t index; /* Raft log index */
    uint64_t term;
    uint64_t stamp_ms;    /* cluster time put on by the leader; never goes
                             back from one entry to the next */
    uint64_t node;        /* proposer */
    uint64_t incarnation; /* of the proposer */
    uint64_t number;      /* of the proposal within that incarnation */
    uint32_t level;       /* machine level in effect at this index; the same on
                             every replica, also after a restart or snapshot */
    struct bytes payload; /* what was given to cluster_propose() */
    bool mine;            /* proposed by this incarnation of this node */
    uint64_t cookie;      /* of cluster_propose() when mine */
};

/* What the cluster tells its user. All calls on the cluster thread, from
 * within a turn; the user may call cluster_* functions from them except
 * cluster_stop(). */
struct cluster_events {
    /* A command is committed: apply it. In index order, each index once per
     * life of the state object. Duplicates, gaps and commands of closed
     * incarnations have been filtered out. */
    void (*apply)(void *ctx, const struct cluster_entry *e);

    /* Asked before each entry. False: the state machine has too much that no
     * checkpoint has yet; a later turn asks again. `omitted`: the others go on
     * without this node, so it may wait for as long as it needs. May be NULL. */
    bool (*can_apply)(void *ctx, bool omitted);
    /* The applied state's calendar at this cluster time. May be NULL. */
    struct cluster_calendar (*calendar)(void *ctx, uint64_t now_ms);

    /* Live set, by log position (index, stamp): a node's incarnation went live
     * or was closed. A node that comes up again without having been declared
     * down gets its `down` first. */
    void (*node_up)(void *ctx, const struct cluster_entry *at, uint64_t node,
                    uint64_t incarnation);
    void (*node_down)(void *ctx, const struct cluster_entry *at, uint64_t node,
                      uint64_t incarnation);

    /* The machine level was raised (see PROTOCOLS: level). */
    void (*level)(void *ctx, const struct cluster_entry *at, uint32_t level);

    /* This node's own incarnation is open (its `up` was applied here): commands
     * may be proposed. Or closed (declared down, or a snapshot is about to be
     * installed): every client that has a record must be closed; all cookies
     * not yet applied are lost (outcome unknown): proposal_lost is called for
     * each before incarnation_closed. */
    void (*incarnation_open)(void *ctx, uint64_t incarnation);
    void (*incarnation_closed)(void *ctx, uint64_t incarnation);
    void (*proposal_lost)(void *ctx, uint64_t cookie);

    /* Role or known leader changed; leader 0: unknown. */
    void (*role)(void *ctx, enum cluster_role role, uint64_t leader,
                 uint64_t term);

    /* cluster_barrier(cookie) is reached: every live node has published a
     * route table that includes its index, and this node has applied whatever
     * they had applied. Called also (ok false) when the incarnation closes. */
    void (*barrier_done)(void *ctx, uint64_t cookie, bool ok);

    /* Cut a checkpoint soon; answered by cluster_checkpointed(). */
    void (*checkpoint_wanted)(void *ctx);

    /* A whole, verified snapshot lies in the staging directory; its meta
     * record is `meta`. Load it (off this thread), swap, then call
     * cluster_installed(). Nothing is applied in between. */
    void (*install)(void *ctx, const char *staging, struct bytes meta);

    /* A connection from a peer's worker arrived (hello read and accepted): the
     * user owns the channel from now on. `rest` are bytes already read behind
     * the hello. */
    void (*mesh_accept)(void *ctx, const struct channel *channel, uint64_t node,
                        uint64_t incarnation, uint32_t worker,
                        struct bytes rest);

    /* Another node asks (cluster_request); answer once with cluster_answer().*/
    void (*request)(void *ctx, uint64_t node, uint64_t request_id,
                    struct bytes body);
    /* The answer to cluster_request(cookie); ok false: no answer in time or the
     * link broke. */
    void (*answer)(void *ctx, uint64_t cookie, bool ok, struct bytes body);

    /* The node leaves for good: it was removed from the configuration. */
    void (*removed)(void *ctx);
};

/* One member of the Raft configuration with what is known of it here. */
struct cluster_member {
    uint64_t id;
    char address[CLUSTER_ADDRESS_SIZE]; /* of the cluster listener */
    bool voter;
    bool replica;         /* holds the state and serves, but never votes */
    bool joining;         /* catches up; then it is a voter or a replica */
    bool leaving;         /* is removed when its lease is over */
    bool live;            /* in the live set as applied here */
    uint64_t incarnation; /* last one known */
    bool linked;          /* control link is up */
    bool empty;           /* linked, and waits for a snapshot to have data */
    uint64_t match_index; /* leader only */
};

/* Why new work that must be stored is refused. Acknowledgements, deletions and
 * the leader's own commands are never refused. */
enum cluster_refusal {
    CLUSTER_ACCEPTS,
    CLUSTER_REFUSES_DISK,   /* only the disk reserve is left */
    CLUSTER_REFUSES_MEMORY, /* a node is near its memory budget */
};

/* Why a node is degraded. The numbers are sent between nodes. */
enum cluster_cause {
    CLUSTER_CAUSE_NONE,
    CLUSTER_CAUSE_DISK_SLOW,
    CLUSTER_CAUSE_DISK_FULL,
    CLUSTER_CAUSE_MEMORY,
    CLUSTER_CAUSE_LATE,    /* it lacks CPU time or bandwidth */
    CLUSTER_CAUSE_DISTANT, /* as the leader, it would delay every commit */
    CLUSTER_CAUSE_LINK,    /* its link to another follower is cut */
    CLUSTER_CAUSES
};

/* The cause's name in the API, and a clause that can follow "because". Both are
 * static strings. Any thread. */
const char *cluster_cause_name(enum cluster_cause cause);
const char *cluster_cause_text(enum cluster_cause cause);

/* The leader's view of the nodes. Sets of nodes have one bit per id. */
struct cluster_health {
    uint64_t degraded; /* nodes that have a cause */
    uint64_t omitted;  /* the other nodes' publishers do not wait for them */
    uint64_t dropped;  /* they get no lease */
    uint8_t causes[CLUSTER_NODES_MAX + 1];   /* enum cluster_cause, by id */
    uint8_t cut_from[CLUSTER_NODES_MAX + 1]; /* with CLUSTER_CAUSE_LINK */
};

/* This node's disk, in bytes. */
struct cluster_disk {
    uint64_t capacity;  /* the smaller of disk size and storage_map_size */
    uint64_t used;      /* data in the state and the log, without free pages */
    uint64_t files;     /* both files; compaction frees files - used */
    uint64_t available; /* what the state can still take, reserve included */
    uint64_t pinned;    /* free pages that a backup or snapshot still reads */
    uint64_t reserve;
    uint64_t budget; /* see cluster/disk_budget.h */
    uint64_t usable; /* own files and free space, less the reserve */
    bool low; /* only the reserve is left */
    /* It has dropped out, and its checkpoint does not fit. */
    bool awaits_snapshot;
};

/* The stores of all nodes. Sets of nodes have one bit per id. Only the leader
 * knows more than snapshot_no_space. */
struct cluster_stores {
    /* Bytes beyond the reserve. The current reports prove that a majority of
     * the voters can use at least so many (0: unknown). */
    uint64_t usable_min;
    uint64_t voters;
    uint64_t reporting; /* the voters that have a current report */
    /* The voters' highest ratio of backlog pages to their estimate; 0: unknown.
     */
    uint16_t page_percent;
    uint64_t snapshot_no_space; /* nodes whose last snapshot did not fit */
    uint64_t snapshot_paused;   /* nodes that accept no snapshot for now */
};

/* What is wrong with a node's stored data, in rising order of severity. The
 * numbers are sent between nodes. */
enum cluster_data_fault {
    CLUSTER_DATA_INTACT,
    CLUSTER_DATA_DAMAGED,    /* a part of the stored state */
    CLUSTER_DATA_UNREADABLE, /* so much that the state could not be loaded */
    CLUSTER_DATA_STALE,      /* an old copy */
    CLUSTER_DATA_DELETED,    /* while the node was running */
    CLUSTER_DATA_FAULTS
};

/* The fault's name in the API; a static string. Any thread. */
const char *cluster_data_fault_name(enum cluster_data_fault fault);

/* What a cluster holds, for an operator who must choose between two. */
struct cluster_holdings {
    unsigned members; /* 0: nothing is known */
    uint64_t entries; /* index of the last log entry */
    uint64_t state_bytes;
};

/* How far a node is on its way to a lease. */
struct cluster_progress {
    uint64_t leader_silence_ms; /* UINT64_MAX: it has never heard a leader */
    uint64_t entries;        /* rises as entries arrive, apply and are routed */
    uint64_t snapshot_bytes; /* of the snapshot that is arriving */
    bool installing;         /* a snapshot is being loaded */
    bool current;            /* it has applied what the leader has committed */
};

/* Refusals for one cause. They can be too brief for a status to show them. */
struct cluster_shortages {
    uint64_t count; /* that have begun since the node started */
    uint64_t nodes; /* that cause the present or the last one, bit per id */
};

struct cluster_status {
    uint64_t id;
    enum cluster_role role;
    uint64_t leader; /* 0: unknown */
    uint64_t term;
    uint64_t first_index, last_index, commit_index, applied_index;
    uint64_t last_term; /* of the entry or checkpoint at last_index */
    uint64_t checkpoint_index;
    struct cluster_progress progress;
    uint64_t incarnation; /* 0: not open */
    uint32_t level;
    uint32_t origin; /* tells clusters apart; 0: this node is in none yet */
    bool lease;   /* this node may acknowledge */
    bool removed; /* this node was; it may still know itself as a member */
    uint64_t proposals_pending, proposals_pending_bytes;
    uint64_t log_cache_bytes;
    /* Bytes, the smallest of the voters; 0: unknown. Followers learn them from
     * the leader. */
    uint64_t storage_capacity, memory_capacity;
    uint64_t behind; /* nodes that publishers wait for, bit per id */
    uint32_t paused_ms;  /* for how long publishers have been waiting */
    uint32_t stalled_ms; /* entries wait here, and none was applied so long */
    uint32_t waited_ms;  /* age of this node's oldest unapplied proposal */
    uint32_t write_ms;   /* the longest recent or pending write to the log */
    struct cluster_health health; /* empty while no leader answers */
    enum cluster_refusal refusal;
    uint64_t refusal_node; /* a node that causes the refusal, else 0 */
    struct cluster_shortages disk_shortages, memory_shortages;
    struct cluster_disk disk;
    struct cluster_stores stores;
    /* Listed nodes that this empty node waits for before it founds a cluster,
     * bit per id. */
    uint64_t founders_missing;
    /* A linked node that belongs to another cluster of the same name, or 0. */
    uint64_t foreign_node;
    uint64_t foreign; /* all such nodes, bit per id */
    uint64_t forked;  /* those with this identity, but a different history */
    uint64_t successor; /* a restored one that replaces this cluster, or 0 */
    bool halted; /* this node does not serve because of that, or of a fork */
    /* A linked node that has applied entries which this one lacks, or 0. */
    uint64_t ahead_node;
    /* A linked node whose older version keeps this one from serving, or 0. */
    uint64_t older_node;
    /* Random, and new after a restore, recovery or salvage. 0 until feature
     * level 4 is applied. */
    uint64_t identity;
    /* enum cluster_data_fault by id, of this node and those linked to it. */
    uint8_t data_faults[CLUSTER_NODES_MAX + 1];
    uint64_t verified_ms; /* UNIX time when a verification last passed, or 0 */
    struct cluster_holdings holdings, foreign_holdings;
    struct cluster_member members[CLUSTER_NODES_MAX];
    size_t member_count;
};

/* The message for a status whose foreign_node is set. Any thread. */
#define CLUSTER_CONFLICT_TEXT_SIZE 640u
void cluster_describe_conflict(const struct cluster_status *s, char *out,
                               size_t size);

#endif
