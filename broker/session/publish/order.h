/* Keeps a connection's messages after its subscriptions, and after its messages
 * in the log. "Order" in docs/contributing/architecture/front-end.md explains
 * the design. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_ORDER_H
#define BROKER_SESSION_PUBLISH_ORDER_H

#include "broker/session/core/deferred.h"
#include "broker/session/publish/publishing.h"

/* A message waits for a commit for so long. Then the connection's messages flow
 * without waiting, until one of its commands commits. A backlog also flows once
 * its waits add up to this time. */
#define ORDER_STALL_MS 1000U
/* After a stored message, at most so many messages take a detour. */
#define ORDER_DETOUR_MESSAGES 256U

enum order_path {
    ORDER_DIRECT, /* the transient path */
    ORDER_WAIT,   /* the caller returns TAKEN_LATER */
    ORDER_DETOUR, /* the log; the connection's later messages stay after it */
    ORDER_LOG,    /* the log, because it or its topic needs that */
};

/* For a session with `subscribing` > 0: must its next PUBLISH wait? If so, the
 * caller returns TAKEN_LATER. */
bool order_awaits_subscription(struct session *s);

/* False if order_choose() would certainly return ORDER_DIRECT. */
static inline bool order_is_at_stake(const struct publishing *w)
{
    const struct publisher *p = w->publisher;
    return pending_any(&p->pending, PENDING_LOG) ||
           (p->deferred != NULL &&
            (w->session->deferring ||
             w->session->host->now_ms < p->deferred->history.dense_until_ms));
}

/* The path of a message that need not be stored. `can_wait`: the packet may be
 * handled a second time. */
enum order_path order_choose(struct publishing *w,
                             const struct router_match *match, bool can_wait);

/* May the message in hand join a batch? The deferred packets of an ending
 * connection may exceed BATCH_BYTES_MAX, because a hold would drop them. */
bool order_log_has_room(const struct session *s);

/* Counts a message that enters the log, and returns its exchange_waiter.order.
 */
enum logged_as order_note_logged(const struct publishing *w, bool is_detour);

#endif
