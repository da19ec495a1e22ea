#include "base/error.h"
#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/ground/delayed_holds.h"
#include "broker/state/ground/delayed_ids.h"
#include "broker/state/ground/delayed_timeline.h"

#include <criterion/criterion.h>

/* With a store, checkpoints go there and everything that is stored and not near
 * is forgotten; without, all stays in memory. */
struct fixture {
    struct rows *rows;
    struct delayed *delayed;
    struct u64map stored; /* struct buf by id */
    size_t reads;
    bool closed;
};

static int fixture_read(void *ctx, uint8_t table, uint64_t key,
                        struct bytes *out)
{
    struct fixture *f = ctx;
    const struct buf *value = u64map_get(&f->stored, key);
    if (f->closed) {
        return ERR_CLOSED;
    }
    cr_assert(table == ROW_DELAYED && value != NULL);
    *out = buf_bytes(value);
    f->reads++;
    return 0;
}

static struct fixture *fixture_open(bool store)
{
    hash_init();
    struct fixture *f = mem_zalloc(1, sizeof *f);
    const struct delayed_options opt = {.read = store ? fixture_read : NULL,
                                        .ctx = f};
    f->rows = rows_create();
    f->delayed = delayed_create(f->rows, &opt);
    return f;
}

static void stored_free(struct buf *value)
{
    if (value != NULL) {
        buf_close(value);
        mem_free(value);
    }
}

static void fixture_close(struct fixture *f)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct buf *value = NULL;
    while ((value = u64map_next(&f->stored, &cursor, &id)) != NULL) {
        stored_free(value);
    }
    u64map_close(&f->stored);
    delayed_destroy(f->delayed);
    rows_destroy(f->rows);
    mem_free(f);
}

static void begin_checkpoint(struct fixture *f)
{
    cr_assert(rows_freeze(f->rows));
}

static void end_checkpoint(struct fixture *f)
{
    while (rows_encode_slice(f->rows, 1000)) {
    }
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(f->rows, &n);
    for (size_t i = 0; i < n; i++) {
        stored_free(u64map_remove(&f->stored, writes[i].key));
        if (!writes[i].remove) {
            struct buf *value = mem_zalloc(1, sizeof *value);
            buf_add(value, writes[i].value.p, writes[i].value.len);
            (void)u64map_put(&f->stored, writes[i].key, value);
        }
    }
    rows_frozen_done(f->rows);
}

/* Everything that may be forgotten is. */
static void forget(struct fixture *f)
{
    begin_checkpoint(f);
    end_checkpoint(f);
    while (delayed_step(f->delayed, 0, 0)) {
    }
}

static void add_named(struct fixture *f, uint64_t id, uint64_t due_ms,
                      const char *username, const char *name)
{
    const struct delayed_view v = {
        .id = id,
        .due_ms = due_ms,
        .expiry_s = 60,
        .every_s = 7,
        .left = 3,
        .until_ms = 1u << 30,
        .name = bytes_str(name),
        .client_id = bytes_str("client"),
        .username = bytes_str(username),
        .listener = bytes_str("ssl:8883"),
        .message = {.topic = bytes_str("orders/close"),
                    .payload = bytes_of(&id, sizeof id),
                    .published_ms = 123,
                    .qos = 1},
    };
    delayed_add(f->delayed, &v);
}

static void add(struct fixture *f, uint64_t id, uint64_t due_ms)
{
    add_named(f, id, due_ms, "user", "");
}

static uint64_t pop(struct fixture *f, uint64_t until_ms)
{
    struct delayed_view v;
    if (!delayed_first(f->delayed, until_ms, &v)) {
        return 0;
    }
    cr_assert_eq(memcmp(v.message.payload.p, &v.id, sizeof v.id), 0);
    uint64_t id = v.id;
    delayed_remove(f->delayed, id);
    return id;
}

