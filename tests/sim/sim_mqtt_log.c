/* The reference: what each log entry means, told in the simplest way. It goes
 * on with the first node that applies an entry, and judges what a machine of
 * its own makes of it; all nodes' must be in the same state. */
#include "tests/sim/sim_mqtt.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/reason.h"
#include "broker/state/model/clock.h"
#include "tests/support/silent_events.h"

enum {
    RESULTS_MAX = 2000, /* commands of one entry */
    R0_TOPIC = 5,       /* its retained message is deleted now and then */
};
#define CONN_TOKEN ((UINT64_C(1) << 48) - 1) /* of a connection's number */

typedef unsigned long long ull;

/* ---- what the machine publishes and drops */

static bool on_publish(void *ctx, struct message *msg, uint64_t index)
{
    struct mq_shared *s = ctx;
    struct mq_log *log = &s->log;
    struct reader r = reader_of(message_payload(msg));
    uint64_t number = reader_u64(&r);
    if (number == 0) {
        return false; /* only the end of a retained message */
    }
    if (bytes_equal_str(message_topic(msg), "dead")) {
        mq_message(s, number)->dead = true;
        return false;
    }
    log->routed = mem_grow(log->routed, &log->routed_cap, log->routed_n + 1,
                           sizeof(*log->routed));
    log->routed[log->routed_n++] = number;
    return false;
}

static void on_dropped(void *ctx, int counter, uint64_t n)
{
    struct mq_log *log = &((struct mq_shared *)ctx)->log;
    log->denied += counter == COUNTER_DELIVERY_DROPPED_DENIED ? n : 0;
    log->group_dropped += mq_group_drops(counter) ? n : 0;
}

void mq_log_begin(struct mq_shared *s)
{
    static struct machine_events events;
    events = silent_events;
    events.publish = on_publish;
    events.dropped = on_dropped;
    const struct machine_options opt = {.events = &events, .ctx = s};
    s->log.machine = machine_create(&opt);
}

/* ---- who owns what */

static bool is_live(const struct mq_log *log, const struct mq_owner *o)
{
    return o->token != 0 && log->live[o->node] == o->incarnation;
}

static bool proposer_live(const struct mq_step *st)
{
    return st->log->live[st->node] == st->incarnation;
}

static struct mq_place *place_of_session(struct mq_log *log, uint64_t session)
{
    for (unsigned i = 0; session != 0 && i < MQ_CLIENTS; i++) {
        if (log->places[i].session == session) {
            return &log->places[i];
        }
    }
    return NULL;
}

/* The place if the proposer's connection owns it here. */
static struct mq_place *owned(const struct mq_step *st, uint64_t session,
                              uint64_t conn)
{
    struct mq_place *p = place_of_session(st->log, session);
    bool own = p != NULL && is_live(st->log, &p->owner) &&
               p->owner.node == st->node &&
               p->owner.incarnation == st->incarnation && p->owner.conn == conn;
    return own ? p : NULL;
}

static unsigned client_of(const struct mq_log *log, const struct mq_place *p)
{
    return (unsigned)(p - log->places);
}

void mq_expect_ignored(const struct mq_step *st, const char *what, bool ignored,
                       bool want)
{
    if (ignored != want) {
        sim_fail("%s of node %llu at %llu is %s", what, (ull)st->node,
                 (ull)st->index, ignored ? "ignored" : "not ignored");
    }
}

static void lost(struct mq_step *st, struct mq_place *p)
{
    if (p->will != 0) {
        struct mq_message *w = mq_message(st->shared, p->will);
        w->will = w->will == MQ_WILL_SET ? MQ_WILL_DUE : w->will;
    }
    if (p->owner.token != 0) {
        mq_presence_expect(
            st->shared,
            (struct mq_event){.client = client_of(st->log, p),
                              .connected_ms = p->attached_ms,
                              .node_down = !is_live(st->log, &p->owner)});
        p->ends_ms = st->stamp + UINT64_C(1000) * /* never: in 136 years */
                                     p->owner.expiry_s;
        p->will_due_ms =
            st->stamp +
            UINT64_C(1000) * mq_roles[client_of(st->log, p)].will_delay_s;
    }
    p->owner = (struct mq_owner){0};
}

