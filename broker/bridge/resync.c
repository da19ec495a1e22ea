/* Brings the retained messages of both brokers together after an outage.
 *
 * No backlog holds a value that changes at QoS 0. Instead, the cluster stores a
 * position up to which the remote broker has all values, and the node finds the
 * newer ones. They are sent after the backlog, which may have older values.
 *
 * Only then does the bridge subscribe again, which fetches the remote broker's
 * values. Any earlier, those would replace the new local ones. But a new
 * remote session cannot wait for the backlog, and none waits for blocked
 * topics. A new value that the sender holds is then published locally again.
 * For those on disk, both steps are repeated once they have been sent.
 *
 * A clean local session also sends its unchanged values. Those of two-way rules
 * come last, when the remote broker's newer ones have replaced them.
 *
 * A persistent one does that only for a new destination: a remote broker that
 * has lost the bridge's session, or another remote prefix. */
#include "base/mem.h"
#include "broker/bridge/pair_private.h"

/* A position is taken after the node's next poll, and confirmed by a ping once
 * its messages have had the time to pass the bridge. */
#define SAMPLE_MS 150U
#define FLUSH_MS  500U
#define PERIOD_MS 3000U
/* After a shorter outage, a session that is present is used as it is. */
#define BRIEF_OUTAGE_MS 1000U
/* The answer to a SUBSCRIBE has ended after so long a pause. */
#define REPEATS_MS     2000U
#define REPEATS_MAX_MS 60000U /* if live traffic leaves no pause */

static void forget_known(struct resync *r)
{
    size_t cursor = 0;
    uint64_t key = 0;
    void *digest = NULL;
    while ((digest = u64map_next(&r->known, &cursor, &key)) != NULL) {
        mem_free(digest);
    }
    u64map_close(&r->known);
    r->known = (struct u64map){0};
}

/* Call with the lock. A new local subscription brings its values by itself. */
static void review_destination(struct pair *p, bool is_present)
{
    struct bridge_port *port = &p->port;
    enum bridge_values before = port->values != BRIDGE_VALUES_UNKNOWN
                                    ? port->values
                                    : port->stored_values;
    bool is_lost =
        before == BRIDGE_VALUES_SENT && !is_present && !p->settings->clean;
    p->resync.owes_all =
        !port->clean && (is_lost || before == BRIDGE_VALUES_OWED);
    port->values = p->resync.owes_all ? BRIDGE_VALUES_OWED : BRIDGE_VALUES_SENT;
    port->review_ms = 0;
}

void resync_on_remote_up(struct pair *p)
{
    struct resync *r = &p->resync;
    bool is_present = p->peers[SIDE_REMOTE].terms.session_present;
    r->is_repeated = false;
    r->fetch_ms = UINT64_MAX;
    pair_lock(p);
    r->session_suffices = is_present && p->port.was_subscribed;
    p->port.subscribed = false;
    review_destination(p, is_present);
    pair_unlock(p);
    p->subscribers[SIDE_REMOTE].requested =
        is_present && p->now_ms - r->subscribed_ms < BRIEF_OUTAGE_MS;
}

void resync_require_fetch(struct pair *p)
{
    p->resync.subscribed_ms = 0;
}

void resync_invalidate(struct pair *p)
{
    struct bridge_scan *scan = &p->port.scan;
    p->resync.state = RESYNC_DUE;
    forget_known(&p->resync);
    pair_lock(p);
    buf_close(&scan->changed);
    buf_close(&scan->digests);
    buf_close(&scan->topic);
    *scan = (struct bridge_scan){0};
    pair_unlock(p);
}

/* ---- the scan */

enum unsent resync_unsent(struct pair *p)
{
    const struct sender *sender = &p->senders[SIDE_REMOTE];
    pair_lock(p);
    bool has_backlog = p->port.has_backlog;
    bool has_held = p->port.has_held;
    pair_unlock(p);
    if (has_backlog || !sender_is_drained(sender)) {
        return UNSENT_BACKLOG;
    }
    return has_held ? UNSENT_HELD : UNSENT_NONE;
}

static void begin_scan(struct pair *p)
{
    bool can_wait =
        p->resync.session_suffices || p->subscribers[SIDE_REMOTE].requested;
    if (!can_wait || resync_unsent(p) != UNSENT_BACKLOG) {
        pair_lock(p);
        p->port.scan.running = true;
        pair_unlock(p);
        p->resync.state = RESYNC_SCANNING;
    }
}

