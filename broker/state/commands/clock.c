/* CLOCK: steps the calendar, and ends a freeze.
 *
 * All deadlines are stored in cluster time, so a step leaves delays alone. Only
 * the messages that are due on a date have to move. A sweep does that in
 * slices, and no message fires meanwhile.
 *
 * A confirmed outage is such a step too, whose sweep also moves the deadlines
 * from before the outage. Advancing cluster time instead would expire all that
 * the cluster has accepted since it restarted. The outage counts for delays,
 * sessions, wills and retention, but not for message expiry or deduplication
 * keys. */
#include "broker/state/commands/clock.h"

#include "base/planted.h"
#include "broker/calendar/cron.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/model/machine_internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static void store_setting(struct machine *m, const char *name,
                          struct buf *value)
{
    const struct command_setting setting = {.name = bytes_str(name),
                                            .value = buf_bytes(value)};
    struct machine_result result = {0};
    machine_do_setting(m, &setting, &result);
    buf_close(value);
}

/* The leader would otherwise look at retention only within a minute. */
static void review_retention(const struct machine *m)
{
    size_t cursor = 0;
    struct lane *lane = NULL;
    while ((lane = lanes_next(m->lanes, &cursor)) != NULL) {
        if (lane->timed > 0) {
            lane_trim_at(lane, m->at.stamp_ms);
        }
    }
}

/* ---- sessions in order of id */

static struct session *logged_session(const struct machine *m,
                                      struct list *link)
{
    if (link == &m->sessions.all) {
        return NULL;
    }
    struct session *s = container_of(link, struct session, all);
    return (s->row.key & MACHINE_VOLATILE_BIT) == 0 ? s : NULL;
}

static struct session *next_session(const struct machine *m,
                                    const struct session *s)
{
    return logged_session(m, s->all.next);
}

/* The first one with at least this id, or NULL. */
static struct session *seek_session(const struct machine *m, uint64_t id)
{
    struct session *s = session_by_id(m, id);
    if (s == NULL) {
        s = logged_session(m, m->sessions.all.next);
    }
    while (s != NULL && s->row.key < id) {
        s = next_session(m, s);
    }
    return s;
}

/* ---- the sweep */

int64_t clock_pending_step(const struct machine *m,
                           const struct delayed_view *v)
{
    const struct clock_sweep *sweep = &m->clock.sweep;
    bool waited = sweep->counts_outage &&
                  v->message.published_ms <= m->clock.calendar.outage_at_ms;
    bool moves = v->on_calendar || v->cron.len > 0 || waited ||
                 PLANTED(step_moves_delays);
    return moves && v->id > sweep->after && v->id <= sweep->last
               ? sweep->step_ms
               : 0;
}

static uint64_t swept_due(const struct machine *m, const struct delayed_view *v)
{
    uint64_t from_ms = m->clock.sweep.crons_from_ms;
    uint64_t date_ms =
        v->cron.len > 0 && from_ms != 0 ? cron_next(v->cron, from_ms) : 0;
    return date_ms != 0 ? calendar_cluster_time(m->clock.calendar, date_ms)
                        : calendar_shift(v->due_ms, -clock_pending_step(m, v));
}

struct slice {
    const struct machine *machine;
    struct {
        uint64_t id, due_ms;
    } moves[MACHINE_SLICE_MAX];
    size_t count, visited, bytes;
    uint64_t after; /* where the next slice continues */
};

static bool plan_move(void *ctx, const struct delayed_view *v)
{
    struct slice *slice = ctx;
    if (v->id > slice->machine->clock.sweep.last) {
        return false;
    }
    if (slice->visited++ == MACHINE_SLICE_MAX ||
        slice->bytes >= MACHINE_FIRE_BYTES) {
        slice->after = v->id - 1;
        return false;
    }
    slice->bytes += v->message.payload.len;
    uint64_t due_ms = swept_due(slice->machine, v);
    if (due_ms != v->due_ms) {
        slice->moves[slice->count].id = v->id;
        slice->moves[slice->count++].due_ms = due_ms;
    }
    return true;
}

/* A held message has already been due, so it keeps its turn. Only a schedule
 * that moves into the future gives it up, or it would fire again at that date.
 */
