/* Builds FIRE: first the held messages that can go, then the due ones after the
 * leader's cursor. Nothing here changes replicated state. */
#include "base/saturating.h"
#include "broker/state/commands/propose.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/fire.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/purged_logins.h"
#include "broker/state/routing/holds.h"
#include "broker/state/routing/route.h"

#include <assert.h>
#include <string.h>

#define FLIGHT_BYTES_MAX ((size_t)4 * MACHINE_FIRE_BYTES)
#define REVIEW_RECEIVERS 256U /* wait lists that one search begins at */
/* The rest of a command and of its authorizations is left to due messages. */
#define RELEASE_MAX (MACHINE_FIRE_MAX / 2)

/* Must all delayed messages wait? Late is better than lost. A shared cluster
 * holds single messages instead. */
static bool all_must_wait(const struct machine *m)
{
    if (machine_clock_holds_timers(&m->clock)) {
        return true;
    }
    return holds_fanouts_are_crowded(m) && !quota_is_shared(m->quotas);
}

uint64_t machine_next_fire(struct machine *m)
{
    return all_must_wait(m)
               ? MACHINE_NEVER
               : delayed_upcoming(m->delayed, (struct pair){0}).high;
}

void machine_hold_named_timeouts(struct machine *m, bool holds)
{
    m->fire_cursor.holds_names = holds;
}

static bool awaits_payment(const struct machine *m,
                           const struct delayed_view *v)
{
    return m->fire_cursor.holds_names && v->name.len > 0 && !delayed_repeats(v);
}

struct draft {
    struct machine *m;
    struct machine_judge *judge;
    struct buf rights, wanted, released;
    uint32_t count;
    size_t bytes;
};

/* False if no question is left. */
static bool add_message(struct draft *d, const struct delayed_view *v)
{
    if (d->judge != NULL) {
        /* The publisher's address is known while it is the same session. */
        const struct session *s = session_by_id(d->m, v->message.origin);
        const struct machine_late late = {
            .id = v->id,
            .client_id = v->client_id,
            .username = v->username,
            .peer =
                s != NULL ? session_text(s, SESSION_PEER) : (struct bytes){0},
            .listener = v->listener,
            .external_login = v->external_login,
            .message = v->message};
        struct command_right right = {.id = v->id};
        if (!machine_judge_ask(d->judge, &late, &right.allowed)) {
            return false;
        }
        right.allowed = right.allowed || purged_logins_cover(d->m, v);
        command_right_put(&d->rights, &right);
    }
    machine_note_wanted(d->m, v->id, v->message.topic, &d->wanted);
    d->count++;
    d->bytes += machine_fire_cost(v);
    return true;
}

/* ---- held messages */

/* The wait lists as they will be after the releases so far. */
struct review {
    struct draft *draft;
    const struct delayed_holds *holds;
    struct u64map passed; /* by receiver: its last released turn, in `turns` */
    uint64_t turns[RELEASE_MAX];
    /* Receivers whose list has a new front. */
    uint64_t stack[RELEASE_MAX * HOLD_RECEIVERS_MAX];
    size_t depth;
};

static bool is_complete(const struct review *r)
{
    return r->draft->count == RELEASE_MAX ||
           r->draft->bytes >= MACHINE_FIRE_BYTES;
}

static uint64_t front_of(const struct review *r, uint64_t receiver)
{
    const uint64_t *passed = u64map_get(&r->passed, receiver);
    return delayed_holds_next_turn(r->holds, receiver,
                                   passed != NULL ? *passed : 0);
}

static void release_front(struct review *r, uint64_t receiver)
{
    struct draft *d = r->draft;
    uint64_t id = delayed_holds_message(r->holds, front_of(r, receiver));
    struct delayed_view v;
    struct delayed_hold hold;
    bool first = id != 0 && delayed_get(d->m->delayed, id, &v) &&
                 delayed_hold_decode(&hold, v.hold);
    for (uint32_t i = 0; first && i < hold.count; i++) {
        first = front_of(r, hold.receivers[i]) == hold.turn;
    }
    if (!first || awaits_payment(d->m, &v) || !holds_have_room(d->m, &v) ||
        !add_message(d, &v)) {
        return;
    }
    buf_add_uvarint(&d->released, id);
    d->m->fire_cursor.last_released = hold;
    r->turns[d->count - 1] = hold.turn;
    for (uint32_t i = 0; i < hold.count; i++) {
        (void)u64map_put(&r->passed, hold.receivers[i],
                         &r->turns[d->count - 1]);
        r->stack[r->depth++] = hold.receivers[i];
    }
}

/* Releases the front of this list, and every message that this uncovers. */
static void release_from(struct review *r, uint64_t receiver)
{
    r->stack[0] = receiver;
    for (r->depth = 1; r->depth > 0 && !is_complete(r);) {
        release_front(r, r->stack[--r->depth]);
    }
}

/* The lists take turns. One tenant's line and the lists that moved last come in
 * addition, so that they do not wait for a round through very many others. */
