#include "cluster/space.h"

#include <sys/statvfs.h>

/* The log needs less than the state: every checkpoint empties it. */
#define LOG_RESERVE_MAX ((uint64_t)16 << 20)

/* The log may always grow by this much between checkpoints. */
#define LOG_STEP_MIN ((uint64_t)256 << 10)

/* A smaller state has no ballast: there is little to drain. */
#define BALLAST_FROM ((uint64_t)8 << 20)
#define BALLAST_MIN  ((uint64_t)64 << 20)

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* a - b, but not below 0. */
static uint64_t beyond(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

void space_measure_disk(struct space_store *s, const char *path)
{
    struct statvfs fs;
    if (statvfs(path, &fs) == 0 && fs.f_blocks > 0) {
        s->disk_size = (uint64_t)fs.f_blocks * fs.f_frsize;
        s->disk_free = (uint64_t)fs.f_bavail * fs.f_frsize;
    }
}

/* The largest size that the store's file can reach. */
static uint64_t file_limit(const struct space_store *s,
                           const struct space_usage *u)
{
    uint64_t map_limit = s->file > u->map_size ? s->file : u->map_size;
    return s->disk_size == 0
               ? map_limit
               : min(map_limit, s->file + s->disk_free + u->ballast);
}

/* It doubles with the state, up to the reserve. It is released in one piece
 * when the disk is nearly full, and returns only when there is ample space. */
static uint64_t ballast_for(const struct space_usage *u, uint64_t reserve)
{
    if (u->state.disk_free < reserve / 2) {
        return u->contested ? u->ballast : 0;
    }
    if (u->state.used < BALLAST_FROM || u->state.disk_free < 2 * reserve) {
        return u->ballast;
    }
    uint64_t size = BALLAST_MIN;
    while (size < u->state.used && size < reserve) {
        size *= 2;
    }
    size = min(size, reserve);
    return size > u->ballast ? size : u->ballast;
}

struct space_verdict space_assess(const struct space_usage *u, bool was_low)
{
    struct space_verdict v = {0};
    v.capacity = u->state.disk_size == 0 ? u->map_size
                                         : min(u->state.disk_size, u->map_size);
    v.reserve = min(v.capacity / 4, SPACE_RESERVE_MAX);
    v.ballast = ballast_for(u, v.reserve);
    v.room = beyond(file_limit(&u->state, u), u->state.used);

    uint64_t log_limit = file_limit(&u->log, u);
    uint64_t log_reserve = min(v.reserve / 2, LOG_RESERVE_MAX);
    uint64_t log_room = beyond(log_limit, u->log.used);
    uint64_t threshold = v.reserve + (was_low ? v.reserve / 8 : 0);
    v.low = v.room < threshold || log_limit < log_reserve;
    v.log_budget = v.low ? 0 : beyond(log_limit, v.reserve) / 4;

    /* Pending entries may all become rows. Only a checkpoint tells. */
    uint64_t slack = beyond(v.room, v.reserve) + v.reserve / 4;
    v.hold = u->pending > LOG_STEP_MIN && u->pending > log_room / 4;
    v.checkpoint = u->pending > min(slack / 2, log_room / 8);
    v.wait = !v.low && v.checkpoint &&
             (v.hold || u->pending > slack || log_room < log_reserve);
    return v;
}
