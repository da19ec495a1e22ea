/* The report sections of the scenarios that publish. */
#include "tests/bench/mqttload/scenario.h"

void report_totals(const struct run *run)
{
    double dt = (double)(run->B.t - run->A.t) * 1e-9;
    em_i("publishers", cf.P);
    em_i("subscribers", cf.S);
    em_i("topics", cf.T);
    em_i("qos", (uint64_t)cf.qos);
    em_i("payload", cf.size);
    if (cf.S) {
        em_f("setup_s", run->t_setup);
    }
    if (cf.S && cf.K > 1) {
        em_f("subscriptions_per_s", (double)cf.S * cf.K / run->t_setup);
    }
    em_i("published", SUM(pub));
    if (cf.qos) {
        em_i("acked", SUM(acked));
    }
    em_i("delivered", SUM(recv));
    em_i("expected", run->want);
    em_i("lost", run->lost);
    em_i("duplicates", SUM(dup));
    em_i("out_of_order", SUM(ooo));
    if (SUM(dupflag)) {
        em_i("dup_flagged", SUM(dupflag));
    }
    if (SUM(retrans)) {
        em_i("retransmitted", SUM(retrans));
    }
    if (SUM(refused)) {
        em_i("refused", SUM(refused));
    }
    if (SUM(nomatch)) {
        em_i("no_subscriber", SUM(nomatch));
    }
    em_f("measured_s", dt);
    em_f("published_per_s", (double)(run->B.pub - run->A.pub) / dt);
}

void report_deliveries(const struct run *run)
{
    double dt = (double)(run->B.t - run->A.t) * 1e-9;
    em_f("delivered_per_s", (double)(run->B.recv - run->A.recv) / dt);
    em_hist("latency_us", MERGED(h_lat));
}

void report_replay(const struct run *run)
{
    em_f("fill_s", run->t_fill);
    em_f("fill_per_s", (double)SUM(acked) / run->t_fill);
    em_f("replay_s", run->t_drain);
    em_f("replay_per_s",
         run->t_drain > 0 ? (double)run->B.recv / run->t_drain : 0);
}

void report_publishers(void)
{
    if (cf.qos) {
        em_hist("ack_us", MERGED(h_ack));
    }
    if (cf.rate > 0) {
        em_hist("send_lag_us", MERGED(h_lag));
    }
}

void report_resources(const struct run *run)
{
    if (cf.npid) {
        double cpu = (double)(run->B.cpu - run->A.cpu);
        em_f("broker_cpu_pct", cpu / (double)(run->B.t - run->A.t) * 100);
        em_f("cpu_us_per_published",
             cpu / 1e3 / (double)(run->B.pub - run->A.pub));
        double kernel = (double)(run->B.kernel - run->A.kernel);
        if (cf.sc == SC_PERSIST || cf.sc == SC_RETAIN) {
            em_f("cpu_us_per_replayed", (double)(run->B.self - run->A.self) /
                                            1e3 / (double)run->B.recv);
            em_f("kernel_us_per_replayed", kernel / 1e3 / (double)run->B.recv);
        } else if (run->B.recv > run->A.recv) {
            em_f("cpu_us_per_delivered",
                 cpu / 1e3 / (double)(run->B.recv - run->A.recv));
            em_f("kernel_us_per_delivered",
                 kernel / 1e3 / (double)(run->B.recv - run->A.recv));
        }
        em_i("rss_start", run->rss0);
        em_i("rss_ready", run->rss1);
        em_i("rss_run_end", run->rss2);
        em_i("rss_end", run->rssmax);
        if (cf.S && cf.K > 1) {
            em_f("rss_per_subscription",
                 ((double)run->rss1 - (double)run->rss0) /
                     ((double)cf.S * cf.K));
        }
        if (cf.sc == SC_PERSIST || cf.sc == SC_RETAIN || cf.sc == SC_DELAYED) {
            em_f("rss_per_stored",
                 ((double)run->rss2 - (double)run->rss1) / (double)SUM(pub));
        }
    }
    if (cf.sc != SC_PERSIST && cf.sc != SC_RETAIN) {
        em_f("generator_cpu_pct", (double)(run->B.self - run->A.self) /
                                      (double)(run->B.t - run->A.t) * 100 /
                                      cf.threads);
    }
}
