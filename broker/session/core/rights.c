#include "broker/session/core/rights.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/wheel.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/session/core/group_rights.h"
#include "broker/session/core/hooks.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"
#include "broker/session/core/watch.h"
#include "broker/session/session.h"

struct session_identity session_who(const struct session *s)
{
    return (struct session_identity){
        .client_id = session_client_id(s),
        .username = session_username(s),
        .peer = bytes_str(s->address),
        .grant =
            s->extra != NULL ? buf_bytes(&s->extra->grant) : (struct bytes){0},
        .rules =
            s->extra != NULL ? buf_bytes(&s->extra->rules) : (struct bytes){0},
        .certificate_name =
            bytes_str(s->extra != NULL ? s->extra->certificate_name : NULL),
        .psk_login = s->extra != NULL ? s->extra->psk_login : NULL,
        .listener = s->listener,
        .anonymous = s->anonymous,
    };
}

bool rights_is_external_login(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    const struct session_identity who = session_who(s);
    return who.username.len > 0 &&
           (a->is_database_login == NULL || !a->is_database_login(who.grant));
}

uint32_t rights_recheck_ms(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    return a->recheck_ms != NULL ? a->recheck_ms(a->ctx, s->listener) : 0;
}

struct session_question rights_question(const struct session *s,
                                        uint32_t *ticket)
{
    struct session_host *h = s->host;
    struct host_state *st = host_state(h);
    st->question += st->question == UINT32_MAX ? 2 : 1; /* 0: none */
    *ticket = st->question;
    return (struct session_question){
        .inbox = h->inboxes[h->worker], .conn = s->conn, .ticket = *ticket};
}

static enum session_decision ask(struct session *s,
                                 const struct session_request *r, bool may_wait,
                                 bool with_rules)
{
    const struct session_access *a = &s->host->access;
    struct session_identity who = session_who(s);
    if (!with_rules) {
        who.rules = (struct bytes){0};
    }
    uint32_t ticket = 0;
    struct session_question q = {0};
    if (may_wait) {
        q = rights_question(s, &ticket);
    }
    enum session_decision d = a->allow(a->ctx, &who, r, may_wait ? &q : NULL);
    if (d == SESSION_LATER && may_wait) {
        session_extra(s)->ticket = ticket;
        return SESSION_LATER;
    }
    bool allowed = d == SESSION_ALLOW;
    counter_add(
        allowed ? COUNTER_AUTHORIZATION_ALLOW : COUNTER_AUTHORIZATION_DENY, 1);
    return allowed ? SESSION_ALLOW : SESSION_DENY;
}

enum session_decision rights_ask(struct session *s,
                                 const struct session_request *r, bool may_wait)
{
    return ask(s, r, may_wait, false);
}

/* ---- deliveries */

/* Lists the filters of the authorized subscriptions that the delivery rules
 * deny as a whole. An earlier source has overruled those rules, or else
 * control/revocation.c is about to end the connection. */
static void find_overruled(const struct session *s, struct buf *out)
{
    const struct session_access *a = &s->host->access;
    const struct session_identity who = session_who(s);
    const struct router *router = s->host->router;
    for (uint32_t i = 0; i < s->subscriptions.count; i++) {
        struct session_request r = {.action = SESSION_ACTION_SUBSCRIBE};
        struct bytes full;
        struct topic_filter f;
        struct stream_filter stream;
        r.qos = router_subscription(router, &s->subscriptions, i, &full)->qos;
        if (topic_filter_parse(&f, full) != 0) {
            continue;
        }
        r.topic = f.filter;
        if (stream_filter_parse(&stream, f.filter)) {
            r.topic = stream.topics.len > 0
                          ? stream.topics
                          : router_stream_filter(router, stream.name);
        }
        if (r.topic.len > 0 && a->rules_deny(&who, &r) &&
            !watch_is_exempt(s, full)) {
            buf_add_blob(out, r.topic);
        }
    }
}

