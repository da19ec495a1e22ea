#include "broker/session/publish/queued.h"

#include "base/mem.h"
#include "broker/session/core/hooks.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/acks.h"

#include <assert.h>
#include <string.h>

/* What only a step, a delayed message, one under a mount point or one for the
 * `published` hook needs. */
struct queued_address {
    struct topic_publish topic;
    struct step step;
    struct bytes packet_topic, packet_properties, address, compiled_cron;
    const char *address_error;
    uint8_t refusal;
    bool is_step;
};

#define ADDRESS_VIEWS 11U

static void list_views(struct queued_address *a,
                       struct bytes *views[ADDRESS_VIEWS])
{
    struct bytes *all[ADDRESS_VIEWS] = {
        &a->topic.id,    &a->topic.cron,    &a->topic.timezone,
        &a->step.key,    &a->step.cancel,   &a->packet_topic,
        &a->address,     &a->compiled_cron, &a->packet_properties,
        &a->step.result, &a->step.set.name};
    memcpy((void *)views, (const void *)all, sizeof(all));
}

/* Only the members that apply to a message are initialized in `w`. */
static struct queued_address address_of(const struct publishing *w)
{
    struct queued_address a = {.topic.kind = w->topic.kind,
                               .packet_topic = w->packet.topic,
                               .address_error = w->address_error,
                               .refusal = w->refusal,
                               .is_step = w->is_step};
    if (w->topic.kind == TOPIC_DELAYED) {
        a.topic = w->topic;
    }
    if (a.topic.cron.len > 0) {
        a.compiled_cron = buf_bytes(&host_state(w->session->host)->cron);
    }
    if (hooked(w->session, SESSION_HOOK_PUBLISHED)) {
        a.packet_properties = w->packet.properties.raw;
    }
    if (w->is_step) {
        a.step = w->step;
    }
    if (w->is_step || w->address_error != NULL) {
        a.address = w->address;
    }
    return a;
}

static uint8_t *put(uint8_t *at, struct bytes *view)
{
    uint8_t *end = bytes_put(at, *view);
    view->p = at;
    return end;
}

/* Returns it with room for `rest` more bytes at *at. */
static struct queued *allocate(const struct publishing *w, size_t rest,
                               uint8_t **at)
{
    bool has_address = w->is_step || w->topic.kind != TOPIC_PLAIN ||
                       w->packet.topic.p != w->topic.topic.p ||
                       hooked(w->session, SESSION_HOOK_PUBLISHED);
    struct queued_address a;
    struct bytes *views[ADDRESS_VIEWS];
    size_t bytes = sizeof(struct queued) + rest;
    if (has_address) {
        a = address_of(w);
        list_views(&a, views);
        bytes += sizeof(a);
        for (size_t i = 0; i < ADDRESS_VIEWS; i++) {
            bytes += views[i]->len;
        }
    }
    assert(bytes <= UINT32_MAX);
    struct queued *m = mem_alloc(bytes);
    *m = (struct queued){.entry.bytes = (uint32_t)bytes,
                         .has_address = has_address};
    *at = m->data;
    if (has_address) {
        *at += sizeof(a);
        uint8_t *next = *at + rest;
        for (size_t i = 0; i < ADDRESS_VIEWS; i++) {
            next = put(next, views[i]);
        }
        memcpy(m->data, &a, sizeof(a));
    }
    return m;
}

