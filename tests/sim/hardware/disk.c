/* One disk for the log and the checkpoints. A write transfers its bytes and
 * then syncs. Two writes at a time share the rate equally. A write that does
 * not fit waits for space, as the product's writers do. */
#include "tests/sim/hardware/hardware.h"

#include "base/saturating.h"
#include "broker/state/machine/checkpoint.h"
#include "broker/state/model/backlog.h"
#include "storage/journal.h"

/* A write notices a change of the disk's rate or space after this long. */
#define POLL_US    50000u
#define PAGE_BYTES 4096u
#define MAP_BYTES  (UINT64_C(256) << 30)

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* ---- space */

/* Pages are not full. */
static uint64_t in_pages(uint64_t bytes)
{
    return bytes / 2 * 3;
}

static uint64_t free_bytes(const struct hardware *h)
{
    return saturating_sub(h->spec.disk_size, h->state_blocks + h->log_blocks +
                                                 h->ballast +
                                                 h->spec.disk_foreign);
}

static void renew(struct hardware *h, uint64_t *blocks, uint64_t wanted)
{
    uint64_t missing = saturating_sub(wanted, *blocks);
    uint64_t taken = min(missing, free_bytes(h));
    uint64_t moved = min(missing - taken, h->ballast);
    h->ballast -= moved;
    *blocks += taken + moved;
}

void hardware_disk_set_aside(struct sim_node *n)
{
    struct hardware *h = n->hardware;
    const struct space_verdict *v = &h->process.verdict;
    bool grows = v->ballast > h->ballast;
    h->ballast = min(h->ballast, v->ballast);
    renew(h, &h->log_blocks, h->log_file + v->log_headroom);
    renew(h, &h->state_blocks, h->state_file + v->state_headroom);
    if (grows && v->ballast - h->ballast <= free_bytes(h)) {
        h->ballast = v->ballast;
    }
}

void hardware_disk_measure(struct sim_node *n, struct space_usage *out)
{
    struct hardware *h = n->hardware;
    uint64_t state = in_pages(n->disk.state.len);
    uint64_t log = n->disk.bytes;
    h->state_file = max(h->state_file, state);
    h->log_file = max(h->log_file, log);
    uint64_t journals = h->spec.has_ballast ? 2 * JOURNAL_BYTES : 0;
    h->state_blocks = max(h->state_blocks, h->state_file);
    h->log_blocks = max(h->log_blocks, max(h->log_file, journals));
    const struct space_store disk = {.disk_size = h->spec.disk_size,
                                     .disk_free = free_bytes(h)};
    out->map_size = MAP_BYTES;
    out->ballast = h->ballast;
    out->own = h->state_blocks + h->log_blocks + h->ballast;
    out->contested = h->spec.has_ballast && h->spec.disk_foreign > 0 &&
                     disk.disk_free < space_reserve(disk.disk_size) / 2;
    out->state = disk;
    out->state.file = h->state_file;
    out->state.used = state;
    out->state.allocated = h->state_blocks;
    out->log = disk;
    out->log.file = h->log_file;
    out->log.used = log;
    out->log.allocated = h->log_blocks;
}

static bool fits(struct sim_node *n, const struct hardware_write *w)
{
    struct space_usage usage = {0};
    hardware_disk_measure(n, &usage);
    const struct space_store *store =
        w == &n->hardware->process.log_write ? &usage.log : &usage.state;
    return w->bytes <= store->disk_free + store->allocated - store->used;
}

/* ---- time */

static uint64_t rate_per_write(const struct hardware *h)
{
    const struct hardware_process *p = &h->process;
    bool both = p->log_write.active && p->checkpoint_write.active;
    return h->spec.disk_rate / (both ? 2 : 1);
}

static uint64_t transfer_us(uint64_t bytes, uint64_t rate)
{
    return (bytes * SIM_SECOND + rate - 1) / rate;
}

/* Returns true if the write has become durable. */
static bool work_on(struct hardware_write *w, uint64_t us, uint64_t rate)
{
    if (!w->active || w->no_space || rate == 0) {
        return false;
    }
    uint64_t needed_us = transfer_us(w->bytes_left, rate);
    if (us < needed_us) {
        w->bytes_left -= us * rate / SIM_SECOND;
        return false;
    }
    w->bytes_left = 0;
    w->sync_left_us -= min(w->sync_left_us, us - needed_us);
    w->active = w->sync_left_us > 0;
    return !w->active;
}

static void notify(struct sim_node *n, enum sim_event_kind kind, uint64_t us,
                   uint64_t a)
{
    sim_schedule(n->sim, us,
                 (struct sim_event){
                     .kind = kind, .node = n->id, .life = n->life, .a = a});
}

