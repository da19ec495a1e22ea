/* Encodes and sends CONNECT, SUBSCRIBE and PUBLISH. */
#include "tests/bench/mqttload/connection.h"

static uint8_t *put_var(uint8_t *p, uint32_t v)
{
    do {
        uint8_t b = v & 127;
        v >>= 7;
        *p++ = b | (v ? 128 : 0);
    } while (v);
    return p;
}
static uint8_t *put16(uint8_t *p, uint32_t v)
{
    p[0] = (uint8_t)(v >> 8);
    p[1] = (uint8_t)v;
    return p + 2;
}
static uint8_t *put32(uint8_t *p, uint32_t v)
{
    return put16(put16(p, v >> 16), v & 0xffff);
}
static uint8_t *put_str(uint8_t *p, const char *s, size_t n)
{
    p = put16(p, (uint32_t)n);
    memcpy(p, s, n);
    return p + n;
}

void send_connect(conn *c)
{
    uint8_t body[2048], pkt[2100], *p = body;
    char id[160];
    static const char tag[] = { 's', 'p', 'c' };
    int n = snprintf(id, sizeof id, "%s%c%u", cf.idp, tag[c->role], c->idx);
    p = put_str(p, "MQTT", 4);
    *p++ = (uint8_t)cf.ver;
    *p++ = (uint8_t)((c->clean ? 2 : 0) | (cf.user ? 0x80 : 0) | (cf.pass ? 0x40 : 0));
    p = put16(p, cf.keepalive);
    if (cf.ver == 5) {
        uint8_t props[16], *q = props;
        if (!c->clean) { *q++ = 0x11; q = put32(q, cf.expiry); }
        if (cf.recvmax) { *q++ = 0x21; q = put16(q, cf.recvmax); }
        p = put_var(p, (uint32_t)(q - props));
        memcpy(p, props, (size_t)(q - props));
        p += q - props;
    }
    p = put_str(p, id, (size_t)n);
    if (cf.user) p = put_str(p, cf.user, strlen(cf.user));
    if (cf.pass) p = put_str(p, cf.pass, strlen(cf.pass));
    uint8_t *q = pkt;
    *q++ = 0x10;
    q = put_var(q, (uint32_t)(p - body));
    memcpy(q, body, (size_t)(p - body));
    q += p - body;
    c->st = ST_CONNACK;
    conn_send(c, pkt, (size_t)(q - pkt));
}

static size_t make_filter(const conn *c, uint32_t k, char *b, size_t cap)
{
    char pre[128] = "";
    if (cf.shared) {
        if (cf.queue) snprintf(pre, sizeof pre, "$queue/");
        else snprintf(pre, sizeof pre, "$share/%sg%u/", cf.idp, c->idx % cf.groups);
    }
    if (cf.stream) return (size_t)snprintf(b, cap, "%s$stream/%s", pre, cf.stream);
    if (cf.sc == SC_CONN)
        return (size_t)snprintf(b, cap, "%s/c/%u/%u", cf.prefix, c->idx, k);
    if (cf.filter == F_ALL) return (size_t)snprintf(b, cap, "%s%s/#", pre, cf.prefix);
    uint32_t t = (uint32_t)(((uint64_t)c->idx * cf.K + k) % cf.T);
    enum filt f = cf.filter == F_MIX ? (enum filt)(t % 4) : cf.filter;
    const char *s = cf.filter == F_EXACT ? "" : "/v";
    switch (f) {
    case F_PLUS: return (size_t)snprintf(b, cap, "%s%s/%u/+", pre, cf.prefix, t);
    case F_HASH: return (size_t)snprintf(b, cap, "%s%s/%u/#", pre, cf.prefix, t);
    case F_MID: {
        const char *sl = strrchr(cf.prefix, '/');
        int n = sl ? (int)(sl - cf.prefix) + 1 : 0;
        return (size_t)snprintf(b, cap, "%s%.*s+/%u/v", pre, n, cf.prefix, t);
    }
    default: return (size_t)snprintf(b, cap, "%s%s/%u%s", pre, cf.prefix, t, s);
    }
}

