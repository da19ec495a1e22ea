/* Repairs two-way topics whose retained value has changed on both brokers.
 *
 * Two values that cross replace each other, so each broker ends with the other
 * one's value. The bridge therefore remembers the values that may have crossed.
 * Once the topic is idle, the value that passed last is published again on the
 * broker that it came from. The local broker is first asked whether it needs
 * that. The remote one cannot be asked, and a repair would replace a newer
 * value that waits there. So repairs wait for a pause in the incoming messages.
 * A value that arrives while a repair is on its way is a conflict with that
 * repair, and wins.
 *
 * MQTT does not show where the remote broker's backlog ends. The bridge assumes
 * that it ends at the first pause, or after CATCH_UP_MAX_MS. A burst that fills
 * the remote broker's in-flight window also delays its values. The bridge then
 * expects them for LATE_MS, and repairs nothing until the burst has ended.
 * Silence is a pause only if the remote broker answers pings. A stall counts as
 * a burst, because it may hide one.
 *
 * The values stay different until the topic's next change if a reload or a new
 * leader loses this table, if the remote broker refuses the repair, or if they
 * cross at QoS 0. They also do if the remote value arrives later than expected,
 * because it then looks like a new change. A fetch cannot show a deletion, so a
 * repair after an outage undoes one that the remote broker has not queued. */
#include "base/mem.h"
#include "broker/bridge/pair_private.h"

#define PAUSE_MS        2000U
#define CATCH_UP_MAX_MS 60000U
#define IDLE_MS         1000U
#define LATE_MS         5000U
#define PING_AFTER_MS   (IDLE_MS / 2)
/* Unacknowledged incoming messages: half of the smallest usual window. */
#define BURST_COUNT 10U
/* An MQTT 3 broker refuses a message by closing the connection. */
#define LOST_REPAIRS_MAX 3U
/* A repair can cross the next remote change, and so cause another. The topic
 * must therefore be idle twice as long after each, up to this many times. */
#define DOUBLINGS_MAX 4U
/* Further values are not remembered, and so not repaired. */
#define BYTES_MAX (32U << 20)
/* Few of the values in a burst have crossed, so they leave room for others. */
#define BURST_BYTES_MAX (BYTES_MAX / 2)

struct conflict {
    /* By the side that it came from, with the other side's topic; or NULL. */
    struct message *values[2];
    uint64_t passed_ms[2]; /* when it passed the remote connection */
    uint64_t fetch_ms;     /* of a SUBSCRIBE that the remote value may answer */
    uint64_t late_until_ms; /* a late remote value is expected until then */
    bool awaits_lookup;     /* of the local value; both values are set */
    bool is_repaired;       /* the remote value is on its way back */
    bool local_is_last; /* it was acknowledged after the remote value arrived */
    unsigned lost_repairs; /* their connection ended */
    unsigned doublings;    /* of the idle time before the next repair */
    uint64_t key;
    struct list link;
};

void conflicts_init(struct pair *p)
{
    p->conflicts = (struct conflicts){0};
    list_init(&p->conflicts.list);
}

void conflicts_on_remote_up(struct pair *p)
{
    p->conflicts.is_catching_up = true;
    p->conflicts.ping_ms = 0;
    p->conflicts.incoming_ms = p->now_ms;
    p->conflicts.resync_ms = p->now_ms;
}

/* ---- the table */

static size_t cost_of(const struct message *m)
{
    return m != NULL ? message_size(m) : 0;
}

static void set_value(struct conflicts *all, struct conflict *c, enum side from,
                      struct message *m)
{
    if (c->values[from] != NULL) {
        all->bytes -= cost_of(c->values[from]);
        message_unref(c->values[from]);
    }
    c->awaits_lookup = false;
    c->is_repaired = false;
    bool fits = m != NULL && all->bytes + cost_of(m) <= BYTES_MAX;
    c->values[from] = fits ? message_ref(m) : NULL;
    all->bytes += cost_of(c->values[from]);
}

static struct bytes local_topic_of(const struct transfer *t)
{
    return bytes_of(t->local_topic, t->local_topic_len);
}

