/* The mesh callbacks: messages and acknowledgements from other nodes. */
#include "base/counter.h"
#include "base/list.h"
#include "base/mem.h"
#include "broker/mqtt/message.h"
#include "broker/session/calls.h"
#include "broker/session/containers/pending.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/forward.h"
#include "broker/session/flow/shared.h"
#include "broker/session/flow/ticket.h"
#include "broker/session/session.h"

#include <assert.h>

/* Answered once this node has applied `index`. */
static void want_applied(struct session_host *h, uint64_t index)
{
    struct host_state *st = host_state(h);
    if (index >= st->applied_wanted) {
        return; /* that answer comes first, then we look again */
    }
    struct exchange_applied *a = mem_zalloc(1, sizeof(*a));
    a->item.type = EXCHANGE_APPLIED;
    a->worker = h->worker;
    a->index = index;
    st->applied_wanted = index;
    st->applied_waits++;
    inbox_post(h->cluster, &a->item);
}

static void take_from_mesh(struct session_host *h, struct message *m,
                           uint64_t group, uint64_t member)
{
    if (group == CALLS_MESH_GROUP) {
        calls_pass_reply(h, m);
        return;
    }
    if (group != 0 && group != MESH_PROBE_GROUP) {
        if (!publication_drop_if_late(h, m)) {
            shared_to_member(h, m, group, member, true);
        }
        return;
    }
    const struct router_match *match =
        router_match(h->router, message_topic(m));
    host_state(h)->one_route = backpressure_has_one_worker(match);
    if (group == MESH_PROBE_GROUP) {
        forward_pass_probe(h, match, m);
        return;
    }
    struct publication p;
    publication_of(&p, h, m);
    if (!delivery_expired(h, m)) {
        uint64_t workers = match->workers;
        delivery_fanout(h, &p, match);
        forward_all(h, &p, workers);
    }
}

bool session_mesh_received(void *host, struct message *m, uint64_t group,
                           uint64_t member, uint64_t after)
{
    struct session_host *h = host;
    rights_refresh(h);
    if (after > h->applied) {
        want_applied(h, after);
        return false;
    }
    struct host_state *st = host_state(h);
    if (st->mesh_forwarded > FORWARD_MESH_MAX) {
        st->mesh_held = true; /* until other workers have taken some */
        return false;
    }
    if (group != MESH_PROBE_GROUP) {
        latency_add(LATENCY_DELIVERY, m->published_ms, host_cluster_ms(h));
    }
    st->from_mesh = true;
    backpressure_begin_forwarded(h, FORWARD_MESH(h->worker), m, false);
    take_from_mesh(h, m, group, member);
    backpressure_end_forwarded(h, m);
    st->from_mesh = false;
    return true;
}

void session_mesh_acked(void *host, uint64_t number)
{
    struct session_host *h = host;
    struct host_state *st = host_state(h);
    if (number - st->ticket_first >= st->ticket_next - st->ticket_first) {
        return;
    }
    struct ticket *t = &st->tickets[number & (st->ticket_cap - 1)];
    struct ticket answered = *t;
    t->conn = 0;
    while (st->ticket_first != st->ticket_next &&
           st->tickets[st->ticket_first & (st->ticket_cap - 1)].conn == 0) {
        st->ticket_first++;
    }
    struct session *s = session_by_conn(h, answered.conn);
    if (s == NULL || s->state != SESSION_CONNECTED) {
        return;
    }
    assert(s->publisher->meshed >= answered.bytes);
    s->publisher->meshed -= answered.bytes;
    if (answered.unanswered) {
        acks_unanswered(s, answered.slot, PENDING_MESH);
    } else {
        acks_answer(s, answered.slot, REASON_SUCCESS);
    }
}

void session_mesh_lost(void *host, struct message *m, uint64_t group,
                       uint64_t member, bool sent)
{
    if (group != CALLS_MESH_GROUP && group != MESH_PROBE_GROUP) {
        shared_lost(host, m, group, member, sent);
    }
}

/* A publisher whose message was not taken tries again. One that has a frame
 * waiting for another link stays paused. */
void session_mesh_room(void *host)
{
    struct session_host *h = host;
    publish_retry(h);
    hold_review_all(h, HOLD_GROUP_LINK);
    hold_release_all(h, HOLD_LINK);
}

void session_mesh_lag(void *host, const struct lag_notice *notice)
{
    backpressure_take_notice(host, notice);
}
