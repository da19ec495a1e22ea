/* Subscriptions of streams (broker/mqtt/stream_filter.h) on a worker: their
 * syntax and their authorization. Owner: the session's worker. */
#ifndef BROKER_SESSION_CONTROL_STREAM_H
#define BROKER_SESSION_CONTROL_STREAM_H

#include "broker/mqtt/topic.h"
#include "broker/session/session.h"

/* Sets the filters that any subscription needs a permission for. The second may
 * be empty, and the first may point into `text`, which is overwritten. False
 * for a stream that this worker does not know. */
bool stream_filters_to_authorize(const struct session *s,
                                 const struct topic_filter *t, struct buf *text,
                                 struct bytes filters[2]);
/* Authorizes any subscription. One of a stream needs two permissions: for the
 * stream's name, and for the topics that it would deliver. */
enum session_decision
stream_authorize(struct session *s, const struct topic_filter *t, uint8_t qos);
/* Appends the subscription of a stream without its `;offset=`, and stores that
 * offset in *offset if there is one. False, with nothing appended, if the
 * subscription is malformed. */
bool stream_normalize(struct buf *out, const struct topic_filter *t,
                      uint64_t *offset);
/* The reason code that refuses to subscribe to a stream at `offset`, or 0. */
uint8_t stream_refusal(const struct session *s, const struct topic_filter *t,
                       uint64_t offset);

#endif
