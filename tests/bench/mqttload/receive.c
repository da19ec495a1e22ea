/* Decodes incoming packets, and checks and acknowledges deliveries. */
#include "tests/bench/mqttload/connection.h"

void conn_ready(conn *c)
{
    thr *t = c->th;
    if (c->st == ST_READY) return;
    c->st = ST_READY;
    t->opening--;
    hist_add(t->h_conn, now_ns() - c->t0, 1);
    ctr_add(c->role == R_SUB ? &t->ready_sub : c->role == R_PUB ? &t->ready_pub
            : &t->ready_idle, 1);
}

static uint8_t *ack_room(thr *t, size_t n)
{
    if (t->nab + n > t->abcap) {
        t->abcap = (t->nab + n) * 2;
        t->ab = xgrow(t->ab, t->abcap);
    }
    uint8_t *p = t->ab + t->nab;
    t->nab += n;
    return p;
}
static void put_ack(thr *t, uint8_t type, const uint8_t *pid)
{
    uint8_t *p = ack_room(t, 4);
    p[0] = type;
    p[1] = 2;
    p[2] = pid[0];
    p[3] = pid[1];
}

static uint32_t get_var(const uint8_t *p, uint32_t n, uint32_t *v)  /* bytes used, 0 = bad */
{
    uint32_t r = 0;
    for (uint32_t i = 0; i < 4 && i < n; i++) {
        r |= (uint32_t)(p[i] & 127) << (7 * i);
        if (!(p[i] & 128)) { *v = r; return i + 1; }
    }
    return 0;
}

typedef struct { uint64_t recv, uniq, dup, ooo, bad, early, dupflag; } tally;

static inline void on_publish(conn *c, uint8_t h, const uint8_t *p, uint32_t n,
                              uint64_t now, bool rec, tally *y)
{
    thr *t = c->th;
    uint32_t qos = h >> 1 & 3, pos;
    if (n < 2 || (pos = 2 + ((uint32_t)p[0] << 8 | p[1])) + (qos ? 2 : 0) > n) {
        ctr_add(&t->proto, 1);
        return;
    }
    bool again = false;
    if (qos) {
        const uint8_t *pid = p + pos;
        pos += 2;
        if (qos == 1) {
            put_ack(t, 0x40, pid);
        } else {
            uint32_t id = (uint32_t)pid[0] << 8 | pid[1];
            put_ack(t, 0x50, pid);
            if (!c->q2) c->q2 = xalloc(8192);
            again = c->q2[id >> 6] >> (id & 63) & 1;   /* retransmission, not new */
            c->q2[id >> 6] |= 1ull << (id & 63);
        }
    }
    if (h & 8) y->dupflag++;
    if (again) { ctr_add(&t->retrans, 1); return; }
    if (cf.ver == 5) {
        uint32_t pl, u = get_var(p + pos, n - pos, &pl);
        if (!u || pos + u + pl > n) { ctr_add(&t->proto, 1); return; }
        pos += u + pl;
    }
    uint64_t ts;
    uint32_t flow, seq;
    if (n - pos != cf.size) { y->bad++; return; }
    memcpy(&ts, p + pos, 8);
    memcpy(&flow, p + pos + 8, 4);
    memcpy(&seq, p + pos + 12, 4);
    if (flow >= nflows) { y->bad++; return; }
    y->recv++;
    if (c->grp) {
        if (!group_mark(c->grp, flow, seq)) { y->dup++; return; }
        y->uniq++;
        if (cf.shared) {
            fstate *f = fmap_get(&c->map, flow);
            if (seq < f->next) y->ooo++;
            else f->next = seq + 1;
        }
    } else {
        int r = seq_check(fmap_get(&c->map, flow), seq);
        if (r == SEQ_DUP) { y->dup++; return; }
        if (r == SEQ_LATE) y->ooo++;
        y->uniq++;
        c->uniq++;
    }
    c->recv++;
    if (cf.sc == SC_DELAYED) {
        if (now >= ts) hist_add(t->h_late, now - ts, 1);
        else { y->early++; hist_add(t->h_early, ts - now, 1); }
    } else if (rec) {
        hist_add(t->h_lat, now > ts ? now - ts : 0, 1);
    }
}

