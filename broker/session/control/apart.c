#include "broker/session/control/apart.h"

#include "base/counter.h"
#include "base/log.h"
#include "base/planted.h"
#include "base/report/mistake.h"
#include "broker/limits/redirects.h"
#include "broker/mqtt/topic.h"
#include "broker/session/control/connect.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/acks.h"
#include "broker/session/session.h"

#define LOOK_GAP_MAX_MS 3000U

/* Nobody else has anything of it: no session, will or membership that others
 * take over, no promise of QoS >= 1 that others would break, and no message
 * whose outcome is unknown. Nor does it wait (for long, unless `closed`) to
 * publish what the node cannot take. */
static bool may_stay(const struct session *s, bool closed)
{
    bool waits = s->hold == HOLD_LEASE &&
                 !s->host->limits.refuse_without_quorum &&
                 (closed || s->host->now_ms >= s->publisher->hold_until_ms);
    bool has_will = s->extra != NULL && s->extra->will != NULL;
    bool is_owed = s->publisher != NULL && acks_open(s) > 0;
    return !s->durable && !s->bound && !has_will && !is_owed && !waits;
}

static struct session *next(const struct session_host *h, size_t *cursor)
{
    struct session *s = NULL;
    uint64_t conn = 0;
    do {
        s = u64map_next(&h->by_conn, cursor, &conn);
    } while (s != NULL && s->state != SESSION_CONNECTED &&
             s->state != SESSION_OPENING);
    return s;
}

bool apart_now(const struct session_host *h)
{
    return host_state(h)->apart.told && !host_has_lease(h);
}

bool apart_refuses(const struct session_host *h)
{
    return h->limits.refuse_without_quorum && apart_now(h);
}

uint8_t apart_reason(const struct session *s)
{
    if (!s->host->limits.refuse_without_quorum) {
        return REASON_USE_ANOTHER_SERVER;
    }
    return s->state == SESSION_CONNECTED ? REASON_SERVER_BUSY
                                         : REASON_SERVER_UNAVAILABLE;
}

/* With refuse_without_quorum, clients have no other node to try. */
static bool redirects(const struct session_host *h)
{
    return h->redirects != NULL && !h->limits.refuse_without_quorum;
}

static void note_redirect(const struct session *s, bool expected)
{
    if (!redirects(s->host) || s->state != SESSION_CONNECTED) {
        return;
    }
    const struct redirect_client client = reply_redirect_client(s);
    if (expected) {
        redirects_expect(s->host->redirects, client.id);
        redirects_expect_unnamed(s->host->redirects, &client);
    } else if (s->unnamed_guest && s->host->starting) {
        redirects_block_unnamed(s->host->redirects, &client, s->host->now_ms);
    }
    /* A CONNECT with a session or a will is refused anyway, and that client may
     * come back without them. */
    if (s->durable || (s->extra != NULL && s->extra->will != NULL)) {
        return;
    }
    redirects_block(s->host->redirects, client.id, s->host->now_ms);
    /* Its next CONNECT cannot be told from that of a client at QoS 0. */
    if (s->unnamed_guest) {
        mistake_note(MISTAKE_EMPTY_CLIENT_ID, bytes_str(s->address));
    }
}

int apart_publish(struct session *s)
{
    if (s->stayed || apart_refuses(s->host)) {
        /* A new client that has sent only CONNECT was never served, so it gets
         * a reason code next time. Paho's publish.single() fails only then. */
        bool was_served = !s->unregistered || s->received_packets > 1;
        note_redirect(s, was_served);
        return -apart_reason(s);
    }
    s->publisher->hold_until_ms = s->host->now_ms + FENCE_GRACE_MS;
    return hold_session(s, HOLD_LEASE, TAKEN_NOT);
}

static bool joins_group(const struct session *s,
                        const struct packet_subscribe *p)
{
    struct reader r = reader_of(p->filters);
    struct packet_filter f;
    struct topic_filter parsed;
    while (packet_subscribe_next(&r, s->version, &f)) {
        if (topic_filter_parse(&parsed, f.filter) == 0 &&
            topic_filter_joins(&parsed)) {
            return true;
        }
    }
    return false;
}

static bool asks_for_qos(const struct session *s,
                         const struct packet_subscribe *p)
{
    struct reader r = reader_of(p->filters);
    struct packet_filter f;
    while (packet_subscribe_next(&r, s->version, &f)) {
        if (f.qos > 0) {
            return true;
        }
    }
    return false;
}

