#include "tests/bench/mqttload/control.h"

/* ns, all threads of all given pids; *kernel: of that in the kernel */
uint64_t pid_cpu(uint64_t *kernel)
{
    uint64_t tot = 0;
    *kernel = 0;
    for (int i = 0; i < cf.npid; i++) {
        char path[64];
        /* utime + stime of the process, living and dead threads */
        snprintf(path, sizeof path, "/proc/%d/stat", (int)cf.pids[i]);
        FILE *f = fopen(path, "r");
        if (!f) continue;
        char b[1024];
        size_t n = fread(b, 1, sizeof b - 1, f);
        fclose(f);
        b[n] = 0;
        char *p = strrchr(b, ')');
        unsigned long u = 0, s = 0;
        if (p && sscanf(p + 2, "%*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu",
                        &u, &s) == 2) {
            uint64_t tick = NSEC / (uint64_t)sysconf(_SC_CLK_TCK);
            /* The process's CPU clock has the same sum, but not rounded to ticks. */
            clockid_t clock;
            struct timespec ts;
            if (clock_getcpuclockid(cf.pids[i], &clock) == 0 && clock_gettime(clock, &ts) == 0)
                tot += (uint64_t)ts.tv_sec * NSEC + (uint64_t)ts.tv_nsec;
            else
                tot += (uint64_t)(u + s) * tick;
            *kernel += (uint64_t)s * tick;
        }
    }
    return tot;
}

uint64_t pid_rss(void)
{
    uint64_t tot = 0;
    for (int i = 0; i < cf.npid; i++) {
        char path[64], l[256];
        snprintf(path, sizeof path, "/proc/%d/status", (int)cf.pids[i]);
        FILE *f = fopen(path, "r");
        if (!f) continue;
        unsigned long kb;
        while (fgets(l, sizeof l, f))
            if (sscanf(l, "VmRSS: %lu", &kb) == 1) tot += (uint64_t)kb * 1024;
        fclose(f);
    }
    return tot;
}

snap take(void)
{
    snap s = { now_ns(), SUM(pub), SUM(acked), SUM(recv), 0, 0, SUM(cpu_ns) };
    s.cpu = pid_cpu(&s.kernel);
    return s;
}

const char *stage = "";
uint64_t pr_last, pr_pub, pr_recv, t_begin;

void progress(void)
{
    uint64_t now = now_ns();
    if (cf.quiet || now - pr_last < NSEC) return;
    double dt = (double)(now - pr_last) * 1e-9;
    uint64_t p = SUM(pub), r = SUM(recv);
    fprintf(stderr, "%6.1fs %-9s conns %" PRIu64 " pub/s %.0f recv/s %.0f unacked %" PRIu64
            " fails %" PRIu64 " drops %" PRIu64 "\n",
            (double)(now - t_begin) * 1e-9, stage,
            SUM(ready_sub) + SUM(ready_pub) + SUM(ready_idle),
            (double)(p - pr_pub) / dt, (double)(r - pr_recv) / dt,
            cf.qos ? p - SUM(acked) : 0, SUM(connfail), SUM(disc));
    pr_last = now;
    pr_pub = p;
    pr_recv = r;
}

static void tick(void)
{
    static uint64_t lp, lr, lt;
    sleep_ns(5000000);
    progress();
    if (cf.credit) {                 /* give back the credit of lost messages */
        uint64_t now = now_ns();
        if (now - lt > NSEC / 10) {
            uint64_t p = SUM(pub), r = SUM(recv);
            if (p == lp && r == lr)
                atomic_store(&g_credit_base, p - (uint64_t)((double)r / g_fan));
            lp = p; lr = r; lt = now;
        }
    }
}

void set_phase(int ph)
{
    atomic_store_explicit(&g_phase, ph, memory_order_release);
    for (int i = 0; i < cf.threads; i++)
        while (atomic_load_explicit(&th_[i]->phase, memory_order_acquire) != ph)
            sleep_ns(200000);
}

void wait_until(uint64_t t)
{
    while (!g_int && !g_enough && now_ns() < t) tick();
}

void wait_open(size_t off, uint64_t want, const char *what)
{
    uint64_t f0 = SUM(connfail), last = now_ns(), lv = 0;
    for (;;) {
        uint64_t v = sum_(off), f = SUM(connfail) - f0;
        if (v + f >= want || g_int) break;
        if (v + f != lv) { lv = v + f; last = now_ns(); }
        if (now_ns() - last > 60 * NSEC)
            die("no progress while opening %s: %" PRIu64 " of %" PRIu64, what, v, want);
        if (cf.sc != SC_CONN && f) die("%" PRIu64 " of the %s could not connect", f, what);
        sleep_ns(200000);
        progress();
    }
}

uint64_t expected(uint64_t *per_sub)
{
    /* messages that must reach each subscriber (or group) */
    uint64_t tot = 0, all = 0;
    uint64_t *agg = xalloc(cf.T * sizeof(uint64_t));
    for (uint32_t f = 0; f < nflows; f++) {
        uint64_t n = (uint64_t)seq_[f] - refused_[f];
        agg[f % cf.T] += n;
        all += n;
    }
    if (cf.shared) {
        for (uint32_t g = 0; g < cf.groups; g++) {
            uint64_t n = 0;
            if (cf.filter == F_ALL || cf.K >= cf.T) n = all;
            else for (uint32_t t = 0; t < cf.T; t++) {
                /* a topic counts for the group if some member has it */
                bool hit = false;
                for (uint32_t j = g; j < cf.S && !hit; j += cf.groups)
                    hit = (uint32_t)((t + (uint64_t)cf.T * cf.K - (uint64_t)j * cf.K % cf.T)
                                     % cf.T) < cf.K;
                if (hit) n += agg[t];
            }
            tot += n;
        }
    } else {
        for (uint32_t j = 0; j < cf.S; j++) {
            uint64_t n = 0;
            if (cf.filter == F_ALL || cf.K >= cf.T) n = all;
            else for (uint32_t k = 0; k < cf.K; k++)
                n += agg[((uint64_t)j * cf.K + k) % cf.T];
            if (per_sub) per_sub[j] = n;
            tot += n;
        }
    }
    free(agg);
    return tot;
}

/* wait for acknowledgements and deliveries; gives up after cf.drain quiet seconds */
void wait_drain(uint64_t want)
{
    uint64_t lr = 0, la = 0, last = now_ns();
    while (!g_int) {
        uint64_t r = SUM(uniq), a = SUM(acked), raw = SUM(recv);
        if (r >= want && (!cf.qos || a >= SUM(pub))) {
            sleep_ns(200000000);               /* room for late duplicates */
            break;
        }
        if (raw != lr || a != la) { lr = raw; la = a; last = now_ns(); }
        if ((double)(now_ns() - last) * 1e-9 > cf.drain) break;
        tick();
    }
}
