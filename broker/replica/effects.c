#include "base/budget.h"
#include "base/counter.h"
#include "base/discard.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/report/mistake.h"
#include "broker/replica/internal.h"
#include "broker/replica/job_properties.h"
#include "broker/replica/lateness.h"
#include "broker/replica/settings_version.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/quota/refusals.h"

#include <assert.h>

#define REPLICA_DELIVERIES_CHUNK 512u
#define QOS2_LOOP_RESENDS        3U

/* Bytes that wait for one worker. Beyond the first, this node's publishers wait
 * for it. Those of other nodes cannot be held without holding up the log: what
 * the machine does not keep is dropped beyond the others, QoS 0 first. Clients
 * that miss QoS 1 or 2 this way are disconnected. */
#define BACKLOG_MAX       (1u << 20)
#define BACKLOG_FULL_QOS0 (8u << 20)
#define BACKLOG_FULL      (256u << 20)

static void link_item(struct replica_chain *c, struct inbox_item *item)
{
    item->next = NULL;
    if (c->last != NULL) {
        c->last->next = item;
    } else {
        c->first = item;
    }
    c->last = item;
}

/* Is its message in memory whether or not it waits for the worker? */
static bool is_kept(const struct exchange_delivery *d)
{
    return d->kind != EXCHANGE_PUBLISH && !d->publishes &&
           (d->kind != EXCHANGE_MEMBER || d->seq != 0);
}

static void close_chunk(struct replica_outgoing *o)
{
    struct exchange_deliveries *d = o->deliveries;
    if (d == NULL) {
        return;
    }
    for (size_t i = 0; i < d->count; i++) {
        const struct message *m = d->v[i].message;
        d->bytes += sizeof d->v[i];
        if (!is_kept(&d->v[i]) && m != NULL && m != o->counted) {
            d->bytes += message_size(m);
            o->counted = m;
        }
    }
    d->backlog = &o->backlog;
    atomic_fetch_add_explicit(&o->backlog, d->bytes, memory_order_relaxed);
    link_item(&o->items, &d->item);
    o->deliveries = NULL;
}

static size_t backlog_of(const struct replica *r, unsigned worker)
{
    return atomic_load_explicit(&r->out[worker].backlog, memory_order_relaxed);
}

/* All workers together may be a quarter of the memory budget behind. */
static size_t backlog_limit(const struct replica *r)
{
    uint64_t share = budget_limit() / 4 / r->workers;
    return share < BACKLOG_FULL ? (size_t)share : BACKLOG_FULL;
}

/* Tells the worker which clients miss `m`: the group member `conn`, or with 0
 * the subscribers of its topic. Once even these notes take too much memory, one
 * note per chunk stands for every client. */
static void add_gap(struct replica *r, unsigned worker, const struct message *m,
                    uint64_t conn)
{
    const struct exchange_deliveries *open = r->out[worker].deliveries;
    size_t limit = backlog_limit(r);
    bool precise = backlog_of(r, worker) <= limit + limit / 8;
    if (!precise && open != NULL &&
        open->v[open->count - 1].kind == EXCHANGE_GAP &&
        open->v[open->count - 1].conn == 0 &&
        open->v[open->count - 1].message == NULL) {
        return;
    }
    struct exchange_delivery *d = replica_delivery(r, worker);
    d->kind = EXCHANGE_GAP;
    if (precise && conn != 0) {
        d->conn = conn;
    } else if (precise) {
        d->message =
            message_create(&(struct message_parts){.topic = message_topic(m)});
    }
}

void replica_send_gap(struct replica *r)
{
    for (unsigned w = 0; w < r->workers; w++) {
        replica_delivery(r, w)->kind = EXCHANGE_GAP;
    }
}

/* Is there no room at the worker for a message that nobody keeps? Counted.
 * `conn` is the group member that it is for, or 0. */
static bool is_shed(struct replica *r, unsigned worker, const struct message *m,
                    uint64_t conn)
{
    size_t backlog = backlog_of(r, worker);
    if (backlog <= BACKLOG_FULL_QOS0 ||
        (m->qos > 0 && backlog <= backlog_limit(r))) {
        return false;
    }
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_QUEUE_FULL, 1);
    discard_note(COUNTER_DELIVERY_DROPPED_QUEUE_FULL,
                 bytes_str("worker thread backlog"), 1);
    if (m->qos > 0) {
        add_gap(r, worker, m, conn);
    }
    return true;
}

