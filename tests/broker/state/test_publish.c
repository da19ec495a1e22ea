#include "broker/mqtt/levels.h"
#include "tests/broker/state/levels/fixture_worker.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(publish, .init = setup, .fini = teardown);

static uint64_t receiver(const char *client, const char *filter, uint8_t qos)
{
    static uint64_t conn = 100;
    uint64_t s =
        OPEN(f, .node = 1, .conn = ++conn, .client = client, .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = s, .filter = filter,
                    .qos = qos);
    return s;
}

static void subscribe(const char *client, const char *filter, uint8_t qos,
                      uint32_t id)
{
    struct machine_session s = session_of(f, client);
    (void)SUBSCRIBE(f, .node = s.node, .conn = s.conn, .session = s.id,
                    .filter = filter, .qos = qos, .id = id);
}

Test(publish, nobody_there_is_said)
{
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert_eq(r.reason, REASON_NO_MATCHING_SUBSCRIBERS);
    cr_assert_neq(r.id, 0);
    (void)fixture_interest(f, 2, true, "#");
    r = PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert_eq(r.reason, 0);
    fixture_down(f, 2, 1);
    r = PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert_eq(r.reason, REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(publish, an_invalid_topic_is_refused)
{
    struct machine_result r = PUBLISH(f, .topic = "a/#", .payload = "x");
    cr_assert(r.ignored);
    cr_assert_eq(r.reason, REASON_TOPIC_NAME_INVALID);
}

Test(publish, times_come_from_the_stamp)
{
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .expiry_s = 3);
    const struct effect *e = effect_at(f, EFFECT_PUBLISH, 0);
    cr_assert_eq(e->published_ms, 1000000);
    cr_assert_eq(e->expires_ms, 1003000);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert_eq(effect_at(f, EFFECT_PUBLISH, 0)->expires_ms, 0);
}

Test(publish, overlapping_subscriptions_give_one_copy)
{
    uint64_t s = receiver("c", "a/+", 1);
    subscribe("c", "a/b", 2, 7);
    subscribe("c", "#", 0, 9);
    subscribe("c", "a/#", 1, 7);
    (void)PUBLISH(f, .topic = "a/b", .payload = "x", .qos = 2);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert_eq(e->session, s);
    cr_assert_eq(e->qos, 2, "at the highest QoS");
    cr_assert_eq(e->id_count, 3, "with all identifiers, equal ones too");
    cr_assert(e->ids[0] == 7 && e->ids[1] == 9 && e->ids[2] == 7);
}

Test(publish, receivers_are_served_in_order_of_session)
{
    uint64_t a = receiver("a", "t/#", 1);
    uint64_t b = receiver("b", "t/+", 1);
    uint64_t c = receiver("c", "t/x", 1);
    (void)PUBLISH(f, .topic = "t/x", .payload = "x", .qos = 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 3);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->session, a);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 1)->session, b);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 2)->session, c);
}

Test(publish, no_local_is_judged_per_subscription)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = 2, .no_local = true, .id = 1);
    (void)PUBLISH(f, .session = s, .conn = 1, .topic = "t", .payload = "x",
                  .qos = 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "#",
                    .qos = 1, .id = 2);
    (void)PUBLISH(f, .session = s, .conn = 1, .topic = "t", .payload = "x",
                  .qos = 2);
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert_eq(e->qos, 1);
    cr_assert(e->id_count == 1 && e->ids[0] == 2);
    (void)PUBLISH(f, .session = s + 1, .topic = "t", .payload = "x", .qos = 2);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->id_count, 2);
}

Test(publish, the_retain_flag_goes_out_as_asked)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = 1);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .retain = true);
    cr_assert(!effect_at(f, EFFECT_DELIVER, 0)->retain);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = 1, .rap = true, .handling = 2);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .retain = true);
    cr_assert(effect_at(f, EFFECT_DELIVER, 0)->retain);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert(!effect_at(f, EFFECT_DELIVER, 0)->retain);
}

/* ---- inbound QoS 2 */

static struct machine_result publish2(uint64_t s, uint16_t id)
{
    return PUBLISH(f, .node = 1, .conn = 1, .session = s, .topic = "t",
                   .payload = "x", .qos = 2, .packet_id = id);
}