static void add_released(struct draft *d, uint64_t now_ms)
{
    struct fire_cursor *c = &d->m->fire_cursor;
    const struct delayed_holds *holds = delayed_holds(d->m->delayed);
    if (delayed_holds_count(holds) == 0 ||
        (now_ms < c->review_ms && (admission_may_hold_timeouts(d->m) ||
                                   holds_fanouts_are_crowded(d->m)))) {
        return;
    }
    struct review r = {.draft = d, .holds = holds};
    const struct delayed_hold last = c->last_released;
    uint64_t line = holds_pick_tenant_line(d->m, now_ms);
    if (line != 0) {
        release_from(&r, line);
    }
    for (unsigned n = 0; n < REVIEW_RECEIVERS && !is_complete(&r); n++) {
        c->reviewed = delayed_holds_next_receiver(holds, c->reviewed);
        if (c->reviewed == 0) {
            break;
        }
        release_from(&r, c->reviewed);
    }
    for (uint32_t i = 0; i < last.count; i++) {
        release_from(&r, last.receivers[i]);
    }
    u64map_close(&r.passed);
    c->review_ms = d->count > 0 ? 0 : now_ms + MACHINE_HOLD_REVIEW_MS;
}

/* ---- due messages */

/* The latest due time that the next command may cover. */
static uint64_t until_of(const struct machine *m, uint64_t now_ms, uint32_t max)
{
    struct pair at = m->fire_cursor.at;
    for (uint32_t n = 0; m->fire_cursor.holds_names; n++) {
        at = delayed_upcoming(m->delayed, at);
        struct delayed_view v;
        if (at.high > now_ms || !delayed_get(m->delayed, at.low, &v)) {
            break;
        }
        if (awaits_payment(m, &v)) {
            return saturating_sub(at.high, 1);
        }
        if (n == max) {
            return at.high;
        }
    }
    return now_ms;
}

/* Stops where apply will. */
static void add_due(struct draft *d, uint64_t now_ms, uint32_t max)
{
    struct fire_cursor *c = &d->m->fire_cursor;
    size_t bytes_max = d->bytes + MACHINE_FIRE_BYTES;
    for (uint32_t n = 0; n < max && d->bytes < bytes_max; n++) {
        struct pair next = delayed_upcoming(d->m->delayed, c->at);
        struct delayed_view v;
        if (next.high > now_ms || !delayed_get(d->m->delayed, next.low, &v) ||
            !add_message(d, &v)) {
            return;
        }
        c->at = next;
    }
}

static bool propose(struct machine *m, uint64_t now_ms, uint32_t max,
                    struct machine_judge *judge, struct buf *out)
{
    struct fire_cursor *c = &m->fire_cursor;
    struct draft d = {.m = m, .judge = judge};
    if (all_must_wait(m)) {
        return false;
    }
    add_released(&d, now_ms);
    uint64_t until_ms = until_of(m, now_ms, max);
    add_due(&d, until_ms, max);
    if (d.count == 0) {
        return false;
    }
    const struct command command = {
        .type = COMMAND_FIRE,
        .fire = {.until_ms = until_ms,
                 .max = max,
                 .rights = {.asked = judge != NULL,
                            .list = buf_bytes(&d.rights),
                            .count = judge != NULL ? d.count : 0},
                 .wanted = buf_bytes(&d.wanted),
                 .released = buf_bytes(&d.released)}};
    command_encode(out, &command);
    assert(c->count < FIRES_IN_FLIGHT_MAX);
    c->flights[c->count++] = (struct fire_flight){c->at, d.bytes};
    buf_close(&d.rights);
    buf_close(&d.wanted);
    buf_close(&d.released);
    return true;
}

bool machine_propose_fire(struct machine *m, uint64_t now_ms, uint32_t max,
                          struct machine_judge *judge, struct buf *out)
{
    m->fire_cursor.at = (struct pair){0};
    m->fire_cursor.count = 0;
    return propose(m, now_ms, max < MACHINE_FIRE_MAX ? max : MACHINE_FIRE_MAX,
                   judge, out);
}

/* Forgets the commands that have ended. If one has left a message behind, the
 * later ones may have no authorization for it, so the cursor starts again. */
static void forget_ended(struct machine *m, unsigned in_flight)
{
    struct fire_cursor *c = &m->fire_cursor;
    if (c->count <= in_flight) {
        return;
    }
    unsigned ended = c->count - in_flight;
    struct pair end = c->flights[ended - 1].end;
    memmove(c->flights, c->flights + ended, in_flight * sizeof *c->flights);
    c->count = in_flight;
    if (!pair_before(end, delayed_upcoming(m->delayed, (struct pair){0}))) {
        c->at = (struct pair){0};
        for (unsigned i = 0; i < c->count; i++) {
            c->flights[i].end = c->at;
        }
    }
}

bool machine_propose_next_fire(struct machine *m, uint64_t now_ms,
                               unsigned in_flight, struct machine_judge *judge,
                               struct buf *out)
{
    forget_ended(m, in_flight);
    size_t bytes = 0;
    for (unsigned i = 0; i < m->fire_cursor.count; i++) {
        bytes += m->fire_cursor.flights[i].bytes;
    }
    /* A wait list can only end in a command that knows all of it. */
    return in_flight < FIRES_IN_FLIGHT_MAX && bytes < FLIGHT_BYTES_MAX &&
           delayed_holds_count(delayed_holds(m->delayed)) == 0 &&
           propose(m, now_ms, MACHINE_FIRE_MAX, judge, out);
}
