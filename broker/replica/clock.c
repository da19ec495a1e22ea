#include "broker/replica/clock.h"

#include "base/log.h"
#include "broker/replica/internal.h"
#include "broker/state/model/clock.h"

#include <stdlib.h>

enum {
    LOOK_INTERVAL_MS = 50,
    /* How long a difference must last. A delayed report looks like a clock that
     * is behind, though by less than DELAY_MAX_MS. */
    STEADY_MS = 100,
    STEADY_IF_DELAYED_MS = 5000,
    DELAY_MAX_MS = 60000,
};

struct cluster_calendar replica_clock_calendar(void *ctx, uint64_t now_ms)
{
    const struct replica *r = ctx;
    if (r->machine == NULL) {
        return (struct cluster_calendar){0};
    }
    const struct machine_clock *c = machine_clock(r->machine);
    struct cluster_calendar calendar = {
        .skew_ms = c->calendar.skew_ms,
        .holds_outage = c->held_outage_at_ms != 0,
        .setbacks_ms = {machine_clock_setback(c, now_ms)}};
    _Static_assert(CLOCK_STEPS_KEPT < CLUSTER_SETBACKS_MAX, "all sums fit");
    for (size_t i = 1; i <= CLOCK_STEPS_KEPT; i++) {
        calendar.setbacks_ms[i] = -machine_clock_last_steps(c, i, now_ms);
    }
    return calendar;
}

void replica_clock_changed(struct bytes name, struct bytes value)
{
    if (bytes_equal_str(name, CLOCK_SETTING)) {
        calendar_publish(machine_clock_decode(value).calendar);
    }
}

static bool is_steady(struct replica_clock *own, int64_t skew_ms,
                      int64_t change_ms, uint64_t now_ms)
{
    if (own->differs_since_ms == 0 ||
        llabs(skew_ms - own->skew_ms) > CALENDAR_STEP_MIN_MS ||
        now_ms - own->looked_ms > STEADY_IF_DELAYED_MS) {
        own->differs_since_ms = now_ms;
        own->skew_ms = skew_ms;
    }
    uint64_t lasted_ms = now_ms - own->differs_since_ms;
    if (change_ms < 0 && change_ms > -DELAY_MAX_MS) {
        return lasted_ms >= STEADY_IF_DELAYED_MS;
    }
    /* After a start, the calendar should be right before clients arrive. */
    return lasted_ms >= STEADY_MS || own->looked_ms == 0;
}

/* False if the state has what the clocks show. */
static bool observe(struct replica *r, uint64_t now_ms,
                    struct command_clock *out)
{
    const struct machine_clock *c = machine_clock(r->machine);
    struct cluster_clocks clocks;
    if (now_ms - r->clock.looked_ms < LOOK_INTERVAL_MS ||
        !cluster_clocks(r->cluster, &clocks)) {
        return false;
    }
    int64_t step_ms =
        llabs(clocks.step_ms) > CALENDAR_STEP_MIN_MS ? clocks.step_ms : 0;
    *out = (struct command_clock){.action = CLOCK_OBSERVE,
                                  .skew_ms = c->calendar.skew_ms + step_ms,
                                  .outage_at_ms = clocks.outage_at_ms};
    bool differs = llabs(step_ms - c->held_ms) > CALENDAR_STEP_MIN_MS &&
                   llabs(out->skew_ms) <= CLOCK_SKEW_LIMIT_MS;
    bool due = differs ? is_steady(&r->clock, out->skew_ms,
                                   step_ms - c->held_ms, now_ms)
                       : !c->observed && step_ms == 0;
    r->clock.looked_ms = now_ms;
    if (due || !differs) {
        r->clock.differs_since_ms = 0;
    }
    if (due && step_ms != 0) {
        log_warning(
            "cluster",
            "the clocks of a majority are %lld s %s the cluster's calendar; %s",
            llabs(step_ms) / 1000, step_ms > 0 ? "ahead of" : "behind",
            machine_clock_holds_step(c, step_ms, now_ms)
                ? "correct them, or run 'avocetctl cluster confirm-time'"
                : "it follows them, and delays keep their length");
    }
    return due;
}

void replica_clock_propose(struct replica *r, uint64_t now_ms, struct buf *out)
{
    struct command_clock clock = {.action = CLOCK_CONTINUE};
    if (r->clock.in_flight > 0) {
        return;
    }
    if (machine_clock_has_work(machine_clock(r->machine))
            ? !*cluster_paused(r->cluster)
            : observe(r, now_ms, &clock)) {
        command_encode(
            out, &(struct command){.type = COMMAND_CLOCK, .clock = clock});
    }
}

uint64_t replica_date_ms(const struct replica *r)
{
    return calendar_date(calendar_current(), replica_now_ms(r));
}
