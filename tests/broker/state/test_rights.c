/* What goes out without its publisher: who is asked, and what apply makes of
 * the answers. */
#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;

/* The judge of these tests: topics with an 'x' in them are refused. */
static char asked[64][128]; /* "client user listener peer topic" */
static size_t asked_count;

static bool allow(void *ctx, const struct machine_late *late)
{
    struct bytes topic = late->message.topic;
    (void)snprintf(asked[asked_count++ % 64], sizeof asked[0],
                   "%.*s %.*s %.*s %.*s %.*s", (int)late->client_id.len,
                   (const char *)late->client_id.p, (int)late->username.len,
                   (const char *)late->username.p, (int)late->listener.len,
                   (const char *)late->listener.p, (int)late->peer.len,
                   (const char *)late->peer.p, (int)topic.len,
                   (const char *)topic.p);
    return memchr(topic.p, 'x', topic.len) == NULL;
}

static struct machine_judge judge;
static struct buf command; /* as the leader proposes it */

static void setup(void)
{
    f = fixture_open();
    asked_count = 0;
    judge = (struct machine_judge){.allow = allow, .left = 256};
}

static void teardown(void)
{
    buf_close(&command);
    fixture_close(f);
}

TestSuite(rights, .init = setup, .fini = teardown);

/* ---- proposing in two steps, for what happens in between */

static bool ask_fire(void)
{
    buf_clear(&command);
    return machine_propose_fire(f->m[0], f->at.stamp_ms, 256, &judge, &command);
}

static bool ask_expire(void)
{
    buf_clear(&command);
    return machine_propose_expire(f->m[0], f->at.stamp_ms, 256, &judge,
                                  &command);
}

static bool ask_work(void)
{
    buf_clear(&command);
    return machine_work(f->m[0], &judge, &command);
}

static void apply(void)
{
    (void)fixture_batch(f, 1, buf_bytes(&command));
}

static struct machine_result later(const char *topic, uint64_t delay_ms)
{
    return PUBLISH(f, .topic = topic, .payload = topic, .delayed = true,
                   .delay_ms = delay_ms);
}

static void expect_published(size_t n, const char *const *topics)
{
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), n, "%zu instead of %zu",
                 effects_of(f, EFFECT_PUBLISH), n);
    for (size_t i = 0; i < n; i++) {
        cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, i)->topic, topics[i]);
    }
}
#define EXPECT(...)                                                            \
    expect_published(sizeof((const char *const[]){__VA_ARGS__}) /              \
                         sizeof(char *),                                       \
                     (const char *const[]){__VA_ARGS__})
#define EXPECT_NONE() expect_published(0, NULL)

static uint64_t denied(void)
{
    return dropped_of(f, COUNTER_DELIVERY_DROPPED_DENIED);
}

/* ---- delayed messages */

Test(rights, of_a_delayed_message_are_asked_for_when_it_is_due)
{
    (void)later("a", 5);
    (void)later("x", 5);
    (void)later("b", 5);
    cr_assert(!ask_fire(), "nothing is due");
    f->at.stamp_ms += 10;
    cr_assert(ask_fire());
    cr_assert_eq(asked_count, 3);
    apply();
    EXPECT("a", "b");
    cr_assert_eq(denied(), 1);
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 0);
}

Test(rights, are_asked_for_with_what_is_known_of_the_publisher)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "publisher");
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.session = s,
                    .conn = 1,
                    .delayed = true,
                    .delay = 5,
                    .expiry_s = NEVER,
                    .client_id = bytes_str("publisher"),
                    .username = bytes_str("someone"),
                    .listener = bytes_str("ssl:8883"),
                    .message = {.topic = bytes_str("a"), .qos = 1}}};
    (void)fixture_apply(f, 1, &c);
    fixture_reload(f, 0);
    f->at.stamp_ms += 10;
    cr_assert(ask_fire());
    cr_assert_str_eq(asked[0], "publisher someone ssl:8883 127.0.0.1 a");
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert(ask_fire());
    cr_assert_str_eq(asked[1], "publisher someone ssl:8883  a",
                     "of a session that is gone the address is not known");
}

