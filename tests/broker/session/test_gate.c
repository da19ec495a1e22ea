#include "order_rig.h"

#include "broker/session/flow/batch.h"

TestSuite(gate, .init = order_rig_setup, .fini = rig_teardown);

static void give_subscribed(struct inbox_item *item, uint64_t index)
{
    struct exchange_subscribe *request =
        container_of(item, struct exchange_subscribe, item);
    struct exchange_subscribed *x = mem_zalloc(1, sizeof(*x));
    request->awaited = false;
    x->item.type = EXCHANGE_SUBSCRIBED;
    x->conn = request->conn;
    x->number = request->number;
    x->index = index;
    session_host_receive(&rig.host, &x->item);
    rig_turn();
}

static void use_mqtt_5(void)
{
    rig.manual = false;
    device = connected(MQTT_5_0, "five");
    rig.manual = true;
}

/* Each request first subscribes to a filter with its number. */
static unsigned commits_of_requests(const char *prefix, const char *suffix,
                                    const char *topic)
{
    for (int i = 0; i < 300; i++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "%s%d%s", prefix, i, suffix);
        send_filter(text);
        publish(device, topic, "x", 0, 0);
    }
    cr_assert_not(device->held);
    return commit_all();
}

Test(gate, a_message_waits_for_its_own_node_but_not_for_the_suback)
{
    send_subscription();
    publish(device, "event", "x", 0, 0);
    expect_nothing(watcher);
    struct inbox_item *item = rig_take_type(EXCHANGE_SUBSCRIBE);
    give_subscribed(item, 4711);
    expect_publish(watcher, "event", "x", 0);
    expect_nothing(device);
    cr_assert_eq(device->s->publisher->log_index, 4711);
    rig_answer(item);
}

Test(gate, a_message_waits_for_earlier_subscriptions_only_in_any_order)
{
    struct inbox_item *items[3];
    const char *names[] = {"a", "b", "c"};
    for (int i = 0; i < 3; i++) {
        send_filter(names[i]);
        items[i] = rig_take_type(EXCHANGE_SUBSCRIBE);
        publish(device, "event", names[i], 0, 0);
    }
    give_subscribed(items[2], 1);
    expect_nothing(watcher);
    give_subscribed(items[0], 2);
    expect_publish(watcher, "event", "a", 0);
    expect_nothing(watcher);
    give_subscribed(items[1], 3);
    cr_assert_eq(count_packets(watcher), 2);
    for (int i = 0; i < 3; i++) {
        rig_answer(items[i]);
    }
}

Test(gate, requests_share_a_commit)
{
    cr_assert_eq(commits_of_requests("", "", "event"), 1);
    cr_assert_eq(count_packets(watcher), 300);
}

Test(gate, requests_with_wildcards_to_a_dollar_topic_share_a_commit)
{
    watch("$aws/get", 0);
    cr_assert_eq(commits_of_requests("", "/+", "$aws/get"), 1);
    cr_assert_eq(count_packets(watcher), 300);
}

Test(gate, new_groups_and_time_outs_share_their_commits)
{
    cr_assert_eq(commits_of_requests("$share/g/", "", "$delayed/5/late"), 2);
    cr_assert_eq(logged, 300);
}

Test(gate, requests_after_a_related_subscription_share_its_commit)
{
    send_state(0, 0);
    send_filter("state");
    cr_assert_eq(commits_of_requests("", "/+", "event"), 2);
    cr_assert_eq(count_packets(watcher), 300);
}

Test(gate, requests_with_wildcards_after_a_stored_message_share_a_commit)
{
    send_state(0, 0);
    cr_assert_eq(commits_of_requests("", "/+", "event"), 2);
}

Test(gate, a_subscription_passes_stored_messages_on_other_topics)
{
    send_state(0, 0);
    send_subscription();
    cr_assert_eq(commit_all(), 1);
    cr_assert_eq(client_next(device).h.type, PACKET_SUBACK);
}

Test(gate, a_subscription_does_not_get_an_earlier_message)
{
    send_pair(0, 0);
    send_filter("+");
    publish(device, "event", "later", 0, 0);
    cr_assert_not(device->held);
    commit_all();
    cr_assert_eq(client_next(device).h.type, PACKET_SUBACK);
    expect_publish(device, "event", "later", 0);
    expect_nothing(device);
}

Test(gate, a_subscription_that_waits_keeps_its_denial)
{
    send_state(0, 0);
    rig.denied_topic = "state";
    send_filter("state");
    rig.denied_topic = NULL;
    send_subscription();
    commit_all();
    expect_reasons(device, PACKET_SUBACK, 1000, &(uint8_t){0x80}, 1);
    expect_reasons(device, PACKET_SUBACK, 1000, &(uint8_t){0}, 1);
}