static void fire_in_order(bool store)
{
    struct fixture *f = fixture_open(store);
    add(f, 1, 5000);
    add(f, 2, 70000);
    add(f, 3, 5000);
    add(f, 4, 10);
    forget(f);
    cr_assert_eq(delayed_next(f->delayed), 10);
    cr_assert_eq(pop(f, 9), 0);
    cr_assert_eq(pop(f, 4000), 4);
    cr_assert_eq(pop(f, 4000), 0);
    add(f, 5, 5000);
    add(f, 6, 1); /* past: at once */
    cr_assert_eq(pop(f, 5000), 6);
    cr_assert_eq(pop(f, 5000), 1);
    cr_assert_eq(pop(f, 5000), 3);
    cr_assert_eq(pop(f, 5000), 5);
    cr_assert_eq(pop(f, 5000), 0);
    cr_assert_eq(delayed_next(f->delayed), 70000);
    cr_assert_eq(delayed_count(f->delayed), 1);
    fixture_close(f);
}

Test(delayed, messages_fire_in_order_of_due_time_and_then_of_publishing)
{
    fire_in_order(false);
    fire_in_order(true);
}

Test(delayed, a_message_that_is_forgotten_is_read_back_whole)
{
    struct fixture *f = fixture_open(true);
    struct delayed_view v;
    add_named(f, 1, 5000, "user", "name");
    forget(f);
    cr_assert_eq(f->reads, 0);
    cr_assert(delayed_get(f->delayed, 1, &v));
    cr_assert_eq(f->reads, 1);
    cr_assert(bytes_equal_str(v.client_id, "client"));
    cr_assert(bytes_equal_str(v.username, "user"));
    cr_assert(bytes_equal_str(v.name, "name"));
    cr_assert(bytes_equal_str(v.listener, "ssl:8883"));
    cr_assert(bytes_equal_str(v.message.topic, "orders/close"));
    cr_assert(v.message.published_ms == 123 && v.message.qos == 1);
    cr_assert(v.due_ms == 5000 && v.expiry_s == 60 && v.every_s == 7);
    cr_assert(v.left == 3 && v.until_ms == 1u << 30);
    cr_assert(!delayed_get(f->delayed, 2, &v));
    fixture_close(f);
}

Test(delayed, one_that_changes_during_a_checkpoint_is_kept_for_the_next)
{
    struct fixture *f = fixture_open(true);
    struct delayed_view v;
    add(f, 1, 50000);
    add(f, 2, 60000);
    begin_checkpoint(f);
    delayed_move(f->delayed, 1, 70000);
    (void)delayed_step(f->delayed, 0, 0);
    end_checkpoint(f);
    (void)delayed_step(f->delayed, 0, 0);
    cr_assert(delayed_get(f->delayed, 1, &v) && v.due_ms == 70000);
    cr_assert_eq(f->reads, 0);
    cr_assert(delayed_get(f->delayed, 2, &v) && v.due_ms == 60000);
    cr_assert_eq(f->reads, 1);
    forget(f);
    cr_assert(delayed_get(f->delayed, 1, &v) && v.due_ms == 70000);
    cr_assert_eq(f->reads, 2);
    fixture_close(f);
}

Test(delayed, what_comes_near_is_read_ahead)
{
    struct fixture *f = fixture_open(true);
    for (uint64_t id = 1; id <= 1000; id++) {
        add(f, id, 50000 + id / 10);
    }
    forget(f);
    while (delayed_step(f->delayed, 40000, 10050)) {
    }
    cr_assert_eq(f->reads, 509);
    for (uint64_t id = 1; id <= 509; id++) {
        cr_assert_eq(pop(f, 60000), id);
    }
    cr_assert_eq(f->reads, 509);
    fixture_close(f);
}

Test(delayed, nothing_is_read_while_the_store_is_closed)
{
    struct fixture *f = fixture_open(true);
    struct delayed_view v;
    add(f, 1, 5000);
    forget(f);
    f->closed = true;
    cr_assert(!delayed_get(f->delayed, 1, &v));
    cr_assert_eq(delayed_count(f->delayed), 1);
    fixture_close(f);
}