static struct machine_result release(uint64_t s, uint16_t id)
{
    const struct command c = {
        .type = COMMAND_RELEASE,
        .release = {.session = s, .conn = 1, .packet_id = id}};
    return fixture_apply(f, 1, &c);
}

Test(publish, a_qos_2_id_is_routed_once_until_its_release)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)publish2(s, 5);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    cr_assert_eq(publish2(s, 5).reason, 0);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    (void)publish2(s, 4);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    fixture_reload(f, 0);
    (void)publish2(s, 4);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    cr_assert_eq(release(s, 5).reason, 0);
    cr_assert_eq(release(s, 5).reason, REASON_PACKET_ID_NOT_FOUND);
    (void)publish2(s, 5);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1, "new after its release");
}

Test(publish, qos_2_ids_survive_a_reconnect)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)publish2(s, 5);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)publish2(s, 5);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
}

/* A 3.x client is told nothing of a limit, and releases the id. */
Test(publish, a_qos_2_id_is_kept_though_a_limit_was_met)
{
    (void)fixture_setting(f, "retained_max", "1");
    (void)PUBLISH(f, .topic = "r", .payload = "x", .qos = 1, .retain = true);
    struct command c = open_command(&(struct open_options){
        .node = 1, .conn = 1, .client = "c", .expiry_s = 60});
    c.open.version = MQTT_3_1_1;
    (void)fixture_apply(f, 1, &c);
    for (size_t i = 0; i < 2; i++) {
        (void)PUBLISH(f, .node = 1, .conn = 1, .session = f->session,
                      .topic = "t", .payload = "x", .qos = 2, .retain = true,
                      .packet_id = 5);
        cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1 - i);
    }
}

/* ---- retained */

Test(publish, retained_messages_are_set_replaced_and_cleared)
{
    struct retained *r = machine_retained(f->m[0]);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .retain = true);
    cr_assert_eq(retained_count(r), 1);
    (void)PUBLISH(f, .topic = "t", .payload = "2", .retain = true, .qos = 2);
    cr_assert_eq(retained_count(r), 1);
    const struct retained_item *item = retained_get(r, bytes_str("t"));
    cr_assert(bytes_equal_str(message_payload(item->body->message), "2"));
    cr_assert_eq(item->set_index, f->at.index);
    (void)PUBLISH(f, .topic = "t", .payload = "", .qos = 1);
    cr_assert_eq(retained_count(r), 1, "RETAIN 0 touches nothing");
    (void)PUBLISH(f, .topic = "t", .payload = "", .retain = true);
    cr_assert_eq(retained_count(r), 0);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1, "still delivered");
}

Test(publish, at_the_limit_of_retained_messages_the_publisher_hears_of_it)
{
    (void)fixture_setting(f, "retained_max", "1");
    (void)PUBLISH(f, .topic = "a", .payload = "1", .retain = true, .qos = 1);
    struct machine_result r =
        PUBLISH(f, .topic = "b", .payload = "1", .retain = true, .qos = 1);
    cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1, "routed all the same");
    r = PUBLISH(f, .topic = "a", .payload = "2", .retain = true, .qos = 1);
    cr_assert_neq(r.reason, REASON_QUOTA_EXCEEDED, "a change is no more");
    (void)fixture_setting(f, "retained_bytes_max", "100");
    r = PUBLISH(f, .topic = "a",
                .payload = "0123456789012345678901234567890123456789"
                           "0123456789012345678901234567890123456789",
                .retain = true, .qos = 1);
    cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    cr_assert_eq(dropped_of(f, COUNTER_DROPPED_QUOTA), 1);
}

/* ---- groups */

static void member(const char *client, uint64_t node, uint32_t expiry_s,
                   uint8_t qos)
{
    static uint64_t conn = 500;
    uint64_t s = OPEN(f, .node = node, .conn = ++conn, .client = client,
                      .expiry_s = expiry_s);
    (void)SUBSCRIBE(f, .node = node, .conn = conn, .session = s,
                    .filter = "$share/g/t", .qos = qos, .id = 3);
}

static void keep_group_in_memory(void)
{
    if (is_current_run()) {
        cr_assert_not(
            fixture_setting(f, "shared_group/g", "durable=false").ignored);
    }
}

