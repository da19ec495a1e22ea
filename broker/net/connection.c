#include "broker/net/connection.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/net/connection_private.h"
#include "broker/session/disconnects.h"
#include "broker/session/listener_share.h"

#include <assert.h>

/* Longest time between two looks at a connection. */
#define LOOK_AGAIN_S 60u
/* The resolution of a connection's duration; 32 bits then last 13 years. */
#define DURATION_TICK_MS 100U

/* ---- what sessions ask for */

static void on_session_close(void *connection, uint8_t reason)
{
    connection_close(connection);
}

static void on_session_hold(void *connection)
{
    struct connection *c = connection;
    c->held = true;
    if (c->session != NULL && session_is_let_in(c->session)) {
        connection_not_beginner(c);
    }
    connection_set_reading(c);
}

/* Not here and now: the caller may be in the midst of another session. */
static void on_session_resume(void *connection)
{
    struct connection *c = connection;
    if (!c->held || c->state != CONNECTION_OPEN) {
        return;
    }
    c->held = false;
    c->resumed = true;
    connection_not_beginner(c);
    list_remove(&c->link);
    list_push_back(&c->set->resumed, &c->link);
}

/* Enough for what a client sends before it goes; a hostile one cannot keep us
 * here. */
#define DRAIN_READS 16

static void on_session_drain(void *connection, bool parting)
{
    struct connection *c = connection;
    bool busy = c->set->busy;
    if (parting) {
        c->parting = true;
        connection_forget_bucket(c);
    }
    connection_feed_kept(c); /* it may have been held until now */
    for (int i = 0; i < DRAIN_READS && c->state == CONNECTION_OPEN; i++) {
        c->set->busy = false;
        connection_on_readable(c);
        if (!c->set->busy) {
            break;
        }
        busy = true;
    }
    c->set->busy = busy;
}

static void on_pool_write(struct outbox *o)
{
    connection_write(container_of(o, struct connection, out));
}

#define CONN_NUMBER_MASK ((UINT64_C(1) << 48) - 1)

void connections_init(struct connections *cs, struct event_base *base,
                      struct session_host *host)
{
    *cs = (struct connections){.base = base, .host = host};
    /* Numbers are not used again by a later process of this node: what the log
     * says of an earlier one's connections must not hit ours. */
    cs->numbers = clock_wall_ms() / 1000 << 16;
    cs->input = mem_alloc(CONNECTION_INPUT_SIZE);
    keepalive_init(&cs->wheel, clock_boot_ms() / 1000);
    list_init(&cs->beginners);
    list_init(&cs->resumed);
    list_init(&cs->closing);
    list_init(&cs->dead);
    list_init(&cs->throttled);
    list_init(&cs->claims);
    list_init(&cs->postponed);
    list_init(&cs->bulk);
    for (unsigned i = 0; i < CONNECTION_LISTENERS_MAX; i++) {
        list_init(&cs->draining[i]);
    }
    connections_watch_begin(cs);
    cs->refill = evtimer_new(base, connections_on_refill, cs);
    if (cs->refill == NULL) {
        fatal("net", "cannot create an event");
    }
    host->close = on_session_close;
    host->hold = on_session_hold;
    host->resume = on_session_resume;
    host->drain = on_session_drain;
    host->pool.write = on_pool_write;
}

void connections_wake(struct connections *cs)
{
    if (!cs->awake) {
        cs->awake = true;
        cs->host->now_ms = clock_boot_ms();
    }
}

/* ---- life */

static uint32_t now_ticks(const struct connections *cs)
{
    return (uint32_t)(cs->host->now_ms / DURATION_TICK_MS);
}

/* This worker's part of what the node may have. */
static size_t beginners_max(const struct connections *cs)
{
    uint32_t workers = cs->host->workers == 0 ? 1 : cs->host->workers;
    uint32_t max = cs->host->limits.unauthenticated_max;
    uint32_t part = max / workers + (max % workers != 0);
    return part > 0 && part < CONNECTION_BEGINNERS_MAX
               ? part
               : CONNECTION_BEGINNERS_MAX;
}

/* The oldest one after the older half, which is spared; see connection.h. */
static struct connection *beginner_to_displace(struct connections *cs)
{
    struct list *link = cs->beginners.next;
    for (size_t i = 0; i < (cs->beginner_count - 1) / 2; i++) {
        link = link->next;
    }
    return container_of(link, struct connection, link);
}

