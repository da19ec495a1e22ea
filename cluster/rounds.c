/* Holds a turn's log writes and appends back, so that they go out together. On
 * the leader they may wait for more; see log/round_pacer.h. On a follower,
 * entries that are already committed may wait, because no client does. */
#include "base/clock.h"
#include "cluster/internal.h"

#include <time.h>

/* A follower writes committed entries at most this often. It is less than the
 * interval at which a thrifty leader sends them, so those need no timer. */
#define WRITE_SPACING_US ((CORE_LAG_MS - 2) * UINT64_C(1000))

void cluster_round_write(struct cluster *c, const struct core_write *w)
{
    struct cluster_round *r = &c->round;
    size_t bytes = 0;
    for (size_t i = 0; i < w->n; i++) {
        bytes += w->records[i].payload.len;
    }
    if (w->n > 0) {
        r->unwritten.last = w->records[w->n - 1].index;
        r->unwritten.bytes += bytes;
        round_pacer_add(&r->pacer, r->unwritten.last, w->n, bytes);
    }
    r->unwritten.urgent |=
        w->n == 0 || w->vote_set || w->wipe || w->truncate_from != 0;
    log_writer_write(c->writer, w);
}

static void pace_leader(struct cluster *c)
{
    struct cluster_round *r = &c->round;
    uint64_t applied = core_applied(c->core);
    bool was_thrifty = r->pacer.thrifty;
    r->due_us = round_pacer_step(&r->pacer, applied, clock_mono_us());
    r->late_us = round_pacer_late_us(&r->pacer, applied);
    if (r->due_us == 0 || was_thrifty != r->pacer.thrifty) {
        core_replicate(c->core, r->pacer.thrifty);
    }
}

/* Returns the time until which the unwritten entries wait, or 0. */
static uint64_t pace_follower(struct cluster *c)
{
    struct cluster_round *r = &c->round;
    if (!r->paced || r->unwritten.last == 0) {
        return 0;
    }
    uint64_t now_us = clock_mono_us();
    uint64_t due_us = r->written_us + WRITE_SPACING_US;
    if (now_us < due_us && !r->unwritten.urgent &&
        r->unwritten.bytes <= CORE_LAG_BYTES &&
        r->unwritten.last <= core_commit(c->core)) {
        return due_us;
    }
    r->written_us = now_us;
    return 0;
}

void cluster_round_step(struct cluster *c)
{
    struct cluster_round *r = &c->round;
    bool leads = core_role(c->core) == CLUSTER_LEADER;
    if (leads && r->paced && !c->sole) {
        pace_leader(c);
    } else {
        r->pacer = (struct round_pacer){0};
        r->late_us = 0;
        r->due_us = leads ? 0 : pace_follower(c);
        core_replicate(c->core, false);
    }
    if (r->due_us == 0) {
        r->unwritten = (struct cluster_unwritten){0};
        log_writer_flush(c->writer);
    }
}

/* While the leader's write cannot commit anything, a follower's answer or the
 * timer of the thrifty round will wake the loop. */
bool cluster_round_awaits_log(const struct cluster *c)
{
    return c->round.late_us == 0 || core_write_may_commit(c->core);
}

uint64_t cluster_round_wait_ms(const struct cluster *c)
{
    const struct cluster_round *r = &c->round;
    if (r->due_us != 0 && core_role(c->core) == CLUSTER_LEADER) {
        return 1; /* rounding up would lengthen the spacing by too much */
    }
    uint64_t due_us = r->due_us != 0 ? r->due_us : r->late_us;
    if (due_us == 0) {
        return UINT64_MAX;
    }
    uint64_t now_us = clock_mono_us();
    return due_us <= now_us ? 0 : (due_us - now_us + 999) / 1000;
}

/* Sleeping deaf saves a wake-up for each command that arrives meanwhile. */
bool cluster_round_sleep(struct cluster *c)
{
    const struct cluster_round *r = &c->round;
    if (r->due_us == 0 || core_role(c->core) != CLUSTER_LEADER ||
        !round_pacer_idle(&r->pacer, core_applied(c->core)) ||
        core_owes_commit(c->core)) {
        return false;
    }
    uint64_t now_us = clock_mono_us();
    if (now_us < r->due_us) {
        struct timespec pause = {.tv_nsec = (long)(r->due_us - now_us) * 1000};
        (void)nanosleep(&pause, NULL);
    }
    return true;
}
