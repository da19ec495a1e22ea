/* A step completes a job, cancels a time-out, stores its key and publishes its
 * message, or does none of that. */
#include "tests/broker/state/side_world.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"
#include "broker/state/commands/fanout.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/salvage/salvage.h"
#include "tests/storage/scratch.h"

#include <inttypes.h>

#define RESULTS        "$share/r/out"
#define RESULTS_POLICY "shared_group/r/out"

static void open_world(void)
{
    side_world_open();
    set_limit(RESULTS_POLICY, "declared=true");
}

TestSuite(steps, .init = open_world, .fini = world_close);

struct request {
    uint64_t key, job;
    const char *cancel, *owner, *topic, *name;
    const struct consumer *by;
    uint64_t delay_ms, until_ms;
    uint16_t packet_id;
    bool api, retain, delayed, subscribed, keeps_job;
};
#define STEP(...) step(&(const struct request){__VA_ARGS__})

static struct command command_of(const struct request *r)
{
    return (struct command){
        .type = COMMAND_STEP,
        .publish = {
            .session = r->by != NULL ? r->by->session : 0,
            .conn = r->by != NULL ? r->by->conn : 0,
            .packet_id = r->packet_id,
            .delayed = r->delayed || r->delay_ms > 0,
            .delay = r->delay_ms,
            .until_ms = r->until_ms,
            .delayed_id = bytes_str(r->name),
            .expiry_s = NEVER,
            .client_id = bytes_str("client"),
            .message = {.topic = bytes_str(r->topic != NULL ? r->topic : "out"),
                        .payload = bytes_str("4000"),
                        .qos = r->packet_id != 0 ? 2 : 1,
                        .retain = r->retain},
            .step = {.digest = {r->key, 7},
                     .job = r->job,
                     .keeps_job = r->keeps_job,
                     .cancel = bytes_str(r->cancel),
                     .owner = bytes_str(r->owner),
                     .api = r->api,
                     .subscribed = r->subscribed}}};
}

static struct machine_result step(const struct request *r)
{
    const struct command c = command_of(r);
    note_effects();
    return fixture_apply(f, r->by != NULL ? r->by->node : 1, &c);
}

static void expect_accepted(struct machine_result result)
{
    cr_assert_lt(result.reason, 0x80, "refusal %u", result.refusal);
    cr_assert(!result.duplicate && !result.ignored && result.refusal == 0);
}

static void expect_duplicate(struct machine_result result)
{
    cr_assert(result.duplicate && result.reason == 0 && !result.routed);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
}

static void expect_refused(struct machine_result result, uint8_t reason,
                           enum step_refusal refusal)
{
    cr_assert_eq(result.reason, reason, "0x%02x", result.reason);
    cr_assert_eq(result.refusal, refusal, "%u", result.refusal);
    cr_assert(!result.routed && !result.duplicate);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
}

static uint64_t results(void)
{
    return group_unfinished(
        groups_named(machine_groups(f->m[0]), bytes_str(RESULTS)));
}

static uint64_t keys(void)
{
    return fixture_backlog(f).dedup_keys;
}

static uint64_t time_outs(void)
{
    return delayed_count(machine_delayed(f->m[0]));
}

static void set_time_out(const char *name, const char *user)
{
    cr_assert_eq(PUBLISH(f, .topic = "close", .payload = "x", .qos = 1,
                         .delayed = true, .delay_ms = 5000, .name = name,
                         .username = user)
                     .reason,
                 0);
}

/* Consumer 0 holds job 1. Returns its id. */
static uint64_t hold_job(const char *policy, bool durable)
{
    set_policy(policy);
    consumers[0].answer = hold_all;
    join(0, 1, durable);
    publish_jobs(1, 1, 1);
    settle();
    take_census();
    cr_assert_eq(census[1].place, IN_MEMBER);
    return census[1].job_id;
}

