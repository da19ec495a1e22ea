/* What the files of core share: core.c (a turn), apply.c (committed
 * entries), lead.c (the leader's duties), follow.c (what a node
 * asks of the leader and of its peers), meet.c (whom Raft may pass to),
 * change.c (members come and go), monitor.c (slow, small or hung nodes),
 * replicate.c (when followers get entries). */
#ifndef CLUSTER_CORE_INTERNAL_H
#define CLUSTER_CORE_INTERNAL_H

#include "cluster/common/levels.h"
#include "cluster/core/barrier.h"
#include "cluster/core/core.h"
#include "cluster/core/entry.h"
#include "cluster/core/formation.h"
#include "cluster/core/identity.h"
#include "cluster/core/lease.h"
#include "cluster/core/monitor.h"
#include "cluster/core/proposer.h"
#include "cluster/core/read_index.h"
#include "cluster/core/repair.h"
#include "cluster/core/roster.h"
#include "cluster/core/serving.h"
#include "cluster/core/time.h"
#include "cluster/raft/consensus.h"

/* The first bytes of each frame: cluster name, origin, kind. */
#define CORE_HEAD_BYTES 9u

enum core_frame {
    CORE_FRAME_RAFT = 1,
    CORE_FRAME_SUBMIT = 2, /* commands for the leader */
    CORE_FRAME_ASK = 3,    /* lease.h */
    CORE_FRAME_ANSWER = 4,
    CORE_FRAME_WANT = 5, /* barrier.h */
    CORE_FRAME_REACHED = 6,
    CORE_FRAME_MEET = 7, /* first on each link: meet.c */
    CORE_FRAME_PROBE = 8, /* measures a round trip: monitor.c */
    CORE_FRAME_PROMPT = 9, /* empty; see core_want_prompt() */
    CORE_FRAME_READ = 10,  /* read_index.h */
    CORE_FRAME_READ_REPLY = 11,
};

struct replication {
    bool thrifty;       /* the latest round */
    uint64_t concerned; /* core_concerns(), for the entry being applied */
    uint64_t untold;    /* nodes that may learn of the commit later */
    uint64_t rank;      /* the highest one given */
    struct follower {
        uint64_t rank; /* the higher, the more recently it waited */
        uint64_t prompt_until;
    } followers[CLUSTER_NODES_MAX + 1];
    uint64_t asked_term, asked_at; /* this node's last core_want_prompt() */
};

struct core {
    struct core_options opt;
    const struct cluster_events *events;
    void *ctx;
    uint64_t now, wall;
    bool turned; /* a first turn gave the clocks */

    struct consensus *raft;
    uint8_t raft_prefix[CORE_HEAD_BYTES];
    struct buf frame; /* scratch */

    /* The place in the log. */
    uint64_t applied, applied_term;
    uint64_t published;
    uint64_t checkpoint_index;
    bool checkpoint_asked;
    uint64_t held_since; /* core_hold_log(); 0: the log is not held */
    uint64_t config_index;
    struct buf config;
    uint32_t origin;
    uint64_t state_bytes; /* of the last checkpoint */
    struct roster roster;
    struct lineage lineage;
    struct repair repair;
    bool installing;
    struct buf install; /* position of the snapshot at work */

    /* This node's life. */
    uint64_t stored;  /* last incarnation number made durable */
    uint64_t storing; /* being made durable, or 0 */
    uint64_t wanted;  /* to be opened, or 0 */
    uint64_t claimed; /* the last that others may know of: found on the disk, or
                         asked for since */
    struct proposer proposer;
    uint64_t contact;     /* when this node last heard a leader, or was one */
    uint64_t parted;      /* the same, before this term */
    uint64_t answered;    /* when any leader last called it a member, or 0 */
    uint64_t followed;    /* the last other node that it knew as leader, or 0 */
    uint64_t submit_term; /* leader's term that named a number to go on from */
    uint64_t leader_commit; /* as told in leader_commit_term */
    uint64_t leader_commit_term;
    uint64_t moved; /* when an ask last found it further on, or up to date, … */
    uint64_t moved_to; /* … and where it was */
    struct lease lease;
    struct read_index reads;
    struct barrier barrier;
    struct barrier_debts debts;
    uint64_t next_reask;
    bool removed_told;
    struct cluster_time time;

