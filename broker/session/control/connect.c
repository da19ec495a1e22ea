#include "broker/session/control/connect.h"

#include "base/counter.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/limits/redirects.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"
#include "broker/session/containers/rate.h"
#include "broker/session/containers/recent.h"
#include "broker/session/control/apart.h"
#include "broker/session/control/authenticate.h"
#include "broker/session/control/owner.h"
#include "broker/session/control/revocation.h"
#include "broker/session/control/succession.h"
#include "broker/session/control/system_internal.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/hooks.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/memory.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/batch.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/returns.h"
#include "broker/session/flow/window.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

#include <assert.h>
#include <string.h>

/* ---- refusing */

static int refuse(struct session *s, uint8_t version, uint8_t reason,
                  enum audit_event event)
{
    audit_connect(s, event, reason);
    reply_refusal(s, version, reason);
    s->reason = reason;
    session_closing(s);
    return TAKEN_CLOSE;
}

int connect_refuse(struct session *s, uint8_t version, uint8_t reason)
{
    return refuse(s, version, reason, AUDIT_REFUSED);
}

static int refuse_locked_out(struct session *s)
{
    session_extra(s)->cause = "too many failed logins; retry later";
    return refuse(s, s->version, REASON_CONNECTION_RATE_EXCEEDED,
                  AUDIT_LOGIN_FAILED);
}

/* What could not be decoded: an unknown version gets the answer of the nearest
 * one we know [MQTT-3.1.2-2], a malformed CONNECT one only in 5.0
 * ([MQTT-3.1.4-1] of 3.1.1). */
static int refuse_undecoded(struct session *s, const struct packet_connect *p,
                            uint8_t reason)
{
    counter_add(COUNTER_PACKETS_MALFORMED,
                reason == REASON_MALFORMED_PACKET ? 1 : 0);
    if (reason == REASON_UNSUPPORTED_VERSION) {
        return connect_refuse(s, p->version >= MQTT_5_0 ? MQTT_5_0 : MQTT_3_1_1,
                              reason);
    }
    if (p->version == MQTT_5_0) {
        s->quiet = true; /* what it said of size and sentences was not read */
        return connect_refuse(s, MQTT_5_0, reason);
    }
    s->reason = reason;
    session_closing(s);
    return TAKEN_CLOSE;
}

/* ---- checks that nobody else is asked for: 0 or a reason */

static uint8_t check_client_id(const struct session *s,
                               const struct packet_connect *p)
{
    const struct session_listener *policy = session_policy(s);
    struct bytes required = bytes_str(policy->required_id_prefix);
    struct bytes id = p->client_id.len > 0
                          ? p->client_id
                          : bytes_str(policy->client_id_prefix);
    if (id.len < required.len ||
        !bytes_equal(bytes_of(id.p, required.len), required)) {
        return REASON_NOT_AUTHORIZED;
    }
    if (p->client_id.len > 0) {
        return 0;
    }
    const struct session_limits *l = &s->host->limits;
    /* 3.1 has no empty ids; [MQTT-3.1.3-8] of 3.1.1; 5.0 takes them with
     * Clean Start 0 too. */
    bool may_be_empty = l->empty_client_id &&
                        !session_policy(s)->refuse_empty_client_id &&
                        (p->version == MQTT_5_0 ||
                         (p->version == MQTT_3_1_1 && p->clean_start));
    return may_be_empty ? 0 : REASON_CLIENT_ID_NOT_VALID;
}

