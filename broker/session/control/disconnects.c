#include "broker/session/disconnects.h"

#include "broker/mqtt/secret_name.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/session_state.h"

static void record(const struct session_host *h, struct bytes client_id,
                   const struct disconnect *d)
{
    struct host_state *st = host_state(h);
    if (st->disconnects == NULL) {
        st->disconnects =
            disconnect_log_create(h->workers > 0 ? h->workers : 1);
    }
    disconnect_log_add(st->disconnects, client_id, d);
}

static enum disconnect_reason reason_of(const struct session *s)
{
    if (s->state != SESSION_CLOSING) {
        return DISCONNECT_TCP_CLOSED;
    }
    if (s->parted) {
        return DISCONNECT_NORMAL;
    }
    if (!s->opened) {
        return DISCONNECT_REFUSED;
    }
    switch (s->reason) {
    case REASON_KEEP_ALIVE_TIMEOUT:
        return DISCONNECT_KEEPALIVE_TIMEOUT;
    case REASON_SESSION_TAKEN_OVER:
        return DISCONNECT_TAKEN_OVER;
    case REASON_ADMINISTRATIVE_ACTION:
        return DISCONNECT_KICKED;
    case REASON_SERVER_SHUTTING_DOWN:
        return DISCONNECT_SERVER_SHUTDOWN;
    default:
        return DISCONNECT_ERROR;
    }
}

static const char *message_of(const struct session *s,
                              enum disconnect_reason reason)
{
    if (reason == DISCONNECT_TCP_CLOSED) {
        return s->opened ? "connection closed without DISCONNECT"
                         : "connection closed before CONNACK";
    }
    if (reason == DISCONNECT_NORMAL) {
        return "client sent DISCONNECT";
    }
    if (!s->opened && s->reason == REASON_KEEP_ALIVE_TIMEOUT) {
        return "the client did not complete its login in time";
    }
    return reply_explanation(s, s->opened ? PACKET_DISCONNECT : PACKET_CONNACK,
                             s->reason);
}

struct disconnect session_record_end(const struct session *s,
                                     uint64_t duration_ms)
{
    const enum disconnect_reason reason = reason_of(s);
    struct disconnect d = {.ended_ms = host_date_ms(s->host),
                           .duration_ms = duration_ms,
                           .port = s->port,
                           .keep_alive_s = s->keep_alive,
                           .reason = (uint8_t)reason,
                           .code = s->reason,
                           .version = s->version,
                           .accepted = s->opened,
                           .address = bytes_str(s->address),
                           .listener = bytes_str(s->listener_name),
                           .message = bytes_str(message_of(s, reason))};
    if (s->client_id_len > 0) {
        d.username = secret_name_hide(session_claimed_name(s));
        struct bytes id = session_client_id(s);
        record(s->host, s->opened ? id : secret_name_hide(id), &d);
    }
    return d;
}

void session_host_record_lost(struct session_host *h,
                              const struct exchange_lost *x)
{
    const struct bytes id = bytes_of(x->text, x->client_id_len);
    const struct bytes username = bytes_of(id.p + id.len, x->username_len);
    const struct disconnect d = {
        .ended_ms = host_date_ms(h),
        .port = x->port,
        .node = (uint8_t)x->node,
        .reason = DISCONNECT_NODE_DOWN,
        .code = REASON_SERVER_UNAVAILABLE,
        .version = x->version,
        .accepted = true,
        .address = bytes_of(username.p + username.len, x->address_len),
        .username = username,
        .message = bytes_str("its node has failed, or was cut off from the "
                             "cluster")};
    record(h, id, &d);
}

void session_host_find_disconnects(const struct session_host *h,
                                   struct bytes client_id, struct buf *out)
{
    disconnect_log_find(host_state(h)->disconnects, client_id, out);
}
