/* Backlogs on disk: order, bounds, and commands that come too late. */
#include "broker/mqtt/levels.h"
#include "broker/state/model/moves.h"
#include "tests/broker/state/backlog_fixture.h"

#define GROUP   "$share/g/t"
#define SETTING "shared_group/g/t"

static struct fixture *f;
static uint64_t next_conn;

/* The numbers that were delivered, and what has to be acknowledged. */
static struct {
    unsigned numbers[8192];
    struct effect effects[8192];
    size_t count, acknowledged;
} got;

static void setup(void)
{
    f = fixture_open();
    fixture_level_2(f, "2");
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(backlog, .init = setup, .fini = teardown);

static void collect(void)
{
    for (size_t i = 0; i < f->count; i++) {
        const struct effect *e = &f->effects[i];
        if (e->kind == EFFECT_DELIVER || e->kind == EFFECT_GROUP_DELIVER) {
            cr_assert_lt(got.count, 8192u);
            got.effects[got.count] = *e;
            got.numbers[got.count++] = (unsigned)strtoul(e->payload, NULL, 10);
        }
    }
    f->count = 0;
}

/* The payload is the number, padded with spaces to `size` bytes. */
static struct machine_result publish_sized(const char *topic, unsigned number,
                                           int size, uint32_t expiry_s)
{
    char *payload = mem_printf("%-*u", size, number);
    struct machine_result result = PUBLISH(
        f, .topic = topic, .payload = payload, .qos = 1, .expiry_s = expiry_s);
    mem_free(payload);
    return result;
}

static void publish(unsigned from, unsigned to)
{
    for (unsigned number = from; number <= to; number++) {
        cr_assert_eq(publish_sized("t", number, 1, 0).reason, REASON_SUCCESS);
        collect();
    }
}

static uint64_t resume(const char *client)
{
    uint64_t session = OPEN(f, .node = 1, .conn = ++next_conn, .client = client,
                            .expiry_s = NEVER);
    collect();
    return session;
}

static void leave(uint64_t session)
{
    (void)CLOSE(f, .node = 1, .conn = next_conn, .session = session);
}

static uint64_t absent(const char *client, const char *filter)
{
    uint64_t session = resume(client);
    (void)SUBSCRIBE(f, .node = 1, .conn = next_conn, .session = session,
                    .filter = filter, .qos = 1, .id = 7);
    leave(session);
    return session;
}

static void acknowledge(void)
{
    while (got.acknowledged < got.count) {
        const struct effect *e = &got.effects[got.acknowledged++];
        if (e->kind == EFFECT_DELIVER) {
            (void)fixture_ack(f, 1, COMMAND_ACK_DONE, e->session, e->seq, 1);
        } else {
            (void)fixture_ack(f, 1, COMMAND_ACK_GROUP, 0, e->n, e->session);
        }
        collect();
    }
}

static void consume(void)
{
    acknowledge();
    while (fixture_refill_once(f)) {
        collect();
        acknowledge();
    }
}

static void expect_got(unsigned from, unsigned to)
{
    cr_assert_eq(got.count, to - from + 1, "%zu arrived", got.count);
    for (size_t i = 0; i < got.count; i++) {
        cr_assert_eq(got.numbers[i], from + i);
    }
    got.count = 0;
    got.acknowledged = 0;
}

static int count_row(void *ctx, uint64_t key, struct bytes value)
{
    ++*(size_t *)ctx;
    return 0;
}

static size_t stored_rows(enum row_table table)
{
    size_t count = 0;
    struct tables_view *view = NULL;
    fixture_forget(f);
    cr_assert_eq(tables_view_open(f->tables[1], &view), 0);
    cr_assert_eq(tables_view_foreach(view, (uint8_t)table, count_row, &count),
                 0);
    tables_view_close(view);
    return count;
}

static void expect_no_lanes(void)
{
    cr_assert_eq(fixture_backlog(f).lanes, 0);
    cr_assert_eq(fixture_backlog(f).disk_bytes, 0);
    fixture_forget(f); /* the journal's end is noticed after a checkpoint */
    cr_assert_eq(stored_rows(ROW_LANE), 1, "only the totals");
    cr_assert_eq(stored_rows(ROW_RECORD), 0);
    cr_assert_eq(stored_rows(ROW_SHELF), 0);
    cr_assert_eq(stored_rows(ROW_SHELF_REFS), 0);
}

static void join_group(void)
{
    uint64_t session = OPEN(f, .node = 1, .conn = ++next_conn, .client = "w");
    (void)SUBSCRIBE(f, .node = 1, .conn = next_conn, .session = session,
                    .filter = GROUP, .qos = 1);
    collect();
}

static const struct group *the_group(void)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(GROUP));
}

