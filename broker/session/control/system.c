#include "broker/session/system.h"

#include "base/dictionary.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/mem.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/topic.h"
#include "broker/session/control/system_internal.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/forward.h"
#include "broker/session/flow/replay.h"
#include "broker/session/flow/shared.h"
#include "broker/session/session.h"

#include <stdio.h>
#include <string.h>

struct kept {
    struct hashmap_node node; /* by topic */
    struct message *message;
};

struct system_state {
    char *name;
    struct hashmap kept;
    struct buf topic, text; /* of an event */
};

static struct system_state *state_of(struct session_host *h)
{
    if (h->system == NULL) {
        h->system = mem_zalloc(1, sizeof(*h->system));
    }
    return h->system;
}

void session_host_system_name(struct session_host *h, const char *name)
{
    struct system_state *st = state_of(h);
    mem_free(st->name);
    st->name = mem_strdup(name);
}

/* ---- what is kept */

static bool is_topic(const struct hashmap_node *node, const void *key)
{
    const struct kept *k =
        (const struct kept *)(const void *)((const char *)node -
                                            offsetof(struct kept, node));
    return bytes_equal(message_topic(k->message), *(const struct bytes *)key);
}

void session_host_system_keep(struct session_host *h, struct message *m)
{
    struct system_state *st = state_of(h);
    struct bytes topic = message_topic(m);
    uint64_t hash = hash_bytes(topic.p, topic.len);
    struct hashmap_node *node = hashmap_get(&st->kept, hash, is_topic, &topic);
    struct kept *k = NULL;
    if (node == NULL) {
        k = mem_zalloc(1, sizeof(*k));
        hashmap_add(&st->kept, &k->node, hash);
    } else {
        k = container_of(node, struct kept, node);
        message_unref(k->message);
    }
    k->message = message_ref(m);
}

void system_close(struct session_host *h)
{
    struct system_state *st = h->system;
    if (st == NULL) {
        return;
    }
    size_t cursor = 0;
    struct hashmap_node *node = NULL;
    while ((node = hashmap_next(&st->kept, &cursor)) != NULL) {
        struct kept *k = container_of(node, struct kept, node);
        message_unref(k->message);
        mem_free(k);
    }
    hashmap_close(&st->kept);
    buf_close(&st->topic);
    buf_close(&st->text);
    mem_free(st->name);
    mem_free(st);
    h->system = NULL;
}

void system_replay(struct session *s, const struct exchange_filter *f)
{
    const struct system_state *st = s->host->system;
    struct topic_filter t;
    bool wanted = f->reason < 0x80 && f->retain_handling != 2 &&
                  !(f->retain_handling == 1 && f->existed);
    if (st == NULL || !wanted || f->full.len == 0 || f->full.p[0] != '$' ||
        topic_filter_parse(&t, f->full) != 0 || t.group.len > 0) {
        return;
    }
    size_t cursor = 0;
    struct hashmap_node *node = NULL;
    while ((node = hashmap_next(&st->kept, &cursor)) != NULL) {
        struct kept *k = container_of(node, struct kept, node);
        if (topic_matches(t.filter, message_topic(k->message))) {
            replay_give(s, k->message, 0, f->subscription_id);
        }
    }
}

/* ---- publishing */

static bool is_wanted(const struct session_host *h,
                      const struct router_match *match, bool everywhere)
{
    return match->receivers || match->workers != 0 || match->groups ||
           (everywhere && h->mesh != NULL && (match->nodes & h->live) != 0);
}

void session_host_system_publish(struct session_host *h, struct message *m,
                                 bool everywhere)
{
    rights_refresh(h);
    const struct router_match *match =
        router_match(h->router, message_topic(m));
    if (!is_wanted(h, match, everywhere)) {
        return;
    }
    struct publication p;
    publication_of(&p, h, m);
    uint64_t nodes = everywhere && h->mesh != NULL ? match->nodes & h->live : 0;
    if (nodes != 0) {
        (void)mesh_send(h->mesh, nodes, m, 0, 0, 0, 0); /* QoS 0 is shed */
    }
    if (match->receivers) {
        delivery_fanout(h, &p, match);
    }
    if (match->workers != 0) {
        forward_all(h, &p, match->workers);
    }
    if (match->groups) {
        (void)shared_route(h, &p, match, NULL, NULL);
    }
    publication_close(&p);
}