static uint8_t check_will(struct session *s, const struct packet_connect *p)
{
    if (!p->has_will) {
        return 0;
    }
    if (p->will_qos > s->qos_max) {
        return REASON_QOS_NOT_SUPPORTED; /* [MQTT-3.2.2-12] */
    }
    if (p->will_retain && !s->retain_available) {
        return REASON_RETAIN_NOT_SUPPORTED; /* [MQTT-3.2.2-13] */
    }
    uint32_t size_max = s->host->limits.message_size_max;
    if (size_max != 0 && p->will_payload.len > size_max) {
        counter_add(COUNTER_DROPPED_MESSAGE_SIZE, 1);
        session_extra(s)->cause = "the will payload exceeds message_size_limit";
        /* 3.x has no such code; Mosquitto answers "not authorized" too. */
        return p->version == MQTT_5_0 ? REASON_PACKET_TOO_LARGE
                                      : REASON_NOT_AUTHORIZED;
    }
    if (step_is_requested(p->will_topic, p->will_properties.raw)) {
        session_extra(s)->cause = step_refusal_text(STEP_IN_WILL);
        return step_refusal_code(STEP_IN_WILL);
    }
    struct topic_publish topic;
    bool taken = topic_publish_parse(&topic, p->will_topic) == 0 &&
                 topic.kind == TOPIC_PLAIN &&
                 !topic_over_limits(s, p->will_topic);
    return taken ? 0 : REASON_TOPIC_NAME_INVALID;
}

static bool within_connect_rate(struct session_host *h)
{
    uint32_t rate = h->limits.connect_rate;
    if (rate == 0 ||
        rate_take(&host_state(h)->connects, h->now_ms, rate, h->workers)) {
        return true;
    }
    counter_add(COUNTER_CLIENT_REFUSED_CONNECT_RATE, 1);
    return false;
}

static uint8_t check(struct session *s, const struct packet_connect *p)
{
    if ((session_policy(s)->versions & SESSION_VERSION_BIT(p->version)) == 0) {
        return REASON_UNSUPPORTED_VERSION;
    }
    if (!within_connect_rate(s->host)) {
        return REASON_CONNECTION_RATE_EXCEEDED;
    }
    uint8_t reason = check_client_id(s, p);
    return reason != 0 ? reason : check_will(s, p);
}

/* ---- who it is */

/* An id that no other session has [MQTT-3.1.3-6]: 128 random bits. */
static size_t assign_client_id(const struct session_listener *l, uint8_t *out)
{
    static const char digits[] = "0123456789abcdef";
    size_t len = strnlen(l->client_id_prefix, sizeof(l->client_id_prefix));
    memcpy(out, l->client_id_prefix, len);
    uint8_t random[ASSIGNED_ID_DIGITS / 2];
    rand_secret(random, sizeof(random));
    for (size_t i = 0; i < sizeof(random); i++) {
        out[len++] = (uint8_t)digits[random[i] >> 4];
        out[len++] = (uint8_t)digits[random[i] & 15u];
    }
    return len;
}

static void set_identity(struct session *s, struct bytes id,
                         struct bytes username)
{
    assert(id.len <= UINT16_MAX && username.len <= UINT16_MAX);
    uint8_t *identity = mem_alloc(id.len + username.len);
    memcpy(identity, id.p, id.len);
    if (username.len > 0) {
        memcpy(identity + id.len, username.p, username.len);
    }
    mem_free(s->identity);
    s->identity = identity;
    s->client_id_len = (uint16_t)id.len;
    s->username_len = (uint16_t)username.len;
}

/* The id: as sent, assigned, or, where the listener wants it, the user name. An
 * exchange may bring another user name later. */
static void take_identity(struct session *s, const struct packet_connect *p)
{
    const struct session_listener *l = session_policy(s);
    uint8_t assigned[sizeof(l->client_id_prefix) + ASSIGNED_ID_DIGITS];
    const char *proved = s->extra != NULL ? s->extra->proved : NULL;
    struct bytes username = proved != NULL ? bytes_str(proved) : p->username;
    struct bytes id = p->client_id;
    s->connecting->id_assigned = id.len == 0;
    s->connecting->anonymous = proved == NULL && !p->has_username;
    if (l->username_as_client_id && username.len > 0) {
        id = username;
    } else if (id.len == 0) {
        id = bytes_of(assigned, assign_client_id(l, assigned));
    }
    set_identity(s, id, username);
}

/* What the login or the exchange found out about the client. */
static void take_found_username(struct session *s)
{
    struct bytes username = authenticate_found_username(s);
    if (username.len == 0 || username.len > UINT16_MAX) {
        return;
    }
    set_identity(s,
                 session_policy(s)->username_as_client_id
                     ? username
                     : session_client_id(s),
                 username);
    s->connecting->anonymous = false;
}

/* ---- what the connection is from now on */

