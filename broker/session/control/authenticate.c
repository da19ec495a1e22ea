/* Who a client is. Access answers at once, or later by an exchange_access; or,
 * where CONNECT names a method (§4.12), it and the client exchange AUTH packets
 * first:
 *
 *   CONNECT --step--> CONTINUE: AUTH 0x18 --client's AUTH 0x18--> step … 0:
 *                     CONNACK     >= 0x80: CONNACK with it
 *   CONNECTED --AUTH 0x19--> step … 0: AUTH 0x00    >= 0x80: DISCONNECT 0x87
 */
#include "broker/session/control/authenticate.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/session/control/connect.h"
#include "broker/session/control/owner.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* ---- one step of an exchange */

static struct authentication *exchange_of(const struct session *s)
{
    return s->extra != NULL ? s->extra->auth : NULL;
}

static uint8_t concluded(struct authentication *a, uint8_t answer)
{
    if (answer == 0 || answer >= 0x80) {
        a->state = NULL; /* by contract */
    }
    return answer;
}

/* The answer as of exchange(); LATER: a->ticket waits. */
static uint8_t step(struct session *s, struct bytes data)
{
    const struct session_access *access = &s->host->access;
    struct authentication *a = exchange_of(s);
    if (access->exchange == NULL) {
        return REASON_BAD_AUTHENTICATION_METHOD;
    }
    buf_clear(&a->reply);
    buf_clear(&a->username);
    struct session_identity who = session_who(s);
    struct session_grant grant = {0};
    struct session_step one = {.method = buf_bytes(&a->method),
                               .data = data,
                               .state = &a->state,
                               .reply = &a->reply,
                               .username = &a->username,
                               .grant = &grant.text};
    uint32_t ticket = 0;
    struct session_question q = rights_question(s, &ticket);
    uint8_t answer = access->exchange(access->ctx, &who, &one, &q);
    a->ticket = answer == SESSION_ACCESS_LATER ? ticket : 0;
    rights_grant(s, &grant);
    return concluded(a, answer);
}

bool authenticate_say(struct session *s, uint8_t reason)
{
    struct authentication *a = exchange_of(s);
    struct host_state *st = host_state(s->host);
    buf_clear(&st->properties);
    property_put_bytes(&st->properties, PROPERTY_AUTHENTICATION_METHOD,
                       buf_bytes(&a->method));
    if (a->reply.len > 0) {
        property_put_bytes(&st->properties, PROPERTY_AUTHENTICATION_DATA,
                           buf_bytes(&a->reply));
    }
    buf_clear(&st->scratch);
    packet_auth_encode(&st->scratch, reason, buf_bytes(&st->properties));
    bool sent = session_send(s, buf_bytes(&st->scratch));
    counter_add(COUNTER_PACKETS_AUTH_SENT, sent ? 1 : 0);
    return sent;
}

bool authenticate_is_unavailable(struct session *s, uint8_t answer)
{
    if (answer != REASON_SERVER_UNAVAILABLE && answer != REASON_SERVER_BUSY) {
        return false;
    }
    session_extra(s)->cause =
        s->connecting != NULL && s->connecting->abandoned
            ? "the client closed the connection before it was authenticated"
            : "the authentication backend is unavailable; retry later";
    return true;
}

/* ---- CONNECT */

/* Takes the grant's buffers. */
static void take_login(struct session *s, struct session_grant *grant)
{
    buf_close(&s->connecting->username);
    s->connecting->username = grant->username;
    rights_grant(s, grant);
}

static uint8_t ask_credentials(struct session *s,
                               const struct packet_connect *p)
{
    const struct session_access *access = &s->host->access;
    bool proved = s->extra != NULL && s->extra->proved != NULL;
    struct session_grant grant = {0};
    struct session_credentials credentials = {
        .has_username = p->has_username || proved,
        .has_password = p->has_password,
        .proved = proved,
        .password = p->password,
        .grant = &grant,
    };
    struct session_identity who = session_who(s);
    uint32_t ticket = 0;
    struct session_question q = rights_question(s, &ticket);
    uint8_t answer = access->authenticate(access->ctx, &who, &credentials, &q);
    if (answer == SESSION_ACCESS_LATER) {
        session_extra(s)->ticket = ticket;
    }
    take_login(s, &grant);
    return answer;
}

