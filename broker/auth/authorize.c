/* Authorization of publishing, subscribing and delivery. */
#include "base/clock.h"
#include "base/hash.h"
#include "broker/auth/internal.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/topic.h"
#include "plugins/api/delivery_rules.h"
#include "plugins/api/group_rules.h"
#include "plugins/api/shipped.h"

/* A deferred result is kept until the session repeats its request, but for two
 * epochs at most, so that an unclaimed result cannot grant access later. */
#define KNOWN_EPOCH_MS 8192U
/* In host_question.flags. A stored result would never be claimed. */
#define IS_RECHECK 0x01U
#define IS_RULES   0x02U /* see session_request.rules */

static enum session_decision decision_of(int answer)
{
    return answer == AVOCET_ALLOW ? SESSION_ALLOW : SESSION_DENY;
}

/* ---- deferred results */
static uint64_t key_of(const struct session_question *q,
                       const struct session_request *r)
{
    uint64_t what = (uint64_t)r->action << 16 | (uint64_t)r->qos << 8 |
                    (r->shared ? 2 : 0) | (r->retain ? 1 : 0);
    return hash_u64(hash_bytes(r->topic.p, r->topic.len) ^
                    hash_u64(q->conn + hash_u64(what)));
}

static uint64_t word_of(uint64_t key, uint64_t epoch)
{
    return hash_u64(key + hash_u64(epoch)) & ~(uint64_t)3;
}

static _Atomic uint64_t *known_place(struct access *a, uint64_t word)
{
    return &a->known[word >> 2 & (ACCESS_DEFERRED_SLOTS - 1)];
}

static uint64_t epoch_now(void)
{
    return clock_mono_ms() / KNOWN_EPOCH_MS;
}

static void remember(struct access *a, uint64_t key,
                     enum session_decision decision)
{
    uint64_t word = word_of(key, epoch_now());
    atomic_store(known_place(a, word), word | ((uint64_t)decision + 1));
    atomic_store(&a->any_known, true);
}

/* Removes and returns a stored result; SESSION_LATER if there is none. */
static enum session_decision recall(struct access *a, uint64_t key)
{
    uint64_t epoch = epoch_now();
    if (!atomic_load_explicit(&a->any_known, memory_order_acquire)) {
        return SESSION_LATER;
    }
    for (unsigned back = 0; back < 2; back++) {
        uint64_t word = word_of(key, epoch - back);
        _Atomic uint64_t *place = known_place(a, word);
        uint64_t found = atomic_load(place);
        if ((found & ~(uint64_t)3) == word && (found & 3) != 0 &&
            atomic_compare_exchange_strong(place, &found, 0)) {
            return (enum session_decision)((found & 3) - 1);
        }
    }
    return SESSION_LATER;
}

/* Not while the plugins are stopping: after a reload, the session repeats its
 * request to their successors. It does not repeat a recheck. */
static bool is_undecided(const struct access *a, const struct host_question *q,
                         int answer)
{
    return (answer == AVOCET_ERROR || answer == AVOCET_BUSY) &&
           ((q->flags & IS_RECHECK) != 0 || !host_is_stopping(a->host));
}

/* A client without delivery rules gets a result all the same. */
static int complete_rules(struct buf *rules, int answer)
{
    if (answer != AVOCET_ALLOW && answer != AVOCET_IGNORE &&
        answer != AVOCET_DENY) {
        buf_close(rules);
        return answer;
    }
    if (rules->len == 0) {
        buf_add_u8(rules, 0); /* SESSION_NO_RULES_SIZE */
    }
    return AVOCET_ALLOW;
}

void access_finish_authorization(struct access *a,
                                 const struct host_question *q,
                                 const struct host_answer *answer,
                                 struct exchange_access *reply)
{
    reply->recheck = (q->flags & IS_RECHECK) != 0;
    if (is_undecided(a, q, answer->answer)) {
        reply->reason =
            REASON_SERVER_BUSY; /* the session ends the connection */
        return;
    }
    int result = answer->answer;
    if ((q->flags & IS_RULES) != 0) {
        buf_add(&reply->data, answer->data.p, answer->data.len);
        result = complete_rules(&reply->data, result);
    }
    reply->reason =
        result == AVOCET_ALLOW ? REASON_SUCCESS : REASON_NOT_AUTHORIZED;
    if (!reply->recheck) {
        remember(a, q->key, decision_of(result));
    }
}