/* An offline session with room for one message. */
static void add_short_queue(unsigned number, const char *filter)
{
    char name[16];
    (void)snprintf(name, sizeof name, "s%u", number);
    uint64_t conn = 1000 + number;
    uint64_t s = OPEN(f, .node = 1, .conn = conn, .client = name,
                      .expiry_s = NEVER, .queue_max = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = s, .filter = filter,
                    .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
}

/* ---- keys */

Test(steps, a_repeat_has_no_effect_until_the_window_has_passed)
{
    expect_accepted(STEP(.key = 1));
    pass_ms(HAS_LEVEL(DEDUP_WINDOW_LEVEL) ? 599999 : 119999);
    expect_duplicate(STEP(.key = 1));
    fixture_check(f);
    expect_duplicate(STEP(.key = 1, .retain = true));
    cr_assert_eq(results(), 1);
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 0);
    pass_ms(101);
    cr_assert_eq(keys(), 0, "a repeat does not extend the window");
    expect_accepted(STEP(.key = 1));
}

Test(steps, the_limit_refuses_new_keys_and_forgets_none)
{
    set_limit("dedup_max", "2");
    set_limit("dedup_window", "10");
    expect_accepted(STEP(.key = 1));
    expect_accepted(STEP(.key = 2));
    set_time_out("order", NULL);
    /* An ended name remembers the key of its payment. */
    const char *name = HAS_LEVEL(TIMEOUT_STATE_LEVEL) ? NULL : "order";
    expect_refused(STEP(.key = 3, .cancel = name), 0x97, STEP_KEYS_FULL);
    cr_assert_eq(time_outs(), 1);
    expect_duplicate(STEP(.key = 1));
    pass_ms(10100);
    expect_accepted(STEP(.key = 3));
}

Test(steps, the_default_limit_grows_on_large_nodes)
{
    set_limit("queue_memory_auto", "268435456");
    set_limit(ENDED_MEMORY_SETTING, "100000000");
    cr_assert_eq(fixture_backlog(f).dedup_max, DEDUP_KEYS_DEFAULT);
    set_limit(ENDED_MEMORY_SETTING, "800000000");
    cr_assert_eq(fixture_backlog(f).dedup_max,
                 machine_level(f->m[0]) >= DEDUP_MEMORY_LEVEL
                     ? 10000000
                     : DEDUP_KEYS_DEFAULT);
}

Test(steps, the_default_limit_follows_the_smallest_node)
{
    cr_assert_eq(fixture_backlog(f).dedup_max, DEDUP_KEYS_DEFAULT);
    set_limit("queue_memory_auto", "268435456");
    cr_assert_eq(fixture_backlog(f).dedup_max, DEDUP_KEYS_DEFAULT);
    set_limit("queue_memory_auto", "12000000");
    cr_assert_eq(fixture_backlog(f).dedup_max, 100000);
    set_limit("dedup_max", "5000000");
    cr_assert_eq(fixture_backlog(f).dedup_max, 5000000);
}

Test(steps, a_duplicate_at_qos_2_stores_its_packet_id)
{
    join(0, 1, true);
    const struct consumer *c = &consumers[0];
    expect_accepted(STEP(.key = 1, .by = c, .packet_id = 1));
    expect_duplicate(STEP(.key = 1, .by = c, .packet_id = 2));
    expect_refused(STEP(.key = 2, .cancel = "x", .by = c, .packet_id = 3), 0x83,
                   STEP_NOT_PENDING);
    for (uint16_t id = 1; id <= 3; id++) {
        const struct command_publish p = {.session = c->session,
                                          .packet_id = id};
        cr_assert_eq(machine_is_repeat(f->m[0], &p), id < 3);
    }
}

Test(steps, a_delayed_message_is_stored_once_and_fires_within_the_window)
{
    expect_accepted(STEP(.key = 1, .delay_ms = 500));
    expect_duplicate(STEP(.key = 1, .delay_ms = 500));
    pass_seconds(1);
    cr_assert_eq(results(), 1);
}

