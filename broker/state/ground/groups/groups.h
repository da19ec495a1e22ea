/* Shared groups in the machine: ($share name, filter) -> members. A group is
 * *durable* if its policy or a member asks for that (policy.c), and otherwise
 * *transient*. linger.h says how long it outlives its members.
 *
 * Transient: the machine only keeps who the members are, and picks one for a
 * message that takes the log. Durable: a queue; each QoS >= 1 message waits
 * here until the assigned member has acknowledged it. What the policy says
 * (broker/mqtt/share.h) holds for durable groups; the strategy for all.
 *
 * A message that is taken back from its member goes to its old place, at the
 * head; the member may still acknowledge it, which ends it wherever it is then.
 * Owner: the machine's thread. Deterministic: everything that decides follows
 * from the rows and the policies. */
#ifndef BROKER_STATE_GROUND_GROUPS_GROUPS_H
#define BROKER_STATE_GROUND_GROUPS_GROUPS_H

#include "base/wheel.h"
#include "broker/mqtt/letter_reason.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/share_job.h"
#include "broker/state/ground/groups/charge.h"
#include "broker/state/ground/groups/gate.h"
#include "broker/state/ground/groups/life.h"
#include "broker/state/ground/groups/lost_job.h"
#include "broker/state/ground/groups/notice.h"
#include "broker/state/ground/groups/origin.h"
#include "broker/state/ground/groups/stream.h"
#include "broker/state/ground/store/bodies.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/ground/store/ordered.h"

/* Unacknowledged messages of a member below level 3, or at QoS 0. See jobs.h
 * for the others. */
#define GROUP_MEMBER_WINDOW 100u
/* From level 2 on, a member gets no further message once its unacknowledged
 * ones have this many bytes. */
#define GROUP_MEMBER_WINDOW_BYTES (16u << 20)

/* group_entry.losses of a job that is suspected of crashing its consumer. */
#define GROUP_SUSPECT 2U

struct group;
struct group_key;
struct group_keys;
struct groups;

/* Why a message that a durable group had is delivered to nobody. */
enum group_drop {
    GROUP_DROP_FULL,       /* max_messages, max_bytes */
    GROUP_DROP_AGE,        /* max_age_s */
    GROUP_DROP_EXPIRED,    /* the message's own expiry */
    GROUP_DROP_DELIVERIES, /* max_deliveries, and no dead_letter */
    GROUP_DROP_MEMBER,     /* QoS 2, with a member that is gone */
    GROUP_DROP_DRAINED,    /* by an administrator */
    GROUP_DROP_DENIED,     /* no member has the right to it */
    GROUP_DROP_CANCELLED,  /* with its job set */
    GROUP_DROP_REPLACED,   /* latest_only */
    GROUP_DROPS
};
/* The reasons below this are losses. A publisher has asked for the others. */
#define GROUP_LOSSES GROUP_DROP_CANCELLED
/* "queue_full" ...; NULL for a number that is none. */
const char *group_drop_name(unsigned drop);

struct letter_cause {
    enum letter_reason reason;
    uint64_t session;   /* had the entry last; 0: none */
    struct bytes error; /* of a consumer or a destination; may be empty */
};

/* Of this node's life: in no row, so that replicas may differ. */
struct group_counts {
    uint64_t received;    /* accepted into its backlog */
    uint64_t delivered;   /* assigned to a member */
    uint64_t redelivered; /* of those, not for the first time */
    uint64_t retried;     /* were delayed before another delivery */
    uint64_t filtered;    /* did not match the `where` of its sink */
    uint64_t dead_letters;
    uint64_t dropped[GROUP_DROPS];
};

/* What a member's connection has reported last: see REPORT_PACE. */
struct group_pace {
    uint64_t serial; /* 0: nothing yet */
    uint32_t window, limit, allowance;
    bool stalled;
};