/* ---- clients come and go */

static void put(struct buf *out, const char *text)
{
    buf_add(out, text, strlen(text));
}

/* A JSON string; `v` is well-formed UTF-8. */
static void put_string(struct buf *out, struct bytes v)
{
    static const char digits[] = "0123456789abcdef";
    buf_add_u8(out, '"');
    for (size_t i = 0; i < v.len; i++) {
        uint8_t c = v.p[i];
        if (c == '"' || c == '\\') {
            buf_add_u8(out, '\\');
            buf_add_u8(out, c);
        } else if (c < 0x20 || c == 0x7f) {
            put(out, "\\u00");
            buf_add_u8(out, (uint8_t)digits[c >> 4]);
            buf_add_u8(out, (uint8_t)digits[c & 15u]);
        } else {
            buf_add_u8(out, c);
        }
    }
    buf_add_u8(out, '"');
}

static void put_field(struct buf *out, const char *name)
{
    put(out, out->len > 1 ? ",\"" : "\"");
    put(out, name);
    put(out, "\":");
}

static void put_text_field(struct buf *out, const char *name, struct bytes v)
{
    put_field(out, name);
    put_string(out, v);
}

static void put_number_field(struct buf *out, const char *name, uint64_t v)
{
    char text[24];
    int n = snprintf(text, sizeof(text), "%llu", (unsigned long long)v);
    put_field(out, name);
    buf_add(out, text, (size_t)n);
}

/* What every event of a client holds. NULL unless anybody listens: only then
 * the text is written. */
static struct system_state *begin_event(struct session_host *h,
                                        const char *node, struct bytes id,
                                        struct bytes username, const char *what)
{
    struct system_state *st = h->system;
    if (memchr(id.p, '+', id.len) != NULL ||
        memchr(id.p, '#', id.len) != NULL) {
        return NULL;
    }
    buf_clear(&st->topic);
    put(&st->topic, "$SYS/brokers/");
    put(&st->topic, node);
    put(&st->topic, "/clients/");
    buf_add(&st->topic, id.p, id.len);
    buf_add_u8(&st->topic, '/');
    put(&st->topic, what);
    struct bytes topic = buf_bytes(&st->topic);
    if (topic.len > UINT16_MAX || !topic_name_valid(topic) ||
        !is_wanted(h, router_match(h->router, topic), true)) {
        return NULL;
    }
    buf_clear(&st->text);
    buf_add_u8(&st->text, '{');
    put_text_field(&st->text, "clientid", id);
    put_text_field(&st->text, "username", username);
    put_number_field(&st->text, "ts", host_date_ms(h));
    return st;
}

static bool has_events(const struct session_host *h)
{
    return h->system != NULL && h->system->name != NULL;
}

static struct system_state *begin(struct session *s, const char *what)
{
    struct session_host *h = s->host;
    return has_events(h) ? begin_event(h, h->system->name, session_client_id(s),
                                       session_username(s), what)
                         : NULL;
}

static void end(struct session_host *h, struct system_state *st)
{
    buf_add_u8(&st->text, '}');
    struct message *m = message_create(
        &(struct message_parts){.topic = buf_bytes(&st->topic),
                                .payload = buf_bytes(&st->text),
                                .published_ms = host_cluster_ms(h)});
    session_host_system_publish(h, m, true);
    message_unref(m);
}

static void put_peer(struct buf *out, struct bytes address, uint16_t port,
                     uint8_t version)
{
    bool is_old = version == MQTT_3_1;
    put_text_field(out, "ipaddress", address);
    put_number_field(out, "sockport", port);
    put_text_field(out, "proto_name", bytes_str(is_old ? "MQIsdp" : "MQTT"));
    put_number_field(out, "proto_ver", version);
}

void system_connected(struct session *s)
{
    struct system_state *st = begin(s, "connected");
    if (st == NULL) {
        return;
    }
    put_peer(&st->text, bytes_str(s->address), s->port, s->version);
    put_number_field(&st->text, "keepalive", s->keep_alive);
    put_number_field(&st->text, "expiry_interval", s->expiry_s);
    put_number_field(&st->text, "connack", 0);
    put_number_field(&st->text, "connected_at", host_date_ms(s->host));
    end(s->host, st);
}

