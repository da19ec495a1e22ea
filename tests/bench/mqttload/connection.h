/* The connections, and the threads that own them. */
#ifndef MQTTLOAD_CONNECTION_H
#define MQTTLOAD_CONNECTION_H

#include "tests/bench/mqttload/check.h"
#include "tests/bench/mqttload/hist.h"
#include "tests/bench/mqttload/options.h"
#include "tests/bench/mqttload/tls.h"

#include <pthread.h>
#include <signal.h>
#include <sys/epoll.h>
#include <unistd.h>

#ifndef NO_TLS
#include <openssl/err.h>
#include <openssl/ssl.h>
#endif

enum role { R_SUB, R_PUB, R_IDLE };
enum st { ST_NEW, ST_TCP, ST_TLS, ST_CONNACK, ST_SUBACK, ST_READY, ST_CLOSED };

typedef struct { uint64_t ts; uint32_t flow; uint8_t st; } slot;

struct thr;
typedef struct conn {
    int fd;
    uint8_t role, st, armed, tlswant;
    bool clean, dosub, sess_present, ping_out;
    uint32_t idx;
    struct thr *th;
#ifndef NO_TLS
    SSL *ssl;
#endif
    uint8_t *pend;             /* incomplete packet left from the last read */
    uint32_t npend, cpend;
    uint8_t *out;              /* bytes the socket did not take */
    uint32_t ooff, olen, ocap;
    uint64_t t0, last_tx;
    const broker *br;
    uint32_t subacks_due;
    /* subscriber */
    fmap map;
    group *grp;
    uint64_t recv, uniq;
    uint64_t *q2;              /* packet ids between PUBLISH and PUBREL */
    /* publisher */
    slot *sl;
    uint16_t *fq;
    uint32_t window, infl, fhead, ftail;
    uint64_t sent, quota, due;
    uint32_t li, fcur, nmyf;
} conn;

typedef struct thr {
    pthread_t t;
    int id, ep, tfd;
    _Atomic int phase;
    conn **pubs; uint32_t npubs;
    conn **subs; uint32_t nsubs;
    conn **idle; uint32_t nidle;
    conn **openq; uint32_t nopen, iopen, opening;
    uint64_t open_start;
    double rate;
    uint64_t kdue, start;
    uint32_t pingcur, rot;
    uint64_t avail;            /* credit this thread may still use */
    uint64_t pingnext;
    uint64_t rng;
    uint8_t *rb; size_t rbcap;
    uint8_t *sb; size_t sbcap;
    uint8_t *ab; size_t nab, abcap;
    /* counters */
    ctr pub, acked, refused, nomatch, recv, uniq, dup, ooo, bad, bytes_rx, bytes_tx;
    ctr ready_sub, ready_pub, ready_idle, connfail, disc, subrefused, proto, early;
    ctr last_rx, last_ack, cpu_ns, dupflag, retrans, pings, pongs, sessp, resumed;
    hist *h_lat, *h_ack, *h_conn, *h_lag, *h_late, *h_early;
} thr;

extern thr *th_[MAXTHREADS];
extern conn *conns_;
extern uint32_t nconns;
extern uint32_t nflows;
extern uint32_t *seq_;          /* next sequence to send, per flow */
extern uint32_t *refused_;      /* refused by the broker (v5 reason), per flow */
extern char *tblob;
extern uint64_t *toff;
extern group *groups_;
extern uint8_t *filler;
extern _Atomic int g_phase, g_rec;
extern _Atomic uint64_t g_credit_base;
extern uint64_t g_start;
extern double g_fan;
extern volatile sig_atomic_t g_int, g_enough;

enum { PH_IDLE, PH_OPENSUB, PH_OPENPUB, PH_OPENIDLE, PH_RUN, PH_STOP, PH_DISC,
       PH_REOPEN, PH_SUBNOW, PH_QUIT };

#ifndef NO_TLS
extern SSL_CTX *sslctx;
#endif

/* setup.c */
void setup(void);

/* thread.c */
uint64_t sum_(size_t off);
void *thr_main(void *a);
#define SUM(f) sum_(offsetof(thr, f))

/* connection.c */
void set_armed(conn *c, bool w);
void conn_close(conn *c, bool unexpected);
ssize_t io_read(conn *c, uint8_t *b, size_t n);
bool conn_send(conn *c, const uint8_t *b, size_t n);
void conn_event(conn *c, uint32_t ev);
void conn_open(conn *c);

/* send.c */
void send_connect(conn *c);
void send_subscribes(conn *c);
size_t max_pkt(void);
void pump(conn *c);
void ack_done(conn *c, uint32_t pid, uint64_t now);
void credit_tick(thr *t);

/* receive.c */
void conn_ready(conn *c);
void conn_read(conn *c);

#endif
