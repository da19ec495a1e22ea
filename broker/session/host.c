#include "base/clock.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/session/acks.h"
#include "broker/session/audit.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/handback.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/replay.h"
#include "broker/session/forward.h"
#include "broker/session/returns.h"
#include "broker/session/system_internal.h"

#include <assert.h>

void session_host_init(struct session_host *h)
{
    struct host_state *st = mem_zalloc(1, sizeof(*st));
    for (int i = 0; i < HOLD_COUNT; i++) {
        list_init(&st->held[i]);
    }
    list_init(&st->retries);
    list_init(&st->lagging);
    list_init(&st->lags);
    list_init(&st->returning);
    st->applied_wanted = UINT64_MAX;
    st->ticket_first = 1; /* 0: nobody waits (mesh.h) */
    st->ticket_next = 1;
    h->publish_state = st;
}

void session_host_close(struct session_host *h)
{
    struct host_state *st = host_state(h);
    assert(h->by_conn.count == 0); /* sessions were destroyed before */
    while (!list_empty(&st->retries)) {
        struct mesh_retry *r =
            container_of(st->retries.next, struct mesh_retry, link);
        list_remove(&r->link);
        message_unref(r->message);
        mem_free(r);
    }
    if (h->batch != NULL) {
        exchange_free(&h->batch->item);
    }
    forward_close(h);
    system_close(h);
    buf_close(&st->scratch);
    buf_close(&st->properties);
    buf_close(&st->cron);
    buf_close(&st->encoded);
    buf_close(&st->ranges);
    buf_close(&st->topic);
    for (unsigned i = 0; i < 3; i++) {
        buf_close(&st->changed[i]);
    }
    buf_close(&st->filters);
    buf_close(&st->will);
    wheel_destroy(st->ends);
    mem_free(st->takeovers);
    mem_free(st->audit);
    mem_free(st->targets);
    mem_free(st->ids);
    mem_free(st->tickets);
    mem_free(st);
    h->publish_state = NULL;
    u64map_close(&h->by_conn);
}

/* ---- end of the gather */

static void count_messages(struct session_host *h)
{
    struct host_state *st = host_state(h);
    static const enum counter received[] = {COUNTER_MESSAGES_QOS0_RECEIVED,
                                            COUNTER_MESSAGES_QOS1_RECEIVED,
                                            COUNTER_MESSAGES_QOS2_RECEIVED};
    static const enum counter sent[] = {COUNTER_MESSAGES_QOS0_SENT,
                                        COUNTER_MESSAGES_QOS1_SENT,
                                        COUNTER_MESSAGES_QOS2_SENT};
    uint64_t in = 0;
    uint64_t out = 0;
    for (int qos = 0; qos < 3; qos++) {
        counter_add(received[qos], st->received[qos]);
        counter_add(sent[qos], st->sent[qos]);
        in += st->received[qos];
        out += st->sent[qos];
        st->received[qos] = 0;
        st->sent[qos] = 0;
    }
    h->messages += in + out;
    counter_add(COUNTER_MESSAGES_RECEIVED, in);
    counter_add(COUNTER_PAYLOAD_BYTES_RECEIVED, st->payload_received);
    counter_add(COUNTER_PAYLOAD_BYTES_SENT, st->payload_sent);
    st->payload_received = 0;
    st->payload_sent = 0;
    counter_add(COUNTER_MESSAGES_PUBLISH, in);
    counter_add(COUNTER_PACKETS_PUBLISH_RECEIVED, in);
    counter_add(COUNTER_MESSAGES_SENT, out);
    counter_add(COUNTER_MESSAGES_DELIVERED, out);
    counter_add(COUNTER_PACKETS_PUBLISH_SENT, out);
    counter_add(COUNTER_PACKETS_RECEIVED, in + st->pubacks_received);
    counter_add(COUNTER_PACKETS_SENT, out + st->pubacks_sent);
    counter_add(COUNTER_PACKETS_PUBACK_RECEIVED, st->pubacks_received);
    counter_add(COUNTER_PACKETS_PUBACK_SENT, st->pubacks_sent);
    counter_add(COUNTER_MESSAGES_ACKED, st->acked);
    st->pubacks_received = 0;
    st->pubacks_sent = 0;
    st->acked = 0;
}