Test(gate, a_stalled_subscription_costs_one_wait)
{
    send_subscription();
    publish(device, "event", "x", 0, 0);
    pass_time(SEQUENCER_STALL_MS - 1);
    expect_nothing(watcher);
    pass_time(SESSION_PAUSE_CHECK_MS);
    send_filter("other");
    publish(device, "event", "x", 0, 0);
    cr_assert_eq(count_packets(watcher), 2);
}

Test(gate, a_stall_holds_up_a_related_subscription_for_one_wait)
{
    send_state(0, 0);
    send_filter("state");
    publish(device, "event", "x", 0, 0);
    pass_time(SEQUENCER_STALL_MS - 1);
    expect_nothing(watcher);
    pass_time(SESSION_PAUSE_CHECK_MS);
    expect_publish(watcher, "event", "x", 0);
}

Test(gate, a_step_and_a_schedule_keep_their_parts)
{
    use_mqtt_5();
    struct buf step = {0};
    property_put_pair(&step, bytes_str("delayed-cancel"), bytes_str("order-7"));
    property_put_pair(&step, bytes_str("colour"), bytes_str("red"));
    property_put_u32(&step, PROPERTY_MESSAGE_EXPIRY, 30);
    struct buf schedule = {0};
    property_put_pair(&schedule, bytes_str("delayed-id"), bytes_str("report"));
    property_put_pair(&schedule, bytes_str("delayed-cron"),
                      bytes_str("0 9 * * *"));
    struct buf commands[2] = {0};
    for (int waits = 0; waits < 2; waits++) {
        if (waits) {
            send_subscription();
        }
        publish_with(device, "$dedup/k/paid", "p", 1, 1, false, &step);
        publish_with(device, "$delayed/0/daily", "d", 1, 2, false, &schedule);
        publish(device, "$delayed/bad", "refused at once", 1, 3);
        cr_assert_eq(device->s->sequencing, waits);
        rig.manual = false;
        rig_turn();
        rig.manual = true;
        cr_assert_eq(count_proposed(COMMAND_STEP), (size_t)waits + 1);
        for (size_t i = rig.proposed_count - 2; i < rig.proposed_count; i++) {
            buf_add(&commands[waits], rig.proposed[i].raw.data,
                    rig.proposed[i].raw.len);
        }
        cr_assert(!waits || client_next(device).h.type == PACKET_SUBACK);
        expect_ack(device, PACKET_PUBACK, 1, 0);
        expect_ack(device, PACKET_PUBACK, 2, 0);
        expect_ack(device, PACKET_PUBACK, 3, REASON_TOPIC_NAME_INVALID);
    }
    cr_assert(bytes_equal(buf_bytes(&commands[0]), buf_bytes(&commands[1])));
    buf_close(&step);
    buf_close(&schedule);
    buf_close(&commands[0]);
    buf_close(&commands[1]);
}

Test(gate, a_repeated_message_at_qos_2_is_published_once)
{
    send_subscription();
    publish(device, "event", "x", 2, 7);
    publish(device, "event", "x", 2, 7);
    send_ack(device, PACKET_PUBREL, 7, 0);
    commit_all();
    cr_assert_eq(count_packets(watcher), 1);
    cr_assert_eq(client_next(device).h.type, PACKET_SUBACK);
    expect_ack(device, PACKET_PUBREC, 7, 0);
    expect_ack(device, PACKET_PUBCOMP, 7, 0);
    cr_assert_eq(device->s->publisher->incoming.count, 0);
}

/* Makes the device a consumer, and returns the packet id of its job. */
static uint16_t give_job(void)
{
    rig.manual = false;
    device = connected_durable(MQTT_3_1_1, "consumer");
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_DELIVER,
                                    .conn = device->s->conn,
                                    .seq = 1,
                                    .qos = 1,
                                    .message = message_made("job", "j", 1)});
    uint16_t id = expect_publish(device, "job", "j", 1).id;
    rig.manual = true;
    return id;
}

Test(gate, a_job_is_not_acknowledged_before_its_result_is_proposed)
{
    uint16_t id = give_job();
    send_subscription();
    send_state(1, 1);
    send_ack(device, PACKET_PUBACK, id, 0);
    cr_assert_eq(device->s->unacked, 1);
    cr_assert(hold_delays_acks(device->s) && !device->held);
    commit();
    cr_assert_eq(device->s->unacked, 0);
}

static void assert_result_precedes_ack(void)
{
    size_t first = rig.proposed_count;
    rig.manual = false;
    rig_turn();
    cr_assert_eq(rig.proposed[first].c.type, COMMAND_PUBLISH);
    cr_assert_eq(rig.proposed[first + 1].c.type, COMMAND_ACK);
}

