#include "broker/state/routing/presence.h"

#include "base/counter.h"
#include "base/text.h"
#include "base/utf8.h"
#include "broker/state/model/identities.h"
#include "broker/state/model/settings.h"
#include "broker/state/routing/deliver.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

/* ---- the payload */

/* At most PRESENCE_TEXT_MAX bytes, ending between two characters. */
static struct bytes shortened(struct bytes text)
{
    return utf8_truncate(text, PRESENCE_TEXT_MAX);
}

/* The inside of a JSON string. A byte that is not UTF-8 becomes U+FFFD. */
static void put_escaped(struct buf *out, struct bytes text)
{
    text_escape_json(out, shortened(text), TEXT_JSON_NUMERIC);
}

/* An empty text is null. */
static void put_text(struct buf *out, const char *name, struct bytes text)
{
    buf_printf(out, ",\"%s\":%s", name, text.len > 0 ? "\"" : "null");
    if (text.len > 0) {
        put_escaped(out, text);
        buf_add_u8(out, '"');
    }
}

static void put_peer(struct buf *out, const struct session *s)
{
    struct bytes address = session_text(s, SESSION_PEER);
    bool ipv6 = address.len > 0 && memchr(address.p, ':', address.len) != NULL;
    buf_printf(out, ",\"peername\":\"%s", ipv6 ? "[" : "");
    put_escaped(out, address);
    buf_printf(out, "%s:%u\"", ipv6 ? "]" : "", s->port);
}

static void put_node(struct buf *out, const struct machine *m, unsigned node)
{
    char text[sizeof PRESENCE_NODE_SETTING + 10];
    (void)snprintf(text, sizeof text, PRESENCE_NODE_SETTING "%u", node);
    struct bytes name = machine_setting(m, bytes_str(text));
    if (name.len == 0) { /* its node has not stored it yet */
        (void)snprintf(text, sizeof text, "node%u", node);
        name = bytes_str(text);
    }
    put_text(out, "node", name);
}

/* The fields of both events, without the closing brace. */
static void put_common(struct buf *out, const struct machine *m,
                       const struct session *s, const char *event)
{
    struct bytes client_id = session_text(s, SESSION_CLIENT_ID);
    struct bytes username = session_text(s, SESSION_USERNAME);
    buf_printf(out, "{\"event\":\"%s\"", event);
    put_text(out, "clientid", client_id);
    put_text(out, "username", username);
    if (client_id.len > PRESENCE_TEXT_MAX || username.len > PRESENCE_TEXT_MAX) {
        buf_add_str(out, ",\"truncated\":true");
    }
    put_peer(out, s);
    put_text(out, "listener", session_text(s, SESSION_LISTENER));
    put_node(out, m, s->node);
    buf_printf(out,
               ",\"proto_name\":\"%s\",\"proto_ver\":%u,\"timestamp\":%" PRIu64
               ",\"connected_at\":%" PRIu64,
               s->version == MQTT_3_1 ? "MQIsdp" : "MQTT", s->version,
               machine_date(m), s->connected_ms);
}

/* Does the connection that waits for the session ask for a clean start? */
static bool successor_starts_clean(const struct session *s)
{
    if (s->pending == NULL) {
        return false;
    }
    struct reader r = reader_of(buf_bytes(&s->pending->command));
    struct command c;
    return command_next(&r, &c) == 1 && c.open.clean_start;
}

static const char *reason_word(const struct session *s,
                               const struct command_closed *closed)
{
    if (closed == NULL) {
        return "node_down";
    }
    if (closed->by_client || closed->lost) {
        return closed->by_client ? "normal" : "tcp_closed";
    }
    switch (closed->reason) {
    case REASON_SESSION_TAKEN_OVER:
        return successor_starts_clean(s) ? "discarded" : "takenover";
    case REASON_KEEP_ALIVE_TIMEOUT:
        return "keepalive_timeout";
    case REASON_ADMINISTRATIVE_ACTION:
    case REASON_BANNED:
        return "kicked";
    case REASON_NOT_AUTHORIZED:
    case REASON_BAD_USER_OR_PASSWORD:
    case REASON_MAXIMUM_CONNECT_TIME:
        return "not_authorized";
    case REASON_SERVER_SHUTTING_DOWN:
        return "server_shutdown";
    case REASON_USE_ANOTHER_SERVER:
    case REASON_SERVER_MOVED:
        return "use_another_server";
    default:
        return "internal_error";
    }
}