static void add_beginner(struct connection *c)
{
    struct connections *cs = c->set;
    list_push_back(&cs->beginners, &c->link);
    cs->beginner_count++;
    cs->beginner_bytes += connection_beginner_bytes(c);
    if (cs->beginner_count > beginners_max(cs)) {
        refusal_note(&cs->refusals, REFUSAL_BEGINNERS, cs->host->now_ms, NULL,
                     NULL, "too many unauthenticated connections; closing one");
        connection_kill(beginner_to_displace(cs));
    }
    connections_check_beginners(cs);
}

void connection_open(struct connections *cs, const struct stream *stream,
                     const struct connection_origin *origin)
{
    struct connection *c = mem_alloc(sizeof *c);
    *c = (struct connection){.set = cs,
                             .seen_ms = (uint32_t)cs->host->now_ms,
                             .listener = (uint16_t)origin->listener,
                             .state = CONNECTION_OPENING,
                             .weight_kib = (uint8_t)stream_weight_kib(stream),
                             .opened_ticks = now_ticks(cs),
                             .stream = *stream};
    outbox_init(&c->out, &cs->host->pool);
    keepalive_item_init(&c->alive);
    keepalive_set(&cs->wheel, &c->alive,
                  cs->host->limits.connect_timeout_ms / 1000 + 1);
    list_init(&c->link);
    cs->count++;
    add_beginner(c);
    connection_begin_opening(c, origin);
}

void connection_begin_session(struct connection *c, const char *listener_name,
                              const struct stream_peer *peer)
{
    assert(c->state == CONNECTION_OPENING && c->session == NULL);
    struct connections *cs = c->set;
    struct session_peer p = {
        .connection = c,
        .conn =
            EXCHANGE_CONN(cs->host->worker, ++cs->numbers & CONN_NUMBER_MASK),
        .out = &c->out,
        .listener =
            cs->policies == NULL ? c->listener : cs->policies[c->listener],
        .listener_name = listener_name,
        .address = peer->address,
        .username = peer->username,
        .certificate_name = peer->certificate_name,
        .psk_login = peer->psk_login,
        .port = peer->port};
    c->state = CONNECTION_OPEN;
    c->session = session_create(cs->host, &p);
    session_count_towards(c->session, c->listener);
    connection_set_reading(c);
}

bool connection_arrive(struct connection *c, const struct stream_peer *peer)
{
    const struct connections_events *e = &c->set->events;
    uint64_t ticket = 0;
    if (e->arrived != NULL && !e->arrived(e->ctx, c->listener, peer, &ticket)) {
        connection_kill(c);
        return false;
    }
    if (ticket != 0) {
        connection_more(c)->ticket = ticket;
    }
    return true;
}

struct connection_more *connection_more(struct connection *c)
{
    if (c->more == NULL) {
        c->more = mem_zalloc(1, sizeof *c->more);
        list_init(&c->more->bucket.link);
    }
    return c->more;
}

void connection_trim_more(struct connection *c)
{
    const struct connection_more *m = c->more;
    if (m != NULL && m->opening == NULL && m->ticket == 0 &&
        m->bucket.owner == NULL && m->claim.owner == NULL &&
        m->drain.owner == NULL) {
        mem_free(c->more);
        c->more = NULL;
    }
}

/* ---- reading or not */

static bool reading_wanted(const struct connection *c)
{
    switch ((enum connection_state)c->state) {
    case CONNECTION_OPENING:
        return !c->blocked && !c->away;
    case CONNECTION_OPEN: /* resumed: what is kept is first */
        return c->mute || (!c->held && !c->resumed && !c->stalled &&
                           !c->throttled && !c->starved && !c->deaf);
    case CONNECTION_DRAINING:
        return c->mute || (c->finished && !c->deaf);
    case CONNECTION_CLOSING:
    case CONNECTION_DEAD:
        break;
    }
    return false;
}

/* No descriptor will tell of it. Who has not begun is read at once. */
static void read_again(struct connection *c)
{
    if (c->begun && list_empty(&c->link)) {
        list_push_back(&c->set->resumed, &c->link);
    }
}

void connection_set_reading(struct connection *c)
{
    c->reading = reading_wanted(c);
    connection_watch(c);
    if (c->reading && c->again) {
        read_again(c);
    }
}