void replica_post(struct replica *r, unsigned worker, struct inbox_item *item)
{
    assert(worker < r->workers);
    close_chunk(&r->out[worker]);
    link_item(&r->out[worker].items, item);
}

void replica_answer(struct replica *r, unsigned worker, struct inbox_item *item)
{
    assert(worker < r->workers);
    link_item(&r->out[worker].answers, item);
    r->answers = true;
}

void replica_answer_batch(struct replica *r, struct exchange_batch *b)
{
    unsigned way = b->worker;
    size_t most = BACKLOG_MAX;
    for (unsigned w = 0; b->waiters != NULL && w < r->workers; w++) {
        size_t backlog = backlog_of(r, w);
        if (backlog > most) {
            most = backlog;
            way = w;
        }
    }
    replica_answer(r, way, &b->item);
}

struct exchange_delivery *replica_delivery(struct replica *r, unsigned worker)
{
    assert(worker < r->workers);
    struct replica_outgoing *o = &r->out[worker];
    if (o->deliveries != NULL &&
        o->deliveries->count >= REPLICA_DELIVERIES_CHUNK) {
        close_chunk(o);
    }
    if (o->deliveries == NULL) {
        o->deliveries = mem_zalloc(1, sizeof(*o->deliveries));
        o->deliveries->item.type = EXCHANGE_DELIVERIES;
    }
    return exchange_deliveries_add(o->deliveries);
}

/* The filters of an OPENED were noted as offsets while its text grew. */
static void finish_opening(struct replica *r)
{
    struct exchange_opened *x = r->opening;
    if (x == NULL) {
        return;
    }
    r->opening = NULL;
    for (uint32_t i = 0; i < x->count; i++) {
        x->filters[i].full.p = x->text.data + (uintptr_t)x->filters[i].full.p;
    }
}

static void post_chain(struct inbox *to, struct replica_chain *c)
{
    if (c->first != NULL) {
        inbox_post_chain(to, c->first, c->last);
        *c = (struct replica_chain){0};
    }
}

/* One post instead of two, where nobody can be overtaken. */
static void join_chains(struct replica_outgoing *o)
{
    if (o->answers.first == NULL) {
        return;
    }
    if (o->items.first == NULL) {
        o->items = o->answers;
    } else {
        o->items.last->next = o->answers.first;
        o->items.last = o->answers.last;
    }
    o->answers = (struct replica_chain){0};
}

void replica_effects_flush(struct replica *r)
{
    bool apart = r->answers && r->publishes && r->workers > 1;
    finish_opening(r);
    for (unsigned w = 0; w < r->workers; w++) {
        struct replica_outgoing *o = &r->out[w];
        close_chunk(o);
        o->counted = NULL;
        if (!apart) {
            join_chains(o);
        }
        post_chain(o->inbox, &o->items);
    }
    for (unsigned w = 0; apart && w < r->workers; w++) {
        post_chain(r->out[w].inbox, &r->out[w].answers);
    }
    r->publishes = false;
    r->answers = false;
}

/* ---- the machine's effects */

/* For a connection of this process? What is replayed from the log after a
 * start concerns connections of an earlier one, with the same numbers. */
static bool is_ours(const struct replica *r, uint64_t node)
{
    return node == r->self && r->incarnation != 0;
}

static void on_opened(void *ctx, const struct machine_opened *o)
{
    struct replica *r = ctx;
    finish_opening(r);
    if (!is_ours(r, o->node)) {
        return;
    }
    if (r->publishes) {
        /* What the client says now comes behind its will, on all workers. */
        replica_effects_flush(r);
    }
    unsigned worker = EXCHANGE_CONN_WORKER(o->conn);
    struct exchange_opened *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_OPENED;
    x->index = o->index;
    x->conn = o->conn;
    x->session = o->session;
    x->present = o->present;
    x->durable = o->durable;
    x->expiry_s = o->expiry_s;
    if (r->evicted != 0 && !o->present) {
        x->predecessor = r->evicted;
        worker = EXCHANGE_CONN_WORKER(r->evicted);
    }
    r->evicted = 0;
    replica_post(r, worker, &x->item);
    r->opening = x;
    replica_bans_opened(r, o->session);
}