static void given(struct mq_step *st, struct mq_place *p,
                  const struct mq_owner *owner)
{
    struct mq_conn *c = st->shared->conns[owner->token - 1];
    c->given = true;
    if (p->will != 0) {
        struct mq_message *w = mq_message(st->shared, p->will);
        if (w->will == MQ_WILL_DUE && w->routed == 0 && !c->clean &&
            p->will_due_ms > st->stamp && p->ends_ms > st->stamp) {
            w->will = MQ_WILL_CANCELLED;
        }
    }
    p->owner = *owner;
    p->named = c->named;
    p->checked = owner->checked;
    p->attached = ++st->log->attached;
    p->attached_ms = st->date;
    mq_presence_expect(st->shared, (struct mq_event){.client = c->client,
                                                     .connected_ms = st->date,
                                                     .connected = true});
    p->pending = (struct mq_owner){0};
    p->will = owner->will;
    if (p->will != 0) {
        mq_message(st->shared, p->will)->will = MQ_WILL_SET;
    }
}

static void let_go(struct mq_step *st, struct mq_place *p)
{
    struct mq_owner next = p->pending;
    p->pending = (struct mq_owner){0};
    lost(st, p);
    if (is_live(st->log, &next)) {
        given(st, p, &next);
    }
}

/* ---- rights: the answers that stand in the command */

static uint64_t message_late(const struct mq_step *st, uint64_t id)
{
    return (uint64_t)(uintptr_t)u64map_get(&st->shared->late, id);
}

static bool is_named(const struct mq_step *st,
                     const struct command_rights *rights, uint64_t number,
                     bool allowed)
{
    struct reader r = reader_of(rights->list);
    struct command_right right;
    while (command_right_next(&r, &right)) {
        if (right.allowed == allowed && message_late(st, right.id) == number) {
            return true;
        }
    }
    return false;
}

/* Those of wills, which the reference does not know when they are due. */
static void take_rights(struct mq_step *st, const struct command_rights *rights,
                        unsigned whose)
{
    struct reader r = reader_of(rights->list);
    struct command_right right;
    st->rights = rights;
    st->whose = whose;
    while (command_right_next(&r, &right)) {
        if (!right.allowed) {
            mq_message(st->shared, message_late(st, right.id))->refused = true;
            st->refused_wills++;
        }
    }
}

/* Is this due will one that the command may publish? */
static bool brings_will(const struct mq_step *st, uint64_t number)
{
    const struct mq_message *m = mq_message(st->shared, number);
    return m->will == MQ_WILL_DUE && st->rights != NULL &&
           (st->whose == MQ_CLIENTS || st->whose == m->publisher) &&
           (!st->rights->asked || is_named(st, st->rights, number, true));
}

/* ---- what is routed */

static void route_to(struct mq_step *st, unsigned client, uint64_t number,
                     const struct mq_message *m)
{
    const struct mq_role *role = &mq_roles[client];
    const struct mq_place *p = &st->log->places[client];
    uint8_t granted = 0;
    for (unsigned k = 0; k < MQ_SUBS; k++) {
        if (p->granted[k] > granted && role->subs[k].filter[0] != '$' &&
            mq_matches(role->subs[k].filter, m->topic)) {
            granted = p->granted[k];
        }
    }
    if (granted > 1) {
        struct mq_client *c = &st->shared->clients[client];
        uintptr_t qos = granted - 1 < m->qos ? granted - 1u : m->qos;
        if (u64map_get(&c->expected, number) == NULL) {
            (void)u64map_put(&c->expected, number,
                             (void *)((uintptr_t)++c->rank << 2 | qos));
        }
    }
}

static void check_will(const struct mq_step *st, uint64_t number,
                       const struct mq_message *m)
{
    if (m->will != MQ_WILL_NONE && (m->will != MQ_WILL_DUE || m->routed > 1)) {
        sim_fail("will %llu of %s is published at %llu for the %u. time, in "
                 "state %u",
                 (ull)number, mq_roles[m->publisher].id, (ull)st->index,
                 m->routed, m->will);
    }
}

/* What a publisher says on a topic comes into the log in its order. Said again
 * since its answer was lost, what went past the log may come behind. */
static void check_order(struct mq_step *st, uint64_t number,
                        const struct mq_message *m)
{
    if (m->will != MQ_WILL_NONE || m->delayed || m->past || m->routed > 1) {
        return;
    }
    uint32_t *last = &st->log->last[m->publisher][m->topic][m->qos];
    if (m->number <= *last) {
        sim_fail("message %llu, the %u. of %s on %s at QoS %u, comes after the "
                 "%u., at %llu",
                 (ull)number, m->number, mq_roles[m->publisher].id,
                 mq_topics[m->topic], m->qos, *last, (ull)st->index);
    }
    *last = m->number;
}

