#include "broker/session/flow/delivery.h"

#include "base/counter.h"
#include "base/discard.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/mqtt/expiry.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/alias_out.h"
#include "broker/session/containers/outbox.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/replay.h"
#include "broker/session/flow/window.h"
#include "broker/session/session.h"

#include <assert.h>
#include <string.h>

/* ---- a message on its way */

bool delivery_expired(const struct session_host *h, const struct message *m)
{
    return m->expires_ms != 0 && host_cluster_ms(h) >= m->expires_ms &&
           !PLANTED(deliver_expired);
}

/* ---- encoding */

/* One PUBLISH: what names its topic, and sizes. */
struct layout {
    struct bytes topic;  /* as it is sent */
    uint16_t alias;      /* 0: none */
    uint32_t properties; /* the list, without its length */
    uint32_t remaining;
    uint32_t size; /* of the packet */
};

/* This and encode() are inlined where topic and alias are the usual ones. */
INLINED struct layout layout_of(const struct session *s,
                                const struct publication *p,
                                const struct delivery *d, struct bytes topic,
                                uint16_t alias)
{
    struct layout l = {.topic = topic, .alias = alias};
    size_t remaining = 2 + topic.len + (d->qos > 0 ? 2 : 0) + p->payload.len;
    if (s->version == MQTT_5_0) {
        size_t list = p->properties.len + (p->expires_ms != 0 ? 5 : 0) +
                      (alias != 0 ? 3 : 0);
        for (uint32_t i = 0; i < d->id_count; i++) {
            list += 1 + packet_varint_size(d->ids[i]);
        }
        l.properties = (uint32_t)list;
        remaining += packet_varint_size(l.properties) + list;
    }
    l.remaining = (uint32_t)remaining;
    l.size = 1 + (uint32_t)packet_varint_size(l.remaining) + l.remaining;
    return l;
}

bool delivery_fits(const struct session *s, const struct publication *p,
                   const struct delivery *d)
{
    struct bytes topic = p->topic;
    return s->packet_max == UINT32_MAX || !mount_strip(s, &topic) ||
           layout_of(s, p, d, topic, 0).size <= s->packet_max;
}

INLINED uint8_t *put_properties(uint8_t *w, const struct publication *p,
                                const struct delivery *d,
                                const struct layout *l)
{
    w = packet_varint_put(w, l->properties);
    if (l->alias != 0) {
        *w++ = PROPERTY_TOPIC_ALIAS;
        w = bytes_put_u16(w, l->alias);
    }
    if (p->expires_ms != 0) { /* [MQTT-3.3.2-6] */
        uint64_t published_ms =
            p->message != NULL ? p->message->published_ms : 0;
        uint32_t left =
            expiry_seconds_left(published_ms, p->expires_ms, p->now_ms);
        *w++ = PROPERTY_MESSAGE_EXPIRY;
        w = bytes_put_u32(w, left);
    }
    for (uint32_t i = 0; i < d->id_count; i++) { /* [MQTT-3.3.4-4] */
        *w++ = PROPERTY_SUBSCRIPTION_ID;
        w = packet_varint_put(w, d->ids[i]);
    }
    return bytes_put(w, p->properties);
}

/* Writes the packet; returns where the packet id stands. */
INLINED uint32_t encode(uint8_t *out, const struct session *s,
                        const struct publication *p, const struct delivery *d,
                        const struct layout *l)
{
    out[0] = (uint8_t)(PACKET_PUBLISH << 4 | (d->dup ? 8 : 0) | d->qos << 1 |
                       (d->retain ? 1 : 0));
    uint8_t *w = packet_varint_put(out + 1, l->remaining);
    w = bytes_put_u16(w, (uint16_t)l->topic.len);
    w = bytes_put(w, l->topic);
    uint32_t id_at = (uint32_t)(w - out);
    if (d->qos > 0) {
        w = bytes_put_u16(w, d->id);
    }
    if (s->version == MQTT_5_0) {
        w = put_properties(w, p, d, l);
    }
    w = bytes_put(w, p->payload);
    assert(w == out + l->size);
    return id_at;
}

static bool too_large(struct session *s)
{
    session_extra(s)->dropped_too_large++;
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_TOO_LARGE, 1);
    discard_note(COUNTER_DELIVERY_DROPPED_TOO_LARGE, session_client_id(s), 1);
    return false;
}

