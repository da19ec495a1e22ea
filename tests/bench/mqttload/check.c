#include "tests/bench/mqttload/check.h"

static uint32_t fhash(uint32_t k) { return (k * 2654435761u) ^ (k >> 15); }

fstate *fmap_get(fmap *m, uint32_t flow)
{
    uint32_t key = flow + 1;
    if (!m->t) {
        m->mask = 7;
        m->t = xalloc(8 * sizeof(fstate));
    }
    uint32_t i = fhash(key) & m->mask;
    while (m->t[i].key) {
        if (m->t[i].key == key) return &m->t[i];
        i = (i + 1) & m->mask;
    }
    if (m->used * 4 >= m->mask * 3) {
        fmap o = *m;
        m->mask = o.mask * 2 + 1;
        m->t = xalloc(((size_t)m->mask + 1) * sizeof(fstate));
        for (uint32_t k = 0; k <= o.mask; k++) {
            if (!o.t[k].key) continue;
            uint32_t j = fhash(o.t[k].key) & m->mask;
            while (m->t[j].key) j = (j + 1) & m->mask;
            m->t[j] = o.t[k];
        }
        free(o.t);
        i = fhash(key) & m->mask;
        while (m->t[i].key) i = (i + 1) & m->mask;
    }
    m->used++;
    m->t[i].key = key;
    return &m->t[i];
}

/* Classify a sequence number on an ordered flow: exact, by keeping the
 * intervals of numbers that were skipped. */
int seq_check(fstate *f, uint32_t seq)
{
    if (seq == f->next) {
        f->next = seq + 1;
        return SEQ_OK;
    }
    if (seq > f->next) {
        if (f->nmiss == f->cmiss) {
            f->cmiss = f->cmiss ? f->cmiss * 2 : 4;
            f->miss = xgrow(f->miss, f->cmiss * sizeof(ival));
        }
        f->miss[f->nmiss++] = (ival){ f->next, seq - 1 };
        f->next = seq + 1;
        return SEQ_OK;
    }
    uint32_t lo = 0, hi = f->nmiss;
    while (lo < hi) {
        uint32_t mid = (lo + hi) / 2;
        if (f->miss[mid].hi < seq) lo = mid + 1; else hi = mid;
    }
    if (lo == f->nmiss || f->miss[lo].lo > seq) return SEQ_DUP;
    ival v = f->miss[lo];
    if (v.lo == v.hi) {
        memmove(&f->miss[lo], &f->miss[lo + 1], (f->nmiss - lo - 1) * sizeof(ival));
        f->nmiss--;
    } else if (v.lo == seq) {
        f->miss[lo].lo++;
    } else if (v.hi == seq) {
        f->miss[lo].hi--;
    } else {
        if (f->nmiss == f->cmiss) {
            f->cmiss *= 2;
            f->miss = xgrow(f->miss, f->cmiss * sizeof(ival));
        }
        memmove(&f->miss[lo + 1], &f->miss[lo], (f->nmiss - lo) * sizeof(ival));
        f->nmiss++;
        f->miss[lo].hi = seq - 1;
        f->miss[lo + 1].lo = seq + 1;
    }
    return SEQ_LATE;
}

bool group_mark(group *g, uint32_t flow, uint32_t seq)  /* true: new */
{
    achunk *cs = atomic_load_explicit(&g->flow[flow], memory_order_acquire);
    if (!cs) {
        achunk *fresh = xalloc(BM_CHUNKS * sizeof(achunk));
        if (atomic_compare_exchange_strong(&g->flow[flow], &cs, fresh)) cs = fresh;
        else free((void *)fresh);
    }
    uint32_t ci = seq / BM_BITS;
    if (ci >= BM_CHUNKS) die("too many messages in one flow");
    aword *w = atomic_load_explicit(&cs[ci], memory_order_acquire);
    if (!w) {
        aword *fresh = xalloc(BM_BITS / 8);
        if (atomic_compare_exchange_strong(&cs[ci], &w, fresh)) w = fresh;
        else free((void *)fresh);
    }
    uint32_t b = seq % BM_BITS;
    uint64_t bit = 1ull << (b & 63);
    return !(atomic_fetch_or_explicit(&w[b >> 6], bit, memory_order_relaxed) & bit);
}