Test(steps, a_dead_letter_is_replayed_within_the_window)
{
    set_policy("declared=true");
    consumers[0].answer = reject_all;
    join(0, 1, false);
    expect_accepted(STEP(.key = 1, .topic = "t/a"));
    settle();
    cr_assert_eq(read_letters(GROUP), 1);
    consumers[0].answer = NULL;
    (void)request_letters(GROUP, true, 0);
    settle();
    expect_acknowledged(4000, 4000);
}

/* ---- refused messages */

static void expect_no_effect(const char *topic)
{
    uint64_t job = hold_job("declared=true", false);
    set_time_out("order", NULL);
    expect_refused(STEP(.key = 9, .job = job, .cancel = "order", .topic = topic,
                        .by = &consumers[0], .retain = true,
                        .subscribed = true),
                   0x97, STEP_OK);
    cr_assert(keys() == 0 && time_outs() == 1);
    cr_assert_eq(group_unfinished(the_group()), 1);
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 0);
}

Test(steps, a_group_that_rejects_leaves_no_trace)
{
    set_limit(RESULTS_POLICY, "declared=true max_messages=1");
    (void)publish_job(0, "out", 1, 0);
    expect_no_effect("out");
    set_limit(RESULTS_POLICY, "declared=true");
    expect_accepted(STEP(.key = 9));
}

Test(steps, nor_does_a_group_that_would_drop_the_result)
{
    set_limit(RESULTS_POLICY,
              "declared=true max_messages=1 overflow=drop_newest");
    (void)publish_job(0, "out", 1, 0);
    expect_no_effect("out");
}

/* Such a subscriber may be a mere observer, so it keeps no result. */
Test(steps, nor_does_a_full_session_beside_a_clean_subscriber)
{
    add_short_queue(0, "short");
    (void)fixture_interest(f, 2, true, "short");
    (void)publish_job(0, "short", 1, 0);
    expect_no_effect("short");
}

Test(steps, a_key_alone_passes_a_full_session_that_is_offline)
{
    add_short_queue(0, "short");
    (void)publish_job(0, "short", 1, 0);
    /* A cluster of one does not log interest, so only the command counts. */
    (void)fixture_interest(f, 2, true, "short");
    expect_refused(STEP(.key = 1, .topic = "short"), 0x97, STEP_OK);
    expect_accepted(STEP(.key = 1, .topic = "short", .subscribed = true));
    cr_assert(keys() == 1 && session_of(f, "s0").queued == 1);
}

Test(steps, a_full_session_does_not_stop_progress_that_has_a_reader)
{
    f->at.level = JOB_CONDITION_LEVEL;
    struct request progress = {.job = hold_job("declared=true", false),
                               .keeps_job = true,
                               .by = &consumers[0],
                               .topic = "short"};
    add_short_queue(0, "short");
    (void)publish_job(0, "short", 1, 0);
    expect_refused(step(&progress), 0x97, STEP_OK);
    progress.subscribed = true;
    expect_accepted(step(&progress));
    progress.subscribed = false;
    progress.retain = true;
    expect_accepted(step(&progress));
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 1);
}

Test(steps, one_queue_with_room_is_enough)
{
    add_short_queue(0, "out");
    (void)publish_job(0, "out", 1, 0);
    expect_accepted(STEP(.key = 1));
    cr_assert(results() == 2 && session_of(f, "s0").queued == 1);
}

Test(steps, expired_messages_make_room)
{
    add_short_queue(0, "short");
    (void)publish_sized(0, "short", 1, 1);
    fixture_forget(f);
    fixture_freeze(f, 1);
    uint64_t frozen = machine_hash(f->m[1]);
    f->at.stamp_ms += 2000;
    expect_accepted(STEP(.key = 1, .topic = "short"));
    fixture_forget_frozen(f, frozen);
}

Test(steps, a_message_without_subscribers_completes_its_step)
{
    uint64_t job = hold_job("declared=true", false);
    struct machine_result result =
        STEP(.key = 1, .job = job, .by = &consumers[0], .topic = "nobody");
    cr_assert_eq(result.reason, 0x10);
    cr_assert(keys() == 1 && group_unfinished(the_group()) == 0);
}