/* How a member's last connection has ended. Stored by number. */
enum group_end {
    GROUP_END_LOST,     /* each job that it was sent uses an attempt */
    GROUP_END_SUSPECTS, /* the same, and they all become suspects */
    GROUP_END_ONE_JOB,  /* the same, but it had only one */
    GROUP_END_EXCUSED,  /* by its node's restart, failure or evacuation */
};

struct group_member {
    struct row row;              /* key: member id, rises with the log */
    struct list link;            /* in its group, by id */
    struct list session_link;    /* list of the session's memberships: for the
                                    sessions' module; in none after a join or a
                                    load, taken out at the end */
    struct list entries;         /* what is assigned to it, by time and id */
    struct hashmap_node node_of; /* by (group, session) */
    struct wheel_item timer;     /* not after its next deadline */
    struct ordered keys;         /* see keys.c */
    struct group *group;
    uint64_t session;    /* registry id */
    uint64_t node, conn; /* where it is online; node 0: offline */
    uint64_t identity; /* hash of its client id: what the hash strategies take,
                          so that a member that comes back finds its keys */
    uint64_t since;    /* when it came online, rises with the log: the lowest
                          one is the sticky strategy's choice */
    uint64_t changed_ms;             /* when it came online, or went */
    uint64_t delivered, redelivered; /* as struct group_counts */
    uint64_t assigned_bytes;         /* message_size() of `assigned` */
    uint32_t subscription_id;
    uint32_t receive_max;
    struct job_options jobs;
    uint32_t assigned; /* unacknowledged messages of a durable group */
    uint32_t offers;   /* of those, the ones that its node has not claimed */
    uint8_t qos;       /* granted */
    bool durable;      /* its session is durable */
    bool retain_as_published;
    bool exempt; /* as in struct command_filter */
    bool held; /* it let a message time out: until it acknowledges something or
                  comes back it gets no other but probes (probe.c) */
    bool probe_due; /* it has got no probe since it was held */
    bool has_room; /* online, not held, and assigned is below its window */
    bool online;   /* it is counted in group.online */
    bool timed;    /* the timer runs */
    bool runnable; /* see keys.c */

    /* From level 3 on: see jobs.h. */
    struct group_pace pace;
    uint64_t last_number;        /* of its assignments */
    uint64_t resent_upto;        /* the last one of its earlier connections */
    uint64_t lost_upto;          /* the same, without the excused ones */
    uint64_t unsubscribed_ms;    /* while it is leaving; else 0 */
    uint32_t returns;            /* its epoch, less 1 */
    uint32_t refusal_generation; /* in which it has refused a job last */
    uint8_t end;                 /* enum group_end */
    uint8_t claims;              /* of its first job; see GROUP_CLAIMS_MAX */
    bool has_reserved;           /* it was assigned a job in this epoch */
    bool recalled;               /* its worker owes a RETURN */
    bool leaving;                /* it has unsubscribed, and still holds jobs */
    /* From level 10 on: see suspects.c. */
    bool lost_suspects;        /* its last connection held several */
    uint16_t cleared_suspects; /* that its connection has acknowledged */
    /* Derived from the rows. */
    bool is_free;           /* it has room, and is below its window */
    bool recallable;        /* it has stalled, and may have reservations */
    uint32_t assigned_qos2; /* of `assigned` */
    uint32_t assigned_qos0; /* of `assigned`, by the QoS of the message */
    uint32_t parked;        /* of `assigned` */
    bool load_is_listed;    /* in group.by_load, under `listed_load` */
    uint32_t listed_load;
    uint64_t runnable_rank; /* these two: see key.h */
    struct list home_keys;

    uint64_t last_key;         /* of `keys` that had its turn in a fair group */
    struct lane_queue refills; /* see groups_refill_queue() */
    uint64_t slow_start_ms;    /* see slow_start.h; 0: at full rate */
    struct buf client_id;      /* only of an absent member; see claims.h */
};
/* How many jobs the member's client is sent at once. */
uint32_t group_member_window(const struct group_member *m);

