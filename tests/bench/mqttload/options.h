/* The command line. */
#ifndef MQTTLOAD_OPTIONS_H
#define MQTTLOAD_OPTIONS_H

#include "tests/bench/mqttload/util.h"

#include <sys/socket.h>
#include <sys/types.h>

#define HDR_LEN 16u            /* bytes of every payload used by the checker */
#define MAXBROKERS 64
#define MAXTHREADS 64
#define MAXPIDS 64

enum scen { SC_PUBSUB, SC_SHARE, SC_DELAYED, SC_CONN, SC_PERSIST, SC_RETAIN };
extern const char *scen_name[];
enum filt { F_EXACT, F_PLUS, F_HASH, F_MID, F_MIX, F_ALL };

typedef struct { struct sockaddr_storage sa; socklen_t len; char name[128]; } broker;
typedef struct { broker b[MAXBROKERS]; int n; } blist;

struct options {
    enum scen sc;
    blist any, pubb, subb;
    int threads, ver;
    uint32_t P, S, T, K, N;
    int qos, sqos;             /* publish, subscribe */
    bool dedup;
    bool retain, rnd, json, spin, quiet, clean, tls, insecure, fill, queue, norm_ts;
    const char *stream;                /* that subscribers read; or NULL */
    bool shared;                       /* subscribers are members of groups */
    const char *before;
    enum filt filter;
    uint32_t size, window, groups, credit, recvmax, fpp;
    double rate, dur, warm, drain, hold, conn_rate;
    uint64_t count;
    uint32_t conn_par, src;
    uint16_t keepalive;
    uint32_t expiry;
    uint32_t delay_lo, delay_hi;
    const char *prefix, *idp, *user, *pass, *cafile, *cert, *key, *between, *label;
    const char *sni;
    const char *group;                 /* of the key exchange; or NULL */
    bool tls12, resume;
    int sndbuf, rcvbuf;
    int cpus[MAXTHREADS], ncpu;
    pid_t pids[MAXPIDS];
    int npid;
};
extern struct options cf;

void parse_args(int argc, char **argv);

#endif