/* ---- order */

Test(backlog, many_sessions_that_wait_for_the_disk_hold_up_no_deletion)
{
    char client[16];
    uint64_t last = 0;
    moves_limit(f->m[1], (struct moves){.deliveries_wait = true});
    for (unsigned n = 0; n < 8300; n++) { /* more than one round looks at */
        (void)snprintf(client, sizeof client, "c%u", n);
        (void)absent(client, client);
        for (unsigned number = 0; number < 3; number++) {
            (void)publish_sized(client, number, 1, 0);
        }
        last = resume(client);
        got.count = 0;
    }
    leave(last);
    (void)OPEN(f, .node = 1, .conn = ++next_conn, .client = client,
               .clean = true);
    for (unsigned rounds = 0; fixture_refill_once(f); rounds++) {
        cr_assert_lt(rounds, 10, "the leader does not spin");
    }
    cr_assert_eq(fixture_backlog(f).lanes, 8299);
}

Test(backlog, a_session_that_does_not_answer_gets_little_on_a_full_disk)
{
    (void)absent("a", "t");
    publish(0, 99);
    moves_limit(f->m[1],
                (struct moves){.round_bytes = 1, .failures_wait = true});
    (void)resume("a");
    while (fixture_refill_once(f)) {
        collect();
    }
    cr_assert_eq(got.count, 8);
    consume();
    expect_got(0, 99);
}

Test(backlog, an_absent_session_gets_everything_in_order)
{
    absent("a", "t");
    publish(1, 300);
    fixture_forget(f);
    publish(301, 400);
    cr_assert_eq(session_of(f, "a").queued, 400);
    cr_assert_eq(fixture_backlog(f).disk_messages, 398);
    fixture_check(f);
    resume("a");
    publish(401, 410); /* the head has room, but they must not overtake */
    consume();
    cr_assert_eq(got.effects[200].ids[0], 7);
    expect_got(1, 410);
    expect_no_lanes();
}

Test(backlog, written_records_leave_memory)
{
    absent("a", "t");
    publish(1, 100);
    const struct lanes_totals *totals = lanes_totals(machine_lanes(f->m[1]));
    cr_assert_gt(totals->memory_bytes, 0);
    fixture_forget(f);
    cr_assert_eq(totals->memory_bytes, 0);
}

Test(backlog, a_retained_replay_waits_for_the_lane)
{
    (void)PUBLISH(f, .topic = "r", .payload = "21", .qos = 1, .retain = true);
    uint64_t session = absent("a", "t");
    publish(1, 20);
    resume("a");
    (void)SUBSCRIBE(f, .node = 1, .conn = next_conn, .session = session,
                    .filter = "r", .qos = 1);
    collect();
    consume();
    cr_assert_eq(fixture_work(f), 1);
    collect();
    expect_got(1, 21);
}

Test(backlog, a_lane_ends_although_every_refill_is_overtaken)
{
    absent("a", "t");
    publish(1, 50);
    (void)fixture_setting(f, "queue_head_max", "");
    resume("a");
    unsigned last = 50;
    for (size_t round = 0; fixture_backlog(f).lanes > 0; round++) {
        cr_assert_lt(round, 2u);
        struct buf batch = {0};
        cr_assert(fixture_round(f, 1, &batch));
        publish(last + 1, last + 5);
        last += 5;
        fixture_check(f); /* the pinned tail survives a restart */
        (void)fixture_batch(f, 1, buf_bytes(&batch));
        collect();
        buf_close(&batch);
    }
    consume();
    expect_got(1, last);
    expect_no_lanes();
}

/* ---- shelving and sharing */

Test(backlog, idle_heads_move_to_the_disk_under_memory_pressure)
{
    (void)fixture_setting(f, "queue_head_max", "40");
    uint64_t session = absent("a", "t");
    publish(1, 5);
    resume("a"); /* these five may have been sent, and keep their numbers */
    leave(session);
    expect_got(1, 5);
    publish(6, 60);
    (void)fixture_setting(f, "queue_memory_max", "1000");
    fixture_refill(f);
    cr_assert_eq(fixture_backlog(f).disk_messages, 55);
    fixture_check(f);
    resume("a");
    consume();
    cr_assert(got.effects[4].dup && !got.effects[5].dup);
    cr_assert_eq(got.effects[59].seq, 60);
    expect_got(1, 60);
    expect_no_lanes();
}

