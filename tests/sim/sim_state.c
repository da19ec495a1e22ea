/* The state environment in memory: rows one after the other, by table and key;
 * when a checkpoint is cut, and when it is durable, is the world's matter.
 * Takes the place of storage/ and of broker/state/machine/checkpoint.c. */
#include "tests/sim/sim_world.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/machine/checkpoint.h"
#include "storage/snapshot.h"
#include "storage/verify.h"
#include "tests/sim/hardware/hardware.h"

#include <assert.h>

struct tables {
    struct buf rows;
    /* By table: where each row is, plus 1; of those that are read by key. */
    struct u64map places[ROW_TABLES];
    bool indexed; /* `places` is built for the first read */
};

struct tables_view {
    struct tables *tables;
};

/* In changes of rows; see checkpoint_step(). */
#define FAILURE_PERIOD 64U

struct checkpoint {
    struct sim_node *node;
    struct machine *machine;
    struct tables *tables;
    struct checkpoint_events events;
    struct machine_options options; /* of a machine to be loaded */
    bool has_failed;                /* its frozen generation awaits a merge */
};

struct stored_row {
    uint8_t table;
    uint64_t key;
    struct bytes value;
};

static bool row_next(struct reader *r, struct stored_row *out)
{
    if (reader_left(r) == 0) {
        return false;
    }
    out->table = reader_u8(r);
    out->key = reader_u64(r);
    out->value = reader_blob(r);
    assert(!r->failed);
    return true;
}

static void row_put(struct buf *out, uint8_t table, uint64_t key,
                    struct bytes value)
{
    buf_add_u8(out, table);
    buf_add_u64(out, key);
    buf_add_blob(out, value);
}

static int row_compare(const struct stored_row *row,
                       const struct table_write *w)
{
    if (row->table != w->table) {
        return row->table < w->table ? -1 : 1;
    }
    return row->key < w->key ? -1 : row->key - w->key > w->further;
}

/* Both are in order; of several writes to a key the last one counts. */
static void merge(struct bytes old, const struct table_write *writes, size_t n,
                  struct buf *out)
{
    struct reader r = reader_of(old);
    struct stored_row row;
    bool more = row_next(&r, &row);
    size_t copied = 0; /* bytes of `old`; `row` starts there */
    for (size_t i = 0; i < n; i++) {
        const struct table_write *w = &writes[i];
        size_t from = copied;
        while (more && row_compare(&row, w) < 0) {
            copied = old.len - reader_left(&r);
            more = row_next(&r, &row);
        }
        if (copied > from) {
            buf_add(out, old.p + from, copied - from);
        }
        while (more && row_compare(&row, w) == 0) {
            copied = old.len - reader_left(&r);
            more = row_next(&r, &row);
        }
        bool last = i + 1 == n || writes[i + 1].table != w->table ||
                    writes[i + 1].key != w->key;
        if (last && !w->remove) {
            row_put(out, w->table, w->key, w->value);
        }
    }
    if (more) {
        buf_add(out, old.p + copied, old.len - copied);
    }
}

void sim_state_put(struct bytes rows, uint8_t table, uint64_t key,
                   struct bytes value, struct buf *out)
{
    const struct table_write write = {
        .table = table, .key = key, .value = value};
    merge(rows, &write, 1, out);
}

/* ---- tables */

static void forget_places(struct tables *t)
{
    for (size_t i = 0; i < ROW_TABLES; i++) {
        u64map_close(&t->places[i]);
    }
}

/* Rows of these tables are read by key only if they must exist. */
static bool is_read_on_demand(uint8_t table)
{
    return table == ROW_DELAYED || table == ROW_BODY;
}

