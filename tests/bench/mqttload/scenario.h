/* The scenarios, and the stages that several of them share.
 * Owner: the main thread. */
#ifndef MQTTLOAD_SCENARIO_H
#define MQTTLOAD_SCENARIO_H

#include "tests/bench/mqttload/control.h"
#include "tests/bench/mqttload/report.h"

/* The measurements of one run. Memory is in bytes, and times are in seconds. */
struct run {
    /* The broker's RSS: at the start, when connected, after the load, at the
     * end. */
    uint64_t rss0, rss1, rss2, rssmax;
    uint64_t want, lost, gained; /* deliveries: expected, missing, surplus */
    uint64_t *per;               /* expected deliveries of each subscriber */
    snap A, B; /* the start and the end of the measured interval */
    double t_setup, t_conn, t_fill, t_drain;
};

struct scenario {
    /* Drives the load threads through their phases. Exits if it cannot. */
    void (*run)(struct run *run);
    /* Prints the results, after the load threads have ended. */
    void (*report)(const struct run *run);
};

extern const struct scenario scenario_pubsub, scenario_share, scenario_delayed,
    scenario_conn, scenario_persist, scenario_retain;

/* Connects the subscribers, if there are any. */
void stage_subscribe(struct run *run);
/* Connects the publishers, and publishes for -d seconds or -n messages. */
void stage_publish(struct run *run);
/* Waits for the remaining deliveries to connected subscribers. */
void stage_drain(struct run *run);
/* Runs --between, then enters `phase` and waits for the stored messages. */
void stage_replay(struct run *run, int phase);

/* The sections of a report, in their order. */
void report_totals(const struct run *run);
void report_deliveries(const struct run *run);
void report_replay(const struct run *run);
void report_publishers(void);
void report_resources(const struct run *run);

#endif
