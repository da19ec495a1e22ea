#include "broker/auth/access.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/topic.h"
#include "plugins/host/host.h"

#include <assert.h>
#include <stdatomic.h>

/* Answers that came late are known for one to two epochs, until they are asked
 * for again; so that what nobody asks for does not become an old right. */
#define KNOWN_MAX      1024u
#define KNOWN_EPOCH_MS 8192u

struct access {
    _Atomic unsigned refs;
    /* Of the configuration; its texts are not touched, for they may be gone. */
    struct listener_options listeners[CONFIG_LISTENERS_MAX];
    size_t listener_count, realm_count;
    atomic_bool system_publish;
    struct host *host;
    /* Late decisions, each a word: the upper bits of the question's key, below
     * enum session_decision + 1. One that another displaces is asked again. */
    _Atomic uint64_t known[KNOWN_MAX];
    atomic_bool any_known;
    /* Plugins' threads have no counters: what they did is counted by the next
     * who asks. */
    _Atomic uint64_t busy, busy_counted, errors_counted;
};

/* ---- counting */
static void count_from(enum counter c, uint64_t now, _Atomic uint64_t *counted)
{
    uint64_t before = atomic_load_explicit(counted, memory_order_relaxed);
    if (now > before && atomic_compare_exchange_strong(counted, &before, now)) {
        counter_add(c, now - before);
    }
}

static void count_question(struct access *a)
{
    counter_add(COUNTER_ACCESS_QUESTIONS, 1);
    count_from(COUNTER_ACCESS_REFUSED_BUSY,
               atomic_load_explicit(&a->busy, memory_order_relaxed),
               &a->busy_counted);
    count_from(COUNTER_ACCESS_ERRORS, host_errors(a->host), &a->errors_counted);
}

void access_counts(const struct access *a, struct access_counts *out)
{
    *out = (struct access_counts){
        .questions = counter_sum(COUNTER_ACCESS_QUESTIONS),
        .late = counter_sum(COUNTER_ACCESS_LATE),
        .refused_busy = counter_sum(COUNTER_ACCESS_REFUSED_BUSY) +
                        atomic_load(&a->busy) - atomic_load(&a->busy_counted),
        .errors = counter_sum(COUNTER_ACCESS_ERRORS) + host_errors(a->host) -
                  atomic_load(&a->errors_counted),
    };
}

/* What a plugin said, with its being busy counted. */
static int note_answer(struct access *a, int answer)
{
    if (answer == AVOCET_BUSY) {
        atomic_fetch_add(&a->busy, 1);
    }
    return answer;
}

static int note_asked(struct access *a, int answer)
{
    count_question(a);
    if (answer == AVOCET_LATER) {
        counter_add(COUNTER_ACCESS_LATE, 1);
    }
    return note_answer(a, answer);
}

/* ---- who asks */
/* NULL: no such listener, or it has no realm; nothing is allowed there. */
static const struct listener_options *listener_of(const struct access *a,
                                                  unsigned listener)
{
    if (listener >= a->listener_count ||
        a->listeners[listener].policy.realm >= a->realm_count) {
        return NULL;
    }
    return &a->listeners[listener];
}

/* Plugins are never given NULL. */
static struct avocet_text text_of(struct bytes b)
{
    return (struct avocet_text){.data = b.len == 0 ? "" : (const char *)b.p,
                                .size = b.len};
}

static struct bytes bytes_of_text(struct avocet_text t)
{
    return bytes_of(t.data, t.size);
}

static struct avocet_client client_of(const struct session_identity *who,
                                      const struct listener_options *l)
{
    return (struct avocet_client){.struct_size = sizeof(struct avocet_client),
                                  .listener = who->listener,
                                  .listener_name = text_of(bytes_str(l->name)),
                                  .client_id = text_of(who->client_id),
                                  .username = text_of(who->username),
                                  .address = text_of(who->peer),
                                  .grant = text_of(who->grant)};
}

/* A name that came from a certificate, a proxy or a plugin: text that can stand
 * in rights, logs and pages. Control characters are below 0x20, 0x7F, and C2 80
 * to C2 9F in UTF-8. */
