#include "broker/state/salvage/salvage.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/mqtt/reason.h"
#include "broker/state/machine/checkpoint.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/marks.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/salvage/internal.h"

#include <assert.h>
#include <stdio.h>

/* The replay writes its changes when they take this many bytes. */
#define DIRTY_BYTES_MAX (32u << 20)
/* Not the id of any node, so that no connection gets an effect. */
#define NO_NODE UINT64_MAX

/* ---- the machine's effects */

static void on_subscription(void *ctx, uint64_t node, uint64_t conn,
                            const struct machine_subscription *s)
{
}

static bool on_publish(void *ctx, struct message *msg, uint64_t index)
{
    return false;
}

static void on_route(void *ctx, struct bytes filter, uint64_t nodes,
                     bool durable)
{
}

static void on_group_changed(void *ctx, const struct group *g,
                             const struct group_member *m, bool joined)
{
}

static void on_dropped(void *ctx, int counter, uint64_t n)
{
}

/* Without its acknowledgements, a queue may overflow that did not before. */
static void on_discarded(void *ctx, int counter, struct bytes queue, uint64_t n)
{
    struct salvage *s = ctx;
    if (s->inexact && (counter == COUNTER_DELIVERY_DROPPED_QUEUE_FULL ||
                       counter == COUNTER_DELIVERY_DROPPED_BACKLOG_FULL)) {
        salvage_add_loss(s, SALVAGE_OVERFLOW, queue, n);
    }
}

static const struct machine_events events = {
    .subscription = on_subscription,
    .publish = on_publish,
    .route = on_route,
    .group_changed = on_group_changed,
    .dropped = on_dropped,
    .discarded = on_discarded,
};

/* ---- loading and storing */

static int read_row(void *ctx, uint8_t table, uint64_t key, struct bytes *out)
{
    struct salvage *s = ctx;
    int rc = s->view != NULL ? 0 : tables_view_open(s->tables, &s->view);
    return rc != 0 ? rc : tables_view_get(s->view, table, key, out);
}

static void close_view(struct salvage *s)
{
    tables_view_close(s->view);
    s->view = NULL;
}

static int load_machine(struct salvage *s)
{
    const struct machine_options options = {
        .self = NO_NODE, .events = &events, .ctx = s, .read = read_row};
    machine_destroy(s->machine);
    s->machine = machine_create(&options);
    s->machine->lacks_rows = s->lacks_rows;
    close_view(s);
    int rc = tables_view_open(s->tables, &s->view);
    if (rc == 0 && tables_view_get(s->view, ROW_MACHINE, 1,
                                   &(struct bytes){0}) != ERR_NOTFOUND) {
        rc = machine_load(s->machine, s->view, s->error);
    }
    close_view(s);
    return rc;
}

/* Damage to a write buffer or a pinned tail shows only in an attempt. */
static int load_copy(struct salvage *s)
{
    int rc = s->lacks_rows ? ERR_CORRUPT : load_machine(s);
    if (rc != ERR_CORRUPT || s->report.damaged_rows == 0) {
        return rc;
    }
    s->lacks_rows = true;
    s->inexact = true;
    s->error[0] = '\0';
    rc = salvage_mend(s);
    return rc != 0 ? rc : load_machine(s);
}

/* Without a position, the rows are not a checkpoint yet. */
static int store(struct salvage *s, const struct bytes *position)
{
    struct rows *rows = machine_rows(s->machine);
    bool frozen = rows_freeze(rows);
    assert(frozen);
    while (rows_encode_slice(rows, SIZE_MAX)) {
    }
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(rows, &n);
    close_view(s);
    int rc = tables_upgrade(s->tables, checkpoint_format(s->machine));
    if (rc == 0 && position == NULL) {
        rc = tables_commit_rows(s->tables, writes, n);
    } else if (rc == 0) {
        struct buf meta = {0};
        checkpoint_meta_encode(&meta, *position, checkpoint_format(s->machine));
        rc = tables_commit(s->tables, writes, n, buf_bytes(&meta));
        buf_close(&meta);
    }
    rows_frozen_done(rows);
    return rc;
}

static int explain(struct salvage *s, char *error)
{
    close_view(s);
    if (s->status == ERR_CORRUPT) {
        (void)snprintf(error, SALVAGE_ERROR_SIZE,
                       "cannot salvage: %.200s; restore a backup",
                       s->error[0] != '\0' ? s->error : error_text(s->status));
    } else if (s->status != 0) {
        (void)snprintf(error, SALVAGE_ERROR_SIZE, "cannot salvage: %.200s",
                       s->error[0] != '\0' ? s->error : error_text(s->status));
    }
    return s->status;
}

struct salvage *salvage_create(void)
{
    struct salvage *s = mem_zalloc(1, sizeof *s);
    rand_secret(s->marker, sizeof s->marker);
    return s;
}

void salvage_destroy(struct salvage *s)
{
    assert(s->view == NULL);
    machine_destroy(s->machine);
    lane_repair_close(&s->lanes);
    for (size_t i = 0; i < s->report.loss_count; i++) {
        buf_close(&s->report.losses[i].name);
    }
    mem_free(s->report.losses);
    u64map_close(&s->damaged_buffers);
    mem_free(s->blank_records);
    mem_free(s);
}

void salvage_observe(struct salvage *s, const struct machine_observer *observer)
{
    s->observer = observer;
}

void salvage_note_missing(struct salvage *s, uint8_t table, uint64_t rows)
{
    assert(table < TABLE_MAX && s->machine == NULL);
    s->missing[table] += rows;
    s->report.damaged_rows += rows;
}

