#include "broker/replica/backlog.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/replica/history.h"
#include "broker/replica/internal.h"
#include "broker/replica/prefetch.h"
#include "broker/replica/reader.h"
#include "broker/state/backlog/backlog_plan.h"
#include "broker/state/ground/retained_gone.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/moves.h"

/* Bytes of changed rows that no checkpoint has begun to write. */
#define DIRTY_BEHIND       (32u << 20)
#define DIRTY_BEHIND_SMALL (16u << 20) /* with little memory for backlogs */
/* Bytes of the stored pages that those rows are on. LMDB keeps the memory of
 * its largest transaction, so the limit follows the memory bound of the
 * backlogs. A checkpoint begins before the node counts as busy. */
#define PAGES_BEHIND_MIN      (16u << 20)
#define PAGES_BEHIND_MAX      (80u << 20)
#define PAGES_MEMORY_DIVISOR  3u
#define PAGES_LOAD_CHECKPOINT 40u
/* No deletion frees that memory. So on a small node, the limits of rows and of
 * pages are at most this part of its memory limit. */
#define BUDGET_DIVISOR 8u
/* A checkpoint writes a copy of each of those pages, also to delete a row, and
 * LMDB reuses the original two checkpoints later. One that does not fit can
 * never succeed, so the limit is at most this part of the free space. */
#define PAGES_SPACE_DIVISOR 8u
#define PAGES_SPACE_MIN     (256u << 10)
/* Bytes of lane rows in memory, written or not. */
#define CACHED_BEHIND (128u << 20)
/* Bytes in write buffers beyond their limit. */
#define BUFFERED_BEHIND (8u << 20)
/* Lanes with a page that the next checkpoint must rewrite. At this number the
 * leader's rounds wait for that checkpoint to begin. */
#define DIRTY_LANES_MAX 8192u
/* Bytes that rounds return per millisecond while a node is busy. */
#define PACED_BYTES_PER_MS 2048u
/* A round takes at most this part of the disk budget, or else this size. */
#define ROUND_BUDGET_DIVISOR 8U
#define ROUND_BYTES_MIN      (DISK_BUDGET_TRICKLE / 2)
/* A dead letter can take two pages, while another queue still holds its job. */
#define LETTER_GROWTH 2U

/* The lanes' pages are measured again when they may have changed by this part
 * of queue_disk_max, but not for less than MEASURE_BYTES_MIN. */
#define MEASURE_DIVISOR   16u
#define MEASURE_BYTES_MIN (256u << 10)

#define DISK_CHECK_MS 100u
/* A sweep copies the pages that it changes, and the state's file never shrinks.
 * So each checkpoint of a sweep takes only this part of the free space. */
#define SWEEP_SPACE_DIVISOR 128u
#define SWEEP_PAGES_MIN     16u

void replica_backlog_start(struct replica *r)
{
    r->reader = disk_reader_start(cluster_base(r->cluster), r->tables);
    r->prefetch = prefetch_start(r->cluster, r->tables, r->machine);
    replica_backlog_measure(r);
}

void replica_backlog_stop(struct replica *r)
{
    struct disk_reader *reader = r->reader;
    r->reader = NULL;
    disk_reader_stop(reader);
    prefetch_stop(r->prefetch);
    r->prefetch = NULL;
}

bool replica_can_read_name(struct replica *r, const struct timeout_name *name,
                           uint64_t *ticket)
{
    return r->prefetch != NULL && prefetch_name(r->prefetch, name, ticket);
}

void replica_backlog_measure(struct replica *r)
{
    struct tables_view *view = NULL;
    if (tables_view_open(r->tables, &view) != 0) {
        return; /* the last measurement stays in effect */
    }
    struct lanes_footprint footprint = lanes_measure(view);
    tables_view_close(view);
    cluster_set_page_percent(r->cluster,
                             backlog_scale_of(r->machine, footprint));
}

static void ask_measure(struct replica *r)
{
    uint64_t disk_max = backlog_disk_max(r->machine);
    uint64_t now = lanes_totals(machine_lanes(r->machine))->disk_bytes;
    uint64_t then = r->measured_disk_bytes;
    uint64_t change =
        backlog_page_bytes(r->machine, now > then ? now - then : then - now);
    if (disk_max != 0 && change >= MEASURE_BYTES_MIN &&
        change >= disk_max / MEASURE_DIVISOR) {
        r->measured_disk_bytes = now;
        checkpoint_ask(r->checkpoint);
    }
}

