/* Which delayed messages FIRE covers: holds at a full disk, and the cursor. */
#include "base/rand.h"
#include "tests/broker/state/backlog_fixture.h"

#define TIMERS_MAX 5000U

static struct fixture *f;
static unsigned questions;

static void setup(void)
{
    f = fixture_open();
    fixture_level_2(f, "");
    f->at.level = 4;
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(holds, .init = setup, .fini = teardown);

static bool allow(void *ctx, const struct machine_late *late)
{
    questions++;
    return true;
}

static uint64_t schedule(const char *topic, uint64_t delay_ms)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delay = delay_ms,
                                          .expiry_s = NEVER,
                                          .client_id = bytes_str("shop"),
                                          .message = {.topic = bytes_str(topic),
                                                      .payload = bytes_str("x"),
                                                      .qos = 1}}};
    return fixture_apply(f, 1, &c).id;
}

static bool is_pending(uint64_t id)
{
    struct delayed_view v;
    return delayed_get(machine_delayed(f->m[1]), id, &v);
}

static bool propose(unsigned in_flight, struct buf *out)
{
    struct machine_judge judge = {.allow = allow, .left = 256};
    uint64_t now_ms = f->at.stamp_ms;
    return in_flight == 0
               ? machine_propose_fire(f->m[0], now_ms, 256, &judge, out)
               : machine_propose_next_fire(f->m[0], now_ms, in_flight, &judge,
                                           out);
}

static void commit(struct buf *command)
{
    (void)fixture_batch(f, 1, buf_bytes(command));
    buf_close(command);
    *command = (struct buf){0};
}

/* Returns the number of commands. */
static unsigned fire_all(void)
{
    struct buf command = {0};
    unsigned count = 0;
    f->at.stamp_ms += 1000;
    while (propose(0, &command)) {
        commit(&command);
        cr_assert_lt(++count, 100);
    }
    return count;
}

/* ---- holds */

/* Group i gets the topics with a 1 at level i. Group 0 has a lane. */
static void declare_groups(void)
{
    (void)fixture_setting(f, "queue_head_max", "1");
    (void)fixture_setting(f, "shared_group/g/1/+/+", "declared=true");
    (void)fixture_setting(f, "shared_group/g/+/1/+", "declared=true");
    (void)fixture_setting(f, "shared_group/g/+/+/1", "declared=true");
    for (unsigned i = 0; i < 20; i++) {
        (void)PUBLISH(f, .topic = "1/0/0", .payload = "x", .qos = 1);
    }
    (void)fixture_setting(f, "queue_head_max", "");
}

static void set_full(bool full)
{
    (void)fixture_setting(f, "queue_disk_max", full ? "100" : "");
}

static uint64_t waiting_in(const char *group)
{
    return group_waiting(
        groups_named(machine_groups(f->m[1]), bytes_str(group)));
}

Test(holds, a_message_waits_for_all_its_receivers_and_no_others)
{
    declare_groups();
    uint64_t both = schedule("1/1/0", 10);
    uint64_t behind = schedule("0/1/0", 20);
    uint64_t other = schedule("0/0/1", 30);
    set_full(true);
    cr_assert_eq(fire_all(), 1);
    cr_assert(is_pending(both) && is_pending(behind) && !is_pending(other));
    cr_assert_eq(waiting_in("$share/g/+/1/+"), 0);
    cr_assert_eq(fire_all(), 0, "waiting costs no log entries");
    fixture_check(f);
    set_full(false);
    cr_assert_eq(fire_all(), 1);
    cr_assert_eq(waiting_in("$share/g/1/+/+"), 21);
    cr_assert_eq(waiting_in("$share/g/+/1/+"), 2);
}