/* The machine has routed this message. */
static void routed(struct mq_step *st, uint64_t number)
{
    struct mq_message *m = mq_message(st->shared, number);
    m->routed++;
    check_will(st, number, m);
    check_order(st, number, m);
    if (m->once && m->routed > 1) {
        sim_fail("message %llu of %s is routed again at %llu", (ull)number,
                 mq_roles[m->publisher].id, (ull)st->index);
    }
    if (m->retain) {
        st->log->retained[m->topic] = number;
    }
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        route_to(st, i, number, m);
    }
    mq_sink_routed(st->shared, m);
    if (st->log->group && mq_matches("g/#", m->topic)) {
        (void)u64map_put(&st->log->group_expected, number, m);
        mq_group_routed(st->shared, m);
    }
}

/* The next effect must be this message. */
void mq_routed_next(struct mq_step *st, uint64_t number)
{
    const struct mq_log *log = st->log;
    if (st->routed == log->routed_n || log->routed[st->routed] != number) {
        sim_fail(
            "message %llu is to be published at %llu, but %llu is", (ull)number,
            (ull)st->index,
            (ull)(st->routed < log->routed_n ? log->routed[st->routed] : 0));
        return;
    }
    st->routed++;
    routed(st, number);
}

/* Wills that this command brought: others are of later ones, or of none. */
static void routed_wills(struct mq_step *st)
{
    const struct mq_log *log = st->log;
    while (st->routed < log->routed_n &&
           brings_will(st, log->routed[st->routed])) {
        routed(st, log->routed[st->routed++]);
    }
}

/* ---- commands */

static uint64_t number_in(struct bytes text)
{
    struct reader r = reader_of(text);
    return reader_u64(&r);
}

/* Refused since its proposer did not know of the will that it brings up. */
static void check_refusal(struct mq_step *st, const struct command_open *o,
                          const struct mq_place *p)
{
    if (!o->rights.asked || p->will == 0 || is_live(st->log, &p->owner) ||
        is_named(st, &o->rights, p->will, true) ||
        is_named(st, &o->rights, p->will, false)) {
        sim_fail("an OPEN is refused at %llu without a reason", (ull)st->index);
    }
}

/* Has the client id a connection, or a session that goes on without one? */
static bool is_in_use(const struct mq_step *st, const struct mq_place *p)
{
    if (is_live(st->log, &p->owner) || is_live(st->log, &p->pending)) {
        return true;
    }
    return p->owner.token != 0 ? p->owner.expiry_s != 0
                               : p->ends_ms > st->stamp;
}

/* Checks whether it is refused because the session is another user's. */
static bool is_foreign(const struct mq_step *st, const struct command_open *o,
                       const struct machine_result *r)
{
    const struct mq_conn *c = st->shared->conns[(o->conn & CONN_TOKEN) - 1];
    const struct mq_place *p = &st->log->places[c->client];
    bool foreign = o->same_user && proposer_live(st) && is_in_use(st, p) &&
                   p->named != c->named;
    if (o->respects_owner && proposer_live(st) && is_in_use(st, p) &&
        p->checked && !o->name_checked) {
        /* The reference does not know whether an offline session is empty. */
        foreign |= is_live(st->log, &p->owner) ||
                   is_live(st->log, &p->pending) ||
                   r->reason == REASON_NOT_AUTHORIZED;
    }
    if (foreign != (r->reason == REASON_NOT_AUTHORIZED) ||
        ((o->respects_owner || o->name_checked) &&
         machine_level(st->log->machine) < CHECKED_SESSIONS_LEVEL) ||
        (o->same_user && machine_level(st->log->machine) < 3)) {
        sim_fail("OPEN of %s for the same user at %llu has reason 0x%02x",
                 mq_roles[c->client].id, (ull)st->index, r->reason);
    }
    sim_totals.foreign += foreign;
    return foreign;
}

