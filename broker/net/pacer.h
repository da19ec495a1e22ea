/* Decides when a worker gathers input for an interval instead of waking up for
 * each packet. With many devices, a wake-up costs more than the message itself.
 *
 * The decision is made once per PACER_PERIOD_US, and needs two conditions:
 *
 * - The worker is busy with sporadic input: at least PACER_SPORADIC_MIN reads
 *   per period come from clients that were silent for PACER_SILENCE_MS.
 * - Gathering does not slow any traffic down. A client that waits for a reply
 *   before it sends again, as in request-response, lowers the message rate as
 *   soon as it is delayed. So the rate is compared with that of the last period
 *   without gathering. If it has fallen, gathering backs off exponentially.
 *
 * The pacer has no clock and does no I/O. Owner: the worker. */
#ifndef BROKER_NET_PACER_H
#define BROKER_NET_PACER_H

#include <stdbool.h>
#include <stdint.h>

#define PACER_PERIOD_US    20000U
#define PACER_SILENCE_MS   20U
#define PACER_SPORADIC_MIN 80U
/* After this many periods of gathering, one without measures the rate anew. */
#define PACER_GATHER_PERIODS      25U
#define PACER_BACKOFF_PERIODS_MAX 64U

/* Counts since the worker started. */
struct pacer_totals {
    uint64_t sporadic_reads;
    uint64_t messages; /* received and sent */
};

struct pacer {
    uint32_t interval_us;
    bool gathering;
    uint32_t periods_left;    /* until `gathering` may change */
    uint32_t backoff_periods; /* length of the next back-off */
    uint64_t baseline;        /* messages per period without gathering */
    uint64_t period_began_us;
    struct pacer_totals before; /* at period_began_us */
    uint64_t due_us;            /* when the current iteration was to begin */
};

/* An `interval_us` of 0 turns gathering off. */
void pacer_init(struct pacer *p, uint32_t interval_us);

/* Call between two event-loop iterations. Returns how long the worker must
 * sleep without reacting to input, at most the interval; or 0 if it should wait
 * for input as usual. `now_us` is monotonic. */
uint32_t pacer_delay_us(struct pacer *p, struct pacer_totals totals,
                        uint64_t now_us);

#endif
