#include "broker/replica/calls.h"

#include "base/clock.h"
#include "base/mem.h"
#include "broker/replica/internal.h"

#include <assert.h>
#include <event2/event.h>

#define REMOVALS_WAIT_MS 50U
#define REMOVALS_MAX     256U

/* The calls with one response topic, under its key without Correlation Data. */
struct call_topic {
    struct list subscribed; /* of struct replica_call */
    uint32_t calls;
    uint32_t accepting; /* those with accepts_uncorrelated */
    uint64_t ambiguous; /* replies that were ignored */
};

struct replica_call {
    struct list link;       /* in a list of struct replica_calls */
    struct list topic_link; /* empty until it is subscribed */
    struct replica *replica;
    struct replica_call_options opt; /* its strings are invalid */
    struct filter_node *key, *topic; /* NULL once it has ended */
    uint64_t ambiguous_before;       /* the topic's count, when subscribed */
    struct replica_ticket ticket;    /* of its barrier */
    uint64_t spread_by_ms;           /* boot time */
    bool proposing;                  /* a proposal refers to it */
};

void replica_calls_init(struct replica *r)
{
    r->calls.by_key = filter_index_create(sizeof(struct replica_call *));
    r->calls.topics = filter_index_create(sizeof(struct call_topic));
    list_init(&r->calls.pending);
    list_init(&r->calls.applied);
    list_init(&r->calls.spreading);
}

/* ---- keys */

/* A key reaches each worker before the messages that follow it in the log, and
 * before any worker learns that its entry is applied. */
void replica_calls_set_nodes(struct replica *r, struct bytes key,
                             uint64_t nodes)
{
    if (key.len > 0) {
        awaited_set(&r->calls.awaited, key, nodes);
        /* This route matches nothing. A barrier waits until the workers have
         * its epoch, and so have the key. */
        replica_route_changed(r, key, nodes, false);
        if (nodes != 0) {
            replica_routes_include_all(r);
        }
    } else if (r->calls.awaited.count > 0) {
        awaited_close(&r->calls.awaited);
    } else {
        return;
    }
    for (unsigned w = 0; w < r->workers; w++) {
        struct exchange_awaited *x = mem_zalloc(1, sizeof *x + key.len);
        x->item.type = EXCHANGE_AWAITED;
        x->nodes = nodes;
        x->key_len = key.len;
        (void)bytes_put(x->key, key);
        replica_post(r, w, &x->item);
    }
    r->publishes = true;
}

size_t replica_calls_route_count(const struct replica *r)
{
    return r->alone ? 0 : r->calls.awaited.count;
}

static void propose_changes(struct replica *r, replica_done_fn *done, void *ctx)
{
    struct replica_calls *all = &r->calls;
    const struct command c = {.type = COMMAND_INTEREST,
                              .interest = {.changes = buf_bytes(&all->changes),
                                           .count = all->change_count}};
    struct buf out = {0};
    command_encode(&out, &c);
    replica_propose_part(r, REPLICA_PART_SUBMIT, buf_bytes(&out), 1, ctx, done);
    buf_close(&out);
    buf_clear(&all->changes);
    all->change_count = 0;
}

static void change_key(struct replica *r, struct bytes key, bool add)
{
    struct replica_calls *all = &r->calls;
    if (r->alone) {
        replica_calls_set_nodes(r, key, add ? CLUSTER_NODE_BIT(r->self) : 0);
    } else if (r->incarnation != 0) { /* else the leader removes its keys */
        if (all->change_count++ == 0) {
            all->changes_due_ms = clock_boot_ms() + REMOVALS_WAIT_MS;
        }
        buf_add_u8(&all->changes, add);
        buf_add_blob(&all->changes, key);
    }
}

static void change_keys(const struct replica_call *call, bool add)
{
    struct replica *r = call->replica;
    const struct call_topic *topic = filter_node_value(call->topic);
    change_key(r, filter_node_filter(r->calls.by_key, call->key), add);
    if (call->opt.accepts_uncorrelated && topic->accepting == 1) {
        change_key(r, filter_node_filter(r->calls.topics, call->topic), add);
    }
    if (!add && r->calls.change_count >= REMOVALS_MAX) {
        propose_changes(r, NULL, NULL);
    }
}

/* ---- one call */

static bool is_ambiguous(const struct replica_call *call)
{
    const struct call_topic *topic = filter_node_value(call->topic);
    return call->opt.accepts_uncorrelated && !list_empty(&call->topic_link) &&
           call->ambiguous_before != topic->ambiguous;
}

static void end(struct replica_call *call, struct message *reply)
{
    struct replica_calls *all = &call->replica->calls;
    struct call_topic *topic = filter_node_value(call->topic);
    call->opt.ended(call->opt.ctx, reply, is_ambiguous(call));
    change_keys(call, false);
    list_remove(&call->link);
    list_remove(&call->topic_link);
    topic->accepting -= call->opt.accepts_uncorrelated;
    if (--topic->calls == 0) {
        filter_index_remove(all->topics, call->topic);
    }
    filter_index_remove(all->by_key, call->key);
    call->key = call->topic = NULL;
    if (!call->proposing) {
        mem_free(call);
    }
}

static void on_applied(void *ctx, int status,
                       const struct machine_result *result)
{
    struct replica_call *call = ctx;
    call->proposing = false;
    if (call->key == NULL) {
        mem_free(call);
    } else if (status != 0 || result->ignored) {
        end(call, NULL);
    } else {
        list_remove(&call->link);
        list_push_back(&call->replica->calls.applied, &call->link);
    }
}

