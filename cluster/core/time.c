#include "cluster/core/time.h"

#include "base/time/calendar.h"

#include <assert.h>
#include <stdlib.h>

enum {
    SLEW_PPM = 100,
    SLEW_EVERY = 100,
};

void time_init(struct cluster_time *t, uint64_t last)
{
    *t = (struct cluster_time){.last = last};
}

void time_seen(struct cluster_time *t, uint64_t stamp)
{
    if (stamp > t->last) {
        t->last = stamp;
    }
}

void time_heard(struct cluster_time *t, uint64_t term, uint64_t now,
                uint64_t boot, uint64_t round_trip)
{
    /* It was said at some moment of the round trip: the offset is no less than
     * if that was right now, no more than if it was when we asked. What was
     * known better of this leader is kept; else every new one would lose what
     * an answer took, and time would jump forward when all start again. */
    int64_t least = ((int64_t)now - (int64_t)boot) * 1000;
    int64_t most = least + (int64_t)round_trip * 1000;
    if (!t->known || t->term != term || t->offset_us < least) {
        t->offset_us = least;
    } else if (t->offset_us > most) {
        t->offset_us = most;
    }
    t->known = true;
    t->term = term;
}

void time_adopt(struct cluster_time *t, int64_t offset_ms)
{
    t->offset_us = offset_ms * 1000;
    t->known = true;
}

static int compare_offsets(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static void sort_samples(struct time_samples *s)
{
    assert(s->n > 0);
    qsort(s->wall_offset_ms, s->n, sizeof(s->wall_offset_ms[0]),
          compare_offsets);
}

static int64_t reading_ms(const struct time_samples *s, size_t rank)
{
    int64_t reading = s->wall_offset_ms[rank];
    bool own = s->own_ms >= reading && s->own_ms - reading <= TIME_LINK_MS;
    return own ? s->own_ms : reading;
}

static int64_t lower_median_us(struct time_samples *s)
{
    sort_samples(s);
    return reading_ms(s, (s->n - 1) / 2) * 1000;
}

bool time_apart(const struct time_samples *s)
{
    assert(s->n > 0);
    int64_t first = s->wall_offset_ms[0];
    int64_t last = first;
    for (size_t i = 1; i < s->n; i++) {
        int64_t one = s->wall_offset_ms[i];
        first = one < first ? one : first;
        last = one > last ? one : last;
    }
    return last - first > (int64_t)TIME_APART_MS;
}

bool time_seems_behind(struct time_samples *s)
{
    return lower_median_us(s) < s->own_ms * 1000;
}

/* The largest setback that an outage of this length may hide. */
static int64_t correction_within(int64_t outage, struct cluster_calendar c)
{
    int64_t largest = 0;
    for (size_t i = 0; i < sizeof c.setbacks_ms / sizeof *c.setbacks_ms; i++) {
        int64_t setback = c.setbacks_ms[i];
        if (setback > largest && setback <= outage + TIME_APART_MS) {
            largest = setback;
        }
    }
    return largest;
}

void time_restart(struct cluster_time *t, struct time_samples *s, uint64_t boot,
                  struct cluster_calendar calendar)
{
    int64_t last = (int64_t)t->last - (int64_t)boot;
    int64_t outage = lower_median_us(s) / 1000 - last;
    outage -= correction_within(outage, calendar);
    if (outage > CALENDAR_JUMP_MAX_MS && t->last != 0) {
        t->outage_at = t->last;
        outage = 1; /* new stamps are after it */
    } else if (calendar.holds_outage) {
        outage = 0; /* it includes that one, which newer delays have not seen */
    }
    t->offset_us = (last + (outage > 0 ? outage : 0)) * 1000;
    t->known = true;
    t->slewed = boot;
}

int64_t time_distance(const struct cluster_time *t, struct time_samples *s,
                      size_t majority)
{
    assert(majority > 0 && majority <= s->n);
    sort_samples(s);
    int64_t ahead = reading_ms(s, s->n - majority) - time_offset(t);
    int64_t behind = reading_ms(s, majority - 1) - time_offset(t);
    if (ahead > 0) {
        return ahead;
    }
    return behind < 0 ? behind : 0;
}

void time_slew(struct cluster_time *t, struct time_samples *s, uint64_t boot)
{
    if (boot - t->slewed < SLEW_EVERY) {
        return;
    }
    /* A pause is no reason to catch up in one go. */
    uint64_t elapsed = boot - t->slewed;
    if (elapsed > 10u * SLEW_EVERY) {
        elapsed = 10u * SLEW_EVERY;
    }
    t->slewed = boot;
    int64_t most = (int64_t)(elapsed * SLEW_PPM / 1000);
    int64_t off = lower_median_us(s) - t->offset_us;
    if (off > CALENDAR_JUMP_MAX_MS * 1000) {
        return; /* the jump awaits confirmation */
    }
    t->outage_at = 0;
    if (off > most) {
        off = most;
    }
    if (off < -most) {
        off = -most;
    }
    t->offset_us += off;
}

uint64_t time_now(const struct cluster_time *t, uint64_t boot)
{
    int64_t now = (int64_t)boot + time_offset(t);
    return t->known && now > (int64_t)t->last ? (uint64_t)now : t->last;
}

uint64_t time_stamp(struct cluster_time *t, uint64_t boot)
{
    t->last = time_now(t, boot);
    return t->last;
}

int64_t time_offset(const struct cluster_time *t)
{
    int64_t us = t->offset_us;
    return us >= 0 ? us / 1000 : -((-us + 999) / 1000);
}
