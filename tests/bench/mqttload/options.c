#include "tests/bench/mqttload/options.h"

#include <getopt.h>
#include <netdb.h>
#include <unistd.h>

struct options cf;
const char *scen_name[] = { "pub-sub", "share", "delayed", "conn",
                            "persist", "retain" };

static void usage(void)
{
    fputs(
"usage: mqttload SCENARIO [options]\n"
"scenarios: pub-sub share delayed conn persist retain\n"
"where:     -b host:port[,...]     brokers, used round-robin (127.0.0.1:1883)\n"
"           --pub-brokers LIST --sub-brokers LIST   separate lists per role\n"
"load:      -P N publishers  -S N subscribers  -N N connections (conn)\n"
"           -t N topics (default: number of publishers)  -K N topics per subscriber (1)\n"
"           --filter exact|plus|hash|mid|mix|all   kind of subscription (exact)\n"
"           --random-topics   --fpp N filters per SUBSCRIBE (100)\n"
"           -q N publish QoS  -Q N subscribe QoS (same)  -s N payload bytes (16)\n"
"           -w N window of unacknowledged messages per publisher (64)\n"
"           -r N total messages/s (0: as fast as possible)\n"
"           --credit N   at most N published messages not yet delivered (all publishers)\n"
"           -d SEC measured duration (10)  --warmup SEC (1)  -n N stop after N messages\n"
"           --drain SEC   give up after SEC without any progress (5)\n"
"           --retain-flag   publish with RETAIN\n"
"           --dedup   give each message a dedup-id of 16 bytes\n"
"share:     -G N groups (1)  --queue   use $queue/ in place of $share/<group>/\n"
"delayed:   --delay LO[-HI] seconds (5)  --fill   only fill, do not wait for firing\n"
"conn:      --conn-rate N/s (0: unlimited)  --hold SEC (5)  --persistent\n"
"           --subscribe   one (or -K) subscription per connection\n"
"           --conn-par N connects under way at once (256)  --src N source addresses\n"
"persist:   -n N messages (default 100 per subscriber)  --between CMD   run between the\n"
"           filling and the draining (for example to restart the broker)\n"
"           --before CMD   run after the subscribers have left, before the filling\n"
"           --shared   the subscribers are members of a shared group\n"
"           --stream NAME   they read this stream, which must store the topics (-t 1)\n"
"retain:    -n N retained messages (100000)\n"
"protocol:  -V 3|5 (3.1.1 or 5.0)  --keepalive SEC (60)  --expiry SEC (3600)\n"
"           --recv-max N  --user U --pass W  --prefix TOPIC  --id PREFIX\n"
"TLS:       --tls [--cafile F] [--insecure] [--cert F --key F] [--sni NAME]\n"
"           --group LIST   key exchange groups, such as X25519:P-256  --tls12   not TLS 1.3\n"
"           --resume   get one session ticket first, and offer it on every connection\n"
"generator: -T N threads (1)  --cpu LIST   pin threads  --spin   busy-poll\n"
"           --stamp-send   latency from the actual, not the scheduled, send time\n"
"           --sndbuf N --rcvbuf N\n"
"report:    --pid LIST   broker pids: CPU time and RSS  --json  --quiet  --label TEXT\n"
"signals:   SIGUSR1 ends -d early; the run still drains and checks\n"
"exit:      0 good, 1 could not run, 2 a promise was broken (see 'violations')\n",
    stderr);
    exit(1);
}

static void add_brokers(blist *l, const char *s)
{
    char *dup = strdup(s), *sv = NULL;
    for (char *w = strtok_r(dup, ",", &sv); w; w = strtok_r(NULL, ",", &sv)) {
        char *c = strrchr(w, ':');
        const char *port = "1883";
        if (c) { *c = 0; port = c + 1; }
        struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC }, *ai;
        char host[128];
        snprintf(host, sizeof host, "%s", w[0] == '[' ? w + 1 : w);
        if (w[0] == '[' && host[0]) host[strlen(host) - 1] = 0;
        if (getaddrinfo(host, port, &hints, &ai)) die("cannot resolve %s", w);
        if (l->n == MAXBROKERS) die("too many brokers");
        broker *b = &l->b[l->n++];
        memcpy(&b->sa, ai->ai_addr, ai->ai_addrlen);
        b->len = ai->ai_addrlen;
        snprintf(b->name, sizeof b->name, "%.100s:%.20s", host, port);
        freeaddrinfo(ai);
    }
    free(dup);
}

