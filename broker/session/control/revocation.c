#include "broker/session/control/revocation.h"

#include "base/counter.h"
#include "base/dictionary.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "broker/session/control/stream.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/watch.h"

#include <assert.h>

/* After a request without a decision, such as an unconfirmed denial. */
#define RETRY_MS 5000U
/* Requests in one iteration. A source may answer from its cache at once. */
#define STEPS_MAX 256U

#define LOGIN_CAUSE                                                            \
    "the user was removed or has a new password or key, or anonymous clients " \
    "are no longer allowed"
#define SUBSCRIPTION_CAUSE                                                     \
    "the permission for a subscription is revoked; restore it, remove the "    \
    "subscription, or connect with a clean start"

/* It outlives its connection, so a client that leaves at once is noticed. */
struct revocation_request {
    struct revocation_request *next;
    uint32_t ticket;
    uint64_t conn;
    struct buf key;  /* in session_access.revoked; empty: no stored session */
    struct buf full; /* the subscription; empty: it asks for delivery rules */
    uint8_t qos;
};

/* ---- logins */

static bool has_revoked_login(struct session *s)
{
    const struct session_access *a = &s->host->access;
    const struct session_identity who = session_who(s);
    if ((who.grant.len == 0 && who.psk_login == NULL && !who.anonymous) ||
        a->is_revoked == NULL || !a->is_revoked(a->ctx, &who)) {
        return false;
    }
    session_extra(s)->cause = LOGIN_CAUSE;
    return true;
}

/* revocation_admit() checks those that have not got so far. */
static void end_revoked_logins(struct session_host *h)
{
    size_t cursor = 0;
    uint64_t conn = 0;
    struct session *s = NULL;
    while ((s = u64map_next(&h->by_conn, &cursor, &conn)) != NULL) {
        if ((s->state == SESSION_OPENING || s->state == SESSION_CONNECTED) &&
            has_revoked_login(s)) {
            session_end(s, REASON_NOT_AUTHORIZED);
        }
    }
}

/* ---- remembered denials. The key is the client id and the user name, and the
 * value is the QoS and the subscription. */

static void add_key(struct buf *key, const struct session *s)
{
    buf_add_blob(key, session_client_id(s));
    buf_add_blob(key, session_username(s));
}

static void remember(struct session_host *h, const struct revocation_request *r)
{
    struct dictionary *revoked = h->access.revoked;
    if (revoked == NULL || r->key.len == 0) {
        return;
    }
    if (dictionary_count(revoked) >= REVOCATION_SESSIONS_MAX) {
        dictionary_clear(revoked);
    }
    struct buf value = {0};
    buf_add_u8(&value, r->qos);
    buf_add(&value, r->full.data, r->full.len);
    dictionary_set(revoked, buf_bytes(&r->key), buf_bytes(&value));
    buf_close(&value);
}

static void copy_value(void *out, struct bytes value)
{
    buf_add(out, value.p, value.len);
}

/* Returns the subscription, which points into `value`; or nothing. */
static struct bytes recall(const struct session *s, struct buf *value)
{
    struct dictionary *revoked = s->host->access.revoked;
    if (revoked == NULL || dictionary_count(revoked) == 0) {
        return (struct bytes){0};
    }
    struct buf key = {0};
    add_key(&key, s);
    bool found = dictionary_get(revoked, buf_bytes(&key), copy_value, value);
    buf_close(&key);
    return found ? bytes_of(value->data + 1, value->len - 1)
                 : (struct bytes){0};
}

static void forget(const struct session *s)
{
    struct buf key = {0};
    add_key(&key, s);
    dictionary_set(s->host->access.revoked, buf_bytes(&key), (struct bytes){0});
    buf_close(&key);
}

static void end_connection(struct session *s, struct bytes full)
{
    audit_refused(s, AUDIT_SUBSCRIBE_DENIED, full, REASON_NOT_AUTHORIZED,
                  SUBSCRIPTION_CAUSE);
    counter_add(COUNTER_AUTHORIZATION_DENY, 1);
    session_extra(s)->cause = SUBSCRIPTION_CAUSE;
    session_end(s, REASON_NOT_AUTHORIZED);
}

/* ---- CONNECT */

