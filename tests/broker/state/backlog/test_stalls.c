/* A bad record holds up no other, and fruitless work backs off. */
#include "broker/mqtt/levels.h"
#include "broker/state/model/streams.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/stalls/stalls.h"
#include "tests/broker/state/side_world.h"

TestSuite(stalls, .init = side_world_open, .fini = world_close);

static void enter_level(uint32_t level)
{
    f->at.level = level;
    set_limit("queue_head_max", "4");
}

static struct message_parts job_999(uint8_t qos)
{
    return (struct message_parts){
        .topic = bytes_str("t/a"), .payload = bytes_str("999"), .qos = qos};
}

/* Appends a record without a note to the only lane of this kind. */
static void plant_record(enum lane_kind kind)
{
    for (size_t i = 0; i < 2; i++) {
        size_t cursor = 0;
        struct lane *lane = NULL;
        do {
            lane = lanes_next(f->m[i]->lanes, &cursor);
            cr_assert_not_null(lane);
        } while (lane->kind != kind);
        lane_append(lane, &(struct lane_record){.id = machine_new_id(f->m[i]),
                                                .message = job_999(1)});
        if (kind == LANE_STREAM) {
            groups_get(f->m[i]->groups, lane->owner)->stream.at.next++;
        }
    }
}

static void plant_letter(uint8_t qos)
{
    for (size_t i = 0; i < 2; i++) {
        letters_keep(f->m[i], bytes_str(GROUP),
                     &(struct letter){.message = job_999(qos)});
    }
}

static void count_stall(void *count, const struct stall *stall)
{
    ++*(unsigned *)count;
}

static unsigned stall_count(void)
{
    unsigned count = 0;
    stalls_each(f->m[1], f->at.stamp_ms, count_stall, &count);
    return count;
}

static void expect_one_unusable(const char *owner)
{
    const struct unusable_records *records = stalls_unusable(f->m[0]);
    cr_assert_eq(records->count, 1);
    cr_assert(owner == NULL ||
              bytes_equal_str(buf_bytes(&records->owner), owner));
    cr_assert_eq(stall_count(), 0);
    fixture_check(f);
}

Test(stalls, an_unusable_job_becomes_a_dead_letter)
{
    enter_level(REFILL_ISOLATION_LEVEL);
    set_policy("declared=true");
    publish_range(0, 19, "t/a", 8);
    plant_record(LANE_GROUP);
    publish_range(20, 39, "t/a", 8);
    join(0, 1, false);
    settle();
    expect_acknowledged(0, 39);
    cr_assert_eq(read_letters(GROUP), 1);
    expect_one_unusable(GROUP);
    (void)request_letters(GROUP, true, 0);
    settle();
    cr_assert_eq(jobs[999].acknowledged, 1);
}

static void connect_device(void)
{
    struct consumer *c = &consumers[0];
    note_effects();
    c->node = 1;
    c->conn = ++last_conn;
    c->session = OPEN(f, .node = 1, .conn = c->conn, .client = "device",
                      .expiry_s = NEVER, .receive_max = 2);
}

static void subscribe_device(const char *filter)
{
    connect_device();
    (void)SUBSCRIBE(f, .node = 1, .session = consumers[0].session,
                    .conn = consumers[0].conn, .filter = filter, .qos = 1);
    leave(0);
}

static void expect_device_to_pass(enum lane_kind kind)
{
    publish_range(0, 19, "t/a", 8);
    plant_record(kind);
    publish_range(20, 39, "t/a", 8);
    connect_device();
    settle();
    expect_acknowledged(0, 39);
}

Test(stalls, an_unusable_message_of_a_session_is_kept)
{
    enter_level(REFILL_ISOLATION_LEVEL);
    subscribe_device("t/#");
    expect_device_to_pass(LANE_SESSION);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 1);
    expect_one_unusable("device");
}

