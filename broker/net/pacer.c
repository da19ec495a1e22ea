#include "broker/net/pacer.h"

#include "base/saturating.h"

#include <assert.h>

void pacer_init(struct pacer *p, uint32_t interval_us, uint64_t quota_millicpus)
{
    assert(quota_millicpus > 0);
    *p = (struct pacer){.interval_us = interval_us,
                        .quota_millicpus = quota_millicpus,
                        .backoff_periods = 1};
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

static void measure_load(struct pacer *p, struct cpu_usage now,
                         uint64_t elapsed_us)
{
    const struct cpu_usage *before = &p->before.cpu;
    uint64_t thread_us = (now.thread_us - before->thread_us) +
                         (now.queued_us - before->queued_us);
    uint64_t quota_us =
        (now.process_us - before->process_us) * 1000 / p->quota_millicpus;
    uint64_t load =
        min_u64(max_u64(thread_us, quota_us), elapsed_us) * 1000 / elapsed_us;
    uint64_t weight_us = min_u64(elapsed_us, PACER_LOAD_US);
    p->load_permille =
        (load * weight_us + p->load_permille * (PACER_LOAD_US - weight_us)) /
        PACER_LOAD_US;
}

static bool is_busy(const struct pacer *p, uint64_t sporadic_reads)
{
    return sporadic_reads >= (p->load_permille >= PACER_BUSY_PERMILLE
                                  ? PACER_SPORADIC_MIN
                                  : PACER_SPORADIC_HIGH);
}

static void decide(struct pacer *p, struct pacer_totals per_period)
{
    bool busy = is_busy(p, per_period.sporadic_reads);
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
    /* Gathering lowers the load, which is no reason to stop it. */
    if (!p->gathering) {
        measure_load(p, totals.cpu, elapsed_us);
    }
    decide(p, (struct pacer_totals){
                  .sporadic_reads = reads * PACER_PERIOD_US / elapsed_us,
                  .messages = messages * PACER_PERIOD_US / elapsed_us});
    p->period_began_us = now_us;
    p->before = totals;
}

bool pacer_ends_period(const struct pacer *p, uint64_t now_us)
{
    return p->interval_us != 0 &&
           now_us - p->period_began_us >= PACER_PERIOD_US;
}

bool pacer_is_quiet(const struct pacer *p)
{
    return p->interval_us != 0 && !p->gathering &&
           p->load_permille < PACER_BUSY_PERMILLE;
}

uint32_t pacer_delay_us(struct pacer *p, struct pacer_totals totals,
                        uint64_t now_us)
{
    assert(now_us >= p->period_began_us);
    if (p->interval_us == 0) {
        return 0;
    }
    if (pacer_ends_period(p, now_us)) {
        end_period(p, totals, now_us);
    }
    /* A signal can end a sleep before it was due. */
    uint64_t began_us = p->due_us < now_us ? p->due_us : now_us;
    uint64_t next_us = began_us + p->interval_us;
    p->due_us = p->gathering && next_us > now_us ? next_us : now_us;
    return (uint32_t)(p->due_us - now_us);
}
