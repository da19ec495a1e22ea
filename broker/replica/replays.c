#include "broker/replica/replays.h"

#include "base/mem.h"
#include "broker/filter/index.h"
#include "broker/replica/internal.h"
#include "broker/state/model/replays.h"

#include <assert.h>

/* Estimated memory of an entry in a u64map, and of a filter in the index. */
#define MAP_ENTRY_BYTES   32U
#define INDEX_ENTRY_BYTES 512U

struct replica_replays {
    struct u64map clients;      /* conn -> struct client */
    struct filter_index *index; /* of u64map: conn -> struct wanted */
    struct filter_matches matches;
    struct list changed; /* clients for which the machine has ended a replay */
};

/* A connection with at least one replay. */
struct client {
    struct list link; /* in replica_replays.changed, or alone */
    uint64_t conn, session;
    uint64_t last_id;     /* of the messages before its first SUBSCRIBE */
    struct list replays;  /* by serial */
    struct list scanning; /* those that have started and have more slices */
    size_t bytes;
    uint32_t started; /* replays */
    bool durable;
    bool has_sent_ahead;
};

/* One filter of a client, which may have subscribed to it several times. */
struct wanted {
    struct filter_node *node;
    struct list filters; /* struct replay_filter, oldest first */
    /* The values that were sent ahead of their slice: message id -> the highest
     * serial that this copy stands for. */
    struct u64map ahead;
};

struct replay_filter {
    struct list link;      /* in wanted.filters */
    struct wanted *wanted; /* NULL: it gets no retained messages */
    struct replica_replay *replay;
    uint32_t subscription_id;
    uint8_t qos;
    bool no_local, existed;
};

struct replica_replay {
    struct list link, scan_link; /* in the client's lists */
    struct client *client;
    struct subscribing *request; /* NULL after the SUBACK */
    uint64_t serial;
    uint64_t taken; /* log index: what was retained later is delivered live */
    uint64_t applied_id; /* of the last message before it was applied */
    size_t bytes;
    bool applied, hurried, started;
    struct retained_cursor cursor; /* within filters[scanned] */
    /* The filters that the slices and the state machine have finished. */
    uint32_t scanned, queued;
    uint32_t count;
    struct replay_filter filters[]; /* as in the packet */
};

static struct replica_replays *replays_of(const struct replica *r)
{
    return r->subscriptions.replays;
}

static struct client *find_client(const struct replica *r, uint64_t conn)
{
    return u64map_get(&replays_of(r)->clients, conn);
}

static struct replica_replay *replay_of(const struct list *link)
{
    return container_of(link, struct replica_replay, link);
}

static struct wanted *wanted_at(struct filter_node *node, uint64_t conn)
{
    return node != NULL ? u64map_get(filter_node_value(node), conn) : NULL;
}

static struct replay_filter *newest_filter(const struct wanted *w)
{
    return container_of(w->filters.prev, struct replay_filter, link);
}

static struct bytes text_of(const struct replica *r,
                            const struct replay_filter *f)
{
    return filter_node_filter(replays_of(r)->index, f->wanted->node);
}

/* Valid until the next call. */
static const struct filter_matches *match(struct replica *r, struct bytes topic)
{
    struct replica_replays *all = replays_of(r);
    filter_index_match(all->index, topic, &all->matches);
    return &all->matches;
}

/* ---- creation and removal */

static void add_filter(struct replica *r, struct replica_replay *p,
                       struct replay_filter *f, const struct exchange_filter *x)
{
    struct filter_node *node = filter_index_add(replays_of(r)->index, x->full);
    struct wanted *w = wanted_at(node, p->client->conn);
    if (w == NULL) {
        w = mem_zalloc(1, sizeof(*w));
        w->node = node;
        list_init(&w->filters);
        (void)u64map_put(filter_node_value(node), p->client->conn, w);
    }
    *f = (struct replay_filter){.wanted = w,
                                .replay = p,
                                .subscription_id = x->subscription_id,
                                .qos = x->qos,
                                .no_local = x->no_local,
                                .existed = x->existed};
    list_push_back(&w->filters, &f->link);
    p->bytes += INDEX_ENTRY_BYTES + x->full.len;
}