static void leave_nothing(bool store)
{
    struct fixture *f = fixture_open(store);
    struct delayed_view v;
    add_named(f, 1, 5000, "user", "name");
    if (store) {
        forget(f);
    }
    delayed_remove(f->delayed, 1);
    cr_assert(!delayed_get(f->delayed, 1, &v));
    cr_assert(
        !delayed_find(f->delayed, bytes_str("user"), bytes_str("name"), &v));
    cr_assert_eq(delayed_next(f->delayed), UINT64_MAX);
    cr_assert_eq(pop(f, 100000), 0);
    cr_assert_eq(delayed_bytes(f->delayed), 0);
    cr_assert_eq(rows_dirty_count(f->rows), store ? 1 : 0, "a tombstone");
    forget(f);
    cr_assert_eq(f->stored.count, 0);
    fixture_close(f);
}

Test(delayed, a_cancelled_message_leaves_nothing)
{
    leave_nothing(false);
    leave_nothing(true);
}

Test(delayed, a_moved_message_fires_at_its_new_time)
{
    for (int store = 0; store < 2; store++) {
        struct fixture *f = fixture_open(store);
        add(f, 1, 5000);
        add(f, 2, 6000);
        forget(f);
        delayed_move(f->delayed, 1, 7000);
        cr_assert_eq(pop(f, 6999), 2);
        cr_assert_eq(pop(f, 6999), 0);
        forget(f);
        delayed_move(f->delayed, 1, 8000);
        cr_assert_eq(pop(f, 7999), 0);
        delayed_move(f->delayed, 1, 10);
        cr_assert_eq(pop(f, 7999), 1);
        fixture_close(f);
    }
}

Test(delayed, one_that_repeats_has_one_time_less)
{
    for (int store = 0; store < 2; store++) {
        struct fixture *f = fixture_open(store);
        struct delayed_view v;
        add(f, 1, 5000);
        forget(f);
        cr_assert(delayed_first(f->delayed, 5000, &v));
        delayed_repeat(f->delayed, 1, 12000);
        forget(f);
        cr_assert(!delayed_first(f->delayed, 11999, &v));
        cr_assert(delayed_first(f->delayed, 12000, &v));
        cr_assert(v.id == 1 && v.left == 2 && v.due_ms == 12000);
        fixture_close(f);
    }
}

Test(delayed, names_are_those_of_their_user)
{
    for (int store = 0; store < 2; store++) {
        struct fixture *f = fixture_open(store);
        struct delayed_view v;
        add_named(f, 1, 5000, "ann", "alarm");
        add_named(f, 2, 5000, "bob", "alarm");
        add_named(f, 3, 5000, "", "alarm");
        forget(f);
        const struct bytes name = bytes_str("alarm");
        cr_assert(delayed_find(f->delayed, bytes_str("ann"), name, &v));
        cr_assert_eq(v.id, 1);
        cr_assert(delayed_find(f->delayed, bytes_str("bob"), name, &v));
        cr_assert_eq(v.id, 2);
        cr_assert(delayed_find(f->delayed, bytes_str(""), name, &v));
        cr_assert_eq(v.id, 3);
        cr_assert(!delayed_find(f->delayed, bytes_str("eve"), name, &v));
        fixture_close(f);
    }
}

struct listed {
    uint64_t ids[300];
    size_t n;
    size_t max;
};

static bool on_listed(void *ctx, const struct delayed_view *v)
{
    struct listed *l = ctx;
    l->ids[l->n++] = v->id;
    return l->n < l->max;
}

Test(delayed, the_list_goes_on_behind_an_id_that_is_gone)
{
    for (int store = 0; store < 2; store++) {
        struct fixture *f = fixture_open(store);
        for (uint64_t id = 1; id <= 200; id++) {
            add(f, id, 1000 - id);
        }
        forget(f);
        struct listed l = {.max = 100};
        delayed_list(f->delayed, 0, on_listed, &l);
        cr_assert_eq(l.n, 100);
        cr_assert_eq(l.ids[99], 100);
        delayed_remove(f->delayed, 100);
        delayed_remove(f->delayed, 101);
        l = (struct listed){.max = 200};
        delayed_list(f->delayed, 100, on_listed, &l);
        cr_assert_eq(l.n, 99);
        cr_assert_eq(l.ids[0], 102);
        cr_assert_eq(l.ids[98], 200);
        fixture_close(f);
    }
}

