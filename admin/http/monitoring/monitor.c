#include "admin/http/monitoring/monitor.h"

#include "base/mem.h"

#include <assert.h>
#include <stdbool.h>

struct sample {
    uint32_t slot; /* UNIX time divided by the ring's seconds; 0: none */
    uint32_t v[MONITORED_COUNT];
};
_Static_assert(sizeof(struct sample) == 48, "as monitor.h says");

/* The sample of a slot is at slot % count. */
struct ring {
    uint32_t seconds, count;
    uint32_t last; /* slot */
    struct sample *samples;
};

struct monitor {
    struct ring fine, coarse;
};

static struct ring ring_create(uint32_t seconds, uint32_t count)
{
    return (struct ring){.seconds = seconds,
                         .count = count,
                         .samples = mem_zalloc(count, sizeof(struct sample))};
}

struct monitor *monitor_create(void)
{
    struct monitor *m = mem_zalloc(1, sizeof *m);
    m->fine = ring_create(MONITOR_FINE_S, MONITOR_FINE_COUNT);
    m->coarse = ring_create(MONITOR_COARSE_S, MONITOR_COARSE_COUNT);
    return m;
}

void monitor_destroy(struct monitor *m)
{
    if (m != NULL) {
        mem_free(m->fine.samples);
        mem_free(m->coarse.samples);
        mem_free(m);
    }
}

static uint64_t joined(unsigned what, uint64_t a, uint64_t b)
{
    return what < MONITORED_HAPPENED ? a + b : a > b ? a : b;
}

static void ring_add(struct ring *r, uint64_t unix_s, const uint64_t *v)
{
    uint32_t slot = (uint32_t)(unix_s / r->seconds);
    struct sample *s = &r->samples[slot % r->count];
    if (s->slot != slot) {
        *s = (struct sample){.slot = slot};
    }
    for (unsigned i = 0; i < MONITORED_COUNT; i++) {
        uint64_t sum = joined(i, s->v[i], v[i]);
        s->v[i] = sum > UINT32_MAX ? UINT32_MAX : (uint32_t)sum;
    }
    r->last = slot;
}

void monitor_add(struct monitor *m, uint64_t unix_s,
                 const uint64_t v[MONITORED_COUNT])
{
    ring_add(&m->fine, unix_s, v);
    ring_add(&m->coarse, unix_s, v);
}

size_t monitor_read(const struct monitor *m, uint64_t now_s, uint64_t latest_s,
                    struct monitor_point *out, uint64_t *width_s)
{
    bool fine = latest_s <= (uint64_t)MONITOR_FINE_S * MONITOR_FINE_COUNT;
    const struct ring *r = fine ? &m->fine : &m->coarse;
    uint64_t longest = (uint64_t)r->seconds * r->count;
    uint64_t span = latest_s < longest ? latest_s : longest;
    uint64_t most = (uint64_t)r->seconds * MONITOR_POINTS_MAX;
    uint64_t width = r->seconds * ((span + most - 1) / most);
    width = width == 0 ? r->seconds : width;
    *width_s = width;
    size_t n = 0;
    uint64_t end = ((uint64_t)r->last + 1) * r->seconds / width * width;
    uint64_t from = (now_s > span ? now_s - span : 0) / width * width + width;
    for (uint64_t at = from; at < end; at += r->seconds) {
        const struct sample *s = &r->samples[at / r->seconds % r->count];
        if (s->slot != at / r->seconds) {
            continue; /* the node was not there */
        }
        uint64_t unix_s = at / width * width;
        if (n == 0 || out[n - 1].unix_s != unix_s) {
            assert(n < MONITOR_POINTS_MAX);
            out[n++] = (struct monitor_point){.unix_s = unix_s};
        }
        for (unsigned i = 0; i < MONITORED_COUNT; i++) {
            out[n - 1].v[i] = joined(i, out[n - 1].v[i], s->v[i]);
        }
    }
    return n;
}
