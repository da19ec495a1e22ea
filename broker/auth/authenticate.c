/* Authentication: passwords, enhanced authentication (MQTT 5.0 §4.12) and
 * TLS-PSK keys. */
#include "base/counter.h"
#include "broker/auth/internal.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/topic.h"
#include "plugins/api/shipped.h"

#include <assert.h>

/* A name from a certificate, a proxy or a plugin must be UTF-8 without control
 * characters (below 0x20, 0x7F, and C2 80 to C2 9F), because it appears in
 * ACLs, logs and the dashboard. */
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

/* ---- reason codes */
#define HAS_USERNAME 0x01u
#define HAS_PASSWORD 0x02u
#define ANONYMOUS_OK 0x04u /* the listener accepts anonymous clients */
#define CHECKED      0x08u /* plugins of the realm check passwords */

/* A plugin could not decide, for example because its server is down. Sessions
 * do not count this reason as a failed login. */
static uint8_t report_unavailable(void)
{
    counter_add(COUNTER_AUTHENTICATION_UNAVAILABLE, 1);
    return REASON_SERVER_UNAVAILABLE;
}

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
    case AVOCET_ERROR:
        return report_unavailable();
    case AVOCET_IGNORE:
        break;
    default:
        return REASON_NOT_AUTHORIZED;
    }
    /* No plugin knows the client. If a plugin checks passwords, the user name
     * is invalid. Otherwise it is only a label, as in Mosquitto. */
    if ((flags & HAS_USERNAME) != 0 && (flags & CHECKED) != 0) {
        return refused;
    }
    return (flags & ANONYMOUS_OK) != 0 ? REASON_SUCCESS : REASON_NOT_AUTHORIZED;
}

/* `found` is the user name that a plugin has given with its answer. */
static int check_found_name(int answer, struct bytes found)
{
    return answer == AVOCET_ALLOW && found.len > 0 && !name_is_sane(found)
               ? AVOCET_DENY
               : answer;
}

/* `username` is from CONNECT; `proved` is the name that was authenticated. */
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
    case AVOCET_ERROR:
        return report_unavailable();
    default:
        return REASON_NOT_AUTHORIZED;
    }
    if (proved.len == 0) {
        return REASON_SUCCESS;
    }
    /* A client cannot connect under one name with the credentials of another,
     * and does not learn that those credentials were valid. */
    bool same = username.len == 0 || bytes_equal(username, proved);
    return same && name_is_sane(proved) ? REASON_SUCCESS
                                        : REASON_NOT_AUTHORIZED;
}

/* ---- CONNECT and AUTH */
static uint8_t check_login(void *ctx, const struct session_identity *who,
                           const struct session_credentials *c,
                           const struct session_question *question)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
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
    struct avocet_client client = access_client_of(who, l);
    struct avocet_credentials credentials = {
        .struct_size = sizeof credentials,
        .flags = (c->has_username ? AVOCET_HAS_USERNAME : 0) |
                 (c->has_password ? AVOCET_HAS_PASSWORD : 0),
        .password = text_of(c->password)};
    struct host_question q = {0};
    if (question != NULL) {
        q = access_question_of(question, 0, flags);
    }
    struct host_login login = {0};
    if (c->grant != NULL) {
        login.grant = &c->grant->text;
        login.username = &c->grant->username;
    }
    int answer = access_note_asked(
        a, host_authenticate(a->host, l->policy.realm, &client, &credentials,
                             question != NULL ? &q : NULL,
                             c->grant != NULL ? &login : NULL));
    if (c->grant != NULL) {
        c->grant->valid_s = login.valid_s;
        answer = check_found_name(answer, buf_bytes(&c->grant->username));
    }
    return answer == AVOCET_LATER ? SESSION_ACCESS_LATER
                                  : reason_of_login(answer, flags);
}

static bool must_hold(const struct access *a, uint8_t reason,
                      const struct session_identity *who,
                      const struct session_question *question)
{
    return reason == REASON_SUCCESS && question != NULL &&
           access_holds_listener(a, access_listener_of(a, who->listener));
}

static uint8_t authenticate(void *ctx, const struct session_identity *who,
                            const struct session_credentials *c,
                            const struct session_question *question)
{
    uint8_t reason = check_login(ctx, who, c, question);
    if (!must_hold(ctx, reason, who, question)) {
        return reason;
    }
    struct exchange_access *reply =
        access_reply_create(question->conn, question->ticket);
    if (c->grant != NULL) {
        reply->grant = c->grant->text;
        reply->username = c->grant->username;
        reply->valid_s = c->grant->valid_s;
        *c->grant = (struct session_grant){0};
    }
    access_post_held(ctx, question->inbox, reply);
    return SESSION_ACCESS_LATER;
}

