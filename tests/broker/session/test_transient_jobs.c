/* Jobs of transient groups: the job window, queue limits, and passing on. */
#include "job_rig.h"

#include "broker/session/flow/job_tick.h"
#include "broker/session/flow/shared.h"

#define GROUP  5U
#define FILTER "$share/g/job"

static struct exchange_route policy;
static struct share_rotor *rotor;
static struct client *publisher;
static uint16_t published;

static void setup(void)
{
    job_rig_setup();
    policy = (struct exchange_route){.group = GROUP};
    rotor = share_rotor_create();
    publisher = connected(MQTT_5_0, "publisher");
}

static void teardown(void)
{
    share_rotor_unref(rotor);
    rig_teardown();
}

TestSuite(transient_jobs, .init = setup, .fini = teardown);

static void route(enum exchange_route_kind kind, uint64_t node, uint64_t conn)
{
    struct exchange_route r = policy;
    r.kind = (uint8_t)kind;
    r.member = conn;
    r.identity = conn;
    r.since = conn;
    r.node = node;
    r.conn = conn;
    r.qos = 1;
    r.rotor = share_rotor_ref(rotor);
    r.room = node == SELF_NODE ? share_room_create() : NULL;
    give_route(&r, "job");
}

static struct client *member(const char *id)
{
    struct client *c = connected(MQTT_5_0, id);
    subscribe(c, FILTER, 1);
    route(EXCHANGE_ROUTE_JOIN, SELF_NODE, c->conn);
    return c;
}

static void publish_jobs(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char text[8];
        (void)snprintf(text, sizeof text, "%u", ++published);
        publish(publisher, "job", text, 1, published);
    }
}

static uint32_t jobs_of(const struct client *c)
{
    return info_of(c).jobs_held + info_of(c).jobs_reserved;
}

Test(transient_jobs, a_serial_member_is_passed_over_once_it_has_stalled)
{
    policy.prefetch = 2;
    struct client *busy = member("busy");
    struct client *quick = member("quick");
    publish_jobs(10);
    cr_assert_eq(jobs_of(busy), 5, "a burst is shared evenly");
    for (int i = 0; i < 5; i++) {
        puback(quick, receive_job(quick).packet_id);
    }
    pass_ms(3 * JOB_STALL_MS);
    for (uint32_t n = jobs_of(quick); n > 0; n--) {
        puback(quick, receive_job(quick).packet_id);
    }
    uint32_t kept = jobs_of(busy);
    cr_assert_lt(kept, 5);
    for (int i = 0; i < 10; i++) {
        publish_jobs(1);
        puback(quick, expect_job(quick, published));
    }
    cr_assert_eq(jobs_of(busy), kept);
    cr_assert_eq(job_rig.count, 0, "nothing is reported");
}

Test(transient_jobs, a_refused_detour_returns_to_the_full_member)
{
    rig.deliver_decided = true;
    rig.denied_client = "denied";
    rig.denied_topic = "job";
    struct client *denied = connected(MQTT_5_0, "denied");
    route(EXCHANGE_ROUTE_JOIN, SELF_NODE, denied->conn);
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    route(EXCHANGE_ROUTE_JOIN, 2, 77);
    struct message *m = message_made("job", "1", 1);
    session_mesh_received(&rig.host, m, GROUP,
                          denied->conn | SHARED_LAST | SHARED_DETOUR, 0);
    message_unref(m);
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].member, 77 | SHARED_LAST);
}

Test(transient_jobs, prefetch_fixes_the_window)
{
    policy.prefetch = 30;
    struct client *c = member("c");
    publish_jobs(40);
    cr_assert_eq(count_jobs(c), 30);
    cr_assert_eq(info_of(c).queued, 10);
}

Test(transient_jobs, other_messages_do_not_wait_for_jobs)
{
    struct client *c = member("c");
    subscribe(c, "control", 1);
    publish_jobs(5);
    cr_assert_eq(count_jobs(c), 2);
    publish(publisher, "control", "100", 1, 100);
    puback(c, expect_job(c, 100));
    expect_nothing(c);
}

Test(transient_jobs, a_stalled_member_shares_its_newest_jobs)
{
    policy.prefetch = 1;
    struct client *busy = member("busy");
    publish_jobs(13);
    pass_ms(1000);
    cr_assert_eq(jobs_of(busy), 13, "there is no other member");
    struct client *idle[] = {member("a"), member("b"), member("c")};
    pass_ms(JOB_STALL_MS);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(jobs_of(idle[i]), 3);
    }
    pass_ms(2000);
    cr_assert_eq(jobs_of(busy), 4, "the others are busy too");
    for (uint64_t id = 1; id <= 4; id++) {
        puback(busy, expect_job(busy, id));
    }
}

