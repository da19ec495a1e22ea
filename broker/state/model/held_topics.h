/* The topics of a bridge's session that its remote broker refuses. Each has a
 * lane of its own, so that the other topics get into the head:
 *
 *   main lane -- REFILL --> head -- BRIDGE --> topic's lane -- REFILL --> head
 *       '-- messages of a topic that has a lane --^
 *
 * A topic's messages in the head are older than those in its lane, and those in
 * the main lane are newer. This is the rule of a group's key lanes, without
 * their job ids and back-offs. It needs BRIDGE_LEVEL.
 *
 * The same lanes hold refused incoming messages, in a session of their own: see
 * routing/incoming.h. Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_HELD_TOPICS_H
#define BROKER_STATE_MODEL_HELD_TOPICS_H

#include "broker/state/model/sessions.h"

/* Of one session; fewer if max_queue_memory is small. */
#define HELD_TOPICS_MAX 65536U

struct held_topic {
    uint64_t key;
    struct lane *lane;     /* NULL only until held_topics_update() */
    uint64_t count, bytes; /* its part of the sums */

    struct list shared_link; /* if held_key_is_shared() */

    /* Not replicated: see backlog/held_plan.h. */
    struct list link;
    uint64_t due_ms;
    uint32_t allowance; /* records that may return now */
    uint32_t batch;   /* the last allowance; 0 after messages were set aside */
    uint32_t in_head; /* valid while `round` is the current one */
    uint64_t round;
    /* Likewise, of an incoming topic. */
    uint64_t refused_ms; /* since when nothing has passed; 0: not refused */
    uint64_t refuser;    /* as in struct route_result */
    size_t refused_size; /* message_size() */
};

/* It exists while its session has such a lane. */
struct held_topics {
    struct u64map by_key;
    uint64_t count, bytes; /* of all their messages */
    struct list shared;    /* in no order */
    struct list turns;     /* not replicated, like the rest */
    uint64_t round;
    uint64_t
        passed; /* incoming topics that have advanced since the last grant */
    /* The incoming topic that has been refused longest, for the alarm. */
    struct {
        uint64_t key;
        struct buf topic;
        uint32_t payload_len;
    } oldest;
};

/* Odd. It is stored, so it must never change. */
uint64_t held_key_of(const struct message *msg);
static inline bool held_key_is_incoming(uint64_t key)
{
    return key != 0 && key % 2 == 0;
}
/* Several incoming topics use its lane: see routing/incoming_lanes.h. */
static inline bool held_key_is_shared(uint64_t key)
{
    return key != 0 && key % 4 == 0;
}
/* NULL unless a lane has this key. */
struct held_topic *held_topic_at(const struct session *s, uint64_t key);
/* NULL unless the message's topic has a lane. */
struct held_topic *held_topic_of(const struct session *s,
                                 const struct message *msg);
static inline uint64_t held_count(const struct queue *q)
{
    return q->held != NULL ? q->held->count : 0;
}
static inline uint64_t held_bytes(const struct queue *q)
{
    return q->held != NULL ? q->held->bytes : 0;
}
/* The limit on the lanes of one session. */
uint64_t held_topics_max(const struct machine *m);
/* Can a further topic get a lane? */
bool held_topics_have_room(const struct machine *m, const struct session *s);

/* For loading: where the lane with this key belongs. */
struct lane **held_topics_slot(struct session *s, uint64_t key);
/* Opens a lane. Add a record to it, and call held_topics_update(). */
struct held_topic *held_topics_open(struct machine *m, struct session *s,
                                    uint64_t key);
/* Moves the newest entry of its topic to the front of the topic's lane. False
 * if there is no room. */
bool held_topics_take(struct machine *m, struct entry *e);
/* For a message on its way to the head. True if it has joined its topic's lane.
 */
bool held_topics_divert(struct machine *m, struct session *s,
                        const struct queue_new *n);
/* Call after the lane with this key has changed or ended. */
void held_topics_update(struct session *s, uint64_t key);
void held_topics_charge(const struct queue *q, struct holder *holder);

/* Deletes the messages. */
void held_topics_discard(struct queue *q);
/* Frees the memory, and leaves the lanes alone. */
void held_topics_close(struct queue *q);

#endif
