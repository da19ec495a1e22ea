#include "broker/session/control/subscribe_request.h"

#include "base/counter.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/session/control/apart.h"
#include "broker/session/control/stream.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/hooks.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/sequencer.h"
#include "broker/session/flow/acks.h"

#include <string.h>

/* ---- reading */

/* Why the packet as a whole is refused, or 0. */
static uint8_t check_packet(const struct session *s,
                            const struct packet_subscribe *p)
{
    if (s->version == MQTT_5_0 && acks_id_busy(s, p->id)) {
        return REASON_PACKET_ID_IN_USE;
    }
    uint32_t max = s->host->limits.packet_filters_max;
    if (max == 0 || p->count <= max) {
        return 0;
    }
    counter_add(COUNTER_SUBSCRIBE_OVER_LIMITS, p->count);
    return REASON_QUOTA_EXCEEDED;
}

/* May the client have what a filter matches? */
static enum session_decision ask_filter(struct session *s,
                                        const struct packet_filter *p)
{
    struct topic_filter f;
    if (topic_filter_parse(&f, p->filter) != 0) {
        return SESSION_DENY; /* its reason is another */
    }
    struct buf *full = &host_state(s->host)->topic;
    if (mount_of(s).len > 0) {
        buf_clear(full);
        if (!mount_filter(s, &f, full)) {
            return SESSION_DENY;
        }
    }
    return stream_authorize(s, &f, p->qos);
}

/* Asks for all filters of a packet, before anything is done for one: false
 * while an answer is awaited. Those that are there stand until the packet is
 * taken. */
static bool decide_filters(struct session *s, const struct packet_subscribe *p)
{
    struct session_extra *x = session_extra(s);
    uint32_t generation = s->host->access_generation;
    if (x->decisions_generation != generation) {
        buf_clear(&x->decisions);
        x->decisions_generation = generation;
    }
    struct reader r = reader_of(p->filters);
    struct packet_filter f;
    for (size_t i = 0; packet_subscribe_next(&r, s->version, &f); i++) {
        if (i < x->decisions.len) {
            continue;
        }
        enum session_decision d = ask_filter(s, &f);
        if (d == SESSION_LATER) {
            return false;
        }
        buf_add_u8(&x->decisions, d == SESSION_ALLOW ? 1 : 0);
    }
    return x->decisions.len == 0 ||
           memchr(x->decisions.data, 1, x->decisions.len) == NULL ||
           rights_load_rules(s);
}

static int read_subscribe(struct subscribe_request *out, struct session *s,
                          struct bytes body)
{
    struct packet_subscribe p;
    int rc = packet_subscribe_decode(&p, s->version, body);
    uint8_t refused = rc == 0 ? check_packet(s, &p) : 0;
    if (rc == 0 && hooked(s, SESSION_HOOK_FILTER)) {
        p.filters = hooks_filters(s, p.filters, false);
    }
    if (rc == 0 && s->unregistered) {
        rc = apart_subscribe(s, &p);
    }
    bool decided =
        rc == 0 && refused == 0 && rights_decided(s, SESSION_ACTION_SUBSCRIBE);
    if (decided && !decide_filters(s, &p)) {
        return hold_session(s, HOLD_ACCESS, TAKEN_NOT);
    }
    counter_add(COUNTER_PACKETS_SUBSCRIBE_RECEIVED, 1);
    if (rc != 0) {
        counter_add(COUNTER_PACKETS_SUBSCRIBE_ERROR, 1);
        return rc;
    }
    *out = (struct subscribe_request){
        .filters = p.filters,
        .properties = p.properties.raw,
        .decisions =
            decided ? buf_bytes(&s->extra->decisions) : (struct bytes){0},
        .count = p.count,
        .subscription_id = p.properties.subscription_id,
        .id = p.id,
        .refusal = refused};
    return TAKEN;
}

static int read_unsubscribe(struct subscribe_request *out, struct session *s,
                            struct bytes body)
{
    counter_add(COUNTER_PACKETS_UNSUBSCRIBE_RECEIVED, 1);
    struct packet_unsubscribe p;
    int rc = packet_unsubscribe_decode(&p, s->version, body);
    if (rc != 0) {
        return rc;
    }
    if (hooked(s, SESSION_HOOK_FILTER)) {
        p.filters = hooks_filters(s, p.filters, true);
    }
    *out = (struct subscribe_request){
        .filters = p.filters, .count = p.count, .id = p.id, .remove = true};
    return TAKEN;
}

int subscribe_request_read(struct subscribe_request *out, struct session *s,
                           uint8_t type, struct bytes body)
{
    if (!hold_is_over(s, HOLD_REQUESTS)) {
        return hold_session(s, HOLD_REQUESTS, TAKEN_NOT);
    }
    return type == PACKET_SUBSCRIBE ? read_subscribe(out, s, body)
                                    : read_unsubscribe(out, s, body);
}

void subscribe_request_forget(struct session *s)
{
    if (s->extra != NULL) {
        buf_close(&s->extra->decisions);
    }
}

/* ---- its place among the client's messages */

/* Beyond the limit, the rest of this packet counts as related. */
static bool may_compare_all(struct session *s)
{
    struct sequencer *q = sequencer_get(s);
    if (q->compared_ms != s->host->now_ms) {
        q->compared_ms = s->host->now_ms;
        q->compared = 0;
    }
    q->compared += s->publisher->pending.cap + s->publisher->pending.name_bytes;
    return q->compared <= COMPARED_BYTES_MAX;
}

static bool is_related(struct session *s, struct bytes full, bool remove)
{
    struct topic_filter f;
    if (topic_filter_parse(&f, full) != 0) {
        return false; /* it will be refused */
    }
    if (stream_is_named_by(f.filter)) {
        return true;
    }
    struct buf *mounted = &host_state(s->host)->topic;
    buf_clear(mounted);
    if (mount_of(s).len > 0 && !mount_filter(s, &f, mounted)) {
        return false;
    }
    if (topic_filter_joins(&f) &&
        (remove || router_find(s->host->router, &s->subscriptions, f.full) !=
                       ROUTER_NONE)) {
        return true;
    }
    bool has_wildcard = memchr(f.filter.p, '+', f.filter.len) != NULL ||
                        memchr(f.filter.p, '#', f.filter.len) != NULL;
    s->publisher->names_topics |= has_wildcard;
    return (has_wildcard && !may_compare_all(s)) ||
           pending_may_match(&s->publisher->pending, f.filter, has_wildcard);
}

bool subscribe_request_is_related(struct session *s,
                                  const struct subscribe_request *r)
{
    if (!s->sequencing && (s->publisher == NULL ||
                           !pending_any(&s->publisher->pending, PENDING_LOG))) {
        return false;
    }
    struct reader reader = reader_of(r->filters);
    struct packet_filter f;
    while (r->remove ? packet_unsubscribe_next(&reader, &f.filter)
                     : packet_subscribe_next(&reader, s->version, &f)) {
        if (is_related(s, f.filter, r->remove)) {
            return true;
        }
    }
    return false;
}

size_t subscribe_request_size(const struct subscribe_request *r)
{
    return r->filters.len + r->properties.len + r->decisions.len;
}

void subscribe_request_copy(struct subscribe_request *to,
                            const struct subscribe_request *from, uint8_t *data)
{
    *to = *from;
    struct bytes *views[] = {&to->filters, &to->properties, &to->decisions};
    for (size_t i = 0; i < 3; i++) {
        uint8_t *end = bytes_put(data, *views[i]);
        views[i]->p = data;
        data = end;
    }
}