static void on_packet(conn *c, uint8_t h, const uint8_t *p, uint32_t n, uint64_t now)
{
    thr *t = c->th;
    switch (h >> 4) {
    case 2:                                            /* CONNACK */
        if (n < 2 || p[1] != 0) { conn_close(c, true); return; }
        c->sess_present = p[0] & 1;
        if (c->sess_present) ctr_add(&t->sessp, 1);
        if (cf.ver == 5 && c->role == R_PUB && cf.qos) {
            uint32_t pl, u = get_var(p + 2, n - 2, &pl), i = 2 + u;
            uint32_t end = i + pl;
            while (u && i + 1 < end && end <= n) {     /* receive maximum */
                uint8_t id = p[i++];
                if (id == 0x21) {
                    uint32_t v = (uint32_t)p[i] << 8 | p[i + 1];
                    if (v && v < c->window) {
                        c->window = v;
                        c->fhead = c->ftail = 0;
                    }
                    break;
                }
                if (id == 0x11 || id == 0x27) i += 4;
                else if (id == 0x22 || id == 0x13) i += 2;
                else if (id == 0x12 || id == 0x1f || id == 0x1a || id == 0x1c)
                    i += 2 + ((uint32_t)p[i] << 8 | p[i + 1]);
                else if (id == 0x24 || id == 0x25 || id == 0x28 || id == 0x29 || id == 0x2a)
                    i += 1;
                else break;
            }
        }
        if (c->dosub) send_subscribes(c);
        else conn_ready(c);
        break;
    case 4: case 7: {                                  /* PUBACK, PUBCOMP */
        uint32_t pid = n >= 2 ? (uint32_t)p[0] << 8 | p[1] : 0;
        if (c->role != R_PUB || !pid || pid > c->window ||
            c->sl[pid].st != (h >> 4 == 4 ? 1 : 2) ||
            (h >> 4 == 4) != (cf.qos == 1)) {
            ctr_add(&t->proto, 1);
            break;
        }
        if (n > 2 && h >> 4 == 4) {
            if (p[2] >= 0x80) {
                ctr_add(&t->refused, 1);
                refused_[c->sl[pid].flow]++;
            } else if (p[2] == 0x10) {
                ctr_add(&t->nomatch, 1);
            }
        }
        ack_done(c, pid, now);
        break;
    }
    case 5: {                                          /* PUBREC */
        uint32_t pid = n >= 2 ? (uint32_t)p[0] << 8 | p[1] : 0;
        if (c->role != R_PUB || !pid || pid > c->window || !c->sl[pid].st || cf.qos != 2) {
            ctr_add(&t->proto, 1);
            break;
        }
        if (n > 2 && p[2] >= 0x80) {
            ctr_add(&t->refused, 1);
            refused_[c->sl[pid].flow]++;
            ack_done(c, pid, now);
            break;
        }
        c->sl[pid].st = 2;
        put_ack(t, 0x62, p);
        break;
    }
    case 6:                                            /* PUBREL */
        if (n < 2) { ctr_add(&t->proto, 1); break; }
        if (c->q2) {
            uint32_t id = (uint32_t)p[0] << 8 | p[1];
            c->q2[id >> 6] &= ~(1ull << (id & 63));
        }
        put_ack(t, 0x70, p);
        break;
    case 9: {                                          /* SUBACK */
        uint32_t i = 2, pl, u;
        if (cf.ver == 5 && n > 2 && (u = get_var(p + 2, n - 2, &pl))) i += u + pl;
        for (; i < n; i++) {
            if (p[i] >= 0x80) ctr_add(&t->subrefused, 1);
            if (c->subacks_due) c->subacks_due--;
        }
        if (!c->subacks_due) conn_ready(c);
        break;
    }
    case 13:
        ctr_add(&t->pongs, 1);
        c->ping_out = false;
        break;
    case 14:
        conn_close(c, true);
        break;
    default:
        ctr_add(&t->proto, 1);
    }
}

void conn_read(conn *c)
{
    thr *t = c->th;
    bool more = true;
    while (more && c->fd >= 0) {
        if (c->npend + 65536 > t->rbcap) {
            t->rbcap = c->npend * 2 + 65536;
            t->rb = xgrow(t->rb, t->rbcap);
        }
        size_t have = c->npend;
        if (have) memcpy(t->rb, c->pend, have);
        ssize_t r = io_read(c, t->rb + have, t->rbcap - have);
        if (r < 0) { conn_close(c, true); return; }
        if (r == 0) return;
        more = false;
#ifndef NO_TLS
        if (c->ssl && SSL_pending(c->ssl) > 0) more = true;
#endif
        ctr_add(&t->bytes_rx, (uint64_t)r);
        uint64_t now = now_ns(), acked0 = ctr_get(&t->acked);
        bool rec = atomic_load_explicit(&g_rec, memory_order_relaxed);
        const uint8_t *p = t->rb, *e = p + have + (size_t)r;
        tally y = { 0 };
        t->nab = 0;
        while (e - p >= 2) {
            uint32_t len, u = get_var(p + 1, (uint32_t)(e - p - 1 > 4 ? 4 : e - p - 1), &len);
            if (!u) {
                if (e - p >= 5) { ctr_add(&t->proto, 1); conn_close(c, true); return; }
                break;
            }
            if ((size_t)(e - p) < 1 + u + (size_t)len) break;
            if (*p >> 4 == 3) on_publish(c, *p, p + 1 + u, len, now, rec, &y);
            else on_packet(c, *p, p + 1 + u, len, now);
            if (c->fd < 0) return;
            p += 1 + u + len;
        }
        if (y.recv) {
            ctr_add(&t->recv, y.recv);
            ctr_add(&t->uniq, y.uniq);
            if (y.dup) ctr_add(&t->dup, y.dup);
            if (y.ooo) ctr_add(&t->ooo, y.ooo);
            if (y.early) ctr_add(&t->early, y.early);
            atomic_store_explicit(&t->last_rx, now, memory_order_relaxed);
        }
        if (y.bad) ctr_add(&t->bad, y.bad);
        if (y.dupflag) ctr_add(&t->dupflag, y.dupflag);
        size_t left = (size_t)(e - p);
        if (left > c->cpend) {
            c->cpend = (uint32_t)left + 64;
            c->pend = xgrow(c->pend, c->cpend);
        }
        if (left) memcpy(c->pend, p, left);
        else if (c->pend) { free(c->pend); c->pend = NULL; c->cpend = 0; }
        c->npend = (uint32_t)left;
        if (t->nab && !conn_send(c, t->ab, t->nab)) return;
        if (ctr_get(&t->acked) != acked0) {
            atomic_store_explicit(&t->last_ack, now, memory_order_relaxed);
            pump(c);
        }
    }
}
