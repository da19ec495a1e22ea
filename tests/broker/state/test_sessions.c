#include "broker/mqtt/levels.h"
#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(sessions, .init = setup, .fini = teardown);

Test(sessions, a_transient_session_is_gone_after_its_close)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c");
    cr_assert(!effect_at(f, EFFECT_OPENED, 0)->durable);
    cr_assert_eq(session_of(f, "c").id, s);
    cr_assert(session_of(f, "c").online);
    cr_assert(!CLOSE(f, .node = 1, .conn = 1, .session = s).ignored);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(sessions, a_durable_session_is_offline_after_its_close)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 5);
    f->at.stamp_ms += 700;
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    struct machine_session out = session_of(f, "c");
    cr_assert_eq(out.id, s);
    cr_assert(!out.online && out.durable);
    cr_assert_eq(out.node, 0);
    cr_assert_eq(out.disconnected_ms, 1000700);
    cr_assert_eq(machine_next_expire(f->m[0]), 1000700 + 5000);
}

Test(sessions, a_session_ends_when_its_expiry_has_passed)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 5);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    f->at.stamp_ms += 4999;
    fixture_expire(f);
    cr_assert_eq(session_of(f, "c").id, s);
    f->at.stamp_ms += 1;
    fixture_expire(f);
    cr_assert_eq(session_of(f, "c").id, 0);
    cr_assert(!effect_at(f, EFFECT_ROUTE, 0)->durable, "nobody wants it now");
    cr_assert_eq(machine_next_expire(f->m[0]), UINT64_MAX);
}

Test(sessions, a_session_is_not_resumed_after_its_time)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 5);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    f->at.stamp_ms += 4999;
    cr_assert_eq(OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 5),
                 s);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = s);
    f->at.stamp_ms += 5000;
    cr_assert_neq(OPEN(f, .node = 1, .conn = 3, .client = "c", .expiry_s = 5),
                  s);
    cr_assert(!effect_at(f, EFFECT_OPENED, 0)->present);
}

Test(sessions, a_session_that_never_expires_stays)
{
    uint64_t s =
        OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = NEVER);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(machine_next_expire(f->m[0]), UINT64_MAX);
}

Test(sessions, a_resumed_session_does_not_expire)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 5);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 5),
                 s);
    f->at.stamp_ms += 60000;
    fixture_expire(f);
    cr_assert_eq(session_of(f, "c").id, s);
}

Test(sessions, clean_start_discards_the_old_session)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)PUBLISH(f, .topic = "a", .payload = "1", .qos = 1);
    uint64_t fresh = OPEN(f, .node = 1, .conn = 2, .client = "c",
                          .expiry_s = 60, .clean = true);
    cr_assert_neq(fresh, s);
    cr_assert(!effect_at(f, EFFECT_OPENED, 0)->present);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_SESSION), 1);
    struct machine_session out;
    cr_assert(!machine_session_by_id(f->m[0], s, &out));
}

Test(sessions, a_durable_session_stays_durable_until_a_close_with_expiry_0)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(OPEN(f, .node = 1, .conn = 2, .client = "c"), s);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->durable);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = s);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(sessions, a_disconnect_may_change_the_expiry)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s, .expiry_set = true,
                .expiry_s = 7);
    cr_assert_eq(machine_next_expire(f->m[0]), f->at.stamp_ms + 7000);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = s, .expiry_set = true);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(sessions, commands_of_a_stranger_are_ignored)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    cr_assert(CLOSE(f, .node = 2, .conn = 1, .session = s).ignored);
    cr_assert(CLOSE(f, .node = 1, .conn = 2, .session = s).ignored);
    cr_assert(CLOSE(f, .node = 1, .conn = 1, .session = s + 1).ignored);
    cr_assert(SUBSCRIBE(f, .node = 2, .conn = 1, .session = s, .filter = "a",
                        .qos = 1)
                  .ignored);
    cr_assert(fixture_unsubscribe(f, 2, 1, s, "a").ignored);
    cr_assert(PUBLISH(f, .node = 2, .conn = 1, .session = s, .topic = "a",
                      .qos = 2, .packet_id = 1)
                  .ignored);
    cr_assert(fixture_ack(f, 2, COMMAND_ACK_DONE, s, 1, 1).ignored);
    cr_assert_eq(session_of(f, "c").subscriptions, 0);
}

Test(sessions, commands_of_a_closed_incarnation_are_ignored)
{
    uint64_t s = OPEN(f, .node = 2, .conn = 1, .client = "c", .expiry_s = 60);
    fixture_down(f, 2, 1);
    cr_assert(SUBSCRIBE(f, .node = 2, .conn = 1, .session = s, .filter = "a",
                        .qos = 1)
                  .ignored);
    cr_assert_eq(OPEN(f, .node = 2, .conn = 2, .client = "d"), 0);
    cr_assert(fixture_interest(f, 2, true, "a").ignored);
}

