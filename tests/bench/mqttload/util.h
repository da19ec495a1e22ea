/* Memory, time and counters. */
#ifndef MQTTLOAD_UTIL_H
#define MQTTLOAD_UTIL_H

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NSEC 1000000000ull

void die(const char *fmt, ...);
void *xalloc(size_t n);
void *xgrow(void *p, size_t n);
void sleep_ns(uint64_t ns);

static inline uint64_t now_ns(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * NSEC + (uint64_t)ts.tv_nsec;
}

/* A counter written by one thread and read by others. */
typedef _Atomic uint64_t ctr;
static inline void ctr_add(ctr *c, uint64_t n)
{
    atomic_store_explicit(c, atomic_load_explicit(c, memory_order_relaxed) + n,
                          memory_order_relaxed);
}
static inline uint64_t ctr_get(ctr *c)
{
    return atomic_load_explicit(c, memory_order_relaxed);
}

#endif
