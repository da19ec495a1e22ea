#include "admin/http/clients/sessions.h"

#include "admin/http/core/context.h"
#include "admin/http/core/node_names.h"

void client_put(struct buf *out, const struct machine_session *s)
{
    buf_add(out, s, sizeof *s);
    buf_add_blob(out, s->client_id);
    buf_add_blob(out, s->username);
    buf_add_blob(out, s->peer);
    buf_add_blob(out, s->listener);
}

bool client_next(struct reader *r, struct machine_session *out)
{
    if (reader_left(r) == 0) {
        return false;
    }
    struct bytes fixed = reader_bytes(r, sizeof *out);
    if (fixed.len == 0) {
        return false;
    }
    memcpy(out, fixed.p, sizeof *out);
    out->client_id = reader_blob(r);
    out->username = reader_blob(r);
    out->peer = reader_blob(r);
    out->listener = reader_blob(r);
    return !r->failed;
}

/* ---- filters */

static const char *parse_state(struct client_filter *out, struct bytes value)
{
    out->by_state = true;
    if (bytes_equal_str(value, "connected")) {
        out->state = CLIENT_CONNECTED;
    } else if (bytes_equal_str(value, "disconnected")) {
        out->state = CLIENT_DISCONNECTED;
    } else if (bytes_equal_str(value, "idle")) {
        out->state = CLIENT_IDLE;
    } else {
        return "conn_state must be connected, idle or disconnected";
    }
    return NULL;
}

static const char *parse_times(struct client_filter *out, const struct query *q)
{
    struct {
        const char *name;
        uint64_t *at;
    } times[] = {{"gte_connected_at", &out->connected_from_ms},
                 {"lte_connected_at", &out->connected_to_ms},
                 {"gte_created_at", &out->created_from_ms},
                 {"lte_created_at", &out->created_to_ms}};
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        struct bytes value = query_get(q, times[i].name);
        if (value.p != NULL && !text_time(value, times[i].at)) {
            return "times must be RFC 3339 or UNIX milliseconds";
        }
    }
    return NULL;
}

const char *client_filter_parse(struct client_filter *out, struct http *h,
                                const struct query *q)
{
    struct bytes node = query_get(q, "node");
    struct bytes state = query_get(q, "conn_state");
    struct bytes version = query_get(q, "proto_ver");
    struct bytes clean = query_get(q, "clean_start");
    *out = (struct client_filter){
        .username = query_get(q, "username"),
        .like_client_id = query_get(q, "like_clientid"),
        .like_username = query_get(q, "like_username"),
        .address = query_get(q, "ip_address"),
    };
    if (node.p != NULL) {
        out->by_node = true;
        out->node = node_by_name(h, node);
    }
    if (version.p != NULL) {
        out->by_version = true;
        if (!text_number(version, &out->version)) {
            return "proto_ver must be 3, 4 or 5";
        }
    }
    if (clean.p != NULL) {
        out->by_clean = true;
        out->clean = bytes_equal_str(clean, "true");
        if (!out->clean && !bytes_equal_str(clean, "false")) {
            return "clean_start must be true or false";
        }
    }
    if (state.p != NULL) {
        const char *wrong = parse_state(out, state);
        if (wrong != NULL) {
            return wrong;
        }
    }
    return parse_times(out, q);
}

bool client_filter_any(const struct client_filter *f)
{
    return f->by_node || f->by_state || f->by_version || f->by_clean ||
           f->username.p != NULL || f->like_client_id.p != NULL ||
           f->like_username.p != NULL || f->address.p != NULL ||
           f->connected_from_ms != 0 || f->connected_to_ms != 0 ||
           f->created_from_ms != 0 || f->created_to_ms != 0;
}

static bool contains(struct bytes text, struct bytes part)
{
    return part.len == 0 ||
           (text.len > 0 && memmem(text.p, text.len, part.p, part.len) != NULL);
}

static bool within(uint64_t at, uint64_t from, uint64_t to)
{
    return at >= from && (to == 0 || at <= to);
}

static bool texts_fit(const struct client_filter *f,
                      const struct machine_session *s)
{
    if (f->username.p != NULL && !bytes_equal(f->username, s->username)) {
        return false;
    }
    if (f->address.p != NULL && !bytes_equal(f->address, s->peer)) {
        return false;
    }
    return contains(s->client_id, f->like_client_id) &&
           contains(s->username, f->like_username);
}