static bool rules_apply(struct session *s, struct bytes topic)
{
    struct rights_cache *c = s->extra->deliver;
    if (s->extra->rules.len == 0) {
        return false;
    }
    if (!c->knows_overruled) {
        c->knows_overruled = true;
        buf_clear(&c->overruled);
        find_overruled(s, &c->overruled);
    }
    struct reader filters = reader_of(buf_bytes(&c->overruled));
    while (reader_left(&filters) > 0) {
        if (topic_matches(reader_blob(&filters), topic)) {
            return false;
        }
    }
    return true;
}

/* The place of what is known of the publication's topic. */
static struct rights_known *known_of(struct session *s, struct publication *p)
{
    struct session_extra *x = session_extra(s);
    if (x->deliver == NULL) {
        x->deliver = mem_zalloc(1, sizeof(*x->deliver));
    }
    struct rights_cache *c = x->deliver;
    if (c->generation != s->host->access_generation ||
        s->host->now_ms >= c->until_ms) {
        uint32_t valid_ms = rights_recheck_ms(s);
        c->until_ms = valid_ms != 0 ? s->host->now_ms + valid_ms : UINT64_MAX;
        for (unsigned i = 0; i < RIGHTS_KNOWN; i++) {
            c->known[i].decided = 0;
        }
        c->generation = s->host->access_generation;
        c->knows_overruled = false;
    }
    uint32_t hash = publication_hash(p);
    struct rights_known *k = &c->known[hash % RIGHTS_KNOWN];
    if (k->decided == 0 || k->hash != hash ||
        !bytes_equal(buf_bytes(&k->topic), p->topic)) {
        buf_clear(&k->topic);
        buf_add(&k->topic, p->topic.p, p->topic.len);
        k->hash = hash;
        k->decided = 0;
        k->allowed = 0;
    }
    return k;
}

static bool may_receive(struct session *s, struct publication *p, uint8_t qos,
                        bool retain)
{
    struct rights_known *k = known_of(s, p);
    uint8_t bit = rights_bit(qos, retain);
    if ((k->decided & bit) == 0) {
        struct session_request r = {.action = SESSION_ACTION_DELIVER,
                                    .topic = p->topic,
                                    .qos = qos,
                                    .retain = retain};
        k->decided |= bit;
        if (ask(s, &r, false, rules_apply(s, p->topic)) == SESSION_ALLOW) {
            k->allowed |= bit;
        }
    }
    return (k->allowed & bit) != 0;
}

bool rights_deliver(struct session *s, struct publication *p, uint8_t qos,
                    bool retain)
{
    struct bytes topic = p->topic;
    if (s->watched) {
        watch_delivery(s, p);
    }
    return mount_strip(s, &topic) &&
           (!rights_decided(s, SESSION_ACTION_DELIVER) ||
            may_receive(s, p, qos, retain)) &&
           (!hooked(s, SESSION_HOOK_DELIVER) ||
            hooks_deliver(s, p, qos, retain));
}

void rights_count_denied(void)
{
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_DENIED, 1);
}

/* ---- the delivery rules of a source that is not asked on delivery */

bool rights_has_rules(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    return a->has_delivery_rules != NULL &&
           a->has_delivery_rules(a->ctx, s->listener);
}

static void forget_deliveries(struct session *s)
{
    if (s->extra->deliver != NULL) {
        s->extra->deliver->until_ms = 0;
    }
}

void rights_note_subscriptions(struct session *s)
{
    if (session_who(s).rules.len > 0) {
        forget_deliveries(s);
    }
}

void rights_take_rules(struct session *s, struct buf *rules)
{
    if (rules->len == 0) {
        return;
    }
    if (rules->len == SESSION_NO_RULES_SIZE) {
        buf_close(rules);
    }
    if (!bytes_equal(buf_bytes(rules), session_who(s).rules)) {
        struct session_extra *x = session_extra(s);
        buf_close(&x->rules);
        x->rules = *rules;
        *rules = (struct buf){0};
        forget_deliveries(s);
        rights_learn(s);
    }
    buf_close(rules);
}