enum group_entry_state {
    GROUP_ENTRY_WAITING,
    GROUP_ENTRY_ASSIGNED,
    GROUP_ENTRY_STUCK, /* QoS 2 begun with a member: stays with it
                          [MQTT-4.8.2-4] */
    GROUP_ENTRY_NEW,   /* never stored */
};
/* Only job_move() changes a job's state, member and times: see life_cycle.h. */
struct group_entry {
    struct row row;   /* key: entry id, rises with the log */
    struct list link; /* the member's entries; while waiting its key's, if the
                         group has keys */
    struct group *group;
    struct body *body;
    struct group_member *member; /* NULL while waiting */
    struct group_key *key;       /* see key.h; not once it is stuck */
    struct group_seen *seen;     /* who may have had it; NULL: nobody */
    struct group_seen *refused;  /* who has no right to it; NULL: nobody */
    char *error;                 /* see groups_last_error(); may be NULL */
    uint64_t assigned_ms;        /* to `member`; if deferred, until when */
    uint64_t number;             /* see share_job; 0: the groups time it */
    uint64_t due_ms;             /* see struct group_origin */
    struct job_marks marks;
    uint32_t publisher;  /* hash of its client id */
    uint16_t deliveries; /* how often it was handed out; stays at the
                            highest */
    uint8_t node;        /* the publisher's */
    uint8_t qos : 2;     /* of the message */
    uint8_t handed : 2;  /* at which `member` got it, whatever that is
                            granted since */
    uint8_t state : 2;   /* enum group_entry_state */
    bool offered : 1;  /* assigned, but its member's node has not claimed it */
    bool deferred : 1; /* waiting, in group.deferred */
    /* Lost connections that it was charged for, up to GROUP_SUSPECT. */
    uint8_t losses : 2;
    bool parked : 1; /* assigned, but not handed to the connection */
    bool answered : 1; /* all of `seen` have rejected it; from level 4 on */
    /* Not replicated, and only while it waits. */
    bool refilled : 1; /* see groups_note_refilled() */
    bool awaited : 1;  /* it is the after_id of a key lane that waits for it */

    /* From level 9 on: see yield.h. */
    bool lost_alone : 1; /* at a strike, its connection had no other job */
    bool overdue : 1;    /* from level 10 on: see groups_default_time_out() */
    uint8_t strikes;     /* stays at the highest */
};

static inline struct group_origin
group_entry_origin(const struct group_entry *e)
{
    return (struct group_origin){.node = e->node,
                                 .publisher = e->publisher,
                                 .due_ms = e->due_ms,
                                 .marks = e->marks};
}

struct group {
    struct row row;            /* key: group id */
    struct hashmap_node node;  /* by (name, filter) */
    struct bytes name, filter; /* owned */
    bool durable;
    struct share_policy policy; /* its views are the group's own */
    uint64_t rotor;             /* id of the member served last */
    uint64_t *rotors;           /* the same by the publisher's node, for the
                                   local strategy; NULL: none yet */
    struct list members;        /* by id */
    size_t member_count;
    size_t online;           /* of those */
    size_t held;             /* of those */
    size_t durable_members;  /* of those */
    uint64_t left_ms;  /* while it lingers: when its last member left; else 0 */
    uint64_t moved_ms; /* when it made progress last; of this node's life */
    struct lane *lane;       /* messages after the waiting ones; NULL: none */
    struct lane_sides *sides; /* NULL: it has no side lane */
    uint64_t side_scan_ms;   /* the leader next looks for blocked jobs */
    /* Entries of the head that a sink cannot write now, and their bytes. Only
     * the leader knows them, so apply must not read these. */
    uint64_t sink_held, sink_held_bytes;
    struct group_gate gate;
    struct ordered deferred; /* entries that wait for a retry, by time and id */
    struct ordered ready;    /* members with room, by id */
    struct ordered waiting;  /* entries by id */
    struct ordered expiring; /* those of them that expire, by time and id */
    struct group_keys *keys; /* NULL: its policy needs none */
    uint64_t waiting_bytes;  /* of `waiting` and `deferred` */
    uint64_t deferred_bytes;
    uint64_t assigned_bytes; /* of all members */
    uint64_t window_bytes;   /* of each member; depends on the level */
    uint64_t entry_count;    /* waiting and assigned */
    uint64_t newer_count;    /* jobs in ground/latest.h; derived */
    uint64_t newer_bytes;    /* of the large ones of those; derived */
    struct wheel_item timer; /* not after the next message's end */
    uint32_t filter_place; /* among its filter's groups, from 1; 0: in none. For
                              the machine */
    bool timed;
    bool busy; /* a call is at work: nested ones leave the rest */
    struct group_counts counts;
    struct groups *groups; /* that it belongs to */

