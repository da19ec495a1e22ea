/* What the broker itself publishes at QoS 0 is a job for queues. */
#include "tests/broker/state/levels/both_sides.h"

#include "broker/state/commands/fanout.h"

static void declare(void)
{
    set_policy("declared=true");
}

/* A persistent session, which stays connected. */
static void add_device(void)
{
    uint64_t session =
        OPEN(f, .node = 1, .conn = 90, .client = "device", .expiry_s = NEVER);
    (void)SUBSCRIBE(f, .node = 1, .conn = 90, .session = session,
                    .filter = "t/#", .qos = 1);
}

static void expect_others_at_qos0(void)
{
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(effect_at(f, EFFECT_PUBLISH, 0)->qos, 0);
}

/* The QoS of the job that waits; -1: there is none. */
static int waiting_qos(void)
{
    const struct group_entry *e = groups_oldest(the_group());
    return e != NULL ? e->qos : -1;
}

static void fire_after(uint64_t ms)
{
    fixture_check(f);
    fixture_again(f);
    f->at.stamp_ms += ms + 10;
    fixture_fire(f, f->at.stamp_ms);
}

TEST_BOTH_SIDES(broker_jobs, a_message_without_a_qos_is_stored,
                BROKER_JOBS_LEVEL)
{
    declare();
    add_device();
    uint64_t id = PUBLISH(f, .topic = "t/a", .payload = "1", .retain = true,
                          .is_job = has_level)
                      .id;
    expect_others_at_qos0();
    cr_assert_eq(waiting_qos(), has_level ? 1 : -1);
    cr_assert(!has_level || groups_oldest(the_group())->body->row.key == id);
    const struct retained_item *kept =
        retained_get(machine_retained(f->m[0]), bytes_str("t/a"));
    cr_assert_eq(kept->body->message->qos, 0);
    fixture_check(f);
}

TEST_BOTH_SIDES(broker_jobs, a_named_time_out_survives_its_consumer,
                BROKER_JOBS_LEVEL)
{
    declare();
    add_device();
    consumers[0].answer = hold_all;
    join(0, 1, false);
    (void)PUBLISH(f, .topic = "t/a", .payload = "1", .delayed = true,
                  .delay_ms = 1000, .name = "order");
    fire_after(1000);
    expect_others_at_qos0();
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
    leave(0);
    cr_assert_eq(group_unfinished(the_group()), has_level);
}

TEST_BOTH_SIDES(broker_jobs, a_named_time_out_that_is_due_at_once_too,
                BROKER_JOBS_LEVEL)
{
    declare();
    (void)PUBLISH(f, .topic = "t/a", .payload = "1", .delayed = true,
                  .name = "order");
    cr_assert_eq(waiting_qos(), has_level);
}

TEST_BOTH_SIDES(broker_jobs, a_replayed_time_out_too, BROKER_JOBS_LEVEL)
{
    (void)PUBLISH(f, .topic = "t/a", .payload = "1", .delayed = true,
                  .name = "order");
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 1);
    declare();
    (void)request_letters(LETTERS_UNMATCHED, true, 0);
    settle();
    cr_assert_eq(waiting_qos(), has_level);
}

Test(broker_jobs, an_explicit_qos_0_without_a_name_stays)
{
    open_at_level(BROKER_JOBS_LEVEL);
    declare();
    (void)PUBLISH(f, .topic = "t/a", .payload = "1");
    cr_assert_eq(waiting_qos(), -1);
    (void)PUBLISH(f, .topic = "t/a", .payload = "2", .delayed = true,
                  .delay_ms = 1000);
    fire_after(1000);
    cr_assert_eq(waiting_qos(), 0);
    world_close();
}

Test(broker_jobs, a_repeating_message_without_a_qos_is_a_job_each_time)
{
    open_at_level(BROKER_JOBS_LEVEL);
    declare();
    add_device();
    consumers[0].answer = hold_all;
    join(0, 1, false);
    (void)PUBLISH(f, .topic = "t/a", .payload = "1", .delayed = true,
                  .delay_ms = 1000, .every_s = 1, .is_job = true);
    for (unsigned i = 1; i <= 2; i++) {
        fire_after(1000);
        expect_others_at_qos0();
        cr_assert_eq(group_inflight(the_group()), i);
    }
    world_close();
}

Test(broker_jobs, a_full_queue_refuses_it_for_all)
{
    open_at_level(BROKER_JOBS_LEVEL);
    set_policy("declared=true max_messages=1");
    cr_assert_eq(
        PUBLISH(f, .topic = "t/a", .payload = "1", .is_job = true).reason, 0);
    cr_assert_eq(
        PUBLISH(f, .topic = "t/a", .payload = "2", .is_job = true).reason,
        0x97);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    world_close();
}

Test(broker_jobs, a_group_in_memory_gets_it_at_qos_0)
{
    open_at_level(BROKER_JOBS_LEVEL);
    set_limit("shared_group/q/t/a", "declared=true");
    set_policy("durable=false");
    join(0, 1, false);
    cr_assert_not(the_group()->durable);
    (void)PUBLISH(f, .topic = "t/a", .payload = "1", .is_job = true);
    cr_assert_eq(effect_at(f, EFFECT_GROUP_DELIVER, 0)->n, 0);
    cr_assert_eq(group_unfinished(the_group()), 0);
    world_close();
}

Test(broker_jobs, a_fan_out_reaches_every_queue_and_no_session)
{
    open_at_level(BROKER_JOBS_LEVEL);
    declare();
    add_device();
    for (unsigned i = 0; i < 100; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "shared_group/q%u/t/#", i);
        set_limit(name, "declared=true");
    }
    uint64_t count = 0;
    while (fanouts_count(f->m[0]->fanouts) == 0) {
        cr_assert_lt(++count, 5000);
        f->at.stamp_ms = 1000000; /* so that the credit runs out */
        (void)PUBLISH(f, .topic = "t/a", .payload = "1", .is_job = true);
    }
    fixture_check(f);
    const struct command c = {.type = COMMAND_FANOUT, .fanout_max = 1000};
    (void)fixture_apply(f, 1, &c);
    cr_assert_eq(fanouts_count(f->m[0]->fanouts), 0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(group_unfinished(the_group()), count);
    world_close();
}