static const char *reason_name(const struct session *s)
{
    if (s->lost) {
        return "tcp_closed";
    }
    switch (s->reason) {
    case REASON_SUCCESS:
        return "normal";
    case REASON_KEEP_ALIVE_TIMEOUT:
        return "keepalive_timeout";
    case REASON_SESSION_TAKEN_OVER:
        return "takenover";
    case REASON_ADMINISTRATIVE_ACTION:
        return "kicked";
    case REASON_SERVER_SHUTTING_DOWN:
        return "server_shutdown";
    default:
        return "error";
    }
}

void system_disconnected(struct session *s)
{
    struct system_state *st = begin(s, "disconnected");
    if (st == NULL) {
        return;
    }
    put_peer(&st->text, bytes_str(s->address), s->port, s->version);
    put_text_field(&st->text, "reason", bytes_str(reason_name(s)));
    put_number_field(&st->text, "reason_code", s->reason);
    put_number_field(&st->text, "disconnected_at", host_date_ms(s->host));
    end(s->host, st);
}

#define PEER_NAME_SIZE 256u

static struct dictionary peer_names = DICTIONARY_EMPTY; /* by node id */

static struct bytes peer_key(const uint64_t *node)
{
    return bytes_of((const uint8_t *)node, sizeof(*node));
}

void system_set_peer_name(uint64_t node, const char *name)
{
    dictionary_set(&peer_names, peer_key(&node), bytes_str(name));
}

static void copy_name(void *out, struct bytes name)
{
    (void)snprintf(out, PEER_NAME_SIZE, "%.*s", (int)name.len,
                   (const char *)name.p);
}

static const char *node_name(const struct session_host *h, uint64_t node,
                             char out[PEER_NAME_SIZE])
{
    if (node == h->self_node) {
        return h->system->name;
    }
    if (!dictionary_get(&peer_names, peer_key(&node), copy_name, out)) {
        (void)snprintf(out, PEER_NAME_SIZE, "node%u", (unsigned)node);
    }
    return out;
}

void system_lost(struct session_host *h, const struct exchange_lost *x)
{
    if (!has_events(h)) {
        return;
    }
    char name[PEER_NAME_SIZE];
    struct bytes id = bytes_of(x->text, x->client_id_len);
    struct bytes username = bytes_of(id.p + id.len, x->username_len);
    struct system_state *st = begin_event(h, node_name(h, x->node, name), id,
                                          username, "disconnected");
    if (st == NULL) {
        return;
    }
    put_peer(&st->text, bytes_of(username.p + username.len, x->address_len),
             x->port, x->version);
    put_text_field(&st->text, "reason", bytes_str("node_down"));
    put_number_field(&st->text, "reason_code", REASON_SERVER_UNAVAILABLE);
    put_number_field(&st->text, "disconnected_at", host_date_ms(h));
    end(h, st);
}

void system_subscribed(struct session *s, const struct exchange_filter *f)
{
    struct system_state *st = begin(s, "subscribed");
    if (st == NULL) {
        return;
    }
    put_text_field(&st->text, "topic", f->full);
    put_field(&st->text, "subopts");
    struct buf *out = &st->text;
    char text[96];
    int n = snprintf(text, sizeof(text),
                     "{\"qos\":%u,\"nl\":%u,\"rap\":%u,\"rh\":%u,\"subid\":%u}",
                     f->qos, f->no_local, f->retain_as_published,
                     f->retain_handling, (unsigned)f->subscription_id);
    buf_add(out, text, (size_t)n);
    put_text_field(out, "protocol", bytes_str("mqtt"));
    end(s->host, st);
}

void system_unsubscribed(struct session *s, struct bytes full)
{
    struct system_state *st = begin(s, "unsubscribed");
    if (st == NULL) {
        return;
    }
    put_text_field(&st->text, "topic", full);
    put_text_field(&st->text, "protocol", bytes_str("mqtt"));
    end(s->host, st);
}
