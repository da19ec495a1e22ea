/* Wills: a message kept with the session, published when its time comes. */
#include "broker/state/routing/will.h"

#include "base/counter.h"
#include "base/planted.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/rights.h"
#include "broker/state/routing/route.h"
#include "broker/state/stalls/observer.h"

void will_set(struct machine *m, struct session *s,
              const struct command_will *w, uint64_t id)
{
    will_drop(m, s);
    if (!w->present || !topic_name_valid(w->topic)) {
        return;
    }
    const struct message_parts parts = {
        .topic = w->topic,
        .properties = w->properties,
        .payload = w->payload,
        .qos = w->qos,
        .retain = w->retain,
        .origin = s->row.key,
        .published_ms = m->at.stamp_ms,
    };
    session_touch(m, s);
    struct message *msg = message_create(&parts);
    s->will = body_add(m->bodies, id, msg);
    machine_recharge(m, s);
    message_unref(msg);
    s->will_delay_s = PLANTED(will_at_once) ? 0 : w->delay_s;
    s->will_expiry_s = w->expiry_s;
}

void will_drop(struct machine *m, struct session *s)
{
    if (s->will == NULL) {
        return;
    }
    session_touch(m, s);
    body_unref(m->bodies, s->will);
    s->will = NULL;
    machine_recharge(m, s);
    if (s->durable != NULL) {
        s->durable->will_due_ms = 0;
    }
}

/* Consumes the reference. One that is not allowed is dropped. */
static void machine_will_publish(struct machine *m, struct body *will,
                                 uint32_t expiry_s, struct bytes client_id,
                                 struct bytes username)
{
    const struct message_parts parts = message_parts_of(will->message);
    const struct observed_message observed = {
        .parts = &parts, .client_id = client_id, .username = username};
    if (machine_right_of(m, will->row.key) != RIGHT_ALLOWED ||
        PLANTED(forget_will) || !observer_begin_message(m, &observed)) {
        machine_dropped(m, COUNTER_DELIVERY_DROPPED_DENIED, 1);
        body_unref(m->bodies, will);
        return;
    }
    /* Its expiry begins with its publication. */
    struct message *msg = machine_restamp(m, will->message, expiry_s);
    body_unref(m->bodies, will);
    machine_counted(m, COUNTER_WILL_PUBLISHED);
    (void)machine_route(
        m, msg, machine_new_id(m),
        (struct route_context){.publisher = client_id,
                               .adds_publisher = true,
                               .username = username,
                               .login = holder_login(false, username)});
    message_unref(msg);
    observer_end_message(m);
}

void will_fire(struct machine *m, struct session *s)
{
    struct body *will = s->will;
    if (will == NULL) {
        return;
    }
    session_touch(m, s);
    s->will = NULL;
    machine_recharge(m, s);
    if (s->durable != NULL) {
        s->durable->will_due_ms = 0;
    }
    machine_will_publish(m, will, s->will_expiry_s,
                         session_text(s, SESSION_CLIENT_ID),
                         session_text(s, SESSION_USERNAME));
}

void session_unregister(struct machine *m, struct session *s)
{
    session_touch(m, s);
    struct body *will = s->will;
    uint32_t will_expiry = s->will_expiry_s;
    s->will = NULL;
    struct buf client_id = {0};
    struct buf username = {0};
    if (will != NULL) {
        struct bytes text = session_text(s, SESSION_CLIENT_ID);
        buf_add(&client_id, text.p, text.len);
        text = session_text(s, SESSION_USERNAME);
        buf_add(&username, text.p, text.len);
    }
    session_remove(m, s);
    if (will != NULL) {
        machine_will_publish(m, will, will_expiry, buf_bytes(&client_id),
                             buf_bytes(&username));
        buf_close(&username);
        buf_close(&client_id);
    }
}