void parse_args(int argc, char **argv)
{
    enum { O_PUBB = 256, O_SUBB, O_FILTER, O_RND, O_FPP, O_CREDIT, O_WARM, O_DRAIN, O_RETF, O_DEDUP,
           O_QUEUE, O_DELAY, O_FILL, O_CRATE, O_HOLD, O_PERS, O_SUBSC, O_CPAR, O_SRC,
           O_BEFORE, O_SHARED, O_STREAM,
           O_BETW, O_KA, O_EXP, O_RMAX, O_USER, O_PASS, O_PREF, O_ID, O_TLS, O_CA,
           O_INSEC, O_CERT, O_KEY, O_SNI, O_CPU, O_SPIN, O_STAMP, O_SND, O_RCV, O_PID,
           O_GROUP, O_TLS12, O_RESUME, O_JSON, O_QUIET, O_LABEL };
    static const struct option lo[] = {
        { "pub-brokers", 1, 0, O_PUBB }, { "sub-brokers", 1, 0, O_SUBB },
        { "filter", 1, 0, O_FILTER }, { "random-topics", 0, 0, O_RND },
        { "fpp", 1, 0, O_FPP }, { "credit", 1, 0, O_CREDIT }, { "warmup", 1, 0, O_WARM },
        { "drain", 1, 0, O_DRAIN }, { "retain-flag", 0, 0, O_RETF },
        { "dedup", 0, 0, O_DEDUP },
        { "queue", 0, 0, O_QUEUE }, { "delay", 1, 0, O_DELAY }, { "fill", 0, 0, O_FILL },
        { "conn-rate", 1, 0, O_CRATE }, { "hold", 1, 0, O_HOLD },
        { "persistent", 0, 0, O_PERS }, { "subscribe", 0, 0, O_SUBSC },
        { "conn-par", 1, 0, O_CPAR }, { "src", 1, 0, O_SRC }, { "between", 1, 0, O_BETW },
        { "before", 1, 0, O_BEFORE }, { "shared", 0, 0, O_SHARED },
        { "stream", 1, 0, O_STREAM },
        { "keepalive", 1, 0, O_KA }, { "expiry", 1, 0, O_EXP }, { "recv-max", 1, 0, O_RMAX },
        { "user", 1, 0, O_USER }, { "pass", 1, 0, O_PASS }, { "prefix", 1, 0, O_PREF },
        { "id", 1, 0, O_ID }, { "tls", 0, 0, O_TLS }, { "cafile", 1, 0, O_CA },
        { "insecure", 0, 0, O_INSEC }, { "cert", 1, 0, O_CERT }, { "key", 1, 0, O_KEY },
        { "sni", 1, 0, O_SNI }, { "cpu", 1, 0, O_CPU }, { "spin", 0, 0, O_SPIN },
        { "stamp-send", 0, 0, O_STAMP }, { "sndbuf", 1, 0, O_SND }, { "rcvbuf", 1, 0, O_RCV },
        { "pid", 1, 0, O_PID }, { "json", 0, 0, O_JSON }, { "quiet", 0, 0, O_QUIET },
        { "group", 1, 0, O_GROUP }, { "tls12", 0, 0, O_TLS12 }, { "resume", 0, 0, O_RESUME },
        { "label", 1, 0, O_LABEL }, { 0 } };
    static char pref[64], idp[64];
    unsigned run = (unsigned)(now_ns() ^ (uint64_t)getpid() * 40503u) & 0xffff;
    snprintf(pref, sizeof pref, "ml/%04x", run);
    snprintf(idp, sizeof idp, "ml%04x", run);
    cf.prefix = pref;
    cf.idp = idp;
    cf.threads = 1; cf.ver = 4; cf.K = 1; cf.size = 16; cf.window = 64; cf.groups = 1;
    cf.fpp = 100; cf.dur = 10; cf.warm = 1; cf.drain = 5; cf.hold = 5; cf.sqos = -1;
    cf.clean = true; cf.conn_par = 256; cf.keepalive = 60; cf.expiry = 3600;
    cf.delay_lo = cf.delay_hi = 5;
    if (argc < 2) usage();
    int s;
    for (s = 0; s < 6 && strcmp(argv[1], scen_name[s]); s++) { }
    if (s == 6) usage();
    cf.sc = (enum scen)s;
    bool subsc = false;
    int c;
    optind = 2;
    while ((c = getopt_long(argc, argv, "b:P:S:N:t:K:q:Q:s:w:r:d:n:G:V:T:", lo, NULL)) != -1) {
        const char *o = optarg;
        switch (c) {
        case 'b': add_brokers(&cf.any, o); break;
        case O_PUBB: add_brokers(&cf.pubb, o); break;
        case O_SUBB: add_brokers(&cf.subb, o); break;
        case 'P': cf.P = (uint32_t)atol(o); break;
        case 'S': cf.S = (uint32_t)atol(o); break;
        case 'N': cf.N = (uint32_t)atol(o); break;
        case 't': cf.T = (uint32_t)atol(o); break;
        case 'K': cf.K = (uint32_t)atol(o); break;
        case 'q': cf.qos = atoi(o); break;
        case 'Q': cf.sqos = atoi(o); break;
        case 's': cf.size = (uint32_t)atol(o); break;
        case 'w': cf.window = (uint32_t)atol(o); break;
        case 'r': cf.rate = atof(o); break;
        case 'd': cf.dur = atof(o); break;
        case 'n': cf.count = (uint64_t)atoll(o); break;
        case 'G': cf.groups = (uint32_t)atol(o); break;
        case 'V': cf.ver = atoi(o) == 5 ? 5 : 4; break;
        case 'T': cf.threads = atoi(o); break;
        case O_FILTER: {
            static const char *fn[] = { "exact", "plus", "hash", "mid", "mix", "all" };
            int i;
            for (i = 0; i < 6 && strcmp(o, fn[i]); i++) { }
            if (i == 6) usage();
            cf.filter = (enum filt)i;
            break;
        }
        case O_RND: cf.rnd = true; break;
        case O_FPP: cf.fpp = (uint32_t)atol(o); break;
        case O_CREDIT: cf.credit = (uint32_t)atol(o); break;
        case O_WARM: cf.warm = atof(o); break;
        case O_DRAIN: cf.drain = atof(o); break;
        case O_RETF: cf.retain = true; break;
        case O_DEDUP: cf.dedup = true; break;
        case O_QUEUE: cf.queue = true; break;
        case O_DELAY:
            if (sscanf(o, "%u-%u", &cf.delay_lo, &cf.delay_hi) == 1) cf.delay_hi = cf.delay_lo;
            break;
        case O_FILL: cf.fill = true; break;
        case O_CRATE: cf.conn_rate = atof(o); break;
        case O_HOLD: cf.hold = atof(o); break;
        case O_PERS: cf.clean = false; break;
        case O_SUBSC: subsc = true; break;
        case O_CPAR: cf.conn_par = (uint32_t)atol(o); break;
        case O_SRC: cf.src = (uint32_t)atol(o); break;
        case O_BEFORE: cf.before = o; break;
        case O_STREAM: cf.stream = o; break;
        case O_SHARED: cf.shared = true; break;
        case O_BETW: cf.between = o; break;
        case O_KA: cf.keepalive = (uint16_t)atoi(o); break;
        case O_EXP: cf.expiry = (uint32_t)atol(o); break;
        case O_RMAX: cf.recvmax = (uint32_t)atol(o); break;
        case O_USER: cf.user = o; break;
        case O_PASS: cf.pass = o; break;
        case O_PREF: cf.prefix = o; break;
        case O_ID: cf.idp = o; break;
        case O_TLS: cf.tls = true; break;
        case O_CA: cf.cafile = o; break;
        case O_INSEC: cf.insecure = true; break;
        case O_CERT: cf.cert = o; break;
        case O_KEY: cf.key = o; break;
        case O_SNI: cf.sni = o; break;
        case O_GROUP: cf.group = o; break;
        case O_TLS12: cf.tls12 = true; break;
        case O_RESUME: cf.resume = true; break;
        case O_CPU: case O_PID: {
            char *d = strdup(o), *sv = NULL;
            for (char *w = strtok_r(d, ",", &sv); w; w = strtok_r(NULL, ",", &sv)) {
                if (c == O_CPU && cf.ncpu < MAXTHREADS) cf.cpus[cf.ncpu++] = atoi(w);
                if (c == O_PID && cf.npid < MAXPIDS) cf.pids[cf.npid++] = (pid_t)atol(w);
            }
            free(d);
            break;
        }
        case O_SPIN: cf.spin = true; break;
        case O_STAMP: cf.norm_ts = true; break;
        case O_SND: cf.sndbuf = atoi(o); break;
        case O_RCV: cf.rcvbuf = atoi(o); break;
        case O_JSON: cf.json = true; break;
        case O_QUIET: cf.quiet = true; break;
        case O_LABEL: cf.label = o; break;
        default: usage();
        }
    }
    if (optind < argc) usage();
    if (!cf.any.n) add_brokers(&cf.any, "127.0.0.1:1883");
    if (!cf.pubb.n) cf.pubb = cf.any;
    if (!cf.subb.n) cf.subb = cf.any;
    if (cf.threads < 1 || cf.threads > MAXTHREADS) die("-T: 1..%d", MAXTHREADS);
    if ((cf.group || cf.tls12 || cf.resume) && !cf.tls) die("--group, --tls12 and --resume need --tls");
    if (cf.size < HDR_LEN) die("-s: at least %u bytes", HDR_LEN);
    if (cf.qos < 0 || cf.qos > 2 || cf.sqos > 2) die("QoS is 0, 1 or 2");
    if (cf.sc == SC_CONN) {
        if (!cf.N) cf.N = 1000;
        cf.P = cf.S = 0;
        cf.K = subsc ? cf.K : 0;
        cf.T = 1;
        if (cf.N > 20000 && !cf.src) cf.src = cf.N / 20000 + 1;
    } else {
        cf.N = 0;
        if (!cf.P) cf.P = 1;
        if (!cf.S && !(cf.sc == SC_DELAYED && cf.fill)) cf.S = 1;
    }
    if ((cf.shared || cf.before) && cf.sc != SC_PERSIST) die("--shared and --before are for persist");
    if (cf.sc == SC_SHARE) cf.shared = true;
    if (cf.sc == SC_PERSIST) {
        cf.clean = false;
        if (!cf.T) cf.T = cf.S;
        if (!cf.count) cf.count = 100ull * cf.S;
        if (!cf.qos) cf.qos = 1;
    }
    if (cf.sc == SC_RETAIN) {
        if (!cf.count) cf.count = 100000;
        cf.T = (uint32_t)cf.count;
        cf.filter = F_ALL;
        cf.retain = true;
        if (!cf.qos) cf.qos = 1;
    }
    if (cf.sc == SC_DELAYED && !cf.count) cf.count = 10000;
    if (!cf.T) cf.T = cf.P;
    if (cf.sqos < 0) cf.sqos = cf.qos;
    if (!cf.window || cf.window > 65535) die("-w: 1..65535");
    if (!cf.groups || cf.queue) cf.groups = 1;
    if (cf.K > cf.T && cf.sc != SC_CONN) cf.K = cf.T;
    if (!cf.fpp) cf.fpp = 1;
    if (cf.conn_par < 1) cf.conn_par = 1;
}