Test(delayed, the_timeline_is_in_order_of_due_time_and_goes_on)
{
    for (int store = 0; store < 2; store++) {
        struct fixture *f = fixture_open(store);
        for (uint64_t id = 1; id <= 100; id++) {
            add(f, id, 1000 - id / 2);
        }
        forget(f);
        const uint64_t ids[] = {100, 98, 99, 96, 97, 94, 95};
        struct pair at = {0};
        for (size_t i = 0; i < sizeof ids / sizeof *ids; i++) {
            at = delayed_timeline_next(f->delayed, at);
            cr_assert(at.low == ids[i] && at.high == 1000 - ids[i] / 2);
        }
        at = delayed_timeline_next(f->delayed, (struct pair){952, UINT64_MAX});
        cr_assert_eq(at.low, 94);
        fixture_close(f);
    }
}

Test(delayed, the_density_needs_no_message)
{
    struct fixture *f = fixture_open(true);
    cr_assert_eq(delayed_last(f->delayed), 0);
    for (uint64_t id = 1; id <= 1000; id++) {
        add(f, id, 100000 + id);
    }
    forget(f);
    size_t reads = f->reads;
    uint64_t counts[4];
    delayed_density(f->delayed, 100000, 300, counts, 4);
    const uint64_t wanted[] = {299, 300, 300, 101};
    cr_assert_eq(memcmp(counts, wanted, sizeof wanted), 0);
    cr_assert_eq(delayed_last(f->delayed), 101000);
    cr_assert_eq(f->reads, reads);
    fixture_close(f);
}

/* Two that get the same, one of which forgets all the time. */
Test(delayed, what_is_forgotten_changes_nothing)
{
    struct fixture *keeps = fixture_open(false);
    struct fixture *forgets = fixture_open(true);
    struct fixture *both[] = {keeps, forgets};
    struct rand rnd;
    rand_seed(&rnd, 7);
    uint64_t now = 0;
    bool running = false;
    for (uint64_t id = 1; id <= 30000; id++) {
        uint64_t due = now + rand_below(&rnd, 2000);
        uint64_t other = 1 + rand_below(&rnd, id);
        uint64_t what = rand_below(&rnd, 8);
        uint64_t fired[2] = {0};
        bool there[2] = {false};
        now += rand_below(&rnd, 3);
        for (size_t i = 0; i < 2; i++) {
            struct delayed *d = both[i]->delayed;
            struct delayed_view v;
            add(both[i], id, due);
            there[i] = delayed_get(d, other, &v);
            if (there[i] && what == 0) {
                delayed_remove(d, other);
            } else if (there[i] && what < 3) {
                delayed_move(d, other, due + 10);
            }
            fired[i] = pop(both[i], now);
            cr_assert_eq(delayed_next(d), delayed_next(keeps->delayed));
        }
        cr_assert(fired[0] == fired[1] && there[0] == there[1]);
        if (rand_below(&rnd, 50) == 0) {
            if (running) {
                end_checkpoint(forgets);
            } else {
                begin_checkpoint(forgets);
            }
            running = !running;
        }
        (void)delayed_step(forgets->delayed, now, rand_below(&rnd, 100));
    }
    cr_assert_gt(forgets->reads, 1000);
    cr_assert_eq(delayed_bytes(keeps->delayed),
                 delayed_bytes(forgets->delayed));
    uint64_t id = 0;
    do {
        id = pop(keeps, UINT64_MAX);
        cr_assert_eq(pop(forgets, UINT64_MAX), id);
    } while (id != 0);
    if (running) {
        end_checkpoint(forgets);
    }
    fixture_close(keeps);
    fixture_close(forgets);
}

