#include "cluster/space.h"

#include <sys/statvfs.h>

/* The log needs less than the state: every checkpoint empties it. */
#define LOG_RESERVE_MAX ((uint64_t)16 << 20)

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
static uint64_t file_limit(const struct space_store *s, uint64_t map_size)
{
    uint64_t map_limit = s->file > map_size ? s->file : map_size;
    return s->disk_size == 0 ? map_limit
                             : min(map_limit, s->file + s->disk_free);
}

struct space_verdict space_assess(const struct space_usage *u, bool was_low)
{
    struct space_verdict v = {0};
    v.capacity = u->state.disk_size == 0 ? u->map_size
                                         : min(u->state.disk_size, u->map_size);
    v.reserve = min(v.capacity / 4, SPACE_RESERVE_MAX);
    v.room = beyond(file_limit(&u->state, u->map_size), u->state.used);

    uint64_t log_limit = file_limit(&u->log, u->map_size);
    uint64_t log_reserve = min(v.reserve / 2, LOG_RESERVE_MAX);
    uint64_t log_room = beyond(log_limit, u->log.used);
    uint64_t threshold = v.reserve + (was_low ? v.reserve / 8 : 0);
    v.low = v.room < threshold || log_limit < log_reserve;
    v.log_budget = v.low ? 0 : beyond(log_limit, v.reserve) / 4;

    /* Pending entries may all become rows. Only a checkpoint tells. */
    uint64_t slack = beyond(v.room, v.reserve) + v.reserve / 4;
    v.checkpoint = u->pending > min(slack, log_room) / 2;
    v.wait = !v.low && v.checkpoint &&
             (u->pending > slack || log_room < log_reserve);
    return v;
}
