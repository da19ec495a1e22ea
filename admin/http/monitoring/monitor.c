#include "admin/http/monitoring/monitor.h"

#include "base/mem.h"

#include <assert.h>
#include <stdbool.h>
#include <string.h>

struct sample {
    uint32_t slot; /* UNIX time divided by the ring's seconds; 0: none */
    uint32_t v[];
};

/* The sample of a slot is at slot % count. */
struct ring {
    uint32_t seconds, count;
    uint32_t last; /* slot */
    unsigned values, counters;
    uint32_t *samples;
};

struct monitor {
    struct ring fine, coarse;
    uint64_t cut_slot; /* a coarse sample that is not kept; 0: none */
};

static struct ring ring_create(const struct monitor_shape *shape,
                               uint32_t seconds, uint32_t count)
{
    return (struct ring){
        .seconds = seconds,
        .count = count,
        .values = shape->values,
        .counters = shape->counters,
        .samples = mem_zalloc(count, (1 + shape->values) * sizeof(uint32_t))};
}

static struct sample *ring_at(const struct ring *r, uint64_t slot)
{
    return (struct sample *)&r->samples[slot % r->count * (1 + r->values)];
}

struct monitor *monitor_create_shaped(const struct monitor_shape *shape)
{
    assert(shape->values <= MONITORED_COUNT);
    struct monitor *m = mem_zalloc(1, sizeof *m);
    m->fine = ring_create(shape, MONITOR_FINE_S, shape->fine_count);
    m->coarse = ring_create(shape, shape->coarse_s, shape->coarse_count);
    return m;
}

struct monitor *monitor_create(void)
{
    return monitor_create_shaped(
        &(struct monitor_shape){.values = MONITORED_COUNT,
                                .counters = MONITORED_HAPPENED,
                                .fine_count = MONITOR_FINE_COUNT,
                                .coarse_s = MONITOR_COARSE_S,
                                .coarse_count = MONITOR_COARSE_COUNT});
}

void monitor_destroy(struct monitor *m)
{
    if (m != NULL) {
        mem_free(m->fine.samples);
        mem_free(m->coarse.samples);
        mem_free(m);
    }
}

static uint64_t joined(const struct ring *r, unsigned what, uint64_t a,
                       uint64_t b)
{
    return what < r->counters ? a + b : a > b ? a : b;
}

static void ring_add(struct ring *r, uint64_t unix_s, const uint64_t *v)
{
    uint32_t slot = (uint32_t)(unix_s / r->seconds);
    struct sample *s = ring_at(r, slot);
    if (s->slot != slot) {
        s->slot = slot;
        memset(s->v, 0, r->values * sizeof *s->v);
    }
    for (unsigned i = 0; i < r->values; i++) {
        uint64_t sum = joined(r, i, s->v[i], v[i]);
        s->v[i] = sum > UINT32_MAX ? UINT32_MAX : (uint32_t)sum;
    }
    r->last = slot;
}

void monitor_add(struct monitor *m, uint64_t unix_s,
                 const uint64_t v[MONITORED_COUNT])
{
    ring_add(&m->fine, unix_s, v);
    if (unix_s / m->coarse.seconds != m->cut_slot) {
        ring_add(&m->coarse, unix_s, v);
    }
}

/* The UNIX time at which the newest sample ends. */
static uint64_t sampled_until_s(const struct monitor *m)
{
    return ((uint64_t)m->fine.last + 1) * m->fine.seconds;
}

void monitor_interrupt(struct monitor *m, uint64_t unix_s)
{
    uint64_t unfinished = sampled_until_s(m) / m->coarse.seconds;
    struct sample *s = ring_at(&m->coarse, unfinished);
    if (s->slot == unfinished) {
        s->slot = 0;
    }
    m->cut_slot = (unix_s - 1) / m->coarse.seconds;
}

bool monitor_has_sample(const struct monitor *m, uint64_t unix_s)
{
    uint64_t slot = unix_s / m->fine.seconds;
    return ring_at(&m->fine, slot)->slot == slot;
}

size_t monitor_read(const struct monitor *m, uint64_t now_s, uint64_t latest_s,
                    struct monitor_point *out, uint64_t *width_s)
{
    bool fine = latest_s <= (uint64_t)MONITOR_FINE_S * m->fine.count;
    const struct ring *r = fine ? &m->fine : &m->coarse;
    uint64_t longest = (uint64_t)r->seconds * r->count;
    uint64_t span = latest_s < longest ? latest_s : longest;
    uint64_t most = (uint64_t)r->seconds * MONITOR_POINTS_MAX;
    uint64_t width = r->seconds * ((span + most - 1) / most);
    width = width == 0 ? r->seconds : width;
    *width_s = width;
    size_t n = 0;
    /* Stored samples may be ahead of a clock that was set back. */
    uint64_t end = (now_s / MONITOR_FINE_S + 1) * MONITOR_FINE_S;
    end = (sampled_until_s(m) < end ? sampled_until_s(m) : end) / width * width;
    uint64_t from = (now_s > span ? now_s - span : 0) / width * width + width;
    for (uint64_t at = from; at < end; at += r->seconds) {
        const struct sample *s = ring_at(r, at / r->seconds);
        if (s->slot != at / r->seconds) {
            continue; /* the node was not there */
        }
        uint64_t unix_s = at / width * width;
        if (n == 0 || out[n - 1].unix_s != unix_s) {
            assert(n < MONITOR_POINTS_MAX);
            out[n++] = (struct monitor_point){.unix_s = unix_s};
        }
        out[n - 1].sampled_s += r->seconds;
        for (unsigned i = 0; i < r->values; i++) {
            out[n - 1].v[i] = joined(r, i, out[n - 1].v[i], s->v[i]);
        }
    }
    return n;
}

/* ---- storing */

/* Each sample is the distance to the previous slot, and its values. A distance
 * of 0 ends the ring. */
static void ring_encode(const struct ring *r, struct buf *out)
{
    uint64_t previous = 0;
    uint64_t first = r->last < r->count ? 1 : r->last - r->count + 1;
    for (uint64_t slot = first; slot <= r->last; slot++) {
        const struct sample *s = ring_at(r, slot);
        if (s->slot != slot) {
            continue;
        }
        buf_add_uvarint(out, slot - previous);
        for (unsigned i = 0; i < r->values; i++) {
            buf_add_uvarint(out, s->v[i]);
        }
        previous = slot;
    }
    buf_add_uvarint(out, 0);
}

static bool ring_decode(struct ring *r, struct reader *in)
{
    uint64_t slot = 0;
    uint64_t distance = 0;
    while ((distance = reader_uvarint(in)) != 0) {
        uint64_t v[MONITORED_COUNT] = {0};
        for (unsigned i = 0; i < r->values; i++) {
            v[i] = reader_uvarint(in);
        }
        if (in->failed || distance > UINT32_MAX - slot) {
            return false;
        }
        slot += distance;
        ring_add(r, slot * r->seconds, v);
    }
    return !in->failed;
}

void monitor_encode(const struct monitor *m, struct buf *out)
{
    ring_encode(&m->fine, out);
    ring_encode(&m->coarse, out);
}

bool monitor_decode(struct monitor *m, struct reader *in)
{
    return ring_decode(&m->fine, in) && ring_decode(&m->coarse, in);
}
