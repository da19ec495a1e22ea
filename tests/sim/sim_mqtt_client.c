/* The clients. Each lives in the whole cluster: it acts when the node that it
 * is connected to acts, or when it is without a node. What they see is checked
 * at once; what they never saw, at the end. */
#include "tests/sim/sim_mqtt.h"

#include "base/mem.h"
#include "broker/mqtt/reason.h"

enum {
    ID_MAX = 16, /* packet ids of publishers: used again and again */
    SILENT_MAX = 1500,
    SILENT_CALM_MAX = 60,
    DELAY_MAX_MS = 3000,
    LAG_MAX = 400,
};

#define NEVER UINT32_MAX
#define T     0x007u /* t/0 t/1 t/2 */
#define G     0x018u
#define R     0x060u
#define D     0x080u
#define C     0x300u
#define V     0x3000u /* nobody wants these who could be away */
#define S     0x4000u

const struct mq_role mq_roles[MQ_CLIENTS] = {
    {.id = "k0",
     .expiry_s = NEVER,
     .receive_max = 8,
     .topics = T | G,
     .subs = {{"t/#", 1}},
     .keeps = true,
     .sleeps = true},
    {.id = "k1",
     .expiry_s = NEVER,
     .receive_max = 20,
     .topics = T | C | D,
     .subs = {{"t/#", 2}},
     .keeps = true},
    {.id = "k2",
     .expiry_s = NEVER,
     .receive_max = 4,
     .topics = T | G | R | V | S,
     .subs = {{"t/0", 2}, {"t/+", 1}, {"r/#", 1}},
     .keeps = true},
    {.id = "k3",
     .expiry_s = NEVER,
     .receive_max = 1,
     .subs = {{"w/#", 1}, {"d/#", 2}},
     .keeps = true},
    {.id = "churn",
     .expiry_s = NEVER,
     .receive_max = 5,
     .subs = {{"c/0", 1}, {"c/1", 2}},
     .keeps = true,
     .churns = true},
    {.id = "g0",
     .expiry_s = NEVER,
     .receive_max = 4,
     .subs = {{"$share/g/g/#", 1}},
     .keeps = true},
    {.id = "g1",
     .expiry_s = NEVER,
     .receive_max = 4,
     .subs = {{"$share/g/g/#", 2}},
     .keeps = true},
    {.id = "g2",
     .receive_max = 4,
     .subs = {{"$share/g/g/#", 1}},
     .churns = true},
    {.id = "p0", .receive_max = 1, .topics = T | G | C | V | S},
    {.id = "p1", .receive_max = 1, .topics = T | R | D | C | V | S},
    {.id = "w0", .receive_max = 1, .topics = T, .will = "w/0"},
    {.id = "w1",
     .expiry_s = 5,
     .receive_max = 1,
     .topics = T,
     .will = "w/1",
     .will_delay_s = 2},
    {.id = "x0",
     .receive_max = 5,
     .topics = T,
     .subs = {{"t/#", 2}},
     .will = "w/0",
     .wild = true},
    {.id = "x1",
     .receive_max = 5,
     .topics = C,
     .subs = {{"c/1", 1}},
     .wild = true},
    {.id = "v0", .receive_max = 3, .subs = {{"v/#", 2}}, .stays = true},
    {.id = "v1", .receive_max = 9, .subs = {{"c/1", 2}}, .stays = true},
    {.id = "s0", .receive_max = 3, .subs = {{"$share/s/s/#", 2}}},
    {.id = "s1", .receive_max = 9, .subs = {{"$share/s/s/#", 2}}},
    {.id = "g3",
     .receive_max = 6,
     .subs = {{"$share/g/g/#", 2}},
     .churns = true},
};

typedef unsigned long long ull;

const struct mq_role *mq_role_of(const struct mq_shared *s,
                                 const struct mq_client *c)
{
    return &mq_roles[c - s->clients];
}

void mq_clients_begin(struct mq_shared *s)
{
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        for (unsigned k = 0; k < MQ_SUBS; k++) {
            s->clients[i].subs[k].want = mq_roles[i].subs[k].filter != NULL;
            s->clients[i].subs[k].known = true;
        }
    }
}

void mq_clients_close(struct mq_shared *s)
{
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        struct mq_client *c = &s->clients[i];
        mem_free(c->held);
        mem_free(c->unacked);
        u64map_close(&c->seen);
        u64map_close(&c->expected);
    }
}

/* ---- its connection */

static void forget_subs(struct mq_client *c)
{
    for (unsigned k = 0; k < MQ_SUBS; k++) {
        c->subs[k].acked_at = 0;
        c->subs[k].known = true;
        c->subs[k].flying = false;
    }
}

