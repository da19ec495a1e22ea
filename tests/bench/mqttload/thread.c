/* The event loop of a load thread. */
#include "tests/bench/mqttload/connection.h"

#include <sched.h>
#include <sys/prctl.h>
#include <sys/timerfd.h>

uint64_t sum_(size_t off)
{
    uint64_t s = 0;
    for (int i = 0; i < cf.threads; i++)
        s += ctr_get((ctr *)((char *)th_[i] + off));
    return s;
}

/* opens what is due; returns milliseconds until more is due */
static int open_some(thr *t, uint64_t now)
{
    uint32_t par = cf.conn_par / (uint32_t)cf.threads + 1;
    uint64_t allow = UINT64_MAX;
    if (cf.conn_rate > 0)
        allow = (uint64_t)((double)(now - t->open_start) * 1e-9 * cf.conn_rate /
                           cf.threads) + 1;
    while (t->iopen < t->nopen && t->opening < par && t->iopen < allow)
        conn_open(t->openq[t->iopen++]);
    return t->iopen < t->nopen ? 1 : 20;
}

static void start_open(thr *t, conn **l, uint32_t n)
{
    t->openq = l;
    t->nopen = n;
    t->iopen = 0;
    t->open_start = now_ns();
}

static void thr_phase(thr *t, int ph)
{
    switch (ph) {
    case PH_OPENSUB:
        start_open(t, t->subs, t->nsubs);
        break;
    case PH_OPENPUB:
        start_open(t, t->pubs, t->npubs);
        break;
    case PH_OPENIDLE:
        start_open(t, t->idle, t->nidle);
        break;
    case PH_RUN:
        t->start = g_start;
        t->kdue = 0;
        t->rate = cf.rate * t->npubs / cf.P;
        t->phase = PH_RUN;
        if (cf.rate <= 0)
            for (uint32_t i = 0; i < t->npubs; i++) pump(t->pubs[i]);
        if (cf.rate <= 0 && cf.qos == 0 && !cf.credit)
            for (uint32_t i = 0; i < t->npubs; i++) set_armed(t->pubs[i], true);
        break;
    case PH_STOP:
        t->phase = PH_STOP;
        for (uint32_t i = 0; i < t->npubs; i++)
            if (!t->pubs[i]->olen) set_armed(t->pubs[i], false);
        break;
    case PH_DISC:
        for (uint32_t i = 0; i < t->nsubs; i++) {
            static const uint8_t d[2] = { 0xe0, 0 };
            conn *c = t->subs[i];
            if (c->fd < 0) continue;
            conn_send(c, d, 2);
            if (c->fd >= 0) {
                shutdown(c->fd, SHUT_WR);
                conn_close(c, false);
            }
        }
        break;
    case PH_REOPEN:
        for (uint32_t i = 0; i < t->nsubs; i++) t->subs[i]->dosub = false;
        start_open(t, t->subs, t->nsubs);
        break;
    case PH_SUBNOW:
        for (uint32_t i = 0; i < t->nsubs; i++) send_subscribes(t->subs[i]);
        break;
    }
}

static void rate_tick(thr *t, uint64_t now)
{
    if (!t->npubs) return;
    uint64_t due = (uint64_t)((double)(now - t->start) * 1e-9 * t->rate) + 1;
    if (now < t->start) due = 0;
    uint64_t n = due - t->kdue, k0 = t->kdue;
    if (due <= t->kdue) n = 0;
    for (uint64_t k = k0; k < k0 + n; k++) t->pubs[k % t->npubs]->due++;
    t->kdue = k0 + n;
    if (n > t->npubs) n = t->npubs;
    for (uint64_t k = k0; k < k0 + n; k++) pump(t->pubs[k % t->npubs]);
    if (!cf.spin) {
        uint64_t nx = t->start + (uint64_t)((double)t->kdue * 1e9 / t->rate) + 1;
        struct itimerspec it = { .it_value = { (time_t)(nx / NSEC), (long)(nx % NSEC) } };
        timerfd_settime(t->tfd, TFD_TIMER_ABSTIME, &it, NULL);
    }
}

/* keepalive: every connection is looked at once a second */
static void ping_scan(thr *t, uint64_t now)
{
    if (now < t->pingnext) return;
    t->pingnext = now + NSEC / 10;
    uint64_t lim = (uint64_t)cf.keepalive * NSEC * 7 / 10;
    static const uint8_t ping[2] = { 0xc0, 0 };
    conn **ls[3] = { t->idle, t->subs, t->pubs };
    uint32_t ns[3] = { t->nidle, t->nsubs, t->npubs };
    for (int l = 0; l < 3; l++) {
        for (uint32_t i = t->pingcur % 10; i < ns[l]; i += 10) {
            conn *c = ls[l][i];
            if (c->st != ST_READY || now - c->last_tx < lim) continue;
            conn_send(c, ping, 2);
            c->last_tx = now;
            ctr_add(&t->pings, 1);
        }
    }
    t->pingcur++;
}

void *thr_main(void *a)
{
    thr *t = a;
    struct epoll_event ev[512];
    if (cf.ncpu) {
        cpu_set_t cs;
        CPU_ZERO(&cs);
        CPU_SET(cf.cpus[t->id % cf.ncpu], &cs);
        pthread_setaffinity_np(pthread_self(), sizeof cs, &cs);
    }
    prctl(PR_SET_TIMERSLACK, 1000ul, 0ul, 0ul, 0ul);
    t->pingnext = now_ns();
    for (uint32_t it = 0;; it++) {
        int ph = atomic_load_explicit(&g_phase, memory_order_acquire);
        if (ph != t->phase || (ph == PH_RUN && t->start != g_start)) {
            thr_phase(t, ph);
            atomic_store_explicit(&t->phase, ph, memory_order_release);
        }
        if (ph == PH_QUIT) break;
        int tmo = 20;
        if (t->iopen < t->nopen) tmo = open_some(t, now_ns());
        if (ph == PH_RUN && cf.rate > 0) rate_tick(t, now_ns());
        if (ph == PH_RUN && cf.credit) credit_tick(t);
        bool poll = cf.spin || (cf.credit && ph == PH_RUN && cf.threads > 1);
        int n = epoll_wait(t->ep, ev, 512, poll ? 0 : tmo);
        for (int i = 0; i < n; i++)
            if (ev[i].data.ptr) conn_event(ev[i].data.ptr, ev[i].events);
        if (cf.keepalive && (n < 512 || !(it & 63))) ping_scan(t, now_ns());
        if (!(it & 15) || n == 0) {
            struct timespec ts;
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts);
            atomic_store_explicit(&t->cpu_ns, (uint64_t)ts.tv_sec * NSEC +
                                  (uint64_t)ts.tv_nsec, memory_order_relaxed);
        }
    }
    return NULL;
}