static void on_subscription(void *ctx, uint64_t node, uint64_t conn,
                            const struct machine_subscription *s)
{
    struct replica *r = ctx;
    struct exchange_opened *x = r->opening;
    if (x == NULL || x->conn != conn || !is_ours(r, node)) {
        return;
    }
    if ((x->count & (x->count - 1)) == 0) {
        size_t cap = x->count == 0 ? 1 : (size_t)x->count * 2;
        x->filters = mem_realloc(x->filters, cap * sizeof(*x->filters));
    }
    x->filters[x->count++] = (struct exchange_filter){
        .full = {.p = (const uint8_t *)(uintptr_t)x->text.len,
                 .len = s->full.len},
        .qos = s->qos,
        .no_local = s->no_local,
        .retain_as_published = s->retain_as_published,
        .exempt = s->exempt,
        .retain_handling = s->retain_handling,
        .subscription_id = s->subscription_id,
        .existed = true,
    };
    buf_add(&x->text, s->full.p, s->full.len);
}

static void on_close_connection(void *ctx, uint64_t node, uint64_t conn,
                                uint64_t session, uint8_t reason)
{
    struct replica *r = ctx;
    if (!is_ours(r, node)) {
        return;
    }
    if (r->answers) {
        replica_effects_flush(r); /* what it is still to be told goes before */
    }
    struct exchange_close *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_CLOSE;
    x->conn = conn;
    x->session = session;
    x->reason = reason;
    /* Only a session that is not in the log gives way without its CLOSED. */
    struct machine_session found;
    bool is_evicted = r->alone && reason == REASON_SESSION_TAKEN_OVER &&
                      session != 0 &&
                      !machine_session_by_id(r->machine, session, &found);
    r->evicted = is_evicted ? conn : 0;
    if (session == 0 && reason == REASON_QUOTA_EXCEEDED) { /* a refused OPEN */
        const struct quota_refusal *refusal =
            machine_quotas(r->machine)->refusals->latest;
        x->cause = refusal != NULL ? quota_refusal_text(refusal) : NULL;
    }
    replica_post(r, EXCHANGE_CONN_WORKER(conn), &x->item);
}

static void set_subscription_ids(struct exchange_delivery *d,
                                 const uint32_t *ids, size_t n)
{
    d->subscription_id_count = (uint32_t)n;
    if (n == 1) {
        d->subscription_id = ids[0];
    } else if (n > 1) {
        d->subscription_ids = mem_dup(ids, n * sizeof(*ids));
    }
}

static bool speaks_5_0(const struct replica *r, uint64_t session)
{
    struct machine_session s;
    return machine_session_by_id(r->machine, session, &s) &&
           s.version == MQTT_5_0;
}

/* `job` is the group's entry that the message stands for, or NULL. */
static void set_message(const struct replica *r, struct exchange_delivery *d,
                        struct message *msg, const struct group_entry *job)
{
    if (job == NULL) {
        d->message = message_ref(msg);
        return;
    }
    d->group = job->group->row.key;
    d->job = groups_job_of(job);
    bool asked = job->member != NULL && job->member->jobs.properties;
    if ((asked || job->group->policy.job_properties) &&
        speaks_5_0(r, d->session)) {
        /* A member with job options has made its group durable, so the
         * policy has the limit that applies. */
        const uint32_t *limit = asked && job->member->jobs.max_deliveries
                                    ? &job->group->policy.max_deliveries
                                    : NULL;
        d->message =
            job_properties_add(msg, job->row.key, job->deliveries, job->due_ms,
                               asked ? d->job.ack_timeout_s : 0, limit);
    } else {
        d->message = message_ref(msg);
    }
}

static void on_deliver(void *ctx, const struct machine_delivery *m)
{
    struct replica *r = ctx;
    if (!is_ours(r, m->node)) {
        return;
    }
    struct exchange_delivery *d =
        replica_delivery(r, EXCHANGE_CONN_WORKER(m->conn));
    d->kind = EXCHANGE_DELIVER;
    d->qos = m->qos;
    d->dup = m->dup;
    d->begun = m->begun;
    d->initial = m->initial;
    d->retain = m->retain;
    d->conn = m->conn;
    d->session = m->session;
    d->seq = m->seq;
    set_subscription_ids(d, m->subscription_ids, m->subscription_id_count);
    set_message(r, d, m->message, m->job);
    replica_replay_classify(r, d, m->message_id);
    struct machine_session s;
    if (m->dup && m->qos == 2 && m->job != NULL &&
        machine_session_by_id(r->machine, m->session, &s)) {
        mistake_note_repeated(MISTAKE_QOS2_LOOP, s.client_id, m->job->row.key,
                              QOS2_LOOP_RESENDS);
    }
}

