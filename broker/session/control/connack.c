#include "broker/session/control/connack.h"

#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/job_request.h"
#include "broker/session/control/apart.h"
#include "broker/session/control/connect.h"
#include "broker/session/control/revocation.h"
#include "broker/session/control/subscribe.h"
#include "broker/session/control/system_internal.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

/* ---- what the client is told */

/* Where the server differs from what the client asked or the standard's
 * defaults say. */
static void put_limits(const struct session *s, struct buf *out)
{
    const struct session_limits *l = &s->host->limits;
    const struct connecting *c = s->connecting;
    if (s->expiry_s != c->expiry_asked) {
        property_put_u32(out, PROPERTY_SESSION_EXPIRY, s->expiry_s);
    }
    if (s->receive_max != UINT16_MAX) {
        property_put_u16(out, PROPERTY_RECEIVE_MAXIMUM, s->receive_max);
    }
    if (s->qos_max < 2) {
        property_put_u8(out, PROPERTY_MAXIMUM_QOS, s->qos_max);
    }
    if (!s->retain_available) {
        property_put_u8(out, PROPERTY_RETAIN_AVAILABLE, 0);
    }
    if (l->packet_size_max < PACKET_REMAINING_MAX) {
        property_put_u32(out, PROPERTY_MAXIMUM_PACKET_SIZE, l->packet_size_max);
    }
    if (c->id_assigned) {
        property_put_bytes(out, PROPERTY_ASSIGNED_CLIENT_ID,
                           session_client_id(s));
    }
    if (s->alias_max > 0) {
        property_put_u16(out, PROPERTY_TOPIC_ALIAS_MAXIMUM, s->alias_max);
    }
    if (c->keep_alive_set) {
        property_put_u16(out, PROPERTY_SERVER_KEEP_ALIVE, s->keep_alive);
    }
}

/* [MQTT-4.12.0-5] */
static void put_authentication(const struct session *s, struct buf *out)
{
    const struct authentication *a = s->extra != NULL ? s->extra->auth : NULL;
    if (a == NULL) {
        return; /* [MQTT-4.12.0-6] */
    }
    property_put_bytes(out, PROPERTY_AUTHENTICATION_METHOD,
                       buf_bytes(&a->method));
    if (a->reply.len > 0) {
        property_put_bytes(out, PROPERTY_AUTHENTICATION_DATA,
                           buf_bytes(&a->reply));
    }
}

/* A topic below which only this client answers, if it asked
 * [MQTT-3.1.2-28]. */
static void put_response_info(const struct session *s, struct buf *out)
{
    const char *prefix = s->host->limits.response_information;
    if (!s->connecting->wants_response_info || prefix == NULL ||
        prefix[0] == '\0') {
        return;
    }
    struct bytes id = session_client_id(s);
    struct buf text = {0};
    buf_add_str(&text, prefix);
    buf_add(&text, id.p, id.len);
    buf_add_u8(&text, '/');
    if (text.len <= UINT16_MAX) {
        property_put_bytes(out, PROPERTY_RESPONSE_INFO, buf_bytes(&text));
    }
    buf_close(&text);
}

/* False when it is more than the client takes: it cannot be served. */
static bool send_connack(struct session *s, bool present)
{
    struct host_state *st = host_state(s->host);
    struct buf *list = &st->properties;
    buf_clear(list);
    if (s->version == MQTT_5_0) {
        put_limits(s, list);
        put_authentication(s, list);
    }
    size_t needed = list->len;
    if (s->version == MQTT_5_0) {
        put_response_info(s, list);
    }
    if (s->connecting->wants_job_requests) {
        property_put_pair(list, bytes_str(JOB_REQUESTS_PROPERTY),
                          bytes_str("true"));
        if (mount_of(s).len > 0) {
            property_put_pair(list, bytes_str(JOB_MOUNT_PROPERTY), mount_of(s));
        }
        if (s->stayed && !host_may_commit(s->host)) {
            property_put_pair(list, bytes_str(JOB_QUORUM_PROPERTY),
                              bytes_str("false"));
        }
    }
    struct packet_connack p = {.session_present = present,
                               .properties = buf_bytes(list)};
    buf_clear(&st->scratch);
    packet_connack_encode(&st->scratch, s->version, &p);
    if (st->scratch.len > s->packet_max && needed < list->len) {
        p.properties.len = needed;
        buf_clear(&st->scratch);
        packet_connack_encode(&st->scratch, s->version, &p);
    }
    if (!session_send(s, buf_bytes(&st->scratch))) {
        return false;
    }
    counter_add(COUNTER_PACKETS_CONNACK_SENT, 1);
    return true;
}