/* False while the answer is awaited. */
static bool ask_remembered(struct session *s)
{
    struct buf value = {0};
    struct bytes full = recall(s, &value);
    struct topic_filter f;
    enum session_decision decision =
        full.len > 0 && topic_filter_parse(&f, full) == 0
            ? stream_authorize(s, &f, value.data[0])
            : SESSION_ALLOW;
    buf_close(&value);
    s->connecting->revoked = decision == SESSION_DENY;
    return decision != SESSION_LATER;
}

enum session_decision revocation_admit(struct session *s, bool clean_start)
{
    struct connecting *c = s->connecting;
    if (has_revoked_login(s)) {
        return SESSION_DENY;
    }
    /* Such a client receives nothing before its SUBSCRIBE loads the rules. */
    if (clean_start && !hooked(s, SESSION_HOOK_WELCOME)) {
        return SESSION_ALLOW;
    }
    c->has_rules = c->has_rules || rights_load_rules(s);
    c->revocation_asked = c->revocation_asked ||
                          (c->has_rules && (clean_start || ask_remembered(s)));
    return c->revocation_asked ? SESSION_ALLOW : SESSION_LATER;
}

void revocation_opened(struct session *s, const struct exchange_opened *o)
{
    struct buf value = {0};
    struct bytes full = recall(s, &value);
    bool resumes = false;
    for (uint32_t i = 0; full.len > 0 && i < o->count; i++) {
        resumes = resumes || (!o->filters[i].exempt &&
                              bytes_equal(o->filters[i].full, full));
    }
    if (resumes && s->connecting->revoked) {
        end_connection(s, full);
    } else if (full.len > 0) {
        forget(s);
    }
    buf_close(&value);
}

/* ---- requests */

static struct revocation_request *request_create(const struct session *s,
                                                 struct bytes full, uint8_t qos)
{
    struct revocation_request *r = mem_zalloc(1, sizeof *r);
    r->conn = s->conn;
    r->qos = qos;
    buf_add(&r->full, full.p, full.len);
    if (s->expiry_s != 0) {
        add_key(&r->key, s);
    }
    return r;
}

static void request_destroy(struct revocation_request *r)
{
    buf_close(&r->key);
    buf_close(&r->full);
    mem_free(r);
}

/* Frees the request. */
static void conclude(struct session_host *h, struct revocation_request *r,
                     uint8_t reason, struct buf *rules)
{
    struct session *s = session_connected(h, r->conn, 0);
    struct bytes full = buf_bytes(&r->full);
    if (reason == REASON_NOT_AUTHORIZED && full.len > 0) {
        remember(h, r);
        if (s != NULL &&
            router_find(h->router, &s->subscriptions, full) != ROUTER_NONE) {
            end_connection(s, full);
        }
    } else if (s != NULL && reason != REASON_SUCCESS) {
        s->extra->watch->has_failed = true; /* it keeps its delivery rules */
        watch_repeat_within(s, RETRY_MS);
    } else if (s != NULL && full.len == 0) {
        rights_take_rules(s, rules);
        revocation_resumed(s);
    }
    request_destroy(r);
}

static void send_request(struct session *s, struct revocation_request *r,
                         struct bytes topic)
{
    struct session_host *h = s->host;
    const struct session_identity who = session_who(s);
    struct buf rules = {0};
    const struct session_request request = {.action = SESSION_ACTION_SUBSCRIBE,
                                            .topic = topic,
                                            .rules = r->full.len == 0 ? &rules
                                                                      : NULL,
                                            .qos = r->qos};
    struct session_question question = rights_question(s, &r->ticket);
    question.recheck = true;
    enum session_decision decision =
        h->access.allow(h->access.ctx, &who, &request, &question);
    if (decision == SESSION_LATER) {
        s->extra->watch->is_waiting = true;
        r->next = host_state(h)->revocations;
        host_state(h)->revocations = r;
        host_state(h)->revocations_pending++;
        return;
    }
    conclude(h, r,
             decision == SESSION_DENY ? REASON_NOT_AUTHORIZED : REASON_SUCCESS,
             &rules);
}

/* A subscription, and one of the two filters that it needs a permission for. */
struct step {
    struct bytes full;
    struct bytes topic; /* empty: there is nothing to ask */
    uint8_t qos;
};