static void remove_filter(struct replica *r, struct replay_filter *f)
{
    struct wanted *w = f->wanted;
    if (w == NULL) {
        return;
    }
    f->wanted = NULL;
    list_remove(&f->link);
    if (!list_empty(&w->filters)) {
        return;
    }
    struct client *c = f->replay->client;
    struct u64map *clients = filter_node_value(w->node);
    (void)u64map_remove(clients, c->conn);
    if (clients->count == 0) {
        u64map_close(clients);
        filter_index_remove(replays_of(r)->index, w->node);
    }
    c->bytes -= w->ahead.count * MAP_ENTRY_BYTES;
    u64map_close(&w->ahead);
    mem_free(w);
}

static struct client *make_client(struct replica *r,
                                  const struct exchange_subscribe *x)
{
    struct client *c = find_client(r, x->conn);
    if (c == NULL) {
        c = mem_alloc(sizeof(*c));
        *c = (struct client){.conn = x->conn,
                             .session = x->session,
                             .last_id = machine_last_id(r->machine),
                             .durable = x->durable};
        list_init(&c->link);
        list_init(&c->replays);
        list_init(&c->scanning);
        (void)u64map_put(&replays_of(r)->clients, c->conn, c);
    }
    return c;
}

static bool wants_retained(const struct exchange_filter *f)
{
    struct topic_filter parsed;
    return f->reason < 0x80 && f->retain_handling != 2 &&
           !(f->retain_handling == 1 && f->existed) &&
           topic_filter_parse(&parsed, f->full) == 0 &&
           !topic_filter_joins(&parsed);
}

static void create_replay(struct replica *r, struct subscribing *s)
{
    const struct exchange_subscribe *x = s->x;
    size_t size =
        sizeof(struct replica_replay) + x->count * sizeof(struct replay_filter);
    struct replica_replay *p = mem_zalloc(1, size);
    struct client *c = make_client(r, x);
    p->client = c;
    p->request = s;
    p->serial = x->replay_serial;
    p->taken = s->taken;
    p->bytes = size;
    p->count = x->count;
    for (uint32_t i = 0; i < x->count; i++) {
        if (wants_retained(&x->filters[i])) {
            add_filter(r, p, &p->filters[i], &x->filters[i]);
        }
    }
    struct list *before = c->replays.prev;
    while (before != &c->replays && replay_of(before)->serial > p->serial) {
        before = before->prev;
    }
    list_push_front(before, &p->link);
    list_init(&p->scan_link);
    c->bytes += p->bytes;
    s->replay = p;
}

static void destroy_replay(struct replica *r, struct replica_replay *p)
{
    for (uint32_t i = 0; i < p->count; i++) {
        remove_filter(r, &p->filters[i]);
    }
    if (p->request != NULL) {
        p->request->replay = NULL;
    }
    p->client->bytes -= p->bytes;
    p->client->started -= p->started;
    list_remove(&p->link);
    list_remove(&p->scan_link);
    retained_cursor_close(&p->cursor);
    mem_free(p);
}

/* The caller removes it from replica_replays.clients. */
static void destroy_client(struct replica *r, struct client *c)
{
    LIST_FOREACH_SAFE (it, &c->replays) {
        destroy_replay(r, replay_of(it));
    }
    assert(c->bytes == 0 && c->started == 0);
    list_remove(&c->link);
    mem_free(c);
}

struct replica_replays *replica_replays_create(void)
{
    struct replica_replays *all = mem_zalloc(1, sizeof(*all));
    all->index = filter_index_create(sizeof(struct u64map));
    list_init(&all->changed);
    return all;
}

void replica_replays_destroy(struct replica *r)
{
    struct replica_replays *all = replays_of(r);
    size_t cursor = 0;
    uint64_t conn = 0;
    struct client *c = NULL;
    while ((c = u64map_next(&all->clients, &cursor, &conn)) != NULL) {
        destroy_client(r, c);
    }
    u64map_close(&all->clients);
    filter_index_destroy(all->index);
    filter_matches_close(&all->matches);
    mem_free(all);
}