struct bytes authenticate_found_username(const struct session *s)
{
    const struct authentication *a = exchange_of(s);
    return buf_bytes(a != NULL ? &a->username : &s->connecting->username);
}

uint8_t authenticate_begin(struct session *s, const struct packet_connect *p)
{
    if (!property_has(&p->properties, PROPERTY_AUTHENTICATION_METHOD)) {
        return ask_credentials(s, p);
    }
    /* Whom an exchange was about is known only when it has succeeded. */
    if (s->host->limits.guesses.user_max != 0 && s->username_len == 0) {
        return REASON_BAD_USER_OR_PASSWORD;
    }
    struct bytes method = p->properties.authentication_method;
    struct authentication *a = mem_zalloc(1, sizeof(*a));
    buf_add(&a->method, method.p, method.len);
    session_extra(s)->auth = a;
    return step(s, p->properties.authentication_data);
}

/* ---- AUTH from the client */

/* Decoded, and of the method that CONNECT named [MQTT-4.12.0-5]: 0 or minus a
 * reason. */
static int decode(const struct session *s, struct bytes body,
                  struct packet_auth *p)
{
    counter_add(COUNTER_PACKETS_AUTH_RECEIVED, 1);
    const struct authentication *a = exchange_of(s);
    if (a == NULL) {
        return -REASON_PROTOCOL_ERROR; /* [MQTT-4.12.0-7] */
    }
    int rc = packet_auth_decode(p, body, true);
    if (rc != 0) {
        return rc;
    }
    bool same =
        bytes_equal(p->properties.authentication_method, buf_bytes(&a->method));
    return same ? 0 : -REASON_BAD_AUTHENTICATION_METHOD;
}

int authenticate_take(struct session *s, const struct packet_header *h,
                      struct bytes body)
{
    if (h->type == PACKET_DISCONNECT) {
        counter_add(COUNTER_PACKETS_DISCONNECT_RECEIVED, 1);
        session_closing(s);
        return TAKEN_CLOSE;
    }
    if (h->type != PACKET_AUTH) { /* [MQTT-3.1.2-30] */
        return connect_refuse(s, s->version, REASON_PROTOCOL_ERROR);
    }
    struct packet_auth p;
    int rc = decode(s, body, &p);
    if (rc == 0 && p.reason != REASON_CONTINUE_AUTHENTICATION) {
        rc = -REASON_PROTOCOL_ERROR; /* [MQTT-4.12.0-3] */
    }
    if (rc != 0) {
        return connect_refuse(s, s->version, (uint8_t)-rc);
    }
    if (s->host->now_ms >= s->connecting->deadline_ms) {
        counter_add(COUNTER_CLIENT_CONNECT_TIMEOUT, 1);
        return connect_refuse(s, s->version, REASON_NOT_AUTHORIZED);
    }
    return connect_go_on(s, step(s, p.properties.authentication_data));
}

/* ---- a connected client once more */

/* [MQTT-4.12.1-2]: 0, or minus the reason to disconnect with. The client must
 * be who it was. */
static int conclude_again(struct session *s, uint8_t answer)
{
    struct authentication *a = exchange_of(s);
    if (answer == SESSION_ACCESS_LATER) {
        return 0;
    }
    bool same = a->username.len == 0 ||
                bytes_equal(buf_bytes(&a->username), session_username(s));
    if (answer == 0 && same) {
        a->again = false;
        counter_add(COUNTER_AUTHENTICATION_AGAIN, 1);
    } else if (authenticate_is_unavailable(s, answer)) {
        audit_connect(s, AUDIT_LOGIN_UNAVAILABLE, REASON_SERVER_BUSY);
        return -REASON_SERVER_BUSY; /* DISCONNECT has no 0x88 */
    } else if (answer != SESSION_ACCESS_CONTINUE) {
        audit_connect(s, AUDIT_LOGIN_FAILED, REASON_NOT_AUTHORIZED);
        counter_add(COUNTER_AUTHENTICATION_FAILURE, 1);
        return -REASON_NOT_AUTHORIZED;
    }
    bool said = authenticate_say(
        s, answer == 0 ? REASON_SUCCESS : REASON_CONTINUE_AUTHENTICATION);
    buf_close(&a->reply);
    return said ? 0 : -REASON_PACKET_TOO_LARGE;
}