INLINED bool written(struct session *s, const struct publication *p,
                     const struct delivery *d, uint32_t size)
{
    outbox_mark_delivery(s->out);
    s->sent_messages++;
    s->sent_bytes += size;
    struct host_state *st = host_state(s->host);
    st->sent[d->qos]++;
    st->payload_sent += p->payload.len;
    return true;
}

/* The payload is referenced, or the rest does not fit into one buffer. */
static __attribute__((noinline)) bool
write_large(struct session *s, struct publication *p, const struct delivery *d,
            struct bytes topic, uint16_t alias)
{
    struct message_delivery md = {.version = s->version,
                                  .qos = d->qos,
                                  .dup = d->dup,
                                  .retain = d->retain,
                                  .id = d->id,
                                  .subscription_ids = d->ids,
                                  .subscription_id_count = d->id_count,
                                  .now_ms = p->now_ms,
                                  .named = true,
                                  .topic = topic,
                                  .alias = alias};
    outbox_publish(s->out, publication_message(p), &md);
    return written(s, p, d, layout_of(s, p, d, topic, alias).size);
}

/* What every receiver of a kind gets alike is encoded once: into the first
 * one's outbox, from where the others copy it. It stays there until that
 * outbox grows or is written, which no other receiver of this publication
 * causes. */
static __attribute__((noinline)) bool write_first(struct session *s,
                                                  struct publication *p,
                                                  const struct delivery *d,
                                                  unsigned key)
{
    struct layout l = layout_of(s, p, d, p->topic, 0);
    if (l.size > s->packet_max) {
        return too_large(s);
    }
    if (l.size > OUTBOX_RESERVE_MAX) {
        return write_large(s, p, d, l.topic, l.alias);
    }
    uint8_t *out = outbox_reserve(s->out, l.size);
    struct publication_encoded *e = &p->encoded[key];
    e->id_at = encode(out, s, p, d, &l);
    e->p = out;
    e->len = l.size;
    p->encoded_bits |= (uint16_t)(1u << key);
    outbox_commit(s->out, l.size);
    return written(s, p, d, l.size);
}

static __attribute__((noinline)) bool
write_copy(struct session *s, const struct publication *p,
           const struct publication_encoded *e, const struct delivery *d)
{
    if (e->len > s->packet_max) {
        return too_large(s); /* [MQTT-3.1.2-25] */
    }
    uint8_t *out = outbox_reserve(s->out, e->len);
    memcpy(out, e->p, e->len);
    if (d->qos > 0) {
        bytes_put_u16(out + e->id_at, d->id);
    }
    outbox_commit(s->out, e->len);
    return written(s, p, d, e->len);
}

static bool write_one(struct session *s, struct publication *p,
                      const struct delivery *d, const struct layout *l)
{
    if (l->size > s->packet_max) {
        return too_large(s); /* [MQTT-3.1.2-25] */
    }
    if (p->payload.len > OUTBOX_COPY_MAX || l->size > OUTBOX_RESERVE_MAX) {
        return write_large(s, p, d, l->topic, l->alias);
    }
    uint8_t *out = outbox_reserve(s->out, l->size);
    encode(out, s, p, d, l);
    outbox_commit(s->out, l->size);
    return written(s, p, d, l->size);
}

/* ---- with names of its own: without the mount point, by alias */

static struct alias_use find_alias(struct session *s, struct bytes topic,
                                   uint32_t hash)
{
    struct session_extra *x = s->extra;
    if (x->alias_out_max == 0) {
        return (struct alias_use){0};
    }
    if (x->aliases == NULL) {
        x->aliases = alias_out_create(x->alias_out_max);
    }
    return alias_out_find(x->aliases, topic, hash);
}

static bool write_own(struct session *s, struct publication *p,
                      const struct delivery *d)
{
    struct bytes topic = p->topic;
    bool seen = mount_strip(s, &topic);
    assert(seen); /* rights_may_have() */
    (void)seen;
    uint32_t hash = publication_hash(p);
    struct alias_use use = find_alias(s, topic, hash);
    struct bytes sent = use.known ? (struct bytes){0} : topic;
    struct layout l = layout_of(s, p, d, sent, use.alias);
    if (use.alias != 0 && !use.known && l.size > s->packet_max) {
        use.alias = 0; /* the alias is what does not fit */
        l = layout_of(s, p, d, topic, 0);
    }
    if (!write_one(s, p, d, &l)) {
        return false;
    }
    if (use.alias != 0 && !use.known) {
        alias_out_set(s->extra->aliases, topic, hash, use.alias);
    }
    return true;
}

