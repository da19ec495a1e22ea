/* The cluster keeps cluster time and reads the voters' clocks. The state
 * machine keeps the calendar (base/time/calendar.h). This is what they
 * exchange. */
#ifndef CLUSTER_COMMON_CLOCKS_H
#define CLUSTER_COMMON_CLOCKS_H

#include <stdbool.h>
#include <stdint.h>

#define CLUSTER_SETBACKS_MAX 5

struct cluster_calendar {
    int64_t skew_ms; /* calendar - cluster time */
    /* How far the clocks were set back from times that they recently showed.
     * Elements that are not positive are ignored. */
    int64_t setbacks_ms[CLUSTER_SETBACKS_MAX];
    bool holds_outage; /* an earlier outage awaits confirmation */
};

struct cluster_clocks {
    /* The step that a majority of all voters' clocks demand of the calendar. */
    int64_t step_ms;
    /* Cluster time of an outage that seemed too long to count; 0: none. */
    uint64_t outage_at_ms;
};

#endif