void send_subscribes(conn *c)
{
    uint32_t k = 0, nf = cf.filter == F_ALL && cf.sc != SC_CONN ? 1 : cf.K, pid = 0;
    size_t cap = (size_t)cf.fpp * 300 + 64, n = 0;
    uint8_t *body = xalloc(cap), *all = NULL;
    size_t nall = 0;
    c->subacks_due = nf;
    while (k < nf) {
        uint8_t *p = put16(body, ++pid);
        if (cf.ver == 5) *p++ = 0;
        for (uint32_t j = 0; j < cf.fpp && k < nf; j++, k++) {
            char f[280];
            n = make_filter(c, k, f, sizeof f);
            p = put_str(p, f, n);
            *p++ = (uint8_t)cf.sqos;
        }
        all = xgrow(all, nall + (size_t)(p - body) + 8);
        uint8_t *q = all + nall;
        *q++ = 0x82;
        q = put_var(q, (uint32_t)(p - body));
        memcpy(q, body, (size_t)(p - body));
        nall = (size_t)(q - all) + (size_t)(p - body);
    }
    free(body);
    if (c->st < ST_READY) c->st = ST_SUBACK;
    if (nall) conn_send(c, all, nall);
    else conn_ready(c);
    free(all);
}

static inline uint64_t xrnd(thr *t)
{
    uint64_t x = t->rng;
    x ^= x << 13; x ^= x >> 7; x ^= x << 17;
    return t->rng = x;
}

#define KEY_SIZE          16u
#define KEY_PROPERTY_SIZE (1u + 2 + 8 + 2 + KEY_SIZE)
#define KEY_PREFIX_SIZE   (sizeof "$dedup/" + KEY_SIZE) /* with a second slash */

static uint8_t *put_key(uint8_t *p, uint32_t flow, uint32_t seq)
{
    uint64_t key = (uint64_t)flow << 32 | seq;
    for (unsigned i = 0; i < KEY_SIZE; i++, key >>= 4) {
        *p++ = (uint8_t)"0123456789abcdef"[key & 15];
    }
    return p;
}

size_t max_pkt(void)
{
    return 5 + 2 + 64 + (cf.dedup ? KEY_PROPERTY_SIZE : 0) + strlen(cf.prefix) + 32 + 2 + 1 + cf.size;
}