static bool name_is_sane(struct bytes name)
{
    if (name.len == 0 || name.len > UINT16_MAX || !utf8_valid(name)) {
        return false;
    }
    for (size_t i = 0; i < name.len; i++) {
        bool c1 = name.p[i] == 0xC2 && i + 1 < name.len && name.p[i + 1] < 0xA0;
        if (name.p[i] < 0x20 || name.p[i] == 0x7F || c1) {
            return false;
        }
    }
    return true;
}

/* ---- reasons */
#define HAS_USERNAME 0x01u
#define HAS_PASSWORD 0x02u
#define ANONYMOUS_OK 0x04u /* the listener lets anonymous clients in */
#define CHECKED      0x08u /* plugins of the realm check passwords */

/* `flags` as above. */
static uint8_t reason_of_login(int answer, uint32_t flags)
{
    uint8_t refused = (flags & HAS_USERNAME) != 0 ? REASON_BAD_USER_OR_PASSWORD
                                                  : REASON_NOT_AUTHORIZED;
    switch (answer) {
    case AVOCET_ALLOW:
        return REASON_SUCCESS;
    case AVOCET_DENY:
        return refused;
    case AVOCET_BUSY:
        return REASON_SERVER_BUSY;
    case AVOCET_IGNORE:
        break;
    default:
        return REASON_NOT_AUTHORIZED;
    }
    /* Nobody knows the client. A user name that something could have checked is
     * a wrong one; otherwise it is a label, as with Mosquitto. */
    if ((flags & HAS_USERNAME) != 0 && (flags & CHECKED) != 0) {
        return refused;
    }
    return (flags & ANONYMOUS_OK) != 0 ? REASON_SUCCESS : REASON_NOT_AUTHORIZED;
}

static enum session_decision decision_of(int answer)
{
    return answer == AVOCET_ALLOW ? SESSION_ALLOW : SESSION_DENY;
}

/* `username`: CONNECT's; `proved`: what the exchange proved. */
static uint8_t reason_of_exchange(int answer, struct bytes username,
                                  struct bytes proved)
{
    switch (answer) {
    case AVOCET_ALLOW:
        break;
    case AVOCET_CONTINUE:
        return REASON_CONTINUE_AUTHENTICATION;
    case AVOCET_IGNORE:
        return REASON_BAD_AUTHENTICATION_METHOD;
    case AVOCET_BUSY:
        return REASON_SERVER_BUSY;
    default:
        return REASON_NOT_AUTHORIZED;
    }
    if (proved.len == 0) {
        return REASON_SUCCESS;
    }
    /* Nobody comes in under one name with the proof of another, nor learns
     * that the proof was right. */
    bool same = username.len == 0 || bytes_equal(username, proved);
    return same && name_is_sane(proved) ? REASON_SUCCESS
                                        : REASON_NOT_AUTHORIZED;
}

/* ---- late answers */
static uint64_t key_of(const struct session_question *q,
                       const struct session_request *r)
{
    uint64_t what =
        (uint64_t)r->action << 16 | (uint64_t)r->qos << 8 | (r->retain ? 1 : 0);
    return hash_u64(hash_bytes(r->topic.p, r->topic.len) ^
                    hash_u64(q->conn + hash_u64(what)));
}

static uint64_t word_of(uint64_t key, uint64_t epoch)
{
    return hash_u64(key + hash_u64(epoch)) & ~(uint64_t)3;
}

