/* The records of payments, and the caller of a move. */
#include "broker/mqtt/levels.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/quota/disk.h"
#include "broker/state/salvage/salvage.h"
#include "tests/broker/state/levels/both_sides.h"

static uint64_t schedule(const char *name)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delay = 600000,
                                          .delayed_id = bytes_str(name),
                                          .expiry_s = NEVER,
                                          .client_id = bytes_str("client"),
                                          .username = bytes_str("shop"),
                                          .naming.has_mount = true,
                                          .message = {.topic = bytes_str("c"),
                                                      .payload = bytes_str("0"),
                                                      .qos = 1}}};
    note_effects();
    return fixture_apply(f, 1, &c).id;
}

/* The payment is that job of the world's queue. */
static uint8_t pay_sized(unsigned job, int size)
{
    char *payload = mem_printf("%-*u", size, job);
    char *name = mem_printf("order-%u", job);
    (void)schedule(name);
    const struct command c = {
        .type = COMMAND_STEP,
        .publish = {.expiry_s = NEVER,
                    .step = {.digest = {job, 7},
                             .cancel = bytes_str(name),
                             .owner = bytes_str("shop")},
                    .naming.has_mount = true,
                    .message = {.topic = bytes_str("t/a"),
                                .payload = bytes_str(payload),
                                .qos = 1}}};
    note_effects();
    uint8_t reason = fixture_apply(f, 1, &c).reason;
    note_effects();
    mem_free(name);
    mem_free(payload);
    return reason;
}

static uint8_t pay_order(unsigned job)
{
    return pay_sized(job, 0);
}

static uint32_t count_of(const struct lane *lane)
{
    return lane != NULL ? lane->count : 0;
}

static uint32_t step_records(void)
{
    return count_of(history_steps_lane(f->m[1]));
}

/* Appends "OUTCOME NAME OWNER CALLER;". */
static bool add_line(void *out, const struct lane_item *item)
{
    struct history_record r;
    uint64_t ts = 0;
    cr_assert(history_read(&item->record, &ts, &r));
    buf_add_str(out, history_outcome_name(r.outcome));
    const struct bytes texts[] = {r.name, r.owner, r.caller};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        buf_add_str(out, texts[i].len > 0 ? " " : "");
        buf_add(out, texts[i].p, texts[i].len);
    }
    buf_add_str(out, r.is_copy ? " copy;" : ";");
    return true;
}

static void expect_records(const struct lane *lane, const char *expected)
{
    struct buf text = {0};
    if (lane != NULL) {
        uint32_t covered = 0;
        struct lane_read *read = lane_read_begin(machine_lanes(f->m[1]));
        lane_read_add(read,
                      &(struct lane_range){.lane = (uint32_t)lane->row.key,
                                           .from = lane->front,
                                           .span = lane_span(lane),
                                           .max_bytes = LANE_READ_BYTES});
        fixture_fetch(f, 1, read);
        cr_assert_eq(
            lane_read_walk(read, &read->ranges[0], add_line, &text, &covered),
            0);
        lane_read_end(read);
    }
    buf_add_u8(&text, 0);
    cr_assert_str_eq((const char *)text.data, expected);
    buf_close(&text);
}

/* The records of a paid order's timer, followed by a string literal. */
#define TIMER_RECORDS_AND(rest)                                                \
    (HAS_LEVEL(TIMEOUT_GUARDS_LEVEL)                                           \
         ? "scheduled order-1 shop;settled order-1 shop;" rest                 \
         : "scheduled order-1 shop;cancelled order-1 shop;" rest)

Test(step_history, a_payment_is_followed_through_a_replay,
     .init = open_previous, .fini = world_close)
{
    set_policy("declared=true");
    cr_assert_eq(pay_order(1), REASON_SUCCESS);
    fixture_reload(f, 1);
    consumers[0].answer = reject_all;
    join(0, 1, false);
    settle();
    cr_assert_eq(read_letters(GROUP), 1);
    fixture_reload(f, 1);
    consumers[0].answer = NULL;
    (void)request_letters(GROUP, true, 0);
    settle();
    expect_acknowledged(1, 1);
    expect_records(history_lane(f->m[1]), TIMER_RECORDS_AND(""));
    expect_records(history_steps_lane(f->m[1]),
                   "rejected order-1 shop;dead_letter order-1 shop;"
                   "acknowledged order-1 shop;");
}

