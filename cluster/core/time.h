/* Cluster time: an offset to the leader's CLOCK_BOOTTIME. Stamps never go back;
 * while a majority is up nothing steps: a new leader goes on from what it heard
 * of the old one, and a clock that is off is approached with 100 ppm.
 * Clocks that are set move the calendar instead (base/time/calendar.h), so
 * samples come here without its skew. Owner: the cluster thread. Milliseconds,
 * unless the name says otherwise. */
#ifndef CLUSTER_TIME_H
#define CLUSTER_TIME_H

#include "cluster/common/types.h"

struct cluster_time {
    uint64_t last;     /* largest stamp given or seen */
    int64_t offset_us; /* cluster time - boot time */
    bool known;        /* offset is that of a running cluster */
    uint64_t term;     /* whose leader said so */
    uint64_t slewed;   /* boot time of the last slew */
    uint64_t outage_at; /* see cluster_clocks.outage_at_ms */
};

/* Clocks that differ by more are not kept by the same time service. */
#define TIME_APART_MS 2000u
/* What a clock that is read over a link may seem to be behind. */
#define TIME_LINK_MS 100

/* Wall clocks of voters, as offsets to the own boot time; sorted by the call.
 * Where the own one agrees with what they say it is taken: it is exact. */
struct time_samples {
    int64_t own_ms;
    int64_t wall_offset_ms[CLUSTER_NODES_MAX];
    size_t n;
};

/* `last`: the largest stamp that the checkpoint knows, or 0. */
void time_init(struct cluster_time *t, uint64_t last);
/* A stamp that was applied; old ones (replay) only bound the future. */
void time_seen(struct cluster_time *t, uint64_t stamp);
/* The leader of this term said that cluster time is `now`; asked round_trip ms
 * ago. */
void time_heard(struct cluster_time *t, uint64_t term, uint64_t now,
                uint64_t boot, uint64_t round_trip);
/* A new leader that knows no time asks the others: `offset` is what one of
 * them knew, as an offset to the own boot time. */
void time_adopt(struct cluster_time *t, int64_t offset_ms);
/* Nobody knows (all were stopped): the lower median of the wall clocks of a
 * majority, but not before the last stamp. An outage of at least a setback may
 * include the correction of the clocks, and counts that much less. One beyond
 * CALENDAR_JUMP_MAX_MS does not count. */
void time_restart(struct cluster_time *t, struct time_samples *s, uint64_t boot,
                  struct cluster_calendar calendar);
/* The largest distance that `majority` of the clocks have from cluster time in
 * one direction; positive if they are ahead. */
int64_t time_distance(const struct cluster_time *t, struct time_samples *s,
                      size_t majority);
/* Do some of them differ by more than TIME_APART_MS? */
bool time_apart(const struct time_samples *s);
/* Is their lower median more than TIME_LINK_MS behind the own clock? */
bool time_seems_behind(struct time_samples *s);
/* Leader, now and then: slews towards the lower median. */
void time_slew(struct cluster_time *t, struct time_samples *s, uint64_t boot);
/* A stamp for an entry: never back. */
uint64_t time_stamp(struct cluster_time *t, uint64_t boot);
/* Cluster time now, without promising it. */
uint64_t time_now(const struct cluster_time *t, uint64_t boot);
int64_t time_offset(const struct cluster_time *t);

#endif