static _Atomic uint64_t *known_place(struct access *a, uint64_t word)
{
    return &a->known[word >> 2 & (KNOWN_MAX - 1)];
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

/* SESSION_LATER: not known. What is known is so once. */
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

static struct host_question question_of(const struct session_question *q,
                                        uint64_t key, uint32_t flags)
{
    return (struct host_question){.to = q->inbox,
                                  .conn = q->conn,
                                  .ticket = q->ticket,
                                  .key = key,
                                  .flags = flags};
}

static void on_answer(void *ctx, const struct host_question *q,
                      const struct host_answer *answer)
{
    struct access *a = ctx;
    struct exchange_access *x = mem_zalloc(1, sizeof *x);
    x->item.type = EXCHANGE_ACCESS;
    x->conn = q->conn;
    x->ticket = q->ticket;
    int said = note_answer(a, answer->answer);
    switch (answer->what) {
    case HOST_AUTHENTICATE:
        x->reason = reason_of_login(said, q->flags);
        x->valid_s = answer->valid_s;
        buf_add(&x->grant, answer->grant.p, answer->grant.len);
        break;
    case HOST_AUTHORISE:
        x->reason =
            said == AVOCET_ALLOW ? REASON_SUCCESS : REASON_NOT_AUTHORIZED;
        remember(a, q->key, decision_of(said));
        break;
    case HOST_EXCHANGE:
        x->reason = reason_of_exchange(
            said, bytes_of_text(answer->client->username), answer->username);
        buf_add(&x->data, answer->data.p, answer->data.len);
        buf_add(&x->username, answer->username.p, answer->username.len);
        break;
    }
    inbox_post(q->to, &x->item);
}

/* ---- coming in */
static uint8_t authenticate(void *ctx, const struct session_identity *who,
                            const struct session_credentials *c,
                            const struct session_question *question)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l == NULL) {
        return REASON_NOT_AUTHORIZED;
    }
    if (c->proved) {
        return name_is_sane(who->username) ? REASON_SUCCESS
                                           : REASON_BAD_USER_OR_PASSWORD;
    }
    if (!c->has_username && !c->has_password && !l->policy.anonymous) {
        return REASON_NOT_AUTHORIZED;
    }
    bool checked = host_asks(a->host, l->policy.realm, HOST_AUTHENTICATE);
    uint32_t flags = (c->has_username ? HAS_USERNAME : 0) |
                     (c->has_password ? HAS_PASSWORD : 0) |
                     (l->policy.anonymous ? ANONYMOUS_OK : 0) |
                     (checked ? CHECKED : 0);
    if (!checked) {
        return reason_of_login(AVOCET_IGNORE, flags);
    }
    struct avocet_client client = client_of(who, l);
    struct avocet_credentials credentials = {
        .struct_size = sizeof credentials,
        .flags = (c->has_username ? AVOCET_HAS_USERNAME : 0) |
                 (c->has_password ? AVOCET_HAS_PASSWORD : 0),
        .password = text_of(c->password)};
    struct host_question q = {0};
    if (question != NULL) {
        q = question_of(question, 0, flags);
    }
    struct host_login login = {0};
    if (c->grant != NULL) {
        login.grant = &c->grant->text;
    }
    int answer = note_asked(
        a, host_authenticate(a->host, l->policy.realm, &client, &credentials,
                             question != NULL ? &q : NULL,
                             c->grant != NULL ? &login : NULL));
    if (c->grant != NULL) {
        c->grant->valid_s = login.valid_s;
    }
    return answer == AVOCET_LATER ? SESSION_ACCESS_LATER
                                  : reason_of_login(answer, flags);
}

static uint8_t exchange(void *ctx, const struct session_identity *who,
                        const struct session_step *step,
                        const struct session_question *question)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l == NULL) {
        *step->state = NULL;
        return REASON_NOT_AUTHORIZED;
    }
    if (!host_asks(a->host, l->policy.realm, HOST_EXCHANGE)) {
        *step->state = NULL;
        return REASON_BAD_AUTHENTICATION_METHOD;
    }
    struct avocet_client client = client_of(who, l);
    struct avocet_step s = {.struct_size = sizeof s,
                            .method = text_of(step->method),
                            .data = text_of(step->data)};
    struct host_question q = {0};
    if (question != NULL) {
        q = question_of(question, 0, 0);
    }
    /* The state is a number, not an address: nothing is there to be freed, and
     * one of an access object that is gone is just not known. */
    struct buf username = {0};
    struct host_step one = {.from_client = &s,
                            .exchange = (uint64_t)(uintptr_t)*step->state,
                            .data = step->reply,
                            .username = &username};
    int answer =
        note_asked(a, host_exchange(a->host, l->policy.realm, &client, &one,
                                    question != NULL ? &q : NULL));
    bool goes_on = answer == AVOCET_LATER || answer == AVOCET_CONTINUE;
    *step->state = goes_on ? (void *)(uintptr_t)one.exchange : NULL;
    uint8_t reason = SESSION_ACCESS_LATER;
    if (answer != AVOCET_LATER) {
        reason =
            reason_of_exchange(answer, who->username, buf_bytes(&username));
    }
    if (reason == REASON_SUCCESS) {
        buf_add(step->username, username.data, username.len);
    }
    buf_close(&username);
    return reason;
}