static void add_to_indexes(struct replica_calls *all, struct replica_call *call)
{
    struct awaited_key key;
    awaited_key_init(&key, call->opt.response_topic, call->opt.correlation);
    call->key = filter_index_add(all->by_key, awaited_key_bytes(&key));
    struct replica_call **slot = filter_node_value(call->key);
    assert(*slot == NULL);
    *slot = call;
    awaited_key_init(&key, call->opt.response_topic, (struct bytes){0});
    call->topic = filter_index_add(all->topics, awaited_key_bytes(&key));
    struct call_topic *topic = filter_node_value(call->topic);
    if (topic->calls++ == 0) {
        list_init(&topic->subscribed);
    }
    topic->accepting += call->opt.accepts_uncorrelated;
}

struct replica_call *replica_call_begin(struct replica *r,
                                        const struct replica_call_options *opt)
{
    if (!replica_has_quorum(r)) {
        return NULL;
    }
    struct replica_call *call = mem_zalloc(1, sizeof *call);
    call->replica = r;
    call->opt = *opt;
    list_init(&call->topic_link);
    add_to_indexes(&r->calls, call);
    change_keys(call, true);
    if (r->alone) {
        list_push_back(&r->calls.applied, &call->link);
    } else {
        list_push_back(&r->calls.pending, &call->link);
        call->proposing = true;
        propose_changes(r, on_applied, call);
    }
    return call;
}

void replica_call_cancel(struct replica_call *call)
{
    end(call, NULL);
}

/* ---- replies */

/* The message may answer any call on its topic, even one that must not get it.
 * After such a message, the next one may answer another call as well. */
static void offer_uncorrelated(struct call_topic *topic, struct message *m)
{
    if (list_empty(&topic->subscribed)) {
        return;
    }
    struct replica_call *first =
        container_of(topic->subscribed.next, struct replica_call, topic_link);
    if (topic->subscribed.next != topic->subscribed.prev) {
        topic->ambiguous++;
    } else if (first->opt.accepts_uncorrelated && !is_ambiguous(first)) {
        end(first, m);
    }
}

bool replica_calls_offer(struct replica *r, struct message *m, bool logged)
{
    struct awaited_key key;
    uint64_t nodes = awaited_find(&r->calls.awaited, message_topic(m),
                                  message_properties(m), &key);
    if (nodes == 0) {
        return false;
    }
    r->calls.concerned |= logged ? nodes : 0;
    struct bytes text = awaited_key_bytes(&key);
    bool correlated = awaited_is_correlated(text);
    struct filter_node *found =
        filter_index_get(correlated ? r->calls.by_key : r->calls.topics, text);
    if (found != NULL && correlated) {
        end(*(struct replica_call **)filter_node_value(found), m);
    } else if (found != NULL) {
        offer_uncorrelated(filter_node_value(found), m);
    }
    return correlated;
}

/* ---- all calls */

static void on_woken(evutil_socket_t fd, short what, void *arg)
{
    /* The cluster begins the barrier in this iteration. */
}

/* A responder may reply over another connection, and so on any node. */
static void begin_spreading(struct replica *r)
{
    struct replica_ticket ticket = replica_routes_barrier(r);
    uint64_t now_ms = clock_boot_ms();
    LIST_FOREACH_LINK (it, &r->calls.applied) {
        struct replica_call *call = container_of(it, struct replica_call, link);
        call->ticket = ticket;
        call->spread_by_ms = now_ms + call->opt.patience_ms;
    }
    list_splice_back(&r->calls.spreading, &r->calls.applied);
    if (!r->alone) {
        (void)event_base_once(cluster_base(r->cluster), -1, EV_TIMEOUT,
                              on_woken, NULL, NULL);
    }
}

static void end_spreading(struct replica_call *call)
{
    struct call_topic *topic = filter_node_value(call->topic);
    list_remove(&call->link);
    list_push_back(&call->replica->calls.pending, &call->link);
    list_push_back(&topic->subscribed, &call->topic_link);
    call->ambiguous_before = topic->ambiguous;
    call->opt.subscribed(call->opt.ctx, call->ticket.index);
}

void replica_calls_step(struct replica *r)
{
    struct replica_calls *all = &r->calls;
    if (!list_empty(&all->applied)) {
        begin_spreading(r);
    }
    if (list_empty(&all->spreading) && all->change_count == 0) {
        return;
    }
    uint64_t now_ms = clock_boot_ms();
    uint64_t wait_ms = UINT64_MAX;
    LIST_FOREACH_SAFE (it, &all->spreading) {
        struct replica_call *call = container_of(it, struct replica_call, link);
        if (replica_routes_reached(r, call->ticket) ||
            now_ms >= call->spread_by_ms) {
            end_spreading(call);
        } else if (call->spread_by_ms - now_ms < wait_ms) {
            wait_ms = call->spread_by_ms - now_ms;
        }
    }
    if (wait_ms != UINT64_MAX) {
        struct timeval wait = clock_timeval(wait_ms);
        (void)event_add(all->timer, &wait);
    }
    if (all->change_count > 0 && now_ms >= all->changes_due_ms) {
        propose_changes(r, NULL, NULL);
    }
}

void replica_calls_abort(struct replica *r)
{
    struct replica_calls *all = &r->calls;
    assert(r->incarnation == 0);
    buf_clear(&all->changes);
    all->change_count = 0;
    list_splice_back(&all->pending, &all->applied);
    list_splice_back(&all->pending, &all->spreading);
    LIST_FOREACH_SAFE (it, &all->pending) {
        end(container_of(it, struct replica_call, link), NULL);
    }
}

void replica_calls_close(struct replica *r)
{
    assert(filter_index_count(r->calls.by_key) == 0);
    filter_index_destroy(r->calls.by_key);
    filter_index_destroy(r->calls.topics);
    awaited_close(&r->calls.awaited);
    buf_close(&r->calls.changes);
}