Test(backlog, a_late_refill_is_void_when_its_positions_are_in_use_again)
{
    uint64_t session = absent("a", "t");
    publish(1, 10);
    resume("a");
    acknowledge();
    struct buf late = {0};
    cr_assert(fixture_round(f, 1, &late));
    leave(session);
    (void)fixture_batch(f, 1, buf_bytes(&late));
    (void)fixture_setting(f, "queue_memory_max", "1");
    fixture_refill(f);
    cr_assert_eq(fixture_backlog(f).disk_messages, 8);
    cr_assert(fixture_batch(f, 1, buf_bytes(&late)).ignored);
    buf_close(&late);
    resume("a");
    consume();
    expect_got(1, 10);
}

Test(backlog, a_large_message_is_stored_twice_for_any_number_of_lanes)
{
    enum { CLIENTS = 200, MESSAGES = 5, SIZE = 10000 };
    char name[16];
    (void)fixture_setting(f, "queue_memory_max", "1");
    for (unsigned i = 0; i < CLIENTS; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        absent(name, "t");
    }
    for (unsigned number = 1; number <= MESSAGES; number++) {
        (void)publish_sized("t", number, SIZE, 0);
    }
    fixture_refill(f);
    cr_assert_leq(stored_rows(ROW_SHELF), MESSAGES);
    cr_assert_lt(fixture_backlog(f).disk_bytes, UINT64_C(5) * MESSAGES * SIZE);
    for (unsigned i = 0; i < CLIENTS; i++) {
        (void)snprintf(name, sizeof name, "c%u", i * 7 % CLIENTS);
        if (i % 3 == 0) { /* a clean start discards the backlog */
            (void)OPEN(f, .node = 1, .conn = ++next_conn, .client = name,
                       .clean = true);
            cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_SESSION),
                         MESSAGES);
            continue;
        }
        resume(name);
        consume();
        expect_got(1, MESSAGES);
        if (i % 20 == 1) {
            fixture_forget(f);
        }
    }
    fixture_refill(f);
    expect_no_lanes();
}

Test(backlog, a_session_that_ends_before_its_refill_leaves_nothing)
{
    uint64_t session = absent("a", "t");
    publish(1, 5000);
    resume("a");
    struct buf batch = {0};
    cr_assert(fixture_round(f, 1, &batch));
    leave(session);
    (void)OPEN(f, .node = 1, .conn = ++next_conn, .client = "a", .clean = true);
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    buf_close(&batch);
    cr_assert_geq(fixture_refill(f), 2, "in slices");
    expect_no_lanes();
}

/* ---- large messages */

enum { LARGE = 6 << 20, LARGE_COUNT = 8 };

static void publish_large(void)
{
    for (unsigned number = 1; number <= LARGE_COUNT; number++) {
        (void)publish_sized("t", number, LARGE, 0);
        collect();
    }
}

static void expect_three_in_flight(void)
{
    while (fixture_refill_once(f)) {
        collect();
    }
    cr_assert_eq(got.count, 3, "%zu are in flight", got.count);
    cr_assert_geq(fixture_backlog(f).disk_messages, 3);
    fixture_check(f);
    consume();
    expect_got(1, LARGE_COUNT);
}

Test(backlog, a_session_has_a_window_in_bytes)
{
    absent("a", "t");
    publish_large();
    resume("a");
    expect_three_in_flight();
}

Test(backlog, a_member_has_a_window_in_bytes)
{
    (void)fixture_setting(f, SETTING, "declared=true");
    join_group();
    publish_large();
    expect_three_in_flight();
}

Test(backlog, the_windows_of_many_members_stay_near_the_memory_bound)
{
    char name[16];
    (void)fixture_setting(f, "queue_memory_max", "1000000");
    (void)fixture_setting(f, SETTING, "declared=true");
    for (unsigned i = 0; i < LARGE_COUNT; i++) {
        (void)snprintf(name, sizeof name, "w%u", i);
        uint64_t session =
            OPEN(f, .node = 1, .conn = ++next_conn, .client = name);
        (void)SUBSCRIBE(f, .node = 1, .conn = next_conn, .session = session,
                        .filter = GROUP, .qos = 1);
    }
    publish_large();
    expect_three_in_flight();
}

