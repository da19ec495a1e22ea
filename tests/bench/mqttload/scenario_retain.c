/* retain: stores retained messages, then subscribes to all of them. */
#include "tests/bench/mqttload/scenario.h"

static void run_retain(struct run *run)
{
    stage_subscribe(run);
    stage_publish(run);
    stage_replay(run, PH_SUBNOW);
}

static void report_retain(const struct run *run)
{
    report_totals(run);
    report_replay(run);
    report_publishers();
    report_resources(run);
}

const struct scenario scenario_retain = {.run = run_retain,
                                         .report = report_retain};
