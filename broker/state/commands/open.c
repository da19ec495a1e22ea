/* OPEN, CLOSED, KICK: who owns a client id. The order of the log decides.
 *
 * A takeover from a live owner is two commands: the OPEN names the new owner
 * and tells the old one to let go; it takes effect with the old owner's CLOSED
 * or with the end of its node. Until then the old owner's commands count. */
#include "broker/state/commands/open.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/presence.h"
#include "broker/state/routing/reports.h"
#include "broker/state/routing/rights.h"
#include "broker/state/routing/route.h"
#include "broker/state/routing/will.h"

#include <assert.h>

/* An OPEN with what its log position gave it. */
struct opening {
    const struct command_open *open;
    struct machine_owner owner;
    uint64_t session_id, will_id;
};

/* A connection of a closed incarnation is gone; another one may have its
 * number in the next. */
static void close_connection(struct machine *m,
                             const struct machine_owner *owner,
                             uint64_t session, uint8_t reason)
{
    if (machine_is_self(m, owner->node) &&
        machine_is_live(m, owner->node, owner->incarnation)) {
        m->opt.events->close_connection(m->opt.ctx, owner->node, owner->conn,
                                        session, reason);
    }
}

static struct machine_owner owner_of(const struct session *s)
{
    return (struct machine_owner){
        .node = s->node, .incarnation = s->incarnation, .conn = s->conn};
}

static struct machine_owner pending_owner(const struct session *s)
{
    return (struct machine_owner){.node = s->pending->node,
                                  .incarnation = s->pending->incarnation,
                                  .conn = s->pending->conn};
}

/* ---- telling the new owner */

static void tell_opened(struct machine *m, const struct session *s,
                        bool present)
{
    const struct machine_opened o = {
        .index = m->at.index,
        .node = s->node,
        .conn = s->conn,
        .session = s->row.key,
        .present = present && !PLANTED(deny_session),
        .durable = s->durable != NULL,
        .expiry_s = s->expiry_s,
    };
    m->opt.events->opened(m->opt.ctx, &o);
}

struct telling {
    struct machine *m;
    const struct session *session;
};

static bool tell_subscription(void *ctx, const struct machine_subscription *sub)
{
    const struct telling *t = ctx;
    t->m->opt.events->subscription(t->m->opt.ctx, t->session->node,
                                   t->session->conn, sub);
    return true;
}

static void members_online(struct machine *m, struct session *s)
{
    LIST_FOREACH_LINK (it, &s->memberships) {
        struct group_member *gm =
            container_of(it, struct group_member, session_link);
        groups_member_online(m->groups, gm, s->node, s->conn, s->receive_max);
        m->opt.events->group_changed(m->opt.ctx, gm->group, gm, true);
    }
}

/* The session is its new owner's: the answer to CONNECT, what it has
 * subscribed to, what is in flight, then more. */
static void tell(struct machine *m, struct session *s, bool present,
                 bool same_user)
{
    if (machine_is_self(m, s->node)) {
        tell_opened(m, s, present);
    }
    if (!present) {
        return;
    }
    if (machine_is_self(m, s->node)) {
        struct telling t = {.m = m, .session = s};
        machine_subscriptions_list(m, s->row.key, tell_subscription, &t);
    }
    if (s->lost_stream) {
        /* MQTT has no other way to report the end of a subscription. */
        const struct machine_owner owner = owner_of(s);
        session_touch(m, s);
        s->lost_stream = false;
        close_connection(m, &owner, s->row.key, REASON_ADMINISTRATIVE_ACTION);
    }
    if (PLANTED(new_before_resent)) {
        queue_hand_over(m, s);
    }
    if (!PLANTED(lose_inflight)) {
        queue_resume(m, s, same_user);
    }
    queue_hand_over(m, s);
    members_online(m, s);
}

/* ---- the new owner gets it */

/* A consumer may still acknowledge jobs of a session that it has replaced, so
 * the new session's packet ids follow those. */