/* ---- write buffers */

static void absent_fleet(unsigned count)
{
    char name[16];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        absent(name, "t");
    }
}

static void expect_fleet_gets(unsigned count, unsigned last)
{
    char name[16];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        resume(name);
        consume();
        expect_got(1, last);
    }
}

static struct lanes *stored_lanes(void)
{
    return machine_lanes(f->m[1]);
}

Test(backlog, slow_lanes_share_pages_and_survive_a_restart)
{
    enum { CLIENTS = 100, MESSAGES = 60 };
    (void)fixture_setting(f, "queue_memory_max", "100000");
    absent_fleet(CLIENTS);
    uint64_t rewritten = 0;
    for (unsigned number = 1; number <= MESSAGES; number++) {
        publish(number, number);
        rewritten += lanes_dirty_count(stored_lanes());
        fixture_forget(f);
        cr_assert_eq(lanes_buffer_excess(stored_lanes()), 0);
        if (number % 7 == 0) {
            rewritten += lanes_dirty_count(stored_lanes());
            fixture_check(f);
        }
    }
    cr_assert_gt(stored_rows(ROW_RECORD), CLIENTS * MESSAGES / 2);
    cr_assert_lt(rewritten, CLIENTS * MESSAGES / 8);
    expect_fleet_gets(CLIENTS, MESSAGES);
    expect_no_lanes();
}

Test(backlog, a_buffered_record_finds_its_shared_message_on_the_disk)
{
    (void)fixture_setting(f, "queue_memory_max", "100000");
    absent_fleet(3);
    for (unsigned number = 1; number <= 6; number++) {
        (void)publish_sized("t", number, 1000, 0);
    }
    fixture_check(f);
    cr_assert_eq(stored_rows(ROW_RECORD), 0);
    cr_assert_eq(stored_rows(ROW_SHELF), 4);
    char name[16];
    for (unsigned i = 0; i < 3; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        resume(name);
        for (size_t round = 0; round < 4; round++) { /* without a checkpoint */
            acknowledge();
            (void)fixture_refill_once(f);
            collect();
        }
        acknowledge();
        expect_got(1, 6);
    }
    expect_no_lanes();
}

Test(backlog, a_broadcast_reaches_many_lanes_over_several_checkpoints)
{
    enum { CLIENTS = 8000, PAGES_MAX = 6200 };
    (void)fixture_setting(f, "queue_memory_max", "1");
    absent_fleet(CLIENTS);
    for (unsigned number = 1; number <= 2; number++) {
        struct machine_result result = publish_sized("t", number, 1, 0);
        cr_assert(result.reason == 0 || result.fanout_bytes > 0);
        while (fixture_backlog(f).fanouts > 0) {
            (void)fixture_apply(f, 1,
                                &(struct command){.type = COMMAND_FANOUT,
                                                  .fanout_max = UINT32_MAX});
        }
    }
    cr_assert_lt(lanes_dirty_count(stored_lanes()), PAGES_MAX);
    for (size_t n = 0; lanes_buffer_excess(stored_lanes()) > 0; n++) {
        cr_assert_lt(n, 3u);
        fixture_forget(f);
        cr_assert_lt(lanes_dirty_count(stored_lanes()), PAGES_MAX);
    }
    cr_assert_eq(fixture_backlog(f).disk_messages, 2 * CLIENTS - 1);
    cr_assert_eq(stored_rows(ROW_RECORD), 2 * CLIENTS - 1);
}

Test(backlog, one_idle_buffer_does_not_let_the_journal_grow)
{
    enum { JOURNAL_PAGES_MAX = 30 }; /* three times the buffers' 37,500 bytes */
    (void)fixture_setting(f, "queue_memory_max", "100000");
    absent("idle", "u");
    absent("busy", "t");
    for (unsigned number = 1; number <= 3; number++) {
        (void)publish_sized("u", number, 1, 0);
    }
    for (unsigned number = 1; number <= 250; number++) {
        (void)publish_sized("t", number, 1500, 0);
        if (number % 4 == 0) {
            cr_assert_leq(stored_rows(ROW_LANE), 3 + JOURNAL_PAGES_MAX);
        }
    }
    fixture_check(f);
    resume("idle");
    consume();
    expect_got(1, 3);
}

