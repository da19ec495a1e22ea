/* Decides when a worker gathers input for an interval instead of waking up for
 * each packet. With many devices, a wake-up costs more than the message itself.
 *
 * The decision is made once per PACER_PERIOD_US, and needs three conditions:
 *
 * - The input is sporadic: at least PACER_SPORADIC_MIN reads per period come
 *   from clients that were silent for PACER_SILENCE_MS.
 * - The worker is busy: without gathering, its load is PACER_BUSY_PERMILLE or
 *   more. The load is the share of time in which it runs or waits for a CPU, so
 *   it is also high on a shared core. Under a CPU quota, it is at least the
 *   share of the quota that the process uses, so that gathering begins before
 *   the kernel throttles the process. From PACER_SPORADIC_HIGH reads on,
 *   gathering saves so much CPU time that any worker counts as busy.
 * - Gathering does not slow any traffic down. A client that waits for a reply
 *   before it sends again, as in request-response, lowers the message rate as
 *   soon as it is delayed. So the rate is compared with that of the last period
 *   without gathering. If it has fallen, gathering backs off exponentially.
 *
 * The pacer has no clock and does no I/O. Owner: the worker. */
#ifndef BROKER_NET_PACER_H
#define BROKER_NET_PACER_H

#include "base/sched/cpu_usage.h"

#include <stdbool.h>
#include <stdint.h>

#define PACER_PERIOD_US     20000U
#define PACER_SILENCE_MS    20U
#define PACER_SPORADIC_MIN  80U
#define PACER_SPORADIC_HIGH 300U
#define PACER_BUSY_PERMILLE 500U
/* The load is averaged over about this time, so that one stall does not count.
 */
#define PACER_LOAD_US 160000U
/* After this many periods of gathering, one without measures the rate anew. */
#define PACER_GATHER_PERIODS      25U
#define PACER_BACKOFF_PERIODS_MAX 64U

/* Counts since the worker started. */
struct pacer_totals {
    uint64_t sporadic_reads;
    uint64_t messages;    /* received and sent */
    struct cpu_usage cpu; /* needed only if pacer_ends_period() */
};

struct pacer {
    uint32_t interval_us;
    uint64_t quota_millicpus;
    uint64_t
        load_permille; /* moving average of the periods without gathering */
    bool gathering;
    uint32_t periods_left;    /* until `gathering` may change */
    uint32_t backoff_periods; /* length of the next back-off */
    uint64_t baseline;        /* messages per period without gathering */
    uint64_t period_began_us;
    struct pacer_totals before; /* at period_began_us */
    uint64_t due_us;            /* when the current iteration was to begin */
};

/* An `interval_us` of 0 turns gathering off. `quota_millicpus` is the CPU quota
 * of the process; UINT64_MAX if it has none. */
void pacer_init(struct pacer *p, uint32_t interval_us,
                uint64_t quota_millicpus);

/* Will pacer_delay_us() make a decision at this time? */
bool pacer_ends_period(const struct pacer *p, uint64_t now_us);

/* True if the worker neither gathers nor has the load of a busy one. False if
 * the interval is 0, because the load is then not measured. */
bool pacer_is_quiet(const struct pacer *p);

/* Call between two event-loop iterations. Returns how long the worker must
 * sleep without reacting to input, at most the interval; or 0 if it should wait
 * for input as usual. `now_us` is monotonic. */
uint32_t pacer_delay_us(struct pacer *p, struct pacer_totals totals,
                        uint64_t now_us);

#endif