static void hang_up(struct mq_shared *s, struct mq_client *c)
{
    if (c->subs[0].want &&
        mq_matches(mq_role_of(s, c)->subs[0].filter, MQ_TOPIC_S)) {
        s->left = ++s->clock;
    }
    c->conn->client_gone = true;
    mq_wake(c->conn);
    c->conn = NULL;
    c->connected = false;
    c->unacked_n = 0;
}

static uint64_t will_new(struct mq_shared *s, unsigned client)
{
    const struct mq_role *role = &mq_roles[client];
    uint8_t topic = 0;
    while (!bytes_equal_str(bytes_str(role->will), mq_topics[topic])) {
        topic++;
    }
    const struct mq_message m = {.publisher = (uint8_t)client,
                                 .topic = topic,
                                 .qos = 1,
                                 .once = true,
                                 .will = MQ_WILL_CANCELLED};
    return mq_message_new(s, &m);
}

/* The registry did not know it when it was let in. */
static bool is_guest(uint64_t session)
{
    return session >> 62 != 0;
}

static void connect(struct mq_node *n, struct mq_client *c, struct rand *random,
                    bool calm)
{
    static const uint32_t expiries[] = {0, 2, NEVER};
    struct mq_shared *s = n->shared;
    const struct mq_role *role = mq_role_of(s, c);
    uint32_t expiry_s = role->expiry_s;
    struct mq_conn *conn = mem_zalloc(1, sizeof(*conn));
    s->conns =
        mem_grow(s->conns, &s->conn_cap, s->conn_n + 1, sizeof(*s->conns));
    s->conns[s->conn_n++] = conn;
    conn->token = s->conn_n;
    conn->client = (unsigned)(c - s->clients);
    conn->clean = role->expiry_s == 0;
    if (role->wild) {
        conn->clean = rand_below(random, 2) == 0;
        expiry_s = expiries[rand_below(random, 3)];
        bool other_user = !calm && rand_below(random, 3) == 0;
        conn->named = s->log.places[conn->client].named != other_user;
    }
    /* It began anew where nobody could end the session before: it has nothing
     * to go on with [MQTT-3.2.2-4]. */
    conn->clean |= is_guest(c->session);
    if (conn->clean || role->wild) {
        forget_subs(c); /* nothing is promised from here on */
    }
    if (role->stays) {
        u64map_close(&c->seen);
    }
    c->conn = conn;
    c->silent = 0;
    mq_write_connect(conn, expiry_s,
                     role->will != NULL ? will_new(s, conn->client) : 0);
    mq_accept(n, conn);
}

/* ---- publishing */

static void send_publish(struct mq_shared *s, struct mq_client *c,
                         struct mq_out *o, bool dup)
{
    struct mq_message *m = mq_message(s, o->message);
    m->at = ++s->clock;
    m->conn = c->conn->token;
    m->resent = dup;
    mq_write_publish(c->conn, m, o, dup);
}

static uint16_t free_id(struct mq_client *c)
{
    for (;;) {
        c->next_id = (uint16_t)(c->next_id % ID_MAX + 1);
        bool used = false;
        for (size_t i = 0; i < c->out_n; i++) {
            used = used || c->out[i].id == c->next_id;
        }
        if (!used) {
            return c->next_id;
        }
    }
}

static uint8_t any_topic(uint16_t topics, struct rand *random)
{
    uint8_t t = 0;
    do {
        t = (uint8_t)rand_below(random, MQ_TOPICS);
    } while ((topics & 1u << t) == 0);
    return t;
}

static uint64_t message_new(struct mq_shared *s, struct mq_client *c,
                            struct mq_message *m)
{
    m->publisher = (uint8_t)(c - s->clients);
    m->number = ++c->made[m->topic][m->qos];
    m->before = c->newest[m->topic][m->qos];
    return c->newest[m->topic][m->qos] = mq_message_new(s, m);
}

/* At QoS 0: several at once, which nobody answers. */
static void publish_run(struct mq_shared *s, struct mq_client *c, uint8_t topic,
                        struct rand *random)
{
    for (uint64_t n = 1 + rand_below(random, 6); n > 0; n--) {
        struct mq_message m = {.topic = topic};
        struct mq_out o = {.message = message_new(s, c, &m)};
        send_publish(s, c, &o, false);
    }
}

