/*
 * mqttload - an MQTT load generator and delivery checker.
 *
 * One process, epoll, one or more threads.  MQTT 3.1.1 and 5.0, QoS 0/1/2,
 * plain TCP or TLS. It needs libc and (optionally) OpenSSL only.
 *
 * Every message carries a 16 byte header (send time, flow, sequence number),
 * so that losses, duplicates, reordering and end-to-end latency are measured
 * exactly, per publisher-topic ("flow") and per subscriber.  See ../README.md.
 */
#include "tests/bench/mqttload/scenario.h"

#define VIOLATIONS_SIZE 512

#define VIOL(...)                                                              \
    do {                                                                       \
        size_t l_ = strlen(viol);                                              \
        if (l_)                                                                \
            l_ += (size_t)snprintf(viol + l_, VIOLATIONS_SIZE - l_, "; ");     \
        snprintf(viol + l_, VIOLATIONS_SIZE - l_, __VA_ARGS__);                \
    } while (0)

static const struct scenario *const scenarios[] = {
    [SC_PUBSUB] = &scenario_pubsub,   [SC_SHARE] = &scenario_share,
    [SC_DELAYED] = &scenario_delayed, [SC_CONN] = &scenario_conn,
    [SC_PERSIST] = &scenario_persist, [SC_RETAIN] = &scenario_retain,
};

static void on_int(int s)
{
    if (s == SIGUSR1) {
        g_enough = 1;
    } else {
        g_int = 1;
    }
}

static void count_losses(struct run *run)
{
    /* losses per subscriber (one subscriber's surplus must not hide another's
     * loss) */
    if (!(cf.sc == SC_DELAYED && cf.fill) && cf.sc != SC_CONN) {
        if (groups_[0].flow) {
            uint64_t u = SUM(uniq);
            if (u < run->want) {
                run->lost = run->want - u;
            } else {
                run->gained = u - run->want;
            }
        } else {
            for (uint32_t j = 0; j < cf.S; j++) {
                if (conns_[j].uniq < run->per[j]) {
                    run->lost += run->per[j] - conns_[j].uniq;
                } else {
                    run->gained += conns_[j].uniq - run->per[j];
                }
            }
        }
    }
}

static void list_violations(const struct run *run, uint64_t discs, char *viol)
{
    int eqos = cf.qos < cf.sqos ? cf.qos : cf.sqos;
    uint64_t unacked = cf.qos ? SUM(pub) - SUM(acked) : 0;
    if (cf.sc != SC_CONN) {
        if (run->lost && eqos > 0) {
            VIOL("lost %" PRIu64
                 " (or dropped by the broker's queue limit: see its counters)",
                 run->lost);
        }
        if (run->gained) {
            VIOL("unexpected deliveries %" PRIu64, run->gained);
        }
        if (SUM(dup) && eqos != 1) {
            VIOL("duplicates %" PRIu64, SUM(dup));
        }
        if (SUM(ooo) && !cf.shared) {
            VIOL("out of order %" PRIu64, SUM(ooo));
        }
        if (SUM(early)) {
            VIOL("fired early %" PRIu64, SUM(early));
        }
        if (unacked && !(cf.between)) {
            VIOL("unacknowledged %" PRIu64, unacked);
        }
        if (cf.sc == SC_PERSIST && SUM(sessp) < cf.S) {
            VIOL("sessions not kept %" PRIu64, cf.S - SUM(sessp));
        }
    }
    if (SUM(connfail)) {
        VIOL("failed connects %" PRIu64, SUM(connfail));
    }
    if (discs) {
        VIOL("disconnects %" PRIu64, discs);
    }
    if (SUM(subrefused)) {
        VIOL("refused subscriptions %" PRIu64, SUM(subrefused));
    }
    if (SUM(proto)) {
        VIOL("protocol errors %" PRIu64, SUM(proto));
    }
    if (SUM(bad)) {
        VIOL("corrupt or foreign messages %" PRIu64, SUM(bad));
    }
}

int main(int argc, char **argv)
{
    parse_args(argc, argv);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGINT, on_int);
    signal(SIGTERM, on_int);
    signal(SIGUSR1, on_int);
    setup();
    t_begin = pr_last = now_ns();
    struct run run = {.rss0 = pid_rss()};
    run.per = xalloc((cf.S + 1) * sizeof *run.per);
    for (int i = 0; i < cf.threads; i++) {
        if (pthread_create(&th_[i]->t, NULL, thr_main, th_[i])) {
            die("pthread_create");
        }
    }

    scenarios[cf.sc]->run(&run);
    run.rssmax = pid_rss();
    uint64_t discs = SUM(disc);
    if (cf.sc == SC_PERSIST && cf.between) {
        discs = 0;
    }
    stage = "end";
    set_phase(PH_QUIT);
    for (int i = 0; i < cf.threads; i++) {
        pthread_join(th_[i]->t, NULL);
    }

    char viol[VIOLATIONS_SIZE] = "";
    count_losses(&run);
    list_violations(&run, discs, viol);

    if (cf.json) {
        printf("{");
    }
    em_s("scenario", scen_name[cf.sc]);
    if (cf.label) {
        em_s("label", cf.label);
    }
    em_s("protocol", cf.ver == 5 ? "5.0" : "3.1.1");
    scenarios[cf.sc]->report(&run);
    em_s("violations", viol);
    if (cf.json) {
        printf("}\n");
    }
    fflush(stdout);
    free(run.per);
    return viol[0] ? 2 : 0;
}