    /* From level 3 on: see jobs.h. */
    uint64_t lapse_ms; /* when its refusals lapse; 0: there are none */
    uint32_t lapses;   /* how often they have */
    /* Derived from the rows. */
    size_t leaving, free_count, recallable_count; /* members */
    size_t parked;                                /* entries */
    struct ordered suspects; /* those of `waiting`, by id */
    uint64_t suspects_below; /* all of `waiting` below this id are suspects */
    struct ordered by_load;  /* `ready` for least_inflight: see pick.c */
    struct u64map homes;     /* a cache of groups_home() */

    uint64_t last_key; /* of the pool that had its turn in a fair group */
    struct lane_queue refills;         /* see groups_refill_queue() */
    uint64_t supplied, supplied_bytes; /* of all its queues; not replicated */

    /* From level 4 on: see linger.c. */
    uint64_t vacant_ms; /* its key among the vacant groups; 0: it is none */
    bool keeps_backlog; /* after the default linger, until that is consumed */
    /* A member has had job options, so it has the defaults of a $queue. */
    bool is_job_queue;

    struct group_life life;
    uint64_t created_index; /* of the log; 0 after a load */
    uint64_t disconnected_ms; /* of a member, lately; of this node's life */
    uint8_t vacant_rank;    /* its first key among the vacant groups */

    struct group_stream stream;
    struct group_charge charge;

    /* No recallable member was assigned its newest job earlier. Replicas may
     * have different bounds; see overtaken.c. */
    uint64_t reserved_from_ms;
    struct lost_job lost_job;
    /* Its last connection was lost with a job that has enough strikes to yield.
     * From level 9 on: see yield.h. */
    bool is_in_crash_loop;
    int64_t balance; /* see job_balance.h */
};
/* It has QoS 0 in a queue that gives such members no stored job. */
static inline bool group_member_is_barred(const struct group_member *m)
{
    return m->qos == 0 && m->group->policy.bars_qos0;
}
/* Messages in memory that no member has. */
static inline uint64_t group_head_count(const struct group *g)
{
    return g->waiting.count + g->deferred.count;
}
/* Visits its side lanes and then its main lane: start with NULL. */
static inline struct lane *group_next_lane(const struct group *g,
                                           const struct lane *lane)
{
    if (lane != NULL && lane == g->lane) {
        return NULL;
    }
    struct lane *side = lane_sides_next(g->sides, lane);
    return side != NULL ? side : g->lane;
}
void group_wake_sides(const struct group *g);
/* Its lanes may have something for the leader to do. From level 4 on, this
 * leaves out the key lanes, which have their own causes to wake. */