static uint64_t packet_ids_to_skip(const struct machine *m,
                                   const struct session *old)
{
    if (machine_level(m) < FRESH_PACKET_IDS_LEVEL || old->durable == NULL ||
        list_empty(&old->memberships)) {
        return 0;
    }
    return command_delivery_id(old->durable->queue.next);
}

static void session_begin(struct machine *m, const struct opening *o,
                          uint64_t skipped_ids)
{
    struct session *s = session_register(
        m, o->session_id, o->open->expiry_s > 0, o->open->client_id);
    if (s->durable != NULL) {
        struct queue *q = &s->durable->queue;
        q->sent = q->handed = skipped_ids;
        q->first = q->next = skipped_ids + 1;
    }
    session_set(m, s, o->open);
    session_attach(m, s, &o->owner);
    will_set(m, s, &o->open->will, o->will_id);
    presence_connected(m, s);
    tell(m, s, false, false);
}

static void session_resume(struct machine *m, struct session *s,
                           const struct opening *o)
{
    bool same_user =
        bytes_equal(session_text(s, SESSION_USERNAME), o->open->username);
    session_set(m, s, o->open);
    session_attach(m, s, &o->owner);
    s->durable->end_ms = 0;
    will_set(m, s, &o->open->will, o->will_id);
    presence_connected(m, s);
    tell(m, s, true, same_user);
}

/* Begins anew, or goes on with the session? One whose time is over is gone,
 * though EXPIRE, which takes it away, may be on its way yet. */
static bool is_fresh(const struct machine *m, const struct session *s,
                     const struct command_open *o)
{
    return o->clean_start || s->durable == NULL || s->expiry_s == 0 ||
           (s->durable->end_ms != 0 && s->durable->end_ms <= m->at.stamp_ms &&
            !m->clock.frozen);
}

/* Must it be published? EXPIRE, which does that when its delay is over, may be
 * on its way yet. */
static bool will_is_due(const struct machine *m, const struct session *s)
{
    const struct durable *d = s->durable;
    return s->will_delay_s == 0 || (d != NULL && d->will_due_ms != 0 &&
                                    d->will_due_ms <= m->at.stamp_ms);
}

/* The session, if there is one, has no owner that could object any more. */
static void session_give(struct machine *m, struct session *s,
                         const struct opening *o)
{
    if (s == NULL) {
        session_begin(m, o, 0);
        return;
    }
    uint64_t skipped_ids = packet_ids_to_skip(m, s);
    if (s->node != 0) {
        session_detach(m, s);
    }
    if (is_fresh(m, s, o->open)) {
        if (o->open->clean_start && s->durable != NULL) {
            machine_counted(m, COUNTER_SESSION_DISCARDED);
        }
        session_unregister(m, s); /* its will is due [MQTT-3.1.2-8] */
        session_begin(m, o, skipped_ids);
        return;
    }
    /* A new connection within the delay: no will [MQTT-3.1.3-9]. */
    if (will_is_due(m, s)) {
        will_fire(m, s);
    } else {
        will_drop(m, s);
    }
    session_resume(m, s, o);
}

/* ---- OPEN */

static void pending_set(struct machine *m, struct session *s,
                        const struct opening *o)
{
    session_touch(m, s);
    struct pending_open *p = mem_zalloc(1, sizeof *p);
    p->node = o->owner.node;
    p->incarnation = o->owner.incarnation;
    p->conn = o->owner.conn;
    p->session_id = o->session_id;
    p->will_id = o->will_id;
    struct command c = {.type = COMMAND_OPEN, .open = *o->open};
    c.open.rights = (struct command_rights){0}; /* the owner's end decides */
    command_encode(&p->command, &c);
    s->pending = p;
}

