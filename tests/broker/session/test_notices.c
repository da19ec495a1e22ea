/* Backpressure between workers and nodes: lag notices, probes and links. */
#include "harness.h"

#include "broker/session/flow/backpressure.h"

#define ORIGIN     77U
#define SUBSCRIBER (UINT64_C(2) << 56 | 5)
#define CHUNK      (64U << 10)

static char payload[CHUNK];
static struct client *client;

static void setup(void)
{
    rig_setup();
    rig.host.limits.queued_max = 0;
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never looked into */
    rig.host.self_node = SELF_NODE;
    rig.host.live = 0xE;
    rig.host.level = MESH_LAG_LEVEL;
    atomic_store(&rig.lease, UINT64_MAX);
    memset(payload, 'x', sizeof(payload) - 1);
    client = connected(MQTT_5_0, "client");
}

static void pass_ms(uint64_t ms)
{
    rig.host.now_ms += ms;
    rig_turn();
}

/* ---- the subscriber's worker */

TestSuite(report, .init = setup, .fini = rig_teardown);

static struct message *message_of(const char *text)
{
    return message_create(&(struct message_parts){
        .topic = bytes_str("t"), .payload = bytes_str(text), .origin = ORIGIN});
}

static void arrive(size_t bytes)
{
    struct message *m = message_of(payload);
    for (size_t sum = 0; sum < bytes; sum += CHUNK) {
        cr_assert(session_mesh_received(&rig.host, m, 0, 0, 0));
    }
    message_unref(m);
    rig_turn();
}

static void make_lag(void)
{
    subscribe(client, "t", 0);
    arrive(LAG_BYTES - CHUNK);
    cr_assert_eq(rig.notices, 0);
    arrive(UINT64_C(4) * CHUNK);
    cr_assert_eq(rig.notices, 1);
    cr_assert_eq(rig.notice.publisher, ORIGIN);
}

static void expect_withdrawn(void)
{
    cr_assert_eq(rig.notices, 2);
    cr_assert_eq(rig.notice.publisher, 0);
}

Test(report, a_notice_lasts_until_the_subscriber_has_caught_up)
{
    make_lag();
    cr_assert(rig.notice.is_sole);
    outbox_consume(&client->out, LAG_BYTES / 2);
    pass_ms(1);
    cr_assert_eq(rig.notices, 1);
    outbox_consume(&client->out, LAG_BYTES / 2);
    pass_ms(1);
    expect_withdrawn();
}

Test(report, a_stuck_subscriber_gets_one_pause)
{
    make_lag();
    pass_ms(PACE_MS - 1);
    cr_assert_eq(rig.notices, 1);
    pass_ms(1);
    arrive(LAG_BYTES);
    expect_withdrawn();
}

Test(report, a_subscriber_that_leaves_withdraws_its_notice)
{
    make_lag();
    client_gone(client);
    expect_withdrawn();
}

Test(report, a_subscriber_on_another_worker_makes_it_not_the_only_one)
{
    give_route(
        &(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER, .workers = 2},
        "t");
    make_lag();
    cr_assert_not(rig.notice.is_sole);
}

Test(report, older_nodes_get_no_notice)
{
    rig.host.level = MESH_LAG_LEVEL - 1;
    subscribe(client, "t", 0);
    arrive(UINT64_C(2) * LAG_BYTES);
    cr_assert_eq(rig.notices, 0);
}

Test(report, a_probe_renews_the_notice_and_delivers_nothing)
{
    make_lag();
    size_t bytes = client->out.bytes;
    struct message *probe = message_of("");
    pass_ms(1);
    cr_assert(session_mesh_received(&rig.host, probe, MESH_PROBE_GROUP, 0, 0));
    message_unref(probe);
    cr_assert_eq(rig.notices, 2);
    cr_assert_eq(rig.notice.publisher, ORIGIN);
    cr_assert_eq(client->out.bytes, bytes);
}

Test(report, another_worker_gets_its_credit_and_a_notice)
{
    subscribe(client, "t", 0);
    struct exchange_forward *f = mem_zalloc(1, sizeof(*f));
    f->item.type = EXCHANGE_FORWARD;
    uint64_t bytes = 0;
    while (bytes < UINT64_C(2) * LAG_BYTES) {
        struct message *m = message_of(payload);
        *exchange_forward_add(f) = (struct exchange_forwarded){
            .message = m, .conn = EXCHANGE_CONN(1, 5), .one_route = true};
        bytes += message_size(m);
    }
    session_host_receive(&rig.host, &f->item);
    rig_turn();
    const struct exchange_forwarded *v = rig.forwarded->v;
    cr_assert_eq(rig.forwarded->count, 2);
    cr_assert(v[0].group != 0 && v[0].member == ORIGIN && v[0].one_route);
    cr_assert(v[1].group == 0 && v[1].member == bytes);
}