static inline void group_wake_lanes(const struct group *g)
{
    if (g->sides != NULL) {
        group_wake_sides(g);
    }
    if (g->lane != NULL) {
        lane_wake(g->lane);
    }
}
/* Messages that no member has, also those on disk, and their message_size(). */
static inline uint64_t group_waiting(const struct group *g)
{
    return group_head_count(g) + lane_sides_sums(g->sides).count +
           (g->lane != NULL ? g->lane->count : 0);
}
static inline uint64_t group_waiting_bytes(const struct group *g)
{
    return g->waiting_bytes + lane_sides_sums(g->sides).bytes +
           (g->lane != NULL ? g->lane->bytes : 0);
}
static inline uint64_t group_inflight(const struct group *g)
{
    return g->entry_count - group_head_count(g);
}
/* Jobs that wait or that a member holds. */
static inline uint64_t group_unfinished(const struct group *g)
{
    return group_waiting(g) + group_inflight(g);
}
/* Messages of its stream that a reader has not taken yet. */
static inline uint64_t group_unread(const struct group *g)
{
    const struct group *source = g->stream.source;
    return source != NULL ? source->stream.at.next - g->stream.at.next : 0;
}
static inline bool group_hashes(const struct group *g)
{
    return g->policy.strategy == SHARE_HASH_CLIENTID ||
           g->policy.strategy == SHARE_HASH_TOPIC;
}
/* The backlog that users see. */
static inline uint64_t group_depth(const struct group *g)
{
    return group_waiting(g) + group_unread(g);
}
/* Does the strategy keep related jobs at one member? */
static inline bool group_has_affinity(const struct group *g)
{
    return group_hashes(g) || g->policy.strategy == SHARE_STICKY;
}
static inline bool groups_is_served(const struct group *g)
{
    return g->online > 0 || g->policy.sink;
}
/* A transient group has entries only for messages that the log held: delayed
 * ones, results of steps and wills. Without members they become dead letters,
 * unless it lingers. A reader that nothing keeps just ends, because its stream
 * has the messages. */
static inline bool group_is_abandoned(const struct group *g)
{
    return g->member_count == 0 && g->left_ms == 0 &&
           (!g->durable || (g->stream.reads && !g->policy.declared));
}
/* It has no member, and lingers by default. */
static inline bool group_is_vacant(const struct group *g)
{
    return g->vacant_ms != 0;
}
/* Messages wait and members are online, but none has been finished for
 * GROUP_STALL_MS, or for two acknowledgement time-outs if that is longer. */
#define GROUP_STALL_MS 30000u
bool group_is_stalled(struct group *g, uint64_t now_ms);
/* When the oldest message that waits or that a member holds was published
 * (cluster time); 0: none. Linear in what the members hold. */
uint64_t group_oldest_ms(const struct group *g);

/* What becomes of an entry that its durable member has not acknowledged. */
enum group_return {
    GROUP_RETURN_UNSEEN, /* it was not handed out: as if never assigned */
    GROUP_RETURN_SEEN, /* the client may have it, and may acknowledge it yet */
    GROUP_RETURN_NOT,  /* its QoS 2 delivery has begun */
};

/* How a member's attempt at a job has ended without an acknowledgement. */
enum group_failure {
    GROUP_FAILURE_TIMED_OUT,
    GROUP_FAILURE_REJECTED,
    GROUP_FAILURE_REPORTED,  /* with groups_last_error() */
    GROUP_FAILURE_LOST,      /* with its connection */
    GROUP_FAILURE_WITHDRAWN, /* for any other reason */
};

/* Where a job is, as far as its marks are concerned. */
enum group_place { GROUP_PLACE_NONE, GROUP_PLACE_HEAD, GROUP_PLACE_MEMBER };