/* Clients that may send again. */
static void release_rate(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (h->now_ms < st->rate_look_ms) {
        return;
    }
    st->rate_look_ms = h->now_ms + RATE_LOOK_MS;
    LIST_FOREACH_SAFE (it, &st->held[HOLD_RATE]) {
        struct session *s = container_of(it, struct session, hold_link);
        if (publish_rate_ready(s)) {
            hold_release(s);
        }
    }
}

void session_host_flush(struct session_host *h)
{
    struct host_state *st = host_state(h);
    /* First what needs no log: another worker should not see a later message
     * of the same publisher sooner, though no topic's order asks for it. */
    forward_post(h);
    if (!batch_gathers(h)) {
        batch_post(h);
    }
    returns_post(h);
    count_messages(h);
    if (!list_empty(&st->held[HOLD_LOG]) && !batch_full(h)) {
        hold_release_all(h, HOLD_LOG);
    }
    if (!list_empty(&st->held[HOLD_LEASE]) && host_has_lease(h)) {
        hold_release_all(h, HOLD_LEASE);
    }
    backpressure_check(h);
    if (!list_empty(&st->held[HOLD_RATE])) {
        release_rate(h);
    }
    forward_post(h); /* credits that were found just now */
}

/* ---- items of other threads */

static void take_close(struct session_host *h, const struct exchange_close *c)
{
    struct session *s = session_by_conn(h, c->conn);
    if (s == NULL) {
        return;
    }
    if (c->reason == REASON_SESSION_TAKEN_OVER) {
        counter_add(COUNTER_SESSION_TAKENOVER, 1);
        connect_taken_over(s);
    }
    if (s->id == 0) {
        s->id = c->session; /* what CLOSED has to name */
    }
    session_hear_out(s);
    bool apart = c->reason == REASON_USE_ANOTHER_SERVER &&
                 s->state == SESSION_OPENING && s->stayed;
    session_end(s, apart ? apart_reason(s) : c->reason);
}

void host_give_all(struct session_host *h, struct message *m, bool logged)
{
    if (delivery_expired(h, m)) {
        return;
    }
    const struct router_match *match =
        router_match(h->router, message_topic(m));
    struct publication p;
    publication_of(&p, h, m);
    p.logged = logged;
    delivery_fanout(h, &p, match);
}

static void take_delivery(struct session_host *h, struct exchange_delivery *x)
{
    if (x->kind == EXCHANGE_PUBLISH) {
        host_give_all(h, x->message, true);
        return;
    }
    struct session *s = session_connected(h, x->conn, x->session);
    bool connected = s != NULL;
    switch ((enum exchange_delivery_kind)x->kind) {
    case EXCHANGE_PUBLISH:
        break;
    case EXCHANGE_DELIVER:
        if (connected) {
            window_deliver(s, x);
        }
        break;
    case EXCHANGE_PUBREL:
        if (connected) {
            returns_pubrel(s, x->seq);
        }
        break;
    case EXCHANGE_MEMBER:
        if (connected) {
            shared_deliver(s, x);
        } else if (x->seq == 0) {
            /* Of a transient group: nobody else would. */
            shared_to_member(h, x->message, x->group, 0, false);
        } else {
            returns_group(h, x->group, x->seq, x->session,
                          COMMAND_ACK_GROUP_UNSENT);
        }
        break;
    case EXCHANGE_REVOKE:
        if (connected) {
            handback_revoke(s, x);
        }
        break;
    case EXCHANGE_RETAINED:
        if (connected) {
            replay_give(s, x->message, x->qos, x->subscription_id);
        }
        break;
    case EXCHANGE_GAP:
        overflow_gap(h, x);
        break;
    }
}

