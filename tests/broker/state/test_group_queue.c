/* Durable groups in the machine: policies in settings, what comes back from
 * members, late acknowledgements, dead letters. */
#include "tests/broker/state/levels/fixture_worker.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(group_queue, .init = setup, .fini = teardown);

static uint64_t member(const char *client, uint64_t node, uint32_t expiry_s,
                       uint8_t qos)
{
    static uint64_t conn = 500;
    uint64_t s = OPEN(f, .node = node, .conn = ++conn, .client = client,
                      .expiry_s = expiry_s);
    (void)SUBSCRIBE(f, .node = node, .conn = conn, .session = s,
                    .filter = "$share/g/t", .qos = qos);
    return s;
}

static struct group *group(void)
{
    return groups_find(machine_groups(f->m[0]), bytes_str("g"), bytes_str("t"));
}

static void publish(const char *payload)
{
    cr_assert_eq(PUBLISH(f, .topic = "t", .payload = payload, .qos = 1).reason,
                 0);
}

static void close_client(const char *client)
{
    struct machine_session s = session_of(f, client);
    (void)CLOSE(f, .node = s.node, .conn = s.conn, .session = s.id);
}

/* A member that may hold many jobs from the start. */
static uint64_t wide_member(const char *client, uint64_t node)
{
    uint64_t s = member(client, node, 60, 1);
    worker_set_window(f, group(), s, GROUP_MEMBER_WINDOW);
    return s;
}

static void time_out(void)
{
    if (HAS_LEVEL(GROUP_JOBS_LEVEL)) {
        cr_assert(worker_tick_once(f, group()));
    } else {
        cr_assert_leq(machine_next_expire(f->m[0]), f->at.stamp_ms);
        fixture_expire(f);
    }
}

/* Restores a default that SHARED_QUEUES_LEVEL has changed. */
static void set_earlier_default(const char *words)
{
    if (is_current_run()) {
        cr_assert_not(fixture_setting(f, "shared_group/g", words).ignored);
    }
}

/* ---- policies */

Test(group_queue, a_declared_group_is_there_without_members)
{
    (void)fixture_setting(f, "shared_group/g/t", "declared=true");
    cr_assert_eq(effects_of(f, EFFECT_GROUP), 1);
    cr_assert(effect_at(f, EFFECT_GROUP, 0)->durable);
    publish("kept");
    fixture_reload(f, 0);
    uint64_t s = member("a", 2, 0, 1);
    const struct effect *e = effect_at(f, EFFECT_GROUP_DELIVER, 0);
    cr_assert_str_eq(e->payload, "kept");
    (void)fixture_ack(f, 2, COMMAND_ACK_GROUP, group()->row.key, e->n, s);
    close_client("a");
    cr_assert_not_null(group(), "it survives its last member");
    (void)fixture_setting(f, "shared_group/g/t", "");
    cr_assert_null(group());
    cr_assert_eq(PUBLISH(f, .topic = "t", .payload = "", .qos = 1).reason,
                 REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(group_queue, the_more_special_policy_rules_word_by_word)
{
    (void)member("a", 1, 60, 1);
    (void)fixture_setting(f, "shared_queue_max", "9");
    (void)fixture_setting(f, "shared_group",
                          "strategy=hash_topic ordered=true grace_s=5");
    (void)fixture_setting(f, "shared_group/g", "max_messages=7 grace_s=6");
    (void)fixture_setting(f, "shared_group/h", "grace_s=7");
    const struct share_policy *p = &group()->policy;
    cr_assert(p->ordered && p->grace_s == 6 && p->max_messages == 7);
    (void)fixture_setting(f, "shared_group/g/t", "strategy=sticky key=k");
    cr_assert(p->strategy == SHARE_STICKY && !p->ordered);
    cr_assert(bytes_equal_str(p->key, "k"));
    fixture_reload(f, 0);
    cr_assert_eq(group()->policy.strategy, SHARE_STICKY);
    (void)fixture_setting(f, "shared_group/g", "");
    cr_assert(group()->policy.grace_s == 5 &&
              group()->policy.max_messages == 9);
}

Test(group_queue, a_policy_that_is_not_valid_changes_nothing)
{
    (void)member("a", 1, 60, 1);
    (void)fixture_setting(f, "shared_group", "grace_s=5");
    cr_assert(fixture_setting(f, "shared_group", "grace_s=x").ignored);
    cr_assert_eq(group()->policy.grace_s, 5);
    cr_assert_not(fixture_setting(f, "shared_groups", "grace_s=x").ignored,
                  "another setting");
}

Test(group_queue, declaring_makes_a_transient_group_durable)
{
    set_earlier_default("durable=false");
    (void)member("a", 1, 0, 1);
    cr_assert_not(group()->durable);
    (void)fixture_setting(f, "shared_group/g", "declared=true");
    cr_assert(group()->durable);
    cr_assert(effect_at(f, EFFECT_GROUP, 0)->durable);
    publish("1");
    cr_assert_neq(effect_at(f, EFFECT_GROUP_DELIVER, 0)->n, 0);
}

/* ---- taking back from who is connected */

/* b has what a did not acknowledge in time. */
static uint64_t timed_out(uint32_t expiry_s, uint64_t *a)
{
    set_earlier_default("retry_min_s=0");
    (void)fixture_setting(f, "shared_group", "ack_timeout_s=2 declared=true");
    *a = member("a", 1, expiry_s, 1);
    publish("1");
    uint64_t entry = expiry_s == 0 ? effect_at(f, EFFECT_GROUP_DELIVER, 0)->n
                                   : effect_at(f, EFFECT_DELIVER, 0)->seq;
    uint64_t b = member("b", 2, 60, 1);
    f->at.stamp_ms += 2000;
    time_out();
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert(e->session == b && !e->dup);
    fixture_check(f);
    return entry;
}

Test(group_queue, a_late_acknowledgement_ends_the_copy_of_the_next_member)
{
    uint64_t a = 0;
    uint64_t seq = timed_out(60, &a);
    uint64_t b = session_of(f, "b").id;
    uint64_t copy = worker_oldest_seq(f, b);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, a, seq, 1);
    cr_assert_eq(group()->entry_count + session_of(f, "a").inflight, 0);
    publish("2");
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->session, a);
    (void)fixture_ack(f, 2, COMMAND_ACK_DONE, b, copy, 1);
    cr_assert_eq(group()->entry_count, 1);
}

