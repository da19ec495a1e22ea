#include "cluster/space.h"

#include "base/mem.h"
#include "base/saturating.h"
#include "cluster/disk_budget.h"
#include "storage/env.h"
#include "storage/journal_set.h"

#include <sys/stat.h>
#include <sys/statvfs.h>

/* The log needs less than the state: every checkpoint empties it. */
#define LOG_RESERVE_MAX ((uint64_t)16 << 20)

/* The log may always grow by this much between checkpoints. */
#define LOG_STEP_MIN ((uint64_t)256 << 10)

/* Less data has no ballast: the log's journal suffices to drain it. */
#define BALLAST_FROM ((uint64_t)256 << 10)
#define BALLAST_MIN  ((uint64_t)8 << 20)
/* Up to this size, it is a multiple of the data, which passes through the log
 * again when it is consumed. */
#define BALLAST_AMPLE  ((uint64_t)64 << 20)
#define BALLAST_FACTOR 8u
/* It returns to the file system in so many steps of the reserve. */
#define BALLAST_STEPS 16U

/* A staged snapshot needs as much again; the rest is for the log. */
#define BACKLOG_PERCENT   40u
#define BACKLOG_BOUND_MIN ((uint64_t)1 << 20)

#define GAUGE_NOISE_DIVISOR 32u

void space_measure_disk(struct space_store *s, const char *path)
{
    struct statvfs fs;
    if (statvfs(path, &fs) == 0 && fs.f_blocks > 0) {
        s->disk_size = (uint64_t)fs.f_blocks * fs.f_frsize;
        s->disk_free = (uint64_t)fs.f_bavail * fs.f_frsize;
    }
}

uint64_t space_measure_file(const char *data_dir, const char *store)
{
    static const char *const names[] = {ENV_DATA_FILE, JOURNAL_FILE,
                                        JOURNAL_SECOND_FILE};
    uint64_t bytes = 0;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        char *path = mem_printf("%s/%s/%s", data_dir, store, names[i]);
        struct stat file;
        bytes += stat(path, &file) == 0 ? (uint64_t)file.st_blocks * 512 : 0;
        mem_free(path);
    }
    return bytes;
}

uint64_t space_measure_own(const char *data_dir)
{
    static const char *const stores[] = {"state", "log", "staging"};
    struct stat directory;
    if (stat(data_dir, &directory) != 0) {
        return 0;
    }
    uint64_t bytes = 0;
    for (size_t i = 0; i < sizeof stores / sizeof *stores; i++) {
        char *path = mem_printf("%s/%s/" ENV_DATA_FILE, data_dir, stores[i]);
        struct stat file;
        if (stat(path, &file) == 0 && file.st_dev == directory.st_dev) {
            bytes += (uint64_t)file.st_blocks * 512;
        }
        mem_free(path);
    }
    return bytes;
}

uint64_t space_reserve(uint64_t capacity)
{
    return min_u64(capacity / 4, SPACE_RESERVE_MAX);
}

/* The largest size that the store's file can reach. */
static uint64_t file_limit(const struct space_store *s,
                           const struct space_usage *u, uint64_t ballast)
{
    uint64_t map_limit = s->file > u->map_size ? s->file : u->map_size;
    return s->disk_size == 0
               ? map_limit
               : min_u64(map_limit, max_u64(s->file, s->allocated) +
                                        s->disk_free + ballast);
}

/* The space to set aside. It doubles with the data, up to the reserve. */
static uint64_t emergency_bytes(const struct space_usage *u, uint64_t reserve)
{
    uint64_t data = u->state.used + u->pending;
    uint64_t wanted =
        max_u64(data, min_u64(BALLAST_FACTOR * data, BALLAST_AMPLE));
    uint64_t size = BALLAST_MIN;
    while (size < wanted && size < reserve) {
        size *= 2;
    }
    return data < BALLAST_FROM ? 0 : min_u64(size, reserve);
}

/* The file is released step by step when the disk is nearly full, or too full
 * for a failed checkpoint, unless another program would take that space. A
 * snapshot that is being staged gets all of it. It returns only with ample
 * space. */
static uint64_t ballast_for(const struct space_usage *u, uint64_t reserve)
{
    if (u->receiving && u->state.disk_free < 2 * reserve) {
        return 0;
    }
    uint64_t awaited = u->state_full ? u->growth : 0;
    if (u->state.disk_free < max_u64(reserve / 2, awaited)) {
        uint64_t needed = u->contested ? 0 : u->pending + u->growth;
        return u->contested && !u->log_full
                   ? u->ballast
                   : saturating_sub(u->ballast,
                                    reserve / BALLAST_STEPS + needed);
    }
    uint64_t size = emergency_bytes(u, reserve);
    return u->state.disk_free < reserve + size ? u->ballast
                                               : max_u64(size, u->ballast);
}

static uint64_t missing_headroom(const struct space_store *s, uint64_t wanted)
{
    return saturating_sub(wanted, saturating_sub(s->allocated, s->file));
}

/* Headroom is allocated while there is space, because whatever fills the disk
 * may also be the first to get what the ballast file frees. Without that file,
 * it is the only defence, so a part of it is better than none. */
static void plan_headroom(const struct space_usage *u, struct space_verdict *v)
{
    uint64_t size = emergency_bytes(u, v->reserve);
    uint64_t log = min_u64(size / 4, LOG_RESERVE_MAX);
    uint64_t state =
        max_u64(size / 2, u->contested ? min_u64(u->growth, size) : 0);
    uint64_t kept = v->reserve / 2 + missing_headroom(&u->log, log);
    uint64_t lacking = saturating_sub(kept + missing_headroom(&u->state, state),
                                      u->state.disk_free);
    bool fits = lacking == 0;
    if (u->ballast == 0 && u->state.disk_free >= kept) {
        state -= lacking;
        fits = true;
    }
    if (!u->receiving && (fits || (u->contested && u->ballast > 0))) {
        v->log_headroom = log;
        v->state_headroom = state;
    }
}

