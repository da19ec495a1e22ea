#include "cluster/log/round_pacer.h"

#include <assert.h>

void round_pacer_add(struct round_pacer *p, uint64_t last, size_t entries,
                     size_t bytes)
{
    assert(entries > 0);
    p->last = last;
    p->entries += entries;
    p->bytes += bytes;
}

bool round_pacer_idle(const struct round_pacer *p, uint64_t applied)
{
    return applied >= p->started;
}

static uint64_t capped(uint64_t us)
{
    return us < ROUND_SPACING_MAX_US ? us : ROUND_SPACING_MAX_US;
}

uint64_t round_pacer_late_us(const struct round_pacer *p, uint64_t applied)
{
    if (!p->thrifty || round_pacer_idle(p, applied)) {
        return 0;
    }
    return (p->timed > applied ? p->timed_us : p->started_us) + ROUND_LATE_US;
}

static void check_late(struct round_pacer *p, uint64_t applied, uint64_t now_us)
{
    uint64_t late_us = round_pacer_late_us(p, applied);
    if (late_us != 0 && now_us >= late_us) {
        uint32_t doubled = 2 * p->backoff + 2;
        p->thrifty = false;
        p->backoff = doubled < ROUND_BACKOFF_MAX ? doubled : ROUND_BACKOFF_MAX;
        p->backoff_left = p->backoff;
    }
}

static void choose_thrift(struct round_pacer *p, uint64_t now_us)
{
    p->thrifty = p->backoff_left == 0 && p->round_us < ROUND_FAST_US &&
                 p->bytes < ROUND_BYTES_MAX &&
                 now_us - p->started_us < ROUND_STEADY_US;
    if (p->backoff_left > 0) {
        p->backoff_left--;
    } else if (p->backoff > 0) {
        p->backoff--;
    }
}

uint64_t round_pacer_step(struct round_pacer *p, uint64_t applied,
                          uint64_t now_us)
{
    if (p->timed != 0 && applied >= p->timed) {
        p->round_us = (7 * p->round_us + capped(now_us - p->timed_us)) / 8;
        p->timed = 0;
    }
    check_late(p, applied, now_us);
    if (p->entries == 0) {
        return 0;
    }
    p->overlapped = p->overlapped || !round_pacer_idle(p, applied);
    uint64_t due_us = p->started_us + capped(2 * p->round_us);
    if ((p->busy || p->overlapped) && now_us < due_us &&
        p->round_us < ROUND_SLOW_US &&
        p->bytes + p->started_bytes < ROUND_BYTES_MAX) {
        return due_us;
    }
    if (p->timed == 0) {
        p->timed = p->last;
        p->timed_us = now_us;
    }
    choose_thrift(p, now_us);
    p->busy = p->overlapped || p->entries > 1;
    p->started = p->last;
    p->started_us = now_us;
    p->started_bytes = p->bytes;
    p->overlapped = false;
    p->entries = 0;
    p->bytes = 0;
    return 0;
}