static void exchange_end(void *ctx, void *state)
{
    struct access *a = ctx;
    if (state != NULL) {
        host_exchange_end(a->host, (uint64_t)(uintptr_t)state);
    }
}

/* ---- doing */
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

/* Everything but the memory of late answers. AVOCET_… */
static int ask_right(struct access *a, unsigned realm,
                     const struct avocet_client *client,
                     const struct session_request *r,
                     const struct host_question *question)
{
    bool system =
        r->action == SESSION_ACTION_PUBLISH && topic_is_system(r->topic);
    if (system && !atomic_load(&a->system_publish)) {
        return AVOCET_DENY;
    }
    struct avocet_act act = {.struct_size = sizeof act,
                             .action = action_of(r->action),
                             .topic = text_of(r->topic),
                             .qos = r->qos,
                             .retain = r->retain,
                             .due = r->due};
    if (!host_asks(a->host, realm, HOST_AUTHORISE)) {
        return system ? AVOCET_DENY : AVOCET_ALLOW;
    }
    return note_asked(a,
                      host_authorise(a->host, realm, client, &act, question));
}

static enum session_decision allow(void *ctx,
                                   const struct session_identity *who,
                                   const struct session_request *request,
                                   const struct session_question *question)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l == NULL) {
        return SESSION_DENY;
    }
    struct host_question q = {0};
    if (question != NULL) {
        q = question_of(question, key_of(question, request), 0);
        enum session_decision known = recall(a, q.key);
        if (known != SESSION_LATER) {
            return known;
        }
    }
    struct avocet_client client = client_of(who, l);
    int answer = ask_right(a, l->policy.realm, &client, request,
                           question != NULL ? &q : NULL);
    return answer == AVOCET_LATER ? SESSION_LATER : decision_of(answer);
}

static bool decides(void *ctx, unsigned listener, enum session_action action)
{
    const struct access *a = ctx;
    const struct listener_options *l = listener_of(a, listener);
    struct avocet_act act = {.action = action_of(action)};
    return l == NULL || host_judges(a->host, l->policy.realm, &act);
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

/* Somebody who is not connected here, and whose plugins are asked: those of the
 * listener that it came through; when that is not known, everybody's. */
struct absent {
    struct avocet_client client;
    unsigned realm, end; /* from, to */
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
                                    .address = text_of(peer)},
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
                                .due = true};
    if (who.realm >= a->realm_count) {
        return false;
    }
    for (; who.realm < who.end; who.realm++) {
        if (ask_right(a, who.realm, &who.client, &r, NULL) != AVOCET_ALLOW) {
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

static void event(void *ctx, const struct session_identity *who,
                  enum session_event what, uint8_t reason)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l == NULL) {
        return;
    }
    struct avocet_client client = client_of(who, l);
    host_event(a->host, l->policy.realm, &client,
               what == SESSION_EVENT_CONNECTED ? AVOCET_CONNECTED
                                               : AVOCET_DISCONNECTED,
               reason);
}

/* ---- hooks */
static uint8_t hooks(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = listener_of(a, listener);
    return l != NULL ? host_hooks(a->host, l->policy.realm) : 0;
}

static struct avocet_message message_of(const struct session_message *m)
{
    return (struct avocet_message){.struct_size = sizeof(struct avocet_message),
                                   .qos = m->qos,
                                   .retain = m->retain,
                                   .topic = text_of(m->topic),
                                   .payload = text_of(m->payload),
                                   .properties = text_of(m->properties)};
}

static void take_change(struct bytes *part, struct avocet_text before,
                        struct avocet_text after)
{
    if (after.data != before.data) {
        *part = bytes_of_text(after);
    }
}

static bool hook_publish(void *ctx, const struct session_identity *who,
                         struct session_message *m, struct buf *parts)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l == NULL) {
        return false;
    }
    struct avocet_client client = client_of(who, l);
    const struct avocet_message before = message_of(m);
    struct avocet_message after = before;
    bool goes_on =
        host_publish(a->host, l->policy.realm, &client, &after, parts);
    take_change(&m->topic, before.topic, after.topic);
    take_change(&m->payload, before.payload, after.payload);
    take_change(&m->properties, before.properties, after.properties);
    return goes_on;
}