    /* Links. */
    uint64_t linked;
    uint64_t unlinked_since[CLUSTER_NODES_MAX + 1];
    uint64_t heard_at[CLUSTER_NODES_MAX + 1]; /* its last frame or fragment */
    uint64_t welcome; /* those whose greeting was accepted */
    uint64_t met;     /* and to whom Raft passes, bit per node */
    uint64_t blank;   /* those who came without log and state */
    uint64_t dismissed; /* neither added nor moved again while the link lasts */
    uint64_t volunteers; /* added or moved here at their own request */
    struct formation formation;
    struct identity identity;
    struct serving serving;
    bool relocating; /* see core_relocate() */
    uint64_t wait_log_at; /* when an empty node next says why it waits */
    uint32_t replaces;
    struct core_unreached { /* see core_unreachable() */
        uint64_t since, last;
    } unreached[CLUSTER_NODES_MAX + 1];

    /* By node id: this node's own, and on the leader those of the others. */
    struct resource_report reports[CLUSTER_NODES_MAX + 1];
    struct resource_summary resources; /* as the leader last computed it */
    struct monitor monitor;
    struct store_report store_reports[CLUSTER_NODES_MAX + 1]; /* likewise */
    struct cluster_stores stores;

    /* As last told by events.role. */
    enum cluster_role role;
    uint64_t leader, term;

    /* The leader's. */
    struct lessor lessor;
    struct intake intake;
    bool ready;           /* own term's first entry applied, time known */
    uint64_t ready_index; /* that entry */
    uint64_t lead_since;  /* now, when it began to lead */
    uint64_t readings_since; /* when it first had a majority's clocks, or 0 */
    uint64_t downs;       /* nodes whose `down` is in the log */
    uint32_t level_proposed;
    bool lease_proposed; /* ENTRY_LEASE */
    uint64_t outdated; /* members that were logged as below the feature level */
    uint64_t barrier_index; /* somebody waits for entries up to here */
    uint64_t push;          /* nodes to tell the commit index at once: whoever
                               waits for a command or owns its receivers */
    struct replication replication;
    uint64_t transfer_to, transfer_deadline;
    uint64_t removing;       /* a voter, when the others have confirmed … */
    uint64_t removing_index; /* … this entry; 0: none */
    uint64_t removing_deadline;
    bool demoting;               /* `removing` stays, as a replica */
    uint64_t promoting;          /* replicas that are to vote, bit per node */
    uint64_t promoting_deadline;
    enum lease_wish wish; /* of a former leader, for its successor */
    uint64_t wish_deadline;
    uint64_t next_tick;
};

/* ---- core.c */
/* Starts a frame in the scratch buffer. */
struct buf *core_frame_begin(struct core *c, enum core_frame kind);
void core_frame_send(struct core *c, uint64_t node);
void core_origin_set(struct core *c, uint32_t origin);
void core_position_restore(struct core *c, const struct position *p);
/* Notices changes of role; after anything that may have caused one. */
void core_role_sync(struct core *c);
bool core_linked(const struct core *c, uint64_t node);
bool core_is_leader(const struct core *c);
/* Ends the own incarnation and tells the user what was lost. */
void core_close_own(struct core *c);

/* ---- change.c */
/* Goes on with the removal of a voter, or gives it up. */
void core_change_settle(struct core *c);
/* The leader's, now and then: the same, and for those who are leaving. */
void core_change_tick(struct core *c);

/* As core_transfer(), to the fittest of these voters (one bit per id). */
int core_transfer_among(struct core *c, uint64_t voters);

/* A former leader asks to be removed or demoted. */
void core_change_wished(struct core *c, uint64_t node,
                        const struct lease_ask *ask);
/* After a configuration was applied or installed: ends a fulfilled wish. */
void core_change_applied(struct core *c);
/* Also true if the configuration cannot be decoded. */
bool core_config_has_voter(struct bytes encoded, uint64_t node);
/* What this node has to ask of the leader now. */
enum lease_wish core_change_wish(struct core *c);

