/* The stages of the scenarios that publish. */
#include "tests/bench/mqttload/scenario.h"

void stage_subscribe(struct run *run)
{
    if (cf.S) {
        stage = "subscribe";
        uint64_t t0 = now_ns();
        set_phase(PH_OPENSUB);
        wait_open(offsetof(thr, ready_sub), cf.S, "subscribers");
        run->t_setup = (double)(now_ns() - t0) * 1e-9;
    }
}

void stage_publish(struct run *run)
{
    set_phase(PH_OPENPUB);
    wait_open(offsetof(thr, ready_pub), cf.P, "publishers");
    run->rss1 = pid_rss();
    double fan = cf.filter == F_ALL || cf.K >= cf.T ? 1 : (double)cf.K / cf.T;
    g_fan = cf.sc == SC_SHARE ? cf.groups : cf.S * fan;
    if (g_fan <= 0) {
        g_fan = 1;
    }
    stage = cf.count ? "run" : "warmup";
    g_start = now_ns() +
              (cf.rate > 0 ? NSEC / 20 : 0); /* all threads are ready by then */
    if (cf.count) {
        run->A = take();
        run->A.t = g_start;
        atomic_store(&g_rec, 1);
    }
    set_phase(PH_RUN);
    if (!cf.count) {
        wait_until(g_start + (uint64_t)(cf.warm * 1e9));
        stage = "measure";
        run->A = take();
        atomic_store(&g_rec, 1);
        wait_until(run->A.t + (uint64_t)(cf.dur * 1e9));
        run->B = take();
        atomic_store(&g_rec, 0);
        run->rss2 = pid_rss();
    } else {
        uint64_t la = 0, last = now_ns();
        for (;;) {
            uint64_t a = cf.qos ? SUM(acked) : SUM(pub), r = SUM(recv);
            if (a >= cf.count || g_int || SUM(disc)) {
                break;
            }
            if (a + r != la) {
                la = a + r;
                last = now_ns();
            }
            if ((double)(now_ns() - last) * 1e-9 >
                cf.drain + 1 / (cf.rate + 1e-3)) {
                break;
            }
            sleep_ns(200000);
            progress();
        }
        run->B = take();
        run->t_fill = (double)(run->B.t - run->A.t) * 1e-9;
        run->rss2 = pid_rss();
    }
    stage = "drain";
    set_phase(PH_STOP);
    run->want = expected(run->per);
}

void stage_drain(struct run *run)
{
    wait_drain(run->want);
    if (cf.count) {
        uint64_t lr = 0;
        for (int i = 0; i < cf.threads; i++) {
            if (ctr_get(&th_[i]->last_rx) > lr) {
                lr = ctr_get(&th_[i]->last_rx);
            }
        }
        run->B = take();
        if (lr > run->A.t) {
            run->B.t = lr;
        }
    }
}

void stage_replay(struct run *run, int phase)
{
    cf.sqos = cf.sqos < 0 ? cf.qos : cf.sqos;
    if (cf.between) {
        stage = "between";
        fflush(NULL);
        for (uint32_t i = 0; i < cf.P; i++) {
            conns_[cf.S + i].st = ST_CLOSED;
        }
        /* NOLINTNEXTLINE(bugprone-command-processor): the user's command */
        int rc = system(cf.between);
        if (rc) {
            fprintf(stderr, "mqttload: --between gave %d\n", rc);
        }
    }
    stage = "replay";
    uint64_t t0 = now_ns(), c0 = pid_cpu(&run->A.kernel), r0 = SUM(uniq);
    for (int i = 0; i < cf.threads; i++) {
        atomic_store(&th_[i]->last_rx, 0);
    }
    set_phase(phase);
    wait_drain(run->want);
    uint64_t lr = t0;
    for (int i = 0; i < cf.threads; i++) {
        if (ctr_get(&th_[i]->last_rx) > lr) {
            lr = ctr_get(&th_[i]->last_rx);
        }
    }
    run->t_drain = (double)(lr - t0) * 1e-9;
    run->A.recv = 0;
    run->B.recv = SUM(uniq) - r0;
    run->A.self = c0; /* reused: CPU of the replay stage */
    run->B.self = pid_cpu(&run->B.kernel);
}
