#include "broker/limits/connect_rule.h"
#include "broker/limits/redirects.h"
#include "broker/session/control/startup.h"
#include "broker/session/core/host_state.h"
#include "harness.h"

/* FENCE_GRACE_MS */
#define FENCE_MS 1500u

static void in_cluster(void)
{
    rig_setup();
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never looked into */
    rig.host.live = 0xE;                         /* nodes 1, 2, 3 */
    atomic_store(&rig.lease, UINT64_MAX);
}

TestSuite(apart, .init = in_cluster, .fini = rig_teardown);

static void give_incarnation(uint64_t node, uint64_t incarnation)
{
    struct exchange_node *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_INCARNATION;
    x->node = node;
    x->incarnation = incarnation;
    session_host_receive(&rig.host, &x->item);
    rig_turn();
}

static void wait_ms(uint64_t ms)
{
    rig.host.now_ms += ms;
    session_host_tick(&rig.host);
    rig_turn();
}

/* Without a lease for so long that clients are sent away. */
static void lose_quorum(void)
{
    atomic_store(&rig.lease, 0);
    wait_ms(0);
    wait_ms(FENCE_MS);
}

Test(apart, who_has_nothing_that_others_count_on_stays_and_has_qos_0)
{
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_3_1_1, "b");
    subscribe(b, "t", 0);
    lose_quorum();
    publish(a, "t", "x", 0, 0);
    expect_publish(b, "t", "x", 0);
    cr_assert(!a->closed && !b->closed);
}

Test(apart, the_others_are_sent_away)
{
    struct client *durable = connected_durable(MQTT_5_0, "durable");
    struct client *promised = connected(MQTT_5_0, "promised");
    subscribe(promised, "t", 1);
    struct client *member = connected(MQTT_5_0, "member");
    subscribe(member, "$share/g/t", 0);
    struct client *willing = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "willing");
    p.has_will = true;
    p.will_topic = bytes_str("w");
    client_connect(willing, &p);
    expect_connack(willing, 0, NULL);
    lose_quorum();
    expect_closed(durable, REASON_USE_ANOTHER_SERVER);
    expect_closed(promised, REASON_USE_ANOTHER_SERVER);
    expect_closed(member, REASON_USE_ANOTHER_SERVER);
    expect_closed(willing, REASON_USE_ANOTHER_SERVER);
}

Test(apart, who_waits_to_publish_at_qos_1_goes_after_a_while)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *keeper = connected(MQTT_5_0, "keeper");
    lose_quorum();
    publish(c, "t", "x", 1, 1);
    publish_with(keeper, "t", "x", 0, 0, true, NULL);
    wait_ms(FENCE_MS - 1);
    expect_nothing(c);
    expect_nothing(keeper);
    wait_ms(1);
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
    expect_closed(keeper, REASON_USE_ANOTHER_SERVER); /* RETAIN: the log's */
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
}

Test(apart, whose_message_has_no_known_outcome_goes)
{
    give_route(
        &(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER, .nodes = 0xC},
        "t");
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    give_incarnation(SELF_NODE, 0);
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
}

Test(apart, who_stayed_is_opened_again_without_noticing)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "t", 0);
    uint64_t before = client_session(c);
    unsigned events = (unsigned)strlen(rig.events);
    lose_quorum();
    give_incarnation(SELF_NODE, 0);
    atomic_store(&rig.lease, UINT64_MAX);
    size_t opened = count_proposed(COMMAND_OPEN);
    rig.manual = true;
    give_incarnation(SELF_NODE, 7);
    cr_assert(c->held);
    struct exchange_command *x =
        (struct exchange_command *)(void *)rig_take_type(EXCHANGE_COMMAND);
    cr_assert(x->again);
    rig_answer(&x->item);
    rig.manual = false;
    rig_turn();
    cr_assert_eq(count_proposed(COMMAND_OPEN), opened + 1);
    const struct command *open = last_proposed(COMMAND_OPEN);
    cr_assert(bytes_equal_str(open->open.client_id, "c"));
    cr_assert(!open->open.clean_start);
    cr_assert_eq(open->open.expiry_s, 0);
    cr_assert_neq(client_session(c), before);
    publish(c, "t", "y", 0, 0);
    expect_publish(c, "t", "y", 0);
    cr_assert_eq(strlen(rig.events), events);
    client_gone(c);
    cr_assert_eq(last_proposed(COMMAND_CLOSED)->closed.session,
                 rig.next_session);
}