static void set_disk_percent(unsigned percent)
{
    char max[24];
    uint64_t used = fixture_backlog(f).disk_bytes;
    (void)snprintf(max, sizeof max, "%" PRIu64, used * 100 / percent);
    set_limit("queue_disk_max", max);
}

/* Only steps can free a disk that is full of their jobs. */
Test(steps, a_dead_letter_topic_does_not_stop_a_pipeline_on_a_full_disk)
{
    const struct consumer *c = &consumers[0];
    set_limit("queue_head_max", "8");
    set_limit(RESULTS_POLICY, "declared=true dead_letter=dead");
    uint64_t job = hold_job("declared=true", false);
    publish_range(100, 299, "t/a", 300);
    set_disk_percent(111);
    expect_refused(STEP(.job = job, .by = c), 0x97, STEP_OK);
    set_disk_percent(101);
    expect_refused(STEP(.key = 1), 0x97, STEP_OK);
    expect_accepted(STEP(.job = job, .by = c));
    cr_assert_eq(results(), 1);
}

Test(steps, a_refused_schedule_is_not_mistaken_for_a_fired_time_out)
{
    set_time_out("order", NULL);
    expect_refused(
        STEP(.key = 1, .cancel = "order", .delay_ms = 900, .until_ms = 1), 0x90,
        STEP_SCHEDULE_OVER);
    set_limit("delayed_max", "1");
    expect_refused(STEP(.key = 1, .delay_ms = 900), 0x97, STEP_OK);
    cr_assert(keys() == 0 && time_outs() == 1);
}

/* ---- fan-outs */

static void finish_fanouts(void)
{
    while (fixture_backlog(f).fanouts > 0) {
        (void)fixture_apply(
            f, 1, &(struct command){.type = COMMAND_FANOUT, .fanout_max = 5});
        fixture_check(f);
    }
}

Test(steps, a_fan_out_reaches_one_queue_even_if_all_have_filled_up)
{
    for (unsigned i = 0; i < 20; i++) {
        add_short_queue(i, "wide");
    }
    for (size_t i = 0; i < 2; i++) {
        fanouts_credit_charge(f->m[i]->fanouts, f->at.stamp_ms, 0,
                              FANOUT_CREDIT_MAX);
    }
    cr_assert_neq(publish_job(0, "wide", 1, 0).fanout_bytes, 0);
    struct machine_result result = STEP(.key = 1, .topic = "wide");
    expect_accepted(result);
    cr_assert_neq(result.fanout_bytes, 0);
    expect_duplicate(STEP(.key = 1, .topic = "wide"));
    finish_fanouts();
    cr_assert_eq(session_of(f, "s0").queued, 2);
    cr_assert_eq(session_of(f, "s1").queued, 1);
    machine_result_resolve(&result, false, true);
    cr_assert(result.reason < 0x80 && !result.missed, "it is never taken back");
    expect_refused(STEP(.key = 2, .topic = "wide"), 0x97, STEP_OK);
    cr_assert(keys() == 1 && fixture_backlog(f).fanouts == 0);
}

static bool leader_advances_fanouts(void)
{
    struct buf command = {0};
    bool advances = machine_propose_fanout(f->m[0], &command);
    buf_close(&command);
    return advances;
}

/* The jobs fill the disk while a fan-out of the results' topic is pending.
 * Returns the job that consumer 0 holds. */
static uint64_t fill_disk_during_fanout(void)
{
    set_limit("queue_head_max", "8");
    for (unsigned i = 0; i < MACHINE_RECEIVERS_FREE; i++) {
        add_short_queue(i, "out");
    }
    uint64_t job = hold_job("declared=true", false);
    publish_range(100, 299, "t/a", 300);
    for (size_t i = 0; i < 2; i++) {
        fanouts_credit_charge(f->m[i]->fanouts, f->at.stamp_ms, 0,
                              FANOUT_CREDIT_MAX);
    }
    cr_assert_neq(STEP(.key = 1).fanout_bytes, 0);
    set_disk_percent(101);
    cr_assert_not(leader_advances_fanouts());
    return job;
}