Test(step_history, a_queue_with_the_policy_keeps_its_record,
     .init = open_previous, .fini = world_close)
{
    set_policy("declared=true history=true");
    join(0, 1, false);
    cr_assert_eq(pay_order(1), REASON_SUCCESS);
    settle();
    expect_records(history_lane(f->m[1]), TIMER_RECORDS_AND("acknowledged;"));
    expect_records(history_steps_lane(f->m[1]),
                   "acknowledged order-1 shop copy;");
}

Test(step_history, a_payment_counts_with_its_own_size, .init = open_previous,
     .fini = world_close)
{
    const struct message_parts payment = {.topic = bytes_str("t/a"),
                                          .payload = bytes_str("1")};
    set_policy("declared=true");
    for (unsigned job = 1; job <= 9; job++) {
        cr_assert_eq(pay_order(job), REASON_SUCCESS);
    }
    cr_assert_eq(group_waiting_bytes(the_group()),
                 9 * message_parts_size(&payment));
}

/* What the payments add to the queue's use of max_queue_disk. */
static uint64_t disk_use_of_payments(unsigned first, unsigned count)
{
    const struct lane *lane = the_group()->lane;
    uint64_t before = lane != NULL ? lane->meter.current.own_bytes : 0;
    for (unsigned job = first; job < first + count; job++) {
        cr_assert_eq(pay_order(job), REASON_SUCCESS);
    }
    return the_group()->lane->meter.current.own_bytes - before;
}

static uint64_t tag_bytes(void)
{
    return lanes_totals(machine_lanes(f->m[1]))->tag_bytes;
}

Test(step_history, tags_on_disk_count_towards_no_bound_and_have_their_own)
{
    open_at_level(STEP_HISTORY_LEVEL);
    set_limit("queue_disk_max", "1000000");
    set_limit("queue_head_max", "4");
    set_policy("declared=true max_bytes=0");
    (void)disk_use_of_payments(1, 9);
    uint64_t tagged = disk_use_of_payments(10, 20);
    uint64_t tags = tag_bytes();
    cr_assert_gt(tags, 20 * strlen("order-10shop"));
    set_limit("queue_disk_auto", "800"); /* an eighth of it is used up */
    cr_assert_eq(disk_use_of_payments(30, 20), tagged);
    cr_assert_eq(tag_bytes(), tags);
    fixture_reload(f, 1);
    cr_assert_eq(tag_bytes(), tags);
    set_limit("queue_disk_auto", "100000000");
    join(0, 1, false);
    settle();
    expect_acknowledged(1, 49);
    cr_assert_eq(step_records(), 29);
    cr_assert_eq(tag_bytes(), 0);
    world_close();
}

#define SECOND_QUEUE "$share/h/t/#"
#define THIRD_QUEUE  "$share/i/t/#"

/* Three queues store the payments 1 to 60. The larger ones share a shelf, and
 * some are about half a page. The second half finds no room for its tags. */
static void store_large_payments(void)
{
    static const int sizes[] = {10, 300, 1960, 1990, 2020, 5000};
    open_at_level(STEP_HISTORY_LEVEL);
    set_limit("queue_head_max", "4");
    set_policy("declared=true");
    set_limit("shared_group/h/t/#", "declared=true");
    set_limit("shared_group/i/t/#", "declared=true");
    for (unsigned job = 1; job <= 60; job++) {
        if (job == 31) {
            cr_assert_gt(tag_bytes(), 0);
            set_limit("queue_disk_max", "100000000");
            set_limit("queue_disk_auto", "800");
            fixture_check(f);
        }
        cr_assert_eq(pay_sized(job, sizes[job % 6]), REASON_SUCCESS);
    }
    set_limit("queue_disk_auto", "");
    fixture_check(f);
}

static void purge(const char *queue)
{
    const struct command c = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str(queue), .max = 1000}};
    note_effects();
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
    settle();
    fixture_check(f);
}

/* Each fixture_check() recounts the rows. */
static void expect_tags_to_leave_with_their_payments(void)
{
    purge(SECOND_QUEUE);
    consumers[0].answer = reject_all;
    join(0, 1, false);
    settle();
    cr_assert_eq(read_letters(GROUP), 60);
    fixture_check(f);
    purge(THIRD_QUEUE);
    cr_assert_gt(tag_bytes(), 0);
    leave(0);
    (void)request_letters(GROUP, true, 0);
    settle();
    fixture_check(f);
    join(0, 1, false);
    settle();
    cr_assert_eq(read_letters(GROUP), 60);
    (void)request_letters(GROUP, false, 0);
    settle();
    fixture_check(f);
    cr_assert_eq(tag_bytes(), 0);
    world_close();
}