static uint8_t exchange(void *ctx, const struct session_identity *who,
                        const struct session_step *step,
                        const struct session_question *question)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        *step->state = NULL;
        return REASON_NOT_AUTHORIZED;
    }
    if (!host_asks(a->host, l->policy.realm, HOST_EXCHANGE)) {
        *step->state = NULL;
        return REASON_BAD_AUTHENTICATION_METHOD;
    }
    struct avocet_client client = access_client_of(who, l);
    struct avocet_step s = {.struct_size = sizeof s,
                            .method = text_of(step->method),
                            .data = text_of(step->data)};
    struct host_question q = {0};
    if (question != NULL) {
        q = access_question_of(question, 0, 0);
    }
    /* The state is a handle, not a pointer: it needs no freeing, and a handle
     * from before a reload is simply unknown. */
    struct buf username = {0};
    struct host_step one = {.from_client = &s,
                            .exchange = (uint64_t)(uintptr_t)*step->state,
                            .data = step->reply,
                            .username = &username,
                            .grant = step->grant};
    int answer =
        access_note_asked(a, host_exchange(a->host, l->policy.realm, &client,
                                           &one, question != NULL ? &q : NULL));
    bool goes_on = answer == AVOCET_LATER || answer == AVOCET_CONTINUE;
    *step->state = goes_on ? (void *)(uintptr_t)one.exchange : NULL;
    uint8_t reason = SESSION_ACCESS_LATER;
    if (answer != AVOCET_LATER) {
        reason =
            reason_of_exchange(answer, who->username, buf_bytes(&username));
    }
    if (must_hold(a, reason, who, question)) {
        assert(question != NULL);
        struct exchange_access *reply =
            access_reply_create(question->conn, question->ticket);
        buf_add(&reply->data, step->reply->data, step->reply->len);
        buf_add(&reply->username, username.data, username.len);
        buf_clear(step->reply);
        if (step->grant != NULL) {
            reply->grant = *step->grant;
            *step->grant = (struct buf){0};
        }
        access_post_held(a, question->inbox, reply);
        reason = SESSION_ACCESS_LATER;
    } else if (reason == REASON_SUCCESS) {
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

static void abandon(void *ctx, uint64_t conn)
{
    struct access *a = ctx;
    host_abandon(a->host, conn);
}

void access_finish_authentication(const struct host_question *q,
                                  const struct host_answer *answer,
                                  struct exchange_access *reply)
{
    buf_add(&reply->grant, answer->grant.p, answer->grant.len);
    buf_add(&reply->username, answer->username.p, answer->username.len);
    if (answer->what == HOST_AUTHENTICATE) {
        reply->reason = reason_of_login(
            check_found_name(answer->answer, answer->username), q->flags);
        reply->valid_s = answer->valid_s;
        return;
    }
    reply->reason = reason_of_exchange(answer->answer,
                                       bytes_of_text(answer->client->username),
                                       answer->username);
    buf_add(&reply->data, answer->data.p, answer->data.len);
}

static bool is_revoked(void *ctx, const struct session_identity *who)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        return false;
    }
    if (who->anonymous && !l->policy.anonymous) {
        return true;
    }
    if (who->psk_login != NULL &&
        host_psk_revokes(a->host, l->policy.realm, who->psk_login)) {
        return true;
    }
    const struct avocet_client client = access_client_of(who, l);
    return passwd_gave_grant(who->grant) &&
           host_revokes(a->host, l->policy.realm, &client);
}

static bool uses_database(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    return l != NULL &&
           host_has_plugin(a->host, l->policy.realm, &database_plugin);
}

void access_bind_authentication(struct session_access *table)
{
    table->authenticate = authenticate;
    table->abandon = abandon;
    table->is_revoked = is_revoked;
    table->is_file_login = passwd_gave_grant;
    table->uses_database = uses_database;
    table->exchange = exchange;
    table->exchange_end = exchange_end;
}

/* ---- TLS-PSK */
static size_t psk_key(void *ctx, unsigned listener, const char *hint,
                      const char *identity, uint8_t *key, size_t size)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    if (l == NULL || identity == NULL) {
        return 0;
    }
    struct host_identity id = {
        .listener = listener, .hint = hint, .identity = identity};
    return host_psk_key(a->host, l->policy.realm, &id, key, size);
}

static char *psk_login(void *ctx, unsigned listener, const char *identity)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    return l == NULL ? NULL
                     : host_psk_login(a->host, l->policy.realm, identity);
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
    return (struct tls_psk){.key = psk_key,
                            .login = psk_login,
                            .hold = psk_hold,
                            .release = psk_release,
                            .ctx = a};
}
