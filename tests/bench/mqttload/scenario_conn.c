/* conn: opens many connections and holds them. */
#include "tests/bench/mqttload/scenario.h"

static void run_conn(struct run *run)
{
    stage = "connect";
    uint64_t t0 = now_ns();
    uint64_t k0, k1, c0 = pid_cpu(&k0);
    set_phase(PH_OPENIDLE);
    wait_open(offsetof(thr, ready_idle), cf.N, "connections");
    run->t_conn = (double)(now_ns() - t0) * 1e-9;
    uint64_t c1 = pid_cpu(&k1);
    run->rss1 = pid_rss();
    stage = "hold";
    run->A = take();
    wait_until(now_ns() + (uint64_t)(cf.hold * 1e9));
    run->B = take();
    run->rss2 = pid_rss();
    run->A.pub = c1 - c0; /* reused: CPU of the connect stage */
    run->A.kernel = k0;
    run->B.kernel = k1;
}

static void report_conn(const struct run *run)
{
    hist *hc = MERGED(h_conn);
    em_i("connections", SUM(ready_idle));
    if (cf.tls) {
        em_i("tls_resumed", SUM(resumed));
    }
    em_f("connect_s", run->t_conn);
    em_f("connects_per_s", (double)SUM(ready_idle) / run->t_conn);
    em_hist("connect_us", hc);
    em_i("pings", SUM(pings));
    em_i("pongs", SUM(pongs));
    if (cf.npid) {
        em_f("cpu_us_per_connect",
             (double)run->A.pub / 1e3 / (double)SUM(ready_idle));
        em_f("kernel_us_per_connect", (double)(run->B.kernel - run->A.kernel) /
                                          1e3 / (double)SUM(ready_idle));
        em_f("hold_cpu_pct", (double)(run->B.cpu - run->A.cpu) /
                                 (double)(run->B.t - run->A.t) * 100);
        em_i("rss_start", run->rss0);
        em_i("rss_connected", run->rss1);
        em_i("rss_hold", run->rss2);
        em_f("rss_per_conn",
             ((double)run->rss2 - (double)run->rss0) / (double)SUM(ready_idle));
    }
}

const struct scenario scenario_conn = {.run = run_conn, .report = report_conn};