static uint32_t asked_expiry(const struct packet_connect *p)
{
    if (p->version == MQTT_5_0) {
        return p->properties.session_expiry;
    }
    return p->clean_start ? 0 : UINT32_MAX;
}

static void take_keep_alive(struct session *s, const struct packet_connect *p)
{
    uint16_t max = s->host->limits.keep_alive_max;
    s->keep_alive = p->keep_alive;
    /* Only 5.0 can be told another value [MQTT-3.2.2-21]. */
    if (p->version == MQTT_5_0 && max != 0 &&
        (p->keep_alive == 0 || p->keep_alive > max)) {
        s->keep_alive = max;
        s->connecting->keep_alive_set = true;
    }
}

/* How it is spoken to; first, since a refusal is an answer too. */
static void take_manner(struct session *s, const struct packet_connect *p)
{
    const struct properties *props = &p->properties;
    s->version = p->version;
    s->form = p->version == MQTT_5_0 ? FORM_V5 : FORM_V3;
    s->bridge = p->bridge;
    s->quiet = property_has(props, PROPERTY_REQUEST_PROBLEM_INFO) &&
               props->request_problem_info == 0;
    if (property_has(props, PROPERTY_MAXIMUM_PACKET_SIZE)) {
        s->packet_max = props->maximum_packet_size;
    }
}

static void take_policy(struct session *s)
{
    const struct session_listener *l = session_policy(s);
    const struct session_access *a = &s->host->access;
    s->own_bridge = a->is_bridge != NULL && a->is_bridge(a->ctx, s->listener);
    s->qos_max = l->qos_max;
    s->retain_available = l->retain_available;
    s->alias_max = l->topic_alias_max;
    rights_learn(s);
}

/* Aliases for what we send: as many as both sides want. */
static void take_alias_out(struct session *s, const struct packet_connect *p)
{
    uint16_t max = session_policy(s)->topic_alias_broker_max;
    if (p->properties.topic_alias_maximum < max) {
        max = p->properties.topic_alias_maximum;
    }
    if (max > 0) { /* [MQTT-3.1.2-26] [MQTT-3.1.2-27] */
        session_extra(s)->alias_out_max = max;
    }
}

static void take_limits(struct session *s, const struct packet_connect *p)
{
    const struct session_limits *l = &s->host->limits;
    const struct properties *props = &p->properties;
    window_init(s, property_has(props, PROPERTY_RECEIVE_MAXIMUM)
                       ? props->receive_maximum
                       : UINT16_MAX);
    s->receive_max = l->receive_max != 0 ? l->receive_max : UINT16_MAX;
    uint32_t asked = asked_expiry(p);
    s->connecting->expiry_asked = asked;
    s->expiry_none = asked == 0;
    s->expiry_s = asked < l->session_expiry_max ? asked : l->session_expiry_max;
    s->connecting->wants_response_info = props->request_response_info != 0;
    s->connecting->wants_job_requests = job_requests_are_wanted(props->raw);
    s->is_library = s->connecting->wants_job_requests;
    take_keep_alive(s, p);
    take_alias_out(s, p);
    mount_learn(s);
    if (s->extra != NULL &&
        (s->extra->mount_len > 0 || s->extra->alias_out_max > 0)) {
        s->form = FORM_OWN;
    }
}

/* ---- OPEN */

/* What plugins make of the will is what is judged and kept: 0 or a reason.
 * *topic: as others see it, until the next use of the host's buffer. */
static uint8_t take_will(struct session *s, struct packet_connect *p,
                         struct bytes *topic)
{
    if (!p->has_will) {
        return 0;
    }
    uint8_t reason = 0;
    if (hooked(s, SESSION_HOOK_PUBLISH)) {
        reason = hooks_will(s, p);
        reason = reason != 0 ? reason : check_will(s, p);
    }
    struct topic_publish t = {.kind = TOPIC_PLAIN, .topic = p->will_topic};
    if (reason == 0 && mount_of(s).len > 0 && !mount_topic(s, &t)) {
        reason = REASON_TOPIC_NAME_INVALID;
    }
    if (reason == 0 && topic_is_brokers(t.topic)) {
        reason = REASON_TOPIC_NAME_INVALID;
    }
    *topic = t.topic;
    return reason;
}