static uint64_t page_space(const struct replica *r)
{
    if (r->disk.capacity == 0) {
        return UINT64_MAX; /* not measured yet */
    }
    uint64_t bytes = r->disk.available / PAGES_SPACE_DIVISOR;
    return bytes > PAGES_SPACE_MIN ? bytes : PAGES_SPACE_MIN;
}

static uint64_t within_budget(uint64_t bytes)
{
    return min_u64(bytes, budget_limit() / BUDGET_DIVISOR);
}

/* In percent of the limit. Two generations are in memory at a time, one of them
 * in three copies. */
static uint64_t row_load(const struct replica *r)
{
    bool is_small = backlog_memory_max(r->machine) < BACKLOG_MEMORY_DEFAULT / 2;
    uint64_t max = within_budget(is_small ? DIRTY_BEHIND_SMALL : DIRTY_BEHIND);
    return rows_dirty_bytes(machine_rows(r->machine)) * 100 / max;
}

/* In percent of the limit. */
static uint64_t page_load(const struct replica *r)
{
    uint64_t max = backlog_memory_max(r->machine) / PAGES_MEMORY_DIVISOR;
    max = max > PAGES_BEHIND_MIN ? max : PAGES_BEHIND_MIN;
    max = max < PAGES_BEHIND_MAX ? max : PAGES_BEHIND_MAX;
    max = min_u64(within_budget(max), page_space(r));
    return rows_dirty_page_bytes(machine_rows(r->machine)) * 100 / max;
}

/* A sweep can run when memory is full, so it must not enlarge the largest
 * transaction. The two sweeps together change about as many pages as would
 * begin a checkpoint. */
static uint64_t sweep_pages_max(const struct cluster_disk *disk)
{
    uint64_t space = disk->available / SWEEP_SPACE_DIVISOR;
    uint64_t memory =
        budget_limit() / BUDGET_DIVISOR * PAGES_LOAD_CHECKPOINT / 100 / 2;
    return SWEEP_PAGES_MIN + min_u64(space, memory) / ROWS_PAGE_BYTES;
}

/* Returns true if the sweep needs a checkpoint. It pauses for a backup or a
 * snapshot, which would pin every page that it replaces. */
static bool pace_sweep(const struct replica *r, struct removals *removals)
{
    const struct cluster_disk *disk = &r->disk;
    bool urgent = disk->available < 2 * disk->reserve + disk->used / 4;
    uint64_t pages = sweep_pages_max(disk);
    removals_set_pace(removals, urgent,
                      cluster_streaming(r->cluster) ? 0 : pages);
    removals_set_space(removals, page_space(r) / 2 / ROWS_PAGE_BYTES);
    return removals_awaits_checkpoint(removals);
}

static bool pace_sweeps(struct replica *r, uint64_t now_ms)
{
    if (now_ms >= r->disk_due_ms) {
        struct cluster_status status;
        cluster_status(r->cluster, &status);
        r->disk = status.disk;
        r->disk_due_ms = now_ms + DISK_CHECK_MS;
    }
    bool waits = pace_sweep(r, delayed_removals(machine_delayed(r->machine)));
    waits |=
        pace_sweep(r, retained_gone(machine_retained(r->machine))->removals);
    return waits;
}

/* Like a sweep, it pauses for a backup or a snapshot. It leaves the last free
 * pages to the checkpoints. */
static void pace_repack(const struct replica *r)
{
    bool runs = r->disk.low && r->disk.available / 4 >= PAGES_SPACE_MIN &&
                cluster_applied(r->cluster) > 0 &&
                !cluster_streaming(r->cluster);
    checkpoint_set_repack(r->checkpoint,
                          runs ? page_space(r) / ROWS_PAGE_BYTES : 0);
}

/* The unwritten rows count a second time, because LMDB reuses the pages that
 * they replace only two checkpoints later. All jobs in memory may yet become
 * dead letters, so their space is set aside. */
