/* share: the subscribers are members of shared groups. */
#include "tests/bench/mqttload/scenario.h"

static int by_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static void report_fairness(void)
{
    uint64_t *v = xalloc(cf.S * sizeof *v);
    double s = 0, s2 = 0;
    for (uint32_t j = 0; j < cf.S; j++) {
        v[j] = conns_[j].recv;
        s += (double)v[j];
        s2 += (double)v[j] * (double)v[j];
    }
    qsort(v, cf.S, sizeof *v, by_u64);
    double m = s / cf.S, var = s2 / cf.S - m * m;
    double sd = 0;
    if (var > 0) { /* square root without libm */
        sd = var > 1 ? var : 1;
        for (int i = 0; i < 200; i++) {
            sd = (sd + var / sd) / 2;
        }
    }
    em_i("share_min", v[0]);
    em_i("share_median", v[cf.S / 2]);
    em_i("share_max", v[cf.S - 1]);
    em_f("share_mean", m);
    em_f("share_stddev_pct", m > 0 ? sd / m * 100 : 0);
    free(v);
}

static void run_share(struct run *run)
{
    stage_subscribe(run);
    stage_publish(run);
    stage_drain(run);
}

static void report_share(const struct run *run)
{
    report_totals(run);
    report_deliveries(run);
    report_publishers();
    report_fairness();
    report_resources(run);
}

const struct scenario scenario_share = {.run = run_share,
                                        .report = report_share};
