/* A bridge's incoming messages that a full queue refuses. */
#include "base/rand.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/incoming_plan.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/subs.h"
#include "tests/broker/state/queue_world.h"

#define CLIENT "local.up"
#define TOPICS 7U

static unsigned consumed[TOPICS];

static void open_bridge(void)
{
    char name[BRIDGE_SETTING_SIZE];
    struct buf value = {0};
    const struct bridge_record record = {.local_id = bytes_str(CLIENT)};
    world_open();
    f->at.level = BRIDGE_LEVEL;
    bridge_record_encode(&value, &record);
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bridge_setting_name(name, record.local_id),
                    buf_bytes(&value)}};
    (void)fixture_apply(f, 1, &c);
    buf_close(&value);
    set_policy("declared=true max_messages=3");
}

TestSuite(incoming, .init = open_bridge, .fini = world_close);

/* Every fifth job is retained. */
static uint8_t bring_to(const char *topic, unsigned job)
{
    char payload[16];
    (void)snprintf(payload, sizeof payload, "%u", job);
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.bridged = true,
                    .client_id = bytes_str(CLIENT),
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str(topic),
                                .payload = bytes_str(payload),
                                .qos = 1,
                                .retain = job % 5 == 0}}};
    note_effects();
    uint8_t reason = fixture_apply(f, 1, &c).reason;
    note_effects();
    return reason;
}

/* Jobs take turns on the topics. */
static uint8_t bring_in(unsigned job)
{
    char topic[16];
    (void)snprintf(topic, sizeof topic, "t/%u", job % TOPICS);
    return bring_to(topic, job);
}

static uint64_t stored(void)
{
    return bridge_incoming_of(f->m[0], bytes_str(CLIENT)).messages;
}

static bool retry(void)
{
    f->at.stamp_ms += 1;
    incoming_plan_grant(f->m[1], bytes_str(CLIENT), f->at.stamp_ms);
    bool proposed = fixture_refill_once(f);
    note_effects();
    return proposed;
}

static enum answer check_order(unsigned job)
{
    cr_assert_eq(job / TOPICS, consumed[job % TOPICS]++);
    return ANSWER_ACK;
}

Test(incoming, they_are_stored_only_from_their_level_on)
{
    publish_jobs(0, 2, 1);
    cr_assert_eq(bring_in(3), f->at.level < BRIDGE_INCOMING_LEVEL
                                  ? REASON_QUOTA_EXCEEDED
                                  : 0);
    f->at.level = BRIDGE_INCOMING_LEVEL;
    cr_assert_eq(bring_in(4), 0);
    cr_assert_gt(stored(), 0);
}

Test(incoming, a_queue_that_stays_full_costs_few_log_entries)
{
    unsigned attempts = 0;
    f->at.level = BRIDGE_INCOMING_LEVEL;
    publish_jobs(0, 2, 1);
    cr_assert_eq(bring_in(3), 0);
    for (unsigned poll = 0; poll < 1200; poll++) {
        f->at.stamp_ms += 49;
        attempts += retry();
    }
    cr_assert(attempts > 10 && attempts < 25, "%u in a minute", attempts);
    cr_assert_eq(stored(), 1);
}

Test(incoming, a_queue_that_stops_refusing_gets_those_that_it_refused)
{
    f->at.level = BRIDGE_INCOMING_LEVEL;
    set_policy("declared=true");
    (void)fixture_setting(f, "durable_queues", "true");
    (void)fixture_setting(f, "shared_group/$queue/t/#",
                          "declared=false max_messages=3 paused=true");
    uint64_t worker =
        OPEN(f, .node = 1, .conn = 9, .client = "w", .clean = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = worker,
                    .filter = "$queue/t/#", .qos = 1);
    for (unsigned job = 0; job < 20; job++) {
        cr_assert_eq(bring_in(job), 0);
    }
    (void)CLOSE(f, .node = 1, .conn = 9, .session = worker);
    cr_assert_eq(stored(), 17);
    f->at.stamp_ms += GROUP_FULL_GRACE_MS;
    cr_assert_eq(bring_in(20), 0); /* it waits too, but the queue misses it */
    while (retry()) {
    }
    cr_assert_eq(group_waiting(the_group()), 21);
    const struct group *queue =
        groups_named(machine_groups(f->m[0]), bytes_str("$queue/t/#"));
    cr_assert_eq(group_waiting(queue), 20);
    fixture_check(f);
}