/* ---- expiry */

Test(backlog, expired_messages_leave_the_front_and_are_never_delivered)
{
    absent("a", "t");
    publish(1, 2);
    for (unsigned i = 0; i < 100; i++) {
        (void)publish_sized("t", 0, 1, 5);
    }
    publish(3, 3);
    (void)publish_sized("t", 0, 1, 5);
    publish(4, 4);
    fixture_forget(f);
    f->at.stamp_ms += 6000;
    fixture_refill(f);
    cr_assert_eq(fixture_backlog(f).disk_messages, 3);
    cr_assert_eq(session_of(f, "a").dropped, 100);
    resume("a");
    consume();
    expect_got(1, 4);
}

/* ---- bounds */

Test(backlog, a_session_at_its_bound_is_the_only_one_to_miss_a_message)
{
    (void)fixture_setting(f, "backlog_bytes_max", "2500");
    absent("abandoned", "t");
    for (unsigned number = 1; number <= 2; number++) {
        cr_assert_eq(publish_sized("t", number, 1000, 0).reason, 0);
    }
    struct machine_result alone = publish_sized("t", 0, 1000, 0);
    cr_assert_eq(alone.reason, REASON_QUOTA_EXCEEDED, "no queue took it");
    cr_assert(alone.routed, "an MQTT 3 publisher is not disconnected");
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL), 1);
    absent("other", "t");
    cr_assert_eq(publish_sized("t", 3, 1000, 0).reason, REASON_SUCCESS);
    cr_assert_eq(session_of(f, "other").queued, 1);
    cr_assert_eq(session_of(f, "abandoned").dropped, 2);
}

Test(backlog, a_written_count_limit_includes_the_lane)
{
    uint64_t session = absent("a", "t");
    (void)OPEN(f, .node = 1, .conn = ++next_conn, .client = "a",
               .expiry_s = NEVER, .queue_max = 5);
    leave(session);
    publish(1, 5);
    cr_assert_eq(publish_sized("t", 6, 1, 0).reason, REASON_QUOTA_EXCEEDED);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 1);
}

Test(backlog, a_session_stored_at_level_1_loses_the_old_default_limit,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(LANES_LEVEL);
    fixture_close(f);
    f = fixture_open();
    uint64_t session = absent("a", "t");
    (void)OPEN(f, .node = 1, .conn = ++next_conn, .client = "a",
               .expiry_s = NEVER, .queue_max = 1000);
    leave(session);
    publish(1, 1001);
    cr_assert_eq(session_of(f, "a").queued, 1000);
    cr_assert_eq(stored_rows(ROW_LANE), 0, "level 1 writes no new rows");
    f->at.stamp_ms++;
    fixture_level_2(f, "");
    publish(1002, 1500);
    cr_assert_eq(session_of(f, "a").queued, 1499);
}

/* Publishes until the topic's only queue takes no more; returns the reason. */
static struct machine_result fill(const char *topic)
{
    struct machine_result result = {0};
    for (unsigned n = 0; n < 5000 && result.reason == REASON_SUCCESS; n++) {
        result = publish_sized(topic, n, 200, 0);
    }
    return result;
}

static unsigned disk_percent(void)
{
    struct backlog_status status = fixture_backlog(f);
    return (unsigned)(status.disk_bytes * 100 / status.disk_max);
}

Test(backlog, abandoned_sessions_leave_disk_space_to_declared_groups)
{
    (void)fixture_setting(f, "queue_disk_max", "1000000");
    (void)fixture_setting(f, SETTING, "declared=true");
    (void)fixture_setting(f, "tenant_share", "100");
    absent("long", "long");
    absent("short", "short");
    cr_assert(fill("long").routed);
    cr_assert_eq(disk_percent(), HAS_LEVEL(DISK_SHARES_LEVEL) ? 85 : 70);
    cr_assert(fill("short").routed);
    cr_assert_eq(disk_percent(), 85);
    struct machine_result refused = fill("t");
    cr_assert_eq(refused.reason, REASON_QUOTA_EXCEEDED);
    cr_assert_not(refused.routed);
    cr_assert_eq(disk_percent(), 100);

    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1, .delayed = true,
                  .delay_ms = 10);
    if (HAS_LEVEL(AWAITED_TIMERS_LEVEL)) {
        f->at.stamp_ms += 1000;
        fixture_fire(f, f->at.stamp_ms);
        cr_assert_eq(
            delayed_holds_count(delayed_holds(machine_delayed(f->m[0]))), 1);
    } else {
        cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX, "late, not lost");
    }
    join_group();
    consume();
    struct buf fire = {0};
    cr_assert(
        machine_propose_fire(f->m[0], f->at.stamp_ms + 1000, 1, NULL, &fire));
    buf_close(&fire);
    cr_assert_eq(publish_sized("t", 1, 200, 0).reason, REASON_SUCCESS);
}