void connection_heed_wants(struct connection *c)
{
    if (c->state == CONNECTION_DEAD) {
        return;
    }
    unsigned wants = c->stream.ops->wants(&c->stream);
    c->again = (wants & STREAM_WANTS_TURN) != 0;
    c->deaf = (wants & STREAM_DEAF) != 0;
    c->mute = (wants & STREAM_MUTE) != 0;
    if ((wants & (STREAM_WANTS_OUTPUT | STREAM_DEAF)) != 0) {
        connection_block(c);
    }
    connection_set_reading(c);
}

void connection_not_beginner(struct connection *c)
{
    if (c->begun) {
        return;
    }
    c->set->beginner_bytes -= connection_beginner_bytes(c);
    c->begun = true;
    c->set->beginner_count--;
    list_remove(&c->link);
}

static void begin_draining(struct connection *c)
{
    assert(c->listener < CONNECTION_LISTENERS_MAX);
    struct connections *cs = c->set;
    struct connection_drain *d = &connection_more(c)->drain;
    *d = (struct connection_drain){.owner = c, .since_ms = cs->host->now_ms};
    list_init(&d->link);
    list_push_back(&cs->draining[c->listener], &d->link);
    if (c->listener >= cs->draining_end) {
        cs->draining_end = c->listener + 1U;
    }
    c->state = CONNECTION_DRAINING;
    keepalive_set(&cs->wheel, &c->alive, CONNECTION_LINGER_S);
}

void connection_linger(struct connection *c)
{
    assert(c->state == CONNECTION_OPENING);
    connection_not_beginner(c);
    connection_unblock(c);
    begin_draining(c);
    connection_drained(c);
}

void connection_close(struct connection *c)
{
    if (c->state != CONNECTION_OPEN) {
        return;
    }
    connection_not_beginner(c);
    c->state = CONNECTION_CLOSING;
    c->resumed = false; /* its session ends */
    list_remove(&c->link);
    list_push_back(&c->set->closing, &c->link);
    connection_set_reading(c);
}

void connection_kill(struct connection *c)
{
    if (c->state == CONNECTION_DEAD) {
        return;
    }
    if (c->state == CONNECTION_DRAINING) {
        list_remove(&c->more->drain.link);
    }
    connection_not_beginner(c);
    c->state = CONNECTION_DEAD;
    list_remove(&c->link);
    connection_set_reading(c);
    connection_forget_output(c);
    connection_forget_bucket(c);
    if (c->away) {
        connection_cancel_opening(c);
        return;
    }
    connection_forget_opening(c);
    list_push_back(&c->set->dead, &c->link);
}

void connection_break(struct connection *c)
{
    if (c->state != CONNECTION_OPEN || !c->begun) {
        connection_kill(c);
        return;
    }
    c->broken = true;
    connection_forget_output(c);
    read_again(c);
}

static void connection_free(struct connection *c)
{
    assert(c->state == CONNECTION_DEAD && c->session == NULL);
    list_remove(&c->link);
    keepalive_remove(&c->alive);
    connection_forget_output(c);
    outbox_close(&c->out);
    connection_forget_kept(c);
    connection_unwatch(c);
    c->stream.ops->close(&c->stream);
    c->set->count--;
    const struct connections_events *e = &c->set->events;
    if (e->left != NULL) {
        e->left(e->ctx, c->listener, c->more == NULL ? 0 : c->more->ticket);
    }
    if (c->set->tracer != NULL) {
        tracer_forget(c->set->tracer, c);
    }
    mem_free(c->more);
    mem_free(c);
}

void connection_drained(struct connection *c)
{
    if (!c->finished) {
        c->finished = true;
        if (c->set->tracer != NULL) {
            tracer_forget(c->set->tracer, c);
        }
        c->stream.ops->finish(&c->stream);
        connection_set_reading(c);
    }
}

static struct connection *first(struct list *l)
{
    return container_of(l->next, struct connection, link);
}

static void end_session(struct connection *c)
{
    struct session *s = c->session;
    connection_trace_blocked(c);
    c->session = NULL;
    if (s == NULL) {
        return;
    }
    uint64_t ticks = (uint32_t)(now_ticks(c->set) - c->opened_ticks);
    const struct disconnect end =
        session_record_end(s, ticks * DURATION_TICK_MS);
    if (c->set->tracer != NULL) {
        tracer_closing(c->set->tracer, &(struct trace_end){c, s}, &end);
    }
    session_destroy(s);
}