/* ---- messages to the worker */

/* Takes `x`. Frees the client if it has no replay left. */
static void post_status(struct replica *r, struct exchange_replay *x)
{
    struct client *c = find_client(r, x->conn);
    if (c != NULL && list_empty(&c->replays)) {
        destroy_client(r, u64map_remove(&replays_of(r)->clients, x->conn));
    } else if (c != NULL) {
        x->status = (struct exchange_replay_status){
            .oldest = replay_of(c->replays.next)->serial,
            .bytes = c->bytes,
            .started = c->started > 0,
            .has_slice = !list_empty(&c->scanning)};
    }
    replica_post(r, EXCHANGE_CONN_WORKER(x->conn), &x->item);
}

static void notify(struct replica *r, uint64_t conn, uint64_t seen)
{
    struct exchange_replay *x = exchange_replay_create(conn, REPLAY_NOTICE);
    x->seen = seen;
    post_status(r, x);
}

static void send_value(struct replica *r, const struct replay_filter *f,
                       struct message *m, enum exchange_delivery_kind kind)
{
    uint64_t conn = f->replay->client->conn;
    struct exchange_delivery *d =
        replica_delivery(r, EXCHANGE_CONN_WORKER(conn));
    d->kind = (uint8_t)kind;
    d->qos = m->qos < f->qos ? m->qos : f->qos;
    d->retain = true;
    d->conn = conn;
    d->subscription_id = f->subscription_id;
    d->subscription_id_count = f->subscription_id != 0;
    d->message = message_ref(m);
}

/* ---- slices */

static bool comes_from_machine(const struct replay_filter *f,
                               const struct message *m)
{
    return f->replay->client->durable && f->qos > 0 && m->qos > 0;
}

/* A new subscription gets later values live, with the retain flag until it is
 * applied. A repeated one lacks that flag, so its replay has to include the
 * values that this node was late to apply. */
static bool is_included(const struct replay_filter *f,
                        const struct retained_item *item)
{
    const struct replica_replay *p = f->replay;
    return item->set_index <= p->taken ||
           (f->existed && item->body->row.key <= p->applied_id &&
            item->body->message->origin != p->client->session);
}

static bool was_sent_ahead(const struct replay_filter *f, uint64_t id)
{
    return (uintptr_t)u64map_get(&f->wanted->ahead, id) >= f->replay->serial;
}

struct slice {
    struct replica *replica;
    struct replica_replay *replay;
    size_t count, bytes;        /* sent */
    size_t looked;              /* topics visited */
    const struct message *last; /* that was sent */
    bool cut;                   /* a match did not fit any more */
};

static void scan_item(void *ctx, const struct retained_item *item)
{
    struct slice *slice = ctx;
    const struct replica_replay *p = slice->replay;
    const struct replay_filter *f = &p->filters[p->scanned];
    struct message *m = item->body->message;
    if (!is_included(f, item) || comes_from_machine(f, m) ||
        was_sent_ahead(f, item->body->row.key)) {
        return;
    }
    if (slice->bytes >= EXCHANGE_REPLAY_BYTES) {
        slice->cut = true;
        return;
    }
    slice->count++;
    slice->bytes += message_size(m);
    slice->last = m;
    send_value(slice->replica, f, m, EXCHANGE_RETAINED);
}

/* Continues with the current filter; true when that is finished. */
static bool scan_filter(struct slice *slice)
{
    struct replica *r = slice->replica;
    struct replica_replay *p = slice->replay;
    p->cursor.done = false;
    retained_scan(machine_retained(r->machine),
                  text_of(r, &p->filters[p->scanned]), &p->cursor,
                  EXCHANGE_REPLAY_MESSAGES - slice->count, replica_now_ms(r),
                  scan_item, slice);
    slice->looked += p->cursor.looked;
    if (slice->cut) {
        struct bytes topic = message_topic(slice->last);
        buf_clear(&p->cursor.last);
        buf_add(&p->cursor.last, topic.p, topic.len);
    }
    return p->cursor.done && !slice->cut;
}