static struct command_will will_of(const struct packet_connect *p,
                                   struct bytes topic, struct buf *properties)
{
    if (!p->has_will) {
        return (struct command_will){0};
    }
    const struct properties *props = &p->will_properties;
    buf_clear(properties);
    message_filter_properties(properties, props);
    return (struct command_will){
        .present = true,
        .qos = p->will_qos,
        .retain = p->will_retain,
        .delay_s = props->will_delay,
        .expiry_s = property_has(props, PROPERTY_MESSAGE_EXPIRY)
                        ? props->message_expiry
                        : UINT32_MAX,
        .topic = topic,
        .properties = buf_bytes(properties),
        .payload = p->will_payload,
    };
}

/* To be judged once more when it is due. */
static void keep_will(struct session *s, const struct command_will *w)
{
    if (!w->present) {
        return;
    }
    struct kept_will *k = mem_alloc(sizeof(*k) + w->topic.len);
    k->access_generation = s->host->access_generation;
    k->qos = w->qos;
    k->retain = w->retain;
    k->topic_len = (uint16_t)w->topic.len;
    memcpy(k->topic, w->topic.p, w->topic.len);
    session_extra(s)->will = k;
}

static void post_command(struct session_host *h, uint64_t conn,
                         const struct command *c, struct exchange_command as)
{
    struct exchange_command *x = mem_dup(&as, sizeof(as));
    x->item.type = EXCHANGE_COMMAND;
    x->worker = h->worker;
    x->conn = conn;
    command_encode(&x->command, c);
    inbox_post(h->cluster, &x->item);
}

/* What it says of every connection. */
static struct command open_command(const struct session *s)
{
    const struct session_limits *l = &s->host->limits;
    return (struct command){
        .type = COMMAND_OPEN,
        .open = {.client_id = session_client_id(s),
                 .conn = s->conn,
                 .expiry_s = s->expiry_s,
                 .receive_max = s->window,
                 .queue_max = l->queued_max,
                 .queue_bytes_max = l->queued_bytes_max,
                 .version = s->version,
                 .keep_alive = s->keep_alive,
                 .port = s->port,
                 .username = session_claimed_name(s),
                 .peer = bytes_str(s->address),
                 .listener = bytes_str(s->listener_name)},
    };
}

static void post_open(struct session *s, const struct packet_connect *p,
                      struct bytes will_topic)
{
    struct command c = open_command(s);
    c.open.clean_start = p->clean_start;
    c.open.will = will_of(p, will_topic, &host_state(s->host)->properties);
    c.open.external_login = rights_is_external_login(s);
    keep_will(s, &c.open.will);
    bool may_inherit = owner_prepare_open(s, &c.open);
    post_command(s->host, s->conn, &c,
                 (struct exchange_command){.guest = s->stayed,
                                           .own_bridge = s->own_bridge,
                                           .may_inherit = may_inherit});
}

/* Without a clean start: a session that somebody makes elsewhere at this moment
 * is not taken from them. */
void connect_open_again(struct session *s)
{
    struct command c = open_command(s);
    (void)owner_prepare_open(s, &c.open); /* it keeps no session it finds */
    post_command(s->host, s->conn, &c,
                 (struct exchange_command){.again = true,
                                           .own_bridge = s->own_bridge});
    (void)hold_session(s, HOLD_OPEN, TAKEN_HOLD);
}

/* ---- the way through CONNECT */

/* Others are asked: the packet is needed again when they have answered. */
static int wait_for_access(struct session *s, struct bytes body)
{
    struct buf *packet = &s->connecting->packet;
    if (packet->len == 0) {
        buf_add(packet, body.p, body.len);
    }
    return hold_session(s, HOLD_ACCESS, TAKEN_HOLD);
}

static enum session_decision judge_will(struct session *s,
                                        const struct packet_connect *p,
                                        struct bytes topic)
{
    if (!p->has_will || !rights_decided(s, SESSION_ACTION_PUBLISH)) {
        return SESSION_ALLOW;
    }
    struct session_request r = {.action = SESSION_ACTION_PUBLISH,
                                .topic = topic,
                                .qos = p->will_qos,
                                .retain = p->will_retain};
    return rights_ask(s, &r, true);
}