static void hook_published(void *ctx, const struct session_identity *who,
                           const struct session_message *m)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l != NULL) {
        struct avocet_client client = client_of(who, l);
        const struct avocet_message message = message_of(m);
        host_published(a->host, l->policy.realm, &client, &message);
    }
}

static bool hook_deliver(void *ctx, const struct session_identity *who,
                         const struct session_message *m)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l == NULL) {
        return false;
    }
    struct avocet_client client = client_of(who, l);
    const struct avocet_message message = message_of(m);
    return host_deliver(a->host, l->policy.realm, &client, &message);
}

static void hook_filter(void *ctx, const struct session_identity *who,
                        bool remove, struct bytes *filter, struct buf *part)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l != NULL) {
        struct avocet_client client = client_of(who, l);
        const struct avocet_text before = text_of(*filter);
        struct avocet_text after = before;
        host_filter(a->host, l->policy.realm, &client, remove, &after, part);
        take_change(filter, before, after);
    }
}

static void hook_welcome(void *ctx, const struct session_identity *who,
                         struct buf *filters)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, who->listener);
    if (l != NULL) {
        struct avocet_client client = client_of(who, l);
        host_welcome(a->host, l->policy.realm, &client, filters);
    }
}

/* ---- keys */
static size_t psk_key(void *ctx, unsigned listener, const char *hint,
                      const char *identity, uint8_t *key, size_t size)
{
    struct access *a = ctx;
    const struct listener_options *l = listener_of(a, listener);
    if (l == NULL || identity == NULL) {
        return 0;
    }
    struct host_identity id = {
        .listener = listener, .hint = hint, .identity = identity};
    return host_psk_key(a->host, l->policy.realm, &id, key, size);
}

static void psk_hold(void *ctx)
{
    (void)access_ref(ctx);
}

static void psk_release(void *ctx)
{
    access_unref(ctx);
}

struct tls_psk access_psk(struct access *a)
{
    return (struct tls_psk){
        .key = psk_key, .hold = psk_hold, .release = psk_release, .ctx = a};
}

struct session_access access_table(struct access *a)
{
    return (struct session_access){.authenticate = authenticate,
                                   .exchange = exchange,
                                   .exchange_end = exchange_end,
                                   .allow = allow,
                                   .decides = decides,
                                   .event = event,
                                   .hooks = hooks,
                                   .publish = hook_publish,
                                   .published = hook_published,
                                   .deliver = hook_deliver,
                                   .filter = hook_filter,
                                   .welcome = hook_welcome,
                                   .ctx = a};
}

void access_serve(struct access *a,
                  bool (*publish)(void *ctx, const struct avocet_message *m),
                  void *ctx)
{
    host_serve(a->host, publish, ctx);
}

void access_lead(struct access *a, bool leads)
{
    host_lead(a->host, leads);
}

int access_http(struct access *a, struct bytes plugin,
                const struct avocet_http_request *request,
                void (*done)(void *ctx, int status, struct bytes json),
                void *ctx)
{
    return host_http(a->host, plugin, request, done, ctx);
}

/* ---- life */
void access_set_system_publish(struct access *a, bool on)
{
    atomic_store(&a->system_publish, on);
}

int access_open(struct access **out, const struct config *cfg, char *error)
{
    assert(cfg->realm_count <= CONFIG_LISTENERS_MAX);
    struct access *a = mem_zalloc(1, sizeof *a);
    atomic_init(&a->refs, 1);
    memcpy(a->listeners, cfg->listeners, sizeof a->listeners);
    a->listener_count = cfg->listener_count;
    a->realm_count = cfg->realm_count;
    access_set_system_publish(a, cfg->limits.system_publish);
    int rc =
        host_open(&a->host, cfg->realms, cfg->realm_count, on_answer, a, error);
    if (rc != 0) {
        mem_free(a);
        return rc;
    }
    *out = a;
    return 0;
}

struct access *access_ref(struct access *a)
{
    unsigned before = atomic_fetch_add(&a->refs, 1);
    assert(before > 0);
    return a;
}

void access_unref(struct access *a)
{
    if (a != NULL && atomic_fetch_sub(&a->refs, 1) == 1) {
        host_close(a->host);
        mem_free(a);
    }
}

void access_stop(struct access *a)
{
    host_stop(a->host);
}