static void index_rows(struct tables *t)
{
    struct sim_node *account = hardware_memory_account(NULL);
    struct reader r = reader_of(buf_bytes(&t->rows));
    struct stored_row row;
    for (uintptr_t at = 1; row_next(&r, &row);
         at = 1 + (uintptr_t)(r.p - t->rows.data)) {
        if (is_read_on_demand(row.table) || row.table >= ROW_RECORD) {
            (void)u64map_put(&t->places[row.table], row.key, (void *)at);
        }
    }
    t->indexed = true;
    (void)hardware_memory_account(account);
}

/* The rows stand for a file, so they are not part of the node's memory. */
static void set_rows(struct tables *t, struct bytes rows)
{
    struct sim_node *account = hardware_memory_account(NULL);
    buf_clear(&t->rows);
    buf_add(&t->rows, rows.p, rows.len);
    forget_places(t);
    t->indexed = false;
    (void)hardware_memory_account(account);
}

static struct bytes found;

void sim_state_found(struct bytes rows)
{
    found = rows;
}

int tables_open(struct tables **out, const struct env_options *opt, char *error)
{
    *out = mem_zalloc(1, sizeof(**out));
    set_rows(*out, found);
    return 0;
}

void tables_close(struct tables *t)
{
    struct sim_node *account = hardware_memory_account(NULL);
    buf_close(&t->rows);
    forget_places(t);
    (void)hardware_memory_account(account);
    mem_free(t);
}

/* The simulated store has no pages; its damage is a reported fault. */
int tables_verify_except(struct tables *t, uint8_t first, uint8_t end)
{
    return 0;
}

int tables_view_open(struct tables *t, struct tables_view **out)
{
    *out = mem_zalloc(1, sizeof(**out));
    (*out)->tables = t;
    return 0;
}

void tables_view_close(struct tables_view *v)
{
    mem_free(v);
}

/* Only whether there is something to load. */
struct bytes tables_view_meta(struct tables_view *v)
{
    return buf_bytes(&v->tables->rows);
}

int tables_view_get(struct tables_view *v, uint8_t table, uint64_t key,
                    struct bytes *out)
{
    struct tables *t = v->tables;
    if (!t->indexed) {
        index_rows(t);
    }
    uintptr_t at = (uintptr_t)u64map_get(&t->places[table], key);
    assert(is_read_on_demand(table) ? at != 0 : table >= ROW_RECORD);
    if (at == 0) {
        return ERR_NOTFOUND;
    }
    struct reader r = reader_of(buf_bytes(&t->rows));
    r.p += at - 1;
    struct stored_row row;
    bool there = row_next(&r, &row);
    assert(there && row.table == table && row.key == key);
    *out = row.value;
    return 0;
}

int tables_view_foreach(struct tables_view *v, uint8_t table,
                        int (*fn)(void *ctx, uint64_t key, struct bytes value),
                        void *ctx)
{
    return tables_view_scan(v, table, 0, fn, ctx);
}

int tables_view_scan(struct tables_view *v, uint8_t table, uint64_t from_key,
                     int (*fn)(void *ctx, uint64_t key, struct bytes value),
                     void *ctx)
{
    struct reader r = reader_of(buf_bytes(&v->tables->rows));
    struct stored_row row;
    int rc = 0;
    while (rc == 0 && row_next(&r, &row)) {
        if (row.table == table && row.key >= from_key) {
            rc = fn(ctx, row.key, row.value);
        }
    }
    return rc;
}

uint64_t tables_view_bytes(const struct tables_view *v, uint8_t table)
{
    return 0;
}

struct lanes_footprint lanes_measure(struct tables_view *view)
{
    return (struct lanes_footprint){0};
}

int snapshot_recover(const char *staging, const char *state)
{
    return 0;
}

/* ---- checkpoints */

int checkpoint_meta(struct bytes meta, struct bytes *position)
{
    *position = (struct bytes){0};
    return 0;
}

struct checkpoint *checkpoint_start(struct event_base *base, struct machine *m,
                                    struct tables *t,
                                    const struct checkpoint_events *events)
{
    struct checkpoint *c = mem_zalloc(1, sizeof(*c));
    *c = (struct checkpoint){.machine = m, .tables = t, .events = *events};
    c->node = sim_current->running;
    c->node->checkpoint = c;
    return c;
}

