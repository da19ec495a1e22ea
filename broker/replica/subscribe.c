#include "base/mem.h"
#include "base/planted.h"
#include "broker/replica/internal.h"
#include "broker/replica/tenants.h"
#include "broker/state/ground/retained.h"

#include <assert.h>

void replica_subscribe_init(struct replica *r)
{
    list_init(&r->subscriptions.waiting);
    list_init(&r->subscriptions.postponed);
    list_init(&r->subscriptions.routing);
    list_init(&r->subscriptions.reads);
    list_init(&r->subscriptions.obsolete_reads);
    r->subscriptions.replays = replica_replays_create();
}

static bool filter_shared(struct bytes full, struct topic_filter *parsed)
{
    int rc = topic_filter_parse(parsed, full);
    assert(rc == 0);
    (void)rc;
    return topic_filter_joins(parsed);
}

/* Some filters change what this node's publishers and others must know. */
static uint32_t collect_interest(struct replica *r,
                                 const struct exchange_subscribe *x,
                                 struct buf *changes)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < x->count; i++) {
        const struct exchange_filter *f = &x->filters[i];
        if (f->turns) {
            n += replica_interest(r, x->worker, f->full, !x->remove, changes);
        }
    }
    return n;
}

/* The machine holds a durable session's subscriptions, and shared ones of
 * every session. */
static void collect_logged(struct subscribing *s, struct buf *list)
{
    const struct exchange_subscribe *x = s->x;
    mem_free(s->logged); /* of an incarnation before */
    s->logged = mem_zalloc(x->count + 1, sizeof(*s->logged));
    for (uint32_t i = 0; i < x->count; i++) {
        const struct exchange_filter *f = &x->filters[i];
        struct topic_filter parsed;
        if (f->reason >= 0x80 ||
            !(x->durable || filter_shared(f->full, &parsed))) {
            continue;
        }
        s->logged[s->logged_count++] = i;
        if (x->remove) {
            buf_add_blob(list, f->full);
            continue;
        }
        struct command_filter cf = {
            .full = f->full,
            .qos = f->qos,
            .no_local = f->no_local,
            .retain_as_published = f->retain_as_published,
            .exempt = f->exempt,
            .retain_handling = f->retain_handling,
            .subscription_id = f->subscription_id,
            .offset = f->offset,
            .jobs = f->jobs,
        };
        command_filter_put(list, &cf);
    }
}

static uint32_t encode_interest(struct replica *r,
                                const struct exchange_subscribe *x,
                                struct buf *out)
{
    struct buf changes = {0};
    uint32_t n = collect_interest(r, x, &changes);
    if (n > 0) {
        struct command c = {
            .type = COMMAND_INTEREST,
            .interest = {.changes = buf_bytes(&changes), .count = n}};
        command_encode(out, &c);
    }
    buf_close(&changes);
    return n > 0;
}

static struct bytes client_id_of(const struct replica *r, uint64_t session)
{
    struct machine_session found;
    return machine_session_by_id(r->machine, session, &found)
               ? found.client_id
               : (struct bytes){0};
}

static struct bytes username_of(const struct replica *r, uint64_t session)
{
    struct machine_session found;
    return machine_session_by_id(r->machine, session, &found)
               ? found.username
               : (struct bytes){0};
}

/* `*needs_log`: on a cluster of one, may the command be applied past the
 * log? */
static uint32_t encode_logged(struct replica *r, struct subscribing *s,
                              struct buf *out, bool *needs_log)
{
    struct buf list = {0};
    collect_logged(s, &list);
    if (s->logged_count > 0) {
        struct command c;
        if (s->x->remove) {
            c.type = COMMAND_UNSUBSCRIBE;
            c.unsubscribe =
                (struct command_unsubscribe){.session = s->x->session,
                                             .conn = s->x->conn,
                                             .filters = buf_bytes(&list),
                                             .count = s->logged_count};
        } else {
            c.type = COMMAND_SUBSCRIBE;
            c.subscribe = (struct command_subscribe){
                .session = s->x->session,
                .conn = s->x->conn,
                .client_id = client_id_of(r, s->x->session),
                .username = username_of(r, s->x->session),
                .filters = buf_bytes(&list),
                .count = s->logged_count};
        }
        *needs_log = machine_needs_log(r->machine, &c);
        if (*needs_log && c.type == COMMAND_SUBSCRIBE) {
            machine_subscribe_proposed(r->machine, s->x->session);
        }
        command_encode(out, &c);
    }
    buf_close(&list);
    return s->logged_count > 0;
}