static void on_pubrel(void *ctx, uint64_t node, uint64_t conn, uint64_t session,
                      uint64_t seq)
{
    struct replica *r = ctx;
    if (!is_ours(r, node)) {
        return;
    }
    struct exchange_delivery *d =
        replica_delivery(r, EXCHANGE_CONN_WORKER(conn));
    d->kind = EXCHANGE_PUBREL;
    d->conn = conn;
    d->session = session;
    d->seq = seq;
    const struct group_entry *job =
        machine_queued_job(r->machine, session, seq);
    if (job != NULL) {
        d->group = job->group->row.key;
        d->job = groups_job_of(job);
    }
}

static void on_group_deliver(void *ctx, const struct group_member *m,
                             uint64_t entry, struct message *msg, bool dup)
{
    struct replica *r = ctx;
    unsigned worker = EXCHANGE_CONN_WORKER(m->conn);
    if (!is_ours(r, m->node) ||
        (entry == 0 && is_shed(r, worker, msg, m->conn))) {
        return;
    }
    struct exchange_delivery *d = replica_delivery(r, worker);
    const struct group_entry *job =
        entry != 0 ? groups_entry(m->group->groups, entry) : NULL;
    d->kind = EXCHANGE_MEMBER;
    /* The member may have subscribed again between an offer and its claim. */
    d->qos = job != NULL ? job->handed : m->qos;
    d->dup = dup;
    d->retain_as_published = m->retain_as_published;
    if (m->subscription_id != 0) {
        d->subscription_id = m->subscription_id;
        d->subscription_id_count = 1;
    }
    d->conn = m->conn;
    d->session = m->session;
    d->seq = entry;
    d->group = m->group->row.key;
    set_message(r, d, msg, job);
}

static void on_group_offer(void *ctx, const struct group_member *m,
                           uint64_t entry)
{
    struct replica *r = ctx;
    const struct command_ack_range claim = {.session = m->group->row.key,
                                            .first = entry,
                                            .count = m->session,
                                            .kind = COMMAND_ACK_GROUP_CLAIM};
    if (is_ours(r, m->node)) {
        command_ack_put(&r->claims, &claim);
        r->claim_count++;
    }
}

static void on_group_revoke(void *ctx, const struct group_member *m,
                            uint64_t id)
{
    struct replica *r = ctx;
    if (!is_ours(r, m->node)) {
        return;
    }
    struct exchange_delivery *d =
        replica_delivery(r, EXCHANGE_CONN_WORKER(m->conn));
    d->kind = EXCHANGE_REVOKE;
    d->conn = m->conn;
    d->session = m->session;
    d->seq = id;
    d->group = m->durable ? 0 : m->group->row.key;
}

static void on_group_notice(void *ctx, const struct group_member *m,
                            enum group_notice notice)
{
    static const uint8_t kinds[] = {[GROUP_NOTICE_RECALL] = EXCHANGE_JOB_RECALL,
                                    [GROUP_NOTICE_POLICY] = EXCHANGE_JOB_POLICY,
                                    [GROUP_NOTICE_LEFT] = EXCHANGE_JOB_LEFT};
    struct replica *r = ctx;
    if (!is_ours(r, m->node)) {
        return;
    }
    struct exchange_delivery *d =
        replica_delivery(r, EXCHANGE_CONN_WORKER(m->conn));
    d->kind = kinds[notice];
    d->conn = m->conn;
    d->session = m->session;
    d->group = m->group->row.key;
    d->job = groups_job_terms(m);
}

/* Most durable messages have just been delivered to that worker. */
static void add_publish(struct replica *r, unsigned worker, struct message *msg)
{
    const struct exchange_deliveries *open = r->out[worker].deliveries;
    struct exchange_delivery *d =
        open != NULL ? &open->v[open->count - 1] : NULL;
    if (d != NULL && d->kind == EXCHANGE_DELIVER && d->message == msg &&
        !d->publishes) {
        d->publishes = true;
        return;
    }
    d = replica_delivery(r, worker);
    d->kind = EXCHANGE_PUBLISH;
    d->message = message_ref(msg);
}

static void on_request_failed(void *ctx, struct message *reply)
{
    (void)replica_calls_offer(ctx, reply, true);
}