Test(publish, a_transient_group_gets_each_message_once)
{
    keep_group_in_memory();
    member("a", 1, 0, 1);
    member("b", 2, 0, 1);
    for (int i = 0; i < 4; i++) {
        struct machine_result r =
            PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .retain = true);
        cr_assert_eq(r.reason, 0);
        cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
        const struct effect *e = effect_at(f, EFFECT_GROUP_DELIVER, 0);
        cr_assert_eq(e->node, 1 + (uint64_t)i % 2);
        cr_assert_eq(e->n, 0, "nothing to acknowledge");
    }
}

Test(publish, a_durable_group_assigns_to_its_members_in_turn)
{
    member("a", 1, 60, 2);
    member("b", 2, 0, 1);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 2);
    worker_claim(f);
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert(e->qos == 2 && e->id_count == 1 && e->ids[0] == 3);
    (void)PUBLISH(f, .topic = "t", .payload = "2", .qos = 2);
    worker_claim(f);
    e = effect_at(f, EFFECT_GROUP_DELIVER, 0);
    cr_assert(e->node == 2 && e->n != 0);
    uint64_t entry = e->n;
    struct group *g =
        groups_find(machine_groups(f->m[0]), bytes_str("g"), bytes_str("t"));
    cr_assert_eq(g->entry_count, 2);
    (void)fixture_ack(f, 2, COMMAND_ACK_GROUP, g->row.key, entry, 1);
    cr_assert_eq(g->entry_count, 1);
    cr_assert(
        fixture_ack(f, 2, COMMAND_ACK_GROUP, g->row.key, entry, 1).ignored);
    uint64_t a = session_of(f, "a").id;
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, a, worker_oldest_seq(f, a), 1);
    cr_assert_eq(g->entry_count, 0);
    fixture_check(f);
}

static struct machine_result pass(const char *group)
{
    const struct command c = {
        .type = COMMAND_PASS,
        .pass = {.group = bytes_str(group),
                 .message = {.topic = bytes_str("t"),
                             .payload = bytes_str("back"),
                             .qos = 2,
                             .published_ms = 1000,
                             .expires_ms = f->at.stamp_ms + 5000}}};
    return fixture_apply(f, 1, &c);
}

Test(publish, a_group_that_became_durable_gives_anew_what_comes_back)
{
    member("a", 1, 0, 2);
    cr_assert_not(pass("$share/g/t").ignored);
    worker_claim(f);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1, "still transient");
    member("b", 1, 60, 2);
    const struct group *g =
        groups_find(machine_groups(f->m[0]), bytes_str("g"), bytes_str("t"));
    cr_assert(g->durable);
    int numbered = 0;
    for (int i = 0; i < 2; i++) {
        cr_assert_not(pass("$share/g/t").ignored);
        worker_claim(f);
        numbered += effects_of(f, EFFECT_DELIVER) == 1;
        if (effects_of(f, EFFECT_DELIVER) == 1) {
            const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
            cr_assert_str_eq(e->payload, "back");
            cr_assert_eq(e->published_ms, 1000);
        }
    }
    cr_assert_eq(numbered, 1);
    cr_assert_eq(g->entry_count, HAS_LEVEL(RETRY_LEVEL) ? 3 : 2);
    cr_assert(pass("$queue/t").ignored, "no such group");
    cr_assert_eq(dropped_of(f, COUNTER_SHARED_NO_MEMBER), 1);
    fixture_check(f);
}

Test(publish, a_durable_group_keeps_messages_while_nobody_is_there)
{
    member("a", 1, 60, 1);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id);
    cr_assert_eq(PUBLISH(f, .topic = "t", .payload = "1", .qos = 1).reason, 0);
    cr_assert_eq(session_of(f, "a").queued, 0, "the group has it");
    fixture_reload(f, 0);
    (void)OPEN(f, .node = 2, .conn = 1, .client = "a", .expiry_s = 60);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "1");
}

Test(publish, qos_1_of_an_offline_member_goes_to_another)
{
    member("a", 1, 60, 1);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1);
    member("b", 1, 60, 1);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->session,
                 session_of(f, "b").id);
    cr_assert_eq(session_of(f, "a").inflight, 0);
}

