/* Stored rows: whatever a disk may hold, loading takes it or refuses it. A
 * machine that was loaded can be read. Bodies, retained, delayed and groups
 * that were taken in can be written, loaded again, searched and removed.
 *
 * Input: a byte; if it is even, rows of {table u8, key u8, length u8, value}
 * for those four; else changes to the checkpoint of a whole machine, {row u8,
 * what u8, damage (damage.h)}. Changes of odd length meet a machine at the
 * highest feature level, and others one at level 4. */
#include "base/error.h"
#include "base/hash.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/retained.h"
#include "broker/state/ground/store/removals.h"
#include "broker/state/model/backlog.h"
#include "tests/fuzz/damage.h"
#include "tests/fuzz/scene.h"
#include "tests/support/state_invariants.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct state {
    struct rows *rows;
    struct bodies *bodies;
    struct retained *retained;
    struct delayed *delayed;
    struct groups *groups;
};

static void on_assign(void *ctx, struct group_entry *e, struct group_member *m,
                      bool again)
{
    assert(e->member == m);
}

static enum group_return on_unassign(void *ctx, struct group_entry *e,
                                     struct group_member *m)
{
    return e->handed < 2 ? GROUP_RETURN_SEEN : GROUP_RETURN_NOT;
}

static void on_changed(void *ctx, struct group *g, struct group_member *m,
                       bool joined)
{
    assert(m == NULL || m->group == g);
}

static void state_open(struct state *s)
{
    struct groups_events events = {
        .assign = on_assign, .unassign = on_unassign, .changed = on_changed};
    s->rows = rows_create();
    s->bodies = bodies_create(s->rows);
    s->retained = retained_create(s->rows, s->bodies, NULL);
    s->delayed = delayed_create(s->rows, &(struct delayed_options){0});
    s->groups = groups_create(s->rows, s->bodies, &events);
}

static void state_close(struct state *s)
{
    groups_destroy(s->groups);
    delayed_destroy(s->delayed);
    retained_destroy(s->retained);
    bodies_destroy(s->bodies);
    rows_destroy(s->rows);
}

static int load(struct state *s, enum row_table table, uint64_t key,
                struct bytes value)
{
    switch ((unsigned)table) {
    case ROW_BODY:
        return bodies_load(s->bodies, key, value);
    case ROW_RETAINED:
        return retained_load(s->retained, key, value);
    case ROW_DELAYED:
        return delayed_load(s->delayed, key, value);
    case ROW_DELAYED_GONE:
        return removals_load(delayed_removals(s->delayed), key, value);
    case ROW_GROUP:
        return groups_load_group(s->groups, key, value);
    case ROW_GROUP_MEMBER:
        return groups_load_member(s->groups, key, value);
    case ROW_GROUP_ENTRY:
        return groups_load_entry(s->groups, key, value);
    default:
        return ERR_CORRUPT;
    }
}

static void load_all(struct state *s, struct bytes input)
{
    struct reader r = reader_of(input);
    while (!r.failed && reader_left(&r) > 0) {
        enum row_table table = (enum row_table)(reader_u8(&r) % ROW_TABLES);
        uint64_t key = reader_u8(&r);
        struct bytes value = reader_bytes(&r, reader_u8(&r));
        int rc = r.failed ? 0 : load(s, table, key, value);
        assert(rc == 0 || rc == ERR_CORRUPT);
    }
    groups_sweep(s->groups);
    bodies_sweep(s->bodies);
    delayed_loaded(s->delayed);
    assert(groups_recount_violation(s->groups) == NULL);
}

struct copy {
    struct state from, to;
    enum row_table table;
};

static void copy_row(void *ctx, const struct row *row)
{
    struct copy *c = ctx;
    if (row->table != c->table) {
        return;
    }
    struct buf value = {0};
    rows_encode(c->from.rows, row, &value);
    int rc = load(&c->to, c->table, row->key, buf_bytes(&value));
    assert(rc == 0);
    buf_close(&value);
}

static void copy_all(struct copy *c)
{
    for (c->table = ROW_BODY; c->table < ROW_TABLES; c->table++) {
        bodies_rows(c->from.bodies, copy_row, c);
        retained_rows(c->from.retained, copy_row, c);
        delayed_rows(c->from.delayed, copy_row, c);
        groups_rows(c->from.groups, copy_row, c);
    }
    delayed_loaded(c->to.delayed);
}

static void on_item(void *ctx, const struct retained_item *item)
{
    uint64_t *left = ctx;
    assert(*left > 0);
    (*left)--;
}