void checkpoint_stop(struct checkpoint *c)
{
    mem_free(c);
}

static uint64_t freeze(struct checkpoint *c)
{
    struct rows *rows = machine_rows(c->machine);
    if (c->has_failed) {
        rows_refreeze(rows);
    } else {
        bool frozen = rows_freeze(rows);
        assert(frozen);
    }
    c->has_failed = false;
    while (rows_encode_slice(rows, 4096)) {
    }
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(rows, &n);
    uint64_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        bytes += (writes[i].further + UINT64_C(1)) * sizeof writes[i].key +
                 writes[i].value.len;
    }
    return bytes;
}

/* Without simulated hardware, a checkpoint is written at once. So that merges
 * occur too, some are preceded by one that is frozen and never written. */
bool checkpoint_step(struct checkpoint *c, uint64_t now_ms, uint64_t log_bytes,
                     bool hold)
{
    if (c->node->hardware != NULL) {
        hardware_checkpoint_step(c->node, log_bytes, hold);
    } else if (!c->has_failed &&
               rows_changes(machine_rows(c->machine)) % FAILURE_PERIOD == 1) {
        (void)freeze(c);
        c->has_failed = true;
    }
    return false;
}

/* A simulated write that fails takes no space. */
void checkpoint_set_retries(struct checkpoint *c, enum checkpoint_retries how)
{
}

/* The simulated store has no pages. */
void checkpoint_set_repack(struct checkpoint *c, uint64_t pages)
{
}

void checkpoint_ask(struct checkpoint *c)
{
    if (c->node->hardware != NULL) {
        sim_node_checkpoint(c->node);
    }
}

int checkpoint_final(struct checkpoint *c)
{
    return 0;
}

bool checkpoint_full(const struct checkpoint *c)
{
    const struct hardware *h = c->node->hardware;
    return h != NULL && h->process.checkpoint_write.no_space;
}

void checkpoint_retry(struct checkpoint *c)
{
    /* The simulated write has no pause to end. */
}

struct machine *sim_state_machine(const struct checkpoint *c)
{
    return c->machine;
}

uint64_t sim_state_freeze(struct checkpoint *c, struct buf *position)
{
    c->events.position(c->events.ctx, position);
    c->has_failed |= c->node->cutting; /* it replaces that one */
    return freeze(c);
}

void sim_state_write(struct checkpoint *c, struct buf *out)
{
    size_t n = 0;
    const struct table_write *writes =
        rows_frozen_writes(machine_rows(c->machine), &n);
    size_t start = out->len;
    merge(buf_bytes(&c->tables->rows), writes, n, out);
    set_rows(c->tables, bytes_of(out->data + start, out->len - start));
}

void sim_state_written(struct checkpoint *c, struct bytes position)
{
    rows_frozen_done(machine_rows(c->machine));
    c->events.done(c->events.ctx, position);
}

void sim_state_cut(struct checkpoint *c, struct buf *out)
{
    (void)freeze(c);
    sim_state_write(c, out);
    rows_frozen_done(machine_rows(c->machine));
}

void checkpoint_load_staged(struct checkpoint *c, const char *staging,
                            const struct env_options *state_env,
                            const struct machine_options *opt)
{
    c->options = *opt;
}

void sim_state_install(struct checkpoint *c, struct bytes rows)
{
    char error[512] = "";
    tables_close(c->tables);
    c->tables = mem_zalloc(1, sizeof(*c->tables));
    set_rows(c->tables, rows);
    struct tables_view view = {.tables = c->tables};
    c->machine = machine_create(&c->options);
    c->has_failed = false;
    if (machine_load(c->machine, &view, error) != 0) {
        sim_fail("a snapshot cannot be loaded: %s", error);
    }
    c->events.loaded(c->events.ctx, c->machine, c->tables, NULL);
}