/* What the groups want done; during groups_* calls. */
struct groups_events {
    /* Give this entry to this online member (durable group); `again`: it may
     * have had it before. For a durable member the machine queues it in the
     * session; for a transient one it goes to (node, conn). May call
     * groups_done() for the entry at once (expired, no room in the session,
     * granted QoS 0). */
    void (*assign)(void *ctx, struct group_entry *e, struct group_member *m,
                   bool again);
    /* Take an entry back from a durable member's session queue.
     * GROUP_RETURN_NOT: it stays with the member as a GROUP_ENTRY_STUCK entry;
     * if the member leaves, the entry ends here and is the session's alone. */
    enum group_return (*unassign)(void *ctx, struct group_entry *e,
                                  struct group_member *m);
    /* Membership, durability or policy changed: routes must follow. After a
     * join (also one that replaced options) and after a leave (m is out of the
     * group, its memory is still there). m NULL: the group itself is there or
     * has another policy (joined); or it has nothing left and is freed after
     * the call. Not for on- and offline, which the caller knows of. */
    void (*changed)(void *ctx, struct group *g, struct group_member *m,
                    bool joined);
    /* The entry ends undelivered. GROUP_DROP_MEMBER: nobody knows whether the
     * delivery to its transient member had begun, so nobody else may get it
     * [MQTT-4.8.2-5]. May be NULL. */
    void (*dropped)(void *ctx, const struct group_entry *e,
                    enum group_drop why);
    /* The entry ends since it was handed out max_deliveries times. True: it
     * goes to the policy's dead_letter, when the groups are done; else it is
     * dropped. May be NULL. */
    bool (*dead)(void *ctx, const struct group_entry *e);
    /* These three are called from level 2 on. The entry ends as a dead letter.
     * False: its policy discards it. */
    bool (*bury)(void *ctx, const struct group_entry *e,
                 const struct letter_cause *cause);
    /* A QoS 2 delivery in a session's queue, if any, goes on without the group.
     */
    void (*detach)(void *ctx, const struct group_entry *e);
    /* An online member's delivery is about to be taken back: it has timed out.
     */
    void (*revoke)(void *ctx, const struct group_entry *e);
    /* The policy of a group; `out` is the default one. Its views are copied.
     * May be NULL. */
    void (*policy)(void *ctx, struct bytes name, struct bytes filter,
                   struct share_policy *out);
    /* These four are called from level 3 on, and may be NULL. A durable member
     * was never sent the entry: it leaves the session's queue at any QoS. */
    void (*withdraw)(void *ctx, const struct group_entry *e);
    /* For the worker thread of an online member. */
    void (*notify)(void *ctx, const struct group_member *m,
                   enum group_notice notice);
    /* Call groups_member_resume() once the groups are done: for this member, or
     * with `whole_session` for all members of its session. */
    void (*resume)(void *ctx, const struct group_member *m, bool whole_session);
    /* Would `assign` hand an entry to this member's connection at once? */
    bool (*is_reachable)(void *ctx, const struct group_member *m);
    /* The entry has just been taken from the member of this session, which may
     * have received it. Its retry or its end follows. May be NULL. */
    void (*failed)(void *ctx, const struct group_entry *e, uint64_t session,
                   enum group_failure how);
    /* These two are called from QUEUE_LIFE_LEVEL on. Is the group at a bound of
     * its backlog, or close to one? May be NULL. */
    bool (*is_full)(void *ctx, const struct group *g);
    /* Adds the job of another group's entry. False if there is no room. */
    bool (*adopt)(void *ctx, struct group *g, const struct group_entry *e);
    /* See group_is_in_topics_of(). May be NULL. */
    bool (*has_topic)(void *ctx, const struct holder *login,
                      struct bytes filter);
    /* These two are called only for an entry with marks, and may be NULL. It is
     * about to move, also while it is loaded. */
    void (*moves)(void *ctx, struct group_entry *e, enum group_place from,
                  enum group_place to);
    /* Has it been cancelled or replaced? Sets `why` if so. */
    bool (*is_obsolete)(void *ctx, const struct group_entry *e,
                        enum group_drop *why);
    void *ctx;
};

struct groups *groups_create(struct rows *rs, struct bodies *bodies,
                             const struct groups_events *events);
void groups_destroy(struct groups *gs);

struct group *groups_find(const struct groups *gs, struct bytes name,
                          struct bytes filter);
/* Appends the group's subscription, `$share/NAME/FILTER` or `$queue/FILTER`. */
void groups_full(struct buf *out, const struct group *g);
/* By that; NULL when there is none, or it is no such text. */
struct group *groups_named(const struct groups *gs, struct bytes full);
/* Returns the list of dead letters that has the group's name, or NULL. */
const struct lane *group_letters(const struct lanes *ls, const struct group *g);
struct group *groups_get(const struct groups *gs, uint64_t id);
size_t groups_count(const struct groups *gs);
/* Visits all in no order: *cursor = 0 first; NULL at the end. No group may
 * come or go meanwhile. */
