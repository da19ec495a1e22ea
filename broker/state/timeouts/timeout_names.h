/* The names of delayed messages: which message a name refers to, and how it has
 * ended. A name belongs to an owner, or to its tenant, and to a mount point.
 *
 * A pending message hides its name's end, and every message leaves an end when
 * it goes. So a name that is used again needs no write to clear it. Below
 * feature level 4 nothing is remembered. Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_TIMEOUT_NAMES_H
#define BROKER_STATE_TIMEOUTS_TIMEOUT_NAMES_H

#include "broker/state/ground/delayed.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/events.h"

/* A name as a command uses it. The views point into the command. */
struct timeout_name {
    struct delayed_owner owner;
    struct bytes name;
    /* An MQTT client reaches the names of its mount point. An API caller has
     * none, and reaches those that `topic` is under; all if that is empty. */
    bool has_mount;
    struct bytes mount, topic;
    /* Versions before 0.3.0 did not store who called POST /publish. Such a
     * message stays within reach of the API calls that reached it then. */
    bool reaches_unowned;
    /* An administrator has named the owner, and so also reaches what an earlier
     * login of that name has left. */
    bool by_administrator;
};
/* The name that a delayed PUBLISH sets or cancels. */
struct timeout_name timeout_name_of(const struct command_publish *p);
/* The name in a step's delayed-cancel. */
struct timeout_name timeout_name_of_step(const struct command_publish *p);

/* Finds the pending message. Needs feature level 3. */
bool timeout_name_find(const struct machine *m, const struct timeout_name *n,
                       struct delayed_view *out);
/* Only meaningful if the name is not pending. `now_ms` is cluster time. The
 * state is TIMEOUT_NONE if it cannot be read, as while a snapshot is loaded. */
struct name_end timeout_name_end(const struct machine *m,
                                 const struct timeout_name *n, uint64_t now_ms);
/* The same, with the member of its tenant whose time-out that was. */
struct name_end timeout_name_end_and_owner(const struct machine *m,
                                           const struct timeout_name *n,
                                           uint64_t now_ms,
                                           struct delayed_owner *owner);
/* Has another login a pending or settled time-out with this name and topic?
 * See tenants_may_collide(). A removed login of the owner's name counts while
 * its time-out is pending. Only for apply. Settlements count from
 * TIMEOUT_GUARDS_LEVEL on, and within the name's mount point. */
bool timeout_name_has_rival(const struct machine *m,
                            const struct timeout_name *n);
/* Returns the state to report for a cancellation that found nothing pending.
 * If another login has that name, it is noted for an alarm. */
enum timeout_state timeout_name_missed(struct machine *m,
                                       const struct timeout_name *n,
                                       bool by_step);
/* Call before the message is removed; the view stays valid. */
void timeout_name_record_end(struct machine *m, const struct delayed_view *v,
                             enum timeout_state state);
/* Stores this end as it is. */
void timeout_name_put_end(struct machine *m, const struct timeout_name *n,
                          struct name_end end);
/* timeout_name_record_end() in two parts, so that other work can overlap a
 * cache miss. `by` is the step that settles it, the PUBLISH that cancels it, or
 * NULL. */
struct timeout_ending {
    const struct delayed_view *message; /* NULL: nothing to record */
    struct timeout_name name;
    struct name_digest digest;
};
struct timeout_ending timeout_ending_begin(const struct machine *m,
                                           const struct delayed_view *v);
void timeout_ending_finish(struct machine *m, const struct timeout_ending *e,
                           enum timeout_state state,
                           const struct command_publish *by);

/* How a step compares with the one that has settled its name. */
enum settlement {
    SETTLEMENT_OTHER,
    SETTLEMENT_SAME,        /* the same key and topic */
    SETTLEMENT_READDRESSED, /* the same key and payload, but another topic */
};
enum settlement timeout_settlement(const struct machine *m,
                                   const struct command_publish *p,
                                   uint64_t now_ms);
/* Has the step the key, topic and payload of one of its name's last two
 * settlements? The name may have been used again since. */
bool timeout_settlement_repeats(const struct machine *m,
                                const struct command_publish *p,
                                uint64_t now_ms);

/* Fingerprints leave out the owner, so they hold throughout a tenant. They are
 * only compared for one name. 0: the message has no key. */
uint64_t timeout_key_fingerprint(const struct message_parts *message);
/* Of the key and the fixed due time; 0 unless it has both. */
uint64_t timeout_schedule_fingerprint(const struct command_publish *p);
/* Is this named schedule a duplicate? `pending` is the message that has its
 * name, or NULL. */
bool timeout_schedule_is_duplicate(const struct machine *m,
                                   const struct command_publish *p,
                                   const struct delayed_view *pending,
                                   uint64_t now_ms);

struct ended_usage timeout_names_usage(const struct machine *m,
                                       uint64_t now_ms);

/* Starts to load the memory that a lookup of the name and of its end read. */
void timeout_name_prefetch(struct machine *m, const struct timeout_name *n);
/* These append the keys (u64) of the rows of ROW_ENDED that are read from the
 * disk when the name is looked up, and when the message ends. */
void timeout_name_rows_to_read(const struct machine *m,
                               const struct timeout_name *n, struct buf *keys);
void timeout_ending_rows_to_read(const struct machine *m,
                                 const struct delayed_view *v,
                                 struct buf *keys);
/* For the upkeep of this node's memory. */
struct ended *timeout_ends(struct machine *m);

#endif