/* ---- connected clients */
static uint32_t action_of(enum session_action action)
{
    switch (action) {
    case SESSION_ACTION_PUBLISH:
        return AVOCET_PUBLISH;
    case SESSION_ACTION_SUBSCRIBE:
        return AVOCET_SUBSCRIBE;
    case SESSION_ACTION_DELIVER:
        return AVOCET_DELIVER;
    }
    return AVOCET_PUBLISH;
}

/* As delivery_rules_deny(). */
static uint16_t denying_rank(const struct session_identity *who,
                             const struct session_request *r)
{
    if (who->rules.len == 0) {
        return 0;
    }
    const struct avocet_act act = {.action = action_of(r->action),
                                   .topic = text_of(r->topic),
                                   .qos = r->qos,
                                   .retain = r->retain};
    const struct avocet_client client = {.client_id = text_of(who->client_id),
                                         .username = text_of(who->username),
                                         .address = text_of(who->peer)};
    return delivery_rules_deny(who->rules, &client, &act);
}

static bool rules_deny(const struct session_identity *who,
                       const struct session_request *r)
{
    return denying_rank(who, r) != 0;
}

/* Returns an enum avocet_answer. Does not consult the deferred results.
 * `flags` are for avocet_act. */
static int ask_right(struct access *a, unsigned realm,
                     const struct avocet_client *client, uint64_t flags,
                     const struct session_request *r,
                     const struct host_question *question)
{
    bool system =
        r->action == SESSION_ACTION_PUBLISH && topic_is_system(r->topic) &&
        !bridge_is_state_topic(
            r->topic, bytes_of(client->client_id.data, client->client_id.size));
    if (system && !atomic_load(&a->system_publish)) {
        return AVOCET_DENY;
    }
    struct avocet_act act = {.struct_size = sizeof act,
                             .action = action_of(r->action),
                             .topic = text_of(r->topic),
                             .qos = r->qos,
                             .retain = r->retain,
                             .due = r->due,
                             .flags = flags};
    if (question != NULL && (question->flags & IS_RECHECK) != 0) {
        act.flags |= AVOCET_ACT_BACKGROUND;
    }
    act.flags |= r->shared ? GROUP_RULES_ACT_SHARED : 0;
    if (!host_asks(a->host, realm, HOST_AUTHORISE)) {
        return system ? AVOCET_DENY : AVOCET_ALLOW;
    }
    if (r->rules != NULL) {
        act.action = DELIVERY_RULES_ACTION;
        int answer = host_delivery_rules(a->host, realm, client, &act, question,
                                         r->rules);
        return complete_rules(r->rules, access_note_asked(a, answer));
    }
    return access_note_asked(
        a, host_authorise(a->host, realm, client, &act, question));
}

static enum session_decision allow(void *ctx,
                                   const struct session_identity *who,
                                   const struct session_request *request,
                                   const struct session_question *question)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        return SESSION_DENY;
    }
    struct host_question q = {0};
    if (question != NULL && question->recheck) {
        q = access_question_of(question, 0, IS_RECHECK);
    } else if (question != NULL) {
        q = access_question_of(question, key_of(question, request), 0);
        enum session_decision known = recall(a, q.key);
        if (known != SESSION_LATER) {
            return known;
        }
    } else if (request->action == SESSION_ACTION_SUBSCRIBE &&
               host_may_overrule_later(a->host, l->policy.realm)) {
        return SESSION_LATER;
    }
    struct avocet_client client = access_client_of(who, l);
    q.flags |= request->rules != NULL ? IS_RULES : 0;
    uint64_t rank = request->action == SESSION_ACTION_DELIVER
                        ? denying_rank(who, request)
                        : 0;
    int answer =
        ask_right(a, l->policy.realm, &client, rank << DELIVERY_RULES_ACT_SHIFT,
                  request, question != NULL ? &q : NULL);
    if (question != NULL && is_undecided(a, &q, answer)) {
        struct exchange_access *reply =
            access_reply_create(question->conn, question->ticket);
        reply->reason = REASON_SERVER_BUSY;
        reply->recheck = question->recheck;
        inbox_post(question->inbox, &reply->item);
        return SESSION_LATER;
    }
    return answer == AVOCET_LATER ? SESSION_LATER : decision_of(answer);
}

static bool bars(void *ctx, const struct session_identity *who,
                 struct bytes subscription, uint8_t qos)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    const struct avocet_act act = {.struct_size = sizeof act,
                                   .action = GROUP_RULES_ACTION,
                                   .topic = text_of(subscription),
                                   .qos = qos};
    if (l == NULL || !host_judges(a->host, l->policy.realm, &act)) {
        return false;
    }
    const struct avocet_client client = access_client_of(who, l);
    int answer = host_authorise(a->host, l->policy.realm, &client, &act, NULL);
    return answer != AVOCET_ALLOW && answer != AVOCET_IGNORE;
}