static void limit_moves(struct replica *r)
{
    const struct disk_budget budget = cluster_disk_budget(r->cluster);
    uint64_t growth = checkpoint_full(r->checkpoint)
                          ? 0
                          : rows_growth_bytes(machine_rows(r->machine));
    bool awaits_checkpoint =
        growth > max_u64(budget.bytes, DISK_BUDGET_TRICKLE);
    if (awaits_checkpoint) {
        checkpoint_ask(r->checkpoint);
    }
    uint64_t letters = disk_budget_spare(budget, DISK_DEAD_LETTER);
    /* An ample budget may be any amount larger. */
    uint64_t promised = budget.bytes < DISK_BUDGET_AMPLE
                            ? LETTER_GROWTH * backlog_memory_bytes(r->machine)
                            : 0;
    /* Each queue gets one round before its failures are known. */
    uint64_t spare = saturating_sub(letters, promised + growth);
    const struct moves limits = {
        .round_bytes = max_u64(spare / ROUND_BUDGET_DIVISOR, ROUND_BYTES_MIN),
        .head_bytes =
            max_u64(letters / ROUND_BUDGET_DIVISOR, DISK_BUDGET_TRICKLE),
        .failures_wait = letters <= promised,
        .asides_wait = letters <= promised / LETTER_GROWTH,
        .replays_wait = disk_budget_spare(budget, DISK_REPLAY) == 0,
        .deliveries_wait =
            awaits_checkpoint || disk_budget_spare(budget, DISK_DELIVERY) == 0};
    moves_limit(r->machine, limits);
}

void replica_backlog_step(struct replica *r)
{
    uint64_t now_ms = clock_boot_ms();
    if (pace_sweeps(r, now_ms) || replica_backlog_needs_checkpoint(r)) {
        checkpoint_ask(r->checkpoint);
    }
    pace_repack(r);
    limit_moves(r); /* a follower shows the wait reason too */
    ask_measure(r);
    replica_bounds_step(r);
    replica_history_step(r, now_ms);
}

bool replica_backlog_needs_checkpoint(struct replica *r)
{
    return row_load(r) >= REPLICA_LOAD_BUSY ||
           page_load(r) >= PAGES_LOAD_CHECKPOINT;
}

unsigned replica_backlog_load(struct replica *r)
{
    const struct lanes *lanes = machine_lanes(r->machine);
    const struct lanes_totals *totals = lanes_totals(lanes);
    uint64_t cached = totals->memory_bytes > totals->pinned_bytes
                          ? totals->memory_bytes - totals->pinned_bytes
                          : 0;
    const uint64_t loads[] = {row_load(r), page_load(r),
                              lanes_buffer_excess(lanes) * 100 /
                                  BUFFERED_BEHIND,
                              cached * 100 / CACHED_BEHIND};
    uint64_t load = 0;
    for (size_t i = 0; i < sizeof loads / sizeof *loads; i++) {
        load = loads[i] > load ? loads[i] : load;
    }
    return (unsigned)load;
}

/* ---- the leader's rounds */

static void propose(struct replica *r, struct buf *command)
{
    if (command->len > 0) {
        r->refills_in_flight++;
        replica_propose_part(r, REPLICA_PART_DUTY, buf_bytes(command), 1,
                             &r->refills_in_flight, NULL);
    }
    buf_close(command);
}

static void propose_shelve(struct replica *r, uint64_t now_ms)
{
    struct buf command = {0};
    backlog_propose_shelve(r->machine, now_ms, &command);
    propose(r, &command);
}

static void on_fetched(void *ctx, struct lane_read *read)
{
    struct replica *r = ctx;
    r->refills_in_flight--;
    if (r->reader != NULL && r->incarnation != 0 &&
        cluster_is_leader(r->cluster)) {
        struct buf command = {0};
        uint64_t now_ms = replica_now_ms(r);
        struct machine_judge judge;
        /* A denied message always needs the judge. */
        (void)replica_judge(r, &judge, REPLICA_QUESTIONS);
        int rc = backlog_propose(r->machine, read, now_ms, &judge, &command);
        if (rc == ERR_CORRUPT && cluster_report_damage(r->cluster)) {
            buf_clear(&command); /* the next leader reads its own copy */
        } else if (rc != 0) {
            fatal("replica",
                  "cannot read a backlog in %s: %s; " ERROR_DAMAGE_ADVICE,
                  r->state_env.path, error_text(rc));
        }
        r->refill_due_ms = now_ms + command.len / PACED_BYTES_PER_MS;
        propose(r, &command);
        propose_shelve(r, now_ms);
    }
    lane_read_end(read);
}

