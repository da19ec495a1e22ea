#include "base/counter.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/state/machine/checkpoint.h"
#include "storage/snapshot.h"
#include "tests/support/logging.h"
#include "tests/support/silent_events.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static const struct machine_options options = {.self = 1,
                                               .events = &silent_events};

/* ---- a node: a machine, its tables, its checkpoints; the position is the
 * index of the last command and the machine's hash then */

struct node {
    char dir[64];
    char state[96];
    char staging[96];
    struct event_base *base;
    struct machine *machine;
    struct tables *tables;
    struct checkpoint *checkpoint;
    uint64_t index;
    uint64_t done_index; /* of the last one that is durable */
    size_t done;
    bool loaded;
    char error[512];
};

static void on_position(void *ctx, struct buf *out)
{
    const struct node *n = ctx;
    buf_add_u64(out, n->index);
    buf_add_u64(out, machine_hash(n->machine));
}

static void on_done(void *ctx, struct bytes position)
{
    struct node *n = ctx;
    struct reader r = reader_of(position);
    n->done_index = reader_u64(&r);
    n->done++;
}

static void on_loaded(void *ctx, struct machine *m, struct tables *t,
                      const char *error)
{
    struct node *n = ctx;
    machine_destroy(n->machine);
    n->machine = m;
    n->tables = t;
    n->loaded = true;
    (void)snprintf(n->error, sizeof n->error, "%s", error == NULL ? "" : error);
}

static struct env_options env_of(const char *path)
{
    return (struct env_options){.path = path,
                                .kind = "state",
                                .version = CHECKPOINT_FORMAT,
                                .version_max = CHECKPOINT_FORMAT_MAX,
                                .map_bytes = 1u << 30};
}

static struct node *node_open_map(size_t map_bytes)
{
    hash_init();
    log_only(0);
    struct node *n = mem_zalloc(1, sizeof *n);
    (void)snprintf(n->dir, sizeof n->dir, "/tmp/checkpoint_test.XXXXXX");
    cr_assert_not_null(mkdtemp(n->dir));
    (void)snprintf(n->state, sizeof n->state, "%s/state", n->dir);
    (void)snprintf(n->staging, sizeof n->staging, "%s/staging", n->dir);
    n->base = event_base_new();
    n->machine = machine_create(&options);
    struct env_options env = env_of(n->state);
    env.map_bytes = map_bytes;
    char error[256] = "";
    cr_assert_eq(tables_open(&n->tables, &env, error), 0, "%s", error);
    struct checkpoint_events events = {.position = on_position,
                                       .done = on_done,
                                       .loaded = on_loaded,
                                       .ctx = n};
    n->checkpoint = checkpoint_start(n->base, n->machine, n->tables, &events);
    struct machine_at at = {.index = ++n->index, .stamp_ms = 1};
    machine_node_up(n->machine, &at, 1, 1);
    return n;
}

static struct node *node_open(void)
{
    return node_open_map(1u << 30);
}

static void node_close(struct node *n)
{
    checkpoint_stop(n->checkpoint);
    if (n->machine != NULL) {
        machine_destroy(n->machine);
    }
    tables_close(n->tables);
    event_base_free(n->base);
    char command[128];
    (void)snprintf(command, sizeof command, "rm -r %s", n->dir);
    cr_assert_eq(system(command), 0);
    mem_free(n);
}

/* A retained message. */
static void publish(struct node *n, const char *topic, struct bytes payload)
{
    struct command c = {.type = COMMAND_PUBLISH};
    c.publish.expiry_s = UINT32_MAX;
    c.publish.message = (struct message_parts){.topic = bytes_str(topic),
                                               .payload = payload,
                                               .qos = 1,
                                               .retain = true};
    struct buf batch = {0};
    command_encode(&batch, &c);
    n->index++;
    struct machine_at at = {
        .index = n->index, .stamp_ms = n->index, .node = 1, .incarnation = 1};
    struct machine_result result;
    cr_assert_eq(machine_apply(n->machine, &at, buf_bytes(&batch), &result, 1),
                 1);
    cr_assert_not(result.ignored);
    buf_close(&batch);
}