Test(steps, a_fan_out_does_not_stop_a_pipeline_on_a_full_disk)
{
    const struct consumer *c = &consumers[0];
    uint64_t job = fill_disk_during_fanout();
    set_disk_percent(111);
    expect_refused(STEP(.job = job, .by = c), 0x97, STEP_OK);
    set_disk_percent(101);
    expect_refused(STEP(.key = 2), 0x97, STEP_OK);
    expect_accepted(STEP(.job = job, .by = c));
    fixture_check(f);
    cr_assert(leader_advances_fanouts());
    set_disk_percent(111);
    cr_assert_not(leader_advances_fanouts());
    finish_fanouts();
    cr_assert_eq(results(), 2);
}

Test(steps, waiting_fan_outs_that_fill_their_share_do_not_stop_a_pipeline)
{
    uint64_t job = fill_disk_during_fanout();
    set_limit("queue_memory_max", "200000");
    set_disk_percent(50);
    for (uint64_t key = 2; STEP(.key = key).reason < 0x80; key++) {
        cr_assert_lt(key, 1000);
    }
    cr_assert(backlog_fanouts_are_full(f->m[0], FANOUT_OF_PUBLISHER));
    expect_refused(STEP(.job = job, .by = &consumers[0]), 0x97, STEP_OK);
    set_disk_percent(101);
    expect_accepted(STEP(.job = job, .by = &consumers[0]));
    cr_assert(leader_advances_fanouts());
}

/* ---- jobs */

static void complete_held_job(bool durable)
{
    uint64_t job = hold_job("declared=true", durable);
    join(1, 1, durable);
    expect_refused(STEP(.job = job, .by = &consumers[1]), 0x87,
                   STEP_JOB_NOT_DELIVERED);
    expect_refused(STEP(.job = job), 0x87, STEP_JOB_NOT_DELIVERED);
    expect_refused(STEP(.job = UINT64_MAX, .by = &consumers[0]), 0x87,
                   STEP_JOB_NOT_DELIVERED);
    expect_accepted(STEP(.job = job, .by = &consumers[0]));
    cr_assert(group_unfinished(the_group()) == 0 && keys() == 0);
    expect_refused(STEP(.job = job, .by = &consumers[0]), 0x80,
                   STEP_JOB_FINISHED);
    fixture_check(f);
    leave(0);
    join(0, 1, durable);
    settle();
    cr_assert(results() == 1 && jobs[1].deliveries == 1);
}

Test(steps, only_a_receiver_completes_a_job_and_only_once)
{
    complete_held_job(false);
}

Test(steps, the_same_in_a_persistent_session)
{
    complete_held_job(true);
}

/* As its worker would report it. */
static void time_out(uint64_t job)
{
    const struct group_entry *e = groups_entry(machine_groups(f->m[0]), job);
    struct buf list = {0};
    command_report_put(&list,
                       &(struct command_report){.kind = REPORT_TIMED_OUT,
                                                .session = e->member->session,
                                                .conn = e->member->conn,
                                                .member = e->member->row.key,
                                                .number = e->number,
                                                .job = job});
    note_effects();
    (void)fixture_apply(
        f, e->member->node,
        &(struct command){.type = COMMAND_ACK, .ack = {buf_bytes(&list), 1}});
    buf_close(&list);
    settle();
}

Test(steps, the_first_step_wins_even_from_a_member_that_timed_out)
{
    uint64_t job =
        hold_job("declared=true ack_timeout_s=1 retry_min_s=0", true);
    consumers[1].answer = hold_all;
    join(1, 1, true);
    time_out(job);
    cr_assert_eq(consumers[1].received, 1);
    expect_accepted(STEP(.job = job, .by = &consumers[0]));
    expect_refused(STEP(.job = job, .by = &consumers[1]), 0x80,
                   STEP_JOB_FINISHED);
    cr_assert(results() == 1 && group_unfinished(the_group()) == 0);
}