Test(rights, of_the_api_are_not_asked_for)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay = 5,
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str("x"), .qos = 1}}};
    (void)fixture_apply(f, 1, &c);
    f->at.stamp_ms += 10;
    judge.left = 0;
    cr_assert(ask_fire());
    apply();
    EXPECT("x");
    cr_assert_eq(asked_count, 0);
}

Test(rights, are_not_asked_for_when_nobody_decides)
{
    (void)later("x", 5);
    f->at.stamp_ms += 10;
    buf_clear(&command);
    cr_assert(
        machine_propose_fire(f->m[0], f->at.stamp_ms, 256, NULL, &command));
    apply();
    EXPECT("x");
}

/* It comes up before one that was asked about: the order holds. */
Test(rights, what_was_not_asked_about_waits_and_what_is_behind_it_too)
{
    (void)later("a", 5);
    (void)later("c", 8);
    f->at.stamp_ms += 10;
    cr_assert(ask_fire());
    f->at.stamp_ms -= 10;
    (void)later("b", 6);
    f->at.stamp_ms += 10;
    apply();
    EXPECT("a");
    cr_assert(ask_fire());
    apply();
    EXPECT("b", "c");
}

Test(rights, do_not_go_over_to_what_takes_the_place_of_another)
{
    struct machine_result a = later("a", 5);
    struct machine_result moved = later("x", 100000);
    f->at.stamp_ms += 10;
    cr_assert(ask_fire());
    const struct command cancel = {.type = COMMAND_CANCEL,
                                   .cancel = {.id = a.id}};
    (void)fixture_apply(f, 1, &cancel);
    const struct command move = {
        .type = COMMAND_MOVE,
        .move = {.id = moved.id, .due_ms = f->at.stamp_ms - 1}};
    (void)fixture_apply(f, 1, &move);
    apply();
    EXPECT_NONE();
    cr_assert_eq(denied(), 0);
    cr_assert(ask_fire());
    apply();
    EXPECT_NONE();
    cr_assert_eq(denied(), 1);
}

Test(rights, of_a_stale_fire_let_nothing_through)
{
    (void)later("a", 5);
    f->at.stamp_ms += 10;
    cr_assert(ask_fire());
    (void)later("b", 0);
    apply();
    EXPECT("a");
    (void)later("x", 5);
    f->at.stamp_ms += 10;
    apply(); /* once more */
    EXPECT_NONE();
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 1);
}

Test(rights, are_asked_for_up_to_a_budget)
{
    for (int i = 0; i < 5; i++) {
        (void)later("a", 5);
    }
    f->at.stamp_ms += 10;
    judge.left = 3;
    cr_assert(ask_fire());
    cr_assert_eq(judge.left, 0);
    apply();
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 3);
    cr_assert(!ask_fire(), "no question is left");
    judge.left = 3;
    cr_assert(ask_fire());
    apply();
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 2);
}

Test(rights, of_no_more_messages_than_a_fire_takes_are_asked_for)
{
    static char payload[400001];
    memset(payload, 'p', sizeof payload - 1);
    for (int i = 0; i < 5; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = payload, .delayed = true,
                      .delay_ms = 5);
    }
    f->at.stamp_ms += 10;
    cr_assert(ask_fire());
    cr_assert_eq(asked_count, 3, "1 MiB");
    apply();
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 3);
}

/* ---- wills that are due */

static uint64_t leave(const char *client, const char *will,
                      uint32_t will_delay_s, uint32_t expiry_s)
{
    static uint64_t conn = 100;
    uint64_t s =
        OPEN(f, .node = 1, .conn = ++conn, .client = client, .will = will,
             .will_delay_s = will_delay_s, .expiry_s = expiry_s);
    (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
    return s;
}

Test(rights, of_delayed_wills_are_asked_for_when_they_are_due)
{
    (void)leave("a", "w/a", 10, 60);
    (void)leave("b", "x/b", 10, 60);
    (void)leave("c", "w/c", 20, 60);
    f->at.stamp_ms += 10000;
    cr_assert(ask_expire());
    cr_assert_eq(asked_count, 2);
    cr_assert_str_eq(asked[1], "b user tcp:default 127.0.0.1 x/b");
    apply();
    EXPECT("w/a");
    cr_assert_eq(denied(), 1);
    cr_assert_neq(session_of(f, "b").id, 0, "its session goes on");
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.bodies, 1);
}

