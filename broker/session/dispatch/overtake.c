#include "broker/session/dispatch/overtake.h"

#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/session/control/subscribe.h"
#include "broker/session/core/deferred.h"
#include "broker/session/core/hooks.h"
#include "broker/session/core/rights.h"

#include <assert.h>

/* Each filter is compared with each deferred topic, and each subscription
 * prolongs the wait. So one wait admits only so many, and for so long. */
#define FILTERS_MAX 256U
#define PACKETS_MAX 256U
#define WAIT_MAX_MS 200U

/* An alias or an address such as $delayed/0/... hides the real topic. */
static bool may_match(struct bytes filter, struct bytes body)
{
    size_t len = body.len < 2 ? 0 : (size_t)body.p[0] << 8 | body.p[1];
    if (len == 0 || len > body.len - 2 || body.p[2] == '$') {
        return true;
    }
    return topic_matches(filter, bytes_of(body.p + 2, len));
}

static bool is_unrelated(struct deferred *d, struct bytes full)
{
    struct topic_filter parsed;
    if (d->overtaken++ >= FILTERS_MAX ||
        topic_filter_parse(&parsed, full) != 0 ||
        stream_is_named_by(parsed.filter)) {
        return false;
    }
    struct reader r = reader_of(buf_bytes(&d->packets));
    while (reader_left(&r) > 0) {
        struct packet_header h;
        ssize_t head = packet_header_decode(&h, r.p, reader_left(&r), NULL);
        assert(head > 0);
        (void)reader_bytes(&r, (size_t)head);
        struct bytes body = reader_bytes(&r, h.remaining);
        /* Leaving a group before an acknowledgement would repeat its job. */
        if (h.type == PACKET_PUBLISH ? may_match(parsed.filter, body)
                                     : topic_filter_joins(&parsed)) {
            return false;
        }
    }
    return true;
}

static bool subscribe_is_unrelated(struct session *s, struct bytes body)
{
    struct packet_subscribe p;
    if (packet_subscribe_decode(&p, s->version, body) != 0) {
        return false;
    }
    struct reader r = reader_of(p.filters);
    struct packet_filter f;
    while (packet_subscribe_next(&r, s->version, &f)) {
        if (!is_unrelated(s->publisher->deferred, f.filter)) {
            return false;
        }
    }
    return true;
}

static bool unsubscribe_is_unrelated(struct session *s, struct bytes body)
{
    struct packet_unsubscribe p;
    if (packet_unsubscribe_decode(&p, s->version, body) != 0) {
        return false;
    }
    struct reader r = reader_of(p.filters);
    struct bytes full;
    while (packet_unsubscribe_next(&r, &full)) {
        if (!is_unrelated(s->publisher->deferred, full)) {
            return false;
        }
    }
    return true;
}

/* Requests that each subscribe to their own reply topic share a commit this
 * way. The filters must match no deferred message, and plugins must not be able
 * to rewrite either. */
static bool subscription_passes(struct session *s, uint8_t type,
                                struct bytes body)
{
    const struct deferred *d = s->publisher->deferred;
    if (d->wait != DEFERRED_SUBSCRIPTION || d->count > PACKETS_MAX ||
        s->host->now_ms - d->since_ms > WAIT_MAX_MS ||
        subscribe_reason_to_wait(s) != HOLD_NONE ||
        hooked(s, SESSION_HOOK_PUBLISH) || hooked(s, SESSION_HOOK_FILTER)) {
        return false;
    }
    return type == PACKET_SUBSCRIBE ? subscribe_is_unrelated(s, body)
                                    : unsubscribe_is_unrelated(s, body);
}

/* A consumer publishes its result, and then acknowledges the job. If the node
 * failed between the two in the other order, both would be lost. */
static bool may_finish_stored(const struct session *s)
{
    return s->durable || (s->receiver != NULL && s->receiver->consumer != NULL);
}

enum overtake overtake_decide(struct session *s, uint8_t type,
                              struct bytes body)
{
    const struct deferred *d = s->publisher->deferred;
    switch (type) {
    case PACKET_PUBLISH:
    case PACKET_PINGREQ: /* for DEFERRED_PING_MS */
        return OVERTAKE_QUEUE;
    case PACKET_PUBREL:
        return d->has_qos ? OVERTAKE_QUEUE : OVERTAKE_PASS;
    case PACKET_PUBACK:
    case PACKET_PUBREC:
    case PACKET_PUBCOMP:
        return d->has_qos && may_finish_stored(s) ? OVERTAKE_QUEUE
                                                  : OVERTAKE_PASS;
    case PACKET_SUBSCRIBE:
    case PACKET_UNSUBSCRIBE:
        if (d->subscribe_end > 0) {
            /* Nothing overtakes inside the queue, so there each further pair
             * of SUBSCRIBE and PUBLISH would cost a commit. */
            return d->publish_follows ? OVERTAKE_PAUSE : OVERTAKE_QUEUE;
        }
        return subscription_passes(s, type, body) ? OVERTAKE_PASS
                                                  : OVERTAKE_QUEUE;
    default:
        return OVERTAKE_PAUSE;
    }
}