Test(holds, a_publisher_that_fills_the_disk_again_does_not_undo_a_release)
{
    (void)fixture_setting(f, "tenant_share", "100");
    declare_groups();
    (void)fixture_setting(f, "queue_disk_max", "20000");
    uint64_t id = schedule("1/0/0", 10);
    while (PUBLISH(f, .topic = "1/0/0", .payload = "x", .qos = 1).routed) {
    }
    (void)fire_all();
    cr_assert(is_pending(id));
    (void)fixture_setting(f, "queue_disk_max", "21000");
    struct buf command = {0};
    cr_assert(propose(0, &command));
    while (PUBLISH(f, .topic = "1/0/0", .payload = "x", .qos = 1).routed) {
    }
    commit(&command);
    cr_assert_not(is_pending(id));
}

static uint64_t schedule_as(const char *user, const char *topic)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay = 10,
                    .expiry_s = NEVER,
                    .client_id = bytes_str(user),
                    .username = bytes_str(user),
                    .message = {.topic = bytes_str(topic), .qos = 1}}};
    return fixture_apply(f, 1, &c).id;
}

/* User b floods a topic that has many receivers. */
static void schedule_broadcasts(void)
{
    (void)fixture_setting(f, "tenant_share", "80");
    (void)fixture_setting(f, "tenants_shared_until", "9000000000000");
    (void)fixture_setting(f, "queue_memory_max", "16000");
    for (unsigned i = 0; i < 100; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "shared_group/g%u/wide", i);
        (void)fixture_setting(f, name, "declared=true");
        (void)schedule_as("b", "wide");
    }
}

static void finish_fanouts(void)
{
    const struct command c = {.type = COMMAND_FANOUT, .fanout_max = UINT32_MAX};
    for (unsigned i = 0; fixture_backlog(f).fanouts > 0 || fire_all() > 0;
         i++) {
        cr_assert_lt(i, 1000);
        (void)fixture_apply(f, 1, &c);
    }
}

Test(holds, crowded_fanouts_hold_only_the_same_tenant_or_topic)
{
    declare_groups();
    schedule_broadcasts();
    uint64_t same_tenant = schedule_as("b", "0/1/0");
    uint64_t same_topic = schedule_as("c", "0/1/0");
    uint64_t other = schedule_as("a", "0/0/1");
    cr_assert_eq(fire_all(), 1);
    cr_assert(is_pending(same_tenant) && is_pending(same_topic));
    cr_assert_not(is_pending(other));
    cr_assert_eq(fire_all(), 0, "waiting costs no log entries");
    fixture_reload(f, 1);
    (void)fixture_setting(f, "tenant_share", "100");
    finish_fanouts();
    cr_assert_eq(waiting_in("$share/g99/wide"), 100);
    cr_assert_eq(waiting_in("$share/g/+/1/+"), 2);
    fixture_check(f);
}

Test(holds, a_full_receiver_does_not_stop_its_tenants_line)
{
    declare_groups();
    schedule_broadcasts();
    uint64_t blocked = schedule_as("b", "1/0/0");
    uint64_t same_topic = schedule_as("c", "1/0/0");
    uint64_t behind = schedule_as("c", "0/0/1");
    (void)fire_all();
    cr_assert(is_pending(behind));
    (void)fixture_setting(f, "queue_memory_max", "");
    set_full(true);
    (void)fire_all();
    cr_assert(is_pending(blocked) && is_pending(same_topic));
    cr_assert_not(is_pending(behind));
    fixture_reload(f, 1);
    set_full(false);
    finish_fanouts();
    cr_assert_eq(waiting_in("$share/g99/wide"), 100);
    cr_assert_eq(waiting_in("$share/g/1/+/+"), 22);
    fixture_check(f);
}

Test(holds, a_repeating_message_is_held_once)
{
    declare_groups();
    set_full(true);
    (void)PUBLISH(f, .topic = "1/0/0", .payload = "x", .qos = 1,
                  .delayed = true, .delay_ms = 10, .every_s = 1);
    cr_assert_eq(fire_all() + fire_all() + fire_all(), 1);
    set_full(false);
    cr_assert_eq(fire_all() + fire_all(), 2);
    cr_assert_eq(waiting_in("$share/g/1/+/+"), 22);
    fixture_check(f);
}