static void add_known(struct resync *r, struct bytes digests)
{
    for (struct reader in = reader_of(digests); reader_left(&in) > 0;) {
        uint64_t topic = reader_u64(&in);
        uint64_t payload = reader_u64(&in);
        mem_free(
            u64map_put(&r->known, topic, mem_dup(&payload, sizeof payload)));
    }
}

void resync_collect(struct pair *p)
{
    struct resync *r = &p->resync;
    if (r->state != RESYNC_SCANNING) {
        return;
    }
    pair_lock(p);
    struct bridge_scan slice = p->port.scan;
    p->port.scan.changed = (struct buf){0};
    p->port.scan.digests = (struct buf){0};
    p->port.scan.is_wanted = p->senders[SIDE_REMOTE].unsourced == 0 ||
                             sender_is_drained(&p->senders[SIDE_REMOTE]);
    pair_unlock(p);
    struct reader in = reader_of(buf_bytes(&slice.changed));
    struct message_parts parts;
    while (reader_left(&in) > 0 && message_decode(&parts, &in) == 0) {
        parts.expires_ms += parts.expires_ms != 0 ? p->now_ms : 0;
        relay_resend(p, &parts);
        r->is_dirty = true;
    }
    if (!p->subscribers[SIDE_REMOTE].requested) {
        add_known(r, buf_bytes(&slice.digests));
    }
    buf_close(&slice.changed);
    buf_close(&slice.digests);
    if (!slice.running) {
        r->state = RESYNC_CURRENT;
        r->due_ms = 0;
    }
}

/* A live message looks the same. But only one for each topic is taken for a
 * repeat, and the real repeat then arrives in its place. */
bool resync_is_repeat(struct pair *p, const struct message *m,
                      struct bytes remote_topic, const struct message **newer)
{
    struct resync *r = &p->resync;
    uint64_t *digest =
        u64map_remove(&r->known, bridge_digest(message_topic(m)));
    bool is_fetched = digest != NULL && p->subscribers[SIDE_REMOTE].requested;
    bool is_equal = is_fetched && *digest == bridge_digest(message_payload(m));
    if (is_fetched && !is_equal) {
        const struct message *last =
            sender_last_retained(&p->senders[SIDE_REMOTE], remote_topic);
        if (last != NULL && *digest == bridge_digest(message_payload(last))) {
            *newer = last;
        }
    }
    if (is_equal || *newer != NULL ||
        ((r->owes_two_way || r->owes_all) &&
         p->now_ms - r->answered_ms < REPEATS_MAX_MS)) {
        r->known_until_ms = p->now_ms + REPEATS_MS;
    }
    mem_free(digest);
    /* Mosquitto returns the values that the bridge has just sent. Published
     * here, they would count as remote ones, and never be sent again. */
    return is_equal &&
           (p->peers[SIDE_REMOTE].terms.session_present || r->is_repeated ||
            (!p->settings->clean &&
             relay_is_two_way(p, SIDE_REMOTE, m, remote_topic)));
}

/* ---- confirming a position */

static void advance(struct pair *p, enum resync_state state, uint64_t delay_ms)
{
    p->resync.state = state;
    p->resync.due_ms = p->now_ms + delay_ms;
}

static void step_position(struct pair *p)
{
    struct resync *r = &p->resync;
    struct peer *remote = &p->peers[SIDE_REMOTE];
    if (r->state == RESYNC_FLUSHING &&
        (remote->out.len >= PEER_OUT_MAX / 2 ||
         p->senders[SIDE_REMOTE].unsourced > 0)) {
        advance(p, RESYNC_FLUSHING, FLUSH_MS);
    }
    if (p->now_ms < r->due_ms) {
        return;
    }
    if (r->state == RESYNC_CURRENT && r->is_dirty) {
        r->is_dirty = false;
        advance(p, RESYNC_SAMPLING, SAMPLE_MS);
    } else if (r->state == RESYNC_SAMPLING) {
        pair_lock(p);
        r->position = p->port.position;
        pair_unlock(p);
        advance(p, RESYNC_FLUSHING, FLUSH_MS);
    } else if (r->state == RESYNC_FLUSHING) {
        r->ping = remote->pings;
        advance(p, RESYNC_PINGING, 0);
    } else if (r->state == RESYNC_PINGING && remote->pongs <= r->ping) {
        peer_ping(remote);
    } else if (r->state == RESYNC_PINGING) {
        pair_lock(p);
        p->port.confirmed = r->position;
        p->port.review_ms = 0;
        pair_unlock(p);
        advance(p, RESYNC_CURRENT, PERIOD_MS);
    }
}

