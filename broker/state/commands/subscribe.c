/* SUBSCRIBE, UNSUBSCRIBE, INTEREST, and the retained messages of a new
 * subscription. */
#include "broker/state/commands/subscribe.h"

#include "base/mem.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/streams.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_access.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams_private.h"

#define REPLAY_STEP 256u /* retained messages queued at once */
/* Topics that may be looked at for the price of a message that is queued. */
#define REPLAY_LOOKS 8u

static struct machine_owner owner_of(const struct machine *m, uint64_t conn)
{
    return (struct machine_owner){
        .node = m->at.node, .incarnation = m->at.incarnation, .conn = conn};
}

/* ---- groups */

/* Of a session that the log may not know, the command tells the client id. */
static uint64_t identity_of(const struct session *s, struct bytes client_id)
{
    bool told = (s->row.key & MACHINE_VOLATILE_BIT) != 0;
    return machine_identity(told ? client_id
                                 : session_text(s, SESSION_CLIENT_ID));
}

static struct holder_id user_of(const struct session *s,
                                const struct command_subscribe *request)
{
    bool told = (s->row.key & MACHINE_VOLATILE_BIT) != 0;
    return holder_login(false, told ? request->username
                                    : session_text(s, SESSION_USERNAME));
}

/* NULL if the session is not subscribed to the group. */
static struct group_member *membership(const struct machine *m,
                                       const struct session *s,
                                       const struct topic_filter *t)
{
    const struct group *g = groups_find(m->groups, t->group, t->filter);
    struct group_member *gm =
        g == NULL ? NULL : groups_member_find(m->groups, g, s->row.key);
    return gm == NULL || gm->leaving ? NULL : gm;
}

/* A consumer may still acknowledge jobs of the session that this one replaces.
 * If both began at the same packet id, that would complete other jobs. */
static void scatter_packet_ids(struct machine *m, struct session *s,
                               uint64_t member)
{
    if (machine_level(m) < FRESH_PACKET_IDS_LEVEL || s->durable == NULL ||
        s->durable->queue.next != 1) {
        return;
    }
    struct queue *q = &s->durable->queue;
    session_touch(m, s);
    q->sent = q->handed = hash_u64(member) % COMMAND_DELIVERY_IDS;
    q->first = q->next = q->handed + 1;
}

/* Members from below feature level 4 are noted when the group gets a creator.
 */
static void note_consumers(struct machine *m, struct group *g,
                           struct holder_id user)
{
    bool had_creator = g->charge.creator != NULL;
    group_note_consumer(g, user);
    if (had_creator || g->charge.creator == NULL) {
        return;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *gm =
            container_of(it, struct group_member, link);
        const struct session *s = session_by_id(m, gm->session);
        /* A replay of the log does not know the user of a volatile session. */
        if (s != NULL && !gm->row.volatile_row &&
            (gm->session & MACHINE_VOLATILE_BIT) == 0) {
            group_note_consumer(
                g, holder_login(false, session_text(s, SESSION_USERNAME)));
        }
    }
}

/* A worker often returns before its old connection is known to be lost. That one
 * is closed: if it is in fact the newer one, the worker must subscribe again.
 * Returns the absent member that has this claim, or NULL. */
static struct group_member *release_claimed(struct machine *m, const struct topic_filter *t,
                            const struct group_member *claimant)
{
    struct group_member *gm =
        groups_find_claim(groups_find(m->groups, t->group, t->filter),
                          claimant->jobs.claim, claimant->session);
    if (gm == NULL || gm->node == 0) {
        return gm != NULL && group_member_is_absent(gm) ? gm : NULL;
    }
    struct session *s = session_by_id(m, gm->session);
    if (session_online(m, s) && machine_concern(m, s->node)) {
        m->opt.events->close_connection(m->opt.ctx, s->node, s->conn,
                                        s->row.key, REASON_SESSION_TAKEN_OVER);
    }
    session_release_member(m, s, gm);
    return gm;
}

