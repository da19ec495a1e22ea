#include "broker/net/pacer.h"

#include <assert.h>

void pacer_init(struct pacer *p, uint32_t interval_us)
{
    *p = (struct pacer){.interval_us = interval_us, .backoff_periods = 1};
}

static void stop_gathering(struct pacer *p, uint32_t periods)
{
    p->gathering = false;
    p->periods_left = periods;
}

/* Random arrivals vary by less than a quarter from one period to the next. */
static bool has_slowed(const struct pacer *p, uint64_t messages)
{
    return messages * 4 < p->baseline * 3;
}

static void decide(struct pacer *p, struct pacer_totals per_period)
{
    bool busy = per_period.sporadic_reads >= PACER_SPORADIC_MIN;
    if (p->periods_left > 0) {
        p->periods_left--;
    }
    if (!p->gathering) {
        if (busy && p->periods_left == 0) {
            p->gathering = true;
            p->periods_left = PACER_GATHER_PERIODS;
            p->baseline = per_period.messages;
        }
    } else if (has_slowed(p, per_period.messages)) {
        stop_gathering(p, p->backoff_periods);
        if (p->backoff_periods < PACER_BACKOFF_PERIODS_MAX) {
            p->backoff_periods *= 2;
        }
    } else {
        p->backoff_periods = 1;
        if (!busy || p->periods_left == 0) {
            stop_gathering(p, 1);
        }
    }
}

static void end_period(struct pacer *p, struct pacer_totals totals,
                       uint64_t now_us)
{
    uint64_t elapsed_us = now_us - p->period_began_us;
    uint64_t reads = totals.sporadic_reads - p->before.sporadic_reads;
    uint64_t messages = totals.messages - p->before.messages;
    decide(p, (struct pacer_totals){
                  .sporadic_reads = reads * PACER_PERIOD_US / elapsed_us,
                  .messages = messages * PACER_PERIOD_US / elapsed_us});
    p->period_began_us = now_us;
    p->before = totals;
}

uint32_t pacer_delay_us(struct pacer *p, struct pacer_totals totals,
                        uint64_t now_us)
{
    assert(now_us >= p->period_began_us);
    if (p->interval_us == 0) {
        return 0;
    }
    if (now_us - p->period_began_us >= PACER_PERIOD_US) {
        end_period(p, totals, now_us);
    }
    /* A signal can end a sleep before it was due. */
    uint64_t began_us = p->due_us < now_us ? p->due_us : now_us;
    uint64_t next_us = began_us + p->interval_us;
    p->due_us = p->gathering && next_us > now_us ? next_us : now_us;
    return (uint32_t)(p->due_us - now_us);
}