Test(apart, who_stayed_through_a_closed_incarnation_publishes_qos_0_only)
{
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_5_0, "b");
    struct client *c = connected(MQTT_5_0, "c");
    atomic_store(&rig.lease, 0);
    publish(a, "t", "x", 1, 1); /* held */
    give_incarnation(SELF_NODE, 0);
    expect_closed(a, REASON_USE_ANOTHER_SERVER);
    publish(b, "t", "x", 1, 1);
    expect_closed(b, REASON_USE_ANOTHER_SERVER);
    atomic_store(&rig.lease, UINT64_MAX);
    give_incarnation(SELF_NODE, 7);
    publish(c, "t", "x", 0, 0);
    cr_assert(!c->closed);
    publish(c, "t", "x", 1, 1); /* may be older than what it said elsewhere */
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
}

static void wait_s(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        wait_ms(1000);
    }
}

static void begin_outage(void)
{
    wait_s(2);
    atomic_store(&rig.lease, 0);
    give_incarnation(SELF_NODE, 0);
}

static void end_outage(void)
{
    atomic_store(&rig.lease, UINT64_MAX);
    give_incarnation(SELF_NODE, rig.host.incarnation + 1);
}

/* `early` publishes a second too soon, and `late` after so many seconds. */
static void expect_mark_for(unsigned seconds, struct client *early,
                            struct client *late)
{
    wait_s(seconds - 1);
    publish(early, "t", "x", 1, 1);
    expect_closed(early, REASON_USE_ANOTHER_SERVER);
    wait_s(1);
    size_t proposed = count_proposed(COMMAND_PUBLISH);
    publish_with(late, "t", "x", 1, 1, true, NULL);
    cr_assert(!late->closed);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), proposed + 1);
}

Test(apart, the_mark_ends_after_5_s_and_the_length_of_the_outage)
{
    struct client *early = connected(MQTT_5_0, "early");
    struct client *late = connected(MQTT_5_0, "late");
    begin_outage();
    wait_s(20);
    end_outage();
    expect_mark_for(25, early, late);
}

Test(apart, the_mark_lasts_two_minutes_at_most)
{
    struct client *early = connected(MQTT_5_0, "early");
    struct client *late = connected(MQTT_5_0, "late");
    begin_outage();
    wait_s(600);
    end_outage();
    expect_mark_for(120, early, late);
}

Test(apart, the_mark_of_a_connection_made_in_the_outage_lasts_5_s)
{
    struct client *old = connected(MQTT_5_0, "old");
    begin_outage();
    wait_s(60);
    struct client *early = connected(MQTT_5_0, "early");
    struct client *late = connected(MQTT_5_0, "late");
    end_outage();
    expect_mark_for(5, early, late);
    publish(old, "t", "x", 1, 1);
    expect_closed(old, REASON_USE_ANOTHER_SERVER);
}

Test(apart, a_pause_of_the_worker_counts_as_outage)
{
    struct client *early = connected(MQTT_5_0, "early");
    struct client *late = connected(MQTT_5_0, "late");
    wait_s(2);
    wait_ms(30000); /* the lease is already that of the next incarnation */
    give_incarnation(SELF_NODE, 0);
    end_outage();
    expect_mark_for(35, early, late);
}

Test(apart, an_outage_before_the_first_look_counts_from_the_start)
{
    give_incarnation(SELF_NODE, 7);
    struct client *early = connected(MQTT_5_0, "early");
    struct client *late = connected(MQTT_5_0, "late");
    wait_ms(4000);
    give_incarnation(SELF_NODE, 0);
    end_outage();
    expect_mark_for(9, early, late);
}

Test(apart, a_short_second_outage_does_not_shorten_the_mark)
{
    struct client *early = connected(MQTT_5_0, "early");
    struct client *late = connected(MQTT_5_0, "late");
    begin_outage();
    wait_s(20);
    end_outage();
    begin_outage();
    end_outage();
    expect_mark_for(27, early, late);

    struct client *next = connected(MQTT_5_0, "next");
    begin_outage();
    end_outage();
    expect_mark_for(5, next, late);
}

Test(apart, who_went_before_the_registry_knew_it_is_closed_there)
{
    struct client *c = connected(MQTT_5_0, "c");
    give_incarnation(SELF_NODE, 0);
    rig.manual = true;
    give_incarnation(SELF_NODE, 7);
    session_destroy(c->s);
    c->s = NULL;
    rig.manual = false;
    rig_turn();
    cr_assert_eq(last_proposed(COMMAND_CLOSED)->closed.session,
                 rig.next_session);
}

Test(apart, a_session_that_was_made_elsewhere_just_now_is_left_alone)
{
    struct client *c = connected(MQTT_5_0, "c");
    give_incarnation(SELF_NODE, 0);
    rig.present = true;
    give_incarnation(SELF_NODE, 7);
    expect_closed(c, REASON_SESSION_TAKEN_OVER);
    client_gone(c);
    const struct command *closed = last_proposed(COMMAND_CLOSED);
    cr_assert(closed->closed.expiry_set);
    cr_assert_eq(closed->closed.expiry_s, UINT32_MAX);
}

