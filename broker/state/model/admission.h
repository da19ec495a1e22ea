/* Decides what a full backlog does with a message. Routing asks twice:
 *
 *   1. admission_of_*(), before any receiver has the message. One receiver can
 *      refuse its publisher, or make it wait, for all receivers.
 *   2. admission_place_*(), for each receiver: in memory, on disk, or skipped.
 *
 * A backlog, with its dead letters, may use its share (quota/disk.h) of these
 * percentages of queue_disk_max:
 *
 *    85  a session, or a group that refuses nobody, skips new messages, unless
 *        it is small
 *    96  only small backlogs still get ordinary messages
 *   100  a declared group, a lasting queue with a consumer, or a bridge refuses
 *        its publishers, and time-outs wait for their queues
 *   105  time-outs also wait for streams, dead_letter topics and fan-outs
 *   110  results and payments are refused too; payments not for dead letters
 *
 * A leftover (ground/groups/linger.h) skips messages from 40 on, unless it is
 * smaller than the room left below 50. While the disks are full, time-outs wait
 * as they do at 100. Below DISK_SHARES_LEVEL, dead letters do not count, a
 * connected session refuses too, and the others skip from the marks 55 to 85.
 *
 * Every answer follows from the replicated state alone. Private to
 * broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_ADMISSION_H
#define BROKER_STATE_MODEL_ADMISSION_H

#include "broker/state/ground/message_class.h"
#include "broker/state/model/backlog_outlook.h"
#include "broker/state/model/backlog_private.h"

enum admission {
    ADMIT_STORE,
    ADMIT_REFUSE, /* no receiver gets it, and its publisher is notified */
    ADMIT_WAIT,   /* no receiver gets it yet */
    ADMIT_SKIP,   /* only this receiver misses it */
};

/* ---- before routing */

/* These three apply the disk bound. A refusal by a tenant's share is noted. */
enum admission admission_of_session(const struct machine *m,
                                    const struct session *s,
                                    enum message_class kind);
enum admission admission_of_group(const struct machine *m,
                                  const struct group *g,
                                  enum message_class kind);
/* For a message whose receivers are too many to ask, or that has none. */
enum admission admission_of_cluster(const struct machine *m,
                                    enum message_class kind);
/* Applies the group's own limits to a new message, and counts a refusal. Unless
 * `whole`, an idle consumer takes a message that is too large to wait. */
enum admission admission_of_limits(const struct machine *m, struct group *g,
                                   const struct message *msg, bool whole);
/* False if no receiver makes a time-out wait. Cheap enough for each one. */
bool admission_may_hold_timeouts(const struct machine *m);
/* Must all pending fan-outs wait for the disk? They have the class of the most
 * urgent one, which may be behind any of the others. */
bool admission_stops_fanouts(const struct machine *m);

/* Is the disk short, with some of the reserve above the bound left? A payment
 * then passes the built-in bounds of the receivers that have a share left. */
bool admission_offers_reserve(const struct machine *m);
bool admission_session_has_reserve(const struct machine *m,
                                   const struct session *s);
bool admission_group_has_reserve(const struct machine *m,
                                 const struct group *g);
/* Does a time-out, a payment or a result pass the built-in bounds of this queue
 * without connected members? Ordinary jobs would otherwise crowd it out. */
bool admission_reserves_awaited(const struct machine *m, const struct group *g);

/* ---- for each receiver */

enum backlog_route {
    BACKLOG_TO_HEAD,
    BACKLOG_TO_LANE,
    BACKLOG_DROP, /* the queue, or the disk, is at a built-in bound */
};
enum backlog_route admission_place_session(const struct machine *m,
                                           const struct session *s,
                                           const struct queue_new *n);

struct placement {
    enum backlog_route to;
    bool passes_limits; /* max_messages and max_bytes do not apply */
};
/* `follows_lane`: messages that must precede this one are on disk. */
struct placement admission_place_group(const struct machine *m,
                                       const struct group *g,
                                       const struct message *msg,
                                       enum backlog_admission stage,
                                       bool follows_lane);

/* Would the group keep a new message? It may drop an older one for it. */
bool admission_has_room(const struct machine *m, const struct group *g,
                        const struct message *msg);
/* Could the group accept a message of this message_size() without exceeding a
 * limit or dropping anything, whatever its overflow policy is? */
enum backlog_fit {
    BACKLOG_FITS,
    BACKLOG_NO_ROOM,
    BACKLOG_TOO_LARGE, /* for max_bytes, even if the group were empty */
};
enum backlog_fit admission_fit(const struct machine *m, const struct group *g,
                               size_t size);
/* Does the group refuse publishers at its share, rather than skip messages? */
bool admission_group_refuses(const struct machine *m, const struct group *g);
/* Are its dead letters never deleted for space? That holds for a group that
 * refuses, and for one that will again when its consumer returns. */
bool admission_group_keeps_letters(const struct machine *m,
                                   const struct group *g);
bool admission_nears_share(const struct machine *m, const struct group *g);
/* Would the group soon refuse messages, or skip them if it could not? A queue
 * that is at its bound has a little room after each finished job. */
bool admission_is_nearly_full(const struct machine *m, const struct group *g);
/* Is there disk space to which this group may move blocked jobs? */
bool admission_may_shelve(const struct machine *m, const struct group *g);
/* May this session store a further incoming message of a bridge? That must not
 * cost a dead letter. */
bool admission_may_store_incoming(const struct machine *m,
                                  const struct session *s, size_t size);

/* ---- for the alarms; these note no refusal */

struct backlog_outlook admission_outlook_of_session(const struct machine *m,
                                                    const struct session *s);
struct backlog_outlook admission_outlook_of_group(const struct machine *m,
                                                  const struct group *g);
/* False if no session or group has a risk. It visits none of them. */
bool admission_may_have_risks(const struct machine *m);
/* Could a receiver other than a leftover miss new messages, if queue_disk_max
 * were `disk_max`? */
bool admission_may_skip_at(const struct machine *m, uint64_t disk_max);

#endif