static void take_deliveries(struct session_host *h,
                            struct exchange_deliveries *d)
{
    size_t lost = PLANTED(drop_last) && d->count > 4 ? 1 : 0;
    const struct exchange_delivery *oldest = d->v; /* nobody sends none */
    if (oldest->message != NULL && oldest->kind != EXCHANGE_RETAINED &&
        oldest->kind != EXCHANGE_GAP) {
        latency_add(LATENCY_DELIVERY, oldest->message->published_ms,
                    host_cluster_ms(h));
    }
    for (size_t i = 0; i < d->count - lost; i++) {
        take_delivery(h, &d->v[i]);
    }
    exchange_free(&d->item);
}

static void take_routes(struct session_host *h, struct exchange_routes *r)
{
    router_update(h->router, r);
    inbox_post(h->cluster, &r->item); /* that is its acknowledgement */
}

static void take_nodes(struct session_host *h, const struct exchange_nodes *n)
{
    h->self_node = n->self;
    h->live = n->live;
    router_set_node(h->router, n->self);
    if (h->mesh != NULL) {
        mesh_nodes(h->mesh, n);
    }
    publish_retry(h);
    hold_release_all(h, HOLD_MESH);
}

size_t session_host_evict(struct session_host *h, size_t max)
{
    size_t cursor = 0;
    size_t n = 0;
    uint64_t conn = 0;
    struct session *s = NULL;
    while (n < max && (s = u64map_next(&h->by_conn, &cursor, &conn)) != NULL) {
        if (s->state == SESSION_CONNECTED && strcmp(s->address, "unix") != 0) {
            session_end(s, REASON_USE_ANOTHER_SERVER);
            n++;
        }
    }
    return n;
}

static void take_applied(struct session_host *h, struct exchange_applied *a)
{
    struct host_state *st = host_state(h);
    if (h->applied < a->index) {
        h->applied = a->index;
    }
    assert(st->applied_waits > 0);
    st->applied_waits--;
    st->applied_wanted = UINT64_MAX;
    exchange_free(&a->item);
    mesh_resume(h->mesh);
}

void session_host_receive(struct session_host *h, struct inbox_item *item)
{
    rights_refresh(h);
    switch (item->type) {
    case EXCHANGE_BATCH: {
        struct exchange_batch *b =
            container_of(item, struct exchange_batch, item);
        if (b->worker != h->worker) { /* it came by way of this one */
            inbox_post(h->inboxes[b->worker], item);
        } else if (!returns_batch_back(h, b)) {
            batch_back(h, b);
        }
        return;
    }
    case EXCHANGE_SUBSCRIBE:
        subscribe_back(h, container_of(item, struct exchange_subscribe, item));
        return;
    case EXCHANGE_REPLAY:
        replay_take(h, container_of(item, struct exchange_replay, item));
        return;
    case EXCHANGE_APPLIED:
        take_applied(h, container_of(item, struct exchange_applied, item));
        return;
    case EXCHANGE_DELIVERIES:
        take_deliveries(h,
                        container_of(item, struct exchange_deliveries, item));
        return;
    case EXCHANGE_ROUTES:
        take_routes(h, container_of(item, struct exchange_routes, item));
        return;
    case EXCHANGE_FORWARD:
        forward_take(h, container_of(item, struct exchange_forward, item));
        return;
    case EXCHANGE_OPENED:
        connect_opened(h, container_of(item, struct exchange_opened, item));
        break;
    case EXCHANGE_CLOSE:
        take_close(h, container_of(item, struct exchange_close, item));
        break;
    case EXCHANGE_NODES:
        take_nodes(h, container_of(item, struct exchange_nodes, item));
        break;
    case EXCHANGE_INCARNATION:
        apart_incarnation(h, container_of(item, struct exchange_node, item));
        break;
    case EXCHANGE_LOST:
        system_lost(h, container_of(item, struct exchange_lost, item));
        break;
    case EXCHANGE_RIGHTS:
        h->access_generation++;
        break;
    case EXCHANGE_ACCESS:
        authenticate_answered(h,
                              container_of(item, struct exchange_access, item));
        break;
    default:
        assert(false); /* not the sessions' business */
    }
    exchange_free(item);
}

