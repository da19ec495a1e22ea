#include "tests/bench/mqttload/hist.h"

void hist_merge(hist *d, const hist *s)
{
    if (!s->n) return;
    if (!d->n || s->min < d->min) d->min = s->min;
    if (s->max > d->max) d->max = s->max;
    d->n += s->n;
    d->sum += s->sum;
    for (uint32_t i = 0; i < HN; i++) d->c[i] += s->c[i];
}

double hist_q(const hist *h, double q)
{
    if (!h->n) return 0;
    uint64_t want = (uint64_t)(q * (double)h->n + 0.999999), acc = 0;
    if (want < 1) want = 1;
    for (uint32_t i = 0; i < HN; i++) {
        acc += h->c[i];
        if (acc >= want) {
            uint64_t hi;
            if (i < HSUB) {
                hi = i;
            } else {
                uint32_t sh = i / HSUB - 1;
                hi = (((uint64_t)(i % HSUB) + HSUB + 1) << sh) - 1;
            }
            return (double)(hi > h->max ? h->max : hi);
        }
    }
    return (double)h->max;
}
