/* A bridge's incoming messages that a full queue refuses. */
#include "base/rand.h"
#include "broker/state/backlog/incoming_plan.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/bridges.h"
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

/* Jobs take turns on the topics, and every fifth is retained. */
static uint8_t bring_in(unsigned job)
{
    char topic[16];
    char payload[16];
    (void)snprintf(topic, sizeof topic, "t/%u", job % TOPICS);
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