static uint8_t join(struct machine *m, struct session *s,
                    const struct topic_filter *t,
                    const struct command_filter *c,
                    const struct command_subscribe *request)
{
    struct group_member options = {
        .session = s->row.key,
        .node = s->node,
        .conn = s->conn,
        .durable = s->durable != NULL,
        .qos = c->qos,
        .retain_as_published = c->retain_as_published,
        .exempt = c->exempt,
        .subscription_id = c->subscription_id,
        .receive_max = s->receive_max,
        .identity = identity_of(s, request->client_id),
    };
    if ((s->row.key & MACHINE_VOLATILE_BIT) != 0) {
        /* A replay of the log knows nothing of its OPEN. */
        options.receive_max = UINT16_MAX;
    }
    if (machine_level(m) >= JOB_REQUEST_LEVEL) {
        options.jobs = c->jobs;
        options.jobs.max_deliveries &= machine_level(m) >= JOB_LIMIT_LEVEL;
    }
    options.row.volatile_row = session_volatile(s) || m->volatile_apply;
    if (machine_level(m) < JOB_CLAIMS_LEVEL || options.durable || c->qos != 1 ||
        options.row.volatile_row) {
        options.jobs.claim = 0;
    }
    struct group_member *absent = release_claimed(m, t, &options);
    /* Both are taken always: which ids follow must not depend on groups of
     * volatile members, which a replay of the log does not see. */
    uint64_t group_id = machine_new_id(m);
    uint64_t id = machine_new_id(m);
    scatter_packet_ids(m, s, id);
    memberships_count(m, s, membership(m, s, t) == NULL ? 1 : 0);
    struct group_member *gm =
        groups_join(m->groups, group_id, id, t->group, t->filter, &options, absent);
    filter_group_add(filter_make(m, t->filter), gm->group);
    if (!options.row.volatile_row) {
        note_consumers(m, gm->group, user_of(s, request));
        handover_note_member(gm, user_of(s, request));
        queue_access_note_member(m, gm->group, user_of(s, request).name);
    }
    machine_recharge(m, s);
    if (list_empty(&gm->session_link)) {
        list_push_back(&s->memberships, &gm->session_link);
    }
    return c->qos;
}

/* ---- retained messages of a new subscription */

struct replaying {
    struct machine *m;
    struct replay *replay;
    size_t cost;
};

/* Will a fan-out bring it? A copy now could overtake older messages. */
static bool is_on_its_way(const struct machine *m, const struct body *body,
                          const struct subscription *sub)
{
    const struct fanout *f = fanouts_get(m->fanouts, body->row.key);
    return f != NULL && sub->row.key < f->row.key &&
           sub->session->row.key >= f->session_next;
}

/* Those at QoS 0 are the owner's node's to send: they are not queued. */
static void replay_item(void *ctx, const struct retained_item *item)
{
    struct replaying *r = ctx;
    const struct subscription *sub = r->replay->sub;
    const struct message *msg = item->body->message;
    uint8_t qos = msg->qos < sub->qos ? msg->qos : sub->qos;
    if (qos == 0 || item->body->row.key > r->replay->id ||
        is_on_its_way(r->m, item->body, sub)) {
        return;
    }
    if (sub->no_local && msg->origin == sub->session->row.key) {
        return; /* [MQTT-3.8.3-3] */
    }
    const struct queue_new n = {
        .body = item->body,
        .qos = qos,
        .retain = true,
        .replayed = true,
        .subscription_ids = &sub->subscription_id,
        .subscription_id_count = sub->subscription_id != 0,
    };
    r->cost++;
    (void)queue_append(r->m, sub->session, &n);
}