Test(group_queue, a_late_acknowledgement_of_a_transient_member_counts_too)
{
    uint64_t a = 0;
    uint64_t entry = timed_out(0, &a);
    (void)fixture_ack(f, 1, COMMAND_ACK_GROUP, group()->row.key, entry, a);
    cr_assert_eq(group()->entry_count, 0);
    publish("2");
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1, "a is back");
}

Test(group_queue, what_was_taken_from_a_client_is_forgotten_when_it_goes)
{
    uint64_t a = 0;
    (void)timed_out(60, &a);
    close_client("a");
    cr_assert_eq(session_of(f, "a").inflight, 0);
    (void)OPEN(f, .node = 1, .conn = 9, .client = "a", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(group()->entry_count, 1, "b has it");
}

Test(group_queue, packet_ids_of_what_was_taken_are_not_given_again)
{
    uint64_t a = 0;
    uint64_t seq = timed_out(60, &a);
    (void)SUBSCRIBE(f, .node = 1, .conn = session_of(f, "a").conn, .session = a,
                    .filter = "p", .qos = 1);
    uint64_t last = seq;
    for (int i = 0; i < 70000; i++) {
        (void)PUBLISH(f, .topic = "p", .payload = "x", .qos = 1);
        if (effects_of(f, EFFECT_DELIVER) == 0) {
            break;
        }
        last = effect_at(f, EFFECT_DELIVER, 0)->seq;
        cr_assert_neq(command_delivery_id(last), command_delivery_id(seq));
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, a, last, 1);
    }
    cr_assert_eq(last, seq + (HAS_LEVEL(PACKET_ID_SKIP_LEVEL) ? 70001 : 65534));
}

Test(group_queue, the_same_client_gets_it_again_with_dup)
{
    (void)member("a", 1, 60, 1);
    publish("1");
    cr_assert_not(effect_at(f, EFFECT_DELIVER, 0)->dup);
    uint64_t a = session_of(f, "a").id;
    (void)CLOSE(f, .node = 1, .conn = session_of(f, "a").conn, .session = a,
                .unsent_from = 1);
    (void)OPEN(f, .node = 1, .conn = 7, .client = "a", .expiry_s = 60);
    cr_assert_not(effect_at(f, EFFECT_DELIVER, 0)->dup, "it was never sent");
    close_client("a");
    (void)OPEN(f, .node = 1, .conn = 8, .client = "a", .expiry_s = 60);
    cr_assert(effect_at(f, EFFECT_DELIVER, 0)->dup);
}