static void publish_many(struct node *n, size_t count)
{
    char topic[32];
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(topic, sizeof topic, "t/%zu", i);
        publish(n, topic, bytes_of(&n->index, sizeof n->index));
    }
}

static void wait_done(struct node *n, size_t done)
{
    while (n->done < done) {
        (void)event_base_loop(n->base, EVLOOP_ONCE);
    }
}

/* Steps until nothing is left to encode, then waits for the disk. */
static void checkpoint_now(struct node *n)
{
    size_t done = n->done;
    checkpoint_ask(n->checkpoint);
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
    }
    wait_done(n, done + 1);
}

/* What is on the disk is the state at its position. */
static uint64_t expect_whole(struct node *n)
{
    struct tables_view *view = NULL;
    cr_assert_eq(tables_view_open(n->tables, &view), 0);
    struct bytes position;
    cr_assert_eq(checkpoint_meta(tables_view_meta(view), &position), 0);
    struct reader r = reader_of(position);
    uint64_t index = reader_u64(&r);
    uint64_t hash = reader_u64(&r);
    struct machine *m = machine_create(&options);
    char error[256] = "";
    cr_assert_eq(machine_load(m, view, error), 0, "%s", error);
    cr_assert_eq(machine_hash(m), hash);
    machine_destroy(m);
    tables_view_close(view);
    return index;
}

Test(checkpoint, the_meta_record_tells_position_and_format)
{
    struct buf meta = {0};
    struct bytes position;
    buf_add_blob(&meta, bytes_str("here"));
    cr_assert_eq(checkpoint_meta(buf_bytes(&meta), &position), ERR_CORRUPT);
    buf_add_u32(&meta, CHECKPOINT_FORMAT);
    cr_assert_eq(checkpoint_meta(buf_bytes(&meta), &position), 0);
    cr_assert(bytes_equal_str(position, "here"));
    buf_put_u32_at(&meta, meta.len - 4, CHECKPOINT_FORMAT_MAX);
    cr_assert_eq(checkpoint_meta(buf_bytes(&meta), &position), 0);
    buf_put_u32_at(&meta, meta.len - 4, CHECKPOINT_FORMAT_MAX + 1);
    cr_assert_eq(checkpoint_meta(buf_bytes(&meta), &position), ERR_VERSION);
    buf_close(&meta);
}

/* The format of the stored state, which the stamp and the meta record share. */
static uint32_t stored_format(struct node *n, uint32_t level)
{
    struct tables_view *view = NULL;
    cr_assert_eq(tables_view_open(n->tables, &view), 0);
    struct reader r = reader_of(tables_view_meta(view));
    (void)reader_blob(&r);
    uint32_t format = reader_u32(&r);
    cr_assert_eq(tables_view_format(view), format);
    struct machine *m = machine_create(&options);
    char error[256] = "";
    cr_assert_eq(machine_load(m, view, error), 0, "%s", error);
    cr_assert_eq(machine_level(m), level);
    machine_destroy(m);
    tables_view_close(view);
    return format;
}