static void plan_next(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    struct hardware_write *writes[] = {&p->log_write, &p->checkpoint_write};
    uint64_t rate = rate_per_write(n->hardware);
    uint64_t wait_us = UINT64_MAX;
    for (size_t i = 0; i < 2; i++) {
        struct hardware_write *w = writes[i];
        if (!w->active) {
            continue;
        }
        w->no_space = w->no_space && !fits(n, w);
        wait_us = min(wait_us, POLL_US);
        if (!w->no_space && rate > 0) {
            wait_us = min(wait_us,
                          transfer_us(w->bytes_left, rate) + w->sync_left_us);
        }
    }
    uint64_t now = n->sim->now;
    if (wait_us != UINT64_MAX &&
        (p->disk_due <= now || now + wait_us < p->disk_due)) {
        p->disk_due = now + wait_us;
        notify(n, SIM_HARDWARE, wait_us, HARDWARE_DISK);
    }
}

static void catch_up(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    uint64_t us = n->sim->now - p->disk_at;
    uint64_t rate = rate_per_write(n->hardware);
    p->disk_at = n->sim->now;
    if (work_on(&p->log_write, us, rate)) {
        notify(n, SIM_DISK, 0, 0);
    }
    if (work_on(&p->checkpoint_write, us, rate)) {
        notify(n, SIM_CHECKPOINT, 0, 0);
    }
}

void hardware_disk_advance(struct sim_node *n)
{
    catch_up(n);
    plan_next(n);
}

static void start_write(struct sim_node *n, struct hardware_write *w,
                        uint64_t bytes, uint64_t space)
{
    uint64_t sync_us = n->hardware->spec.sync_us;
    catch_up(n);
    *w = (struct hardware_write){.active = true,
                                 .no_space = true, /* until it is checked */
                                 .bytes = space,
                                 .bytes_left = bytes,
                                 .sync_left_us =
                                     sync_us - sim_below(n->sim, sync_us / 2)};
    plan_next(n);
}

void hardware_log_write(struct sim_node *n)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < n->in_flight; i++) {
        for (size_t k = 0; k < n->writes[i].w.n; k++) {
            bytes += n->writes[i].records[k].payload.len;
        }
    }
    start_write(n, &n->hardware->process.log_write, bytes, bytes);
}

/* ---- checkpoints: the schedule of broker/state/machine/checkpoint.c */

static bool checkpoint_is_due(struct sim_node *n, const struct rows *rows,
                              uint64_t log_bytes)
{
    struct hardware_process *p = &n->hardware->process;
    uint64_t now_ms = sim_boot_ms(n);
    if (rows_dirty_count(rows) == 0 || p->dirty_since_ms == 0) {
        p->dirty_since_ms = now_ms;
    }
    return p->checkpoint_asked || log_bytes >= CHECKPOINT_LOG_BYTES ||
           rows_dirty_bytes(rows) >= CHECKPOINT_ROW_BYTES ||
           now_ms - p->dirty_since_ms >= CHECKPOINT_MS;
}

void hardware_checkpoint_step(struct sim_node *n, uint64_t log_bytes, bool hold)
{
    struct hardware_process *p = &n->hardware->process;
    struct machine *m = sim_state_machine(n->checkpoint);
    const struct rows *rows = machine_rows(m);
    bool replaces = n->cutting && p->checkpoint_write.no_space &&
                    rows_refreeze_shrinks(rows);
    if (!replaces &&
        (n->cutting || !checkpoint_is_due(n, rows, log_bytes) || hold)) {
        return;
    }
    uint64_t pages = lanes_dirty_count(machine_lanes(m));
    p->checkpoint_asked = false;
    p->dirty_since_ms = 0;
    buf_clear(&p->checkpoint_position);
    uint64_t bytes = sim_state_freeze(n->checkpoint, &p->checkpoint_position);
    n->cutting = true;
    start_write(n, &p->checkpoint_write, max(bytes, pages * PAGE_BYTES),
                max(in_pages(bytes), pages * PAGE_BYTES));
}

void hardware_checkpoint_done(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    if (!n->cutting || p->checkpoint_write.active) {
        return; /* a snapshot has replaced the state that it was cut from */
    }
    n->cutting = false;
    struct bytes position = buf_bytes(&p->checkpoint_position);
    (void)hardware_memory_account(NULL);
    buf_clear(&n->disk.position);
    buf_add(&n->disk.position, position.p, position.len);
    buf_clear(&n->disk.state);
    sim_state_write(n->checkpoint, &n->disk.state);
    (void)hardware_memory_account(n);
    p->measure_ms = 0;
    sim_state_written(n->checkpoint, position);
}