static void publish(struct mq_shared *s, struct mq_client *c,
                    struct rand *random)
{
    const struct mq_role *role = mq_role_of(s, c);
    struct mq_message m = {.topic = any_topic(role->topics, random),
                           .qos = (uint8_t)(1 + rand_below(random, 2))};
    if (c->same.qos != 0 && rand_below(random, 2) == 0) {
        m = c->same; /* one after the other: their order shows */
    }
    c->same = (struct mq_message){.topic = m.topic, .qos = m.qos};
    if ((1u << m.topic & V) != 0 && rand_below(random, 3) == 0) {
        publish_run(s, c, m.topic, random);
        return;
    }
    /* Of these some take the log and others do not. */
    bool either = (1u << m.topic & V) != 0 && rand_below(random, 3) == 0;
    m.retain = (1u << m.topic & R) != 0 || either;
    m.delayed = (1u << m.topic & D) != 0;
    m.once = m.qos == 2;
    if (m.delayed && rand_below(random, 4) == 0) {
        m.name = (uint8_t)rand_below(random, MQ_NAMES);
    }
    if (m.delayed && !m.once && rand_below(random, 8) == 0) {
        m.every_s = 1;
        m.times = (uint8_t)(1 + rand_below(random, 3));
    }
    struct mq_out *o = &c->out[c->out_n];
    *o = (struct mq_out){
        .message = message_new(s, c, &m), .id = free_id(c), .qos = m.qos};
    if (m.delayed) {
        o->delay_ms = 1 + (uint32_t)rand_below(random, DELAY_MAX_MS);
    }
    c->out_n++;
    send_publish(s, c, o, false);
}

static struct mq_out *out_of(struct mq_client *c, uint16_t id)
{
    for (size_t i = 0; i < c->out_n; i++) {
        if (c->out[i].id == id) {
            return &c->out[i];
        }
    }
    return NULL;
}

static void out_done(struct mq_client *c, struct mq_out *o)
{
    size_t at = (size_t)(o - c->out);
    c->out_n--;
    memmove(o, o + 1, (c->out_n - at) * sizeof(*o));
}

/* ---- answers to what it published */

const char *mq_promised(const struct mq_shared *s, unsigned topic, uint64_t at)
{
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        const struct mq_role *role = &mq_roles[i];
        const struct mq_client *c = &s->clients[i];
        for (unsigned k = 0; k < MQ_SUBS && role->expiry_s != 0; k++) {
            if (c->subs[k].acked_at != 0 && c->subs[k].acked_at < at &&
                mq_matches(role->subs[k].filter, topic)) {
                return role->id;
            }
        }
    }
    return NULL;
}

/* Past the log goes what nobody wants who could be away. */
static void check_past(struct mq_shared *s, const struct mq_client *c,
                       const struct mq_out *o, struct mq_message *m)
{
    const char *who = mq_promised(s, m->topic, m->at);
    if (who != NULL || m->retain || m->delayed) {
        sim_fail("%s has an answer to message %llu on %s, which is not in the "
                 "log (%s has SUBACK)",
                 mq_role_of(s, c)->id, (ull)o->message, mq_topics[m->topic],
                 who == NULL ? "nobody" : who);
    }
    m->taken = true;
    m->past = true;
    sim_totals.past++;
}

static void take_answer(struct mq_shared *s, struct mq_client *c,
                        const struct mq_packet *p)
{
    struct mq_out *o = out_of(c, p->id);
    if (o == NULL) {
        sim_fail("%s gets an answer for id %u, which is free",
                 mq_role_of(s, c)->id, p->id);
        return;
    }
    struct mq_message *m = mq_message(s, o->message);
    if (p->reason >= REASON_UNSPECIFIED && p->type != PACKET_PUBCOMP &&
        !(p->reason == REASON_NOT_AUTHORIZED && m->barred)) {
        sim_fail("message %llu is refused with 0x%02x", (ull)o->message,
                 p->reason);
    }
    if (!m->taken) {
        check_past(s, c, o, m);
    }
    if (p->type == PACKET_PUBREC) {
        o->received = true;
        mq_write_ack(c->conn, PACKET_PUBREL, o->id);
    } else {
        sim_totals.answered++;
        m->answered = true;
        out_done(c, o);
    }
}

/* What was under way on the old connection, in order. */
static void resend(struct mq_shared *s, struct mq_client *c)
{
    for (size_t i = 0; i < c->out_n; i++) {
        struct mq_out *o = &c->out[i];
        struct mq_message *m = mq_message(s, o->message);
        if (o->received) {
            mq_write_ack(c->conn, PACKET_PUBREL, o->id);
            continue;
        }
        if (!m->taken && mq_promised(s, m->topic, m->at) == NULL) {
            m->past = true; /* perhaps: the answer was lost */
        }
        send_publish(s, c, o, true);
    }
}

