/* Notes which subscriptions of a connection receive messages, where a source of
 * permissions is not asked on delivery. control/revocation.c authorizes those
 * again, so an idle subscription causes no request and no timer.
 *
 * A period starts with a delivery. Each subscription becomes due at its first
 * message in a period. Once all are due, the session is `plain` for the rest.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_WATCH_H
#define BROKER_SESSION_CORE_WATCH_H

#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"

/* Masks have a bit for each subscription. With more subscriptions than this,
 * any message makes all of them due. */
#define WATCH_BITS 32U

struct watch {
    struct wheel_item timer; /* in host_state.watches, unless due is 0 */
    uint64_t period_end_ms;  /* 0: no period has started */
    uint32_t seen;           /* in this period */
    uint32_t due;            /* for the next round */
    uint32_t topic_hash;     /* of the last delivery in this period */
    /* Blobs: the subscriptions that a plugin or the API has made. They needed
     * no permission. */
    struct buf exempt;

    /* The round of control/revocation.c. */
    uint32_t round;  /* a mask; 0: none is running */
    uint32_t step;   /* the next request: two for each subscription */
    bool has_failed; /* a request of this round got no decision */
    bool is_waiting; /* for an answer */
};

/* The value for session.watched. */
bool watch_is_wanted(const struct session *s);
/* Before a subscription is added or replaced. */
void watch_subscribing(struct session *s);
void watch_exempt(struct session *s, struct bytes full);
bool watch_is_exempt(const struct session *s, struct bytes full);
/* A watched session is about to get this message. */
void watch_delivery(struct session *s, struct publication *p);

/* Makes watch_next() return the session at once. It must have a watch. */
void watch_wake(struct session *s);
/* The same at the end of its period, if one has started. */
void watch_sleep(struct session *s);
/* Shortens the period to at most `ms` from now. */
void watch_repeat_within(struct session *s, uint32_t ms);
/* Returns a session that is due, or NULL. Call rights_learn() for it. */
struct session *watch_next(struct session_host *h);

/* The session must have its `extra`. */
void watch_close(struct session *s);

#endif