static void do_open(struct mq_step *st, const struct command_open *o,
                    const struct machine_result *r)
{
    if (is_foreign(st, o, r)) {
        return;
    }
    bool refused = r->reason == REASON_SERVER_BUSY;
    mq_expect_ignored(st, "OPEN", r->ignored, refused || !proposer_live(st));
    if (r->ignored && !refused) {
        return;
    }
    uint64_t token = o->conn & CONN_TOKEN;
    const struct mq_conn *c = st->shared->conns[token - 1];
    struct mq_place *p = &st->log->places[c->client];
    struct mq_owner owner = {
        .token = token,
        .node = st->node,
        .incarnation = st->incarnation,
        .conn = o->conn,
        .expiry_s = o->expiry_s,
        .checked = o->name_checked,
        .will = o->will.present ? number_in(o->will.payload) : 0};
    if (refused) {
        check_refusal(st, o, p);
        return;
    }
    if (is_live(st->log, &p->owner)) {
        p->pending = owner;
        return;
    }
    take_rights(st, &o->rights, c->client);
    lost(st, p);
    given(st, p, &owner);
}

static void do_closed(struct mq_step *st, const struct command_closed *c,
                      bool ignored)
{
    struct mq_place *p = owned(st, c->session, c->conn);
    mq_expect_ignored(st, "CLOSED", ignored, p == NULL);
    if (p == NULL) {
        return;
    }
    static const struct command_rights judged; /* before, by its owner */
    take_rights(st, &judged, client_of(st->log, p));
    if (c->expiry_set && p->owner.expiry_s != 0) {
        p->owner.expiry_s = c->expiry_s;
    }
    if (c->discard_will && p->will != 0) {
        mq_message(st->shared, p->will)->will = MQ_WILL_DISCARDED;
    }
    let_go(st, p);
}

/* The oldest attachment that the node's closed incarnations left. */
static struct mq_place *left_first(const struct mq_step *st,
                                   const struct command_settle *c)
{
    struct mq_place *first = NULL;
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        struct mq_place *p = &st->log->places[i];
        bool left = p->owner.token != 0 && p->owner.node == c->node &&
                    p->owner.incarnation <= c->incarnation &&
                    !is_live(st->log, &p->owner);
        if (left && (first == NULL || p->attached < first->attached)) {
            first = p;
        }
    }
    return first;
}

/* Up to one whose will is not named. */
static void do_settle(struct mq_step *st, const struct command_settle *c)
{
    take_rights(st, &c->rights, MQ_CLIENTS);
    struct mq_place *p = NULL;
    while ((p = left_first(st, c)) != NULL) {
        if (c->rights.asked && p->will != 0 &&
            !is_named(st, &c->rights, p->will, true) &&
            !is_named(st, &c->rights, p->will, false)) {
            return;
        }
        let_go(st, p);
    }
}

static void do_publish(struct mq_step *st, const struct command_publish *p,
                       const struct machine_result *r)
{
    if (p->message.payload.len == 0 && p->delayed) {
        mq_delayed_take_back(st, p, r);
        return;
    }
    if (p->message.payload.len == 0) {
        if (p->message.retain) {
            st->log->retained[R0_TOPIC] = 0;
        }
        return;
    }
    uint64_t number = number_in(p->message.payload);
    if (p->packet_id != 0) {
        struct mq_place *place = owned(st, p->session, p->conn);
        mq_expect_ignored(st, "PUBLISH", r->ignored, place == NULL);
        if (place == NULL) {
            return;
        }
        bool again = (place->inbound & 1u << p->packet_id) != 0;
        if (again != (r->id == 0)) {
            sim_fail("QoS 2 message %llu with id %u at %llu is %s", (ull)number,
                     p->packet_id, (ull)st->index,
                     again ? "taken again" : "taken for a duplicate");
        }
        place->inbound |= 1u << p->packet_id;
        if (again) {
            return;
        }
    } else {
        mq_expect_ignored(st, "PUBLISH", r->ignored, false);
    }
    mq_message(st->shared, number)->taken = true;
    if (!p->delayed) {
        mq_routed_next(st, number);
    } else if (!mq_delayed_is_barred(st, number, r)) {
        mq_delayed_add(st, p, r->id, number);
    }
}

static void do_release(struct mq_step *st, const struct command_release *c,
                       const struct machine_result *r)
{
    struct mq_place *p = owned(st, c->session, c->conn);
    mq_expect_ignored(st, "RELEASE", r->ignored, p == NULL);
    if (p == NULL) {
        return;
    }
    bool there = (p->inbound & 1u << c->packet_id) != 0;
    if (there != (r->reason == REASON_SUCCESS)) {
        sim_fail("RELEASE of id %u at %llu has reason 0x%02x", c->packet_id,
                 (ull)st->index, r->reason);
    }
    p->inbound &= ~(1u << c->packet_id);
}

