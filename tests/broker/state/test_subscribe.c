/* Retained messages of new subscriptions, routes, groups' life. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;
static uint64_t s;

static void setup(void)
{
    f = fixture_open();
    s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60,
             .receive_max = 10);
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(subscribe, .init = setup, .fini = teardown);

static void retain(const char *topic, uint8_t qos)
{
    (void)PUBLISH(f, .topic = topic, .payload = topic, .qos = qos,
                  .retain = true);
}

static void retain_many(int n)
{
    char topic[16];
    for (int i = 0; i < n; i++) {
        (void)snprintf(topic, sizeof topic, "r/%04d", i);
        retain(topic, 1);
    }
}

static size_t subscribe(const char *filter, uint8_t qos, uint8_t handling)
{
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = filter,
                    .qos = qos, .handling = handling, .id = 5);
    return effects_of(f, EFFECT_DELIVER);
}

Test(subscribe, retained_messages_are_delivered_with_their_flag)
{
    retain("a", 2);
    retain("b", 1);
    retain("q0", 0);
    cr_assert_eq(subscribe("#", 1, 0), 2, "QoS 0 is not queued");
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert_str_eq(e->topic, "a");
    cr_assert(e->retain && e->qos == 1 && e->seq == 1);
    cr_assert(e->id_count == 1 && e->ids[0] == 5);
}

Test(subscribe, retain_handling_decides)
{
    retain("a", 1);
    cr_assert_eq(subscribe("a", 1, 1), 1, "new");
    cr_assert_eq(subscribe("a", 1, 1), 0, "there already");
    cr_assert_eq(subscribe("a", 1, 0), 1, "always");
    cr_assert_eq(subscribe("+", 1, 2), 0, "never");
}

Test(subscribe, retain_handling_1_knows_a_resumed_sessions_subscription)
{
    retain("a", 1);
    (void)subscribe("a", 1, 2);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    cr_assert_eq(subscribe("a", 1, 1), 0);
}

Test(subscribe, shared_subscriptions_get_no_retained_messages)
{
    retain("a", 1);
    cr_assert_eq(subscribe("$share/g/a", 1, 0), 0);
}

Test(subscribe, no_local_holds_for_retained_messages)
{
    (void)PUBLISH(f, .session = s, .conn = 1, .topic = "a", .payload = "x",
                  .qos = 1, .retain = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 1, .no_local = true);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
}

Test(subscribe, expired_retained_messages_are_not_delivered)
{
    (void)PUBLISH(f, .topic = "a", .payload = "x", .qos = 1, .retain = true,
                  .expiry_s = 1);
    f->at.stamp_ms += 1000;
    cr_assert_eq(subscribe("a", 1, 0), 0);
    cr_assert_eq(machine_next_expire(f->m[0]), f->at.stamp_ms);
    fixture_expire(f);
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 0);
}

Test(subscribe, many_retained_messages_come_as_the_client_keeps_up)
{
    retain_many(600);
    cr_assert_eq(subscribe("r/+", 1, 0), 256);
    bool queues_ahead = machine_level(f->m[0]) < RETAINED_ORDER_LEVEL;
    cr_assert_eq(fixture_work(f) > 0, queues_ahead);
    cr_assert_eq(session_of(f, "c").queued, queues_ahead ? 256 : 0);
    fixture_reload(f, 0);
    uint64_t seq = 1;
    for (; seq <= 600; seq += 100) {
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, seq, 100);
        (void)fixture_work(f);
    }
    cr_assert_eq(session_of(f, "c").inflight, 0);
    cr_assert_eq(session_of(f, "c").queued, 0);
    (void)PUBLISH(f, .topic = "r/x", .payload = "x", .qos = 1);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 601, "each once");
}

Test(subscribe, a_replay_waits_for_its_client)
{
    retain_many(600);
    (void)subscribe("r/+", 1, 0);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(fixture_work(f), 0);
    fixture_reload(f, 0);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    cr_assert_gt(fixture_work(f), 0);
}

Test(subscribe, a_replay_leaves_out_what_came_meanwhile)
{
    retain_many(600);
    (void)subscribe("r/+", 1, 0);
    retain("r/0599", 1);
    size_t live = effects_of(f, EFFECT_DELIVER);
    uint64_t waiting = session_of(f, "c").queued;
    cr_assert_eq(live + waiting, 1, "delivered live");
    for (uint64_t seq = 1; seq <= 600; seq += 50) {
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, seq, 50);
        (void)fixture_work(f);
    }
    (void)PUBLISH(f, .topic = "r/x", .payload = "x", .qos = 1);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 601,
                 "599 by replay, one live");
}

Test(subscribe, a_replay_respects_the_queues_limit)
{
    uint64_t t = OPEN(f, .node = 1, .conn = 2, .client = "d", .expiry_s = 60,
                      .receive_max = 10, .queue_max = 10);
    retain_many(400);
    (void)SUBSCRIBE(f, .node = 1, .conn = 2, .session = t, .filter = "r/#",
                    .qos = 1);
    (void)fixture_work(f);
    for (uint64_t seq = 1; seq <= 400; seq += 20) {
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, t, seq, 20);
        (void)fixture_work(f);
    }
    cr_assert_eq(session_of(f, "d").dropped, 0);
    (void)PUBLISH(f, .topic = "r/x", .payload = "x", .qos = 1);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 401);
}

Test(subscribe, unsubscribe_ends_a_replay)
{
    retain_many(600);
    (void)subscribe("r/+", 1, 0);
    (void)fixture_unsubscribe(f, 1, 1, s, "r/+");
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 256);
    cr_assert_eq(fixture_work(f), 0);
    cr_assert_eq(session_of(f, "c").queued, 0);
}

Test(subscribe, routes_tell_who_wants_a_filter)
{
    (void)fixture_interest(f, 1, true, "a/#");
    const struct effect *e = effect_at(f, EFFECT_ROUTE, 0);
    cr_assert(e->n == 1u << 1 && !e->durable);
    (void)fixture_interest(f, 1, true, "a/#");
    cr_assert_eq(effects_of(f, EFFECT_ROUTE), 0, "nothing new");
    (void)subscribe("a/#", 1, 0);
    e = effect_at(f, EFFECT_ROUTE, 0);
    cr_assert(e->n == 1u << 1 && e->durable);
    (void)fixture_interest(f, 2, true, "a/#");
    cr_assert_eq(effect_at(f, EFFECT_ROUTE, 0)->n, 1u << 1 | 1u << 2);
    (void)subscribe("a/#", 0, 0);
    cr_assert(!effect_at(f, EFFECT_ROUTE, 0)->durable);
    (void)fixture_interest(f, 1, false, "a/#");
    (void)fixture_interest(f, 2, false, "a/#");
    e = effect_at(f, EFFECT_ROUTE, 0);
    cr_assert(e->n == 0 && !e->durable);
    (void)fixture_interest(f, 2, false, "a/#");
    cr_assert_eq(effects_of(f, EFFECT_ROUTE), 0);
}

Test(subscribe, groups_tell_who_is_in)
{
    (void)fixture_setting(f, "durable_queues", "false");
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                    .filter = "$share/g/a", .qos = 1);
    const struct effect *e = effect_at(f, EFFECT_GROUP, 0);
    cr_assert(e->joined && e->durable && e->session == s);
    (void)fixture_unsubscribe(f, 1, 1, s, "$share/g/a");
    e = effect_at(f, EFFECT_GROUP, 0);
    cr_assert(!e->joined && e->session == s);
    e = effect_at(f, EFFECT_GROUP, 1);
    cr_assert(!e->joined && e->session == 0, "the group is gone");
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.groups, 0);
}

Test(subscribe, a_durable_group_without_members_is_told_of)
{
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                    .filter = "$share/g/a", .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)PUBLISH(f, .topic = "a", .payload = "1", .qos = 1);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 60,
               .receive_max = 1);
    (void)fixture_unsubscribe(f, 1, 2, s, "$share/g/a");
    cr_assert_eq(effects_of(f, EFFECT_GROUP), 1, "it has a message");
    f->count = 0;
    machine_announce(f->m[0]);
    const struct effect *e = effect_at(f, EFFECT_GROUP, 0);
    cr_assert(e->joined && e->durable && e->session == 0);
}

struct subscriptions {
    size_t n;
    char last[64];
};

static bool count_one(void *ctx, const struct machine_subscription *sub)
{
    struct subscriptions *seen = ctx;
    seen->n++;
    effect_text(seen->last, sub->full);
    return seen->n < 2;
}

Test(subscribe, subscriptions_are_listed_until_enough)
{
    (void)subscribe("a", 1, 0);
    (void)subscribe("b", 0, 0);
    (void)subscribe("$share/g/x", 1, 0);
    struct subscriptions seen = {0};
    machine_subscriptions_list(f->m[0], s, count_one, &seen);
    cr_assert_eq(seen.n, 2);
    cr_assert_str_eq(seen.last, "b");
    cr_assert_eq(session_of(f, "c").subscriptions, 3);
}

Test(subscribe, retained_messages_come_behind_what_waits)
{
    enum { QUEUE = 5 };
    char topic[16];
    for (int i = 0; i < QUEUE; i++) {
        (void)snprintf(topic, sizeof topic, "r/%d", i);
        (void)PUBLISH(f, .topic = topic, .payload = "x", .qos = 1,
                      .retain = true);
    }
    uint64_t d = OPEN(f, .node = 1, .conn = 9, .client = "d", .expiry_s = 60,
                      .receive_max = 1, .queue_max = QUEUE);
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "t",
                    .qos = 1);
    uint64_t sent = 0;
    for (; session_of(f, "d").queued < QUEUE; sent++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    }
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "r/#",
                    .qos = 1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 0);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, d, 1, sent);
    (void)fixture_work(f);
    size_t retained = 0;
    for (size_t i = 0; i < effects_of(f, EFFECT_DELIVER); i++) {
        retained += effect_at(f, EFFECT_DELIVER, i)->retain;
    }
    cr_assert_eq(retained, QUEUE);
}

/* Its place in the queue is free, though nobody acknowledged anything. */
Test(subscribe, retained_messages_follow_what_a_group_took_back)
{
    (void)PUBLISH(f, .topic = "r", .payload = "kept", .qos = 1, .retain = true);
    uint64_t d = OPEN(f, .node = 1, .conn = 9, .client = "d", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "t",
                    .qos = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d,
                    .filter = "$share/g/s", .qos = 1);
    while (session_of(f, "d").queued == 0) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
        (void)PUBLISH(f, .topic = "s", .payload = "x", .qos = 1);
    }
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "r",
                    .qos = 1);
    (void)fixture_unsubscribe(f, 1, 9, d, "$share/g/s");
    fixture_reload(f, 1);
    (void)fixture_work(f);
    cr_assert(fixture_equal(f));
}