/* ---- parts of a turn */

/* Resumed in the midst of its authentication. */
static void begin_again(struct connection *c)
{
    c->begun = false;
    add_beginner(c);
}

void connections_resume(struct connections *cs)
{
    struct list now;
    list_init(&now);
    list_splice_back(&now, &cs->resumed);
    while (!list_empty(&now)) {
        struct connection *c = first(&now);
        list_remove(&c->link);
        cs->busy = true;
        if (c->broken) {
            on_session_drain(c, false);
        }
        if ((c->broken || c->hung_up) &&
            (c->state != CONNECTION_OPEN || session_postpones_end(c->session))) {
            continue;
        }
        if (c->broken) {
            session_hear_out(c->session);
            connection_kill(c);
            continue;
        }
        if (c->hung_up) {
            connection_close(c);
            continue;
        }
        if (c->resumed) {
            c->resumed = false;
            if (!session_is_let_in(c->session)) {
                begin_again(c);
            }
            c->seen_ms = (uint32_t)cs->host->now_ms;
            keepalive_set(&cs->wheel, &c->alive, 1); /* its limit may be new */
            connection_feed_kept(c);
            connection_set_reading(c);
        }
        if (c->again) {
            connection_on_readable(c);
        }
    }
}

/* A session's end may end others. */
static void end_closing(struct connections *cs)
{
    while (!list_empty(&cs->closing)) {
        struct connection *c = first(&cs->closing);
        end_session(c);
        connection_forget_kept(c);
        if (c->out.bytes > OUTBOX_WRITE_AT && cs->host->pool.ledger.pressure) {
            connection_kill(c); /* its output is memory that the node needs */
            continue;
        }
        if (c->broken || (c->out.bytes == 0 && !c->ended)) {
            connection_kill(c); /* nothing that a reset could destroy */
            continue;
        }
        list_remove(&c->link);
        begin_draining(c);
        outbox_mark_ack(&c->out);
        outbox_hasten(&c->out);
    }
}

void connections_end_sessions(struct connections *cs)
{
    for (;;) {
        end_closing(cs);
        bool any = false;
        LIST_FOREACH_LINK (link, &cs->dead) {
            struct connection *c = container_of(link, struct connection, link);
            any |= c->session != NULL;
            end_session(c);
        }
        if (!any && list_empty(&cs->closing)) {
            return;
        }
    }
}

/* The oldest DRAINING connection whose slot is needed, or NULL. Its peer has
 * had the most time to read the last packets. */
static struct connection *next_to_evict(struct connections *cs)
{
    const struct connections_events *e = &cs->events;
    if (e->may_linger == NULL) {
        return NULL;
    }
    const struct connection_drain *oldest = NULL;
    for (unsigned i = 0; i < cs->draining_end; i++) {
        if (list_empty(&cs->draining[i]) || e->may_linger(e->ctx, i)) {
            continue;
        }
        const struct connection_drain *d =
            container_of(cs->draining[i].next, struct connection_drain, link);
        if (oldest == NULL || d->since_ms < oldest->since_ms) {
            oldest = d;
        }
    }
    return oldest == NULL ? NULL : oldest->owner;
}

void connections_reap(struct connections *cs)
{
    LIST_FOREACH_SAFE (link, &cs->dead) {
        struct connection *c = container_of(link, struct connection, link);
        if (c->session == NULL) {
            connection_free(c);
        }
    }
    for (struct connection *c; (c = next_to_evict(cs)) != NULL;) {
        connection_flush(c); /* its output may have been postponed */
        connection_kill(c);
        connection_free(c);
    }
    connections_feed_starved(cs);
}

void connections_trace(struct connections *cs, struct trace *const *traces,
                       size_t count)
{
    if (count == 0) {
        tracer_destroy(cs->tracer);
        cs->tracer = NULL;
    } else if (cs->tracer == NULL) {
        cs->tracer = tracer_create(traces, count);
    } else {
        tracer_set(cs->tracer, traces, count);
    }
}