/* Of the oldest replay; returns what it cost. */
static size_t replay_step(struct machine *m, struct session *s, size_t max)
{
    struct replaying r = {.m = m, .cost = 1};
    r.replay = container_of(s->durable->replays.next, struct replay, link);
    struct subscription *sub = r.replay->sub;
    size_t step = max < REPLAY_STEP ? max : REPLAY_STEP;
    if (s->queue_max != 0 && s->queue_max < step) {
        step = s->queue_max;
    }
    if (s->queue_bytes_max != 0) {
        step = 1; /* nobody knows their sizes: the first always fits */
    }
    rows_touch(m->rows, &sub->row);
    retained_scan(m->retained, filter_text(sub->filter), &r.replay->cursor,
                  step, m->at.stamp_ms, replay_item, &r);
    queue_hand_over_retained(m, s);
    r.cost += r.replay->cursor.looked / REPLAY_LOOKS;
    if (r.replay->cursor.done) {
        replay_free(r.replay);
        if (machine_concern(m, s->node) && m->opt.events->replayed != NULL) {
            m->opt.events->replayed(m->opt.ctx, s->node, s->conn);
        }
    }
    return r.cost;
}

size_t machine_replay(struct machine *m, struct session *s, size_t max)
{
    const struct durable *d = s->durable;
    size_t cost = 0;
    while (cost < max && !list_empty(&d->replays) && queue_takes_any(m, s)) {
        cost += replay_step(m, s, max - cost);
    }
    session_review(m, s);
    return cost;
}

/* The first retained messages come with the SUBSCRIBE itself, if it has not
 * asked for too many and nothing waits before them; REPLAY brings the others.
 */
static void replay_begin(struct machine *m, struct subscription *sub)
{
    struct session *s = sub->session;
    replay_start(m, sub);
    if (m->replay_budget > 0 && queue_takes_any(m, s) &&
        s->durable->replays.next == &sub->replay->link) {
        size_t cost = replay_step(m, s, m->replay_budget);
        m->replay_budget -= cost < m->replay_budget ? cost : m->replay_budget;
    }
    session_review(m, s);
}

/* ---- SUBSCRIBE */

static uint8_t subscribe_plain(struct machine *m, struct session *s,
                               const struct command_filter *c)
{
    struct filter *f = filter_make(m, c->full);
    struct subscription *sub = subscription_find(f, s);
    bool is_new = sub == NULL;
    if (is_new) {
        sub = subscription_create(m, s, f, c);
    } else {
        subscription_update(m, sub, c);
    }
    /* [MQTT-3.3.1-9] to [MQTT-3.3.1-11] */
    bool send = c->retain_handling == 0 || (c->retain_handling == 1 && is_new);
    if (c->qos == 0) {
        replay_end(m, sub);
        session_review(m, s);
    } else if (send && retained_count(m->retained) > 0) {
        replay_begin(m, sub);
    }
    return c->qos;
}

static uint8_t subscribe_one(struct machine *m, struct session *s,
                             const struct command_filter *c,
                             const struct command_subscribe *request,
                             struct machine_result *result)
{
    struct topic_filter t;
    if (topic_filter_parse(&t, c->full) != 0) {
        return REASON_TOPIC_FILTER_INVALID;
    }
    if (sink_owns_group(m, t.group, t.filter) ||
        stream_reserves_group(m, t.group)) {
        return REASON_NOT_AUTHORIZED;
    }
    if (stream_is_subscription(m, &t)) {
        struct stream_reader_name name;
        stream_name_reader(&t, s, &name);
        uint8_t refusal = stream_prepare_join(m, s, &t, c, user_of(s, request));
        return refusal != 0 ? refusal : join(m, s, &t, c, request);
    }
    if (t.group.len > 0) {
        return join(m, s, &t, c, request);
    }
    if (s->durable == NULL) {
        result->ignored = true;
        return REASON_IMPLEMENTATION_SPECIFIC;
    }
    return subscribe_plain(m, s, c);
}

/* A session that a cluster of one kept out of the log, met by its SUBSCRIBE
 * when the log is read again after a restart: made anew, since memberships
 * decide who gets what. So it is in its own life if it was taken over while the
 * SUBSCRIBE waited for the disk: its CLOSED follows, in the log as well. */
static struct session *subscriber_again(struct machine *m,
                                        const struct command_subscribe *c,
                                        const struct machine_owner *owner)
{
    uint64_t id = c->session;
    if ((id & MACHINE_VOLATILE_BIT) == 0 || m->volatile_apply ||
        !machine_is_live(m, owner->node, owner->incarnation)) {
        return NULL;
    }
    bool taken = session_by_name(m, c->client_id) != NULL;
    struct session *s = session_register(
        m, id, false, taken ? (struct bytes){0} : c->client_id);
    session_attach(m, s, owner);
    return s;
}