/* ---- the publisher's worker */

TestSuite(obey, .init = setup, .fini = rig_teardown);

static void route_to(const char *filter, uint64_t nodes)
{
    give_route(
        &(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER, .nodes = nodes},
        filter);
}

static void give_notice(uint64_t publisher, bool is_sole)
{
    session_mesh_lag(&rig.host,
                     &(struct lag_notice){SUBSCRIBER, publisher, is_sole});
    rig_turn();
}

/* Renews the notice after each message for ten seconds. */
static unsigned paused_ms(bool is_sole)
{
    unsigned paused = 0;
    for (int ms = 0; ms < 10000; ms += 10) {
        if (!client->held) {
            give_notice(client_session(client), is_sole);
            publish(client, "t", "x", 0, 0);
            message_unref(rig.mesh[--rig.mesh_count].message);
        }
        paused += client->held ? 10 : 0;
        pass_ms(10);
    }
    return paused;
}

Test(obey, a_notice_pauses_only_its_publisher_until_it_is_withdrawn)
{
    route_to("t", 4);
    struct client *other = connected(MQTT_5_0, "other");
    give_notice(client_session(client), true);
    publish(client, "t", "x", 0, 0);
    publish(other, "t", "x", 0, 0);
    cr_assert_eq(client->s->backpressure, HOLD_SLOW);
    cr_assert_not(other->held);
    give_notice(0, false);
    cr_assert_not(client->held);
}

Test(obey, without_renewal_one_message_passes_and_then_all)
{
    route_to("t", 4);
    give_notice(client_session(client), true);
    for (int i = 0; i < 9; i++) {
        publish(client, "t", "x", 0, 0);
    }
    cr_assert_eq(rig.mesh_count, 1);
    pass_ms(PACE_MS);
    cr_assert_eq(rig.mesh_count, 2);
    pass_ms(NOTICE_MS - PACE_MS);
    cr_assert_eq(rig.mesh_count, 9);
}

Test(obey, an_exclusive_pause_has_no_limit)
{
    route_to("t", 4);
    cr_assert_eq(paused_ms(true), 10000);
}

static void expect_allowance(bool is_sole)
{
    unsigned paused = paused_ms(is_sole);
    cr_assert_gt(paused, 0);
    cr_assert_lt(paused, SHARED_PAUSE_MS + 10000 / PAUSE_REFILL_RATIO);
}

Test(obey, a_second_subscriber_on_that_node_limits_the_pauses)
{
    route_to("t", 4);
    expect_allowance(false);
}

Test(obey, a_subscriber_on_a_third_node_limits_the_pauses)
{
    route_to("t", 4 | 8);
    expect_allowance(true);
}

Test(obey, a_subscriber_on_this_node_limits_the_pauses)
{
    route_to("t", 4);
    subscribe(connected(MQTT_5_0, "here"), "t", 0);
    expect_allowance(true);
}

/* ---- links */

TestSuite(link, .init = setup, .fini = rig_teardown);

static void fill_link(uint64_t nodes)
{
    route_to("t", nodes);
    rig.mesh_excess = 1 << 20;
    while (!client->held && rig.mesh_count < 20) {
        publish(client, "t", payload, 0, 0);
    }
}

Test(link, one_that_lags_pauses_the_publisher_that_fills_it)
{
    fill_link(4);
    cr_assert_eq(rig.mesh_count, LINK_SHARE_BYTES / CHUNK + 1);
    cr_assert_eq(client->s->backpressure, HOLD_LINK);
    struct client *other = connected(MQTT_5_0, "other");
    publish(other, "t", payload, 0, 0);
    cr_assert_not(other->held);
    for (size_t i = 0; i < LINK_SHARE_BYTES / CHUNK / 2; i++) {
        cr_assert(client->held);
        session_mesh_acked(&rig.host, rig.mesh[i].ticket);
        rig_turn();
    }
    cr_assert_not(client->held);
}

Test(link, one_that_is_cut_gets_one_pause)
{
    fill_link(4);
    pass_ms(LINK_PAUSE_MS - 1);
    cr_assert(client->held);
    pass_ms(1);
    fill_link(4);
    cr_assert_not(client->held);
}

Test(link, a_publisher_with_other_receivers_is_not_paused)
{
    fill_link(4 | 8);
    cr_assert_not(client->held);
}

Test(link, nothing_changes_beside_older_nodes)
{
    rig.host.level = MESH_LAG_LEVEL - 1;
    fill_link(4);
    cr_assert_not(client->held);
}