/* ---- the registry's answer */

static void log_connected(const struct session *s, bool present)
{
    struct bytes id = session_client_id(s);
    struct bytes name = session_username(s);
    char address[AUDIT_ADDRESS_SIZE];
    log_notice("client",
               "connected client=\"%s\" user=\"%s\" address=%s "
               "listener=%s version=%u keepalive=%u session=%s",
               LOG_TEXT(id.p, id.len), LOG_TEXT(name.p, name.len),
               audit_address(s, address), s->listener_name, s->version,
               s->keep_alive, present ? "resumed" : "new");
}

static void count_opened(const struct session *s, bool present)
{
    const struct session_access *a = &s->host->access;
    if (s->host->limits.log_connections) {
        log_connected(s, present);
    }
    counter_add(COUNTER_CLIENT_CONNECTED, 1);
    counter_add(present ? COUNTER_SESSION_RESUMED : COUNTER_SESSION_CREATED, 1);
    if (a->event != NULL) {
        struct session_identity who = session_who(s);
        a->event(a->ctx, &who, SESSION_EVENT_CONNECTED, REASON_SUCCESS);
    }
}

/* A client that is not let in has no will. But it may have been here before,
 * and then this OPEN took the place of its earlier will [MQTT-3.1.3-9]: what it
 * says of itself now, that it is gone, is true all the same. */
void connect_opened(struct session_host *h, struct exchange_opened *o)
{
    struct session *s = session_by_conn(h, o->conn);
    bool discard_will = !o->present;
    host_state(h)->opened = o->index;
    if (s != NULL && s->state == SESSION_CONNECTED) {
        apart_opened(s, o);
        return;
    }
    if (s != NULL && s->state == SESSION_OPENING) {
        revocation_opened(s, o);
    }
    if (s == NULL || s->state != SESSION_OPENING) {
        /* Gone meanwhile: the registry learns it now by the session's id. */
        if (s == NULL) {
            struct command_closed c = {.session = o->session,
                                       .conn = o->conn,
                                       .discard_will = discard_will,
                                       .lost = true,
                                       .unsent_from = 1};
            connect_post_closed(h, &c);
        } else {
            s->id = o->session;
            s->discard_will |= discard_will;
        }
        return;
    }
    s->id = o->session;
    s->durable = o->durable;
    s->expiry_s = o->expiry_s;
    s->opened = true;
    s->apart = o->guest;
    s->stayed = o->guest;
    s->unregistered = o->guest;
    s->unnamed_guest &= o->guest;
    count_opened(s, o->present);
    if (!send_connack(s, o->present)) {
        s->discard_will = discard_will;
        session_end(s, REASON_PACKET_TOO_LARGE); /* [MQTT-3.1.2-24] */
        return;
    }
    s->state = SESSION_CONNECTED;
    rights_learn(s);
    connect_free(s);
    if (s->extra != NULL && s->extra->auth != NULL) {
        buf_close(&s->extra->auth->reply);
    }
    if (o->count > 0) {
        subscribe_resume(s, o);
    }
    system_connected(s);
    if (hooked(s, SESSION_HOOK_WELCOME)) {
        hooks_welcome(s);
    }
    revocation_resumed(s);
    if (s->state != SESSION_CONNECTED) {
        return;
    }
    if (s->apart && !host_state(h)->apart.told) {
        connect_open_again(s); /* the node was back before this came */
    } else {
        hold_release(s);
    }
}