Test(apart, clients_of_a_removed_node_all_go)
{
    struct client *c = connected(MQTT_5_0, "c");
    give_incarnation(0, 0);
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
}

Test(apart, one_that_waits_for_the_registry_talks_on_when_it_is_out_of_reach)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "t", 0);
    give_incarnation(SELF_NODE, 0);
    rig.manual = true;
    give_incarnation(SELF_NODE, 7);
    publish(c, "t", "x", 0, 0);
    expect_nothing(c);
    give_incarnation(SELF_NODE, 0);
    expect_publish(c, "t", "x", 0);
}

/* ---- who comes meanwhile */

Test(apart, who_asks_for_nothing_that_others_keep_is_let_in)
{
    give_incarnation(SELF_NODE, 7);
    lose_quorum();
    struct client *c = connected(MQTT_3_1_1, "c");
    wait_ms(1000);
    cr_assert(!c->closed);
    atomic_store(&rig.lease, UINT64_MAX);
    rig.manual = true;
    wait_ms(1000); /* the incarnation was never closed */
    struct exchange_command *x =
        (struct exchange_command *)(void *)rig_take_type(EXCHANGE_COMMAND);
    cr_assert(x->again && !x->guest);
    wait_ms(1000);
    cr_assert_null(rig_take_type(EXCHANGE_COMMAND)); /* once */
    rig_answer(&x->item);
    rig.manual = false;
    rig_turn();
    cr_assert(!c->held && !c->closed);
}

Test(apart, others_are_refused_at_once)
{
    give_incarnation(SELF_NODE, 7);
    lose_quorum();
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.clean_start = false;
    client_connect(c, &p);
    expect_connack(c, REASON_USE_ANOTHER_SERVER, NULL);
    cr_assert(c->closed);
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
}

Test(apart, one_let_in_too_late_is_opened_at_once)
{
    give_incarnation(SELF_NODE, 7);
    lose_quorum();
    rig.manual = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    atomic_store(&rig.lease, UINT64_MAX);
    wait_ms(1000);
    rig.manual = false;
    rig_turn();
    expect_connack(c, 0, NULL);
    cr_assert_eq(count_proposed(COMMAND_OPEN), 2);
    cr_assert(!c->held);
}

/* The cluster thread has its quorum back before the worker knows it. */
static struct client *registered_at_once(const char *client_id)
{
    rig.manual = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, client_id);
    client_connect(c, &p);
    struct exchange_command *x =
        (struct exchange_command *)(void *)rig_take_type(EXCHANGE_COMMAND);
    cr_assert(x->guest);
    x->guest = false;
    rig_answer(&x->item);
    rig.manual = false;
    rig_turn();
    expect_connack(c, 0, NULL);
    return c;
}

Test(apart, a_client_from_the_end_of_one_outage_predates_the_next)
{
    give_incarnation(SELF_NODE, 7);
    lose_quorum();
    struct client *early = registered_at_once("early");
    struct client *late = registered_at_once("late");
    atomic_store(&rig.lease, UINT64_MAX);
    begin_outage();
    wait_s(20);
    end_outage();
    expect_mark_for(25, early, late);
}

Test(apart, by_policy_a_publish_is_refused_and_its_client_stays)
{
    rig.host.limits.refuse_without_quorum = true;
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "t", 0);
    atomic_store(&rig.lease, 0);
    publish(c, "t", "held", 1, 1);
    expect_nothing(c); /* it may be an election */
    lose_quorum();
    expect_ack(c, PACKET_PUBACK, 1, REASON_QUOTA_EXCEEDED);
    publish(c, "t", "refused", 2, 2);
    expect_ack(c, PACKET_PUBREC, 2, REASON_QUOTA_EXCEEDED);
    publish(c, "t", "x", 0, 0);
    expect_publish(c, "t", "x", 0);
    atomic_store(&rig.lease, UINT64_MAX);
    publish(c, "other", "taken", 2, 2);
    expect_ack(c, PACKET_PUBREC, 2, REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(apart, by_policy_nobody_is_sent_to_another_server)
{
    rig.host.limits.refuse_without_quorum = true;
    struct client *durable = connected_durable(MQTT_5_0, "durable");
    struct client *old = connected(MQTT_3_1_1, "old");
    lose_quorum();
    expect_closed(durable, REASON_SERVER_BUSY);
    publish(old, "t", "x", 1, 1);
    expect_closed(old, REASON_SERVER_BUSY); /* and not acknowledged */
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.clean_start = false;
    client_connect(c, &p);
    expect_connack(c, REASON_SERVER_UNAVAILABLE, NULL);
}

Test(apart, refusals_end_when_the_node_is_back)
{
    rig.host.limits.refuse_without_quorum = true;
    struct client *c = connected(MQTT_5_0, "c");
    lose_quorum();
    give_incarnation(SELF_NODE, 0);
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_QUOTA_EXCEEDED);
    atomic_store(&rig.lease, UINT64_MAX);
    give_incarnation(SELF_NODE, 7);
    publish(c, "t", "x", 1, 2);
    expect_closed(c, REASON_SERVER_BUSY); /* a new connection may */
}

