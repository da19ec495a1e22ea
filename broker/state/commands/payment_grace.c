#include "broker/state/commands/payment_grace.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/clock.h"
#include "broker/state/model/machine_internal.h"

/* The due time of its MOVE, which also names no caller. */
#define MOVE_FOR_PAYMENT UINT64_MAX

/* The due time to store, for a payment that is refused at `now_ms`. */
static uint64_t end_of_grace(const struct machine *m,
                             const struct delayed_view *v, uint64_t now_ms)
{
    return calendar_shift(now_ms + PAYMENT_GRACE_MS, clock_pending_step(m, v));
}

static bool is_due_too_soon(const struct machine *m,
                            const struct delayed_view *v, uint64_t now_ms)
{
    return !delayed_repeats(v) && v->due_ms < end_of_grace(m, v, now_ms);
}

void payment_grace_grant(struct machine *m, uint64_t id)
{
    struct delayed_view v;
    if (machine_level(m) >= DISK_SHARES_LEVEL &&
        delayed_get(m->delayed, id, &v) &&
        is_due_too_soon(m, &v, m->at.stamp_ms)) {
        delayed_move(m->delayed, id, end_of_grace(m, &v, m->at.stamp_ms));
    }
}

bool payment_grace_plan(const struct machine *m, const struct delayed_view *v,
                        uint64_t now_ms, struct command *out)
{
    if (machine_level(m) < DISK_SHARES_LEVEL ||
        !is_due_too_soon(m, v, now_ms) ||
        job_sets_get(&m->sets, v->id) != NULL) {
        return false;
    }
    *out = (struct command){.type = COMMAND_MOVE,
                            .move = {.id = v->id, .due_ms = MOVE_FOR_PAYMENT}};
    return true;
}

bool payment_grace_is_requested(const struct machine *m,
                                const struct command_move *c)
{
    return machine_level(m) >= DISK_SHARES_LEVEL &&
           c->due_ms == MOVE_FOR_PAYMENT && c->caller.len == 0;
}