/* ---- dead letters */

static void expect_user(const struct message *msg, const char *name,
                        const char *value)
{
    struct reader r = reader_of(message_properties(msg));
    struct property p;
    size_t found = 0;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, name)) {
            cr_assert(bytes_equal_str(p.pair, value), "%s", name);
            found++;
        }
    }
    cr_assert_eq(found, 1, "%s", name);
}

/* The one message that waits in the group of dead letters. */
static const struct message *letter(void)
{
    const struct group *g = groups_find(machine_groups(f->m[0]),
                                        bytes_str("dead"), bytes_str("dlq"));
    cr_assert_eq(group_waiting(g), 1);
    const struct group_entry *e = ordered_at(&g->waiting, ordered_first());
    return e->body->message;
}

/* The member is lost with what it has, as often as it takes. */
static void fail_twice(void)
{
    for (int i = 0; i < 2; i++) {
        close_client("a");
        (void)OPEN(f, .node = 1, .conn = 70 + (uint64_t)i, .client = "a",
                   .expiry_s = 60);
    }
}

Test(group_queue, a_dead_letter_tells_where_it_comes_from)
{
    (void)fixture_setting(f, "shared_group/dead/dlq", "declared=true");
    (void)fixture_setting(f, "shared_group/g/t",
                          "max_deliveries=2 dead_letter=dlq");
    (void)member("a", 1, 60, 1);
    publish("poison");
    fail_twice();
    cr_assert_eq(group()->entry_count, 0);
    const struct message *msg = letter();
    cr_assert(bytes_equal_str(message_payload(msg), "poison"));
    expect_user(msg, "dead-letter-group", "$share/g/t");
    expect_user(msg, "dead-letter-topic", "t");
    expect_user(msg, "dead-letter-deliveries", "2");
    expect_user(msg, "dead-letter-reason", "max_deliveries");
}

Test(group_queue, a_dead_letter_dies_once)
{
    (void)fixture_setting(f, "shared_group", "max_deliveries=2 dead_letter=t");
    uint64_t a = member("a", 1, 60, 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = session_of(f, "a").conn, .session = a,
                    .filter = "$share/h/u", .qos = 1);
    (void)PUBLISH(f, .topic = "u", .payload = "1", .qos = 1);
    fail_twice();
    cr_assert_eq(group()->counts.delivered, 1, "t is where it went");
    fail_twice();
    cr_assert_eq(group()->entry_count, 0);
    bool kept = HAS_LEVEL(LETTERS_LEVEL);
    cr_assert_eq(group()->counts.dropped[GROUP_DROP_DELIVERIES], !kept);
    cr_assert_eq(group()->counts.dead_letters, kept);
}

/* ---- time */

Test(group_queue, expire_is_proposed_for_groups_as_well)
{
    (void)fixture_setting(f, "shared_group/g/t", "declared=true max_age_s=1");
    publish("1");
    struct machine_judge judge = {.left = 0};
    struct buf out = {0};
    cr_assert_not(
        machine_propose_expire(f->m[0], f->at.stamp_ms, 9, &judge, &out));
    f->at.stamp_ms += 1000;
    cr_assert(machine_propose_expire(f->m[0], f->at.stamp_ms, 9, &judge, &out));
    (void)fixture_batch(f, 1, buf_bytes(&out));
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_AGE), 1);
    cr_assert_eq(group_waiting(group()), 0);
    buf_close(&out);
}

/* Publishers are known by their client ids, not by their sessions. */
Test(group_queue, a_publisher_that_comes_back_keeps_its_member)
{
    (void)fixture_setting(f, "shared_group", "strategy=hash_clientid");
    for (int i = 0; i < 8; i++) {
        char name[4];
        (void)snprintf(name, sizeof name, "m%d", i);
        (void)wide_member(name, 1);
    }
    uint64_t first = 0;
    for (uint64_t conn = 1; conn <= 5; conn++) {
        uint64_t s = OPEN(f, .node = 1, .conn = conn, .client = "p");
        (void)PUBLISH(f, .session = s, .conn = conn, .topic = "t",
                      .payload = "x", .qos = 1);
        uint64_t to = effect_at(f, EFFECT_DELIVER, 0)->session;
        cr_assert(first == 0 || to == first);
        first = to;
        (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
    }
}

/* It went out at QoS 0 and stands in no queue: the member does not ask for it
 * when it comes back. */
Test(group_queue, what_a_qos_0_member_had_does_not_wait_for_it)
{
    (void)fixture_setting(f, "shared_group", "grace_s=30");
    (void)member("a", 1, 60, 0);
    for (uint32_t i = 0; i < GROUP_MEMBER_WINDOW; i++) {
        publish("x");
    }
    close_client("a");
    cr_assert_eq(group_waiting(group()), GROUP_MEMBER_WINDOW);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "a", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER),
                 HAS_LEVEL(SLOW_START_LEVEL) ? 1 : GROUP_MEMBER_WINDOW);
}