Test(step_history, tags_are_counted_on_shelves_and_in_dead_letters)
{
    store_large_payments();
    expect_tags_to_leave_with_their_payments();
}

Test(step_history, a_salvage_recounts_the_tags)
{
    store_large_payments();
    uint64_t tags = tag_bytes();
    char error[256] = "";
    char directory[sizeof f->dirs[1]] = "/tmp/salvage-XXXXXX";
    struct tables *from = f->tables[1];
    f->tables[1] = fixture_tables(directory);
    struct salvage *s = salvage_create();
    cr_assert_eq(salvage_load(s, from, f->tables[1], error), 0, "%s", error);
    cr_assert_eq(salvage_finish(s, &f->at, bytes_str("at"), error), 0);
    salvage_destroy(s);
    for (size_t i = 0; i < 2; i++) {
        machine_destroy(f->m[i]);
        f->m[i] = fixture_machine(f, i);
        fixture_load(f->m[i], f->tables[1]);
    }
    tables_close(from);
    fixture_remove(f->dirs[1]);
    memcpy(f->dirs[1], directory, sizeof directory);
    cr_assert_eq(tag_bytes(), tags);
    expect_tags_to_leave_with_their_payments();
}

Test(step_history, the_option_turns_it_off, .init = open_previous,
     .fini = world_close)
{
    set_limit(HISTORY_SETTING, "false");
    join(0, 1, false);
    cr_assert_eq(pay_order(1), REASON_SUCCESS);
    settle();
    expect_acknowledged(1, 1);
    cr_assert_eq(step_records(), 0);
}

Test(step_history, the_records_use_only_spare_disk, .init = open_previous,
     .fini = world_close)
{
    enum { ORDERS = 50 };
    set_limit("queue_disk_max", "1000000");
    set_limit("queue_head_max", "4");
    set_policy("declared=true max_bytes=0");
    join(0, 1, false);
    for (unsigned job = 1; job <= ORDERS; job++) {
        cr_assert_eq(pay_order(job), REASON_SUCCESS);
        settle();
    }
    fixture_reload(f, 1);
    cr_assert_eq(step_records(), ORDERS);
    for (size_t i = 0; i < 2; i++) {
        const struct lane *reserve = history_reserve_lane(f->m[i]);
        uint64_t bytes =
            history_lane(f->m[i])->meter.current.own_bytes +
            (reserve != NULL ? reserve->meter.current.own_bytes : 0);
        cr_assert_eq(quota_disk_use(f->m[i]->quotas),
                     backlog_page_bytes(f->m[i], bytes));
    }

    consumers[0].answer = hold_all;
    for (unsigned job = ORDERS + 1;
         publish_sized(job, "t/a", 1000, 0).reason == 0; job++) {
        settle();
        cr_assert_lt(job, JOBS_MAX);
        uint64_t all = lanes_totals(machine_lanes(f->m[1]))->disk_bytes;
        cr_assert(step_records() == 0 ||
                  backlog_page_bytes(f->m[1], all) <= 1001000);
    }
    settle();
    cr_assert(backlog_disk_is_full(f->m[1]));
    cr_assert_eq(step_records(), 0);
    cr_assert_eq(count_of(history_lane(f->m[1])), 2 * ORDERS);
}

Test(step_history, a_move_and_a_cancellation_name_their_caller,
     .init = open_previous, .fini = world_close)
{
    uint64_t id = schedule("o");
    /* No node sends a caller below that level. */
    struct bytes caller = bytes_str("key:shop");
    (void)fixture_apply(f, 1,
                        &(struct command){.type = COMMAND_MOVE,
                                          .move = {.id = id,
                                                   .due_ms = f->at.stamp_ms + 9,
                                                   .caller = caller}});
    (void)fixture_apply(
        f, 1,
        &(struct command){.type = COMMAND_CANCEL, .cancel = {id, caller}});
    expect_records(history_lane(f->m[1]),
                   "scheduled o shop;replaced o shop key:shop;"
                   "cancelled o shop key:shop;");
}