/* ---- CONNACK */

static void take_connack(struct mq_shared *s, struct mq_client *c,
                         const struct mq_packet *p)
{
    const struct mq_role *role = mq_role_of(s, c);
    uint64_t session = c->conn->session_id;
    if (p->reason != REASON_SUCCESS) {
        if (p->reason != REASON_SERVER_UNAVAILABLE &&
            p->reason != REASON_SERVER_BUSY &&
            p->reason != REASON_USE_ANOTHER_SERVER &&
            !(p->reason == REASON_NOT_AUTHORIZED && role->wild)) {
            sim_fail("%s is refused with 0x%02x", role->id, p->reason);
        }
        return;
    }
    c->connected = true;
    if (!c->conn->given && !is_guest(session)) {
        sim_fail("connection %llu of %s took the session of another one",
                 (ull)c->conn->token, role->id);
    }
    if (role->keeps && c->session != 0 &&
        (!p->present || session != c->session)) {
        sim_fail("%s finds session %llu instead of %llu (present %d)", role->id,
                 (ull)session, (ull)c->session, p->present);
    }
    if (c->conn->clean && p->present) {
        sim_fail("%s finds a session after a clean start", role->id);
    }
    if (p->present && session == c->session) {
        for (unsigned k = 0; k < MQ_SUBS; k++) {
            c->subs[k].known = c->subs[k].known && !c->subs[k].flying;
            c->subs[k].flying = false;
        }
        resend(s, c);
        return;
    }
    if (c->session != 0 || !role->keeps) {
        forget_subs(c);
    }
    c->session = session;
    c->out_n = 0;
    c->held_n = 0;
    for (unsigned k = 0; k < MQ_SUBS; k++) {
        c->subs[k].known = !p->present;
        c->subs[k].flying = false;
    }
}

/* ---- subscriptions */

static void take_suback(struct mq_shared *s, struct mq_client *c,
                        const struct mq_packet *p)
{
    struct mq_subscribed *sub = &c->subs[p->id - MQ_SUB_ID];
    sub->flying = false;
    sub->known = true;
    sub->acked_at = p->type == PACKET_SUBACK ? ++s->clock : 0;
    if (s->joined == 0 &&
        mq_matches(mq_role_of(s, c)->subs[0].filter, MQ_TOPIC_S)) {
        s->joined = sub->acked_at;
    }
    if (p->reason >= REASON_UNSPECIFIED) {
        sim_fail("%s is refused a subscription with 0x%02x",
                 mq_role_of(s, c)->id, p->reason);
    }
}

static void subscribe(struct mq_shared *s, struct mq_client *c,
                      struct rand *random, bool calm)
{
    const struct mq_role *role = mq_role_of(s, c);
    for (unsigned k = 0; k < MQ_SUBS; k++) {
        struct mq_subscribed *sub = &c->subs[k];
        if (role->subs[k].filter == NULL || sub->flying) {
            continue;
        }
        if (role->churns && !calm && rand_below(random, 20) == 0) {
            sub->want = !sub->want;
        }
        if (sub->known && sub->want == (sub->acked_at != 0)) {
            continue;
        }
        sub->acked_at = sub->want ? sub->acked_at : 0;
        sub->flying = true;
        sub->known = false;
        mq_write_subscribe(c->conn, k, sub->want);
    }
}

/* ---- a turn of a client */

static void take(struct mq_shared *s, struct mq_client *c,
                 const struct mq_packet *p)
{
    switch (p->type) {
    case PACKET_CONNACK:
        take_connack(s, c, p);
        break;
    case PACKET_PUBLISH:
        mq_take_publish(s, c, p);
        break;
    case PACKET_PUBACK:
    case PACKET_PUBREC:
    case PACKET_PUBCOMP:
        take_answer(s, c, p);
        break;
    case PACKET_PUBREL:
        mq_take_pubrel(s, c, p);
        break;
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
        take_suback(s, c, p);
        break;
    default: /* DISCONNECT: the end comes by itself */
        break;
    }
}

static void read_some(struct mq_shared *s, struct mq_client *c, uint64_t max)
{
    struct mq_packet p;
    while (max-- > 0 && mq_read(c->conn, &p)) {
        c->silent = 0;
        take(s, c, &p);
    }
}

/* It is connected to a node that will not send it away. */
static bool is_served(const struct mq_client *c)
{
    const struct sim_node *n =
        c->connected && c->conn->node != NULL ? c->conn->node->node : NULL;
    return n != NULL && c->conn->session != NULL &&
           n->lease_until > sim_boot_ms(n);
}