Test(transient_jobs, passing_on_is_limited_per_interval)
{
    policy.prefetch = 1;
    member("busy");
    publish_jobs(200);
    pass_ms(JOB_STALL_MS);
    struct client *idle = member("idle");
    pass_ms(JOB_STALL_MS);
    cr_assert_eq(jobs_of(idle), JOB_PASS_MAX);
}

Test(transient_jobs, a_stalled_member_passes_jobs_to_another_node)
{
    policy.prefetch = 1;
    struct client *busy = member("busy");
    publish_jobs(5);
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    route(EXCHANGE_ROUTE_JOIN, 2, EXCHANGE_CONN(1, 77));
    pass_ms(JOB_STALL_MS + JOB_TICK_MS);
    cr_assert_eq(rig.mesh_count, 2);
    cr_assert_eq(jobs_of(busy), 3);
}

Test(transient_jobs, a_job_stays_if_the_other_member_may_not_have_it)
{
    rig.deliver_decided = true;
    rig.denied_client = "denied";
    rig.denied_topic = "job";
    policy.prefetch = 1;
    struct client *denied = connected(MQTT_5_0, "denied");
    struct client *busy = connected(MQTT_5_0, "busy");
    route(EXCHANGE_ROUTE_JOIN, SELF_NODE, busy->conn);
    publish_jobs(5);
    route(EXCHANGE_ROUTE_JOIN, SELF_NODE, denied->conn);
    pass_ms(2000);
    cr_assert_eq(jobs_of(busy), 5);
}

Test(transient_jobs, a_hash_strategy_keeps_all_jobs_of_a_key_together)
{
    policy.strategy = SHARE_HASH_TOPIC;
    policy.prefetch = 1;
    struct client *a = member("a");
    struct client *b = member("b");
    publish_jobs(20);
    pass_ms(2000);
    cr_assert_eq(jobs_of(a) * jobs_of(b), 0);
    publish_jobs(100);
    cr_assert(jobs_of(a) == 120 || jobs_of(b) == 120);
}

Test(transient_jobs, a_sticky_member_passes_nothing_on)
{
    policy.strategy = SHARE_STICKY;
    struct client *active = member("active");
    member("standby");
    publish_jobs(50);
    pass_ms(3000);
    cr_assert_eq(jobs_of(active), 50);
}

static void unsubscribe(struct client *c)
{
    rig.manual = true;
    send_unsubscribe(c, FILTER);
    route(EXCHANGE_ROUTE_LEAVE, SELF_NODE, c->conn);
    rig.manual = false;
    rig_turn();
}

Test(transient_jobs, unsubscribe_gives_the_unsent_jobs_to_the_others)
{
    struct client *leaving = member("leaving");
    publish_jobs(6);
    struct client *other = member("other");
    uint16_t first = expect_job(leaving, 1);
    expect_job(leaving, 2);
    unsubscribe(leaving);
    cr_assert_eq(client_next(leaving).h.type, PACKET_UNSUBACK);
    puback(leaving, first);
    expect_nothing(leaving);
    cr_assert_eq(jobs_of(other), 4);
    expect_job(other, 3);
}

Test(transient_jobs, the_last_member_still_gets_its_jobs_after_unsubscribe)
{
    struct client *c = member("c");
    publish_jobs(3);
    uint16_t first = expect_job(c, 1);
    expect_job(c, 2);
    unsubscribe(c);
    cr_assert_eq(client_next(c).h.type, PACKET_UNSUBACK);
    puback(c, first);
    expect_job(c, 3);
}

Test(transient_jobs, reservations_count_towards_the_queue_limit)
{
    rig.host.limits.queued_bytes_max = 1000;
    struct client *c = member("c");
    struct message *m = message_made("job", "1", 1);
    for (size_t n = 0; !c->closed; n++) {
        cr_assert_leq(n, 3 + 1000 / message_size(m));
        give_delivery(&(struct exchange_delivery){.kind = EXCHANGE_MEMBER,
                                                  .conn = c->conn,
                                                  .group = GROUP,
                                                  .qos = 1,
                                                  .message = message_ref(m)});
    }
    message_unref(m);
    cr_assert_eq(c->close_reason, REASON_QUOTA_EXCEEDED);
    uint32_t had = jobs_of(c);
    rig.host.limits.queued_bytes_max = 0;
    struct client *other = member("other");
    client_gone(c);
    cr_assert_eq(jobs_of(other), had);
}

Test(transient_jobs, a_finished_group_leaves_no_memory_and_no_timer)
{
    struct client *c = member("c");
    client_flush(publisher);
    size_t before = rig.host.pool.ledger.bytes;
    publish_jobs(30);
    for (uint64_t id = 1; id <= 30; id++) {
        puback(c, expect_job(c, id));
    }
    client_flush(publisher);
    pass_ms(1200);
    cr_assert_eq(rig.host.pool.ledger.bytes, before);
    cr_assert_eq(rig.host.jobs_due_ms, 0);
}