bool client_filter_fits(const struct client_filter *f,
                        const struct machine_session *s)
{
    if (f->by_node && (f->node == 0 || f->node != s->node)) {
        return false;
    }
    if (f->by_state && (f->state == CLIENT_CONNECTED) != s->online) {
        return false;
    }
    if (f->by_state && f->state == CLIENT_IDLE) {
        return false; /* nobody is in the registry before CONNECT */
    }
    if ((f->by_version && f->version != s->version) ||
        (f->by_clean && f->clean != s->clean_start)) {
        return false;
    }
    return texts_fit(f, s) &&
           within(s->connected_ms, f->connected_from_ms, f->connected_to_ms) &&
           within(s->created_ms, f->created_from_ms, f->created_to_ms);
}

/* ---- as JSON */

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static void set_live(json_t *o, const struct session_info *l)
{
    set(o, "recv_oct", json_uint(l->received_bytes));
    set(o, "recv_pkt", json_uint(l->received_packets));
    set(o, "recv_cnt", json_uint(l->received_packets));
    set(o, "recv_msg", json_uint(l->received_messages));
    set(o, "send_oct", json_uint(l->sent_bytes));
    set(o, "send_pkt", json_uint(l->sent_packets));
    set(o, "send_cnt", json_uint(l->sent_packets));
    set(o, "send_msg", json_uint(l->sent_messages));
    set(o, "send_msg.dropped",
        json_uint(l->dropped_queue_full + l->dropped_expired +
                  l->dropped_too_large));
    set(o, "send_msg.dropped.queue_full", json_uint(l->dropped_queue_full));
    set(o, "send_msg.dropped.expired", json_uint(l->dropped_expired));
    set(o, "send_msg.dropped.too_large", json_uint(l->dropped_too_large));
    set(o, "awaiting_rel_cnt", json_uint(l->awaiting_release));
}

static void set_queue(json_t *o, const struct machine_session *s,
                      const struct session_info *l)
{
    bool live = l != NULL;
    /* A durable session's messages are the machine's business; the worker's
     * numbers are those of what it was handed. */
    uint64_t inflight = s->durable || !live ? s->inflight : l->inflight;
    uint64_t queued = s->durable || !live ? s->queued : l->queued;
    uint64_t dropped = s->dropped + (live ? l->dropped_queue_full : 0);
    uint64_t subscriptions = live && l->subscriptions > s->subscriptions
                                 ? l->subscriptions
                                 : s->subscriptions;
    set(o, "inflight_cnt", json_uint(inflight));
    set(o, "inflight_max", json_uint(live ? l->inflight_max : s->receive_max));
    set(o, "mqueue_len", json_uint(queued));
    set(o, "mqueue_max", json_uint(s->queue_max));
    set(o, "mqueue_dropped", json_uint(dropped));
    set(o, "subscriptions_cnt", json_uint(subscriptions));
    set(o, "subscriptions_max", json_string("infinity"));
}

json_t *client_json(struct http *h, const struct machine_session *s,
                    const struct session_info *live)
{
    json_t *o = json_object();
    set(o, "clientid", json_bytes(s->client_id));
    set(o, "username",
        s->username.len == 0 ? json_null() : json_bytes(s->username));
    set(o, "node", s->node == 0 ? json_null() : node_name_json(h, s->node));
    set(o, "connected", json_boolean(s->online));
    set(o, "connected_at", json_time(s->connected_ms));
    if (!s->online) {
        set(o, "disconnected_at", json_time(s->disconnected_ms));
    }
    set(o, "created_at", json_time(s->created_ms));
    set(o, "ip_address", json_bytes(s->peer));
    set(o, "port", json_uint(s->port));
    set(o, "listener", json_bytes(listener_names_of(s->listener).own));
    set(o, "proto_name", json_string(s->version == 3 ? "MQIsdp" : "MQTT"));
    set(o, "proto_ver", json_uint(s->version));
    set(o, "keepalive", json_uint(s->keep_alive));
    set(o, "clean_start", json_boolean(s->clean_start));
    set(o, "expiry_interval", json_uint(s->expiry_s));
    set(o, "is_bridge", json_false());
    set(o, "is_persistent", json_boolean(s->durable));
    set(o, "is_expired", json_false());
    set(o, "durable", json_boolean(s->durable));
    set(o, "enable_authn", json_true());
    set(o, "mountpoint", json_null());
    set(o, "client_attrs", json_object());
    set_queue(o, s, live);
    if (live != NULL) {
        set_live(o, live);
    }
    return o;
}
