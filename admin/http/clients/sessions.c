#include "admin/http/clients/sessions.h"

#include "admin/http/core/context.h"
#include "admin/http/core/dates.h"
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

static struct bytes only_username(const struct query *q)
{
    size_t count = 0;
    for (size_t i = 0; i < q->count; i++) {
        count += bytes_equal_str(q->v[i].name, "username");
    }
    return count == 1 ? query_get(q, "username") : (struct bytes){0};
}

void client_filter_parse(struct client_filter *out, const struct request *r)
{
    const struct query *q = &r->query;
    struct bytes state = query_get(q, "conn_state");
    *out = (struct client_filter){
        .query = q,
        .by_node = query_has(q, "node"),
        .by_state = state.p != NULL,
        .by_version = query_has(q, "proto_ver"),
        .by_clean = query_has(q, "clean_start"),
        .state = bytes_equal_str(state, "connected") ? CLIENT_CONNECTED
                 : bytes_equal_str(state, "idle")    ? CLIENT_IDLE
                                                     : CLIENT_DISCONNECTED,
        .clean = bytes_equal_str(query_get(q, "clean_start"), "true"),
        .by_name = query_has(q, "username") || query_has(q, "clientid"),
        .username = only_username(q),
        .like_client_id = query_get(q, "like_clientid"),
        .like_username = query_get(q, "like_username"),
        .address = query_get(q, "ip_address"),
        .connected_from_ms = request_time(r, "gte_connected_at", 0),
        .connected_to_ms = request_time(r, "lte_connected_at", 0),
        .created_from_ms = request_time(r, "gte_created_at", 0),
        .created_to_ms = request_time(r, "lte_created_at", 0),
    };
    if (out->by_node) {
        out->nodes = nodes_by_name(r->http, query_get(q, "node"));
    }
    (void)text_number(query_get(q, "proto_ver"), &out->version);
}

bool client_filter_any(const struct client_filter *f)
{
    return f->by_node || f->by_state || f->by_version || f->by_clean ||
           f->by_name || f->like_client_id.p != NULL ||
           f->like_username.p != NULL || f->address.p != NULL ||
           f->connected_from_ms != 0 || f->connected_to_ms != 0 ||
           f->created_from_ms != 0 || f->created_to_ms != 0;
}

bool client_filter_is_user(const struct client_filter *f)
{
    struct client_filter rest = *f;
    rest.by_name = false;
    return f->username.len > 0 && !query_has(f->query, "clientid") &&
           !client_filter_any(&rest);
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
    if (f->by_name && (!query_allows(f->query, "username", s->username) ||
                       !query_allows(f->query, "clientid", s->client_id))) {
        return false;
    }
    if (f->address.p != NULL && !bytes_equal(f->address, s->peer)) {
        return false;
    }
    return contains(s->client_id, f->like_client_id) &&
           contains(s->username, f->like_username);
}

static bool is_connected(const struct machine_session *s)
{
    return s->online && !s->lacks_remote;
}

bool client_filter_fits(const struct client_filter *f,
                        const struct machine_session *s)
{
    if (f->by_node && (f->nodes & CLUSTER_NODE_BIT(s->node)) == 0) {
        return false;
    }
    if (f->by_state && (f->state == CLIENT_CONNECTED) != is_connected(s)) {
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
           within(date_of_event(s->created_ms), f->created_from_ms,
                  f->created_to_ms);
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
    set(o, "connected", json_boolean(is_connected(s)));
    set(o, "connected_at", json_time(s->connected_ms));
    if (!s->online) {
        set(o, "disconnected_at", json_event(s->disconnected_ms));
    }
    set(o, "created_at", json_event(s->created_ms));
    set(o, "ip_address", json_bytes(s->peer));
    set(o, "port", json_uint(s->port));
    set(o, "listener", json_bytes(listener_names_of(s->listener).own));
    set(o, "proto_name", json_string(s->version == 3 ? "MQIsdp" : "MQTT"));
    set(o, "proto_ver", json_uint(s->version));
    set(o, "keepalive", json_uint(s->keep_alive));
    set(o, "clean_start", json_boolean(s->clean_start));
    set(o, "expiry_interval", json_uint(s->expiry_s));
    set(o, "is_bridge", json_boolean(s->is_bridge));
    set(o, "is_persistent", json_boolean(s->durable));
    set(o, "is_expired", json_false());
    set(o, "durable", json_boolean(s->durable));
    set(o, "enable_authn", json_true());
    set(o, "mountpoint", json_null());
    set(o, "client_attrs", json_object());
    set_queue(o, s, live);
    if (live != NULL) {
        set_live(o, live);
    } else if (!s->online) { /* the counters are those of a connection */
        set_live(o, &(struct session_info){0});
    }
    return o;
}