static void subscribing_free(struct subscribing *s)
{
    mem_free(s->logged);
    mem_free(s);
}

static void take_quiet(struct replica *r, struct exchange_subscribe *x)
{
    struct buf out = {0};
    uint32_t n = encode_interest(r, x, &out);
    if (n > 0) {
        replica_propose_part(r, REPLICA_PART_SUBMIT, buf_bytes(&out), n, NULL,
                             NULL);
    }
    buf_close(&out);
    x->status = 0;
    replica_post(r, x->worker, &x->item);
}

/* `out` has n commands on the interest. */
static void propose(struct replica *r, struct subscribing *s, struct buf *out,
                    uint32_t n)
{
    s->taken = cluster_applied(r->cluster);
    replica_replay_proposed(r, s);
    list_push_back(&r->subscriptions.waiting, &s->link);
    bool needs_log = false;
    if (!s->x->quiet) {
        needs_log = s->x->durable;
        n += encode_logged(r, s, out, &needs_log);
    }
    if (r->alone && !needs_log) {
        struct machine_result results[2];
        int applied =
            n == 0 ? 0 : replica_apply_volatile(r, buf_bytes(out), results, 2);
        replica_subscribe_applied(r, s, s->taken, results, (uint32_t)applied);
    } else if (n == 0 && !replica_proposals_pending(r)) {
        replica_catch_up(r, s);
    } else {
        /* With nothing to say it still follows what others on this node said
         * of the same filter. */
        replica_propose_part(r, REPLICA_PART_SUBSCRIBE, buf_bytes(out), n, s,
                             NULL);
    }
}

void replica_take_subscribe(struct replica *r, struct exchange_subscribe *x)
{
    if (!x->quiet) {
        replica_tenant_admit_filters(r, x);
    } else if (!x->awaited) {
        take_quiet(r, x);
        return;
    }
    struct subscribing *s = mem_zalloc(1, sizeof(*s));
    s->x = x;
    list_init(&s->link);
    struct buf out = {0};
    uint32_t n = encode_interest(r, x, &out);
    if (r->incarnation == 0 && !r->alone) {
        replica_replay_abandon(r, s);
        list_push_back(&r->subscriptions.postponed, &s->link);
    } else {
        propose(r, s, &out, n);
    }
    buf_close(&out);
}

/* The incarnation was closed. What only said whom messages are for is said
 * again in the next one; of other commands nobody knows whether they count. */
static void subscribing_fail(struct replica *r, struct subscribing *s)
{
    list_remove(&s->link);
    replica_replay_abandon(r, s);
    if (s->logged_count == 0) {
        list_push_back(&r->subscriptions.postponed, &s->link);
        return;
    }
    s->x->status = ERR_UNKNOWN;
    replica_post(r, s->x->worker, &s->x->item);
    subscribing_free(s);
}

void replica_subscribe_closed(struct replica *r)
{
    while (!list_empty(&r->subscriptions.routing)) {
        subscribing_fail(r, container_of(r->subscriptions.routing.next,
                                         struct subscribing, link));
    }
    replica_catch_up_fail(r);
}

void replica_subscribe_again(struct replica *r)
{
    while (!list_empty(&r->subscriptions.postponed)) {
        struct subscribing *s = container_of(r->subscriptions.postponed.next,
                                             struct subscribing, link);
        struct buf out = {0};
        list_remove(&s->link);
        propose(r, s, &out, 0);
        buf_close(&out);
    }
}

/* Applied, and every other live node routes: the own workers are left. */
static void subscribing_known(struct replica *r, struct subscribing *s)
{
    list_remove(&s->link);
    list_push_back(&r->subscriptions.routing, &s->link);
}