/* ---- mesh */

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
    if (group != 0) {
        shared_to_member(h, m, group, member, true);
        return;
    }
    const struct router_match *match =
        router_match(h->router, message_topic(m));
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
    latency_add(LATENCY_DELIVERY, m->published_ms, host_cluster_ms(h));
    st->from_mesh = true;
    take_from_mesh(h, m, group, member);
    st->from_mesh = false;
    return true;
}

uint64_t ticket_take(struct session_host *h, const struct ticket *t)
{
    struct host_state *st = host_state(h);
    if (st->ticket_next - st->ticket_first == st->ticket_cap) {
        size_t cap = st->ticket_cap == 0 ? 64 : st->ticket_cap * 2;
        struct ticket *grown = mem_zalloc(cap, sizeof(*grown));
        for (uint64_t i = st->ticket_first; i != st->ticket_next; i++) {
            grown[i & (cap - 1)] = st->tickets[i & (st->ticket_cap - 1)];
        }
        mem_free(st->tickets);
        st->tickets = grown;
        st->ticket_cap = cap;
    }
    uint64_t ticket = st->ticket_next++;
    st->tickets[ticket & (st->ticket_cap - 1)] = *t;
    return ticket;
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
    if (answered.unanswered) {
        acks_unanswered(s, answered.slot, PENDING_MESH);
    } else {
        acks_answer(s, answered.slot, REASON_SUCCESS);
    }
}

void session_mesh_lost(void *host, struct message *m, uint64_t group,
                       uint64_t member, bool sent)
{
    shared_lost(host, m, group, member, sent);
}

void session_mesh_room(void *host)
{
    struct session_host *h = host;
    publish_retry(h);
    if (list_empty(&host_state(h)->retries)) {
        hold_release_all(h, HOLD_MESH);
    }
}

/* ---- about once a second */

/* CONNECTs that the registry did not answer in time: there is no quorum, or the
 * client id's owner does not let go. The oldest are in front. */
static void end_overdue(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_OPEN]) {
        struct session *s = container_of(it, struct session, hold_link);
        if (s->state != SESSION_OPENING) {
            continue;
        }
        if (h->now_ms < s->connecting->deadline_ms) {
            return;
        }
        counter_add(COUNTER_CLIENT_CONNECT_TIMEOUT, 1);
        session_end(s, REASON_SERVER_UNAVAILABLE);
    }
}

/* And those that access did not answer in time. */
static void end_unanswered(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_ACCESS]) {
        struct session *s = container_of(it, struct session, hold_link);
        if (s->state == SESSION_AUTHENTICATING &&
            h->now_ms >= s->connecting->deadline_ms) {
            counter_add(COUNTER_CLIENT_CONNECT_TIMEOUT, 1);
            session_extra(s)->cause = "the authentication backend timed out";
            audit_connect(s, AUDIT_LOGIN_UNAVAILABLE,
                          REASON_SERVER_UNAVAILABLE);
            session_end(s, REASON_SERVER_UNAVAILABLE);
        }
    }
}

void session_host_tick(struct session_host *h)
{
    rights_refresh(h);
    apart_look(h);
    if (!batch_full(h)) {
        hold_release_all(h, HOLD_LOG);
    }
    end_overdue(h);
    end_unanswered(h);
    rights_end_overdue(h);
    release_rate(h);
    backpressure_tick(h);
}
