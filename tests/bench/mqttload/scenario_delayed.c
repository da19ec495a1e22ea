/* delayed: publishes delayed messages, and measures when they arrive. */
#include "tests/bench/mqttload/scenario.h"

static void run_delayed(struct run *run)
{
    stage_subscribe(run);
    stage_publish(run);
    if (!cf.fill) {
        stage = "pending";
        double d0 = cf.drain;
        cf.drain += cf.delay_hi; /* silence is normal until then */
        wait_drain(run->want);
        cf.drain = d0;
    }
}

static void report_delayed(const struct run *run)
{
    report_totals(run);
    report_publishers();
    em_i("early", SUM(early));
    em_hist("early_us", MERGED(h_early));
    em_hist("late_us", MERGED(h_late));
    report_resources(run);
}

const struct scenario scenario_delayed = {.run = run_delayed,
                                          .report = report_delayed};