/* ---- the remote subscriptions */

static void subscribe(struct pair *p)
{
    struct resync *r = &p->resync;
    bool is_early = false;
    if (!r->is_repeated && !p->settings->local_clean) {
        r->passed = resync_unsent(p);
        is_early = r->passed == UNSENT_BACKLOG && !r->session_suffices;
    }
    r->fetch_ms = p->now_ms - (r->passed != UNSENT_NONE ? 1 : 0);
    subscriber_request(&p->subscribers[SIDE_REMOTE],
                       is_early ? RETAINED_OF_ONE_WAY_RULES : RETAINED_ALL);
    if (p->subscribers[SIDE_REMOTE].pending == 0) { /* no incoming filter */
        r->passed = UNSENT_NONE;
    }
}

/* `passed` falls each time, so a connection has at most two repeats. */
static void repeat_if_due(struct pair *p)
{
    struct resync *r = &p->resync;
    if (r->passed == UNSENT_NONE || p->now_ms < r->known_until_ms) {
        return;
    }
    enum unsent unsent = resync_unsent(p);
    if (unsent < r->passed) {
        r->passed = unsent;
        r->is_repeated = true;
        p->subscribers[SIDE_REMOTE].requested = false;
        resync_invalidate(p);
    }
}

/* The remote values come first. A backlog or a blocked topic must not gain
 * another copy of the local ones with each reconnect. */
static void send_all_if_due(struct pair *p)
{
    struct resync *r = &p->resync;
    if (r->owes_all && p->now_ms >= r->known_until_ms &&
        r->passed == UNSENT_NONE && resync_unsent(p) == UNSENT_NONE &&
        p->senders[SIDE_REMOTE].blocked_topics == 0 &&
        sender_is_drained(&p->senders[SIDE_LOCAL])) {
        r->owes_all = false;
        subscriber_request(&p->subscribers[SIDE_LOCAL], RETAINED_ALL);
        pair_lock(p);
        p->port.values = BRIDGE_VALUES_SENT;
        pair_unlock(p);
    }
}

static void step_subscriptions(struct pair *p)
{
    struct resync *r = &p->resync;
    struct subscriber *s = &p->subscribers[SIDE_REMOTE];
    const struct sender *sender = &p->senders[SIDE_REMOTE];
    if (!s->requested && r->state >= RESYNC_CURRENT &&
        (sender->unsourced == 0 || sender_is_drained(sender))) {
        subscribe(p);
    }
    if (!s->requested || s->pending > 0) {
        r->known_until_ms = p->now_ms + REPEATS_MS;
        r->answered_ms = p->now_ms;
        return;
    }
    /* An outage may have begun long before it is noticed. */
    r->subscribed_ms =
        sender_is_retrying(sender) ? p->now_ms : p->peers[SIDE_REMOTE].heard_ms;
    if (r->known.cap > 0 && p->now_ms >= r->known_until_ms) {
        forget_known(r);
    }
    if (r->owes_two_way && p->now_ms >= r->known_until_ms) {
        r->owes_two_way = false;
        subscriber_request(&p->subscribers[SIDE_LOCAL],
                           RETAINED_OF_TWO_WAY_RULES);
    }
    pair_lock(p);
    if (!p->port.subscribed) {
        p->port.subscribed = true;
        p->port.review_ms = 0;
    }
    if (p->settings->unsubscribes && p->port.obsolete.len > 0 &&
        p->port.unsubscribed.len == 0) {
        subscriber_remove(s, buf_bytes(&p->port.obsolete));
    }
    pair_unlock(p);
    send_all_if_due(p);
    repeat_if_due(p);
}

void resync_step(struct pair *p)
{
    if (!p->subscribers[SIDE_LOCAL].is_ready ||
        p->peers[SIDE_REMOTE].state != PEER_UP) {
        return;
    }
    if (p->resync.state == RESYNC_DUE) {
        begin_scan(p);
    }
    resync_collect(p);
    step_position(p);
    step_subscriptions(p);
}