/* The present owner is told once; a later OPEN supersedes an earlier one. */
static void session_claim(struct machine *m, struct session *s,
                          const struct opening *o)
{
    if (s->pending == NULL) {
        struct machine_owner old = owner_of(s);
        pending_set(m, s, o);
        session_review(m, s);
        close_connection(m, &old, s->row.key, REASON_SESSION_TAKEN_OVER);
        return;
    }
    const struct machine_owner late = pending_owner(s);
    session_touch(m, s);
    pending_free(s);
    pending_set(m, s, o);
    close_connection(m, &late, 0, REASON_SESSION_TAKEN_OVER);
}

/* A session whose OPEN was kept out of the log gives way at once: what follows
 * must not depend on what a replay of the log does not see. */
static void session_evict(struct machine *m, struct session *s)
{
    struct machine_owner old = owner_of(s);
    uint64_t id = s->row.key;
    session_detach(m, s); /* it is attached: a transient one always is */
    session_unregister(m, s);
    close_connection(m, &old, id, REASON_SESSION_TAKEN_OVER);
}

struct session *machine_logged_session(struct machine *m,
                                       struct bytes client_id)
{
    struct session *s = session_by_name(m, client_id);
    if (s != NULL && (s->row.key & MACHINE_VOLATILE_BIT) != 0) {
        session_evict(m, s);
        return NULL;
    }
    return s;
}

bool machine_is_full(const struct machine *m, struct bytes client_id)
{
    return sessions_full(m, true) && session_by_name(m, client_id) == NULL;
}

static bool has_connection(const struct machine *m, const struct session *s)
{
    const struct pending_open *p = s->pending;
    return session_online(m, s) ||
           (p != NULL && machine_is_live(m, p->node, p->incarnation));
}

/* False for a session that has ended and only waits for its removal. */
static bool is_in_use(const struct machine *m, const struct session *s,
                      uint64_t now_ms)
{
    if (has_connection(m, s)) {
        return true;
    }
    return s->durable != NULL && s->expiry_s != 0 &&
           (s->durable->end_ms == 0 || s->durable->end_ms > now_ms ||
            m->clock.frozen);
}

bool machine_has_other_user(const struct machine *m,
                            const struct command_open *o, uint64_t now_ms)
{
    const struct session *s = session_by_name(m, o->client_id);
    if (s == NULL || !is_in_use(m, s, now_ms)) {
        return false;
    }
    struct bytes user = session_text(s, SESSION_USERNAME);
    bool imported_without_user = user.len == 0 && s->connected_ms == 0;
    return !imported_without_user && !bytes_equal(user, o->username);
}

/* Would its user lose nothing if another one took this durable session? */
static bool is_empty(const struct session *s)
{
    const struct durable *d = s->durable;
    return d->subscription_count == 0 && list_empty(&s->memberships) &&
           d->queue.inflight == 0 && queue_waiting(&d->queue) == 0 &&
           held_count(&d->queue) == 0 && d->received_count == 0 &&
           s->will == NULL;
}

bool machine_forbids_open(const struct machine *m, const struct command_open *o,
                          uint64_t now_ms)
{
    if (o->same_user && machine_level(m) >= OWNERS_LEVEL &&
        machine_has_other_user(m, o, now_ms)) {
        return true;
    }
    const struct session *s =
        o->respects_owner ? session_by_name(m, o->client_id) : NULL;
    if (s == NULL || !s->name_checked || !is_in_use(m, s, now_ms)) {
        return false;
    }
    bool is_owner = o->name_checked &&
                    bytes_equal(session_text(s, SESSION_USERNAME), o->username);
    return !is_owner && (has_connection(m, s) || !is_empty(s));
}

/* Would this OPEN publish a will that its proposer did not know of? */
static bool brings_unknown_will(struct machine *m, const struct session *s,
                                const struct command_open *o)
{
    return s != NULL && !session_online(m, s) &&
           (is_fresh(m, s, o) || will_is_due(m, s)) &&
           machine_will_unknown(m, s);
}

static bool brings_blocked_will(struct machine *m, const struct session *s,
                                const struct command_open *o)
{
    uint64_t resumed = s != NULL && !is_fresh(m, s, o) ? s->row.key : 0;
    return o->will.present && o->will.qos > 0 &&
           machine_blocks_will(m, resumed, o->will.topic) &&
           !(resumed != 0 && backlog_reserves_will(m, s));
}