void pump(conn *c)
{
    thr *t = c->th;
    if (c->st != ST_READY || c->olen || t->phase != PH_RUN) return;
    const size_t maxp = max_pkt();
    const bool blast = cf.qos == 0 && cf.rate <= 0 && !cf.credit;
    uint64_t avail = cf.credit ? t->avail : UINT64_MAX;
    for (;;) {
        uint8_t *b = t->sb, *p = b;
        const uint64_t now = now_ns();
        uint64_t cnt = 0;
        while ((size_t)(p - b) + maxp <= t->sbcap) {
            if (c->sent >= c->quota || cnt >= avail) break;
            uint64_t ts = now;
            if (cf.rate > 0) {
                if (c->sent >= c->due) break;
                uint64_t sch = t->start + (uint64_t)((double)(c->li + c->sent * t->npubs)
                                                     * 1e9 / t->rate);
                if (g_rec) hist_add(t->h_lag, now > sch ? now - sch : 0, 1);
                if (!cf.norm_ts && sch < now) ts = sch;
            }
            uint32_t pid = 0;
            if (cf.qos) {
                if (c->infl >= c->window) break;
                pid = c->fq[c->fhead];
                c->fhead = c->fhead + 1 == c->window ? 0 : c->fhead + 1;
                c->infl++;
            }
            uint32_t flow = c->idx;
            if (c->nmyf > 1) {
                uint32_t k = cf.rnd ? (uint32_t)(xrnd(t) % c->nmyf) : c->fcur;
                if (!cf.rnd) c->fcur = c->fcur + 1 == c->nmyf ? 0 : c->fcur + 1;
                flow = c->idx + k * cf.P;
            }
            uint32_t topic = flow % cf.T, seq = seq_[flow]++;
            const char *tp = tblob + toff[topic];
            size_t tl = (size_t)(toff[topic + 1] - toff[topic]), dl = 0;
            char dpre[40];
            uint32_t delay = 0;
            if (cf.sc == SC_DELAYED) {
                delay = cf.delay_lo;
                if (cf.delay_hi > cf.delay_lo)
                    delay += (uint32_t)(xrnd(t) % (cf.delay_hi - cf.delay_lo + 1));
                dl = (size_t)snprintf(dpre, sizeof dpre, "$delayed/%u/", delay);
                ts = now + (uint64_t)delay * NSEC;     /* when it is due */
            }
            size_t prefix = cf.dedup && cf.ver != 5 ? KEY_PREFIX_SIZE : 0;
            size_t property = cf.dedup && cf.ver == 5 ? KEY_PROPERTY_SIZE : 0;
            uint32_t rem = (uint32_t)(2 + prefix + dl + tl + (cf.qos ? 2 : 0) + property +
                                      (cf.ver == 5 ? 1 : 0) + cf.size);
            *p++ = (uint8_t)(0x30 | cf.qos << 1 | (cf.retain ? 1 : 0));
            p = put_var(p, rem);
            p = put16(p, (uint32_t)(prefix + dl + tl));
            if (prefix) {
                p = put_key(mempcpy(p, "$dedup/", 7), flow, seq);
                *p++ = '/';
            }
            if (dl) { memcpy(p, dpre, dl); p += dl; }
            memcpy(p, tp, tl);
            p += tl;
            if (cf.qos) p = put16(p, pid);
            if (cf.ver == 5) *p++ = (uint8_t)property;
            if (property) {
                *p++ = 0x26;
                p = put_key(put16(put_str(p, "dedup-id", 8), KEY_SIZE), flow, seq);
            }
            memcpy(p, &ts, 8);
            memcpy(p + 8, &flow, 4);
            memcpy(p + 12, &seq, 4);
            if (cf.size > HDR_LEN) memcpy(p + HDR_LEN, filler, cf.size - HDR_LEN);
            p += cf.size;
            if (cf.qos) c->sl[pid] = (slot){ now, flow, 1 };
            c->sent++;
            cnt++;
        }
        if (p == b) break;
        bool full = (size_t)(p - b) + maxp > t->sbcap;
        ctr_add(&t->pub, cnt);
        if (cf.credit) { avail -= cnt; t->avail = avail; cnt = 0; }
        if (!conn_send(c, b, (size_t)(p - b))) return;
        if (blast || c->olen || !full) break;
    }
    if (blast) set_armed(c, c->olen || (c->sent < c->quota));
}

void ack_done(conn *c, uint32_t pid, uint64_t now)
{
    thr *t = c->th;
    if (g_rec) hist_add(t->h_ack, now - c->sl[pid].ts, 1);
    c->sl[pid].st = 0;
    c->fq[c->ftail] = (uint16_t)pid;
    c->ftail = c->ftail + 1 == c->window ? 0 : c->ftail + 1;
    c->infl--;
    ctr_add(&t->acked, 1);
}

/* With --credit: share out what the deliveries since the last look made free. */
void credit_tick(thr *t)
{
    uint64_t used = SUM(pub) - (uint64_t)((double)SUM(recv) / g_fan) -
                    atomic_load_explicit(&g_credit_base, memory_order_relaxed);
    t->avail = (int64_t)used >= (int64_t)cf.credit ? 0
             : ((int64_t)used < 0 ? cf.credit : cf.credit - used) / (uint64_t)cf.threads;
    for (uint32_t i = 0; i < t->npubs && t->avail; i++) {
        if (++t->rot >= t->npubs) t->rot = 0;
        pump(t->pubs[t->rot]);
    }
}
