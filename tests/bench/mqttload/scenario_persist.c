/* persist: fills the queues of offline sessions, which then reconnect. */
#include "tests/bench/mqttload/scenario.h"

static void run_persist(struct run *run)
{
    stage_subscribe(run);
    set_phase(PH_DISC);
    sleep_ns(300000000);
    /* NOLINTNEXTLINE(bugprone-command-processor): the user's command */
    if (cf.before && system(cf.before)) {
        die("--before failed");
    }
    stage_publish(run);
    stage_replay(run, PH_REOPEN);
}

static void report_persist(const struct run *run)
{
    report_totals(run);
    report_replay(run);
    report_publishers();
    report_resources(run);
}

const struct scenario scenario_persist = {.run = run_persist,
                                          .report = report_persist};