void replica_subscribe_applied(struct replica *r, struct subscribing *s,
                               uint64_t index,
                               const struct machine_result *results,
                               uint32_t count)
{
    /* The SUBSCRIBE command, if any, is the last one. */
    if (s->logged_count > 0 && count > 0) {
        const struct machine_result *res = &results[count - 1];
        if (res->quota != NULL && s->x->cause == NULL) {
            s->x->cause = quota_refusal_text(res->quota);
        }
        for (uint32_t i = 0; i < s->logged_count; i++) {
            struct exchange_filter *f = &s->x->filters[s->logged[i]];
            if (res->ignored) {
                s->x->status = ERR_UNKNOWN;
            } else if (i < res->reason_count) {
                f->reason = res->reasons[i];
            }
        }
    }
    /* What changed for the routers goes out in the next epoch. */
    s->epoch = r->routes.epoch + 1;
    if (s->x->awaited) {
        s->x->awaited = false;
        buf_add_u64(&r->subscriptions.applied, s->epoch);
        buf_add_u64(&r->subscriptions.applied, s->x->conn);
        buf_add_u64(&r->subscriptions.applied, s->x->number);
        buf_add_u64(&r->subscriptions.applied, index);
    }
    replica_replay_applied(r, s);
    if (r->alone || s->x->quiet || PLANTED(suback_early)) {
        subscribing_known(r, s);
        return;
    }
    uint64_t cookie = ++r->subscriptions.barrier_cookie;
    (void)u64map_put(&r->subscriptions.barriers, cookie, s);
    cluster_barrier(r->cluster, index, cookie);
}

void replica_subscribe_lost(struct replica *r, struct subscribing *s)
{
    subscribing_fail(r, s);
}

void replica_subscribe_barrier(struct replica *r, uint64_t cookie, bool ok)
{
    struct subscribing *s = u64map_remove(&r->subscriptions.barriers, cookie);
    if (s == NULL) {
        return;
    }
    if (ok) {
        subscribing_known(r, s);
    } else {
        subscribing_fail(r, s);
    }
}

/* After the barrier, this node has every message that was acknowledged before
 * the SUBSCRIBE. */
static void look_up_retained(struct replica *r, struct exchange_subscribe *x)
{
    const struct retained_item *item =
        retained_get(machine_retained(r->machine), x->filters[0].full);
    x->retained = item != NULL ? message_ref(item->body->message) : NULL;
}

/* Every live node routes: the client may know. */
static void subscribing_answer(struct replica *r, struct subscribing *s)
{
    list_remove(&s->link);
    if (s->x->remove) {
        replica_replay_unsubscribed(r, s->x);
    } else if (s->x->retained_lookup) {
        look_up_retained(r, s->x);
    }
    replica_post(r, s->x->worker, &s->x->item);
    replica_replay_answered(r, s);
    subscribing_free(s);
}

/* The answer to a client's next message may arrive at any worker, which can
 * read it before the routes in its inbox. */
static void announce_applied(struct replica *r)
{
    struct buf *list = &r->subscriptions.applied;
    struct reader applied = reader_of(buf_bytes(list));
    size_t left = list->len;
    while (left > 0 && replica_routes_confirmed(r, reader_u64(&applied))) {
        struct exchange_subscribed *x = mem_zalloc(1, sizeof(*x));
        x->item.type = EXCHANGE_SUBSCRIBED;
        x->conn = reader_u64(&applied);
        x->number = reader_u64(&applied);
        x->index = reader_u64(&applied);
        replica_answer(r, EXCHANGE_CONN_WORKER(x->conn), &x->item);
        left = reader_left(&applied);
    }
    buf_consume(list, list->len - left);
}

void replica_subscribe_step(struct replica *r)
{
    announce_applied(r);
    replica_replays_step(r);
    while (!list_empty(&r->subscriptions.routing)) {
        struct subscribing *s = container_of(r->subscriptions.routing.next,
                                             struct subscribing, link);
        if (!replica_routes_confirmed(r, s->epoch)) {
            break; /* those behind came later */
        }
        subscribing_answer(r, s);
    }
}

void replica_subscribe_close(struct replica *r)
{
    replica_replays_destroy(r);
    replica_catch_up_close(r);
    list_splice_back(&r->subscriptions.waiting, &r->subscriptions.routing);
    list_splice_back(&r->subscriptions.waiting, &r->subscriptions.postponed);
    LIST_FOREACH_SAFE (it, &r->subscriptions.waiting) {
        struct subscribing *s = container_of(it, struct subscribing, link);
        exchange_free(&s->x->item);
        subscribing_free(s);
    }
    u64map_close(&r->subscriptions.barriers);
    buf_close(&r->subscriptions.applied);
}
