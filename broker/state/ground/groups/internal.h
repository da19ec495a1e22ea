/* What the files of the groups share:
 *
 *   groups.c   groups, and members coming and going
 *   policy.c   their policies and durability
 *   life_cycle.h  a job's states, and all that follows from them
 *   entries.c  the queue: waiting, assigned, taken back, done
 *   pick.c     the strategies: which member gets a message
 *   key.h      order, limits and fairness of keys
 *   due.c      what time brings: timeouts, grace, ages
 *   load.c     rows: their values, loading, walking
 *
 * jobs.h lists the files that level 3 adds.
 *
 * Private to this folder. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_INTERNAL_H
#define BROKER_STATE_GROUND_GROUPS_INTERNAL_H

#include "base/hashmap.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/jobs_internal.h"
#include "broker/state/ground/groups/life_cycle.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/ground/groups/slow_start.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/id_index.h"

#define GROUP_NODES       64u
#define GROUP_NEVER       UINT64_MAX
#define GROUP_DROPS_MAX   1000u /* by one command, on the way */
#define GROUP_SEEN_MAX    16u
#define GROUP_REFUSED_MAX 256u /* then nobody else is asked */
#define GROUP_REFUSED_DEFER_MS 10000u /* for the refused ones beyond those */
#define GROUP_DOUBT_MS         5000u  /* see verdict.c */
/* A purge has several rounds, between which no job is to be assigned. If none
 * follows for so long, the jobs that are left are served. */
#define GROUP_PURGE_PAUSE_MS 5000u
#define GROUP_PASSED_MAX  256u /* refused ones that wait before the others */

struct groups {
    struct rows *rows;
    struct bodies *bodies;
    struct groups_events events;
    struct hashmap by_name;
    struct hashmap by_session; /* members by (group, session) */
    struct u64map by_id;
    struct ordered sorted; /* see by_name.h */
    struct u64map members;
    uint64_t leaving;          /* of those */
    uint64_t subscribed[2][3]; /* see totals.h */
    struct id_index entries;
    struct wheel *members_due;
    struct wheel *groups_due;
    uint64_t index, now_ms; /* of the command */
    uint32_t level;         /* of the machine */
    size_t budget;          /* drops that are left to it */
    size_t held;            /* members that are */
    uint64_t revocation;    /* numbers them: struct group_key */
    struct u64map suspects; /* sessions that hold one: see suspects.c */
    struct ordered readers; /* of streams, by id */
    struct ordered handing; /* groups in a handover, by id */
    struct ordered vacant;  /* these two: see linger.c */
    size_t vacant_bytes;
    uint64_t error_bytes; /* see failures.h */
    struct event_table incidents[GROUP_INCIDENT_KINDS];
    struct buf incident_name; /* scratch */
    bool disks_are_full;      /* see groups_set_disks_full() */
};

static inline bool group_has_exact_keys(const struct group *g)
{
    return g->groups->level >= GROUP_KEYS_LEVEL;
}

/* Must it be served after a waiting job was dropped or refused? That job may
 * have held up its key. */
static inline bool groups_keys_unblock(const struct group *g)
{
    return g->keys != NULL && g->groups->level >= KEY_UNBLOCKS_LEVEL;
}

struct group_name {
    struct bytes name;
    struct bytes filter;
};

/* Sessions that may have had an entry, the latest last: to these it goes with
 * DUP; or those that had no right to it: to these it does not go. */
struct group_seen {
    uint32_t count;
    uint32_t generation; /* of refusals: see refusals.c */
    uint64_t sessions[];
};

/* ---- groups.c */
/* A new group; its row is the caller's. */
struct group *groups_group_new(struct groups *gs, uint64_t id,
                               const struct group_name *key);
/* Frees a group that nothing keeps. */
void groups_group_review(struct groups *gs, struct group *g);
/* One allocation for both, at a->p; none for nothing. */
void groups_texts_copy(struct bytes *a, struct bytes *b);
/* Takes over the options. */
void groups_member_set(struct group_member *m, const struct group_member *o);
/* A new member joins; its row is set up already. */
void groups_member_link(struct groups *gs, struct group *g,
                        struct group_member *m);
/* Has it room now? */
void groups_member_review(struct group_member *m);
/* May it get anything, once it has room? */
static inline bool groups_member_serves(const struct group_member *m)
{
    return m->node != 0 && !m->held && !m->leaving &&
           !group_member_is_barred(m);
}
/* It serves now, or does not any more. */
void groups_member_serves_changed(struct group_member *m);
void groups_member_hold(struct groups *gs, struct group_member *m, bool held);

/* ---- entries.c */
/* Ends an entry undelivered: counted. */
void groups_entry_drop(struct groups *gs, struct group_entry *e,
                       enum group_drop why);
bool groups_seen_by(const struct group_entry *e, uint64_t session);
void groups_seen_add(struct group_entry *e, uint64_t session);
void groups_refused_add(struct group_entry *e, uint64_t session);
bool groups_refused_by(const struct group_entry *e, uint64_t session);
/* The same, even if the refusal has lapsed. */
bool groups_ever_refused_by(const struct group_entry *e, uint64_t session);
/* Should an entry that was refused wait for another member? */
bool groups_is_wanted(const struct group_entry *e);
/* Gives what waits, oldest first, to whoever has room. */
void groups_serve(struct groups *gs, struct group *g);