Test(rights, of_wills_of_sessions_that_end_are_asked_for)
{
    (void)leave("a", "w", 100, 5);
    (void)leave("b", "x", 100, 5);
    (void)leave("c", NULL, 0, 5);
    f->at.stamp_ms += 5000;
    cr_assert(ask_expire());
    cr_assert_eq(asked_count, 2);
    apply();
    EXPECT("w");
    cr_assert_eq(denied(), 1);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.sessions, 0);
    cr_assert_eq(counts.bodies, 0);
}

Test(rights, a_will_that_is_due_later_waits_for_its_own_question)
{
    (void)leave("a", "w/a", 10, 60);
    (void)leave("b", "w/b", 11, 60);
    f->at.stamp_ms += 10000;
    cr_assert(ask_expire());
    f->at.stamp_ms += 5000; /* the leader's stamp is later than its question */
    apply();
    EXPECT("w/a");
    fixture_check(f);
    cr_assert(ask_expire());
    apply();
    EXPECT("w/b");
}

Test(rights, of_another_will_of_the_same_client_are_other_rights)
{
    (void)leave("a", "w", 10, 60);
    f->at.stamp_ms += 10000;
    cr_assert(ask_expire());
    (void)leave("a", "x", 1, 60);
    f->at.stamp_ms += 1000;
    apply();
    EXPECT_NONE();
    cr_assert_eq(denied(), 0);
    cr_assert(ask_expire());
    apply();
    EXPECT_NONE();
    cr_assert_eq(denied(), 1);
}

Test(rights, without_questions_left_sessions_without_a_will_still_end)
{
    (void)leave("a", NULL, 0, 5);
    (void)leave("b", "w", 100, 5);
    f->at.stamp_ms += 5000;
    judge.left = 0;
    cr_assert(ask_expire());
    apply();
    EXPECT_NONE();
    cr_assert_eq(session_of(f, "a").id, 0);
    cr_assert_neq(session_of(f, "b").id, 0);
    cr_assert(!ask_expire());
}

Test(rights, retained_messages_expire_all_the_same)
{
    (void)leave("b", "w", 100, 5);
    (void)PUBLISH(f, .topic = "t", .payload = "r", .retain = true,
                  .expiry_s = 5);
    f->at.stamp_ms += 5000;
    judge.left = 0;
    cr_assert(ask_expire());
    apply();
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 0);
    EXPECT_NONE();
}

/* ---- wills of a node that is gone */

static void lose(void)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "a", .will = "w/a");
    (void)OPEN(f, .node = 2, .conn = 2, .client = "b", .will = "x/b");
    (void)OPEN(f, .node = 2, .conn = 3, .client = "c");
    (void)OPEN(f, .node = 2, .conn = 4, .client = "d", .will = "w/d");
    fixture_down(f, 2, 1);
}

Test(rights, of_wills_are_asked_for_when_their_node_is_lost)
{
    lose();
    cr_assert(ask_work());
    cr_assert_eq(asked_count, 3);
    apply();
    EXPECT("w/a", "w/d");
    cr_assert_eq(denied(), 1);
    cr_assert(!ask_work());
}

Test(rights, settling_stops_before_what_nobody_could_be_asked_about)
{
    lose();
    judge.left = 2;
    cr_assert(ask_work());
    apply();
    EXPECT("w/a");
    cr_assert_eq(session_of(f, "c").id, 0);
    cr_assert_neq(session_of(f, "d").id, 0);
    cr_assert(!ask_work(), "no question is left");
    judge.left = 2;
    cr_assert(ask_work());
    apply();
    EXPECT("w/d");
}