Test(checkpoint, the_format_rises_with_level_3_and_not_before)
{
    struct node *n = node_open();
    struct machine_at at = {.index = ++n->index, .stamp_ms = 2, .level = 2};
    machine_level_raised(n->machine, &at);
    checkpoint_now(n);
    cr_assert_eq(stored_format(n, 1), CHECKPOINT_FORMAT);
    machine_node_up(n->machine, &at, 2, 1);
    checkpoint_now(n);
    cr_assert_eq(stored_format(n, 2), CHECKPOINT_FORMAT);
    at = (struct machine_at){.index = ++n->index, .stamp_ms = 3, .level = 3};
    machine_level_raised(n->machine, &at);
    checkpoint_now(n);
    cr_assert_eq(stored_format(n, 3), TABLE_FORMAT_WIDE);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

Test(checkpoint, one_that_is_asked_for_is_whole)
{
    struct node *n = node_open();
    publish_many(n, 500);
    checkpoint_now(n);
    cr_assert_eq(n->done_index, n->index);
    cr_assert_eq(expect_whole(n), n->index);
    publish_many(n, 10);
    publish(n, "t/20", bytes_str(""));
    checkpoint_now(n);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

Test(checkpoint, apply_goes_on_while_one_is_encoded_and_written)
{
    struct node *n = node_open();
    publish_many(n, 20000);
    uint64_t cut = n->index;
    checkpoint_ask(n->checkpoint);
    size_t slices = 1;
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
        publish_many(n, 50);
        publish(n, "t/77", bytes_str(""));
        slices++;
    }
    cr_assert_gt(slices, 3);
    publish_many(n, 100);
    wait_done(n, 1);
    cr_assert_eq(n->done_index, cut);
    cr_assert_eq(expect_whole(n), cut);
    checkpoint_now(n);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

Test(checkpoint, it_is_cut_ten_seconds_after_the_first_change)
{
    struct node *n = node_open();
    checkpoint_now(n);
    uint64_t now_ms = 1000;
    (void)checkpoint_step(n->checkpoint, now_ms, 0, false);
    now_ms += 5 * CHECKPOINT_MS;
    (void)checkpoint_step(n->checkpoint, now_ms, 0, false);
    publish_many(n, 1);
    (void)checkpoint_step(n->checkpoint, now_ms, 0, false);
    publish_many(n, 1);
    now_ms += CHECKPOINT_MS - 1;
    (void)checkpoint_step(n->checkpoint, now_ms, 0, false);
    cr_assert_gt(rows_dirty_count(machine_rows(n->machine)), 0);
    (void)checkpoint_step(n->checkpoint, now_ms + 1, 0, true);
    cr_assert_gt(rows_dirty_count(machine_rows(n->machine)), 0,
                 "it is held back");
    (void)checkpoint_step(n->checkpoint, now_ms + 1, 0, false);
    cr_assert_eq(rows_dirty_count(machine_rows(n->machine)), 0);
    wait_done(n, 2);
    node_close(n);
}

Test(checkpoint, it_is_cut_for_a_long_log_and_for_many_bytes)
{
    struct node *n = node_open();
    checkpoint_now(n);
    (void)checkpoint_step(n->checkpoint, 1, CHECKPOINT_LOG_BYTES - 1, false);
    n->index++;
    (void)checkpoint_step(n->checkpoint, 1, CHECKPOINT_LOG_BYTES, false);
    wait_done(n, 2);
    cr_assert_eq(n->done_index, n->index, "though nothing changed");

    size_t large = 1u << 20;
    void *payload = mem_zalloc(1, large);
    char topic[16];
    for (int i = 0; i < 8; i++) {
        (void)checkpoint_step(n->checkpoint, 1, 0, false);
        cr_assert_eq(rows_dirty_count(machine_rows(n->machine)) == 0, i == 0);
        (void)snprintf(topic, sizeof topic, "big/%d", i);
        publish(n, topic, bytes_of(payload, large));
    }
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
    }
    cr_assert_eq(rows_dirty_count(machine_rows(n->machine)), 0);
    wait_done(n, 3);
    cr_assert_eq(expect_whole(n), n->index);
    mem_free(payload);
    node_close(n);
}

Test(checkpoint, counters_tell_what_was_written)
{
    struct node *n = node_open();
    uint64_t count = counter_sum(COUNTER_CHECKPOINTS);
    uint64_t rows = counter_sum(COUNTER_CHECKPOINT_ROWS);
    uint64_t bytes = counter_sum(COUNTER_CHECKPOINT_BYTES);
    publish_many(n, 100);
    checkpoint_now(n);
    cr_assert_eq(counter_sum(COUNTER_CHECKPOINTS), count + 1);
    cr_assert_geq(counter_sum(COUNTER_CHECKPOINT_ROWS), rows + 200);
    cr_assert_gt(counter_sum(COUNTER_CHECKPOINT_BYTES), bytes + 2000);
    node_close(n);
}

Test(checkpoint, each_row_of_a_deleted_run_is_counted)
{
    struct node *n = node_open();
    uint64_t rows = counter_sum(COUNTER_CHECKPOINT_ROWS);
    publish_many(n, 1);
    for (uint64_t key = 1; key <= 100; key++) {
        rows_delete(machine_rows(n->machine), ROW_RECORD, key);
    }
    checkpoint_now(n);
    cr_assert_geq(counter_sum(COUNTER_CHECKPOINT_ROWS), rows + 100);
    node_close(n);
}

Test(checkpoint, the_final_one_has_everything)
{
    struct node *n = node_open();
    publish_many(n, 5000);
    checkpoint_ask(n->checkpoint);
    (void)checkpoint_step(n->checkpoint, 1, 0, false);
    publish_many(n, 10); /* the first one is under way */
    cr_assert_eq(checkpoint_final(n->checkpoint), 0);
    cr_assert_eq(n->done, 2);
    cr_assert_eq(n->done_index, n->index);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

Test(checkpoint, stopping_waits_for_the_write_that_runs)
{
    struct node *n = node_open();
    publish_many(n, 1000);
    checkpoint_ask(n->checkpoint);
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
    }
    checkpoint_stop(n->checkpoint);
    n->checkpoint = NULL;
    cr_assert_eq(n->done, 1);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

Test(checkpoint, without_space_the_state_on_disk_stays_and_stopping_works)
{
    struct node *n = node_open_map(1u << 20);
    publish_many(n, 10);
    checkpoint_now(n);
    uint64_t index = n->index;
    publish_many(n, 10000);
    checkpoint_ask(n->checkpoint);
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
    }
    checkpoint_ask(n->checkpoint);
    cr_assert_not(checkpoint_step(n->checkpoint, 1, 0, false));
    cr_assert_eq(checkpoint_final(n->checkpoint), ERR_NOSPACE);
    cr_assert_eq(n->done, 1);
    cr_assert_eq(expect_whole(n), index);
    node_close(n);
}

/* The time stands still, so no pause ends by itself. */
static void wait_full(struct node *n)
{
    for (int i = 0; i < 2000 && !checkpoint_full(n->checkpoint); i++) {
        (void)checkpoint_step(n->checkpoint, 1, 0, false);
        (void)nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
        (void)event_base_loop(n->base, EVLOOP_NONBLOCK);
    }
    cr_assert(checkpoint_full(n->checkpoint));
}

/* By itself, the sixth attempt is followed by a pause of 30 s. */
Test(checkpoint, a_retry_ends_the_pause_after_a_failed_write)
{
    struct node *n = node_open_map(1u << 20);
    publish_many(n, 10000);
    checkpoint_ask(n->checkpoint);
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
    }
    for (int attempt = 1; attempt <= 7; attempt++) {
        wait_full(n);
        checkpoint_retry(n->checkpoint);
    }
    cr_assert_eq(checkpoint_final(n->checkpoint), ERR_NOSPACE);
    node_close(n);
}