/* Which of the role's subscriptions is it? */
static unsigned sub_of(unsigned client, struct bytes full)
{
    unsigned k = 0;
    while (k < MQ_SUBS &&
           !bytes_equal_str(full, mq_roles[client].subs[k].filter)) {
        k++;
    }
    if (k == MQ_SUBS) {
        sim_fail("%s subscribes to something else", mq_roles[client].id);
        k = 0;
    }
    return k;
}

static void do_subscribe(struct mq_step *st, const struct command_subscribe *c,
                         const struct machine_result *r)
{
    struct mq_place *p = owned(st, c->session, c->conn);
    mq_expect_ignored(st, "SUBSCRIBE", r->ignored, p == NULL);
    if (p == NULL) {
        return;
    }
    struct reader reader = reader_of(c->filters);
    struct command_filter f;
    (void)command_filter_next(&reader, &f);
    unsigned client = client_of(st->log, p);
    p->granted[sub_of(client, f.full)] = (uint8_t)(f.qos + 1);
    if (r->reason_count != 1 || r->reasons[0] != f.qos) {
        sim_fail("SUBSCRIBE of %s at %llu is not granted", mq_roles[client].id,
                 (ull)st->index);
    }
    if (f.full.p[0] == '$' && mq_roles[client].keeps) {
        st->log->group = true;
    }
}

static void do_unsubscribe(struct mq_step *st,
                           const struct command_unsubscribe *c, bool ignored)
{
    struct mq_place *p = owned(st, c->session, c->conn);
    mq_expect_ignored(st, "UNSUBSCRIBE", ignored, p == NULL);
    if (p == NULL) {
        return;
    }
    struct reader reader = reader_of(c->filters);
    p->granted[sub_of(client_of(st->log, p), reader_blob(&reader))] = 0;
}

static void do_command(struct mq_step *st, const struct command *c,
                       const struct machine_result *r)
{
    st->rights = NULL;
    switch (c->type) {
    case COMMAND_OPEN:
        do_open(st, &c->open, r);
        break;
    case COMMAND_CLOSED:
        do_closed(st, &c->closed, r->ignored);
        break;
    case COMMAND_SETTLE:
        do_settle(st, &c->settle);
        break;
    case COMMAND_PUBLISH:
        do_publish(st, &c->publish, r);
        break;
    case COMMAND_RELEASE:
        do_release(st, &c->release, r);
        break;
    case COMMAND_SUBSCRIBE:
        do_subscribe(st, &c->subscribe, r);
        break;
    case COMMAND_UNSUBSCRIBE:
        do_unsubscribe(st, &c->unsubscribe, r->ignored);
        break;
    case COMMAND_FIRE:
        mq_delayed_fire(st, &c->fire);
        break;
    case COMMAND_EXPIRE:
        take_rights(st, &c->expire.rights, MQ_CLIENTS);
        break;
    case COMMAND_CANCEL:
        mq_delayed_cancel(st, c->cancel.id, r->ignored);
        break;
    case COMMAND_MOVE:
        mq_delayed_move(st, &c->move, r->ignored);
        break;
    case COMMAND_REVOKE:
        mq_delayed_revoke(st, &c->revoke, r->ignored);
        break;
    case COMMAND_SETTING:
        if (!bytes_equal_str(c->setting.name, "account") &&
            !mq_presence_setting(st->shared, &c->setting) &&
            !mq_sink_setting(st->shared, &c->setting)) {
            mq_group_setting(st->shared, &c->setting);
        }
        break;
    case COMMAND_INTEREST:
    case COMMAND_ACK:
    case COMMAND_REPLAY:
    case COMMAND_KICK:
    case COMMAND_DRAIN:
    case COMMAND_PURGE:
    case COMMAND_END_GROUP:
    case COMMAND_PASS:
    case COMMAND_REFILL:
    case COMMAND_SHELVE:
    case COMMAND_SHELVE_BLOCKED:
    case COMMAND_SET_ASIDE:
    case COMMAND_BRIDGE:
    case COMMAND_JOBS:
    case COMMAND_LETTERS:
    case COMMAND_IMPORT:
    case COMMAND_SINK:
    case COMMAND_SINK_HOLD:
    case COMMAND_FANOUT:
    case COMMAND_SEEK:
    case COMMAND_CLOCK:
    case COMMAND_STEP: /* only jobs runs have steps */
        break;
    }
    routed_wills(st);
}

