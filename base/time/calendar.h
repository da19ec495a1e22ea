/* Converts between the two time scales of a cluster, both in milliseconds.
 *
 *   cluster time  measures elapsed time and never goes back. Log entries,
 *                 delays, expiry and retention use it.
 *   calendar      is UNIX time by the clocks of a majority of the voters. Users
 *                 give and see only this one.
 *
 * They are equal until those clocks are set. */
#ifndef BASE_TIME_CALENDAR_H
#define BASE_TIME_CALENDAR_H

#include <stdint.h>

/* A longer outage, or a larger jump forward, needs an operator's confirmation.
 */
#define CALENDAR_JUMP_MAX_MS (INT64_C(30) * 24 * 60 * 60 * 1000)

/* Cluster time slews to make up for less. */
#define CALENDAR_STEP_MIN_MS 2000

struct calendar {
    int64_t skew_ms;  /* calendar - cluster time */
    uint64_t peak_ms; /* the latest date from which it has stepped back, or 0 */
    /* The last confirmed outage, which cluster time has left out. */
    uint64_t outage_at_ms; /* cluster time; 0: none */
    uint64_t outage_ms;
};

/* time + by, but at least 1. The markers 0 and UINT64_MAX stay as they are,
 * here and in all conversions. */
uint64_t calendar_shift(uint64_t time_ms, int64_t by_ms);

/* For the present and for deadlines. */
uint64_t calendar_date(struct calendar c, uint64_t cluster_ms);
uint64_t calendar_cluster_time(struct calendar c, uint64_t date_ms);
/* For past events, which may precede the outage. */
uint64_t calendar_event_date(struct calendar c, uint64_t cluster_ms);
uint64_t calendar_event_time(struct calendar c, uint64_t date_ms);
/* The latest date that the calendar has shown up to this cluster time. */
uint64_t calendar_peak(struct calendar c, uint64_t cluster_ms);

/* This process's copy of the replicated calendar, for input and output. The
 * cluster thread publishes it, and any thread may read it. The state machine
 * must use its own. */
void calendar_publish(struct calendar c);
struct calendar calendar_current(void);

#endif