/* ---- grow.c */
void core_grow_greeting(const struct core *c, bool blank,
                        struct formation_greeting *out);
/* Writes the first configuration, if that is due. */
void core_grow_found(struct core *c);
void core_grow_tick(struct core *c);
/* The leader's, now and then: adds empty nodes that ask for it. */
void core_grow_admit(struct core *c);
/* Gives an empty member the address that it asks for. Returns false while that
 * is pending, because a snapshot would go to the old address. */
bool core_grow_move(struct core *c, const struct consensus_server *member);
void core_grow_log_conflict(const struct core *c, uint64_t node);
void core_grow_status(const struct core *c, struct cluster_status *out);

/* ---- clocks.c */
/* False while a new leader does not know the cluster time. */
bool core_clocks_find_time(struct core *c);
void core_clocks_tick(struct core *c, bool may_append);

/* ---- relocate.c */
/* The leader's. Returns the members whose move is still pending. */
uint64_t core_relocate_members(struct core *c);

/* ---- apply.c */
void core_apply_one(struct core *c);

/* ---- replicate.c */
/* These nodes wait for an entry, so they should be part of the majority. */
void core_replicate_prefer(struct core *c, uint64_t nodes);
/* After events.apply. */
void core_replicate_applied(struct core *c, uint64_t proposer);
/* Sends the commit notices and entries that are due. */
void core_replicate_step(struct core *c);
/* When the next ones are due, in boot_ms; UINT64_MAX: none wait. */
uint64_t core_replicate_next(const struct core *c);
void core_replicate_receive_prompt(struct core *c, uint64_t node);

/* ---- lead.c */
void core_lead_begin(struct core *c);
/* Adds an entry that says nothing but the time; returns its index, 0 when none
 * can be added. */
uint64_t core_lead_mark(struct core *c);
/* Becomes ready when it may; proposes the own `up`. */
void core_lead_settle(struct core *c);
void core_lead_tick(struct core *c);
void core_lead_receive_ask(struct core *c, uint64_t node, struct reader *in);
void core_lead_receive_submit(struct core *c, uint64_t node, struct reader *in);
/* Puts the own proposals into the log. */
void core_lead_submit_own(struct core *c);
/* Recomputes the resource summary, and tells the live nodes of new pressure. */
void core_lead_summarize(struct core *c);
/* Tells a node where the leader stands (unasked). */
void core_lead_tell(struct core *c, uint64_t node, bool gap);

/* ---- meet.c: a node whose disk has lost some of its past must not vote
 * again. Both ends of a new link say first what they know of each other, and
 * Raft's frames pass when that agrees. */
void core_meet_link(struct core *c, uint64_t node, bool up);
/* This node's data has changed: compares it with the peers' again. */
void core_meet_again(struct core *c);
/* Without the entries that a snapshot is about to replace. */
uint64_t core_first_unapplied(const struct core *c);
/* It asks to go live as this one: others may know of it from now on. */
void core_meet_claim(struct core *c, uint64_t incarnation);
/* May find that this node's data is an old copy (repair.h). */
void core_meet_receive(struct core *c, uint64_t node, uint32_t origin,
                       struct reader *in);
/* The leader's: gives nodes without a past a new beginning. */
void core_meet_tick(struct core *c);

/* ---- follow.c */
struct cluster_progress core_follow_progress(const struct core *c);
void core_follow_tick(struct core *c);
/* Live nodes that this one has had no link to for lease_ms. */
uint64_t core_follow_unlinked(const struct core *c);
void core_follow_settle(struct core *c);
void core_follow_receive_answer(struct core *c, uint64_t node,
                                struct reader *in);
void core_follow_receive_want(struct core *c, uint64_t node, struct reader *in);
void core_follow_receive_reached(struct core *c, uint64_t node,
                                 struct reader *in);
/* Sends own proposals to the leader. */
void core_follow_submit(struct core *c);
/* Begins, answers and ends barriers. */
void core_follow_barriers(struct core *c);
/* Asks again for rounds that the node has not answered (0: any node). */
void core_follow_reask(struct core *c, uint64_t node);

#endif