Test(incoming, each_arrives_once_and_in_order_through_restarts)
{
    struct rand random;
    unsigned published = 0;
    rand_seed(&random, 1);
    f->at.level = BRIDGE_INCOMING_LEVEL;
    consumers[0].answer = check_order;
    for (unsigned step = 1; step <= 3000; step++) {
        uint64_t draw = rand_below(&random, 10);
        if (draw < 3) {
            cr_assert_eq(bring_in(published++), 0);
        } else if (draw < 5) {
            (void)retry();
        } else {
            (void)react_once();
        }
        if (step == 1000) {
            cr_assert_eq(stored(), published - 3);
            join(0, 1, false);
        }
        if (step % 350 == 0) {
            fixture_check(f);
        }
    }
    do {
        settle();
    } while (retry());
    cr_assert_eq(stored(), 0);
    expect_acknowledged(0, published - 1);
}

/* ---- receivers that come and go */

static void retry_all(void)
{
    for (unsigned round = 0; round < 1000 && stored() > 0; round++) {
        f->at.stamp_ms += 1000;
        (void)retry();
        settle();
    }
    cr_assert_eq(stored(), 0);
}

static void end_group(const char *name)
{
    const struct command c = {
        .type = COMMAND_END_GROUP,
        .end_group = {.group = bytes_str(name), .undeclares = true}};
    cr_assert_eq(fixture_apply(f, 1, &c).reason, 0);
    note_effects();
}

static void declare(const char *setting, const char *words)
{
    cr_assert_not(fixture_setting(f, setting, words).ignored);
    note_effects();
}

static uint64_t waiting_in(const char *name)
{
    return group_waiting(
        groups_named(machine_groups(f->m[0]), bytes_str(name)));
}

Test(incoming, they_become_dead_letters_of_a_queue_that_ends)
{
    f->at.level = BRIDGE_INCOMING_LEVEL;
    declare("shared_group/other/t/#", "declared=true");
    for (unsigned job = 0; job < 20; job++) {
        cr_assert_eq(bring_in(job), 0);
    }
    end_group(GROUP);
    fixture_check(f);
    retry_all();
    cr_assert_eq(read_letters(GROUP), 20);
    for (unsigned job = 0; job < 20; job++) {
        cr_assert_eq(jobs[job].letters, 1);
        cr_assert_eq(jobs[job].reason, LETTER_NO_CONSUMER);
    }
    cr_assert_eq(waiting_in("$share/other/t/#"), 20);
    cr_assert_eq(read_letters("$share/other/t/#"), 0);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 0);
    fixture_check(f);
}

/* The session has room for one message. */
static void abandon_session(const char *filter)
{
    uint64_t session = OPEN(f, .node = 1, .conn = 9, .client = "gone",
                            .expiry_s = NEVER, .queue_max = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = session,
                    .filter = filter, .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 9, .session = session);
    note_effects();
}

Test(incoming, they_are_kept_if_their_only_session_ends)
{
    const struct command kick = {.type = COMMAND_KICK,
                                 .kick = {bytes_str("gone"), true}};
    f->at.level = BRIDGE_INCOMING_LEVEL;
    abandon_session("u/#");
    for (unsigned job = 0; job < 10; job++) {
        cr_assert_eq(bring_to("u/a", job), 0);
    }
    cr_assert_eq(stored(), 9);
    (void)fixture_apply(f, 1, &kick);
    fixture_expire(f);
    retry_all();
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 9);
    fixture_check(f);
}

/* Allows 16 lanes, and blocks twice as many topics below `parent`. */
static void exhaust_lanes(const char *parent)
{
    char topic[16];
    f->at.level = BRIDGE_INCOMING_LEVEL;
    (void)fixture_setting(f, "queue_memory_max", "40960");
    for (unsigned job = 100; job < 132; job++) {
        (void)snprintf(topic, sizeof topic, "%s/%u", parent, job);
        cr_assert_eq(bring_to(topic, job), 0);
    }
    f->at.stamp_ms += 1;
}