static uint64_t id_hash(const struct session *s)
{
    return hash_bytes(s->identity, s->client_id_len);
}

/* Clients that take one id from one another without end must pause. */
static bool within_takeover_rate(const struct session *s)
{
    const struct session_host *h = s->host;
    const struct recent *t = host_state(h)->takeovers;
    uint32_t max = h->limits.takeover_rate;
    if (max == 0 || t == NULL || recent_count(t, id_hash(s), h->now_ms) < max) {
        return true;
    }
    counter_add(COUNTER_CLIENT_REFUSED_TAKEOVER_RATE, 1);
    return false;
}

void connect_taken_over(struct session *s)
{
    struct host_state *st = host_state(s->host);
    if (s->host->limits.takeover_rate == 0 || s->identity == NULL) {
        return;
    }
    if (st->takeovers == NULL) {
        st->takeovers = mem_zalloc(1, sizeof(*st->takeovers));
    }
    recent_note(st->takeovers, id_hash(s), s->host->now_ms);
}

/* Access knows who it is. */
static int admit(struct session *s, struct packet_connect *p, struct bytes body)
{
    take_found_username(s);
    /* A user name from a plugin can have any bytes, and become the ID. */
    if ((session_policy(s)->username_as_client_id && s->username_len == 0) ||
        bridge_is_incoming_id(session_client_id(s))) {
        return connect_refuse(s, p->version, REASON_CLIENT_ID_NOT_VALID);
    }
    if (!within_takeover_rate(s)) {
        return connect_refuse(s, p->version, REASON_CONNECTION_RATE_EXCEEDED);
    }
    owner_assess_name(s, p->has_username || p->has_password);
    s->connecting->authorizing = true;
    enum session_decision login = revocation_admit(s, p->clean_start);
    if (login != SESSION_ALLOW) {
        return login == SESSION_LATER
                   ? wait_for_access(s, body)
                   : connect_refuse(s, p->version, REASON_NOT_AUTHORIZED);
    }
    struct bytes topic = {0};
    uint8_t reason = take_will(s, p, &topic);
    if (reason != 0) {
        return connect_refuse(s, p->version, reason);
    }
    bool is_state =
        !p->has_will && !apart_now(s->host) && mount_of(s).len == 0 &&
        bridge_is_state(p->will_topic, p->will_payload, session_client_id(s));
    if (is_state) {
        p->has_will = true;
        p->will_retain &= s->retain_available;
        p->will_properties = (struct properties){0};
        topic = p->will_topic;
    }
    enum session_decision will = judge_will(s, p, topic);
    if (will == SESSION_LATER) {
        return wait_for_access(s, body);
    }
    if (will == SESSION_DENY && is_state) {
        p->has_will = false;
    } else if (will == SESSION_DENY) {
        audit_denied(s, AUDIT_PUBLISH_DENIED, p->will_topic);
        session_extra(s)->cause = "not authorized to publish to the will topic";
        return connect_refuse(s, p->version, REASON_NOT_AUTHORIZED);
    }
    if (!memory_admits_connect(s, p->clean_start)) {
        return connect_refuse(s, p->version, REASON_QUOTA_EXCEEDED);
    }
    counter_add(s->connecting->anonymous ? COUNTER_AUTHENTICATION_ANONYMOUS
                                         : COUNTER_AUTHENTICATION_SUCCESS,
                1);
    s->stayed = apart_now(s->host);
    reason = s->stayed ? apart_refusal(s, p) : 0;
    if (reason != 0) {
        return connect_refuse(s, p->version, reason);
    }
    s->unregistered = s->stayed;
    s->unnamed_guest = s->stayed && s->connecting->id_assigned &&
                       !session_policy(s)->username_as_client_id;
    s->state = SESSION_OPENING;
    s->connecting->deadline_ms =
        s->host->now_ms + s->host->limits.connect_timeout_ms;
    post_open(s, p, topic);
    buf_close(&s->connecting->packet);
    return hold_session(s, HOLD_OPEN, TAKEN_HOLD);
}