struct group *groups_next(const struct groups *gs, size_t *cursor);
/* By id; NULL when there is none. */
struct group_member *groups_member(const struct groups *gs, uint64_t id);
struct group_entry *groups_entry(const struct groups *gs, uint64_t id);
/* May this session's client have received the entry, now or earlier? Only the
 * last 16 sessions are remembered. */
bool groups_was_delivered(const struct group_entry *e, uint64_t session);

/* The machine level decides some of the behaviour; it is 1 at first. */
void groups_set_level(struct groups *gs, uint32_t level);
/* A command begins: the log's index and stamp. It drops no more than 1,000
 * messages on the way. */
void groups_begin(struct groups *gs, uint64_t index, uint64_t now_ms);
/* Adds one to the drops that are left since groups_begin(). */
void groups_allow_drop(struct groups *gs);

/* The settings that this group's policy is made of have changed: asks for it
 * and goes by it. Frees the group if nothing keeps it any more. Linear in what
 * an ordered group has, if its keys are others now. */
void groups_review_policy(struct groups *gs, struct group *g);
/* The group is there from now on, whoever joins it, and durable; its policy,
 * which declares it, keeps it. `id` is for a new one. */
struct group *groups_declare(struct groups *gs, uint64_t id, struct bytes name,
                             struct bytes filter);

/* As groups_review_policy(), when a sink is deleted. Unless a policy or a
 * member keeps the group, it takes no more messages and its own become dead
 * letters. */
void groups_undeclare(struct groups *gs, struct group *g);

/* Joins or replaces (same session, same group): options are updated. `id` is
 * for a new member, `group_id` for a new group. Of the options, session, node,
 * conn, durable, qos, retain_as_published, subscription_id, receive_max,
 * identity and row.volatile_row are read: a volatile member's row is not
 * stored, nor is a group's that never had another. A group keeps its id when it
 * comes to be stored. `absent` is the member whose jobs it claims, or NULL. */
struct group_member *groups_join(struct groups *gs, uint64_t group_id,
                                 uint64_t id, struct bytes name,
                                 struct bytes filter,
                                 const struct group_member *options,
                                 struct group_member *absent);
/* Leaves: assigned QoS 1 entries (and QoS 2 not begun) go to the others, in
 * order, at the head. Frees the member, and the group if it has nothing left.
 */
void groups_leave(struct groups *gs, struct group_member *m);
/* On- and offline (node 0). Offline: as groups_leave for the entries, at once
 * or, if it is durable, after the policy's grace_s (but see
 * groups_member_may_be_crashing()); the member stays. */
void groups_member_online(struct groups *gs, struct group_member *m,
                          uint64_t node, uint64_t conn, uint32_t receive_max);
void groups_member_offline(struct groups *gs, struct group_member *m);
/* Members that are held: while it is 0 nobody need call groups_heard(). */
size_t groups_held(const struct groups *gs);
/* The member has acknowledged something, whatever it was. */
void groups_heard(struct groups *gs, struct group_member *m);
struct group_member *groups_member_find(const struct groups *gs,
                                        const struct group *g,
                                        uint64_t session);

/* Would its limits reject the message, if that had to wait? Counted as dropped
 * then. If not, groups_enqueue() takes it. */
bool groups_reject(struct group *g, const struct message *msg);
/* A durable group takes a message: queued, and assigned if somebody has room.
 * ERR_FULL when the policy's limits reject it. */
int groups_enqueue(struct groups *gs, struct group *g, uint64_t entry_id,
                   struct body *body, const struct group_origin *origin);
/* Would its limits drop or reject the message, rather than an older one? */
bool groups_drops_newest(const struct group *g, const struct message *msg);
/* Appends to the head, whatever the limits are, and assigns nothing. */
void groups_add(struct groups *gs, struct group *g, uint64_t entry_id,
                struct body *body, const struct group_origin *origin);