static void destroy_if_finished(struct replica *r, struct replica_replay *p)
{
    if (p->scanned < p->count) {
        return;
    }
    for (; p->client->durable && p->queued < p->count; p->queued++) {
        const struct replay_filter *f = &p->filters[p->queued];
        if (f->wanted != NULL &&
            machine_is_replaying(r->machine, p->client->session,
                                 text_of(r, f))) {
            return;
        }
    }
    destroy_replay(r, p);
}

/* May free `p`. */
static void send_slice(struct replica *r, struct replica_replay *p)
{
    struct slice slice = {.replica = r, .replay = p};
    while (p->scanned < p->count && slice.count < EXCHANGE_REPLAY_MESSAGES &&
           slice.bytes < EXCHANGE_REPLAY_BYTES &&
           slice.looked < REPLICA_RETAINED_LOOKS) {
        if (p->filters[p->scanned].wanted == NULL || scan_filter(&slice)) {
            buf_clear(&p->cursor.last);
            p->scanned++;
        }
    }
    if (p->scanned == p->count) {
        list_remove(&p->scan_link);
        destroy_if_finished(r, p);
    }
}

/* May free `p`. Until the subscription is applied, the values may be stale. */
static void start(struct replica *r, struct replica_replay *p)
{
    if (p->applied && !p->started) {
        p->started = true;
        p->client->started++;
        list_push_back(&p->client->scanning, &p->scan_link);
        send_slice(r, p);
    }
}

/* ---- single values, ahead of their slice */

/* Whether `item`, which matches the filter, is still due and may go ahead. */
static bool is_owed(const struct replica *r, const struct replay_filter *f,
                    const struct retained_item *item)
{
    const struct replica_replay *p = f->replay;
    const struct message *m = item->body->message;
    if (was_sent_ahead(f, item->body->row.key)) {
        return false;
    }
    if (comes_from_machine(f, m)) {
        uint64_t session = p->client->session;
        if (f->no_local && m->origin == session) {
            return false;
        }
        if (f->existed && machine_backlog_may_have(r->machine, session, item)) {
            return false; /* a copy would overtake the topic's older messages */
        }
        if (p->applied) {
            return machine_will_replay(r->machine, session, text_of(r, f),
                                       item);
        }
    }
    const struct replay_filter *current = &p->filters[p->scanned];
    return is_included(f, item) &&
           (f > current ||
            (f == current && !retained_cursor_passed(&p->cursor, item)));
}

static void send_ahead(struct replica *r, struct client *c, struct bytes topic)
{
    const struct retained_item *item =
        retained_get(machine_retained(r->machine), topic);
    if (item == NULL) {
        return;
    }
    const struct filter_matches *matches = match(r, topic);
    for (size_t i = 0; i < matches->count; i++) {
        struct wanted *w = wanted_at(matches->nodes[i], c->conn);
        if (w == NULL || !is_owed(r, newest_filter(w), item)) {
            continue;
        }
        const struct replay_filter *f = newest_filter(w);
        send_value(r, f, item->body->message, EXCHANGE_RETAINED);
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds serials */
        void *serial = (void *)(uintptr_t)f->replay->serial;
        if (u64map_put(&w->ahead, item->body->row.key, serial) == NULL) {
            c->bytes += MAP_ENTRY_BYTES;
        }
        c->has_sent_ahead = true;
    }
}

/* Until the subscription is applied, another client's update may be older than
 * the SUBSCRIBE, and the value that it replaces would then be stale. */
static bool follows_subscription(const struct replay_filter *f,
                                 const struct message *old,
                                 const struct message *successor)
{
    return f->replay->applied ||
           (successor->origin == f->replay->client->session &&
            !comes_from_machine(f, old));
}