Test(sessions, the_registry_is_listed_by_id)
{
    uint64_t ids[3] = {OPEN(f, .node = 1, .conn = 1, .client = "z"),
                       OPEN(f, .node = 2, .conn = 1, .client = "a"),
                       OPEN(f, .node = 1, .conn = 2, .client = "m")};
    cr_assert(ids[0] < ids[1] && ids[1] < ids[2], "ids rise with the log");
    struct machine_session s;
    cr_assert(machine_session_by_id(f->m[0], ids[1], &s));
    cr_assert(bytes_equal_str(s.client_id, "a"));
    cr_assert(bytes_equal_str(s.username, "user"));
    cr_assert(bytes_equal_str(s.listener, "tcp:default"));
    cr_assert_eq(s.keep_alive, 60);
}

struct listed {
    uint64_t ids[8];
    size_t n, max;
};

static bool list_one(void *ctx, const struct machine_session *s)
{
    struct listed *l = ctx;
    l->ids[l->n++] = s->id;
    return l->n < l->max;
}

Test(sessions, a_listing_goes_on_behind_one_that_is_gone)
{
    uint64_t ids[4];
    const char *names[] = {"a", "b", "c", "d"};
    for (uint64_t i = 0; i < 4; i++) {
        ids[i] = OPEN(f, .node = 1, .conn = i + 1, .client = names[i]);
    }
    struct listed l = {.max = 2};
    machine_sessions_list(f->m[0], 0, list_one, &l);
    cr_assert_eq(l.n, 2);
    cr_assert_eq(l.ids[1], ids[1]);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = ids[1]);
    struct listed rest = {.max = 8};
    machine_sessions_list(f->m[0], ids[1], list_one, &rest);
    cr_assert_eq(rest.n, 2);
    cr_assert_eq(rest.ids[0], ids[2]);
}

Test(sessions, subscriptions_survive_with_their_options)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "b/#",
                    .qos = 2, .id = 9, .rap = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                    .filter = "$share/g/x", .qos = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "$queue/y",
                    .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    fixture_reload(f, 0);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_SUBSCRIPTION), 3);
    cr_assert_str_eq(effect_at(f, EFFECT_SUBSCRIPTION, 0)->topic, "b/#");
    cr_assert_eq(effect_at(f, EFFECT_SUBSCRIPTION, 0)->qos, 2);
    cr_assert_str_eq(effect_at(f, EFFECT_SUBSCRIPTION, 1)->topic, "$share/g/x");
    cr_assert_str_eq(effect_at(f, EFFECT_SUBSCRIPTION, 2)->topic, "$queue/y");
}

Test(sessions, unsubscribe_answers_for_each_filter)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 1);
    cr_assert_eq(fixture_unsubscribe(f, 1, 1, s, "a").reasons[0], 0);
    cr_assert_eq(fixture_unsubscribe(f, 1, 1, s, "a").reasons[0],
                 REASON_NO_SUBSCRIPTION_EXISTED);
    cr_assert_eq(fixture_unsubscribe(f, 1, 1, s, "$share/g/a").reasons[0],
                 REASON_NO_SUBSCRIPTION_EXISTED);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                    .filter = "$share/g/a", .qos = 1);
    cr_assert_eq(fixture_unsubscribe(f, 1, 1, s, "$share/g/a").reasons[0], 0);
    cr_assert_eq(groups_count(machine_groups(f->m[0])),
                 HAS_LEVEL(SHARED_QUEUES_LEVEL), "it waits for a member");
}

Test(sessions, a_plain_subscription_of_a_transient_session_is_refused)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c");
    struct machine_result r = SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                                        .filter = "a", .qos = 1);
    cr_assert(r.ignored);
    cr_assert_eq(r.reasons[0], REASON_IMPLEMENTATION_SPECIFIC);
}

Test(sessions, an_invalid_filter_is_refused)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    struct machine_result r = SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                                        .filter = "a/#/b", .qos = 1);
    cr_assert_eq(r.reasons[0], REASON_TOPIC_FILTER_INVALID);
}

Test(sessions, a_kick_closes_the_connection)
{
    uint64_t s = OPEN(f, .node = 2, .conn = 5, .client = "c", .expiry_s = 60);
    const struct command c = {.type = COMMAND_KICK,
                              .kick = {.client_id = bytes_str("c")}};
    struct machine_result r = fixture_apply(f, 1, &c);
    cr_assert(!r.ignored);
    const struct effect *e = effect_at(f, EFFECT_CLOSE, 0);
    cr_assert_eq(e->reason, REASON_ADMINISTRATIVE_ACTION);
    cr_assert(e->node == 2 && e->conn == 5 && e->session == s);
    (void)CLOSE(f, .node = 2, .conn = 5, .session = s);
    cr_assert(fixture_apply(f, 1, &c).ignored, "nobody is online");
}