Test(subscribe, retained_messages_are_not_lost_to_a_limit_in_bytes)
{
    enum { COUNT = 20 };
    char topic[16];
    char payload[201] = {0};
    memset(payload, 'x', 200);
    for (int i = 0; i < COUNT; i++) {
        (void)snprintf(topic, sizeof topic, "r/%d", i);
        (void)PUBLISH(f, .topic = topic, .payload = payload, .qos = 1,
                      .retain = true);
    }
    struct command c = open_command(&(struct open_options){
        .node = 1, .conn = 9, .client = "d", .expiry_s = 60});
    c.open.queue_bytes_max = 1000;
    (void)fixture_apply(f, 1, &c);
    uint64_t d = f->session;
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "t",
                    .qos = 1);
    uint64_t sent = 0;
    for (; session_of(f, "d").queued == 0; sent++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    }
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "r/#",
                    .qos = 1);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, d, 1, 2);
    uint64_t dropped = 0;
    for (uint64_t seq = 3; seq <= sent; seq++) {
        (void)fixture_work(f);
        dropped += dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL);
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, d, seq, 1);
    }
    cr_assert_eq(dropped, 0);
}

/* A limit in bytes lets it in only where it goes out at once. */
Test(subscribe, a_large_retained_message_waits_for_room)
{
    char payload[2001] = {0};
    memset(payload, 'x', 2000);
    (void)PUBLISH(f, .topic = "r", .payload = payload, .qos = 1,
                  .retain = true);
    struct command c = open_command(&(struct open_options){.node = 1,
                                                           .conn = 9,
                                                           .client = "d",
                                                           .expiry_s = 60,
                                                           .receive_max = 20});
    c.open.queue_bytes_max = 1000;
    (void)fixture_apply(f, 1, &c);
    uint64_t d = f->session;
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "t",
                    .qos = 1);
    for (int i = 0; i < 256; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    }
    (void)SUBSCRIBE(f, .node = 1, .conn = 9, .session = d, .filter = "r",
                    .qos = 1);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, d, 1, 1);
    (void)fixture_work(f);
    cr_assert(effect_at(f, EFFECT_DELIVER, 0)->retain);
}
