/* Work in slices: what a closed incarnation left behind, what is due, and what
 * was too much for one command. Each slice is a command, so all replicas take
 * the same one at the same log position. */
#include "broker/state/commands/settle.h"

#include "base/mem.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/open.h"
#include "broker/state/commands/sets.h"
#include "broker/state/commands/subscribe.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/routing/rights.h"
#include "broker/state/routing/will.h"

static size_t slice(uint32_t max)
{
    return max < MACHINE_SLICE_MAX ? max : MACHINE_SLICE_MAX;
}

/* ---- SETTLE */

/* The session if it stands in the list (no end) and is of a closed incarnation
 * up to this one, or NULL. */
static struct session *left_at(const struct machine_node *n, struct list *it,
                               uint64_t incarnation)
{
    if (it == &n->sessions) {
        return NULL;
    }
    struct session *s = container_of(it, struct session, node_link);
    bool closed = s->incarnation != n->incarnation;
    return closed && s->incarnation <= incarnation ? s : NULL;
}

struct session *machine_left_first(const struct machine_node *n,
                                   uint64_t incarnation)
{
    return left_at(n, n->sessions.next, incarnation);
}

struct session *machine_left_next(const struct machine_node *n,
                                  struct session *s, uint64_t incarnation)
{
    return left_at(n, s->node_link.next, incarnation);
}

static struct interest *interest_left(const struct machine_node *n,
                                      uint64_t incarnation)
{
    if (list_empty(&n->interests)) {
        return NULL;
    }
    struct interest *i =
        container_of(n->interests.next, struct interest, node_link);
    bool closed = i->incarnation != n->incarnation;
    return closed && i->incarnation <= incarnation ? i : NULL;
}

size_t machine_settle_cost(const struct session *s)
{
    size_t cost = 1;
    LIST_FOREACH_LINK (it, &s->memberships) {
        cost +=
            1 + container_of(it, struct group_member, session_link)->assigned;
    }
    return cost;
}

void machine_do_settle(struct machine *m, const struct command_settle *c,
                       struct machine_result *result)
{
    if (c->node == 0 || c->node >= MACHINE_NODES) {
        result->ignored = true;
        return;
    }
    struct machine_node *n = &m->nodes[c->node];
    size_t max = slice(c->max);
    size_t done = 0;
    machine_rights_begin(m, &c->rights);
    while (done < max) {
        struct session *s = machine_left_first(n, c->incarnation);
        if (s == NULL || machine_will_unknown(m, s)) {
            break;
        }
        done += machine_settle_cost(s);
        machine_session_lost(m, s);
    }
    while (done < max) {
        struct interest *i = interest_left(n, c->incarnation);
        if (i == NULL) {
            break;
        }
        done++;
        interest_remove(m, i);
    }
    machine_rights_end(m);
    result->ignored = done == 0;
}

/* ---- EXPIRE */

static void session_due(struct machine *m, struct session *s)
{
    struct durable *d = s->durable;
    d->wheel = SESSION_IN_NONE;
    if (d->end_ms <= m->at.stamp_ms) {
        session_unregister(m, s);
        return;
    }
    will_fire(m, s);
    session_schedule(m, s);
}

/* Returns how many came up; stops before a will that was not asked about. */
static size_t sessions_due(struct machine *m, size_t max)
{
    size_t done = 0;
    while (done < max) {
        struct wheel_item *item = wheel_pop(m->timers, m->at.stamp_ms);
        if (item == NULL) {
            break;
        }
        struct session *s = container_of(item, struct durable, timer)->session;
        if (machine_will_unknown(m, s)) {
            wheel_add(m->timers, item, item->due, item->order);
            break;
        }
        session_due(m, s);
        done++;
    }
    return done;
}

void machine_do_expire(struct machine *m, const struct command_expire *c,
                       struct machine_result *result)
{
    size_t left = slice(c->max);
    machine_rights_begin(m, &c->rights);
    left -= sessions_due(m, left);
    machine_rights_end(m);
    size_t taken = groups_expire(m->groups, left);
    left -= taken < left ? taken : left;
    if (left > 0) {
        (void)retained_expire(m->retained, m->at.stamp_ms, left);
    }
    sets_sweep(m, slice(c->max));
    latest_only_sweep(m, slice(c->max));
    dedup_expire(m->dedup, m->at.stamp_ms);
    ended_trim(m->ended, slice(c->max));
}

/* ---- REPLAY */

static size_t sweep_garbage(struct machine *m, size_t max)
{
    size_t done = 0;
    while (done < max) {
        struct wheel_item *item = wheel_pop(m->garbage, MACHINE_NEVER);
        if (item == NULL) {
            break;
        }
        struct durable *d = container_of(item, struct durable, timer);
        d->wheel = SESSION_IN_NONE;
        struct session *s = d->session;
        if (!session_sweep(m, s, max - done, &done)) {
            wheel_add(m->garbage, item, s->row.key, 0);
            d->wheel = SESSION_IN_GARBAGE;
        }
    }
    return done;
}

/* Takes the sessions that are ready, by id: each gets one step, and is ready
 * again for the next command if something is left. */
static size_t take_ready(struct machine *m, size_t max)
{
    struct session **turn = machine_turn(m, max);
    size_t n = 0;
    while (n < max) {
        struct wheel_item *item = wheel_pop(m->ready, MACHINE_NEVER);
        if (item == NULL) {
            break;
        }
        struct durable *d = container_of(item, struct durable, timer);
        d->wheel = SESSION_IN_NONE;
        if (session_served(m, d->session)) { /* or its node is gone meanwhile */
            turn[n++] = d->session;
        }
    }
    return n;
}

static void serve_ready(struct machine *m, size_t max)
{
    size_t n = take_ready(m, max);
    size_t done = 0;
    for (size_t i = 0; i < n; i++) {
        if (done < max) {
            queue_hand_over(m, m->turn[i]);
            done += 1 + machine_replay(m, m->turn[i], max - done);
        } else {
            session_review(m, m->turn[i]);
        }
    }
}

void machine_do_replay(struct machine *m, const uint32_t *max,
                       struct machine_result *result)
{
    size_t left = slice(*max);
    left -= sweep_garbage(m, left);
    serve_ready(m, left);
}