/* ---- policy.c; the caller reports a change of durability */
/* Asks for its policy; nothing is assigned. */
void groups_take_policy(struct groups *gs, struct group *g);
/* The same when the cluster reaches SHARED_QUEUES_LEVEL. It frees no group, and
 * reports the change itself. */
void groups_upgrade_policy(struct groups *gs, struct group *g);
void groups_set_durable(struct group *g, bool durable);
/* A group that is durable by default follows the QoS of its members. Linear in
 * the members at QoS 0. */
void groups_review_durability(struct group *g);

/* ---- verdict.c */
/* The limit of a group that has the default of max_deliveries. */
uint32_t groups_default_deliveries(const struct group *g);
/* Below SHARED_QUEUES_LEVEL, a $share group has these two defaults only while
 * it is transient. */
static inline uint32_t groups_max_deliveries(const struct group *g)
{
    return !g->durable && share_is_default(&g->policy, SHARE_MAX_DELIVERIES)
               ? groups_default_deliveries(g)
               : g->policy.max_deliveries;
}
static inline uint32_t groups_retry_min_s(const struct group *g)
{
    return !g->durable && share_is_default(&g->policy, SHARE_RETRY_MIN)
               ? SHARE_DEFAULT_RETRY_MIN_S
               : g->policy.retry_min_s;
}

/* ---- returns.c */
/* What a member has not acknowledged goes back; `gone`: what cannot, ends. */
void groups_entry_take_back(struct groups *gs, struct group_entry *e,
                            bool gone);
void groups_member_take_back(struct groups *gs, struct group_member *m,
                             bool gone);
/* Ends an entry as a dead letter. Before level 2 it is dropped instead.
 * `session` had it last, or is 0. */
void groups_entry_bury(struct groups *gs, struct group_entry *e,
                       enum letter_reason reason, uint64_t session);
/* The time of a deferred entry has come. */
void groups_entry_release(struct groups *gs, struct group_entry *e);
static inline uint64_t groups_last_seen(const struct group_entry *e)
{
    return e->seen == NULL ? 0 : e->seen->sessions[e->seen->count - 1];
}

/* ---- probe.c */
/* A waiting entry for a member that is held, or NULL. */
struct group_entry *groups_next_probe(const struct groups *gs,
                                      const struct group *g,
                                      struct group_member **to);

/* ---- pick.c */
/* See groups_message_key(). */
uint64_t groups_key_of(const struct group *g, const struct message *msg,
                       uint32_t publisher);
/* Who gets this waiting entry now; NULL: it waits. Its key may restrict that.
 */
struct group_member *groups_choose(const struct group *g,
                                   const struct group_entry *e);
/* The first waiting entry, if it is new and round robin has a member for it in
 * strict turn; see SHARE_BURST_JOBS. Else NULL. */
struct group_entry *groups_deal(const struct group *g,
                                struct group_member **to);
/* Is `a` before `b` in the choice for this key? */
bool groups_prefers(uint64_t key, const struct group_member *a,
                    const struct group_member *b);
/* Call when the member's room or load, or its group's strategy, has changed. */
void groups_load_review(struct group_member *m);
/* Would the strategy now choose a member that holds nothing, for that reason?
 */
bool groups_prefers_idle(const struct group *g);
/* It was served. */
void groups_served(struct groups *gs, struct group *g,
                   const struct group_member *m, uint64_t node);

/* ---- keys.c and key_next.c: see key.h */
void groups_keys_open(struct group *g);
void groups_keys_close(struct group *g);
/* Would its open keys have another limit under this policy, at this level? */
bool groups_key_limit_differs(const struct group *g,
                              const struct share_policy *p);
void groups_key_wait(struct group_entry *e);
void groups_key_refilled(struct group_entry *e);
void groups_key_unwait(struct group_entry *e);
void groups_key_give(struct group_entry *e);
void groups_key_ungive(struct group_entry *e);
/* Behind each change, or the end, of an entry. */
void groups_key_settle(struct group_entry *e);
/* The member serves now, or does not any more. */
void groups_keys_member(struct group *g, struct group_member *m);
/* It has room now, or none. */
void groups_keys_room(struct group_member *m);
/* The entry that is to be assigned next, and to whom. */
struct group_entry *groups_keys_next(struct group *g, struct group_member **to);
/* It is about to be assigned to `m`, so its key has had its turn. */
void groups_key_served(struct groups *gs, const struct group_entry *e,
                       struct group_member *m);
/* Does its key let any member take it now? */
bool groups_key_is_free(const struct group_entry *e);
/* Messages of this entry's key that its member has are to be taken back. */
void groups_key_revoke(struct groups *gs, struct group_entry *e);
bool groups_key_revoked(const struct groups *gs, const struct group_entry *e);

/* ---- due.c */
/* Has the message waited too long? */
bool groups_entry_ended(const struct groups *gs, const struct group_entry *e,
                        enum group_drop *why);
/* The timer comes up in time for what the member has, or the group. */
void groups_member_arm(struct groups *gs, struct group_member *m);
void groups_group_arm(struct groups *gs, struct group *g);
void groups_member_disarm(struct groups *gs, struct group_member *m);
void groups_group_disarm(struct groups *gs, struct group *g);

/* ---- load.c */
void groups_set_encoders(struct rows *rs);

#endif