/* Adds a missing entry if `may_cross` is set and it fits. */
static struct conflict *find(struct conflicts *all, const struct transfer *t,
                             bool may_cross)
{
    uint64_t key = bridge_digest(local_topic_of(t));
    struct conflict *c = u64map_get(&all->topics, key);
    if (c == NULL && may_cross && all->bytes < BYTES_MAX) {
        c = mem_zalloc(1, sizeof *c);
        c->key = key;
        all->bytes += sizeof *c;
        list_push_back(&all->list, &c->link);
        (void)u64map_put(&all->topics, key, c);
    }
    return c;
}

static void forget(struct conflicts *all, struct conflict *c)
{
    set_value(all, c, SIDE_LOCAL, NULL);
    set_value(all, c, SIDE_REMOTE, NULL);
    all->bytes -= sizeof *c;
    list_remove(&c->link);
    mem_free(u64map_remove(&all->topics, c->key));
}

static bool values_differ(const struct conflict *c)
{
    const struct message *local = c->values[SIDE_LOCAL];
    const struct message *remote = c->values[SIDE_REMOTE];
    return local != NULL && remote != NULL &&
           !bytes_equal(message_payload(local), message_payload(remote));
}

/* The remote values can change unseen during the outage, so their repairs start
 * again after a fetch. */
void conflicts_on_remote_down(struct pair *p)
{
    sender_drop_repairs(&p->senders[SIDE_REMOTE]);
    LIST_FOREACH_SAFE (it, &p->conflicts.list) {
        struct conflict *c = container_of(it, struct conflict, link);
        c->lost_repairs += c->is_repaired;
        c->is_repaired = false;
        c->awaits_lookup = false;
        if (c->lost_repairs >= LOST_REPAIRS_MAX) {
            forget(&p->conflicts, c);
        } else if (values_differ(c)) {
            resync_require_fetch(p);
        }
    }
}

/* ---- waiting */

static bool is_idle(struct pair *p, const struct conflict *c, enum side from)
{
    if (c->values[from] == NULL) {
        return true;
    }
    enum side to = other_side(from);
    struct bytes topic = message_topic(c->values[from]);
    struct buf *source = &p->relay.topic;
    (void)topics_carry(&p->settings->topics, to, topic, source);
    return p->now_ms >= c->passed_ms[from] + IDLE_MS &&
           sender_last_retained(&p->senders[to], topic) == NULL &&
           sender_last_retained(&p->senders[from], buf_bytes(source)) == NULL;
}

static bool has_caught_up(struct pair *p)
{
    return !p->conflicts.is_catching_up && p->resync.state >= RESYNC_CURRENT &&
           resync_unsent(p) == UNSENT_NONE;
}

/* Whether no value of this topic is on its way or expected. */
static bool is_at_rest(struct pair *p, const struct conflict *c)
{
    return p->now_ms >= c->late_until_ms &&
           p->now_ms >= p->conflicts.late_until_ms &&
           is_idle(p, c, SIDE_LOCAL) && is_idle(p, c, SIDE_REMOTE);
}

/* No message arrives while the remote window stays full, which is no pause. */
static void note_backlog(struct pair *p)
{
    struct conflicts *all = &p->conflicts;
    if (p->senders[SIDE_LOCAL].count >= BURST_COUNT) {
        all->burst_until_ms = p->now_ms + IDLE_MS;
    }
    if (p->senders[SIDE_LOCAL].slow_count > 0) {
        all->incoming_ms = p->now_ms;
        all->blocked_ms = p->now_ms;
    }
}

/* Pings the remote broker while its silence would be taken for a pause. */
static void note_stall(struct pair *p)
{
    struct conflicts *all = &p->conflicts;
    struct peer *remote = &p->peers[SIDE_REMOTE];
    if (remote->pings == remote->pongs) {
        bool was_stalled = all->is_stalled; /* that was no round trip */
        if (all->ping_ms != 0) {
            all->round_trip_ms = p->now_ms - all->ping_ms;
        }
        all->ping_ms = 0;
        all->is_stalled = false;
        bool awaits_pause = all->bytes > 0 || all->is_catching_up ||
                            p->now_ms < all->burst_until_ms;
        if (was_stalled ||
            (awaits_pause && p->now_ms >= remote->heard_ms + PING_AFTER_MS)) {
            peer_ping(remote);
        }
        return;
    }
    all->ping_ms = all->ping_ms != 0 ? all->ping_ms : p->now_ms;
    uint64_t since_ms =
        remote->heard_ms > all->ping_ms ? remote->heard_ms : all->ping_ms;
    if (p->now_ms >= since_ms + IDLE_MS + 2 * all->round_trip_ms) {
        all->is_stalled = true;
        all->incoming_ms = p->now_ms;
        all->burst_until_ms = p->now_ms + IDLE_MS;
        all->late_until_ms = p->now_ms + LATE_MS;
    }
}