static unsigned told_published;

static uint8_t wants_published(void *ctx, unsigned listener)
{
    return 1u << SESSION_HOOK_PUBLISHED;
}

static void on_published(void *ctx, const struct session_identity *who,
                         const struct session_message *m)
{
    told_published++;
}

Test(apart, plugins_are_not_told_of_what_was_not_taken)
{
    rig.host.access.hooks = wants_published;
    rig.host.access.published = on_published;
    struct client *c = connected(MQTT_5_0, "c");
    give_incarnation(SELF_NODE, 0);
    publish(c, "t", "x", 0, 0);
    publish_with(c, "t", "retained", 0, 0, true, NULL);
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
    cr_assert_eq(told_published, 1);
}

/* ---- a node that has not caught up yet */

static struct client *early_client(bool bridge)
{
    rig.host.starting = true;
    struct client *c = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "early");
    p.bridge = bridge;
    client_connect(c, &p);
    cr_assert(c->held);
    cr_assert_str_empty(rig.who);
    return c;
}

static bool always(void *ctx, unsigned listener)
{
    return true;
}

Test(apart, a_starting_node_without_a_quorum_checks_no_replicated_login)
{
    rig.host.access.uses_database = always;
    rig.host.redirects = redirects_create();
    struct client *unknown = early_client(false);
    lose_quorum();
    expect_connack(unknown, REASON_SERVER_UNAVAILABLE, NULL);

    redirects_expect(rig.host.redirects, bytes_str("early"));
    for (int bridge = 0; bridge < 2; bridge++) {
        struct client *known = client_new(MQTT_3_1_1);
        struct packet_connect p = connect_of(MQTT_3_1_1, "early");
        p.bridge = bridge != 0;
        client_connect(known, &p);
        rig_turn();
        cr_assert(known->closed);
        if (bridge != 0) {
            expect_connack(known, REASON_SERVER_UNAVAILABLE, NULL);
        }
        expect_nothing(known);
    }
    cr_assert_str_empty(rig.who);
    redirects_destroy(rig.host.redirects);
    rig.host.redirects = NULL;
}

Test(apart, a_starting_node_without_a_quorum_checks_other_logins)
{
    struct client *c = early_client(false);
    rig.auth_reason = REASON_BAD_USER_OR_PASSWORD;
    lose_quorum();
    expect_connack(c, REASON_BAD_USER_OR_PASSWORD, NULL);
}

Test(apart, a_single_node_holds_logins_for_connect_timeout)
{
    rig.host.alone = true;
    struct client *c = early_client(false);
    wait_ms(rig.host.limits.connect_timeout_ms - 1);
    cr_assert(!c->closed);
    wait_ms(1);
    cr_assert(c->closed);
    expect_nothing(c);
}

Test(apart, held_logins_are_checked_a_few_at_a_time)
{
    struct client *first = early_client(false);
    struct client *second = early_client(false);
    rig.host.workers = 256; /* one login for each */
    rig.auth_reason = SESSION_ACCESS_LATER;
    rig.host.starting = false;
    startup_release(&rig.host);
    cr_assert_eq(first->s->hold, HOLD_ACCESS);
    cr_assert_eq(second->s->hold, HOLD_STARTUP);
    rig.host.workers = 2;
    rig.auth_reason = 0;
    give_access(first, rig.ticket, 0, "");
    expect_connack(first, 0, NULL);
    expect_connack(second, 0, NULL);
}

static struct client *client_while_catching_up(void)
{
    struct client *c = early_client(false);
    host_state(&rig.host)->apart.catching_up = true;
    lose_quorum();
    return c;
}

Test(apart, a_hold_for_the_catch_up_is_longer_but_bounded)
{
    struct client *c = client_while_catching_up();
    wait_ms(CONNECT_CATCH_UP_HOLD_MS - FENCE_MS - 1);
    cr_assert(!c->closed);
    wait_ms(1);
    cr_assert(c->closed);
    expect_nothing(c);
}

Test(apart, a_held_client_is_admitted_if_the_catch_up_stalls)
{
    struct client *c = client_while_catching_up();
    wait_ms(rig.host.limits.connect_timeout_ms);
    host_state(&rig.host)->apart.catching_up = false;
    rig_turn();
    expect_connack(c, 0, NULL);
}

Test(apart, a_held_client_that_has_left_opens_no_session)
{
    struct client *c = client_while_catching_up();
    session_abandon_login(c->s);
    rig.host.starting = false;
    rig_turn();
    cr_assert(c->closed);
    cr_assert_str_empty(rig.who);
}