static bool on_publish(void *ctx, struct message *msg, uint64_t index)
{
    struct replica *r = ctx;
    /* Local-only clients must not get the messages of an earlier time. They do
     * need the changes to the retained messages that they were sent. */
    if (replica_is_starting(r) && !msg->retain) {
        return false;
    }
    bool is_reply =
        r->calls.awaited.count > 0 && replica_calls_offer(r, msg, true);
    uint64_t workers = replica_workers_for(r, message_topic(msg));
    bool found = workers != 0;
    r->publishes |= found;
    while (workers != 0) {
        unsigned w = (unsigned)__builtin_ctzll(workers);
        workers &= workers - 1;
        if (!is_shed(r, w, msg, 0)) {
            add_publish(r, w, msg);
        }
    }
    return found || is_reply;
}

static void on_route(void *ctx, struct bytes filter, uint64_t nodes,
                     bool durable)
{
    if (awaited_is_key(filter)) {
        replica_calls_set_nodes(ctx, filter, nodes);
    } else {
        replica_route_changed(ctx, filter, nodes, durable);
    }
}

static void on_group_changed(void *ctx, const struct group *g,
                             const struct group_member *m, bool joined)
{
    replica_group_changed(ctx, g, m, joined);
}

/* Every replica applies: the leader counts and tells for all. A replay after a
 * start is told to nobody. */
static bool tells_all(const struct replica *r)
{
    return r->incarnation != 0 && cluster_is_leader(r->cluster);
}

static void on_counted(void *ctx, int counter, uint64_t n)
{
    if (tells_all(ctx)) {
        counter_add((enum counter)counter, n);
    }
}

static void on_fired(void *ctx, uint64_t late_ms)
{
    if (tells_all(ctx)) {
        lateness_add(late_ms);
    }
}

static bool is_delivery(int counter)
{
    return (counter > COUNTER_DELIVERY_DROPPED &&
            counter <= COUNTER_DELIVERY_DROPPED_NODE_LOST) ||
           counter == COUNTER_DELIVERY_DROPPED_OVERTAKEN ||
           counter == COUNTER_DELIVERY_DROPPED_BACKLOG_FULL;
}

static void on_dropped(void *ctx, int counter, uint64_t n)
{
    on_counted(ctx, counter, n);
    /* And the sum of them. */
    if (is_delivery(counter)) {
        on_counted(ctx, COUNTER_DELIVERY_DROPPED, n);
    } else if (counter == COUNTER_DROPPED_QUOTA ||
               counter == COUNTER_DROPPED_STORAGE_FULL) {
        on_counted(ctx, COUNTER_MESSAGES_DROPPED, n);
    }
}

static void on_mistake(void *ctx, int kind, struct bytes subject)
{
    if (tells_all(ctx)) {
        mistake_note((enum mistake_kind)kind, subject);
    }
}

static bool is_chosen_overflow(struct replica *r, int counter,
                               struct bytes queue)
{
    const struct group *g =
        counter == COUNTER_DELIVERY_DROPPED_QUEUE_FULL
            ? groups_named(machine_groups(r->machine), queue)
            : NULL;
    return g != NULL && g->policy.overflow != SHARE_REJECT;
}

static void on_discarded(void *ctx, int counter, struct bytes queue, uint64_t n)
{
    struct replica *r = ctx;
    if (!tells_all(r)) {
        return;
    }
    if (is_chosen_overflow(r, counter, queue)) {
        discard_note_chosen((enum counter)counter, queue, n);
    } else if (counter != COUNTER_MESSAGES_DELAYED_UNMATCHED) {
        discard_note((enum counter)counter, queue, n);
    } else if (replica_now_ms(r) >= r->unmatched_log_ms) {
        r->unmatched_log_ms = replica_now_ms(r) + DISCARD_LOG_INTERVAL_MS;
        log_warning("delayed",
                    "a step's result or a delayed message matched no "
                    "subscriber; it is kept for a week and can be replayed");
    }
}

static void on_session_ended(void *ctx, const struct machine_client *who)
{
    const struct replica *r = ctx;
    if (r->access != NULL && tells_all(r)) {
        access_session_ended(r->access, who->client_id, who->username,
                             who->peer, who->listener);
    }
}

static void expect_client(const struct replica *r,
                          const struct machine_client *c)
{
    replica_expect_client(r, c->client_id, c->peer, c->username);
}