bool rights_load_rules(struct session *s)
{
    if (!rights_has_rules(s)) {
        return true;
    }
    const struct session_access *a = &s->host->access;
    const struct session_identity who = session_who(s);
    struct buf rules = {0};
    const struct session_request r = {.action = SESSION_ACTION_SUBSCRIBE,
                                      .rules = &rules};
    const struct session_question q =
        rights_question(s, &session_extra(s)->ticket);
    if (a->allow(a->ctx, &who, &r, &q) == SESSION_LATER) {
        return false;
    }
    s->extra->ticket = 0;
    rights_take_rules(s, &rules);
    return true;
}

/* ---- what came with the login */

void rights_grant(struct session *s, struct session_grant *grant)
{
    group_rights_forget(s);
    if (grant->text.len == 0 && grant->valid_s == 0) {
        buf_close(&grant->text);
        return;
    }
    struct session_extra *x = session_extra(s);
    struct host_state *st = host_state(s->host);
    buf_close(&x->grant);
    x->grant = grant->text;
    grant->text = (struct buf){0};
    if (grant->valid_s == 0 || x->end.due != 0) {
        return;
    }
    if (st->ends == NULL) {
        st->ends = wheel_create(s->host->now_ms);
    }
    wheel_add(st->ends, &x->end,
              s->host->now_ms + grant->valid_s * UINT64_C(1000), s->conn);
}

void rights_end_overdue(struct session_host *h)
{
    struct wheel *ends = host_state(h)->ends;
    struct wheel_item *item = NULL;
    while (ends != NULL && (item = wheel_pop(ends, h->now_ms)) != NULL) {
        struct session *s = session_by_conn(h, item->order);
        item->due = 0;
        counter_add(COUNTER_CLIENT_LOGIN_EXPIRED, 1);
        session_end(s, REASON_NOT_AUTHORIZED);
    }
}

/* ---- what is decided at all */

void rights_learn(struct session *s)
{
    static const enum session_action actions[] = {SESSION_ACTION_PUBLISH,
                                                  SESSION_ACTION_SUBSCRIBE,
                                                  SESSION_ACTION_DELIVER};
    const struct session_access *a = &s->host->access;
    s->decides = 0;
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (a->decides(a->ctx, s->listener, actions[i])) {
            s->decides |= (uint8_t)(1u << actions[i]);
        }
    }
    if (s->extra != NULL && s->extra->rules.len > 0) {
        s->decides |= (uint8_t)(1u << SESSION_ACTION_DELIVER);
    }
    if (a->hooks != NULL) {
        s->decides |= (uint8_t)(a->hooks(a->ctx, s->listener) << SESSION_HOOKS);
    }
    s->watched = watch_is_wanted(s);
    s->plain = s->state == SESSION_CONNECTED && s->form != FORM_OWN &&
               !s->watched && !rights_decided(s, SESSION_ACTION_DELIVER) &&
               !hooked(s, SESSION_HOOK_DELIVER);
}

void rights_changed(struct session_host *h)
{
    host_state(h)->rights_generation = h->access_generation;
    size_t cursor = 0;
    uint64_t conn = 0;
    struct session *s = NULL;
    while ((s = u64map_next(&h->by_conn, &cursor, &conn)) != NULL) {
        rights_learn(s);
    }
}

void rights_close(struct session *s)
{
    struct rights_cache *c = s->extra->deliver;
    for (unsigned i = 0; c != NULL && i < RIGHTS_KNOWN; i++) {
        buf_close(&c->known[i].topic);
    }
    if (c != NULL) {
        buf_close(&c->overruled);
    }
    mem_free(c);
    s->extra->deliver = NULL;
    buf_close(&s->extra->grant);
    buf_close(&s->extra->rules);
    watch_close(s);
    if (s->extra->end.due != 0) {
        wheel_remove(host_state(s->host)->ends, &s->extra->end);
    }
}