/* A client whose return cannot be recognized would be closed again and again. */
static bool may_nudge(const struct session *s)
{
    const struct session_host *h = s->host;
    return redirects(h) && !s->unnamed_guest && !s->own_bridge &&
           (redirects_find(h->redirects, session_client_id(s), h->now_ms) &
            REDIRECT_NUDGED) == 0;
}

int apart_subscribe(struct session *s, const struct packet_subscribe *p)
{
    if (!s->host->starting || !apart_now(s->host)) {
        return 0;
    }
    if (joins_group(s, p)) {
        note_redirect(s, true);
        counter_add(COUNTER_CLIENT_SENT_AWAY, 1);
        return -apart_reason(s);
    }
    if (asks_for_qos(s, p) && may_nudge(s) &&
        session_extra(s)->suback_due_ms == 0) {
        s->extra->suback_due_ms = s->host->now_ms + SUBACK_PATIENCE_MS;
    }
    return 0;
}

static bool waits_in_vain(const struct session *s)
{
    const struct session_host *h = s->host;
    uint64_t due_ms = s->extra != NULL ? s->extra->suback_due_ms : 0;
    return due_ms != 0 && h->now_ms >= due_ms && s->requested > 0 &&
           s->sent_messages == 0 && h->starting &&
           !host_state(h)->apart.hears_leader && redirects(h);
}

/* Without a DISCONNECT, which mosquitto_sub takes as final. */
static void nudge(struct session *s)
{
    redirects_nudge(s->host->redirects, session_client_id(s));
    s->extra->cause = "this node has no quorum to confirm the subscription";
    s->reason = REASON_USE_ANOTHER_SERVER;
    session_closing(s);
    s->host->close(s->connection, s->reason);
}

uint8_t apart_refusal(const struct session *s, const struct packet_connect *p)
{
    const struct session_host *h = s->host;
    struct connect_facts f = reply_connect_facts(s);
    f.will = p->has_will;
    f.persistent = !p->clean_start || s->expiry_s != 0;
    f.expected |= h->redirects == NULL; /* the registry could add nothing */
    const struct connect_verdict v = connect_rule_decide(&f);
    if (v.expect && h->redirects != NULL) {
        redirects_expect(h->redirects, session_client_id(s));
    }
    return v.reason;
}

/* Only for a planted bug. */
static void acknowledge_uncommitted(struct session *s)
{
    const struct publisher *p = s->publisher;
    for (uint32_t n = p != NULL ? p->tail - p->head : 0; n > 0; n--) {
        acks_answer(s, p->head, REASON_SUCCESS);
    }
}

/* So that they find a healthy node. `closed`: the registry has forgotten those
 * who stay. */
static void send_away(struct session_host *h, bool all, bool closed)
{
    struct apart *a = &host_state(h)->apart;
    size_t cursor = 0;
    size_t gone = 0;
    size_t stay = 0;
    struct session *s = NULL;
    while ((s = next(h, &cursor)) != NULL) {
        if (!all && s->state == SESSION_OPENING && s->stayed) {
            continue; /* it is about to be let in */
        }
        if (all || s->state == SESSION_OPENING || !may_stay(s, closed)) {
            if (PLANTED(answer_in_minority)) {
                acknowledge_uncommitted(s);
            }
            note_redirect(s, true);
            session_end(s, all ? REASON_USE_ANOTHER_SERVER : apart_reason(s));
            gone++;
            continue;
        }
        if (waits_in_vain(s)) {
            nudge(s);
            gone++;
            continue;
        }
        stay++;
        s->apart |= closed;
        s->stayed |= closed;
        s->predates_outage |= closed && !s->unregistered;
        if (s->hold == HOLD_OPEN) {
            hold_release(s); /* nobody answers now */
        }
    }
    counter_add(COUNTER_CLIENT_SENT_AWAY, gone);
    if (!a->told) {
        a->told = true;
        log_warning("session",
                    "quorum lost; remaining clients are limited to QoS 0 "
                    "worker=%u disconnected=%zu remaining=%zu",
                    h->worker, gone, stay);
    }
    if (h->limits.refuse_without_quorum) {
        hold_release_all(h, HOLD_LEASE);
    }
}

/* Without a lease for so long that others may have declared this node down, or
 * removed it. Counted from the first look that found none: after a pause of
 * the process there is time to get a new one. */
static bool is_fenced(struct session_host *h)
{
    struct apart *a = &host_state(h)->apart;
    if ((h->alone && !a->told) || host_has_lease(h)) {
        a->unleased_ms = 0;
        return false;
    }
    if (a->unleased_ms == 0) {
        a->unleased_ms = h->now_ms;
    }
    return h->now_ms >= a->unleased_ms + FENCE_GRACE_MS;
}