static void on_client_closed(void *ctx, const struct machine_client *who,
                             uint8_t reason)
{
    if (replica_is_redirect(reason)) {
        expect_client(ctx, who);
    }
}

/* One worker of the cluster publishes the event: that of the client's next
 * connection, so that "connected" follows it, or else one of the leader. */
static void on_client_lost(void *ctx, const struct machine_lost *lost)
{
    struct replica *r = ctx;
    const struct machine_client *c = &lost->client;
    expect_client(r, c);
    if (lost->next_node != 0 ? !is_ours(r, lost->next_node) : !tells_all(r)) {
        return;
    }
    size_t len = c->client_id.len + c->username.len + c->peer.len;
    struct exchange_lost *x = mem_alloc(sizeof(*x) + len);
    *x = (struct exchange_lost){.item.type = EXCHANGE_LOST,
                                .node = lost->node,
                                .port = lost->port,
                                .version = lost->version,
                                .client_id_len = (uint32_t)c->client_id.len,
                                .username_len = (uint32_t)c->username.len,
                                .address_len = (uint32_t)c->peer.len};
    bytes_put(bytes_put(bytes_put(x->text, c->client_id), c->username),
              c->peer);
    replica_post(r, EXCHANGE_CONN_WORKER(lost->next_conn), &x->item);
}

uint64_t replica_settings_version(const struct replica *r)
{
    return atomic_load(&r->settings_version);
}

static void on_setting(void *ctx, struct bytes name, struct bytes value)
{
    struct replica *r = ctx;
    atomic_fetch_add(&r->settings_version, 1);
    replica_bans_changed(ctx, name, value);
    replica_database_changed(ctx, name, value);
    replica_config_changed(ctx, name, value);
    replica_tenants_note_setting(r, name);
    replica_clock_changed(name, value);
}

const struct machine_events replica_machine_events = {
    .opened = on_opened,
    .subscription = on_subscription,
    .close_connection = on_close_connection,
    .deliver = on_deliver,
    .pubrel = on_pubrel,
    .group_deliver = on_group_deliver,
    .publish = on_publish,
    .replayed = replica_on_replayed,
    .request_failed = on_request_failed,
    .retained_replaced = replica_on_retained_replaced,
    .route = on_route,
    .group_changed = on_group_changed,
    .dropped = on_dropped,
    .counted = on_counted,
    .fired = on_fired,
    .session_ended = on_session_ended,
    .client_lost = on_client_lost,
    .client_closed = on_client_closed,
    .setting = on_setting,
    .discarded = on_discarded,
    .mistake = on_mistake,
    .group_offer = on_group_offer,
    .group_revoke = on_group_revoke,
    .group_notice = on_group_notice,
    .fanout_done = replica_fanout_done,
};

/* ---- the live set */
static struct exchange_nodes *nodes_item(struct replica *r,
                                         const struct cluster_status *s)
{
    struct exchange_nodes *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_NODES;
    x->self = r->self;
    x->live = cluster_live(r->cluster);
    if (replica_is_starting(r)) {
        x->live &= ~CLUSTER_NODE_BIT(r->self); /* an earlier incarnation */
    }
    x->incarnation = r->incarnation;
    x->level = machine_level(r->machine);
    x->hears_leader = r->start_progress.hears_leader;
    x->catching_up = r->start_progress.advances;
    x->v = mem_zalloc(s->member_count + 1, sizeof(*x->v));
    for (size_t i = 0; i < s->member_count; i++) {
        const struct cluster_member *m = &s->members[i];
        if (!m->live || m->id == r->self) {
            continue;
        }
        struct exchange_peer *p = &x->v[x->count++];
        p->id = m->id;
        p->incarnation = m->incarnation;
        memcpy(p->address, m->address, sizeof(p->address));
    }
    return x;
}

void replica_send_nodes(struct replica *r)
{
    struct cluster_status status;
    cluster_status(r->cluster, &status);
    r->nodes_sent = true;
    for (unsigned w = 0; w < r->workers; w++) {
        replica_post(r, w, &nodes_item(r, &status)->item);
    }
}

void replica_send_incarnation(struct replica *r, uint64_t node,
                              uint64_t incarnation)
{
    for (unsigned w = 0; w < r->workers; w++) {
        struct exchange_node *x = mem_zalloc(1, sizeof(*x));
        x->item.type = EXCHANGE_INCARNATION;
        x->node = node;
        x->incarnation = incarnation;
        replica_post(r, w, &x->item);
    }
}