/* On a full disk the rounds must go on, because they free the space. */
static bool waits_for_checkpoint(struct replica *r)
{
    return lanes_dirty_count(machine_lanes(r->machine)) >= DIRTY_LANES_MAX &&
           !checkpoint_full(r->checkpoint);
}

/* What a round returns passes through the log and the next checkpoint. A fast
 * consumer therefore slows down before all publishers have to wait for that
 * checkpoint. On a full disk it does not, because it frees the space. */
static bool is_paced(struct replica *r, uint64_t now_ms)
{
    return now_ms < r->refill_due_ms && cluster_any_busy(r->cluster) &&
           cluster_refusal(r->cluster) == CLUSTER_ACCEPTS;
}

void replica_backlog_lead(struct replica *r, uint64_t now_ms)
{
    replica_bounds_lead(r, now_ms);
    limit_moves(r);
    if (r->refills_in_flight > 0 || waits_for_checkpoint(r) ||
        is_paced(r, now_ms)) {
        return;
    }
    backlog_set_busy(r->machine, cluster_any_busy(r->cluster));
    struct lane_read *read = backlog_plan(r->machine, now_ms);
    if (read == NULL) {
        propose_shelve(r, now_ms);
        return;
    }
    r->refills_in_flight++;
    disk_reader_submit(r->reader, read, on_fetched, r);
}

/* ---- listing */

struct listing {
    struct replica *replica;
    struct lane_listing what;
};

/* Skips the records that have left the lane while they were read. */
static int walk(const struct listing *l, const struct lane_read *read,
                uint32_t *next)
{
    struct lane_range range = read->ranges[0];
    const struct lane *lane = lanes_get(read->lanes, range.lane);
    uint32_t gone = lane == NULL ? 0 : lane->front - range.from;
    *next = range.from + range.span;
    if (lane == NULL || (gone >= range.span && gone < LANE_COUNT_MAX)) {
        return 0;
    }
    if (gone < range.span) {
        range.from += gone;
        range.span -= gone;
        range.fetched -= gone < range.fetched ? gone : range.fetched;
    }
    uint32_t covered = 0;
    int rc = lane_read_walk(read, &range, l->what.item, l->what.ctx, &covered);
    *next = range.from + covered;
    return rc == 0 || covered > 0 ? 0 : ERR_BUSY;
}

static void on_listed(void *ctx, struct lane_read *read)
{
    struct listing *l = ctx;
    uint32_t next = 0;
    int status = read->status == 0 ? walk(l, read, &next) : ERR_BUSY;
    const struct lane *lane = lanes_get(read->lanes, l->what.lane);
    bool more = status == 0 && lane != NULL && next != lane->back;
    lane_read_end(read);
    l->replica->listings--;
    l->what.done(l->what.ctx, status, more, next);
    mem_free(l);
}

void replica_list_lane(struct replica *r, const struct lane_listing *listing)
{
    if (r->reader == NULL || r->listings == REPLICA_LISTINGS_MAX) {
        listing->done(listing->ctx, ERR_BUSY, false, 0);
        return;
    }
    struct lanes *lanes = machine_lanes(r->machine);
    const struct lane *lane = lanes_get(lanes, listing->lane);
    uint32_t skip = lane == NULL ? 0 : listing->from - lane->front;
    skip = skip < LANE_COUNT_MAX ? skip : 0;
    if (lane == NULL || skip >= lane_span(lane)) {
        listing->done(listing->ctx, 0, false, 0);
        return;
    }
    uint32_t left = lane_span(lane) - skip;
    uint32_t span = listing->span != 0 ? listing->span : REPLICA_LISTING_SPAN;
    const struct lane_range range = {.lane = listing->lane,
                                     .from = lane->front + skip,
                                     .span = left < span ? left : span,
                                     .max_bytes = LANE_READ_BYTES};
    struct lane_read *read = lane_read_begin(lanes);
    lane_read_add(read, &range);
    struct listing *l = mem_alloc(sizeof *l);
    *l = (struct listing){.replica = r, .what = *listing};
    r->listings++;
    disk_reader_submit(r->reader, read, on_listed, l);
}