/* ---- the machine's registry against the reference */

static void session_changed(struct mq_step *st, unsigned client,
                            uint64_t session)
{
    struct mq_place *p = &st->log->places[client];
    if (p->session == session) {
        return;
    }
    if (mq_roles[client].keeps && p->session != 0) {
        sim_fail("the session of %s ended at %llu", mq_roles[client].id,
                 (ull)st->index);
    }
    p->session = session;
    p->inbound = 0;
    memset(p->granted, 0, sizeof(p->granted));
}

static void check_place(struct mq_step *st, unsigned client)
{
    struct mq_place *p = &st->log->places[client];
    struct machine_session ms = {0};
    bool there = machine_session_get(st->log->machine,
                                     bytes_str(mq_roles[client].id), &ms);
    session_changed(st, client, there ? ms.id : 0);
    bool live = is_live(st->log, &p->owner);
    uint64_t node = live ? p->owner.node : 0;
    uint64_t conn = live ? p->owner.conn : 0;
    if (ms.node != node || ms.conn != conn || ms.online != live) {
        sim_fail("at %llu %s belongs to %llu/%llu, but should to %llu/%llu",
                 (ull)st->index, mq_roles[client].id, (ull)ms.node,
                 (ull)ms.conn, (ull)node, (ull)conn);
    }
}

void mq_log_apply(struct mq_shared *s, const struct cluster_entry *e)
{
    static struct machine_result results[RESULTS_MAX];
    struct mq_log *log = &s->log;
    if (e->index <= log->index) {
        return;
    }
    log->index = e->index;
    log->routed_n = 0;
    log->denied = 0;
    struct machine_at at = {e->index, e->stamp_ms, e->node, e->incarnation,
                            e->level};
    uint64_t date =
        calendar_date(machine_clock(log->machine)->calendar, e->stamp_ms);
    int n = machine_apply(log->machine, &at, e->payload, results, RESULTS_MAX);
    if (n < 0 || n > RESULTS_MAX) {
        sim_fail("entry %llu cannot be applied: %s", (ull)e->index,
                 n < 0 ? error_text(n) : "it is too long");
        return;
    }
    struct mq_step st = {.shared = s,
                         .log = log,
                         .index = e->index,
                         .stamp = e->stamp_ms,
                         .date = date,
                         .node = e->node,
                         .incarnation = e->incarnation};
    struct reader r = reader_of(e->payload);
    struct command c;
    for (int i = 0; i < n && command_next(&r, &c) == 1; i++) {
        do_command(&st, &c, &results[i]);
        st.date =
            c.type == COMMAND_CLOCK ? machine_date(log->machine) : st.date;
    }
    if (st.routed != log->routed_n) {
        sim_fail("message %llu is published at %llu without a reason",
                 (ull)log->routed[st.routed], (ull)e->index);
    }
    if (log->denied < st.refused ||
        log->denied > st.refused + st.refused_wills) {
        sim_fail("%llu messages are dropped as denied at %llu, not %llu",
                 (ull)log->denied, (ull)e->index, (ull)st.refused);
    }
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        check_place(&st, i);
    }
    mq_delayed_check(&st);
}

void mq_log_node(struct mq_shared *s, const struct cluster_entry *e,
                 uint64_t node, uint64_t incarnation, bool up)
{
    struct mq_log *log = &s->log;
    const struct machine_at at = {e->index, e->stamp_ms, node, incarnation,
                                  e->level};
    bool known =
        up ? log->live[node] >= incarnation : log->live[node] != incarnation;
    if (e->index < log->index || known) {
        return;
    }
    log->index = e->index;
    (up ? machine_node_up : machine_node_down)(log->machine, &at, node,
                                               incarnation);
    if (up) {
        log->live[node] = incarnation;
    } else if (log->live[node] == incarnation) {
        log->live[node] = 0;
    }
}

void mq_log_close(struct mq_log *log)
{
    mem_free(log->delayed);
    mem_free(log->routed);
    u64map_close(&log->group_expected);
    machine_destroy(log->machine);
}