Test(gate, a_result_precedes_its_acknowledgement_also_while_batches_gather)
{
    for (int subscribes = 0; subscribes < 2; subscribes++) {
        uint16_t id = give_job();
        rig.host.alone = false;
        rig.lease = UINT64_MAX;
        rig.host.batches_in_flight += BATCHES_GATHER;
        rig.host.ack_delay_ms = subscribes ? SESSION_ACK_DELAY_MS : 0;
        send_state(1, 1);
        send_ack(device, PACKET_PUBACK, id, 0);
        if (subscribes) {
            send_subscribe(watcher, 1,
                           &(struct packet_filter){.filter = bytes_str("r")}, 1,
                           0);
        }
        rig.host.batches_in_flight -= BATCHES_GATHER;
        assert_result_precedes_ack();
    }
}

Test(gate, an_acknowledgement_passes_the_line)
{
    uint16_t id = give_job();
    send_pair(1, 1);
    send_ack(device, PACKET_PUBACK, id, 0);
    cr_assert_eq(device->s->unacked, 0);
}

Test(gate, each_ping_is_answered_once_however_long_the_wait_is)
{
    send_pair(0, 0);
    send_ping();
    send_ping();
    expect_nothing(device);
    pass_time(GATE_PING_MS);
    cr_assert_eq(count_packets(device), 2);
    send_ping();
    commit();
    cr_assert_eq(count_packets(device), 1);
}

Test(gate, a_ping_passes_a_subscription_that_waits)
{
    send_pair(0, 0);
    send_filter("event");
    send_ping();
    pass_time(GATE_PING_MS);
    cr_assert_eq(client_next(device).h.type, PACKET_PINGRESP);
    commit_all();
    cr_assert_eq(client_next(device).h.type, PACKET_SUBACK);
    expect_nothing(device);
}

Test(gate, a_burst_after_a_subscribe_is_read_before_the_suback_is_sent)
{
    char payload[1024] = {0};
    memset(payload, 'x', sizeof(payload) - 1);
    send_subscription();
    for (int i = 0; i < 2000; i++) {
        publish(device, "other", payload, 0, 0);
    }
    cr_assert_not(device->held);
    for (int i = 0; i < 3000; i++) {
        publish(device, "other", payload, 0, 0);
    }
    cr_assert(device->held);
    cr_assert_leq(sequenced_bytes(), SEQUENCED_BYTES_MAX / 2 + 2000);
    commit();
    cr_assert_eq(device->s->publisher->messages, 5000);
}

Test(gate, long_topics_bound_the_comparisons_of_one_iteration)
{
    static char topic[60000];
    memset(topic, 't', sizeof(topic) - 1);
    send_subscription();
    for (int c = 'a'; c < 'z'; c++) {
        topic[0] = (char)c;
        publish(device, topic, "x", 0, 0);
    }
    for (int i = 0; i < 10; i++) {
        send_filter("+/y");
    }
    cr_assert_eq(device->s->hold, HOLD_REQUESTS);
    cr_assert_lt(device->s->publisher->sequencer->compared,
                 UINT64_C(2) * COMPARED_BYTES_MAX);
    for (int i = 0; i < 10; i++) {
        pass_time(SESSION_PAUSE_CHECK_MS);
    }
    cr_assert_not(device->held);
    commit_all();
    cr_assert_eq(count_packets(device), 11);
}

/* What each hook saw: its calls, and the subscriptions at the latest. */
static unsigned hook_calls[2], hook_subscriptions[2];

static uint8_t has_hooks(void *ctx, unsigned listener)
{
    return 1U << SESSION_HOOK_PUBLISH | 1U << SESSION_HOOK_PUBLISHED;
}

static bool on_publish(void *ctx, const struct session_identity *who,
                       struct session_message *m, struct buf *parts)
{
    hook_calls[0]++;
    hook_subscriptions[0] = device->s->subscriptions.count;
    return true;
}

static void on_published(void *ctx, const struct session_identity *who,
                         const struct session_message *m)
{
    cr_assert(bytes_equal_str(m->payload, m->retain ? "on" : "x"));
    hook_calls[1]++;
    hook_subscriptions[1] = device->s->subscriptions.count;
}

Test(gate, plugins_see_a_message_once_and_after_its_subscriptions)
{
    rig.host.access.hooks = has_hooks;
    rig.host.access.publish = on_publish;
    rig.host.access.published = on_published;
    use_mqtt_5();
    send_pair(0, 0);
    cr_assert(hook_calls[0] == 2 && hook_calls[1] == 1);
    send_filter("state");
    publish(device, "event", "x", 0, 0);
    commit_all();
    for (int i = 0; i < 2; i++) {
        cr_assert(hook_calls[i] == 3 && hook_subscriptions[i] == 1);
    }
}
