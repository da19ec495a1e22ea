#include "broker/state/routing/retain.h"

#include "base/counter.h"
#include "base/saturating.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"

/* At a limit the message is routed all the same, but the publisher hears that
 * it is not kept. A topic that has one already may change it. */
static bool retained_full(const struct machine *m, const struct message *msg)
{
    const struct retained_item *old =
        retained_get(m->retained, message_topic(msg));
    const struct machine_limits *l = &m->limits;
    if (l->retained_max != 0 && old == NULL &&
        retained_count(m->retained) >= l->retained_max) {
        return true;
    }
    size_t gone = old == NULL ? 0 : message_size(old->body->message);
    return l->retained_bytes_max != 0 &&
           retained_bytes(m->retained) - gone + message_size(msg) >
               l->retained_bytes_max;
}

uint64_t machine_retained_size(const struct machine *m, struct bytes topic,
                               struct holder_id login)
{
    const struct retained_item *old = retained_get(m->retained, topic);
    bool is_own = old != NULL &&
                  (old->holder == NULL ||
                   holder_id_equal(holder_id_of(holder_tenant(old->holder)),
                                   m->quotas->tenant_of(m, login)));
    return is_own ? message_size(old->body->message) : 0;
}

bool machine_may_retain(const struct machine *m, const struct message *msg,
                        const struct route_context *context)
{
    return !retained_full(m, msg) &&
           (!quota_applies(m->quotas) || context->settles ||
            !quota_refuses_message(
                m->quotas, context->login, QUOTA_RETAINED, message_size(msg),
                machine_retained_size(m, message_topic(msg), context->login),
                NULL));
}

/* Unless max_retained_bytes is set, retained messages may take as much disk
 * space as all backlogs, and each tenant its share of that. A payment passes,
 * and so does a replacement that does not grow. */
static bool exceeds_share(const struct machine *m, const struct message *msg,
                          const struct route_context *context)
{
    uint64_t max = m->limits.retained_share_bytes;
    if (machine_level(m) < DISK_SHARES_LEVEL || max == 0 || context->settles) {
        return false;
    }
    uint64_t size = message_size(msg);
    uint64_t used = retained_bytes(m->retained) + size;
    max = saturating_sub(max, retained_count(m->retained) * LANE_RECORD_BYTES);
    if (used <= quota_percent(max, m->quotas->share)) {
        return false;
    }
    const struct retained_item *old =
        retained_get(m->retained, message_topic(msg));
    uint64_t replaced = old != NULL ? message_size(old->body->message) : 0;
    if (!quota_message_grows(size, replaced)) {
        return false;
    }
    struct quotas quotas = *m->quotas;
    quotas.max[QUOTA_RETAINED_BYTES] = max_u64(max, 1);
    return quota_refuses(&quotas, context->login, QUOTA_RETAINED_BYTES,
                         size - replaced, NULL) ||
           used - replaced > max;
}

static void report_refusal(struct machine *m)
{
    machine_discarded(m, bytes_str("retained messages"), COUNTER_DROPPED_QUOTA,
                      1);
}

bool retain_refuses(struct routing *r, const struct route_context *context)
{
    const struct message *msg = r->msg;
    if (!msg->retain || msg->payload_len == 0 ||
        (machine_may_retain(r->m, msg, context) &&
         !exceeds_share(r->m, msg, context))) {
        return false;
    }
    r->retained_full = retained_full(r->m, msg);
    if (context->completes_job) { /* its job waits, so nothing is lost */
        machine_dropped(r->m, COUNTER_DROPPED_QUOTA, 1);
    } else {
        report_refusal(r->m);
    }
    return true;
}

static void announce_replacement(const struct routing *r)
{
    const struct machine_options *opt = &r->m->opt;
    if (opt->events->retained_replaced != NULL) {
        opt->events->retained_replaced(opt->ctx, routing_plain(r));
    }
}

/* Returns the message to retain, which the caller releases. */
static struct message *value_of(const struct routing *r)
{
    struct message *msg = routing_plain(r);
    uint32_t expiry_s = retained_expiry_parse(
        property_find_pair(message_properties(msg), RETAINED_EXPIRY_PROPERTY));
    if (expiry_s == 0 || machine_level(r->m) < RETAINED_EXPIRY_LEVEL) {
        return message_ref(msg);
    }
    struct message_parts parts = message_parts_of(msg);
    uint64_t expires_ms = machine_expires(r->m, expiry_s);
    if (parts.expires_ms == 0 || expires_ms < parts.expires_ms) {
        parts.expires_ms = expires_ms;
    }
    return message_create(&parts);
}

bool retain_route(struct routing *r, const struct route_context *context)
{
    struct machine *m = r->m;
    if (!r->msg->retain || context->stored_ms != 0) {
        return true;
    }
    struct bytes topic = message_topic(r->msg);
    if (r->msg->payload_len == 0) {
        announce_replacement(r);
        (void)retained_clear(m->retained, topic); /* [MQTT-3.3.1-6] */
        return true;
    }
    /* No publisher could repeat a message such as a will. */
    if (!machine_may_retain(m, r->msg, context) ||
        (r->admission != BACKLOG_ACCEPTED &&
         exceeds_share(m, r->msg, context))) {
        report_refusal(m);
        return false;
    }
    announce_replacement(r);
    struct message *value = value_of(r);
    struct body *body = value != r->msg
                            ? body_add(m->bodies, machine_new_id(m), value)
                            : body_ref(routing_body(r));
    retained_set(m->retained, r->id, body, m->at.index, context->login);
    body_unref(m->bodies, body);
    message_unref(value);
    return true;
}

void machine_route_retain(struct machine *m, struct message *msg, uint64_t id,
                          const struct route_context *context)
{
    struct routing r = {
        .m = m, .msg = msg, .id = id, .admission = BACKLOG_ACCEPTED};
    (void)retain_route(&r, context);
    m->concerned |= msg->retain ? UINT64_MAX : 0;
    routing_close(&r);
}