Test(publish, qos_2_begun_stays_with_its_member)
{
    member("a", 1, 60, 2);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 2);
    worker_claim(f);
    uint64_t seq = effect_at(f, EFFECT_DELIVER, 0)->seq;
    member("b", 1, 60, 2);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    fixture_reload(f, 0);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "a", .expiry_s = 60);
    cr_assert(effect_at(f, EFFECT_DELIVER, 0)->dup);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s.id, seq, 1);
    struct group *g =
        groups_find(machine_groups(f->m[0]), bytes_str("g"), bytes_str("t"));
    cr_assert_eq(g->entry_count, 0);
}

Test(publish, qos_2_begun_ends_with_its_members_session)
{
    member("a", 1, 60, 2);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 2);
    worker_claim(f);
    member("b", 1, 60, 2);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id,
                .expiry_set = true);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0); /* [MQTT-4.8.2-5] */
    if (HAS_LEVEL(LETTERS_LEVEL)) {
        f->at.stamp_ms += 60000; /* it is in doubt for a while */
        fixture_expire(f);
        cr_assert_eq(lanes_named_count(machine_lanes(f->m[0])), 1);
    } else {
        cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_SESSION), 1);
    }
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.bodies, 0);
}

Test(publish, a_full_group_says_so)
{
    (void)fixture_setting(f, "shared_queue_max", "2");
    member("a", 1, 60, 1);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(PUBLISH(f, .topic = "t", .payload = "1", .qos = 1).reason,
                     0);
    }
    cr_assert_eq(PUBLISH(f, .topic = "t", .payload = "1", .qos = 1).reason,
                 REASON_QUOTA_EXCEEDED);
    cr_assert_eq(dropped_of(f, HAS_LEVEL(LANES_LEVEL)
                                   ? COUNTER_DROPPED_QUOTA
                                   : COUNTER_DELIVERY_DROPPED_QUEUE_FULL),
                 1);
}

/* Its PUBREC may be lost, and the client repeats it. */
Test(publish, qos_2_that_is_refused_goes_to_nobody)
{
    keep_group_in_memory();
    (void)fixture_setting(f, "shared_group/full/t",
                          "declared=true max_messages=1");
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1);
    member("a", 1, 0, 2);
    (void)receiver("r", "t", 2);
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    cr_assert_eq(publish2(s, 5).reason, REASON_QUOTA_EXCEEDED);
    cr_assert_eq(dropped_of(f, COUNTER_DROPPED_QUOTA), 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 0);
    (void)fixture_setting(f, "shared_group/full/t",
                          "declared=true max_messages=2");
    cr_assert_eq(publish2(s, 5).reason, 0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
}

Test(publish, a_group_and_a_plain_subscription_give_two_copies)
{
    member("a", 1, 60, 1);
    subscribe("a", "t", 1, 0);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
}

Test(publish, expired_messages_of_a_group_are_dropped_in_slices)
{
    member("a", 1, 60, 1);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id);
    for (int i = 0; i < 2300; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .expiry_s = 1);
    }
    (void)PUBLISH(f, .topic = "t", .payload = "last", .qos = 1);
    f->at.stamp_ms += 5000;
    (void)OPEN(f, .node = 1, .conn = 1, .client = "a", .expiry_s = 60);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_EXPIRED), 1000);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    fixture_check(f);
    for (int i = 0; i < 10 && effects_of(f, EFFECT_DELIVER) == 0; i++) {
        cr_assert_leq(machine_next_expire(f->m[0]), f->at.stamp_ms);
        fixture_expire(f);
    }
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "last");
}

Test(publish, a_group_is_drained_in_slices)
{
    member("a", 1, 60, 1);
    struct machine_session s = session_of(f, "a");
    (void)CLOSE(f, .node = 1, .conn = s.conn, .session = s.id);
    for (int i = 0; i < 5; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    }
    struct command drain = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str("$share/g/t"), .max = 3}};
    cr_assert_eq(fixture_apply(f, 1, &drain).id, 2);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_DRAINED), 3);
    struct machine_result r = fixture_apply(f, 1, &drain);
    cr_assert(r.id == 0 && !r.ignored);
    drain.drain.group = bytes_str("$queue/t");
    cr_assert(fixture_apply(f, 1, &drain).ignored);
}