/* Asked before a password is checked, to spare the work, and again after: of
 * guesses made all at once, too, only so many are told right or wrong. */
static bool within_guesses(const struct session *s, bool failed)
{
    const struct session_host *h = s->host;
    struct guess guess = {s->address, session_claimed_name(s), failed};
    if ((s->extra != NULL && s->extra->proved != NULL) ||
        guesses_admit(h->guesses, &h->limits.guesses, &guess, h->now_ms)) {
        return true;
    }
    counter_add(COUNTER_CLIENT_REFUSED_LOGIN_FAILURES, 1);
    return false;
}

static int answered(struct session *s, struct packet_connect *p,
                    struct bytes body, uint8_t answer)
{
    bool failed = answer == REASON_BAD_USER_OR_PASSWORD ||
                  answer == REASON_NOT_AUTHORIZED;
    if ((answer == 0 || failed) && !within_guesses(s, failed)) {
        return refuse_locked_out(s);
    }
    if (answer == 0) {
        return admit(s, p, body);
    }
    if (answer == SESSION_ACCESS_LATER) {
        return wait_for_access(s, body);
    }
    if (answer == SESSION_ACCESS_CONTINUE) {
        if (s->connecting->packet.len == 0) {
            buf_add(&s->connecting->packet, body.p, body.len);
        }
        return authenticate_say(s, REASON_CONTINUE_AUTHENTICATION)
                   ? TAKEN
                   : connect_refuse(s, p->version, REASON_PACKET_TOO_LARGE);
    }
    if (authenticate_is_unavailable(s, answer)) {
        return refuse(s, p->version, answer, AUDIT_LOGIN_UNAVAILABLE);
    }
    counter_add(COUNTER_AUTHENTICATION_FAILURE, 1);
    counter_add(COUNTER_PACKETS_CONNACK_AUTH_ERROR, 1);
    return refuse(s, p->version, answer, AUDIT_LOGIN_FAILED);
}

/* Mosquitto's bridges tell of themselves on a topic below $SYS, and have a will
 * there. It must never cost them the connection, so admit() adds it back. */
static int decode(struct packet_connect *p, struct bytes body)
{
    static const char state[] = "$SYS/broker/connection/+/state";
    int rc = packet_connect_decode(p, body);
    if (rc == 0 && p->has_will &&
        topic_matches(bytes_str(state), p->will_topic)) {
        p->has_will = false;
    }
    return rc;
}

/* Decodes the CONNECT that was kept, and returns its body. */
static struct bytes decode_kept(const struct session *s,
                                struct packet_connect *p)
{
    struct bytes body = buf_bytes(&s->connecting->packet);
    int rc = decode(p, body);
    assert(rc == 0); /* as before */
    (void)rc;
    return body;
}

int connect_go_on(struct session *s, uint8_t answer)
{
    struct packet_connect p;
    struct bytes body = decode_kept(s, &p);
    return answered(s, &p, body, answer);
}

static void finish_resume(struct session *s, int taken)
{
    if (taken == TAKEN_CLOSE) {
        s->host->close(s->connection, s->reason);
    } else if (taken == TAKEN) {
        hold_release(s);
    }
}

void connect_resume(struct session *s, uint8_t answer)
{
    finish_resume(s, connect_go_on(s, answer));
}

static int begin_login(struct session *s, struct packet_connect *p,
                       struct bytes body)
{
    s->connecting->deadline_ms =
        s->host->now_ms + s->host->limits.connect_timeout_ms;
    /* A bridge's login needs no replicated data, and the others wait for it. */
    if (s->host->starting && s->hold == HOLD_NONE && !s->own_bridge) {
        buf_add(&s->connecting->packet, body.p, body.len);
        return hold_session(s, HOLD_STARTUP, TAKEN_HOLD);
    }
    take_limits(s, p);
    if (!within_guesses(s, false)) {
        return refuse_locked_out(s);
    }
    return answered(s, p, body, authenticate_begin(s, p));
}

void connect_after_startup(struct session *s)
{
    assert(s->hold == HOLD_STARTUP);
    struct packet_connect p;
    struct bytes body = decode_kept(s, &p);
    (void)hold_session(s, HOLD_ACCESS, TAKEN_HOLD);
    finish_resume(s, begin_login(s, &p, body));
}