static void shelve_retries(unsigned from, unsigned to)
{
    consumers[0].answer = reject_all;
    publish_range(from, to, "t/a", 300);
    settle();
    consumers[0].answer = hold_all;
}

/* Job 100 has timed out at consumer 0, and is in a retry lane. */
static uint64_t shelve_late_job(void)
{
    f->at.level = 4;
    set_limit("queue_head_max", "8");
    set_policy("declared=true on_reject=retry retry_min_s=60 ack_timeout_s=5");
    consumers[0].answer = hold_all;
    join(0, 1, false);
    shelve_retries(50, 99);
    publish_range(100, 100, "t/a", 300);
    settle();
    time_out_job(0, 100);
    shelve_retries(101, 149);
    fixture_check(f);
    take_census();
    cr_assert_eq(census[100].place, IN_RETRY_LANE);
    cr_assert_eq(lane_stubs_count(f->m[0]->lanes), count_in(IN_RETRY_LANE));
    return census[100].job_id;
}

static void expect_late_job_to_end(void)
{
    settle();
    cr_assert_eq(group_waiting(the_group()), 99);
    consumers[0].answer = NULL;
    pass_seconds(61);
    cr_assert_eq(dropped_in_all() + lane_stubs_count(f->m[0]->lanes), 0);
    cr_assert_eq(group_unfinished(the_group()), 0);
    cr_assert_eq(jobs[100].deliveries, 1);
}

Test(steps, at_level_4_a_step_completes_a_job_on_disk)
{
    const struct consumer *c = &consumers[0];
    uint64_t job = shelve_late_job();
    cr_assert_eq(STEP(.job = job).refusal, STEP_JOB_NOT_DELIVERED);
    expect_accepted(STEP(.job = job, .by = c));
    fixture_check(f);
    expect_refused(STEP(.job = job, .by = c), 0x80, STEP_JOB_FINISHED);
    expect_late_job_to_end();
    expect_refused(STEP(.job = job, .by = c), 0x80, STEP_JOB_FINISHED);
    cr_assert_eq(results(), 1);
}

Test(steps, so_does_a_late_puback)
{
    uint64_t job = shelve_late_job();
    (void)fixture_ack(f, 1, COMMAND_ACK_GROUP, 0, job, consumers[0].session);
    expect_late_job_to_end();
}

Test(steps, a_purged_job_on_disk_is_finished)
{
    uint64_t job = shelve_late_job();
    (void)fixture_apply(
        f, 1,
        &(struct command){.type = COMMAND_DRAIN,
                          .drain = {.group = bytes_str(GROUP), .max = 1000}});
    expect_refused(STEP(.job = job, .by = &consumers[0]), 0x80,
                   STEP_JOB_FINISHED);
}

/* ---- time-outs */

Test(steps, an_order_is_paid_or_closed)
{
    set_time_out("paid", "shop");
    set_time_out("late", "shop");
    expect_refused(STEP(.key = 1, .cancel = "paid", .owner = "other"), 0x83,
                   STEP_NOT_PENDING);
    expect_refused(STEP(.key = 1, .cancel = "paid", .owner = "shop", .api = 1),
                   0x83, STEP_NOT_PENDING);
    f->at.stamp_ms += 6000; /* due, but not fired */
    expect_accepted(STEP(.key = 1, .cancel = "paid", .owner = "shop"));
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    expect_duplicate(STEP(.key = 1, .cancel = "paid", .owner = "shop"));
    expect_refused(STEP(.key = 2, .cancel = "late", .owner = "shop"), 0x83,
                   STEP_NOT_PENDING);
    cr_assert(results() == 1 && keys() == 1);
}