bool connections_pending(const struct connections *cs)
{
    return !list_empty(&cs->resumed) || !list_empty(&cs->closing) ||
           !list_empty(&cs->dead) || !list_empty(&cs->host->pool.deliveries) ||
           !list_empty(&cs->host->pool.acks) || !list_empty(&cs->postponed) ||
           !list_empty(&cs->bulk);
}

/* ---- time */

/* Until the next look at a connection whose session allows `limit_ms` of
 * silence, `idle_ms` of which have passed. */
static uint64_t next_look_s(const struct connections *cs, uint64_t limit_ms,
                            uint64_t idle_ms)
{
    if (limit_ms == 0) {
        return LOOK_AGAIN_S;
    }
    if (limit_ms == cs->host->limits.connect_timeout_ms) {
        return 1; /* keep alive may take its place any time */
    }
    uint64_t left_s = (limit_ms - idle_ms + 999) / 1000;
    return left_s < LOOK_AGAIN_S ? left_s : LOOK_AGAIN_S;
}

static void look_at_opening(struct connection *c)
{
    const struct session_host *h = c->set->host;
    unsigned limit_ms = h->limits.connect_timeout_ms;
    uint32_t passed_ms = (uint32_t)h->now_ms - c->seen_ms;
    if (limit_ms == 0 || passed_ms < limit_ms) {
        keepalive_set(&c->set->wheel, &c->alive, 1);
        return;
    }
    counter_add(COUNTER_CLIENT_CONNECT_TIMEOUT, 1);
    connection_log_timeout(c);
    connection_kill(c);
}

static uint32_t idle_ms_of(const struct connection *c)
{
    return (uint32_t)c->set->host->now_ms - c->seen_ms;
}

static bool is_silent(const struct connection *c)
{
    uint64_t limit_ms = session_idle_limit_ms(c->session);
    return limit_ms > 0 && idle_ms_of(c) >= limit_ms && !c->held && !c->starved;
}

static void look(void *ctx, struct keepalive_item *item)
{
    struct connections *cs = ctx;
    struct connection *c = container_of(item, struct connection, alive);
    if (c->state == CONNECTION_OPENING) {
        look_at_opening(c);
        return;
    }
    if (c->state == CONNECTION_OPEN && c->reading && is_silent(c)) {
        connection_on_readable(c); /* this machine may have stood still */
    }
    if (c->state == CONNECTION_CLOSING) {
        keepalive_set(&cs->wheel, &c->alive, 1);
        return; /* what it says last is not written yet */
    }
    if (c->state != CONNECTION_OPEN) {
        connection_kill(c); /* lingered long enough */
        return;
    }
    if (!is_silent(c)) {
        uint64_t limit_ms = session_idle_limit_ms(c->session);
        uint32_t idle_ms = idle_ms_of(c);
        uint64_t idle = c->held || limit_ms < idle_ms ? 0 : idle_ms;
        keepalive_set(&cs->wheel, &c->alive, next_look_s(cs, limit_ms, idle));
        return;
    }
    if (!session_is_let_in(c->session)) {
        connection_log_timeout(c);
    }
    session_idle_expired(c->session);
    connection_close(c);
}

void connections_tick(struct connections *cs)
{
    keepalive_advance(&cs->wheel, cs->host->now_ms / 1000, look, cs);
    connections_review_starved(cs);
}

static void disconnect_one(void *ctx, struct keepalive_item *item)
{
    const uint8_t *reason = ctx;
    struct connection *c = container_of(item, struct connection, alive);
    if (c->state == CONNECTION_OPEN) {
        session_disconnect(c->session, *reason);
        connection_close(c);
    } else if (c->state == CONNECTION_OPENING) {
        connection_kill(c);
    }
}

void connections_disconnect(struct connections *cs, uint8_t reason)
{
    keepalive_foreach(&cs->wheel, disconnect_one, &reason);
}

static void kill_one(void *ctx, struct keepalive_item *item)
{
    connection_kill(container_of(item, struct connection, alive));
}

void connections_close(struct connections *cs)
{
    connections_end_sessions(cs); /* who is closing lingers: in the wheel */
    keepalive_foreach(&cs->wheel, kill_one, NULL);
    connections_end_sessions(cs);
    connections_reap(cs);
    assert(cs->count == 0);
    tracer_destroy(cs->tracer);
    event_free(cs->refill);
    connections_watch_end(cs);
    mem_free(cs->input);
    cs->input = NULL;
}