int connect_take(struct session *s, const struct packet_header *h,
                 struct bytes body)
{
    counter_add(COUNTER_PACKETS_CONNECT_RECEIVED, 1);
    counter_add(COUNTER_CLIENT_CONNECT, 1);
    struct packet_connect p;
    int rc = decode(&p, body);
    if (rc == 0 && p.version == MQTT_5_0 && !session_header_minimal(h)) {
        rc = -REASON_MALFORMED_PACKET; /* [MQTT-1.5.5-1] */
    }
    if (rc != 0) {
        return refuse_undecoded(s, &p, (uint8_t)-rc);
    }
    take_manner(s, &p);
    take_policy(s);
    uint8_t reason = check(s, &p);
    if (reason != 0) {
        set_identity(s, p.client_id, p.username); /* for the records */
        return connect_refuse(s, p.version, reason);
    }
    s->connecting = mem_zalloc(1, sizeof(*s->connecting));
    take_identity(s, &p);
    s->state = SESSION_AUTHENTICATING;
    return begin_login(s, &p, body);
}

void connect_free(struct session *s)
{
    if (owner_is_inheriting(s)) {
        exchange_free(&s->connecting->inheriting->item);
    }
    if (s->connecting != NULL) {
        buf_close(&s->connecting->packet);
        buf_close(&s->connecting->username);
        mem_free(s->connecting);
        s->connecting = NULL;
    }
}

/* ---- the end */

void connect_post_closed(struct session_host *h, const struct command_closed *c)
{
    struct command command = {.type = COMMAND_CLOSED, .closed = *c};
    post_command(h, c->conn, &command, (struct exchange_command){0});
}

/* Rights have changed since the will was accepted: does it still hold? */
static bool will_denied(struct session *s)
{
    const struct kept_will *w = s->extra != NULL ? s->extra->will : NULL;
    if (w == NULL || s->discard_will ||
        w->access_generation == s->host->access_generation ||
        !rights_decided(s, SESSION_ACTION_PUBLISH)) {
        return false;
    }
    struct session_request r = {.action = SESSION_ACTION_PUBLISH,
                                .topic = bytes_of(w->topic, w->topic_len),
                                .qos = w->qos,
                                .retain = w->retain,
                                .due = true};
    return rights_ask(s, &r, false) != SESSION_ALLOW;
}

static void tell_access(struct session *s)
{
    const struct session_access *a = &s->host->access;
    if (s->host->limits.log_connections) {
        struct bytes id = session_client_id(s);
        char address[AUDIT_ADDRESS_SIZE];
        log_notice("client",
                   "disconnected client=\"%s\" address=%s code=0x%02x "
                   "reason=\"%s\"",
                   LOG_TEXT(id.p, id.len), audit_address(s, address), s->reason,
                   session_cause(s, s->reason));
    }
    counter_add(COUNTER_CLIENT_DISCONNECTED, 1);
    if (a->event != NULL) {
        struct session_identity who = session_who(s);
        a->event(a->ctx, &who, SESSION_EVENT_DISCONNECTED, s->reason);
    }
}

void connect_close(struct session *s)
{
    if (s->opened) {
        tell_access(s);
        system_disconnected(s);
    }
    if (s->id == 0) {
        /* No OPEN was made, or its answer is under way: it brings the id by
         * which the session can be closed. */
        return;
    }
    if (will_denied(s)) {
        s->discard_will = true;
        rights_count_denied();
    }
    /* What this connection proposed stands before its end. */
    returns_post_now(s);
    batch_post(s->host);
    struct command_closed c = {
        .session = s->id,
        .conn = s->conn,
        .discard_will = s->discard_will,
        .expiry_set = s->expiry_set,
        .expiry_s = s->expiry_s,
        .reason = s->reason,
        .by_client = s->parted,
        .lost = s->lost,
        .unsent_from = (s->receiver == NULL ? 0 : s->receiver->sent_seq) + 1,
    };
    struct buf sent = {0};
    job_report_closed(s, &c, &sent);
    succession_post_closed(s, &c);
    buf_close(&sent);
}