static bool client_idle(const struct mq_shared *s, const struct mq_client *c)
{
    if (!is_served(c)) {
        return false;
    }
    for (unsigned k = 0; k < MQ_SUBS; k++) {
        const struct mq_subscribed *sub = &c->subs[k];
        if (mq_role_of(s, c)->subs[k].filter != NULL &&
            (!sub->known || sub->want != (sub->acked_at != 0))) {
            return false;
        }
    }
    return c->out_n == 0 && c->held_n == 0 && c->unacked_n == 0 &&
           c->conn->up.len == 0 && c->conn->down.len == 0;
}

bool mq_clients_idle(const struct mq_shared *s)
{
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        if (!client_idle(s, &s->clients[i])) {
            return false;
        }
    }
    return true;
}

/* Ends its connection by chance, in one of the ways there are. */
static bool leave(struct mq_shared *s, struct mq_client *c, struct rand *random)
{
    uint64_t how = rand_below(random, 120);
    if (how > 1 || !c->connected || mq_role_of(s, c)->stays) {
        return false;
    }
    if (how == 1) {
        mq_write_disconnect(c->conn);
    }
    hang_up(s, c);
    return true;
}

/* Publishers wait for receivers that lag: these have to drain in the end. */
static bool lagging(const struct mq_shared *s)
{
    size_t shared = 0;
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        const struct mq_client *c = &s->clients[i];
        const char *filter = mq_roles[i].subs[0].filter;
        if (mq_roles[i].keeps && c->expected.count > c->seen.count + LAG_MAX) {
            return true;
        }
        shared += filter != NULL && filter[0] == '$' ? c->seen.count : 0;
    }
    return s->log.group_expected.count > shared + LAG_MAX;
}

static bool may_publish(const struct mq_shared *s, const struct mq_client *c)
{
    return c->connected && mq_role_of(s, c)->topics != 0 &&
           c->out_n < MQ_WINDOW && !lagging(s);
}

static void act(struct mq_shared *s, struct mq_client *c, struct rand *random,
                bool calm)
{
    read_some(s, c, calm ? UINT64_MAX : rand_below(random, 12));
    if (c->conn->session == NULL && c->conn->down.len == 0) {
        hang_up(s, c);
        return;
    }
    if (!calm && leave(s, c, random)) {
        return;
    }
    if (!c->connected) {
        return;
    }
    mq_acknowledge(s, c, random, calm);
    subscribe(s, c, random, calm);
    while (!calm && may_publish(s, c) && rand_below(random, 3) == 0) {
        publish(s, c, random);
    }
}

/* In steps, which all nodes take: more nodes take them in less time. */
static uint64_t patience(const struct mq_node *n, bool calm)
{
    uint64_t scale = n->node->sim->opt.nodes > 5 ? 2 : 1;
    return calm ? SILENT_CALM_MAX * scale : SILENT_MAX;
}

/* It is connected to another node, or believes so. */
static void elsewhere(struct mq_node *n, struct mq_client *c,
                      struct rand *random, bool calm)
{
    uint64_t limit = patience(n, calm);
    if (c->conn->node == NULL) {
        read_some(n->shared, c, UINT64_MAX); /* it was sent before */
        hang_up(n->shared, c);
        return;
    }
    if (!calm && may_publish(n->shared, c) && rand_below(random, 50) == 0) {
        publish(n->shared, c, random); /* the node may read it much later */
    }
    bool waits = !client_idle(n->shared, c);
    bool bored = waits && ++c->silent > limit;
    bool stays = calm || mq_role_of(n->shared, c)->stays;
    uint64_t whim = stays ? 1 : rand_below(random, 600);
    if (!bored && whim != 0) {
        return;
    }
    if (c->connected && rand_below(random, 2) == 0) {
        mq_write_disconnect(c->conn);
    }
    hang_up(n->shared, c);
    connect(n, c, random, calm);
}

void mq_clients_step(struct mq_node *n, struct rand *random, bool calm)
{
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        struct mq_client *c = &n->shared->clients[i];
        if (c->conn == NULL) {
            uint64_t often = mq_roles[i].sleeps ? 3000 : 12;
            if (rand_below(random, calm ? 3 : often) == 0) {
                connect(n, c, random, calm);
            }
        } else if (c->conn->node == n) {
            c->silent += client_idle(n->shared, c) ? 0 : 1;
            if (c->silent > patience(n, calm)) {
                hang_up(n->shared, c);
            } else {
                act(n->shared, c, random, calm);
            }
        } else {
            elsewhere(n, c, random, calm);
        }
    }
    if (!calm) {
        mq_operate(n, random);
    }
}
