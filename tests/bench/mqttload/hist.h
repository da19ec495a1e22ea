/* A log-linear histogram of nanoseconds. */
#ifndef MQTTLOAD_HIST_H
#define MQTTLOAD_HIST_H

#include <stdint.h>

#define HB 6                   /* 64 steps per power of two: error < 1.6 % */
#define HSUB (1u << HB)
#define HN ((56u - HB) * HSUB)

typedef struct {
    uint64_t n, max, min;
    double sum;
    uint64_t c[HN];
} hist;

static inline void hist_add(hist *h, uint64_t v, uint64_t k)
{
    uint32_t i;
    if (v < HSUB) {
        i = (uint32_t)v;
    } else {
        uint32_t sh = 63u - (uint32_t)__builtin_clzll(v) - HB;
        i = (sh + 1) * HSUB + (uint32_t)((v >> sh) - HSUB);
        if (i >= HN) i = HN - 1;
    }
    h->c[i] += k;
    if (!h->n || v < h->min) h->min = v;
    h->n += k;
    h->sum += (double)v * (double)k;
    if (v > h->max) h->max = v;
}

void hist_merge(hist *d, const hist *s);
double hist_q(const hist *h, double q);

#endif