static enum answer check_rising(unsigned job)
{
    if (job < 100) {
        cr_assert_eq(job, consumed[0]++);
    }
    return ANSWER_ACK;
}

Test(incoming, a_shared_lane_keeps_the_order_while_receivers_change)
{
    unsigned job = 0;
    uint64_t member =
        OPEN(f, .node = 1, .conn = 8, .client = "m", .clean = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = 8, .session = member,
                    .filter = "$share/late/+/x", .qos = 0);
    declare("shared_group/early/t/+", "declared=true");
    exhaust_lanes("t");
    cr_assert_eq(bring_to("t/x", job++), 0);
    const uint64_t lanes =
        bridge_incoming_of(f->m[0], bytes_str(CLIENT)).topics;
    for (unsigned change = 0; change < 4; change++) {
        if (change == 0) {
            declare("shared_group/new/t/x", "declared=true");
        } else if (change == 1) {
            declare("shared_group/late/+/x", "declared=true");
        } else if (change == 2) {
            end_group("$share/early/t/+");
        } else {
            abandon_session("#");
        }
        fixture_check(f);
        cr_assert_eq(bring_to("t/x", job++), 0);
        cr_assert_eq(bridge_incoming_of(f->m[0], bytes_str(CLIENT)).topics,
                     lanes, "change %u has split the topic", change);
    }
    consumers[0].answer = check_rising;
    join(0, 1, false);
    retry_all();
    expect_acknowledged(0, job - 1);
}

static uint64_t oldest_id(const char *filter)
{
    return filter_oldest_id(filter_find(f->m[0], bytes_str(filter)));
}

Test(incoming, a_filter_is_as_old_as_its_oldest_remaining_subscription)
{
    const struct command kick = {.type = COMMAND_KICK,
                                 .kick = {bytes_str("gone"), true}};
    uint64_t session =
        OPEN(f, .node = 1, .conn = 8, .client = "stays", .expiry_s = NEVER);
    abandon_session("u/#");
    const uint64_t first = oldest_id("u/#");
    (void)SUBSCRIBE(f, .node = 1, .conn = 8, .session = session,
                    .filter = "u/#", .qos = 1);
    cr_assert_eq(oldest_id("u/#"), first);
    (void)fixture_apply(f, 1, &kick);
    fixture_expire(f);
    cr_assert_gt(oldest_id("u/#"), first);
    cr_assert_neq(oldest_id("u/#"), UINT64_MAX);
}

Test(incoming, a_shared_lane_holds_up_no_topic_with_another_queue)
{
    f->at.level = BRIDGE_INCOMING_LEVEL;
    declare("shared_group/healthy/u/orders", "declared=true");
    abandon_session("u/#");
    f->at.stamp_ms += 1;
    exhaust_lanes("u");
    cr_assert_eq(stored(), 31);
    fixture_check(f);
    cr_assert_eq(bring_to("u/orders", 1), 0);
    cr_assert_eq(waiting_in("$share/healthy/u/orders"), 1);
}

/* Without its queue, the topic resembles those of the older lane. */
Test(incoming, a_topic_stays_in_its_shared_lane_when_its_queue_ends)
{
    f->at.level = BRIDGE_INCOMING_LEVEL;
    declare("shared_group/narrow/t/x/+", "declared=true");
    f->at.stamp_ms += 1;
    exhaust_lanes("t");
    cr_assert_eq(bring_to("t/x/a", 0), 0);
    end_group("$share/narrow/t/x/+");
    fixture_check(f);
    cr_assert_eq(bring_to("t/x/a", 1), 0);
    const struct session *s =
        bridge_incoming_session(f->m[0], bytes_str(CLIENT));
    const struct held_topic *newest = container_of(
        s->durable->queue.held->turns.prev, struct held_topic, link);
    cr_assert_eq(newest->count, 2);
}
