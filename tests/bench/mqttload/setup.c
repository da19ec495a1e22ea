/* Allocates the topics, threads and connections of a run. */
#include "tests/bench/mqttload/connection.h"

#include <sys/resource.h>
#include <sys/timerfd.h>

#define RB_SIZE (256u * 1024)  /* shared read buffer of a thread */
#define CHUNK   (64u * 1024)   /* how much a publisher composes at a time */

thr *th_[MAXTHREADS];
conn *conns_;
uint32_t nconns;
uint32_t nflows;
uint32_t *seq_;          /* next sequence to send, per flow */
uint32_t *refused_;      /* refused by the broker (v5 reason), per flow */
char *tblob;
uint64_t *toff;
group *groups_;
uint8_t *filler;
_Atomic int g_phase, g_rec;
_Atomic uint64_t g_credit_base;
uint64_t g_start;
double g_fan = 1;
volatile sig_atomic_t g_int, g_enough;

#ifndef NO_TLS
SSL_CTX *sslctx;
#endif

void setup(void)
{
    nflows = cf.P > cf.T ? cf.P : cf.T;
    seq_ = xalloc(nflows * sizeof *seq_);
    refused_ = xalloc(nflows * sizeof *refused_);
    filler = xalloc(cf.size);
    memset(filler, 'x', cf.size);
    size_t cap = 1 << 16, n = 0;
    tblob = xalloc(cap);
    toff = xalloc(((size_t)cf.T + 1) * sizeof *toff);
    const char *suf = cf.filter == F_EXACT || cf.filter == F_ALL ? "" : "/v";
    for (uint32_t i = 0; i < cf.T; i++) {
        if (n + 300 > cap) tblob = xgrow(tblob, cap *= 2);
        toff[i] = n;
        n += (size_t)snprintf(tblob + n, 300, "%s/%u%s", cf.prefix, i, suf);
    }
    toff[cf.T] = n;

    uint32_t ng = cf.shared ? cf.groups : cf.sc == SC_DELAYED ? cf.S : 0;
    groups_ = xalloc((ng + 1) * sizeof *groups_);
    for (uint32_t i = 0; i < ng; i++)
        groups_[i].flow = xalloc(nflows * sizeof *groups_[i].flow);

    for (int i = 0; i < cf.threads; i++) {
        thr *t = th_[i] = xalloc(sizeof *t);
        t->id = i;
        t->ep = epoll_create1(EPOLL_CLOEXEC);
        t->tfd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
        struct epoll_event ev = { .events = EPOLLIN | EPOLLET, .data.ptr = NULL };
        epoll_ctl(t->ep, EPOLL_CTL_ADD, t->tfd, &ev);
        t->rbcap = RB_SIZE;
        t->rb = xalloc(t->rbcap);
        t->sbcap = max_pkt() > CHUNK ? max_pkt() : CHUNK;
        t->sb = xalloc(t->sbcap);
        t->abcap = 65536;
        t->ab = xalloc(t->abcap);
        t->rng = 0x9e3779b97f4a7c15ull * (uint64_t)(i + 1);
        hist **hs[] = { &t->h_lat, &t->h_ack, &t->h_conn, &t->h_lag, &t->h_late, &t->h_early };
        for (size_t k = 0; k < sizeof hs / sizeof *hs; k++) *hs[k] = xalloc(sizeof(hist));
        t->pubs = xalloc((cf.P / (uint32_t)cf.threads + 1) * sizeof(conn *));
        t->subs = xalloc((cf.S / (uint32_t)cf.threads + 1) * sizeof(conn *));
        t->idle = xalloc((cf.N / (uint32_t)cf.threads + 1) * sizeof(conn *));
    }
    nconns = cf.P + cf.S + cf.N;
    conns_ = xalloc((size_t)nconns * sizeof *conns_);
    for (uint32_t i = 0; i < nconns; i++) {
        conn *c = &conns_[i];
        c->fd = -1;
        if (i < cf.S) {
            c->role = R_SUB;
            c->idx = i;
            c->br = &cf.subb.b[i % (uint32_t)cf.subb.n];
            c->clean = cf.clean;
            c->dosub = cf.sc != SC_RETAIN;
            c->th = th_[i % (uint32_t)cf.threads];
            c->th->subs[c->th->nsubs++] = c;
            if (cf.shared) c->grp = &groups_[i % cf.groups];
            if (cf.sc == SC_DELAYED) c->grp = &groups_[i];
        } else if (i < cf.S + cf.P) {
            c->role = R_PUB;
            c->idx = i - cf.S;
            c->br = &cf.pubb.b[c->idx % (uint32_t)cf.pubb.n];
            c->clean = true;
            c->th = th_[c->idx % (uint32_t)cf.threads];
            c->li = c->th->npubs;
            c->th->pubs[c->th->npubs++] = c;
            c->window = cf.window;
            c->nmyf = (nflows - c->idx + cf.P - 1) / cf.P;
            c->quota = cf.count ? cf.count / cf.P + (c->idx < cf.count % cf.P) : UINT64_MAX;
            if (cf.qos) {
                c->sl = xalloc((cf.window + 1) * sizeof(slot));
                c->fq = xalloc(cf.window * sizeof(uint16_t));
                for (uint32_t k = 0; k < cf.window; k++) c->fq[k] = (uint16_t)(k + 1);
            }
        } else {
            c->role = R_IDLE;
            c->idx = i - cf.S - cf.P;
            c->br = &cf.any.b[c->idx % (uint32_t)cf.any.n];
            c->clean = cf.clean;
            c->dosub = cf.K > 0;
            c->th = th_[c->idx % (uint32_t)cf.threads];
            c->th->idle[c->th->nidle++] = c;
        }
    }
#ifndef NO_TLS
    if (cf.tls) {
        sslctx = SSL_CTX_new(TLS_client_method());
        SSL_CTX_set_mode(sslctx, SSL_MODE_ENABLE_PARTIAL_WRITE |
                         SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
        if (cf.cafile && SSL_CTX_load_verify_locations(sslctx, cf.cafile, NULL) != 1)
            die("cannot read %s", cf.cafile);
        if (!cf.cafile) SSL_CTX_set_default_verify_paths(sslctx);
        SSL_CTX_set_verify(sslctx, cf.insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
        if (cf.cert && SSL_CTX_use_certificate_chain_file(sslctx, cf.cert) != 1)
            die("cannot read %s", cf.cert);
        if (cf.key && SSL_CTX_use_PrivateKey_file(sslctx, cf.key, SSL_FILETYPE_PEM) != 1)
            die("cannot read %s", cf.key);
        tls_setup(sslctx);
    }
#else
    if (cf.tls) die("built without TLS");
#endif
    struct rlimit rl;
    getrlimit(RLIMIT_NOFILE, &rl);
    rlim_t need = nconns + 64u;
    if (rl.rlim_cur < need) {
        struct rlimit n2 = { need, rl.rlim_max > need ? rl.rlim_max : need };
        if (setrlimit(RLIMIT_NOFILE, &n2)) {
            rl.rlim_cur = rl.rlim_max;
            setrlimit(RLIMIT_NOFILE, &rl);
            if (rl.rlim_cur < need)
                fprintf(stderr, "mqttload: only %llu descriptors for %u connections\n",
                        (unsigned long long)rl.rlim_cur, nconns);
        }
    }
}