static void open_refuse(struct machine *m, const struct opening *o,
                        uint8_t reason, struct machine_result *result)
{
    result->ignored = true;
    result->reason = reason;
    close_connection(m, &o->owner, 0, reason);
}

/* The node of `s` is down. `next` takes over at once; NULL: none does. */
static void tell_lost(struct machine *m, const struct session *s,
                      const struct machine_owner *next)
{
    presence_disconnected(m, s, NULL);
    if (m->opt.events->client_lost == NULL) {
        return;
    }
    const struct machine_lost lost = {
        .client = {.client_id = session_text(s, SESSION_CLIENT_ID),
                   .username = session_text(s, SESSION_USERNAME),
                   .peer = session_text(s, SESSION_PEER),
                   .listener = session_text(s, SESSION_LISTENER)},
        .node = s->node,
        .port = s->port,
        .version = s->version,
        .next_node = next != NULL ? next->node : 0,
        .next_conn = next != NULL ? next->conn : 0};
    m->opt.events->client_lost(m->opt.ctx, &lost);
}

static void session_open(struct machine *m, struct session *s,
                         const struct opening *o)
{
    if (s != NULL && session_online(m, s)) {
        session_claim(m, s, o);
        return;
    }
    if (s != NULL && s->node != 0) {
        tell_lost(m, s, &o->owner);
    }
    if (s != NULL && s->durable != NULL && s->node != 0) {
        queue_return(m, s, 0); /* nobody says what a lost node sent */
    }
    if (s != NULL && s->pending != NULL) {
        /* The owner's node is gone: the OPEN that came later wins. */
        const struct machine_owner late = pending_owner(s);
        session_touch(m, s);
        pending_free(s);
        close_connection(m, &late, 0, REASON_SESSION_TAKEN_OVER);
    }
    session_give(m, s, o);
}

void machine_do_open(struct machine *m, const struct command_open *c,
                     struct machine_result *result)
{
    if (!machine_is_live(m, m->at.node, m->at.incarnation) ||
        c->client_id.len == 0) {
        result->ignored = true;
        return;
    }
    const struct opening o = {
        .open = c,
        .owner = {.node = m->at.node,
                  .incarnation = m->at.incarnation,
                  .conn = c->conn},
        .session_id = machine_new_id(m),
        .will_id = machine_new_id(m),
    };
    struct session *s = machine_logged_session(m, c->client_id);
    if (s == NULL && (sessions_full(m, m->volatile_apply) ||
                      quota_refuses(m->quotas, holder_login(false, c->username),
                                    QUOTA_SESSIONS, 1, NULL))) {
        machine_counted(m, COUNTER_CLIENT_REFUSED_LIMIT);
        open_refuse(m, &o, REASON_QUOTA_EXCEEDED, result);
        return;
    }
    if (machine_forbids_open(m, c, m->at.stamp_ms)) {
        open_refuse(m, &o, REASON_NOT_AUTHORIZED, result);
        return;
    }
    if (brings_blocked_will(m, s, c)) {
        machine_counted(m, COUNTER_FANOUTS_REFUSED);
        open_refuse(m, &o, REASON_SERVER_BUSY, result);
        return;
    }
    machine_rights_begin(m, &c->rights);
    if (brings_unknown_will(m, s, c)) {
        open_refuse(m, &o, REASON_SERVER_BUSY, result);
    } else {
        session_open(m, s, &o);
    }
    machine_rights_end(m);
}

/* ---- CLOSED */

/* The owner has let go of a session that nobody waits for. */
static void session_release(struct machine *m, struct session *s)
{
    session_detach(m, s);
    if (s->durable == NULL || s->expiry_s == 0) {
        session_unregister(m, s);
        return;
    }
    struct durable *d = s->durable;
    d->end_ms = s->expiry_s == MACHINE_EXPIRY_NEVER
                    ? MACHINE_NEVER
                    : m->at.stamp_ms + (uint64_t)s->expiry_s * 1000;
    if (s->will != NULL && s->will_delay_s == 0) {
        will_fire(m, s);
    } else if (s->will != NULL) {
        d->will_due_ms = m->at.stamp_ms + (uint64_t)s->will_delay_s * 1000;
    }
    session_schedule(m, s);
}