static __attribute__((noinline)) bool
write_other(struct session *s, struct publication *p, const struct delivery *d)
{
    if (s->form == FORM_OWN) {
        return write_own(s, p, d);
    }
    struct layout l = layout_of(s, p, d, p->topic, 0);
    return write_one(s, p, d, &l);
}

bool delivery_write(struct session *s, struct publication *p,
                    const struct delivery *d)
{
    unsigned form = s->form;
    bool alike = p->payload.len <= OUTBOX_COPY_MAX && !d->dup &&
                 (form == FORM_V3 || (form == FORM_V5 && d->id_count == 0));
    if (!alike) {
        return write_other(s, p, d);
    }
    unsigned key = form + (unsigned)d->qos * 2 + (d->retain ? 1u : 0u);
    return ((unsigned)p->encoded_bits >> key & 1u) != 0
               ? write_copy(s, p, &p->encoded[key], d)
               : write_first(s, p, d, key);
}

/* ---- QoS 0 */

static __attribute__((noinline)) void give_qos0_behind(struct session *s,
                                                       struct publication *p,
                                                       const struct delivery *d)
{
    if (overflow_drops_qos0(s)) {
        return;
    }
    if (s->in_order) {
        window_queue_qos0(s, p, d, NULL);
    } else {
        delivery_write(s, p, d);
    }
}

void delivery_qos0(struct session *s, struct publication *p,
                   const struct delivery *d)
{
    if (s->out->bytes > OUTBOX_PRESSURE_BYTES || s->in_order) {
        give_qos0_behind(s, p, d);
    } else {
        delivery_write(s, p, d);
    }
}

/* ---- fan-out */

static inline uint8_t lower(uint8_t a, uint8_t b)
{
    return a < b ? a : b;
}

/* What still comes past the log for a subscription that was raised is of a
 * publisher who knew it at QoS 0 [MQTT-3.8.4-4]. */
static inline uint8_t qos_for(const struct publication *p,
                              const struct router_receiver *r)
{
    return r->raised && !p->logged ? 0 : lower(p->qos, r->qos);
}

/* [MQTT-3.8.3-3] */
static inline bool is_own(const struct publication *p,
                          const struct router_receiver *r)
{
    const struct session *s = session_of(r);
    return r->no_local && p->origin != 0 && s->id == p->origin;
}

/* Is this receiver none for the publication? */
static inline bool passed_over(const struct publication *p,
                               const struct router_receiver *r, uint8_t qos)
{
    const struct session *s = session_of(r);
    /* Durable ones of QoS >= 1 are served by the machine. */
    return (r->durable && qos > 0) || s->state != SESSION_CONNECTED ||
           is_own(p, r);
}

/* The same asked for the usual case: true is sure, false is not. */
static inline bool takes_as_is(const struct publication *p,
                               const struct router_receiver *r, uint8_t qos)
{
    const struct session *s = session_of(r);
    return !(r->durable && qos > 0) && s->plain && !is_own(p, r);
}

static void count_passed_over(const struct publication *p,
                              const struct router_receiver *r)
{
    if (is_own(p, r)) {
        counter_add(COUNTER_DELIVERY_DROPPED_NO_LOCAL, 1);
    }
}

INLINED void give_now(struct session *s, struct publication *p,
                      struct delivery *d)
{
    if (d->qos == 0) {
        delivery_qos0(s, p, d);
    } else {
        window_give_plain(s, p, d);
        if (PLANTED(give_twice)) {
            window_give(s, p, d, NULL);
        }
    }
}

void delivery_give(struct session *s, struct publication *p, struct delivery *d,
                   bool settled)
{
    if (!s->replaying || !replay_holds(s, p, d, settled)) {
        give_now(s, p, d);
    }
}

/* This node may apply a retained message after its publisher has got the PUBACK
 * from another. So until this node has applied the subscription, the message
 * may be the older of the two. */
