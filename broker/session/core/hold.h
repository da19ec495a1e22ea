/* Pauses and resumes the input of a session. hold.c has one table of the
 * reasons: the name of each, the condition that ends it, its bound and its
 * counter.
 *
 * A session can have two reasons at a time. One concerns its next packet. The
 * other is backpressure on its messages, and also stops those that wait for
 * their order (sequencer.h).
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_HOLD_H
#define BROKER_SESSION_CORE_HOLD_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* HOLD_ACKS: messages of a client that are not acknowledged yet. MQTT 3.x has
 * no Receive Maximum. */
#define ACKS_UNSENT_MAX 16384U
/* HOLD_REQUESTS: memory of the SUBSCRIBE and UNSUBSCRIBE packets in progress,
 * for one client and for all clients of a worker. */
#define REQUESTS_BYTES_MAX      (256U << 10)
#define HOST_REQUESTS_BYTES_MAX (16U << 20)
/* The same: what a client's wildcard filters may be compared with in one
 * event-loop iteration; see pending_may_match(). */
#define COMPARED_BYTES_MAX (4U << 20)
/* HOLD_ORDER: memory of a worker's sequencers; see sequencer_fits(). On a
 * small node, or while memory is short, it is less. */
#define SEQUENCED_BYTES_MAX (8U << 20)
/* HOLD_LOG: what a worker has proposed, or gathered for that. */
#define BATCH_BYTES_MAX (4U << 20)
/* HOLD_FANOUT: a publisher's pending fan-outs. */
#define BATCH_FANOUT_BYTES_MAX (1 << 20)
/* HOLD_FORWARD: what other workers have of a publisher. */
#define FORWARD_BYTES_MAX (512U << 10)

/* Stops the session's input, or replaces its reason of the same class. Returns
 * `how`. */
int hold_session(struct session *s, enum session_hold why,
                 enum session_taken how);

static inline bool hold_any(const struct session *s)
{
    return (s->hold | s->backpressure) != HOLD_NONE;
}

/* Whether the client's acknowledgements may be unread, or wait in its gate. */
bool hold_delays_acks(const struct session *s);
/* The session of a link in host_state.held[why]. */
struct session *hold_session_of(struct list *link, enum session_hold why);

/* Whether the condition is met that ends this reason. The session need not be
 * held for it, but must have a publisher unless the reason is HOLD_REQUESTS. */
bool hold_is_over(struct session *s, enum session_hold why);
/* Whether its sequencer could take so many more bytes without HOLD_ORDER. */
bool hold_has_room_to_wait(const struct session *s, size_t bytes);
/* HOLD_REPLICATION or HOLD_LOG if no command may be added, else HOLD_NONE. */
enum session_hold hold_for_log(const struct session_host *h);
/* For how long one of those two held the publishers that were just released.
 * Only the first call after a release gets that time; the others get 0. */
uint64_t hold_take_log_wait_ms(struct session_host *h);

/* End this reason where its condition is met. */
void hold_review(struct session *s, enum session_hold why);
void hold_review_all(struct session_host *h, enum session_hold why);

/* These end a reason whatever its condition says. The packet or message is then
 * tried again. The first is for the reason that concerns the next packet. */
void hold_release(struct session *s);
void hold_release_backpressure(struct session *s);
void hold_release_all(struct session_host *h, enum session_hold why);
/* Ends both reasons of a session that is being destroyed. */
void hold_forget(struct session *s);

/* Such as "slow_subscriber"; NULL for HOLD_NONE. These names are public. */
const char *hold_name(enum session_hold why);

#endif