/* The session whose SUBSCRIBE it is, or NULL. */
static struct session *subscriber(struct machine *m,
                                  const struct command_subscribe *c)
{
    struct machine_owner owner = owner_of(m, c->conn);
    struct session *s = session_by_id(m, c->session);
    if (s == NULL) {
        return subscriber_again(m, c, &owner);
    }
    if (!session_owned_by(m, s, &owner)) {
        return NULL;
    }
    if (session_volatile(s) && !m->volatile_apply) {
        session_promote(m, s);
    }
    return s;
}

void machine_do_subscribe(struct machine *m, const struct command_subscribe *c,
                          struct machine_result *result)
{
    struct session *s = subscriber(m, c);
    if (s == NULL) {
        result->ignored = true;
        return;
    }
    struct reader r = reader_of(c->filters);
    struct command_filter f;
    while (command_filter_next(&r, &f)) {
        f.exempt &= machine_level(m) >= EXEMPT_SUBSCRIPTIONS_LEVEL;
        buf_add_u8(&m->reasons, subscribe_one(m, s, &f, c, result));
        result->reason_count++;
    }
}

/* ---- UNSUBSCRIBE */

uint8_t machine_unsubscribe(struct machine *m, struct session *s,
                            struct bytes full)
{
    struct topic_filter t;
    if (topic_filter_parse(&t, full) != 0) {
        return REASON_TOPIC_FILTER_INVALID;
    }
    struct stream_reader_name name;
    if (stream_is_subscription(m, &t)) {
        stream_name_reader(&t, s, &name);
    }
    /* A plain subscription under $stream may be older than streams. */
    struct group_member *gm = t.group.len > 0 ? membership(m, s, &t) : NULL;
    if (gm != NULL) {
        groups_unsubscribe(m->groups, gm);
        memberships_count(m, s, -1);
        machine_recharge(m, s);
        return REASON_SUCCESS;
    }
    struct filter *f = filter_find(m, full);
    struct subscription *sub =
        f == NULL || s->durable == NULL ? NULL : subscription_find(f, s);
    if (sub == NULL) {
        return REASON_NO_SUBSCRIPTION_EXISTED;
    }
    subscription_remove(m, sub);
    session_review(m, s);
    return REASON_SUCCESS;
}

void machine_do_unsubscribe(struct machine *m,
                            const struct command_unsubscribe *c,
                            struct machine_result *result)
{
    struct machine_owner owner = owner_of(m, c->conn);
    struct session *s = session_by_id(m, c->session);
    if (s == NULL || !session_owned_by(m, s, &owner)) {
        result->ignored = true;
        return;
    }
    struct reader r = reader_of(c->filters);
    while (reader_left(&r) > 0) {
        buf_add_u8(&m->reasons, machine_unsubscribe(m, s, reader_blob(&r)));
        result->reason_count++;
    }
}

/* ---- INTEREST */

static void interest_change(struct machine *m, bool add, struct bytes text)
{
    struct filter *f = add ? filter_make(m, text) : filter_find(m, text);
    struct interest *i =
        f == NULL ? NULL : interest_find(f, m->at.node, m->at.incarnation);
    if (add && i == NULL) {
        interest_add(m, f);
    } else if (!add && i != NULL) {
        interest_remove(m, i);
    }
}

void machine_do_interest(struct machine *m, const struct command_interest *c,
                         struct machine_result *result)
{
    if (!machine_is_live(m, m->at.node, m->at.incarnation)) {
        result->ignored = true;
        return;
    }
    struct reader r = reader_of(c->changes);
    while (reader_left(&r) > 0) {
        bool add = reader_u8(&r) != 0;
        struct bytes text = reader_blob(&r);
        if (topic_filter_valid(text)) {
            interest_change(m, add, text);
        }
    }
}