/* The registry can learn of those whom it does not know. */
static void open_all(struct session_host *h)
{
    size_t cursor = 0;
    struct session *s = NULL;
    while ((s = next(h, &cursor)) != NULL) {
        if (s->apart && s->hold != HOLD_OPEN) {
            connect_open_again(s);
        }
    }
}

static uint64_t mark_end_ms(const struct apart *a, bool predates_outage)
{
    uint64_t ms = STAYED_MIN_MS;
    if (predates_outage) {
        assert(a->outage_ms <= a->registered_ms);
        ms += a->registered_ms - a->outage_ms;
    }
    return a->registered_ms + (ms < STAYED_MAX_MS ? ms : STAYED_MAX_MS);
}

/* A connection that is held may still have an old packet waiting. */
static bool may_unmark(const struct session *s)
{
    return s->state == SESSION_CONNECTED && !s->apart && s->hold == HOLD_NONE &&
           s->backpressure == HOLD_NONE && !s->sequencing;
}

static void end_marks(struct session_host *h)
{
    struct apart *a = &host_state(h)->apart;
    uint64_t again_ms = UINT64_MAX;
    size_t cursor = 0;
    struct session *s = NULL;
    while ((s = next(h, &cursor)) != NULL) {
        if (!s->stayed) {
            continue;
        }
        uint64_t end_ms =
            may_unmark(s) ? mark_end_ms(a, s->predates_outage) : h->now_ms + 1;
        if (h->now_ms >= end_ms) {
            s->stayed = false;
            s->predates_outage = false;
            s->unnamed_guest = false;
        } else if (end_ms < again_ms) {
            again_ms = end_ms;
        }
    }
    a->unmark_ms = again_ms == UINT64_MAX ? 0 : again_ms;
}

void apart_look(struct session_host *h)
{
    struct apart *a = &host_state(h)->apart;
    /* After a pause, the worker may not have heard of an outage yet, nor have
     * read what came meanwhile. */
    bool was_paused = h->now_ms - a->looked_ms > LOOK_GAP_MAX_MS;
    a->looked_ms = h->now_ms;
    if (h->redirects != NULL) {
        redirects_expire(h->redirects, h->now_ms);
    }
    if (is_fenced(h)) {
        send_away(h, false, false);
        return;
    }
    if (a->unleased_ms != 0) {
        return;
    }
    hold_release_all(h, HOLD_LEASE);
    if (a->told) {
        a->told = false;
        open_all(h);
        log_notice("session", "quorum restored worker=%u connections=%zu",
                   h->worker, h->by_conn.count);
    }
    if (was_paused) {
        return;
    }
    a->served_ms = h->now_ms;
    if (a->unmark_ms != 0 && h->now_ms >= a->unmark_ms) {
        end_marks(h);
    }
}

/* ---- the registry forgets them, and learns of them again */

void apart_incarnation(struct session_host *h, const struct exchange_node *n)
{
    struct apart *a = &host_state(h)->apart;
    if (a->served_ms == 0) {
        a->served_ms = h->now_ms; /* no client was served earlier */
    }
    if (n->incarnation == 0) {
        a->removed |= n->node == 0;
        if (a->unmark_ms == 0) {
            a->outage_ms = a->served_ms;
            a->unmark_ms = h->now_ms;
        }
        send_away(h, n->node == 0, true);
        return;
    }
    a->removed = false;
    h->incarnation = n->incarnation;
    open_all(h);
    hold_release_all(h, HOLD_LEASE);
}

void apart_opened(struct session *s, const struct exchange_opened *o)
{
    s->id = o->session;
    if (s->host->mesh != NULL) {
        mesh_fence(s->host->mesh);
    }
    struct apart *a = &host_state(s->host)->apart;
    a->registered_ms = s->host->now_ms;
    a->unmark_ms = mark_end_ms(a, false);
    s->apart = false;
    s->unregistered = false;
    if (o->present) {
        /* Just now somebody made this session elsewhere, and it is not ours to
         * end: it stays for who comes back for it. */
        s->expiry_set = true;
        s->expiry_s = s->host->limits.session_expiry_max;
        session_end(s, REASON_SESSION_TAKEN_OVER);
        return;
    }
    if (s->publisher != NULL) {
        s->publisher->log_index = o->index;
    }
    if (s->hold == HOLD_OPEN) {
        hold_release(s);
    }
}