static bool is_in_pause(const struct pair *p)
{
    return p->now_ms >= p->conflicts.incoming_ms + IDLE_MS;
}

static bool has_backlog(const struct pair *p)
{
    return p->now_ms < p->conflicts.burst_until_ms ||
           p->now_ms < p->resync.known_until_ms;
}

/* Whether the remote broker may hold a newer value behind other messages. */
static bool may_be_outdated(const struct pair *p, const struct conflict *c)
{
    const struct conflicts *all = &p->conflicts;
    bool has_waited =
        p->now_ms >= c->passed_ms[SIDE_REMOTE] + CATCH_UP_MAX_MS &&
        p->now_ms >= all->blocked_ms + CATCH_UP_MAX_MS;
    return has_backlog(p) || !(is_in_pause(p) || has_waited) ||
           p->now_ms < c->passed_ms[SIDE_REMOTE] + (IDLE_MS << c->doublings);
}

/* ---- messages */

/* A pause that outlasts the local value's upload shows that no older remote
 * value follows. So a later one has replaced it on both brokers. */
void conflicts_on_received(struct pair *p, const struct transfer *t)
{
    struct conflicts *all = &p->conflicts;
    if (all->bytes == 0) {
        return;
    }
    note_backlog(p);
    if (all->pause_ms < p->now_ms && is_in_pause(p) && !has_backlog(p) &&
        has_caught_up(p)) {
        all->pause_ms = p->now_ms;
    }
    struct conflict *c = t->message->retain ? find(all, t, false) : NULL;
    if (c != NULL && all->pause_ms >= c->passed_ms[SIDE_LOCAL] + IDLE_MS &&
        all->pause_ms > c->late_until_ms && !has_backlog(p) &&
        has_caught_up(p) && is_at_rest(p, c)) {
        set_value(all, c, SIDE_LOCAL, NULL);
    }
}

void conflicts_on_incoming(struct pair *p, const struct transfer *t,
                           struct bytes remote_topic)
{
    struct conflicts *all = &p->conflicts;
    all->incoming_ms = t->source != 0 ? p->now_ms : all->incoming_ms;
    note_backlog(p);
    if (!t->message->retain ||
        !relay_is_two_way(p, t->origin, t->message, remote_topic)) {
        return;
    }
    struct conflict *c = find(all, t, true);
    if (c != NULL) {
        bool is_fetching =
            all->is_catching_up || p->now_ms < p->resync.known_until_ms;
        set_value(all, c, SIDE_REMOTE, t->message);
        c->passed_ms[SIDE_REMOTE] = p->now_ms;
        c->local_is_last = false;
        c->fetch_ms = is_fetching ? p->resync.fetch_ms : UINT64_MAX;
    }
}

void conflicts_on_outgoing(struct pair *p, const struct transfer *t)
{
    struct conflict *c =
        t->message->retain ? find(&p->conflicts, t, false) : NULL;
    if (c != NULL) {
        /* The previous value must not return, even if this one is refused. */
        set_value(&p->conflicts, c, SIDE_LOCAL, NULL);
    }
}

void conflicts_on_accepted(struct pair *p, const struct transfer *t)
{
    struct conflicts *all = &p->conflicts;
    const struct peer_terms *terms = &p->peers[SIDE_REMOTE].terms;
    if (!t->message->retain || t->superseded || !terms->retain ||
        !relay_is_two_way(p, t->origin, t->message, local_topic_of(t))) {
        return;
    }
    bool is_repair = t->repair_ms != 0;
    uint64_t sent_ms = t->sent_ms != 0 ? t->sent_ms : p->now_ms;
    sent_ms = is_repair ? t->repair_ms : sent_ms;
    bool may_cross = all->is_catching_up && terms->session_present &&
                     sent_ms <= p->resync.fetch_ms;
    note_backlog(p);
    bool is_in_burst = sent_ms < all->burst_until_ms;
    may_cross |= is_in_burst && (is_repair || all->bytes < BURST_BYTES_MAX);
    struct conflict *c = find(all, t, may_cross);
    if (c != NULL && is_repair && c->is_repaired && !may_cross) {
        forget(all, c); /* or the next remote change would be a conflict */
    } else if (c != NULL) {
        c->late_until_ms = p->now_ms + (is_in_burst ? LATE_MS : 0);
        set_value(all, c, SIDE_LOCAL, t->message);
        c->passed_ms[SIDE_LOCAL] = sent_ms;
        c->local_is_last = true;
    }
}