/* ---- queueing */

/* A client is never refused for the sake of an event, so a full disk drops it.
 * Returns false if the sink did not get it. */
static bool queue_event(struct routing *r, struct group *g,
                        const struct group_origin *origin)
{
    struct machine *m = r->m;
    if (deliver_skips_best_effort(r, g)) {
        g->counts.dropped[GROUP_DROP_FULL]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL, 1);
        return false;
    }
    r->missed = false;
    deliver_to_group(r, g, origin);
    return !r->missed;
}

/* The client counts as its publisher, which orders it in a sink. */
static struct message *event_message(const struct machine *m,
                                     const struct session *s, const char *topic,
                                     struct bytes payload)
{
    uint8_t names[MESSAGE_PUBLISHER_MAX];
    struct bytes publisher = message_publisher_encode(
        names, shortened(session_text(s, SESSION_CLIENT_ID)),
        shortened(session_text(s, SESSION_USERNAME)));
    struct message_parts parts = {.topic = bytes_str(topic),
                                  .payload = payload,
                                  .publisher = publisher,
                                  .qos = 1,
                                  .published_ms = m->at.stamp_ms};
    uint8_t dated[IDENTITY_PUBLISHER_MAX];
    identities_date(m, &parts, dated);
    return message_create(&parts);
}

/* Returns false if a sink that wants the event did not get it. */
static bool publish(struct machine *m, const struct session *s,
                    enum presence_event event, struct bytes payload,
                    enum backlog_admission admission)
{
    const struct group_origin origin = {
        .node = s->node,
        .publisher =
            (uint32_t)machine_identity(session_text(s, SESSION_CLIENT_ID))};
    bool complete = true;
    for (size_t i = 0; i < m->presence.count; i++) {
        const struct presence_sink *sink = &m->presence.v[i];
        if (sink->topics[event] == NULL) {
            continue;
        }
        struct group *g = groups_get(m->groups, sink->group);
        assert(g != NULL);
        struct routing r = {
            .m = m,
            .msg = event_message(m, s, sink->topics[event], payload),
            .id = machine_new_id(m),
            .admission = admission};
        complete &= queue_event(&r, g, &origin);
        routing_close(&r);
        message_unref(r.msg);
    }
    return complete;
}

static bool has_events(const struct machine *m, const struct session *s)
{
    return presence_is_wanted(m) && (s->row.key & MACHINE_VOLATILE_BIT) == 0;
}

void presence_connected(struct machine *m, struct session *s)
{
    if (!has_events(m, s)) {
        return;
    }
    assert(s->node != 0 && !m->volatile_apply);
    struct buf payload = {0};
    put_common(&payload, m, s, "client.connected");
    buf_printf(&payload,
               ",\"keepalive\":%u,\"clean_start\":%s,\"expiry_interval\":%u}",
               s->keep_alive, s->clean_start ? "true" : "false", s->expiry_s);
    s->announced =
        publish(m, s, PRESENCE_CONNECTED, buf_bytes(&payload), BACKLOG_NEW);
    buf_close(&payload);
}

/* The end of an announced connection passes the bound of the disk, or the
 * destination would take the client for connected for ever. That adds at most
 * one event for each connection that existed when the disk became full. */
void presence_disconnected(struct machine *m, const struct session *s,
                           const struct command_closed *closed)
{
    if (!has_events(m, s)) {
        return;
    }
    assert(s->node != 0 && !m->volatile_apply);
    struct buf payload = {0};
    put_common(&payload, m, s, "client.disconnected");
    buf_printf(&payload, ",\"disconnected_at\":%" PRIu64 ",\"reason\":\"%s\"",
               machine_date(m), reason_word(s, closed));
    if (closed != NULL && !closed->lost) {
        buf_printf(&payload, ",\"reason_code\":%u", closed->reason);
    }
    buf_add_u8(&payload, '}');
    (void)publish(m, s, PRESENCE_DISCONNECTED, buf_bytes(&payload),
                  s->announced ? BACKLOG_ACCEPTED : BACKLOG_NEW);
    buf_close(&payload);
}