struct queued *queued_add(struct publishing *w, bool is_job_request)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    struct bytes topic = w->topic.topic;
    struct bytes properties = forwarded_properties(w);
    uint8_t *at = NULL;
    struct queued *m =
        allocate(w, topic.len + properties.len + p->payload.len, &at);
    (void)bytes_put(bytes_put(bytes_put(at, topic), properties), p->payload);
    m->entry.kind = SEQUENCED_MESSAGE;
    m->entry.precedes_acks = p->qos > 0 || is_job_request;
    m->hash = topic_hash(w);
    m->topic_len = (uint16_t)topic.len;
    m->properties_len = (uint32_t)properties.len;
    m->payload_len = (uint32_t)p->payload.len;
    m->id = p->id;
    m->qos = p->qos;
    m->retain = p->retain;
    m->dup = p->dup;
    m->expires = property_has(&p->properties, PROPERTY_MESSAGE_EXPIRY);
    m->expiry_s = m->expires ? p->properties.message_expiry : 0;
    m->is_job_request = is_job_request;
    m->is_stored = p->retain || w->is_step || w->topic.kind == TOPIC_DELAYED;
    begin_qos2(w);
    if (p->qos > 0) {
        m->slot = acks_reserve(s, ack_type(p->qos), p->id, 0, PENDING_PATHS, 1);
    }
    pending_add(&w->publisher->pending, m->hash, PENDING_GATE);
    pending_set_name(&w->publisher->pending, m->hash, topic);
    sequencer_add(s, &m->entry);
    w->has_waited = true;
    return m;
}

void queued_move_to_line(struct session *s, struct queued *m, uint64_t after)
{
    m->after = after;
    pending_add(&s->publisher->pending, m->hash, PENDING_LINE);
    pending_done(&s->publisher->pending, m->hash, PENDING_GATE);
    sequencer_move_to_line(s->publisher->sequencer, &m->entry);
}

static void restore_address(struct publishing *w, const struct queued *m)
{
    struct queued_address a;
    memcpy(&a, m->data, sizeof(a));
    w->topic = a.topic;
    w->packet.topic = a.packet_topic;
    w->is_step = a.is_step;
    w->step = a.step;
    w->address = a.address;
    w->address_error = a.address_error;
    w->refusal = a.refusal;
    if (a.topic.cron.len > 0) {
        struct buf *cron = &host_state(w->session->host)->cron;
        buf_clear(cron);
        buf_add(cron, a.compiled_cron.p, a.compiled_cron.len);
    }
}

void queued_restore(struct publishing *w, struct session *s,
                    const struct queued *m)
{
    const uint8_t *at =
        m->data + (m->has_address ? sizeof(struct queued_address) : 0);
    struct bytes topic = bytes_of(at, m->topic_len);
    struct packet_publish *p = &w->packet;
    publishing_init(w, s);
    w->has_waited = true;
    w->slot = m->slot;
    w->hash = m->hash;
    w->topic.kind = TOPIC_PLAIN;
    p->topic = topic;
    if (m->has_address) {
        restore_address(w, m);
    }
    w->topic.topic = topic;
    p->qos = m->qos;
    p->retain = m->retain;
    p->dup = m->dup;
    p->id = m->id;
    p->properties.raw = bytes_of(at + m->topic_len, m->properties_len);
    p->properties.present = (uint64_t)m->expires << PROPERTY_MESSAGE_EXPIRY;
    p->properties.message_expiry = m->expiry_s;
    p->payload =
        bytes_of(p->properties.raw.p + m->properties_len, m->payload_len);
    w->same_topic =
        !m->has_address && bytes_equal(topic, buf_bytes(&w->publisher->topic));
    /* Another topic's look-up overwrites what is kept with the cached route. */
    w->publisher->routed &= w->same_topic;
}

void queued_report(struct session *s, const struct queued *m)
{
    if (!m->has_address || m->is_job_request ||
        !hooked(s, SESSION_HOOK_PUBLISHED)) {
        return;
    }
    struct queued_address a;
    memcpy(&a, m->data, sizeof(a));
    const uint8_t *payload =
        m->data + sizeof(a) + m->topic_len + m->properties_len;
    if (a.address_error == NULL) {
        hooks_published(s, &(struct packet_publish){
                               .qos = m->qos,
                               .retain = m->retain,
                               .topic = a.packet_topic,
                               .properties.raw = a.packet_properties,
                               .payload = bytes_of(payload, m->payload_len)});
    }
}

void queued_remove(struct session *s, struct queued *m)
{
    struct sequencer *q = s->publisher->sequencer;
    q->handled += m->entry.bytes - sizeof(*m);
    pending_done(&s->publisher->pending, m->hash,
                 m->entry.is_in_line ? PENDING_LINE : PENDING_GATE);
    sequencer_remove(q, &m->entry);
}