static void move_delayed(struct machine *m, uint64_t id, uint64_t due_ms)
{
    struct delayed_view v;
    struct delayed_hold hold;
    bool held = delayed_get(m->delayed, id, &v) &&
                delayed_hold_decode(&hold, v.hold) &&
                (!delayed_repeats(&v) || due_ms <= m->at.stamp_ms);
    delayed_move(m->delayed, id, due_ms);
    if (held) {
        delayed_hold(m->delayed, id, &hold);
    }
}

static void sweep_delayed(struct machine *m)
{
    struct slice slice = {.machine = m, .after = m->clock.sweep.last};
    delayed_list(m->delayed, m->clock.sweep.after, plan_move, &slice);
    for (size_t i = 0; i < slice.count; i++) {
        move_delayed(m, slice.moves[i].id, slice.moves[i].due_ms);
    }
    m->clock.sweep.after = slice.after;
}

static void sweep_sessions(struct machine *m)
{
    struct clock_sweep *sweep = &m->clock.sweep;
    struct session *s = seek_session(m, sweep->next_session);
    for (size_t n = 0; s != NULL && n < MACHINE_SLICE_MAX; n++) {
        struct durable *d = s->durable;
        if (d != NULL && d->wheel == SESSION_IN_TIMERS &&
            s->disconnected_ms <= m->clock.calendar.outage_at_ms) {
            session_touch(m, s);
            d->end_ms = calendar_shift(d->end_ms, -sweep->step_ms);
            d->will_due_ms = calendar_shift(d->will_due_ms, -sweep->step_ms);
            session_schedule(m, s);
        }
        s = next_session(m, s);
    }
    sweep->next_session = s != NULL ? s->row.key : 0;
}

/* Does a slice of the sweep, if there is one, and stores m->clock. */
static void sweep_and_store(struct machine *m)
{
    struct clock_sweep *sweep = &m->clock.sweep;
    if (sweep->after < sweep->last) {
        sweep_delayed(m);
    }
    if (sweep->next_session != 0) {
        sweep_sessions(m);
    }
    if (sweep->after >= sweep->last && sweep->next_session == 0) {
        *sweep = (struct clock_sweep){0};
    }
    struct buf value = {0};
    machine_clock_encode(&value, &m->clock);
    store_setting(m, CLOCK_SETTING, &value);
}

/* ---- steps */

static void step(struct machine *m, int64_t step_ms)
{
    struct machine_clock *c = &m->clock;
    c->held_ms = 0;
    c->held_outage_at_ms = 0;
    if (step_ms < 0) {
        c->calendar.peak_ms = calendar_peak(c->calendar, m->at.stamp_ms);
    }
    if (step_ms != 0) {
        c->calendar.skew_ms += step_ms;
        c->sweep = (struct clock_sweep){.step_ms = step_ms, .last = m->last_id};
    }
}

/* Steps of up to this much are adjustments, not mistakes. */
#define ADJUSTMENT_MAX_MS 60000

/* A step back that goes beyond recent adjustments is not their correction, so
 * all of it may be undone later. After a larger step forward, the clocks may
 * return to either time: the sum has the older one, last_steps_ms the other. */
static int64_t add_step(int64_t recent_ms, int64_t step_ms)
{
    int64_t sum_ms = recent_ms + step_ms;
    bool adjusted = recent_ms > 0 && recent_ms <= ADJUSTMENT_MAX_MS;
    return adjusted && sum_ms < -CALENDAR_STEP_MIN_MS ? step_ms : sum_ms;
}

/* An adjustment belongs to the last change. Regular ones, as from ntpdate,
 * would otherwise displace that change, or keep its sum for ever. */
static bool adjusts_last_change(const struct machine *m, int64_t step_ms)
{
    return m->at.level >= CLOCK_STEPS_LEVEL &&
           llabs(step_ms) <= ADJUSTMENT_MAX_MS &&
           machine_clock_last_steps(&m->clock, 1, m->at.stamp_ms) != 0;
}