/* Everything is found, and nothing is left once all of it was removed. */
static void empty_state(struct state *s)
{
    static const char *filters[] = {"#", "+/#", "$/#", "a/+", "+/+/b"};
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++) {
        struct retained_cursor c = {0};
        uint64_t left = retained_count(s->retained);
        while (!c.done) {
            retained_scan(s->retained, bytes_str(filters[i]), &c, 2, 0, on_item,
                          &left);
        }
        retained_cursor_close(&c);
    }
    (void)retained_expire(s->retained, UINT64_MAX, SIZE_MAX);
    struct delayed_view v;
    while (delayed_first(s->delayed, UINT64_MAX, &v)) {
        delayed_remove(s->delayed, v.id);
    }
    assert(delayed_count(s->delayed) ==
           delayed_holds_count(delayed_holds(s->delayed)));
    for (uint64_t id = 0; id < 256; id++) {
        struct group_member *m = groups_member(s->groups, id);
        if (m != NULL) {
            groups_member_offline(s->groups, m);
            groups_leave(s->groups, m);
        }
    }
    for (uint64_t id = 0; id < 256; id++) {
        struct group_entry *e = groups_entry(s->groups, id);
        if (e != NULL) {
            int rc = groups_done(s->groups, e->group, id);
            assert(rc == 0);
        }
    }
    assert(groups_count(s->groups) == 0);
    assert(bodies_count(s->bodies) == retained_count(s->retained));
}

static void parts(struct bytes input)
{
    struct copy c;
    state_open(&c.from);
    state_open(&c.to);
    load_all(&c.from, input);
    copy_all(&c);
    assert(bodies_count(c.from.bodies) == bodies_count(c.to.bodies));
    empty_state(&c.to);
    state_close(&c.from);
    state_close(&c.to);
}

/* ---- a whole machine */

#define CHANGES_MAX 4u /* with more hardly anything loads */

/* Each is made once, and has rows of every table. */
static const struct tables_view *sound_disk(bool is_upgraded)
{
    static struct tables_view disks[2];
    struct tables_view disk = disks[is_upgraded];
    if (disk.n == 0) {
        struct machine_at at;
        struct machine *m = scene_create(&at);
        if (is_upgraded) {
            scene_upgrade(m, &at);
        }
        scene_checkpoint(&disk, m);
        /* The scene removes nothing that is stored, so it writes no journal. */
        struct table_write page = {.table = ROW_DELAYED_GONE,
                                   .key = 1,
                                   .value = bytes_str("an id...")};
        scene_write(&disk, &page);
        page.table = ROW_RETAINED_GONE;
        scene_write(&disk, &page);
        machine_destroy(m);
        unsigned tables = 0;
        for (size_t i = 0; i < disk.n; i++) {
            tables |= 1u << disk.rows[i].table;
        }
        unsigned later = is_upgraded ? 0 : 1u << ROW_JOB_SET | 1u << ROW_LATEST;
        assert((tables | later) == (1u << ROW_TABLES) - 1);
        disks[is_upgraded] = disk;
    }
    return &disks[is_upgraded];
}

/* A row is damaged, or lost, or has a damaged copy under another key. */
static void change(struct tables_view *disk, struct reader *in)
{
    const struct scene_row *row = &disk->rows[reader_u8(in) % disk->n];
    unsigned what = reader_u8(in);
    struct buf value = {0};
    buf_add(&value, row->value.data, row->value.len);
    damage(&value, in);
    uint64_t other = what % 4 == 2 ? UINT64_C(1) << what / 4 : 0;
    scene_write(disk, &(struct table_write){.table = row->table,
                                            .key = row->key ^ other,
                                            .remove = what % 4 == 3,
                                            .value = buf_bytes(&value)});
    buf_close(&value);
}

static bool accept_item(void *ctx, const struct lane_item *item)
{
    assert(item->receipt.length == item->value.len);
    return true;
}

/* Damaged records are read or refused, too. */
static void read_lanes(struct machine *m, struct tables_view *disk)
{
    struct lane_read *read = lane_read_begin(machine_lanes(m));
    size_t cursor = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(machine_lanes(m), &cursor)) != NULL) {
        lane_read_add(read,
                      &(struct lane_range){.lane = (uint32_t)lane->row.key,
                                           .from = lane->front,
                                           .span = lane_span(lane) % 64,
                                           .max_bytes = LANE_READ_BYTES});
    }
    lane_read_fetch(read, disk);
    for (size_t i = 0; i < read->count; i++) {
        uint32_t covered = 0;
        int rc =
            lane_read_walk(read, &read->ranges[i], accept_item, NULL, &covered);
        assert((rc == 0 || rc == ERR_CORRUPT) &&
               covered <= read->ranges[i].span);
    }
    lane_read_end(read);
}

static void whole(struct bytes input)
{
    const struct tables_view *sound = sound_disk(input.len % 2 != 0);
    struct tables_view disk = {0};
    for (size_t i = 0; i < sound->n; i++) {
        const struct scene_row *row = &sound->rows[i];
        scene_write(&disk,
                    &(struct table_write){.table = row->table,
                                          .key = row->key,
                                          .value = buf_bytes(&row->value)});
    }
    struct reader in = reader_of(input);
    for (size_t i = 0; i < CHANGES_MAX && !in.failed && reader_left(&in) > 0;
         i++) {
        change(&disk, &in);
    }
    struct machine *m = scene_load(&disk);
    if (m != NULL) {
        read_lanes(m, &disk);
    }
    scene_close(&disk); /* nothing may point into it */
    if (m != NULL) {
        scene_inspect(m);
        (void)machine_hash(m);
        machine_destroy(m);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    hash_init();
    if (data[0] % 2 == 0) {
        parts(bytes_of(data + 1, size - 1));
    } else {
        whole(bytes_of(data + 1, size - 1));
    }
    return 0;
}
