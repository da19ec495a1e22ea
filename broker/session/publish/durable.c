#include "broker/session/publish/durable.h"

#include "base/counter.h"
#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/topic.h"
#include "broker/session/containers/pending.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/session_state.h"
#include "broker/session/delayed.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/batch.h"
#include "broker/session/publish/misaddressed.h"
#include "broker/session/publish/order.h"
#include "broker/session/publish/publishing.h"
#include "broker/session/publish/step_request.h"
#include "broker/state/ground/command.h"

static struct command publish_command(const struct publishing *w)
{
    const struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    bool delayed = w->topic.kind == TOPIC_DELAYED;
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish =
            {
                .session = s->id,
                .conn = s->conn,
                .packet_id = s->durable && p->qos == 2 ? p->id : 0,
                .delayed = delayed,
                .expiry_s =
                    property_has(&p->properties, PROPERTY_MESSAGE_EXPIRY)
                        ? p->properties.message_expiry
                        : UINT32_MAX,
                .message = {.topic = w->topic.topic,
                            .properties = forwarded_properties(w),
                            .payload = p->payload,
                            .qos = p->qos,
                            .retain = p->retain,
                            .origin = s->id},
            },
    };
    if (delayed) {
        delayed_describe(s, &w->topic, &c.publish);
    } else if (p->retain) {
        c.publish.retainer = holder_login(false, session_username(s));
    }
    if (w->address_error != NULL) {
        c.publish.address = misaddressed_excerpt(w->address);
        c.publish.address_error = bytes_str(w->address_error);
    }
    return c;
}

static void describe_mount(const struct session *s, struct command_publish *p)
{
    size_t len = mount_of(s).len;
    p->naming.has_mount = true;
    /* A plugin may have changed the topic. */
    p->naming.mount_len = (uint16_t)(len <= p->message.topic.len ? len : 0);
}

static bool is_put_off(const struct publishing *w)
{
    return w->topic.kind == TOPIC_DELAYED && w->address_error == NULL &&
           !schedule_cancels(&w->topic, w->packet.payload);
}

/* Does a group go by who publishes? The log need not know the session. */
static bool is_by_client(const struct router_match *match)
{
    for (size_t i = 0; match->groups && i < match->count; i++) {
        const struct router_group *g = match->entries[i]->groups;
        for (; g != NULL; g = g->next) {
            if (g->strategy == SHARE_HASH_CLIENTID) {
                return true;
            }
        }
    }
    return false;
}

/* Only as a planted bug: before anything is committed. */
static bool is_answered_early(const struct publishing *w)
{
    const struct packet_publish *p = &w->packet;
    if (!PLANTED(answer_before_commit) || p->qos != 1) {
        return false;
    }
    acks_ready(w->session, PACKET_PUBACK, p->id, REASON_SUCCESS);
    return true;
}

int publish_log(struct publishing *w, const struct router_match *match,
                bool is_detour)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    /* A deferred packet was read with a lease, and has only been delayed. */
    bool was_admitted = s->deferring && w->publisher->deferred->draining &&
                        !s->stayed;
    int taken = p->qos == 0 && !was_admitted ? admit_promise(s) : TAKEN;
    if (taken != TAKEN) {
        return taken;
    }
    if (!order_log_has_room(s)) {
        return hold_session(s, HOLD_LOG, TAKEN_NOT);
    }
    if (is_pending(w, PENDING_MESH) ||
        w->publisher->fanout_bytes >= BATCH_FANOUT_BYTES_MAX) {
        return hold_session(s, HOLD_ORDER, TAKEN_NOT);
    }
    count_received(w);
    counter_add(COUNTER_MESSAGES_PERSISTED, 1);
    counter_add(COUNTER_MESSAGES_DELAYED, is_put_off(w) ? 1 : 0);
    counter_add(COUNTER_MESSAGES_RETAINED,
                p->retain && p->payload.len > 0 ? 1 : 0);
    begin_qos2(w);
    struct command c = publish_command(w);
    if (is_by_client(match)) {
        c.publish.client_id = session_client_id(s);
    }
    uint8_t publisher[MESSAGE_PUBLISHER_MAX];
    if (match->sink && !c.publish.delayed) {
        c.publish.message.publisher = message_publisher_encode(
            publisher, session_client_id(s), session_username(s));
    }
    if (w->is_step) {
        step_request_describe(w, match, &c);
    }
    if (c.publish.delayed_id.len > 0 || c.publish.step.cancel.len > 0) {
        describe_mount(s, &c.publish);
    }
    c.publish.wanted = s->host->alone && command_needs_subscriber(&c.publish) &&
                       s->host->level >= UNDELIVERED_LEVEL &&
                       has_subscriber(s->host, match);
    if (s->own_bridge && s->host->level >= BRIDGE_INCOMING_LEVEL &&
        !c.publish.delayed && !w->is_step && !is_detour) {
        c.publish.bridged = true;
        c.publish.client_id = session_client_id(s);
        c.publish.wanted = has_subscriber(s->host, match);
    }
    struct exchange_waiter waiter = {
        .conn = s->conn, .order = (uint8_t)order_note_logged(w, is_detour)};
    if (p->qos == 0 || is_answered_early(w)) {
        pending_add(&w->publisher->pending, topic_hash(w), PENDING_LOG);
        waiter.kind = BATCH_UNANSWERED;
        waiter.slot = topic_hash(w);
    } else {
        waiter.kind = BATCH_PUBLISH;
        waiter.slot = acks_reserve(s, ack_type(p->qos), p->id, topic_hash(w),
                                   PENDING_LOG, 1);
    }
    batch_add_for(s->host, &c, waiter);
    return TAKEN;
}