Test(steps, a_failed_condition_leaves_the_other_one_alone)
{
    uint64_t job = hold_job("declared=true", false);
    const struct consumer *c = &consumers[0];
    expect_refused(STEP(.key = 1, .job = job, .cancel = "order", .by = c), 0x83,
                   STEP_NOT_PENDING);
    set_time_out("order", NULL);
    expect_refused(STEP(.key = 1, .job = job, .cancel = "order"), 0x87,
                   STEP_JOB_NOT_DELIVERED);
    cr_assert(time_outs() == 1 && group_unfinished(the_group()) == 1);
    expect_accepted(STEP(.key = 1, .job = job, .cancel = "order", .by = c));
    cr_assert(time_outs() == 0 && group_unfinished(the_group()) == 0);
}

Test(steps, a_time_out_can_be_replaced_while_it_is_pending)
{
    set_time_out("order", NULL);
    expect_accepted(
        STEP(.key = 1, .cancel = "order", .name = "order", .delay_ms = 9000));
    pass_seconds(6);
    cr_assert(time_outs() == 1 && results() == 0);
    /* Due at once, while its group is full: the old one must not just vanish.
     */
    set_limit(RESULTS_POLICY, "declared=true max_messages=1");
    (void)publish_job(0, "out", 1, 0);
    expect_accepted(STEP(.key = 2, .name = "order", .delayed = true));
    pass_seconds(1);
    cr_assert(time_outs() == 0 && results() == 2);
}

/* ---- salvage */

static struct tables *damage_page(uint64_t key)
{
    char name[8];
    (void)snprintf(name, sizeof name, "t%02u", (unsigned)ROW_DEDUP);
    tables_close(f->tables[1]);
    struct poke p = poke_begin(f->dirs[1], name, MDB_INTEGERKEY);
    cr_assert(poke_flip(&p, &key, sizeof key, 100) &&
              poke_flip(&p, &key, sizeof key, 130));
    poke_end(&p);
    struct env_options options = scratch_options("unused", "state");
    options.path = f->dirs[1];
    options.version = TABLE_FORMAT_WIDE;
    struct tables *damaged = NULL;
    cr_assert_eq(tables_open(&damaged, &options, error_line), 0);
    return damaged;
}

static void note_key(void *key, const struct row *row)
{
    *(uint64_t *)key = row->key;
}

Test(steps, salvage_reports_lost_keys_and_loses_no_result)
{
    uint64_t job = hold_job("declared=true", false);
    expect_accepted(STEP(.key = 1));
    pass_ms(5000);
    expect_accepted(STEP(.key = 2));
    fixture_forget(f);
    uint64_t last_page = 0;
    dedup_rows(f->m[1]->dedup, note_key, &last_page);
    struct buf batch = {0};
    const struct command c =
        command_of(&(struct request){.job = job, .by = &consumers[0]});
    command_encode(&batch, &c);
    expect_accepted(fixture_batch(f, 1, buf_bytes(&batch)));

    scratch_make();
    struct salvage *s = salvage_create();
    struct tables *from = damage_page(last_page);
    char directory[sizeof f->dirs[1]] = "/tmp/salvage-XXXXXX";
    f->tables[1] = fixture_tables(directory);
    cr_assert_eq(salvage_load(s, from, f->tables[1], error_line), 0);
    salvage_apply(s, &f->at, buf_bytes(&batch));
    cr_assert_eq(salvage_finish(s, &f->at, bytes_str("at"), error_line), 0);
    const struct salvage_report *report = salvage_report(s);
    cr_assert(report->lost_key_pages == 1 && report->skipped_commands == 1 &&
              report->refused_messages == 0 && report->loss_count == 0);
    salvage_destroy(s);
    tables_close(from);
    scratch_remove();
    buf_close(&batch);

    fixture_remove(f->dirs[1]);
    memcpy(f->dirs[1], directory, sizeof directory);
    for (size_t i = 0; i < 2; i++) {
        machine_destroy(f->m[i]);
        f->m[i] = fixture_machine(f, i);
        fixture_load(f->m[i], f->tables[1]);
    }
    cr_assert(results() == 3 && group_unfinished(the_group()) == 1);
    expect_duplicate(STEP(.key = 1));
    expect_accepted(STEP(.key = 2));
}