Test(rights, refused_too_early_are_asked_for_again)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "a", .will = "x",
               .will_delay_s = 10, .expiry_s = 60);
    fixture_down(f, 2, 1);
    cr_assert(ask_work());
    apply();
    cr_assert_eq(denied(), 0, "it is not due yet");
    f->at.stamp_ms += 10000;
    cr_assert(ask_expire());
    apply();
    cr_assert_eq(denied(), 1);
    EXPECT_NONE();
}

Test(rights, of_a_settle_count_for_a_takeover_that_it_completes)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "a", .will = "x",
               .expiry_s = 60);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "a", .expiry_s = 60);
    fixture_down(f, 2, 1);
    cr_assert(ask_work());
    apply();
    EXPECT_NONE();
    cr_assert_eq(denied(), 1);
    cr_assert_eq(session_of(f, "a").conn, 2);
}

/* ---- wills that an OPEN brings up */

static struct command open_of(const char *client, uint64_t conn, bool clean)
{
    return open_command(&(struct open_options){.node = 1,
                                               .conn = conn,
                                               .client = client,
                                               .clean = clean,
                                               .expiry_s = 60});
}

/* As its proposer sees it now. */
static void ask_open(struct command c)
{
    struct buf list = {0};
    machine_judge_open(f->m[0], &judge, &c.open, &list);
    buf_clear(&command);
    command_encode(&command, &c);
    buf_close(&list);
}

static struct machine_result apply_open(void)
{
    f->session = 0;
    return fixture_batch(f, 1, buf_bytes(&command));
}

Test(rights, of_the_will_of_a_lost_node_are_asked_for_by_the_next_owner)
{
    lose();
    ask_open(open_of("a", 20, false));
    cr_assert(!apply_open().ignored);
    EXPECT("w/a");
    cr_assert_lt(effect_at(f, EFFECT_PUBLISH, 0),
                 effect_at(f, EFFECT_OPENED, 0), "before the client's own");
    ask_open(open_of("b", 21, false));
    cr_assert(!apply_open().ignored);
    EXPECT_NONE();
    cr_assert_eq(denied(), 1);
    cr_assert_eq(session_of(f, "b").conn, 21);
    cr_assert_str_eq(asked[1], "b user tcp:default 127.0.0.1 x/b");
}

Test(rights, of_a_delayed_will_are_asked_for_by_a_clean_start)
{
    (void)leave("a", "x", 10, 60);
    ask_open(open_of("a", 20, true));
    cr_assert(!apply_open().ignored);
    EXPECT_NONE();
    cr_assert_eq(denied(), 1);
    cr_assert_eq(session_of(f, "a").conn, 20);
}

Test(rights, an_open_that_did_not_know_of_a_will_is_refused)
{
    ask_open(open_of("a", 20, true));
    cr_assert_eq(asked_count, 0);
    uint64_t s = leave("a", "w", 10, 60);
    struct machine_result r = apply_open();
    cr_assert(r.ignored);
    cr_assert_eq(r.reason, REASON_SERVER_BUSY);
    EXPECT_NONE();
    const struct effect *e = effect_at(f, EFFECT_CLOSE, 0);
    cr_assert(e->conn == 20 && e->session == 0);
    cr_assert_eq(e->reason, REASON_SERVER_BUSY);
    cr_assert_eq(session_of(f, "a").id, s, "nothing has changed");
    cr_assert(!session_of(f, "a").online);
    ask_open(open_of("a", 21, true));
    cr_assert(!apply_open().ignored);
    EXPECT("w");
}

Test(rights, an_open_that_cancels_the_will_need_not_know_of_it)
{
    ask_open(open_of("a", 20, false));
    (void)leave("a", "w", 10, 60);
    cr_assert(!apply_open().ignored);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->present);
    EXPECT_NONE();
}

Test(rights, an_open_that_waits_does_not_decide)
{
    uint64_t s = OPEN(f, .node = 2, .conn = 1, .client = "a", .will = "w",
                      .expiry_s = 60);
    ask_open(open_of("a", 20, false));
    cr_assert(!apply_open().ignored);
    EXPECT_NONE();
    (void)CLOSE(f, .node = 2, .conn = 1, .session = s);
    EXPECT("w");
    cr_assert_eq(session_of(f, "a").conn, 20);
}