static void remember_step(struct machine *m, int64_t step_ms)
{
    struct machine_clock *c = &m->clock;
    const uint64_t now_ms = m->at.stamp_ms;
    const bool adjusts = adjusts_last_change(m, step_ms);
    const bool continues =
        adjusts || (m->at.level >= CLOCK_STEPS_LEVEL &&
                    now_ms < c->stepped_ms + CLOCK_STEP_GAP_MS);
    /* The first step corrects what an older version left. No clock was set. */
    if (c->observed) {
        for (size_t i = CLOCK_STEPS_KEPT - 1; i > 0; i--) {
            c->last_steps_ms[i] =
                continues ? c->last_steps_ms[i - 1] + step_ms : 0;
        }
        c->last_steps_ms[0] = step_ms;
        c->recent_ms = add_step(machine_clock_recent(c, now_ms), step_ms);
    }
    if (!adjusts) {
        c->stepped_ms = now_ms;
    }
}

static void observe(struct machine *m, const struct command_clock *seen)
{
    struct machine_clock *c = &m->clock;
    int64_t step_ms = seen->skew_ms - c->calendar.skew_ms;
    if (machine_clock_holds_step(c, step_ms, m->at.stamp_ms)) {
        if (c->held_ms == 0) {
            c->held_outage_at_ms = seen->outage_at_ms;
        }
        c->held_ms = step_ms;
        return;
    }
    if (step_ms != 0) {
        remember_step(m, step_ms);
    }
    step(m, step_ms);
    /* A cron schedule waits for its next date, but not for months. If the
     * clocks return, it continues where the calendar had been. */
    if (step_ms < -CALENDAR_JUMP_MAX_MS || step_ms > CALENDAR_JUMP_MAX_MS) {
        uint64_t date_ms = machine_date(m);
        c->sweep.crons_from_ms =
            date_ms < c->calendar.peak_ms ? date_ms : c->calendar.peak_ms;
    }
}

static void confirm(struct machine *m)
{
    struct machine_clock *c = &m->clock;
    uint64_t outage_at_ms = c->held_outage_at_ms;
    step(m, c->held_ms);
    c->stepped_ms = m->at.stamp_ms;
    c->recent_ms = 0;
    memset(c->last_steps_ms, 0, sizeof c->last_steps_ms);
    if (outage_at_ms != 0) {
        c->calendar.outage_at_ms = outage_at_ms;
        c->calendar.outage_ms = (uint64_t)c->sweep.step_ms;
        c->sweep.counts_outage = true;
        c->sweep.next_session = 1;
        review_retention(m);
    }
}

/* ---- the end of a freeze */

/* Sends a slice of the connected sessions what their CONNECT held back. Groups
 * and timers resume after the last one. */
static void thaw(struct machine *m)
{
    struct session *s = seek_session(m, m->clock.thaw_next);
    for (size_t work = 0; s != NULL && work < MACHINE_SLICE_MAX; work++) {
        m->clock.thaw_next = s->row.key + 1;
        if (s->durable != NULL && session_served(m, s)) {
            work += s->durable->queue.waiting;
            queue_resume(m, s, false);
            queue_hand_over(m, s);
        }
        s = next_session(m, s);
    }
    struct buf value = {0};
    if (s != NULL) {
        buf_printf(&value, "%" PRIu64, s->row.key);
    } else {
        review_retention(m);
    }
    store_setting(m, FROZEN_SETTING, &value);
}

void machine_do_clock(struct machine *m, const struct command_clock *command,
                      struct machine_result *result)
{
    const struct machine_clock *c = &m->clock;
    enum clock_action action = command->action;
    bool sweeping = c->sweep.step_ms != 0;
    if (action == CLOCK_OBSERVE && !sweeping) {
        observe(m, command);
        sweep_and_store(m);
    } else if (action == CLOCK_CONFIRM && c->held_ms != 0) {
        confirm(m);
        sweep_and_store(m);
    } else if (action == CLOCK_CONTINUE && sweeping) {
        sweep_and_store(m);
    } else if ((action == CLOCK_CONTINUE && c->thaw_next != 0) ||
               (action == CLOCK_UNFREEZE && c->frozen)) {
        thaw(m);
    } else {
        result->ignored = true;
    }
}