int salvage_load(struct salvage *s, struct tables *from, struct tables *to,
                 char *error)
{
    s->tables = to;
    salvage_init_lanes(s);
    s->status = salvage_copy(s, from);
    s->status = s->status != 0 ? s->status : load_copy(s);
    if (s->status != 0) {
        return explain(s, error);
    }
    const struct lanes *lanes = machine_lanes(s->machine);
    if (s->damaged_buffers.count > 0) {
        lane_repair_suspect_buffers(&s->lanes, lanes);
    }
    /* Of all records, apply reads only those of a pinned tail. */
    for (size_t i = 0; i < s->blank_count; i++) {
        const struct lane *lane =
            lanes_get(lanes, (uint32_t)(s->blank_records[i] >> 32));
        s->inexact |= lane != NULL && lane->pinned;
    }
    /* A blank has the wrong topic, so the replay would route it to no queue,
     * and its loss would go unreported. */
    if (s->inexact) {
        salvage_prune_unrouted(s);
    }
    return 0;
}

/* ---- the replay */

struct machine *salvage_machine(struct salvage *s)
{
    return s->machine;
}

void salvage_gap(struct salvage *s)
{
    s->inexact = true;
}

static bool removes_by_position(const struct command *c)
{
    return c->type == COMMAND_ACK || c->type == COMMAND_REFILL ||
           c->type == COMMAND_LETTERS || c->type == COMMAND_SINK ||
           c->type == COMMAND_JOBS ||
           (c->type == COMMAND_PURGE && c->purge.kind == COMMAND_PURGE_LETTERS);
}

/* A job's id may differ in this replay, so its result is published without
 * completing it. */
static struct bytes without_job(struct command *c, struct buf *out)
{
    c->publish.step.job = 0;
    if (!command_step_is_set(&c->publish.step)) {
        c->type = COMMAND_PUBLISH;
    }
    command_encode(out, c);
    return buf_bytes(out);
}

static void apply_command(struct salvage *s, const struct machine_at *at,
                          struct command *c, struct bytes encoded)
{
    if (removes_by_position(c)) {
        s->report.skipped_commands++;
        return;
    }
    struct machine_result result;
    struct buf changed = {0};
    if (c->type == COMMAND_STEP && c->publish.step.job != 0) {
        encoded = without_job(c, &changed);
        s->report.skipped_commands++;
    }
    int applied = machine_apply(s->machine, at, encoded, &result, 1);
    buf_close(&changed);
    assert(applied == 1);
    /* For example, a step whose time-out is lost has nothing to cancel. */
    s->report.refused_messages +=
        command_publishes(c) &&
        (result.ignored || result.reason >= REASON_UNSPECIFIED);
}

/* The machine gets each command as a batch, so it cannot number them. */
static int apply_inexact(struct salvage *s, const struct machine_at *at,
                         struct bytes batch)
{
    const struct machine_observer *o = s->observer;
    struct command_place place = {.index = at->index};
    struct reader r = reader_of(batch);
    struct command c;
    const uint8_t *start = r.p;
    int rc = 0;
    for (; (rc = command_next(&r, &c)) == 1; start = r.p) {
        place.number++;
        if (o != NULL && !o->begin(o->ctx, place, &c, NULL)) {
            continue;
        }
        apply_command(s, at, &c, bytes_of(start, (size_t)(r.p - start)));
        if (o != NULL) {
            o->end(o->ctx);
        }
    }
    return rc;
}

void salvage_apply(struct salvage *s, const struct machine_at *at,
                   struct bytes batch)
{
    if (s->status != 0) {
        return;
    }
    machine_observe(s->machine, s->inexact ? NULL : s->observer);
    int rc = s->inexact ? apply_inexact(s, at, batch)
                        : machine_apply(s->machine, at, batch, NULL, 0);
    close_view(s);
    if (rc < 0) {
        (void)snprintf(s->error, sizeof s->error,
                       "log entry %llu cannot be applied: %s",
                       (unsigned long long)at->index, error_text(rc));
        s->status = rc;
    } else if (rows_dirty_bytes(machine_rows(s->machine)) >= DIRTY_BYTES_MAX) {
        s->status = store(s, NULL);
        while (lanes_step(machine_lanes(s->machine))) {
        }
    }
}

static int finish(struct salvage *s, const struct machine_at *at,
                  struct bytes position)
{
    struct lanes *lanes = machine_lanes(s->machine);
    /* An empty batch sets the machine's time. */
    (void)machine_apply(s->machine, at, (struct bytes){0}, NULL, 0);
    if (!salvage_prune(s)) {
        (void)snprintf(s->error, sizeof s->error,
                       "a damaged message is still in use");
        return ERR_CORRUPT;
    }
    lane_repair_prepare(lanes);
    int rc = store(s, NULL);
    marks_forget_records(s->machine);
    rc = rc != 0 ? rc : lane_repair_run(&s->lanes, lanes);
    streams_repaired(s->machine);
    rc = rc != 0 ? rc : store(s, &position);
    salvage_merge_losses(s);
    s->inexact = false; /* the check below loses nothing */
    s->lacks_rows = false;
    return rc != 0 ? rc : load_machine(s);
}

int salvage_finish(struct salvage *s, const struct machine_at *at,
                   struct bytes position, char *error)
{
    s->status = s->status != 0 ? s->status : finish(s, at, position);
    return explain(s, error);
}

const struct salvage_report *salvage_report(const struct salvage *s)
{
    return &s->report;
}