Test(checkpoint, a_failed_write_is_replaced_after_its_rows_are_deleted)
{
    static const uint8_t large[2U << 20];
    struct node *n = node_open_map(1U << 20);
    publish_many(n, 10);
    publish(n, "large", bytes_of(large, sizeof large));
    checkpoint_ask(n->checkpoint);
    wait_full(n);
    publish(n, "large", bytes_str(""));
    publish(n, "later", bytes_str("x"));
    while (checkpoint_step(n->checkpoint, 2000, 0, false)) {
    }
    wait_done(n, 1);
    cr_assert_not(checkpoint_full(n->checkpoint));
    cr_assert_eq(n->done_index, n->index);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

Test(checkpoint, a_failed_write_waits_while_retries_are_paused)
{
    static const uint8_t large[2U << 20];
    struct node *n = node_open_map(1U << 20);
    publish(n, "large", bytes_of(large, sizeof large));
    checkpoint_ask(n->checkpoint);
    wait_full(n);
    publish(n, "large", bytes_str(""));
    checkpoint_set_retries(n->checkpoint, CHECKPOINT_RETRIES_PAUSED);
    for (uint64_t turn = 1; turn <= 20; turn++) {
        (void)checkpoint_step(n->checkpoint, turn * 60000, 0, false);
        (void)nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
        (void)event_base_loop(n->base, EVLOOP_NONBLOCK);
    }
    cr_assert_eq(n->done, 0);
    checkpoint_set_retries(n->checkpoint, CHECKPOINT_RETRIES_TRIM);
    while (checkpoint_step(n->checkpoint, 2000000, 0, false)) {
    }
    wait_done(n, 1);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
}

/* ---- snapshots */

static void stage(struct node *from, const char *staging)
{
    struct snapshot_reader *r = NULL;
    struct snapshot_writer *w = NULL;
    struct env_options env = env_of(staging);
    char error[256] = "";
    cr_assert_eq(snapshot_reader_open(&r, from->tables), 0);
    cr_assert_eq(snapshot_writer_open(&w, &env, error), 0, "%s", error);
    struct buf chunk = {0};
    int more = 1;
    while (more == 1) {
        buf_clear(&chunk);
        more = snapshot_reader_next(r, &chunk, 4096);
        cr_assert_geq(more, 0);
        cr_assert_eq(snapshot_writer_feed(w, buf_bytes(&chunk)), 0);
    }
    cr_assert_eq(snapshot_writer_finish(w), 0);
    buf_close(&chunk);
    snapshot_writer_close(w);
    snapshot_reader_close(r);
}

static void load_staged(struct node *n)
{
    struct env_options env = env_of(n->state);
    checkpoint_load_staged(n->checkpoint, n->staging, &env, &options);
    cr_assert_not(checkpoint_step(n->checkpoint, 1, UINT64_MAX, false));
    while (!n->loaded) {
        (void)event_base_loop(n->base, EVLOOP_ONCE);
    }
}

Test(checkpoint, a_staged_snapshot_becomes_the_state)
{
    struct node *leader = node_open();
    publish_many(leader, 2000);
    checkpoint_now(leader);
    struct node *n = node_open();
    publish_many(n, 50);
    checkpoint_ask(n->checkpoint);
    while (checkpoint_step(n->checkpoint, 1, 0, false)) {
    }
    stage(leader, n->staging); /* while the old state is still written */
    load_staged(n);
    cr_assert_str_eq(n->error, "");
    cr_assert_eq(machine_hash(n->machine), machine_hash(leader->machine));
    cr_assert_eq(expect_whole(n), leader->index);
    n->index = leader->index;
    publish_many(n, 10);
    checkpoint_now(n);
    cr_assert_eq(expect_whole(n), n->index);
    node_close(n);
    node_close(leader);
}

Test(checkpoint, a_snapshot_that_is_not_there_is_an_error_with_a_sentence)
{
    struct node *n = node_open();
    publish_many(n, 50);
    load_staged(n);
    cr_assert_null(n->machine);
    cr_assert_null(n->tables);
    cr_assert_not_null(strstr(n->error, "staging"), "%s", n->error);
    cr_assert_not(checkpoint_step(n->checkpoint, 1, UINT64_MAX, false));
    cr_assert_eq(checkpoint_final(n->checkpoint), ERR_CLOSED);
    node_close(n);
}

Test(checkpoint, stopping_hands_over_what_was_loaded)
{
    struct node *leader = node_open();
    publish_many(leader, 100);
    checkpoint_now(leader);
    struct node *n = node_open();
    stage(leader, n->staging);
    struct env_options env = env_of(n->state);
    checkpoint_load_staged(n->checkpoint, n->staging, &env, &options);
    checkpoint_stop(n->checkpoint);
    n->checkpoint = NULL;
    cr_assert(n->loaded);
    cr_assert_eq(machine_hash(n->machine), machine_hash(leader->machine));
    node_close(n);
    node_close(leader);
}