/* After that, or a change of the lane: assigns, and applies drop_oldest. Frees
 * the group if nothing is left. */
void groups_settle(struct groups *gs, struct group *g);
/* Removes a waiting entry whose message has moved to the lane. */
void groups_remove(struct groups *gs, struct group_entry *e);
/* The member acknowledged (or the message was dropped): frees the entry and
 * assigns the next; frees the group if nothing is left. ERR_NOTFOUND when
 * unknown (in this group). */
int groups_done(struct groups *gs, struct group *g, uint64_t entry_id);
/* The member of this session has the entry, and no right to it: another one
 * gets it, or it waits for one. Below level 4, an ordered group makes it a dead
 * letter. */
void groups_refuse(struct groups *gs, struct group_entry *e, uint64_t session);
/* As groups_refuse(), for a QoS 2 delivery that has begun [MQTT-4.8.2-5]: it
 * becomes a dead letter, unless the policy has redeliver_qos2. */
void groups_abandon(struct groups *gs, struct group_entry *e, uint64_t session);
/* These three do nothing unless the member of this session has the entry. It
 * has answered with an error code: a dead letter, or a retry. */
void groups_nack(struct groups *gs, struct group_entry *e, uint64_t session);
/* Its connection ends without having sent it: another member gets it. */
void groups_unsent(struct groups *gs, struct group_entry *e, uint64_t session);
/* Its node is about to send an entry that was offered: `assign` is called
 * again, with `offered` cleared. From level 3 on, earlier offers go first. */
void groups_claim(struct groups *gs, struct group_entry *e, uint64_t session);
/* This waiting entry does not match the `where` of its sink. */
void groups_skip(struct groups *gs, struct group_entry *e);
/* A sink's destination has confirmed this waiting entry (`error` is NULL), or
 * has rejected it, which makes it a dead letter. Frees the group if nothing is
 * left. */
void groups_consume(struct groups *gs, struct group_entry *e,
                    const struct bytes *error);
/* Drops the oldest waiting messages, at most `max`; returns how many. Frees the
 * group if nothing is left. */
size_t groups_drain(struct groups *gs, struct group *g, size_t max);
/* The same, but it keeps the entries whose id is above `last_id`. */
size_t groups_drain_until(struct groups *gs, struct group *g, size_t max,
                          uint64_t last_id);
/* The next online member by the group's strategy for a message that is not
 * queued (transient group, or QoS 0), whose node is in `live` (bits); NULL if
 * none. `draw` is a deterministic number for the random strategy. */
struct group_member *groups_pick(struct groups *gs, struct group *g,
                                 const struct message *msg,
                                 const struct group_origin *origin,
                                 uint64_t live, uint64_t draw);

/* Cluster time at which groups_expire() has something to do, or earlier;
 * UINT64_MAX: never. */
uint64_t groups_next_due(struct groups *gs);
/* Does what is due: takes back from who was offline or silent for too long,
 * drops what waited for too long. About `max` messages; returns how many. */
size_t groups_expire(struct groups *gs, size_t max);

/* Loading: groups, then members, then entries, after the bodies; ERR_CORRUPT.
 * Nothing is assigned. What a volatile member had, which a restart has ended,
 * waits again or is `dropped`. groups_sweep() at the end asks for the policies,
 * and frees groups that have nothing left (`changed` without a member). */
int groups_load_group(struct groups *gs, uint64_t id, struct bytes value);
int groups_load_member(struct groups *gs, uint64_t id, struct bytes value);
int groups_load_entry(struct groups *gs, uint64_t id, struct bytes value);
void groups_sweep(struct groups *gs);
/* The id of the message that an entry's row refers to, and that one's QoS. */
uint64_t groups_entry_body(struct bytes value, uint8_t *qos);
/* Visits every row (groups, members, entries), in no order; those of volatile
 * ones too. */
void groups_rows(const struct groups *gs, rows_visit_fn *fn, void *ctx);

#endif
