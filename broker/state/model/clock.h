/* The replicated calendar (base/time/calendar.h), and the freeze of a restored
 * state. Both are stored as settings. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_CLOCK_H
#define BROKER_STATE_MODEL_CLOCK_H

#include "base/bytes.h"
#include "base/time/calendar.h"

#include <stdbool.h>

#define CLOCK_SETTING "clock"
/* Only a restore creates it, with FROZEN_VALUE. While the freeze is ending, it
 * holds machine_clock.thaw_next in decimal. */
#define FROZEN_SETTING "frozen"
#define FROZEN_VALUE   "0"

/* Clocks that are set one by one can move the calendar in several steps. A
 * large step after a longer gap is a new change. It forgets the earlier steps,
 * which would otherwise be subtracted from a real outage. */
#define CLOCK_STEPS_KEPT  4
#define CLOCK_STEP_GAP_MS 600000U

struct machine;

/* Stored deadlines that a step of the calendar has yet to move. */
struct clock_sweep {
    int64_t step_ms;        /* 0: there is no sweep */
    bool counts_outage;     /* deadlines from before the outage move too */
    uint64_t crons_from_ms; /* date at which cron schedules restart; 0: none */
    uint64_t after, last;   /* ids of the delayed messages that are left */
    uint64_t next_session;  /* its id; 0: none is left */
};

struct machine_clock {
    bool observed; /* a leader has compared the calendar with the clocks */
    struct calendar calendar;
    int64_t recent_ms; /* see machine_clock_recent() */
    /* Element i is the sum of up to i + 1 last steps of one change, or 0.
     * Below CLOCK_STEPS_LEVEL, only the first is set. */
    int64_t last_steps_ms[CLOCK_STEPS_KEPT];
    /* Cluster time of the last step. From CLOCK_STEPS_LEVEL on, a small step
     * that adjusts a recent change does not count. */
    uint64_t stepped_ms;
    int64_t held_ms; /* a jump forward that awaits confirmation; 0: none */
    uint64_t held_outage_at_ms; /* cluster time; 0: it jumped while running */
    struct clock_sweep sweep;

    bool frozen;
    uint64_t thaw_next; /* sessions with a lower id are served again */
};

const struct machine_clock *machine_clock(const struct machine *m);
/* The date of the entry that is being applied. */
uint64_t machine_date(const struct machine *m);
/* The sum of the steps, until there has been none for CALENDAR_JUMP_MAX_MS. */
int64_t machine_clock_recent(const struct machine_clock *c, uint64_t now_ms);
/* How far the clocks were recently set back. A jump forward by that much is
 * their correction, and no elapsed time. */
int64_t machine_clock_setback(const struct machine_clock *c, uint64_t now_ms);

/* last_steps_ms[count - 1], or 0 if there has been no step for
 * CALENDAR_JUMP_MAX_MS. `count` is 1 to CLOCK_STEPS_KEPT. */
int64_t machine_clock_last_steps(const struct machine_clock *c, size_t count,
                                 uint64_t now_ms);

/* Does this step need an operator's confirmation? */
static inline bool machine_clock_holds_step(const struct machine_clock *c,
                                            int64_t step_ms, uint64_t now_ms)
{
    return step_ms - machine_clock_setback(c, now_ms) > CALENDAR_JUMP_MAX_MS;
}

static inline bool machine_clock_holds_timers(const struct machine_clock *c)
{
    return c->frozen || c->sweep.step_ms != 0;
}

static inline bool machine_clock_holds_session(const struct machine_clock *c,
                                               uint64_t id)
{
    return c->frozen && id >= c->thaw_next;
}

/* Is CLOCK_CONTINUE due? */
static inline bool machine_clock_has_work(const struct machine_clock *c)
{
    return c->sweep.step_ms != 0 || c->thaw_next != 0;
}

/* The value of CLOCK_SETTING, which leaves out the freeze. An empty or
 * malformed value decodes as all zeros. */
void machine_clock_encode(struct buf *out, const struct machine_clock *c);
struct machine_clock machine_clock_decode(struct bytes value);

#endif