static void subscribe_device_to_stream(void)
{
    struct buf batch = {0};
    stream_propose_record(
        &batch, bytes_str("s"),
        &(struct stream_record){bytes_str("t/#"), 86400000, 1U << 20, {0}});
    cr_assert_not(fixture_batch(f, 1, buf_bytes(&batch)).ignored);
    buf_close(&batch);
    subscribe_device("$stream/s");
}

Test(stalls, a_reader_passes_an_unusable_message)
{
    enter_level(REFILL_ISOLATION_LEVEL);
    subscribe_device_to_stream();
    expect_device_to_pass(LANE_STREAM);
    expect_one_unusable(NULL);
}

Test(stalls, a_replay_passes_an_unusable_letter)
{
    enter_level(REFILL_ISOLATION_LEVEL);
    set_policy("declared=true");
    plant_letter(1);
    plant_record(LANE_NAMED);
    plant_letter(0);
    struct machine_result result = request_letters(GROUP, true, 0);
    settle();
    cr_assert_not(outcome_of(GROUP, result).pending);
    cr_assert_eq(group_waiting(the_group()), 2);
    cr_assert_eq(lanes_find(f->m[0]->lanes, bytes_str(GROUP))->count, 1);
    expect_one_unusable(GROUP);
}

Test(stalls, a_stuck_replay_backs_off_until_the_level_rises,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(REFILL_ISOLATION_LEVEL);
    enter_level(AWAITED_TIMERS_LEVEL);
    set_policy("declared=true");
    plant_letter(0);
    (void)request_letters(GROUP, true, 0);
    publish_range(0, 39, "t/a", 8);
    join(0, 1, false);
    settle();
    expect_acknowledged(0, 39);
    uint64_t index = f->at.index;
    pass_seconds(60);
    cr_assert_lt(f->at.index - index, 100);
    cr_assert_eq(stall_count(), 1);

    leave(0);
    enter_level(REFILL_ISOLATION_LEVEL);
    pass_seconds(20);
    cr_assert_eq(group_waiting(the_group()), 1);
    cr_assert_eq(stall_count(), 0);
}

Test(stalls, each_command_of_the_leader_backs_off)
{
    static const enum command_type types[] = {
        COMMAND_FIRE,   COMMAND_EXPIRE,   COMMAND_SETTLE,
        COMMAND_REPLAY, COMMAND_FANOUT,   COMMAND_REVOKE,
        COMMAND_REFILL, COMMAND_SHELVE,   COMMAND_SHELVE_BLOCKED,
        COMMAND_CLOCK,  COMMAND_SET_ASIDE};
    enter_level(MACHINE_LEVEL_MAX);
    set_policy("declared=true max_age_s=1");
    publish_range(0, 0, "t/a", 8);
    f->at.stamp_ms += 2000; /* EXPIRE has work, but gets no budget */
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        const struct stall_key key = {STALL_COMMAND, types[i]};
        struct command c;
        memset(&c, 0, sizeof c);
        c.type = types[i];
        if (c.type == COMMAND_CLOCK) {
            c.clock.action = CLOCK_CONTINUE;
        }
        for (unsigned n = 0; n < STALL_ATTEMPTS; n++) {
            cr_assert_eq(stall_resume_ms(f->m[1], key), 0);
            (void)fixture_apply(f, 1, &c);
        }
        cr_expect_gt(stall_resume_ms(f->m[1], key), f->at.stamp_ms, "%zu", i);
    }
    fixture_expire(f);
    cr_assert_eq(stall_resume_ms(f->m[1], (struct stall_key){STALL_COMMAND,
                                                             COMMAND_EXPIRE}),
                 0);
    f->at.stamp_ms += STALL_COMMAND_WAIT_MS + STALL_QUIET_MS;
    cr_assert_eq(stall_count(), 0);
}

Test(stalls, occasional_fruitless_attempts_are_no_stall)
{
    for (unsigned n = 0; n < 3 * STALL_ATTEMPTS; n++) {
        f->at.stamp_ms += STALL_QUIET_MS;
        fixture_fire(f, f->at.stamp_ms);
        cr_assert_eq(stall_count(), 0);
    }
}