/* The topic may point into `text`. */
static struct step step_of(const struct session *s, uint32_t index,
                           struct buf *text)
{
    struct step step = {0};
    struct topic_filter f;
    step.qos = router_subscription(s->host->router, &s->subscriptions,
                                   index / 2, &step.full)
                   ->qos;
    if (!watch_is_exempt(s, step.full) &&
        topic_filter_parse(&f, step.full) == 0) {
        struct bytes filters[2];
        (void)stream_filters_to_authorize(s, &f, text, filters);
        step.topic = filters[index % 2];
    }
    return step;
}

void revocation_resumed(struct session *s)
{
    const struct session_access *a = &s->host->access;
    const struct session_identity who = session_who(s);
    struct buf text = {0};
    for (uint32_t i = 0; who.rules.len > 0 && s->state == SESSION_CONNECTED &&
                         i < 2 * s->subscriptions.count;
         i++) {
        const struct step step = step_of(s, i, &text);
        const struct session_request r = {.action = SESSION_ACTION_SUBSCRIBE,
                                          .topic = step.topic,
                                          .qos = step.qos};
        /* An earlier source may overrule them. */
        if (step.topic.len > 0 && rights_has_rules(s) &&
            a->rules_deny(&who, &r) &&
            a->allow(a->ctx, &who, &r, NULL) == SESSION_DENY) {
            conclude(s->host, request_create(s, step.full, step.qos),
                     REASON_NOT_AUTHORIZED, NULL);
        }
    }
    buf_close(&text);
}

/* Sends at most one request. A round ends with the delivery rules. */
static void continue_round(struct session *s)
{
    struct watch *w = s->extra->watch;
    if (w->round == 0) {
        w->round = w->due;
        w->due = 0;
        w->step = 0;
        w->has_failed = false;
    }
    struct buf text = {0};
    struct step step = {0};
    for (; step.topic.len == 0 && w->step < 2 * s->subscriptions.count;
         w->step++) {
        if ((w->round >> (w->step / 2 % WATCH_BITS) & 1U) != 0) {
            step = step_of(s, w->step, &text);
        }
    }
    if (step.topic.len > 0) {
        send_request(s, request_create(s, step.full, step.qos), step.topic);
    } else {
        w->round = 0;
        if (!w->has_failed && rights_has_rules(s)) {
            send_request(s, request_create(s, step.topic, 0), step.topic);
        }
    }
    buf_close(&text);
}

static bool has_requests(const struct watch *w)
{
    return !w->is_waiting && (w->round != 0 || w->due != 0);
}

static void advance(struct session *s)
{
    if (has_requests(s->extra->watch)) {
        continue_round(s);
    }
    rights_learn(s);
    if (has_requests(s->extra->watch)) {
        watch_wake(s);
    } else {
        watch_sleep(s);
    }
}

void revocation_run(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (st->logins_generation != h->access_generation) {
        st->logins_generation = h->access_generation;
        end_revoked_logins(h);
    }
    for (unsigned i = 0; i < STEPS_MAX && st->revocations_pending * h->workers <
                                              REVOCATION_PENDING_MAX;
         i++) {
        struct session *s = watch_next(h);
        if (s == NULL) {
            return;
        }
        if (s->state == SESSION_CONNECTED) {
            advance(s);
        }
    }
}

bool revocation_answered(struct session_host *h, struct exchange_access *x)
{
    assert(x->recheck);
    struct host_state *st = host_state(h);
    struct revocation_request **place = &st->revocations;
    while (*place != NULL && (*place)->ticket != x->ticket) {
        place = &(*place)->next;
    }
    struct revocation_request *r = *place;
    if (r == NULL) {
        return false;
    }
    *place = r->next;
    st->revocations_pending--;
    struct session *s = session_connected(h, r->conn, 0);
    if (s != NULL) {
        s->extra->watch->is_waiting = false;
        watch_wake(s);
    }
    conclude(h, r, x->reason, &x->data);
    return true;
}

void revocation_close(struct session_host *h)
{
    struct host_state *st = host_state(h);
    while (st->revocations != NULL) {
        struct revocation_request *r = st->revocations;
        st->revocations = r->next;
        request_destroy(r);
    }
    wheel_destroy(st->watches);
}