/* ---- members without the right to a message */

static void refuse(const char *client, uint64_t entry)
{
    struct machine_session s = session_of(f, client);
    if (s.durable) {
        (void)fixture_ack(f, s.node, COMMAND_ACK_REFUSED, s.id, entry, 1);
    } else {
        (void)fixture_ack(f, s.node, COMMAND_ACK_GROUP_REFUSED,
                          group()->row.key, entry, s.id);
    }
}

Test(group_queue, what_a_member_has_no_right_to_goes_to_another)
{
    (void)member("durable", 1, 60, 2);
    (void)member("transient", 1, 0, 2);
    publish("1");
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    refuse("durable", e->seq);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
    cr_assert(!effect_at(f, EFFECT_GROUP_DELIVER, 0)->dup);
    refuse("transient", effect_at(f, EFFECT_GROUP_DELIVER, 0)->n);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0, "nobody else is there");
    bool kept = HAS_LEVEL(LETTERS_LEVEL);
    cr_assert_eq(dropped_of(f, COUNTER_SHARED_NO_MEMBER), !kept);
    cr_assert_eq(group()->counts.dead_letters, kept);
    cr_assert_eq(group()->entry_count, 0);
}

Test(group_queue, each_message_finds_the_member_that_may_have_it)
{
    (void)member("no", 1, 60, 1);
    uint64_t yes = wide_member("yes", 2);
    for (int i = 0; i < 20; i++) {
        publish("x");
        const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
        if (e->session != yes) {
            refuse("no", e->seq);
            cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->session, yes);
        }
    }
    cr_assert_eq(session_of(f, "yes").inflight, 20);
    cr_assert_eq(session_of(f, "no").inflight, 0);
}

Test(group_queue, a_refusal_of_what_another_has_by_now_is_too_late)
{
    set_earlier_default("retry_min_s=0");
    (void)fixture_setting(f, "shared_group/g/t",
                          "declared=true ack_timeout_s=1");
    (void)member("slow", 1, 0, 1);
    publish("x");
    uint64_t entry = effect_at(f, EFFECT_GROUP_DELIVER, 0)->n;
    (void)member("other", 1, 0, 1);
    f->at.stamp_ms += 1000;
    time_out();
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
    refuse("slow", entry);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 0);
    cr_assert_eq(group()->entry_count, 1);
}

/* The one that may have it is gone before it has acknowledged it. */
Test(group_queue, a_refused_message_holds_nobody_up)
{
    (void)wide_member("no", 1);
    publish("secret");
    uint64_t seq = effect_at(f, EFFECT_DELIVER, 0)->seq;
    (void)member("yes", 1, 3600, 1);
    refuse("no", seq);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    close_client("yes");
    cr_assert_eq(group_waiting(group()), 1, "it will be back");
    for (int i = 0; i < 10; i++) {
        publish("open");
        cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    }
    (void)OPEN(f, .node = 1, .conn = 1, .client = "yes", .expiry_s = 3600);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "secret");
}

Test(group_queue, many_may_refuse_before_one_may_have_it)
{
    enum { MEMBERS = 40 };
    char name[8];
    for (int i = 0; i < MEMBERS; i++) {
        (void)snprintf(name, sizeof name, "m%d", i);
        (void)member(name, 1, 60, 1);
    }
    publish("x");
    uint64_t first = effect_at(f, EFFECT_DELIVER, 0)->session;
    for (int i = 1; i < MEMBERS; i++) {
        const struct effect e = *effect_at(f, EFFECT_DELIVER, 0);
        cr_assert(i == 1 || e.session != first);
        (void)fixture_ack(f, 1, COMMAND_ACK_REFUSED, e.session, e.seq, 1);
    }
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    cr_assert_eq(dropped_of(f, COUNTER_SHARED_NO_MEMBER), 0);
}