INLINED bool may_precede(const struct publication *p,
                         const struct router_receiver *r)
{
    return p->retain && !r->settled && !r->applied && p->logged &&
           r->retain_handling != 2 && p->origin != session_of(r)->id;
}

INLINED bool sets_retain(const struct publication *p,
                         const struct router_receiver *r)
{
    return p->retain && (r->retain_as_published ||
                         (may_precede(p, r) && p->payload.len > 0));
}

static __attribute__((noinline)) bool is_held(struct publication *p,
                                              const struct router_receiver *r,
                                              const struct delivery *d)
{
    return may_precede(p, r) ? replay_holds_candidate(session_of(r), p, d, r)
                             : replay_holds(session_of(r), p, d, r->settled);
}

INLINED void give(struct publication *p, const struct router_receiver *r,
                  struct delivery *d)
{
    struct session *s = session_of(r);
    if (!s->replaying || !is_held(p, r, d)) {
        give_now(s, p, d);
    }
}

INLINED struct delivery delivery_of(const struct publication *p,
                                    const struct router_receiver *r,
                                    uint8_t qos)
{
    return (struct delivery){
        .ids = &r->subscription_id,
        .id_count = r->subscription_id != 0,
        .qos = qos,
        .retain = sets_retain(p, r),
    };
}

/* Has it the right to this message? Counted if not. */
static bool may_have(struct session *s, struct publication *p,
                     const struct delivery *d)
{
    if (rights_may_have(s, p, d->qos, d->retain)) {
        return true;
    }
    rights_count_denied();
    return false;
}

static void give_carefully(struct publication *p,
                           const struct router_receiver *r, uint8_t qos)
{
    if (passed_over(p, r, qos)) {
        count_passed_over(p, r);
        return;
    }
    struct delivery d = delivery_of(p, r, qos);
    if (may_have(session_of(r), p, &d)) {
        give(p, r, &d);
    }
}

INLINED void give_receiver(struct publication *p,
                           const struct router_receiver *r)
{
    uint8_t qos = lower(p->qos, r->qos);
    if (!takes_as_is(p, r, qos)) {
        give_carefully(p, r, qos_for(p, r));
        return;
    }
    struct delivery d = delivery_of(p, r, qos);
    give(p, r, &d);
}

/* One filter: no session stands in it twice. This and fanout_merged() are out
 * of line, so that a single receiver does not pay for their stack frames. */
static __attribute__((noinline)) void fanout_one(struct publication *p,
                                                 const struct router_entry *e)
{
    const struct router_receiver *v = router_receivers(e);
    uint32_t n = e->receiver_count;
    for (uint32_t i = 0; i < n; i++) {
        if (i + 8 < n) {
            __builtin_prefetch(session_of(&v[i + 8]));
        }
        if (i + 4 < n) {
            __builtin_prefetch(session_of(&v[i + 4])->out);
        }
        give_receiver(p, &v[i]);
    }
}

/* A session that is in several of the filters. */
struct fanout_target {
    struct session *session;
    uint32_t id_count, id_at; /* in host_state.ids */
    uint8_t qos;
    bool retain;
    bool settled; /* one of its subscriptions */
    bool served;  /* by the machine */
};

static struct fanout_target *target_of(const struct host_state *st,
                                       const struct session *s)
{
    bool marked = s->mark == st->mark && s->mark_at < st->target_count &&
                  st->targets[s->mark_at].session == s;
    return marked ? &st->targets[s->mark_at] : NULL;
}

static struct fanout_target *target_for(struct host_state *st,
                                        struct session *s)
{
    struct fanout_target *known = target_of(st, s);
    if (known != NULL) {
        return known;
    }
    st->targets = mem_grow(st->targets, &st->target_cap, st->target_count + 1,
                           sizeof(*st->targets));
    s->mark = st->mark;
    s->mark_at = (uint32_t)st->target_count;
    struct fanout_target *t = &st->targets[st->target_count++];
    *t = (struct fanout_target){.session = s};
    return t;
}

/* [MQTT-3.3.4-2] [MQTT-3.3.4-3]: one copy at the highest QoS, with all
 * subscription ids. Ids are gathered in a second pass, where it is known that
 * there are some. Where one of a session's subscriptions is served by the
 * machine, all are: its copy names them all. But while publishers learn of that
 * one some messages go past the machine, and are for the others. */