static void load_row(void *ctx, const struct row *row)
{
    struct fixture **pair = ctx; /* from, to */
    struct buf value = {0};
    rows_encode(pair[0]->rows, row, &value);
    cr_assert_eq(delayed_load(pair[1]->delayed, row->key, buf_bytes(&value)),
                 0);
    buf_close(&value);
}

Test(delayed, rows_bring_everything_back_in_the_same_order)
{
    struct fixture *pair[2] = {fixture_open(true), fixture_open(false)};
    struct rand rnd;
    rand_seed(&rnd, 3);
    for (uint64_t id = 1; id <= 2000; id++) {
        add(pair[0], id, rand_below(&rnd, 300) * 1000);
        if (id % 10 == 0) {
            (void)pop(pair[0], id * 20);
        }
        if (id == 1000) {
            forget(pair[0]);
        }
    }
    delayed_rows(pair[0]->delayed, load_row, pair);
    delayed_loaded(pair[1]->delayed);
    cr_assert_eq(rows_dirty_count(pair[1]->rows), 0);
    cr_assert_eq(delayed_count(pair[1]->delayed),
                 delayed_count(pair[0]->delayed));
    uint64_t first = 0;
    do {
        cr_assert_eq(delayed_next(pair[1]->delayed),
                     delayed_next(pair[0]->delayed));
        first = pop(pair[0], 1000000);
        cr_assert_eq(pop(pair[1], 1000000), first);
    } while (first != 0);
    fixture_close(pair[0]);
    fixture_close(pair[1]);
}

Test(delayed, corrupt_rows_are_refused)
{
    struct fixture *f = fixture_open(true);
    add(f, 5, 5000);
    forget(f);
    const struct bytes whole = buf_bytes(u64map_get(&f->stored, 5));
    cr_assert_eq(delayed_load(f->delayed, 5, whole), ERR_CORRUPT);
    cr_assert_eq(delayed_load(f->delayed, 4, whole), ERR_CORRUPT, "ids rise");
    for (size_t len = 0; len < whole.len; len++) {
        cr_assert_eq(delayed_load(f->delayed, 6, bytes_of(whole.p, len)),
                     ERR_CORRUPT);
    }
    cr_assert_eq(delayed_load(f->delayed, 6, whole), 0);
    delayed_loaded(f->delayed);
    fixture_close(f);
}

Test(delayed, skipping_reads_nothing_and_minds_held_and_removed_messages)
{
    struct fixture *f = fixture_open(true);
    for (uint64_t id = 1; id <= 3000; id++) {
        add(f, id, 1000000 + id);
    }
    forget(f);
    delayed_remove(f->delayed, 700);
    delayed_hold(f->delayed, 2000, &(struct delayed_hold){1, 1, {1}});
    size_t reads = f->reads;

    const struct delayed_ids *ids = delayed_ids(f->delayed);
    uint64_t id = 0;
    cr_assert(delayed_ids_skip(ids, &id, 2500) == 2500 && id == 2501);
    cr_assert(delayed_ids_skip(ids, &id, 2500) == 499 && id == 3000);
    cr_assert_eq(delayed_ids_skip(ids, &id, 1), 0);

    struct pair at = {0};
    cr_assert_eq(delayed_timeline_skip(f->delayed, &at, UINT64_MAX, 900), 900);
    cr_assert_eq(at.low, 901);
    cr_assert_eq(delayed_timeline_skip(f->delayed, &at, UINT64_MAX, 9000), 1098);
    cr_assert_eq(delayed_timeline_skip(f->delayed, &at, UINT64_MAX, 9000), 0);
    at = delayed_timeline_next(f->delayed, at);
    cr_assert_eq(at.low, 2000);
    cr_assert_eq(delayed_timeline_skip(f->delayed, &at, 1002600, 9000), 600);
    cr_assert_eq(f->reads, reads);
    fixture_close(f);
}
