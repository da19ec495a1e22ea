/* pub-sub: publishers send to connected subscribers. */
#include "tests/bench/mqttload/scenario.h"

static void run_pubsub(struct run *run)
{
    stage_subscribe(run);
    stage_publish(run);
    stage_drain(run);
}

static void report_pubsub(const struct run *run)
{
    report_totals(run);
    report_deliveries(run);
    report_publishers();
    report_resources(run);
}

const struct scenario scenario_pubsub = {.run = run_pubsub,
                                         .report = report_pubsub};