static void merge(struct host_state *st, const struct publication *p,
                  const struct router_match *match)
{
    for (size_t i = 0; i < match->count; i++) {
        const struct router_entry *e = match->entries[i];
        const struct router_receiver *v = router_receivers(e);
        for (uint32_t k = 0; k < e->receiver_count; k++) {
            const struct router_receiver *r = &v[k];
            uint8_t qos = qos_for(p, r);
            if (may_precede(p, r)) {
                continue; /* see give_candidates() */
            }
            if (passed_over(p, r, qos)) {
                count_passed_over(p, r);
                if (p->logged && r->durable && r->settled && qos > 0 &&
                    !is_own(p, r)) {
                    target_for(st, session_of(r))->served = true;
                }
                continue;
            }
            struct fanout_target *t = target_for(st, session_of(r));
            t->qos = qos > t->qos ? qos : t->qos;
            t->settled |= r->settled;
            t->retain |= sets_retain(p, r);
            t->id_count += r->subscription_id != 0;
        }
    }
}

static void merge_ids(struct host_state *st, const struct publication *p,
                      const struct router_match *match)
{
    size_t total = 0;
    for (size_t i = 0; i < st->target_count; i++) {
        st->targets[i].id_at = (uint32_t)total;
        total += st->targets[i].id_count;
        st->targets[i].id_count = 0;
    }
    if (total == 0) {
        return;
    }
    st->ids = mem_grow(st->ids, &st->id_cap, total, sizeof(*st->ids));
    for (size_t i = 0; i < match->count; i++) {
        const struct router_entry *e = match->entries[i];
        const struct router_receiver *v = router_receivers(e);
        for (uint32_t k = 0; k < e->receiver_count; k++) {
            const struct router_receiver *r = &v[k];
            if (r->subscription_id == 0 || may_precede(p, r) ||
                passed_over(p, r, qos_for(p, r))) {
                continue;
            }
            struct fanout_target *t = target_of(st, session_of(r));
            st->ids[t->id_at + t->id_count++] = r->subscription_id;
        }
    }
}

/* A retained message that may precede a subscription is that subscription's
 * retained value. So it gets a copy of its own, as from a replay. */
static void give_candidates(struct publication *p,
                            const struct router_match *match)
{
    for (size_t i = 0; i < match->count; i++) {
        const struct router_entry *e = match->entries[i];
        const struct router_receiver *v = router_receivers(e);
        for (uint32_t k = 0; k < e->receiver_count; k++) {
            if (may_precede(p, &v[k])) {
                give_carefully(p, &v[k], qos_for(p, &v[k]));
            }
        }
    }
}

static __attribute__((noinline)) void
fanout_merged(struct session_host *h, struct publication *p,
              const struct router_match *match)
{
    struct host_state *st = host_state(h);
    st->mark++;
    st->target_count = 0;
    merge(st, p, match);
    merge_ids(st, p, match);
    for (size_t i = 0; i < st->target_count; i++) {
        const struct fanout_target *t = &st->targets[i];
        if (t->served) {
            continue;
        }
        struct delivery d = {
            .ids = t->id_count > 0 ? st->ids + t->id_at : NULL,
            .id_count = t->id_count,
            .qos = t->qos,
            .retain = t->retain,
        };
        if (may_have(t->session, p, &d)) {
            if (!t->session->replaying ||
                !replay_holds(t->session, p, &d, t->settled)) {
                give_now(t->session, p, &d);
            }
        }
    }
    if (p->retain) {
        give_candidates(p, match);
    }
}

void delivery_fanout(struct session_host *h, struct publication *p,
                     const struct router_match *match)
{
    bool is_single = match->only != NULL && match->only->receiver_count == 1;
    host_state(h)->one_subscriber = is_single;
    if (is_single) {
        give_receiver(p, router_receivers(match->only));
    } else if (match->only != NULL) {
        fanout_one(p, match->only);
    } else if (match->receivers) {
        fanout_merged(h, p, match);
    }
}

void host_give_all(struct session_host *h, struct message *m, bool logged)
{
    if (delivery_expired(h, m)) {
        return;
    }
    const struct router_match *match =
        logged ? router_rematch(h->router, message_topic(m))
               : router_match(h->router, message_topic(m));
    struct publication p;
    publication_of(&p, h, m);
    p.logged = logged;
    delivery_fanout(h, &p, match);
}