int authenticate_again(struct session *s, const struct packet_header *h,
                       struct bytes body)
{
    struct packet_auth p;
    int rc = decode(s, body, &p);
    if (rc == -REASON_BAD_AUTHENTICATION_METHOD) {
        rc = -REASON_PROTOCOL_ERROR; /* the other is none of DISCONNECT's */
    }
    if (rc != 0) {
        return rc;
    }
    struct authentication *a = exchange_of(s);
    bool first = p.reason == REASON_RE_AUTHENTICATE;
    if (a->again == first || a->ticket != 0) {
        return -REASON_PROTOCOL_ERROR; /* out of turn */
    }
    a->again = true;
    return conclude_again(s, step(s, p.properties.authentication_data));
}

/* ---- late answers */

static void exchange_answered(struct session *s, struct exchange_access *x)
{
    struct authentication *a = exchange_of(s);
    a->ticket = 0;
    buf_close(&a->reply);
    buf_close(&a->username);
    a->reply = x->data;
    a->username = x->username;
    x->data = (struct buf){0};
    x->username = (struct buf){0};
    rights_grant(s, &(struct session_grant){.text = x->grant});
    x->grant = (struct buf){0};
    uint8_t answer = concluded(a, x->reason);
    if (s->state == SESSION_AUTHENTICATING) {
        connect_resume(s, answer);
        return;
    }
    int rc = conclude_again(s, answer);
    if (rc != 0) {
        session_end(s, (uint8_t)-rc);
    }
}

void authenticate_answered(struct session_host *h, struct exchange_access *x)
{
    struct session *s = session_by_conn(h, x->conn);
    if (s == NULL || s->state == SESSION_CLOSING || s->extra == NULL ||
        x->ticket == 0) {
        return;
    }
    const struct authentication *a = exchange_of(s);
    if (a != NULL && a->ticket == x->ticket) {
        exchange_answered(s, x);
        return;
    }
    if (owner_is_inheriting(s) && s->extra->ticket == x->ticket) {
        s->extra->ticket = 0;
        owner_resume(s, x->reason);
        return;
    }
    if (s->hold != HOLD_ACCESS || s->extra->ticket != x->ticket) {
        return;
    }
    s->extra->ticket = 0;
    rights_take_rules(s, &x->data);
    if (s->state == SESSION_AUTHENTICATING && s->connecting->authorizing) {
        connect_resume(s, x->reason == REASON_SERVER_BUSY ? x->reason : 0);
    } else if (s->state == SESSION_AUTHENTICATING) {
        take_login(s, &(struct session_grant){.text = x->grant,
                                              .valid_s = x->valid_s,
                                              .username = x->username});
        x->grant = (struct buf){0};
        x->username = (struct buf){0};
        connect_resume(s, x->reason);
    } else if (x->reason == REASON_SERVER_BUSY) {
        /* No decision could be made. A denial would be acknowledged to an
         * MQTT 3 client and cached; after a disconnect the client resends. */
        s->extra->cause =
            "the authorization backend is unavailable; retry later";
        session_end(s, REASON_SERVER_BUSY);
    } else {
        hold_release(s); /* the packet comes again, and the question */
    }
}

/* ---- the end */

bool session_awaits_login(const struct session *s)
{
    if (s->hold == HOLD_STARTUP && s->connecting != NULL) {
        return !s->connecting->abandoned;
    }
    return s->connecting != NULL && !s->connecting->authorizing &&
           !s->connecting->abandoned && s->extra != NULL &&
           s->extra->ticket != 0 && !owner_is_inheriting(s);
}

void session_abandon_login(struct session *s)
{
    const struct session_access *access = &s->host->access;
    if (!session_awaits_login(s)) {
        return;
    }
    s->connecting->abandoned = true;
    if (access->abandon != NULL && s->hold != HOLD_STARTUP) {
        access->abandon(access->ctx, s->conn);
    }
}

void authenticate_close(struct session *s)
{
    session_abandon_login(s);
    const struct session_access *access = &s->host->access;
    struct authentication *a = exchange_of(s);
    if (a == NULL) {
        return;
    }
    if (a->state != NULL) {
        access->exchange_end(access->ctx, a->state);
    }
    buf_close(&a->method);
    buf_close(&a->reply);
    buf_close(&a->username);
    mem_free(a);
    s->extra->auth = NULL;
}