void replica_on_retained_replaced(void *ctx, const struct message *successor)
{
    struct replica *r = ctx;
    if (replays_of(r)->clients.count == 0) {
        return;
    }
    struct bytes topic = message_topic(successor);
    const struct retained_item *item =
        retained_get(machine_retained(r->machine), topic);
    if (item == NULL) {
        return;
    }
    struct message *old = item->body->message;
    const struct filter_matches *matches = match(r, topic);
    for (size_t i = 0; i < matches->count; i++) {
        const struct u64map *clients = filter_node_value(matches->nodes[i]);
        size_t cursor = 0;
        uint64_t conn = 0;
        const struct wanted *w = NULL;
        while ((w = u64map_next(clients, &cursor, &conn)) != NULL) {
            const struct replay_filter *f = newest_filter(w);
            if (follows_subscription(f, old, successor) &&
                is_owed(r, f, item)) {
                send_value(r, f, old, EXCHANGE_REPLACED);
            }
        }
    }
}

void replica_replay_classify(struct replica *r, struct exchange_delivery *d,
                             uint64_t id)
{
    struct client *c = find_client(r, d->conn);
    if (c == NULL) {
        return;
    }
    d->later = id > c->last_id;
    if (!d->initial || !c->has_sent_ahead) {
        return;
    }
    const struct filter_matches *matches = match(r, message_topic(d->message));
    for (size_t i = 0; i < matches->count && !d->sent_ahead; i++) {
        struct wanted *w = wanted_at(matches->nodes[i], c->conn);
        const struct replay_filter *f = w != NULL ? newest_filter(w) : NULL;
        if (f != NULL && comes_from_machine(f, d->message) &&
            f->subscription_id == d->subscription_id && was_sent_ahead(f, id)) {
            (void)u64map_remove(&w->ahead, id);
            c->bytes -= MAP_ENTRY_BYTES;
            d->sent_ahead = true;
        }
    }
}

/* ---- the stages of a SUBSCRIBE or UNSUBSCRIBE */

static void note_match(void *ctx, const struct retained_item *item)
{
    *(bool *)ctx = true;
}

/* Also true if it would take long to find out. */
static bool matches_any(struct replica *r, const struct exchange_subscribe *x)
{
    const struct retained *retained = machine_retained(r->machine);
    if (retained_count(retained) == 0) {
        return false;
    }
    bool found = false;
    size_t looked = 0;
    for (uint32_t i = 0; i < x->count && !found; i++) {
        if (wants_retained(&x->filters[i])) {
            struct retained_cursor cursor = {0};
            retained_scan(retained, x->filters[i].full, &cursor, 1,
                          replica_now_ms(r), note_match, &found);
            looked += cursor.looked;
            found |= !cursor.done || looked > REPLICA_RETAINED_LOOKS;
            retained_cursor_close(&cursor);
        }
    }
    return found;
}

void replica_replay_proposed(struct replica *r, struct subscribing *s)
{
    assert(s->replay == NULL);
    if (!s->x->send_retained) {
        return;
    }
    if (matches_any(r, s->x)) {
        create_replay(r, s);
    }
    notify(r, s->x->conn, s->x->replay_serial);
}

static void review_later(struct replica *r, uint64_t conn)
{
    struct client *c = find_client(r, conn);
    if (c != NULL && list_empty(&c->link)) {
        list_push_back(&replays_of(r)->changed, &c->link);
    }
}

static bool repeats_filter(const struct exchange_subscribe *x)
{
    for (uint32_t i = 0; i < x->count; i++) {
        if (x->filters[i].existed) {
            return true;
        }
    }
    return false;
}

static void mark_applied(struct replica *r, struct subscribing *s)
{
    const struct exchange_subscribe *x = s->x;
    /* The first match may have been retained since the proposal. */
    if (s->replay == NULL && (x->durable || repeats_filter(x)) &&
        matches_any(r, x)) {
        create_replay(r, s);
    }
    struct replica_replay *p = s->replay;
    if (p == NULL) {
        return;
    }
    p->applied = true;
    p->applied_id = machine_last_id(r->machine);
    for (uint32_t i = 0; i < x->count; i++) {
        if (x->status != 0 || x->filters[i].reason >= 0x80) {
            remove_filter(r, &p->filters[i]);
        }
    }
    if (p->hurried) {
        start(r, p);
    }
}