/* A failed checkpoint gains nothing from the blocks that the log already has,
 * nor from any others if it has failed at storage_map_size. Returns their size.
 */
static uint64_t log_space_alone(const struct space_usage *u, uint64_t log_limit)
{
    return file_limit(&u->state, u, 0) >= u->map_size
               ? log_limit
               : min_u64(u->log.allocated, u->map_size);
}

/* The log may use those up, except for what trimming it needs. */
static bool log_runs_alone(const struct space_usage *u, uint64_t space)
{
    return u->state_full && u->log.used + JOURNAL_BYTES < space;
}

/* Deliveries free space, so they go on unless a checkpoint is about to tell how
 * much is left. If that has failed, they leave a part of the log to deletions.
 */
static uint64_t budget_of(const struct space_usage *u, uint64_t room,
                          uint64_t log_space)
{
    if (u->state_full) {
        return log_runs_alone(u, log_space / 3 * 2) ? DISK_BUDGET_TRICKLE
                                                    : DISK_BUDGET_NONE;
    }
    return max_u64(saturating_sub(room, u->growth),
                   u->growth <= DISK_BUDGET_TRICKLE ? DISK_BUDGET_TRICKLE
                                                    : DISK_BUDGET_NONE);
}

/* Pinned pages are given up before they make the node refuse messages. A few
 * are tolerated, so that a full node can still be backed up. */
static bool must_unpin(const struct space_usage *u, uint64_t room,
                       uint64_t reserve)
{
    return u->pinned > reserve / 8 && room < reserve / 2 * 3 + u->pending;
}

struct space_verdict space_assess(const struct space_usage *u, bool was_low)
{
    struct space_verdict v = {0};
    v.capacity = u->state.disk_size == 0
                     ? u->map_size
                     : min_u64(u->state.disk_size, u->map_size);
    v.reserve = space_reserve(v.capacity);
    v.ballast = ballast_for(u, v.reserve);
    plan_headroom(u, &v);
    uint64_t unpinned_room =
        saturating_sub(file_limit(&u->state, u, u->ballast), u->state.used);
    v.room = saturating_sub(unpinned_room, u->pinned);
    v.unpin = must_unpin(u, v.room, v.reserve);
    uint64_t reach = u->state.disk_size == 0
                         ? v.capacity
                         : min_u64(v.capacity, u->own + u->state.disk_free);
    v.usable = max_u64(saturating_sub(reach, v.reserve), 1);

    /* Another program may be the first to get what the ballast frees. */
    uint64_t own_ballast = u->contested ? 0 : u->ballast;
    uint64_t own_room =
        saturating_sub(file_limit(&u->state, u, own_ballast), u->state.used);
    uint64_t log_limit = file_limit(&u->log, u, own_ballast);
    uint64_t log_reserve = min_u64(v.reserve / 2, LOG_RESERVE_MAX);
    uint64_t log_room = saturating_sub(log_limit, u->log.used);
    uint64_t reserved = v.reserve + min_u64(u->promised, v.reserve);
    uint64_t threshold = reserved + (was_low ? v.reserve / 8 : 0);
    v.low = own_room < threshold || log_limit < log_reserve;
    uint64_t log_space = log_space_alone(u, log_limit);
    v.budget = budget_of(u, v.room, log_space);
    v.log_budget = v.low ? 0 : saturating_sub(log_limit, v.reserve) / 4;
    v.log_crowded = saturating_sub(u->log.used, u->pending) > log_limit / 2;

    /* Pending entries may all become rows. Only a checkpoint tells. */
    uint64_t slack = saturating_sub(v.room, reserved) + v.reserve / 4;
    v.hold = u->pending > LOG_STEP_MIN && u->pending > log_room / 4 &&
             !log_runs_alone(u, log_space);
    v.stuck = u->state_full && v.room < u->growth;
    v.snapshot_room =
        v.stuck ? min_u64(u->state.disk_free, v.capacity - v.reserve) : 0;
    uint64_t growth = max_u64(u->pending, u->growth);
    v.checkpoint = u->pending > log_room / 8 || growth > slack / 2 ||
                   growth > max_u64(v.room / 4, DISK_BUDGET_TRICKLE);
    v.wait = !v.low && v.checkpoint &&
             (v.hold || growth > slack || log_room < log_reserve);
    return v;
}

uint64_t space_backlog_bound(uint64_t capacity, uint64_t usable)
{
    uint64_t bytes = capacity - space_reserve(capacity);
    bytes = usable == 0 ? bytes : min_u64(bytes, usable);
    return max_u64(bytes / 100 * BACKLOG_PERCENT, BACKLOG_BOUND_MIN);
}

void space_settle(struct space_gauge *g, uint64_t bytes, uint64_t now_ms)
{
    uint64_t noise = g->bytes / GAUGE_NOISE_DIVISOR;
    bool lower = bytes < g->bytes - noise;
    if (lower && g->falls_ms == 0) {
        g->falls_ms = now_ms + SPACE_SETTLE_MS;
    }
    if (lower && now_ms < g->falls_ms) {
        return;
    }
    if (lower || bytes > g->bytes + noise) {
        g->bytes = bytes;
    }
    g->falls_ms = 0;
}
