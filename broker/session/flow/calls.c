#include "broker/session/calls.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/route/awaited.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/forward.h"
#include "broker/session/flow/shared.h"

#include <assert.h>

#define REPLY_BACKLOG_BYTES (32U << 20)

static _Atomic size_t reply_backlog; /* bytes, of all workers */

static bool has_queue(const struct router_match *match)
{
    for (size_t i = 0; i < match->count; i++) {
        const struct router_group *g = match->entries[i]->groups;
        for (; g != NULL; g = g->next) {
            if (g->durable && !g->sink) {
                return true;
            }
        }
    }
    return false;
}

enum call_route calls_send(struct session_host *h, struct message *m,
                           uint64_t after, bool may_queue)
{
    assert(m->qos == 0 && !m->retain);
    rights_refresh(h);
    const struct router_match *match =
        router_match(h->router, message_topic(m));
    if (may_queue && has_queue(match)) {
        return CALL_FOR_QUEUE;
    }
    if (match->sink) {
        return CALL_FOR_SINK;
    }
    if (delivery_expired(h, m)) {
        return CALL_SENT; /* and lost on the way */
    }
    uint64_t nodes = h->mesh != NULL ? match->nodes & h->live : 0;
    bool found = nodes != 0 || match->receivers || match->workers != 0;
    if (nodes != 0) {
        (void)mesh_send(h->mesh, nodes, m, 0, 0, after, 0);
    }
    struct publication p;
    publication_of(&p, h, m);
    delivery_fanout(h, &p, match);
    forward_all(h, &p, match->workers);
    host_state(h)->call_after = after;
    found |= shared_route(h, &p, match, NULL, NULL);
    host_state(h)->call_after = 0;
    publication_close(&p);
    return found ? CALL_SENT : CALL_UNMATCHED;
}

size_t calls_route_count(const struct session_host *h)
{
    return h->alone ? 0 : host_state(h)->awaited.count;
}

void calls_update(struct session_host *h, const struct exchange_awaited *x)
{
    struct awaited *table = &host_state(h)->awaited;
    if (x->key_len == 0) {
        awaited_close(table);
    } else {
        awaited_set(table, bytes_of(x->key, x->key_len), x->nodes);
    }
}

bool calls_await_topic(const struct session_host *h, struct bytes topic)
{
    struct awaited_key key;
    return awaited_find(&host_state(h)->awaited, topic, (struct bytes){0},
                        &key) != 0;
}

bool calls_await_reply(const struct session_host *h,
                       const struct message_parts *reply)
{
    struct awaited_key key;
    return awaited_find(&host_state(h)->awaited, reply->topic,
                        reply->properties, &key) != 0;
}

bool calls_offer(struct session_host *h, struct publication *p)
{
    struct awaited_key key;
    uint64_t nodes =
        awaited_find(&host_state(h)->awaited, p->topic, p->properties, &key);
    if (nodes == 0) {
        return false;
    }
    struct message *m = publication_message(p);
    uint64_t self = SESSION_NODE_BIT(h->self_node);
    if ((nodes & self) != 0) {
        calls_pass_reply(h, m);
    }
    if (h->mesh != NULL &&
        !mesh_send(h->mesh, nodes & ~self, m, CALLS_MESH_GROUP, 0, 0, 0)) {
        counter_add(COUNTER_REQUESTS_REPLIES_DROPPED, 1);
    }
    return awaited_is_correlated(awaited_key_bytes(&key));
}

void calls_pass_reply(struct session_host *h, struct message *m)
{
    if (atomic_load(&reply_backlog) >= REPLY_BACKLOG_BYTES) {
        counter_add(COUNTER_REQUESTS_REPLIES_DROPPED, 1);
        return;
    }
    struct exchange_reply *x = mem_zalloc(1, sizeof *x);
    x->item.type = EXCHANGE_REPLY;
    x->message = message_ref(m);
    x->backlog = &reply_backlog;
    atomic_fetch_add(&reply_backlog, message_size(m));
    inbox_post(h->cluster, &x->item);
}