Test(holds, interleaved_wait_lists_are_released_in_batches)
{
    static const char *const topics[] = {"1/1/0", "0/1/1", "1/0/1"};
    declare_groups();
    set_full(true);
    for (unsigned i = 0; i < 600; i++) {
        (void)schedule(topics[i % 3], 10);
    }
    (void)fire_all();
    set_full(false);
    cr_assert_eq(fire_all(), 5);
    cr_assert_eq(delayed_count(machine_delayed(f->m[1])), 0);
}

struct timer {
    uint64_t id;
    unsigned groups; /* a bit for each; 0 once it has ended */
};

static void expect_pending(struct timer *timers, unsigned count, bool full)
{
    unsigned blocked = full;
    for (struct timer *t = timers; t < timers + count; t++) {
        t->groups = (t->groups & blocked) != 0 ? t->groups : 0;
        blocked |= t->groups;
        cr_assert_eq(is_pending(t->id), t->groups != 0);
    }
}

Test(holds, random_operations_agree_with_a_model)
{
    struct timer timers[300];
    struct rand rand;
    rand_seed(&rand, 1);
    declare_groups();
    for (unsigned n = 0; n < 300; n++) {
        unsigned groups = 1 + (unsigned)rand_below(&rand, 7);
        char topic[8];
        (void)snprintf(topic, sizeof topic, "%u/%u/%u", groups & 1,
                       groups >> 1 & 1, groups >> 2 & 1);
        timers[n] = (struct timer){schedule(topic, 10), groups};
        if (n >= 4 && rand_below(&rand, 2) == 0) {
            struct timer *t = &timers[n - rand_below(&rand, 4)];
            (void)fixture_apply(
                f, 1,
                &(struct command){.type = COMMAND_CANCEL, .cancel.id = t->id});
            t->groups = 0;
        }
        bool full = rand_below(&rand, 8) != 0;
        set_full(full);
        (void)fire_all();
        expect_pending(timers, n + 1, full);
        if (n % 25 == 0) {
            fixture_forget(f);
            fixture_again(f);
        }
    }
    fixture_check(f);
}

/* ---- the cursor */

Test(holds, a_lone_message_takes_one_command)
{
    struct buf command = {0};
    uint64_t id = schedule("t", 10);
    f->at.stamp_ms += 20;
    cr_assert(propose(0, &command));
    cr_assert_not(propose(1, &command));
    commit(&command);
    cr_assert_not(is_pending(id));
}

/* Keeps the pipeline full, and returns the number of commands. With `overtake`,
 * an earlier message appears after the first of them were proposed. */
static unsigned fire_burst(bool overtake)
{
    struct buf commands[64] = {0};
    uint64_t late = schedule("t", 100000);
    for (unsigned i = 0; i < TIMERS_MAX; i++) {
        (void)schedule("t", 10);
    }
    f->at.stamp_ms += 20;
    unsigned proposed = 0;
    for (unsigned applied = 0; applied == 0 || applied < proposed; applied++) {
        while (propose(proposed - applied, &commands[proposed])) {
            cr_assert_lt(++proposed, 64);
        }
        cr_assert(applied > 0 || proposed == 16);
        if (overtake && applied == 0) {
            (void)fixture_apply(
                f, 1,
                &(struct command){.type = COMMAND_MOVE,
                                  .move = {.id = late, .due_ms = 1}});
        }
        commit(&commands[applied]);
    }
    cr_assert_eq(delayed_count(machine_delayed(f->m[1])), overtake ? 0 : 1);
    return proposed;
}

Test(holds, commands_in_flight_cover_different_messages)
{
    cr_assert_eq(fire_burst(false), 20);
    cr_assert_eq(questions, TIMERS_MAX);
}

Test(holds, the_cursor_starts_again_after_a_command_stops_early)
{
    cr_assert_eq(fire_burst(true), 16 + 20);
}