/* ---- groups */

Test(backlog, a_group_with_only_a_lane_outlives_its_last_member)
{
    uint64_t session = absent("a", GROUP);
    publish(1, 50);
    resume("a");
    acknowledge();
    leave(session);
    (void)OPEN(f, .node = 1, .conn = ++next_conn, .client = "a", .clean = true);
    cr_assert_eq(the_group()->entry_count, 0);
    cr_assert_eq(group_waiting(the_group()), 48);
    fixture_check(f);
    join_group();
    consume();
    expect_got(1, 50);
    expect_no_lanes();
}

Test(backlog, a_full_group_refuses_the_message_for_all_receivers)
{
    (void)fixture_setting(f, SETTING, "declared=true max_messages=10");
    absent("a", "t");
    publish(1, 10);
    struct machine_result result = publish_sized("t", 11, 1, 0);
    cr_assert_eq(result.reason, REASON_QUOTA_EXCEEDED);
    cr_assert_not(result.routed);
    cr_assert_eq(session_of(f, "a").queued, 10);

    (void)PUBLISH(f, .topic = "t", .payload = "11", .qos = 1, .delayed = true,
                  .delay_ms = 10);
    f->at.stamp_ms += 100;
    fixture_fire(f, f->at.stamp_ms);
    join_group();
    consume();
    expect_got(1, 11); /* a delayed message has no publisher to refuse */
}

Test(backlog, drop_oldest_catches_up_when_refills_were_late)
{
    (void)fixture_setting(f, SETTING,
                          "declared=true max_messages=10 overflow=drop_oldest");
    publish(1, 100);
    cr_assert_gt(group_waiting(the_group()), 10);
    fixture_refill(f);
    cr_assert_eq(group_waiting(the_group()), 10);
    join_group();
    consume();
    expect_got(91, 100);
}

Test(backlog, drain_empties_head_and_lane)
{
    (void)fixture_setting(f, SETTING, "declared=true");
    publish(1, 3000);
    const struct command drain = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str(GROUP), .max = 1000}};
    cr_assert_eq(fixture_apply(f, 1, &drain).id, 0);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_DRAINED), 3000);
    fixture_refill(f);
    expect_no_lanes();
}

Test(backlog, an_idle_group_keeps_a_small_head_under_memory_pressure)
{
    (void)fixture_setting(f, "queue_head_max", "");
    (void)fixture_setting(f, SETTING, "declared=true");
    publish(1, 3000);
    (void)fixture_setting(f, "queue_memory_max", "1000");
    fixture_refill(f);
    cr_assert_eq(the_group()->waiting.count, 16);
    fixture_check(f);
    join_group();
    consume();
    expect_got(1, 3000);
}

Test(backlog, a_busy_key_does_not_hide_other_keys_in_the_lane)
{
    (void)fixture_setting(f, "shared_group/g/t/+",
                          "declared=true strategy=hash_topic ordered=true");
    for (unsigned number = 1; number <= 6000; number++) {
        (void)publish_sized("t/busy", number, 1, 0);
    }
    for (unsigned key = 0; key < 20; key++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", key);
        (void)publish_sized(topic, 0, 1, 0);
    }
    (void)fixture_setting(f, "queue_head_max", "");
    for (size_t i = 0; i < 2; i++) {
        uint64_t session = OPEN(f, .node = 1, .conn = ++next_conn,
                                .client = i == 0 ? "x" : "y");
        (void)SUBSCRIBE(f, .node = 1, .conn = next_conn, .session = session,
                        .filter = "$share/g/t/+", .qos = 1);
    }
    while (fixture_refill_once(f)) {
        collect(); /* nothing is acknowledged */
    }
    cr_assert_eq(got.numbers[got.count - 1], 0, "the other member has work");
}