static void end_session(const char *client)
{
    const struct command c = {
        .type = COMMAND_KICK,
        .kick = {.client_id = bytes_str(client), .session = true}};
    cr_assert(!fixture_apply(f, 1, &c).ignored);
}

Test(sessions, a_session_ends_by_order)
{
    uint64_t s = OPEN(f, .node = 2, .conn = 5, .client = "c", .expiry_s = 60);
    end_session("c");
    const struct effect *e = effect_at(f, EFFECT_CLOSE, 0);
    cr_assert_eq(e->reason, REASON_ADMINISTRATIVE_ACTION);
    cr_assert_eq(session_of(f, "c").id, s, "until its owner lets go");
    (void)CLOSE(f, .node = 2, .conn = 5, .session = s, .expiry_set = true,
                .expiry_s = 60);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(sessions, a_session_ends_by_order_while_its_client_is_away)
{
    uint64_t s =
        OPEN(f, .node = 2, .conn = 5, .client = "c", .expiry_s = UINT32_MAX);
    (void)CLOSE(f, .node = 2, .conn = 5, .session = s);
    end_session("c");
    fixture_expire(f);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(sessions, a_session_that_ended_by_order_is_not_resumed)
{
    uint64_t s = OPEN(f, .node = 2, .conn = 5, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 2, .conn = 5, .session = s);
    end_session("c");
    (void)OPEN(f, .node = 2, .conn = 6, .client = "c", .expiry_s = 60);
    cr_assert(!effect_at(f, EFFECT_OPENED, 0)->present);
    fixture_expire(f);
    cr_assert(session_of(f, "c").online, "it is another one");
}

/* ---- how many */

static struct machine_result open_one(const char *client, uint64_t conn,
                                      uint32_t expiry_s)
{
    struct command c = open_command(&(struct open_options){
        .node = 1, .conn = conn, .client = client, .expiry_s = expiry_s});
    return fixture_apply(f, 1, &c);
}

Test(sessions, too_many_clients_are_refused)
{
    (void)fixture_setting(f, "clients_max", "2");
    cr_assert(!open_one("a", 1, 60).ignored);
    cr_assert(!open_one("b", 2, 0).ignored);
    cr_assert(machine_is_full(f->m[0], bytes_str("c")));
    cr_assert(!machine_is_full(f->m[0], bytes_str("a")));
    struct machine_result r = open_one("c", 3, 0);
    cr_assert(r.ignored);
    cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    const struct effect *e = effect_at(f, EFFECT_CLOSE, 0);
    cr_assert(e->conn == 3 && e->session == 0);
    cr_assert_eq(e->reason, REASON_QUOTA_EXCEEDED);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(sessions, a_client_that_is_known_comes_in_at_the_limit)
{
    (void)fixture_setting(f, "clients_max", "1");
    (void)open_one("a", 1, 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = session_of(f, "a").id);
    cr_assert(open_one("b", 2, 0).ignored, "a kept session counts");
    cr_assert(!open_one("a", 3, 60).ignored);
    cr_assert(!open_one("a", 4, 60).ignored, "a takeover");
    (void)CLOSE(f, .node = 1, .conn = 3, .session = session_of(f, "a").id);
    (void)CLOSE(f, .node = 1, .conn = 4, .session = session_of(f, "a").id,
                .expiry_set = true);
    cr_assert(!open_one("b", 5, 0).ignored, "its session has ended");
}

Test(sessions, those_that_are_not_in_the_log_count_for_each_other_only)
{
    (void)fixture_setting(f, "clients_max", "1");
    struct command c =
        open_command(&(struct open_options){.node = 1, .conn = 1});
    struct machine_result r;
    struct buf b = {0};
    c.open.client_id = bytes_str("v");
    command_encode(&b, &c);
    for (size_t i = 0; i < 2; i++) {
        (void)machine_apply_volatile(f->m[i], &f->at, buf_bytes(&b), &r, 1);
        cr_assert(!r.ignored);
    }
    buf_clear(&b);
    c.open.client_id = bytes_str("u");
    command_encode(&b, &c);
    for (size_t i = 0; i < 2; i++) {
        (void)machine_apply_volatile(f->m[i], &f->at, buf_bytes(&b), &r, 1);
        cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    }
    buf_close(&b);
    cr_assert(machine_is_full(f->m[0], bytes_str("a")));
    cr_assert(!open_one("a", 2, 60).ignored,
              "read again, the log does not know of the other");
    cr_assert(open_one("b", 3, 60).ignored);
    /* Those that are not in the log are in no state that is loaded. */
    struct machine_session v = session_of(f, "v");
    struct command closed = {.type = COMMAND_CLOSED,
                             .closed = {.session = v.id, .conn = 1}};
    b = (struct buf){0};
    command_encode(&b, &closed);
    for (size_t i = 0; i < 2; i++) {
        (void)machine_apply_volatile(f->m[i], &f->at, buf_bytes(&b), &r, 1);
        cr_assert(!r.ignored);
    }
    buf_close(&b);
}
