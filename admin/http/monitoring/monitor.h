/* History of one node: a sample each 10 seconds for a day, and one each 5
 * minutes for 7 days, in rings of fixed size. Pure; time is an argument.
 *
 * 48 bytes a sample: at most 0.5 MiB, taken as it fills. */
#ifndef ADMIN_HTTP_MONITOR_H
#define ADMIN_HTTP_MONITOR_H

#include "base/bytes.h"

#define MONITOR_FINE_S       10u
#define MONITOR_FINE_COUNT   8640u
#define MONITOR_COARSE_S     300u
#define MONITOR_COARSE_COUNT 2016u
/* Longer spans are told in fewer, wider samples. */
#define MONITOR_POINTS_MAX 360u

/* What happened in the span counts, of the rest the highest. */
enum monitored {
    MONITORED_RECEIVED,
    MONITORED_SENT,
    MONITORED_DROPPED,
    MONITORED_PERSISTED,
    MONITORED_HAPPENED, /* those before it */
    MONITORED_CONNECTIONS = MONITORED_HAPPENED,
    MONITORED_SUBSCRIPTIONS,
    MONITORED_DURABLE_SUBSCRIPTIONS,
    MONITORED_TOPICS,
    MONITORED_SESSIONS,
    MONITORED_RETAINED,
    MONITORED_DELAYED,
    MONITORED_COUNT
};

struct monitor;

/* A history of other values, or with other ring sizes. */
struct monitor_shape {
    unsigned values;   /* in a sample; at most MONITORED_COUNT */
    unsigned counters; /* the first values are added up; the rest are gauges */
    uint32_t fine_count;
    uint32_t coarse_s, coarse_count;
};

struct monitor *monitor_create(void);
struct monitor *monitor_create_shaped(const struct monitor_shape *shape);
void monitor_destroy(struct monitor *m); /* accepts NULL */
/* A sample of the MONITOR_FINE_S that begin at this time. */
void monitor_add(struct monitor *m, uint64_t unix_s,
                 const uint64_t v[MONITORED_COUNT]);
/* Samples are missing before this time. Drops the coarse samples that the gap
 * cuts, because their counters would be too low. */
void monitor_interrupt(struct monitor *m, uint64_t unix_s);
/* Whether the sample that begins at this time is among the recent ones. */
bool monitor_has_sample(const struct monitor *m, uint64_t unix_s);

struct monitor_point {
    uint64_t unix_s;    /* a multiple of `width_s`, so that nodes' points meet */
    uint64_t sampled_s; /* of that width, for which it has samples */
    uint64_t v[MONITORED_COUNT];
};
/* Those of the last `latest_s` seconds into out[MONITOR_POINTS_MAX], oldest
 * first, complete ones only; returns how many. */
size_t monitor_read(const struct monitor *m, uint64_t now_s, uint64_t latest_s,
                    struct monitor_point *out, uint64_t *width_s);

/* Appends all samples, in at most 5 bytes for each value and time. */
void monitor_encode(const struct monitor *m, struct buf *out);
/* Reads them into a history of the same shape. False if they are malformed. */
bool monitor_decode(struct monitor *m, struct reader *in);

#endif