/* The old owner has let go: the OPEN that waits for it takes effect, unless
 * its node is gone meanwhile. */
static void session_let_go(struct machine *m, struct session *s)
{
    struct pending_open *p = s->pending;
    s->pending = NULL;
    if (p != NULL && machine_is_live(m, p->node, p->incarnation)) {
        struct reader r = reader_of(buf_bytes(&p->command));
        struct command c;
        int status = command_next(&r, &c);
        assert(status == 1 && c.type == COMMAND_OPEN);
        const struct opening o = {
            .open = &c.open,
            .owner = {.node = p->node,
                      .incarnation = p->incarnation,
                      .conn = p->conn},
            .session_id = p->session_id,
            .will_id = p->will_id,
        };
        session_give(m, s, &o);
    } else {
        session_release(m, s);
    }
    if (p != NULL) {
        buf_close(&p->command);
        mem_free(p);
    }
}

void machine_session_lost(struct machine *m, struct session *s)
{
    const struct pending_open *p = s->pending;
    if (p != NULL && machine_is_live(m, p->node, p->incarnation)) {
        const struct machine_owner next = pending_owner(s);
        tell_lost(m, s, &next);
    } else {
        tell_lost(m, s, NULL);
    }
    session_touch(m, s);
    session_let_go(m, s);
}

/* Has the client finished, or was it disconnected to take its jobs away? The
 * end of a login is neither: tokens expire, and a claim needs a new login. */
static bool gives_up_jobs(const struct command_closed *c)
{
    return c->discard_will || c->reason == REASON_ADMINISTRATIVE_ACTION ||
           c->reason == REASON_QUOTA_EXCEEDED;
}

void machine_do_closed(struct machine *m, const struct command_closed *c,
                       struct machine_result *result)
{
    const struct machine_owner owner = {
        .node = m->at.node, .incarnation = m->at.incarnation, .conn = c->conn};
    struct session *s = session_by_id(m, c->session);
    if (s == NULL || !session_owned_by(m, s, &owner)) {
        result->ignored = true;
        return;
    }
    session_touch(m, s);
    if (c->discard_will) {
        will_drop(m, s); /* [MQTT-3.14.4-3] */
    }
    if (c->expiry_set && s->durable != NULL && s->expiry_s != 0) {
        s->expiry_s = c->expiry_s;
    }
    s->excused = c->excused;
    s->gives_up_jobs = gives_up_jobs(c);
    reports_apply_closed(m, s, c);
    if (s->durable != NULL) {
        queue_return(m, s, c->unsent_from);
    }
    presence_disconnected(m, s, c);
    if (m->opt.events->client_closed != NULL) {
        const struct machine_client who = session_as_client(s);
        m->opt.events->client_closed(m->opt.ctx, &who, c->reason);
    }
    session_let_go(m, s);
}

/* ---- KICK */

void machine_do_kick(struct machine *m, const struct command_kick *k,
                     struct machine_result *result)
{
    struct session *s = session_by_name(m, k->client_id);
    if (s == NULL || !(k->session || session_online(m, s))) {
        result->ignored = true;
        return;
    }
    struct machine_owner owner = owner_of(s);
    result->id = s->row.key;
    if (k->session && s->durable != NULL) {
        session_touch(m, s);
        s->expiry_s = 0; /* it ends when its owner lets go */
    }
    if (k->session && s->node == 0) {
        s->durable->end_ms = m->at.stamp_ms; /* EXPIRE comes for it */
        session_schedule(m, s);
    }
    close_connection(m, &owner, s->row.key, REASON_ADMINISTRATIVE_ACTION);
}