static bool invites(void *ctx, const struct session_identity *who,
                    struct bytes subscription, uint8_t qos)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        return false;
    }
    const struct avocet_client client = access_client_of(who, l);
    return host_invites(a->host, l->policy.realm, &client,
                        text_of(subscription), qos);
}

static bool decides(void *ctx, unsigned listener, enum session_action action)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    struct avocet_act act = {.action = action_of(action)};
    return l == NULL || host_judges(a->host, l->policy.realm, &act);
}

static bool trusts_subscriptions(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    struct avocet_act act = {.action = AVOCET_DELIVER};
    return l == NULL || host_skips(a->host, l->policy.realm, &act);
}

static bool has_delivery_rules(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    struct avocet_act act = {.action = DELIVERY_RULES_ACTION};
    return l != NULL && host_judges(a->host, l->policy.realm, &act);
}

static uint32_t recheck_ms(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    return l != NULL ? host_recheck_ms(a->host, l->policy.realm) : 0;
}

static bool is_bridge(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    return l != NULL && host_realm_is_bridge(a->host, l->policy.realm);
}

static bool is_database_login(struct bytes grant)
{
    return bytes_equal(grant, database_login_grant());
}

bool access_decides(const struct access *a)
{
    for (unsigned realm = 0; realm < a->realm_count; realm++) {
        struct avocet_act act = {.action = AVOCET_PUBLISH, .due = true};
        if (host_judges(a->host, realm, &act)) {
            return true;
        }
    }
    return false;
}

/* ---- clients that are not connected to this node */
/* The plugins of the client's listener are called. If this node has no such
 * listener, the plugins of all realms are called. */
struct absent {
    struct avocet_client client;
    unsigned realm,
        end; /* the realms from `realm` up to, but not including, `end` */
};

static struct absent absent_of(const struct access *a, struct bytes client_id,
                               struct bytes username, struct bytes peer,
                               struct bytes listener)
{
    struct bytes like = listener_names_of(listener).like;
    struct absent who = {.client = {.struct_size = sizeof who.client,
                                    .listener = UINT32_MAX,
                                    .listener_name = text_of(like),
                                    .client_id = text_of(client_id),
                                    .username = text_of(username),
                                    .address = text_of(peer),
                                    .certificate_name.data = ""},
                         .end = (unsigned)a->realm_count};
    for (size_t i = 0; i < a->listener_count; i++) {
        if (bytes_equal_str(like, a->listeners[i].name)) {
            who.client.listener = (uint32_t)i;
            who.realm = a->listeners[i].policy.realm;
            who.end = who.realm + 1;
            break;
        }
    }
    return who;
}

bool access_allow_late(struct access *a, const struct machine_late *late)
{
    struct absent who = absent_of(a, late->client_id, late->username,
                                  late->peer, late->listener);
    struct session_request r = {.action = SESSION_ACTION_PUBLISH,
                                .topic = late->message.topic,
                                .qos = late->message.qos,
                                .retain = late->message.retain,
                                .due = !late->was_denied};
    if (who.realm >= a->realm_count) {
        return false;
    }
    /* A message that was stored below feature level 3 gets the grant too. */
    if (!late->external_login) {
        who.client.grant = text_of(database_login_grant());
    }
    /* The session of a will has its client's name, even if that is ignored. */
    if (!late->external_login && who.client.listener < a->listener_count &&
        a->names[who.client.listener] == SESSION_NAMES_IGNORED) {
        who.client.username = text_of((struct bytes){0});
    }
    for (; who.realm < who.end; who.realm++) {
        if (ask_right(a, who.realm, &who.client, 0, &r, NULL) != AVOCET_ALLOW) {
            return false;
        }
    }
    return true;
}

void access_session_ended(struct access *a, struct bytes client_id,
                          struct bytes username, struct bytes peer,
                          struct bytes listener)
{
    struct absent who = absent_of(a, client_id, username, peer, listener);
    for (; who.realm < who.end; who.realm++) {
        host_session_ended(a->host, who.realm, &who.client);
    }
}

void access_bind_authorization(struct session_access *table)
{
    table->allow = allow;
    table->bars = bars;
    table->invites = invites;
    table->decides = decides;
    table->trusts_subscriptions = trusts_subscriptions;
    table->has_delivery_rules = has_delivery_rules;
    table->rules_deny = rules_deny;
    table->recheck_ms = recheck_ms;
    table->is_bridge = is_bridge;
    table->is_database_login = is_database_login;
}