Test(group_queue, a_refusal_of_what_was_taken_back_ends_nothing)
{
    set_earlier_default("retry_min_s=0");
    (void)fixture_setting(f, "shared_group", "ack_timeout_s=1");
    (void)member("away", 1, 60, 1);
    close_client("away");
    (void)member("a", 1, 60, 1);
    publish("x");
    uint64_t seq = effect_at(f, EFFECT_DELIVER, 0)->seq;
    f->at.stamp_ms += 1000;
    time_out();
    cr_assert_eq(group()->entry_count, 1);
    cr_assert_eq(group_waiting(group()), !HAS_LEVEL(RETRY_LEVEL), "a probe");
    refuse("a", seq);
    cr_assert_eq(group()->entry_count, 1);
    cr_assert_eq(group_waiting(group()), !HAS_LEVEL(RETRY_LEVEL));
}

/* What comes back behind younger messages ends in its own time. */
Test(group_queue, the_age_of_what_was_passed_on_counts)
{
    (void)fixture_setting(f, "shared_group/g/t", "declared=true max_age_s=100");
    uint64_t began = f->at.stamp_ms;
    f->at.stamp_ms += 50000;
    publish("young");
    const struct command pass = {
        .type = COMMAND_PASS,
        .pass = {.group = bytes_str("$share/g/t"),
                 .message = {.topic = bytes_str("t"),
                             .payload = bytes_str("old"),
                             .qos = 1,
                             .published_ms = began}}};
    (void)fixture_apply(f, 1, &pass);
    const struct command drain = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str("$share/g/t"), .max = 1}};
    (void)fixture_apply(f, 1, &drain);
    f->at.stamp_ms = began + 100000;
    fixture_expire(f);
    cr_assert_eq(group_waiting(group()), 0);
}

/* The client is gone when its delayed message and its will are published. */
Test(group_queue, all_messages_of_a_client_go_to_its_member)
{
    (void)fixture_setting(f, "shared_group", "strategy=hash_clientid");
    for (int i = 0; i < 8; i++) {
        char name[4];
        (void)snprintf(name, sizeof name, "m%d", i);
        (void)wide_member(name, 1);
    }
    for (uint64_t conn = 1; conn <= 5; conn++) {
        uint64_t s = OPEN(f, .node = 1, .conn = conn, .client = "publisher",
                          .will = "t", .will_qos = 1);
        (void)PUBLISH(f, .session = s, .conn = conn, .topic = "t",
                      .payload = "x", .qos = 1);
        uint64_t to = effect_at(f, EFFECT_DELIVER, 0)->session;
        (void)PUBLISH(f, .session = s, .conn = conn, .topic = "t",
                      .payload = "x", .qos = 1, .delayed = true, .delay_ms = 1);
        (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
        cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->session, to, "its will");
        f->at.stamp_ms += 1000;
        fixture_fire(f, f->at.stamp_ms);
        cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->session, to);
    }
}

Test(group_queue, refused_messages_wait_however_many_they_are)
{
    (void)member("yes", 1, 3600, 1);
    close_client("yes");
    (void)member("no", 1, 60, 1);
    uint64_t count = 0;
    for (; count < 400; count++) {
        publish("secret");
        if (effects_of(f, EFFECT_DELIVER) > 0) {
            refuse("no", effect_at(f, EFFECT_DELIVER, 0)->seq);
        }
    }
    cr_assert_eq(group()->entry_count, count);
}

Test(group_queue, a_member_of_a_lost_node_is_no_try)
{
    (void)fixture_setting(f, "shared_group/g/t",
                          "declared=true max_deliveries=1");
    (void)member("lost", 2, 0, 1);
    fixture_down(f, 2, 1);
    publish("x");
    (void)fixture_work(f);
    cr_assert_eq(group_waiting(group()), 1);
}

/* A machine that loads the rows has this deadline: so must one that lived. */
Test(group_queue, qos_2_for_a_member_of_a_lost_node_has_a_deadline)
{
    (void)fixture_setting(f, "shared_group/g/t",
                          "ack_timeout_s=2 declared=true");
    (void)member("lost", 2, 0, 2);
    fixture_down(f, 2, 1);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 2);
    fixture_reload(f, 1);
    f->at.stamp_ms += 3000;
    fixture_expire(f);
    cr_assert_eq(machine_hash(f->m[0]), machine_hash(f->m[1]));
}