/* ---- repairs */

static void review(struct pair *p, struct conflict *c)
{
    const struct message *remote = c->values[SIDE_REMOTE];
    bool differ = values_differ(c) && !c->is_repaired;
    if (differ && may_be_outdated(p, c)) {
        return;
    }
    /* A fetched value may be the old one that the local one has replaced. */
    bool remote_may_win =
        c->passed_ms[SIDE_LOCAL] <= c->passed_ms[SIDE_REMOTE] &&
        c->passed_ms[SIDE_LOCAL] <= c->fetch_ms;
    if (differ && !remote_may_win && c->local_is_last) {
        c->awaits_lookup = true;
        pair_lock(p);
        buf_add_blob(&p->port.lookup.topics, message_topic(remote));
        pair_unlock(p);
        return;
    }
    if (differ && remote_may_win) {
        c->is_repaired = true;
        c->doublings += c->doublings < DOUBLINGS_MAX;
        relay_return(p, SIDE_REMOTE, remote);
        return;
    }
    forget(&p->conflicts, c);
}

/* The entry stays, because the repair can cross another value. */
static void restore_local(struct pair *p, const struct conflict *c)
{
    /* The remote broker may then have stored the two in either order. */
    bool was_in_flight = c->passed_ms[SIDE_LOCAL] <= c->passed_ms[SIDE_REMOTE];
    relay_return(p, SIDE_LOCAL, c->values[SIDE_LOCAL]);
    const struct message *returned = c->values[SIDE_REMOTE];
    if (was_in_flight && returned != NULL) {
        relay_return(p, SIDE_REMOTE, returned);
    }
}

/* Restores the local values that the remote ones have in fact replaced. */
static void collect_lookups(struct pair *p)
{
    pair_lock(p);
    struct buf digests = p->port.lookup.digests;
    p->port.lookup.digests = (struct buf){0};
    pair_unlock(p);
    for (struct reader r = reader_of(buf_bytes(&digests));
         reader_left(&r) > 0;) {
        struct conflict *c = u64map_get(&p->conflicts.topics, reader_u64(&r));
        uint64_t stored = reader_u64(&r);
        if (c == NULL || !c->awaits_lookup) {
            continue;
        }
        if (stored == bridge_digest(message_payload(c->values[SIDE_REMOTE]))) {
            restore_local(p, c);
        } else {
            forget(&p->conflicts, c);
        }
    }
    buf_close(&digests);
}

void conflicts_step(struct pair *p)
{
    struct conflicts *all = &p->conflicts;
    collect_lookups(p);
    note_backlog(p);
    if (p->resync.state < RESYNC_CURRENT ||
        !p->subscribers[SIDE_REMOTE].is_ready) {
        all->incoming_ms = p->now_ms;
        all->resync_ms = p->now_ms;
        return;
    }
    note_stall(p);
    all->is_catching_up &= p->now_ms - all->incoming_ms < PAUSE_MS &&
                           p->now_ms - all->resync_ms < CATCH_UP_MAX_MS;
    if (p->now_ms < all->review_ms || !has_caught_up(p)) {
        return;
    }
    all->review_ms = p->now_ms + IDLE_MS;
    LIST_FOREACH_SAFE (it, &all->list) {
        struct conflict *c = container_of(it, struct conflict, link);
        if (!c->awaits_lookup && is_at_rest(p, c)) {
            review(p, c);
        }
    }
}

void conflicts_close(struct pair *p)
{
    LIST_FOREACH_SAFE (it, &p->conflicts.list) {
        forget(&p->conflicts, container_of(it, struct conflict, link));
    }
    u64map_close(&p->conflicts.topics);
    pair_lock(p);
    buf_close(&p->port.lookup.topics);
    buf_close(&p->port.lookup.digests);
    pair_unlock(p);
}