void replica_replay_applied(struct replica *r, struct subscribing *s)
{
    const struct exchange_subscribe *x = s->x;
    if (x->durable) {
        review_later(r, x->conn); /* the command may have ended a replay */
    }
    if (!x->send_retained) {
        return;
    }
    mark_applied(r, s);
    struct exchange_replay *notice =
        exchange_replay_create(x->conn, REPLAY_APPLIED);
    for (uint32_t i = 0; i < x->count; i++) {
        if (x->filters[i].reason < 0x80) {
            buf_add_blob(&notice->topics, x->filters[i].full);
        }
    }
    post_status(r, notice);
}

void replica_replay_abandon(struct replica *r, struct subscribing *s)
{
    if (s->replay != NULL) {
        destroy_replay(r, s->replay);
    }
    if (s->x->send_retained) {
        notify(r, s->x->conn, s->x->replay_serial);
    }
}

void replica_replay_answered(struct replica *r, struct subscribing *s)
{
    struct replica_replay *p = s->replay;
    if (p != NULL) {
        assert(p->applied);
        uint64_t conn = p->client->conn;
        s->replay = NULL;
        p->request = NULL;
        start(r, p);
        notify(r, conn, 0);
    }
}

void replica_replay_unsubscribed(struct replica *r,
                                 const struct exchange_subscribe *x)
{
    if (find_client(r, x->conn) == NULL) {
        return;
    }
    for (uint32_t i = 0; i < x->count; i++) {
        const struct exchange_filter *ended = &x->filters[i];
        while (ended->reason < 0x80) {
            const struct wanted *w = wanted_at(
                filter_index_get(replays_of(r)->index, ended->full), x->conn);
            if (w == NULL) {
                break;
            }
            struct replay_filter *oldest =
                container_of(w->filters.next, struct replay_filter, link);
            if (oldest->replay->request != NULL) {
                break; /* its SUBSCRIBE has followed this UNSUBSCRIBE */
            }
            remove_filter(r, oldest);
        }
    }
}

/* ---- requests and progress */

static void serve(struct replica *r, struct client *c,
                  const struct exchange_replay *x)
{
    struct reader topics = reader_of(buf_bytes(&x->topics));
    switch (x->kind) {
    case REPLAY_SLICE:
        if (!list_empty(&c->scanning)) {
            send_slice(r, container_of(c->scanning.next, struct replica_replay,
                                       scan_link));
        }
        break;
    case REPLAY_HURRY:
        LIST_FOREACH_SAFE (it, &c->replays) {
            replay_of(it)->hurried = true;
            start(r, replay_of(it));
        }
        break;
    case REPLAY_LOOKUP:
        while (reader_left(&topics) > 0) {
            send_ahead(r, c, reader_blob(&topics));
        }
        break;
    case REPLAY_CLOSE:
        destroy_client(r, u64map_remove(&replays_of(r)->clients, c->conn));
        break;
    case REPLAY_NOTICE:
    case REPLAY_APPLIED:
        assert(false);
    }
}

void replica_take_replay(struct replica *r, struct exchange_replay *x)
{
    struct client *c = find_client(r, x->conn);
    if (c != NULL) {
        serve(r, c, x);
    }
    if (x->kind == REPLAY_CLOSE) {
        exchange_free(&x->item);
    } else {
        post_status(r, x);
    }
}

void replica_on_replayed(void *ctx, uint64_t node, uint64_t conn)
{
    struct replica *r = ctx;
    if (node == r->self) {
        review_later(r, conn);
    }
}

void replica_replays_step(struct replica *r)
{
    LIST_FOREACH_SAFE (link, &replays_of(r)->changed) {
        struct client *c = container_of(link, struct client, link);
        list_remove(link);
        LIST_FOREACH_SAFE (it, &c->replays) {
            destroy_if_finished(r, replay_of(it));
        }
        notify(r, c->conn, 0);
    }
}
