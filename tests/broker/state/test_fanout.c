/* Messages for many receivers are copied in slices, in order, exactly once. */
#include "tests/broker/state/backlog_fixture.h"
#include "tests/broker/state/levels/fixture_worker.h"

#include "base/rand.h"
#include "broker/state/model/machine_internal.h"

#define SESSIONS 24u

static struct fixture *f;
static uint64_t sessions[SESSIONS];

static void set_up(void)
{
    f = fixture_open();
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", "");
}

static void tear_down(void)
{
    fixture_check(f);
    fixture_close(f);
}

TestSuite(fanout, .init = set_up, .fini = tear_down);

static uint64_t subscriber(unsigned number, const char *filter, bool online)
{
    char name[16];
    (void)snprintf(name, sizeof name, "s%u", number);
    uint64_t conn = number + 1;
    uint64_t s =
        OPEN(f, .node = 1, .conn = conn, .client = name, .expiry_s = 100);
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = s, .filter = filter,
                    .qos = 1);
    if (!online) {
        (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
    }
    return s;
}

static void subscribe_all(const char *filter, bool online)
{
    for (unsigned i = 0; i < SESSIONS; i++) {
        sessions[i] = subscriber(i, filter, online);
    }
}

/* As an earlier burst would. */
static void use_credit(void)
{
    for (size_t i = 0; i < 2; i++) {
        fanouts_credit_charge(f->m[i]->fanouts, f->at.stamp_ms, 0,
                              FANOUT_CREDIT_MAX);
    }
}

static void slice(uint32_t max)
{
    const struct command c = {.type = COMMAND_FANOUT, .fanout_max = max};
    (void)fixture_apply(f, 1, &c);
}

static uint64_t pending(void)
{
    return fixture_backlog(f).fanouts;
}

static uint64_t stored(void)
{
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    return counts.queued + fixture_backlog(f).disk_messages;
}

static bool leader_has_a_slice(void)
{
    struct buf command = {0};
    bool has = machine_propose_fanout(f->m[0], &command);
    buf_close(&command);
    return has;
}

static struct machine_result publish(uint64_t publisher, const char *topic,
                                     const char *payload)
{
    return PUBLISH(f, .session = publisher, .topic = topic, .payload = payload,
                   .qos = 1);
}

Test(fanout, no_entry_of_a_burst_stores_more_than_its_budget)
{
    const unsigned count = 3000;
    const unsigned messages = 40;
    for (unsigned i = 0; i < count; i++) {
        (void)subscriber(i, "t", false);
    }
    struct buf batch = {0};
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = NEVER,
                    .message = {.topic = bytes_str("t"), .qos = 1}}};
    for (unsigned i = 0; i < messages; i++) {
        command_encode(&batch, &c);
    }
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    buf_close(&batch);
    cr_assert_leq(stored(), MACHINE_RECEIVERS_ENTRY);
    while (leader_has_a_slice()) {
        uint64_t before = stored();
        slice(UINT32_MAX);
        cr_assert_leq(stored() - before, MACHINE_FANOUT_MAX);
    }
    cr_assert_eq(stored(), (uint64_t)count * messages);
}

Test(fanout, the_credit_returns_with_time_and_few_receivers_need_none)
{
    subscribe_all("wide", true);
    (void)subscriber(SESSIONS, "narrow", true);
    use_credit();
    cr_assert_neq(publish(1, "wide", "a").fanout_bytes, 0);
    cr_assert_eq(publish(2, "narrow", "b").fanout_bytes, 0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    cr_assert_neq(publish(1, "narrow", "c").fanout_bytes, 0, "same publisher");
    cr_assert_neq(publish(2, "narrow", "d").fanout_bytes, 0, "same topic");
    slice(UINT32_MAX);
    cr_assert_eq(pending(), 0);
    f->at.stamp_ms++;
    cr_assert_eq(publish(1, "wide", "e").fanout_bytes, 0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), SESSIONS);
}

Test(fanout, publishers_take_turns)
{
    subscribe_all("+", true);
    use_credit();
    for (unsigned i = 0; i < 5; i++) {
        (void)publish(1, "a", "first");
    }
    (void)publish(2, "b", "second");
    slice(4);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "first");
    slice(4);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "second");
}

Test(fanout, a_retained_copy_does_not_overtake_older_messages)
{
    subscribe_all("t", true);
    use_credit();
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1, .retain = true);
    (void)PUBLISH(f, .topic = "t", .payload = "2", .qos = 1, .retain = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = sessions[0],
                    .filter = "t", .qos = 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    uint64_t late = subscriber(SESSIONS, "t", true);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "2");
    slice(UINT32_MAX);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2 * (size_t)SESSIONS);
    for (size_t i = 0; i < 2 * (size_t)SESSIONS; i++) {
        cr_assert_neq(effect_at(f, EFFECT_DELIVER, i)->session, late);
    }
}

Test(fanout, a_group_that_rejects_is_asked_once_and_gets_each_message_once)
{
    subscribe_all("t", false);
    (void)fixture_setting(f, "shared_group/g/t",
                          "declared=true max_messages=1 overflow=reject");
    use_credit();
    cr_assert(publish(1, "t", "a").routed);
    cr_assert(publish(1, "t", "b").routed);
    slice(1);
    fixture_reload(f, 1);
    cr_assert_eq(publish(1, "t", "c").reason, REASON_QUOTA_EXCEEDED);
    slice(UINT32_MAX);
    const struct group *g =
        groups_named(machine_groups(f->m[0]), bytes_str("$share/g/t"));
    cr_assert_eq(group_waiting(g), 2);
    cr_assert_eq(session_of(f, "s0").queued, 2);
}

Test(fanout, full_memory_refuses_publishers_and_does_not_stop_time_outs)
{
    subscribe_all("t", false);
    (void)fixture_setting(f, "queue_memory_max", "8000");
    (void)PUBLISH(f, .topic = "t", .payload = "late", .qos = 1, .delayed = true,
                  .delay_ms = 1);
    use_credit();
    unsigned accepted = 0;
    while (publish(1, "t", "x").routed) {
        cr_assert_lt(++accepted, 10);
    }
    cr_assert_gt(accepted, 0);
    cr_assert_eq(pending(), accepted);
    cr_assert_neq(machine_next_fire(f->m[0]), UINT64_MAX);
    slice(UINT32_MAX);
    cr_assert(publish(1, "t", "x").routed);
}

Test(fanout, time_outs_wait_for_the_fan_outs_of_earlier_ones)
{
    subscribe_all("t", false);
    (void)fixture_setting(f, "queue_memory_max", "8000");
    for (unsigned i = 0; i < 4; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "late", .qos = 1,
                      .delayed = true, .delay_ms = i < 3 ? 1 : 1000);
    }
    f->at.stamp_ms += 10;
    use_credit();
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(pending(), 3);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
    slice(UINT32_MAX);
    cr_assert_neq(machine_next_fire(f->m[0]), UINT64_MAX);
}

Test(fanout, a_time_out_whose_subscribers_have_left_becomes_a_dead_letter)
{
    subscribe_all("t", true);
    (void)PUBLISH(f, .topic = "t", .payload = "late", .qos = 1, .delayed = true,
                  .delay_ms = 1);
    f->at.stamp_ms += 10;
    use_credit();
    fixture_fire(f, f->at.stamp_ms);
    for (unsigned i = 0; i < SESSIONS; i++) {
        (void)fixture_unsubscribe(f, 1, i + 1, sessions[i], "t");
    }
    const struct lanes *lanes = machine_lanes(f->m[0]);
    cr_assert_null(lanes_find(lanes, bytes_str("$delayed")));
    slice(UINT32_MAX);
    cr_assert_eq(lanes_find(lanes, bytes_str("$delayed"))->count, 1);
}

Test(fanout, the_result_follows_from_the_receivers)
{
    struct machine_result r = {.reason = REASON_NO_MATCHING_SUBSCRIBERS};
    machine_result_resolve(&r, true, true);
    cr_assert_eq(r.reason, REASON_SUCCESS);
    r.reason = REASON_NO_MATCHING_SUBSCRIBERS;
    machine_result_resolve(&r, false, true);
    cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    r = (struct machine_result){.reason = REASON_NO_MATCHING_SUBSCRIBERS,
                                .on_miss = MACHINE_MISS_RELEASE};
    machine_result_resolve(&r, false, true);
    cr_assert(r.missed && r.reason == REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(fanout, full_queues_are_reported_also_at_the_retained_limit)
{
    struct machine_result r = {.reason = REASON_QUOTA_EXCEEDED,
                               .only_unretained = true};
    machine_result_resolve(&r, true, true);
    cr_assert(r.only_unretained);
    for (int received = 1; received >= 0; received--) {
        r.received = received;
        machine_result_resolve(&r, false, true);
        cr_assert_eq(r.only_unretained, received);
    }
}

/* A cluster of one keeps the subscriptions of clean sessions out of the log. */
static void set_unlogged_interest(bool add)
{
    struct buf list = {0};
    struct buf batch = {0};
    buf_add_u8(&list, add);
    buf_add_blob(&list, bytes_str("#"));
    const struct command c = {
        .type = COMMAND_INTEREST,
        .interest = {.changes = buf_bytes(&list), .count = 1}};
    command_encode(&batch, &c);
    cr_assert_eq(
        machine_apply_volatile(f->m[0], &f->at, buf_bytes(&batch), NULL, 0), 1);
    buf_close(&batch);
    buf_close(&list);
}

Test(fanout, a_slice_ends_at_the_same_receiver_when_the_log_is_replayed)
{
    subscribe_all("t", false);
    set_unlogged_interest(true);
    use_credit();
    (void)publish(1, "t", "a");
    uint64_t id = publish(1, "t", "b").id;
    slice(SESSIONS + SESSIONS / 2);
    cr_assert_eq(fanouts_get(f->m[0]->fanouts, id)->session_next,
                 fanouts_get(f->m[1]->fanouts, id)->session_next);
    set_unlogged_interest(false);
}

/* ---- messages that have no publisher to slow down */

#define SMALL_MEMORY "16000"
/* More fan-outs than a quarter of that memory holds. */
#define TOO_MANY 20u

static uint64_t open_with_will(uint64_t conn, const char *topic)
{
    char name[24];
    (void)snprintf(name, sizeof name, "mortal%u", (unsigned)conn);
    return OPEN(f, .node = 1, .conn = conn, .client = name, .will = topic,
                .will_qos = 1);
}

Test(fanout, clients_that_keep_losing_their_connections_are_refused)
{
    subscribe_all("status/+", false);
    (void)subscriber(SESSIONS, "narrow", false);
    (void)fixture_setting(f, "queue_memory_max", SMALL_MEMORY);
    use_credit();
    for (uint64_t conn = 100, s = 1; s != 0; conn++) {
        char topic[24];
        (void)snprintf(topic, sizeof topic, "status/%u", (unsigned)conn);
        cr_assert_lt(pending(), TOO_MANY);
        s = open_with_will(conn, topic);
        if (s != 0) {
            (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
        }
    }
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->reason, REASON_SERVER_BUSY);
    cr_assert_neq(open_with_will(200, "narrow"), 0);
    uint64_t wills = pending();
    slice(UINT32_MAX);
    cr_assert_eq(stored(), wills * SESSIONS);
    cr_assert_neq(open_with_will(201, "status/201"), 0);
}

/* Clients lose their connections until one is refused. */
static void flood_with_wills(uint64_t *conn)
{
    use_credit();
    for (uint64_t s = 1; s != 0; ++*conn) {
        cr_assert_lt(pending(), TOO_MANY);
        s = open_with_will(*conn, "status");
        if (s != 0) {
            (void)CLOSE(f, .node = 1, .conn = *conn, .session = s);
        }
    }
}

Test(fanout, a_flood_of_wills_leaves_room_in_a_shared_cluster)
{
    uint64_t conn = 100;
    f->at.level = 4;
    subscribe_all("+", false);
    (void)fixture_setting(f, "queue_memory_max", SMALL_MEMORY);
    flood_with_wills(&conn);
    cr_assert_eq(open_with_will(200, "other"), 0);
    (void)fixture_setting(f, "tenant_share", "80");
    (void)fixture_setting(f, "tenants_shared_until", "9000000000000");
    flood_with_wills(&conn);
    cr_assert_neq(open_with_will(201, "other"), 0);
}

static void lead(void)
{
    struct buf batch = {0};
    (void)machine_propose_fire(f->m[0], f->at.stamp_ms, 1, NULL, &batch);
    (void)machine_propose_expire(f->m[0], f->at.stamp_ms, 1, NULL, &batch);
    (void)machine_work(f->m[0], NULL, &batch);
    if (batch.len > 0) {
        (void)fixture_batch(f, 1, buf_bytes(&batch));
    }
    buf_close(&batch);
}

Test(fanout, a_lasting_flood_of_wills_stops_no_duty_of_the_leader)
{
    subscribe_all("status", false);
    (void)subscriber(SESSIONS, "timer", false);
    (void)fixture_setting(f, "queue_memory_max", SMALL_MEMORY);
    (void)PUBLISH(f, .topic = "timer", .payload = "late", .qos = 1,
                  .delayed = true, .delay_ms = 1);
    uint64_t brief =
        OPEN(f, .node = 1, .conn = 50, .client = "brief", .expiry_s = 1);
    (void)CLOSE(f, .node = 1, .conn = 50, .session = brief);
    (void)OPEN(f, .node = 2, .conn = 51, .client = "lost");
    fixture_down(f, 2, 1);
    for (uint64_t second = 0, conn = 100; second < 5; second++) {
        f->at.stamp_ms += 1000;
        flood_with_wills(&conn);
        slice(SESSIONS);
        lead();
    }
    cr_expect_eq(delayed_count(f->m[0]->delayed), 0, "FIRE");
    cr_expect_null(session_by_name(f->m[0], bytes_str("brief")), "EXPIRE");
    cr_expect_null(session_by_name(f->m[0], bytes_str("lost")), "SETTLE");
}

/* A new client with a will for a topic of its own loses its connection. */
static void add_will(uint64_t conn)
{
    char topic[24];
    (void)snprintf(topic, sizeof topic, "status/%u", (unsigned)conn);
    uint64_t s = open_with_will(conn, topic);
    cr_assert_neq(s, 0);
    (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
}

static bool is_pending(uint64_t id)
{
    return fanouts_get(f->m[0]->fanouts, id) != NULL;
}

Test(fanout, newer_publishers_do_not_keep_the_turn_from_an_older_one)
{
    subscribe_all("+", false);
    use_credit();
    uint64_t id = publish(1, "old", "x").id;
    for (unsigned publisher = 2; is_pending(id); publisher++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "new%u", publisher);
        cr_assert_lt(publisher, 10);
        (void)publish(publisher, topic, "x");
        slice(SESSIONS / 2);
        fixture_reload(f, 1);
    }
}

Test(fanout, a_publisher_does_not_wait_for_the_turns_of_many_wills)
{
    subscribe_all("status/+", false);
    use_credit();
    for (uint64_t conn = 100; conn < 200; conn++) {
        add_will(conn);
    }
    slice(1);
    uint64_t id = publish(1, "status/all", "x").id;
    for (unsigned slices = 0; is_pending(id); slices++) {
        cr_assert_lt(slices, FANOUT_SOURCES);
        slice(SESSIONS);
        fixture_reload(f, 1);
    }
}

Test(fanout, small_messages_get_as_many_copies_as_a_broadcast)
{
    const unsigned crowd = 300;
    for (unsigned i = 0; i < crowd; i++) {
        (void)subscriber(i, "wide", false);
    }
    (void)subscriber(crowd, "narrow/+", false);
    use_credit();
    (void)publish(1, "wide", "x");
    uint64_t small = publish(1, "narrow/all", "others must follow this").id;
    uint64_t broadcast = 0;
    for (unsigned i = 0; i < 10; i++) {
        broadcast = publish(1, "wide", "x").id;
    }
    for (unsigned i = 0; i < crowd / 6; i++) {
        (void)publish(2 + i % 2, i % 2 ? "narrow/odd" : "narrow/even", "x");
        small = publish(2 + i % 2, "narrow/all", "x").id;
    }
    for (unsigned slices = 0; is_pending(small); slices++) {
        cr_assert_lt(slices, 8);
        slice(crowd);
        fixture_reload(f, 1);
    }
    cr_assert(is_pending(broadcast));
}

Test(fanout, wills_that_wait_behind_their_own_session_are_bounded)
{
    subscribe_all("wide", false);
    (void)subscriber(SESSIONS, "narrow/+", false);
    (void)fixture_setting(f, "queue_memory_max", SMALL_MEMORY);
    use_credit();
    char topic[24] = "wide";
    for (uint64_t conn = 100, s = 1; s != 0; conn++) {
        cr_assert_lt(pending(), TOO_MANY);
        s = OPEN(f, .node = 1, .conn = conn, .client = "mortal",
                 .expiry_s = 100, .will = topic, .will_qos = 1);
        if (s != 0) {
            (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
        }
        (void)snprintf(topic, sizeof topic, "narrow/%u", (unsigned)conn);
    }
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->reason, REASON_SERVER_BUSY);
    cr_assert_neq(open_with_will(200, topic), 0, "another client");
}

/* Returns false if the member has no message to reject. */
static bool reject(uint64_t member)
{
    uint64_t seq = worker_oldest_seq(f, member);
    uint64_t before = pending();
    (void)fixture_ack(f, 1, COMMAND_ACK_REJECTED, member, seq, 1);
    return pending() > before;
}

static uint64_t start_group_with_letters(void)
{
    subscribe_all("dead", false);
    (void)fixture_setting(f, "queue_memory_max", SMALL_MEMORY);
    (void)fixture_setting(f, "shared_group/g/jobs",
                          "declared=true dead_letter=dead");
    use_credit();
    uint64_t s = OPEN(f, .node = 1, .conn = 100, .client = "member",
                      .expiry_s = 100, .receive_max = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 100, .session = s,
                    .filter = "$share/g/jobs", .qos = 1);
    return s;
}

Test(fanout, dead_letters_that_pile_up_refuse_the_publishers_of_their_group)
{
    uint64_t member = start_group_with_letters();
    while (publish(1, "jobs", "x").routed) {
        cr_assert(reject(member));
        cr_assert_lt(pending(), TOO_MANY);
    }
    slice(UINT32_MAX);
    cr_assert(publish(1, "jobs", "x").routed);
}

Test(fanout, dead_letters_that_pile_up_keep_the_backlog_of_their_group_on_disk)
{
    const uint64_t jobs = 3 * (uint64_t)TOO_MANY;
    (void)fixture_setting(f, "queue_head_max", "1");
    uint64_t member = start_group_with_letters();
    for (uint64_t i = 0; i < jobs; i++) {
        cr_assert(publish(1, "jobs", "x").routed);
    }
    for (uint64_t seq = 1; seq <= jobs; seq++) {
        (void)fixture_refill(f);
        if (!reject(member)) {
            slice(UINT32_MAX);
            (void)fixture_refill(f);
            cr_assert(reject(member));
        }
        cr_assert_lt(pending(), TOO_MANY);
    }
}

Test(fanout, dead_letters_are_bounded_if_their_messages_cannot_be_refused)
{
    const uint64_t jobs = 3 * (uint64_t)TOO_MANY;
    uint64_t member = start_group_with_letters();
    uint64_t seq = 1;
    for (uint64_t conn = 200; conn < 200 + jobs; conn++) {
        uint64_t s = open_with_will(conn, "jobs");
        (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
        if (effects_of(f, EFFECT_DELIVER) > 0) {
            cr_assert(reject(member));
            seq++;
        }
        cr_assert_lt(pending(), TOO_MANY);
    }
    for (; seq <= jobs; seq++) {
        slice(UINT32_MAX);
        (void)fixture_refill(f);
        cr_assert(reject(member), "none is lost");
    }
}

Test(fanout, dead_letters_do_not_delay_a_publisher_without_a_client_id)
{
    uint64_t member = start_group_with_letters();
    (void)subscriber(SESSIONS, "narrow", true);
    (void)publish(1, "jobs", "x");
    cr_assert(reject(member));
    cr_assert_eq(publish(0, "narrow", "x").fanout_bytes, 0);
}

Test(fanout, a_will_waits_for_room_on_disk_and_is_not_lost)
{
    subscribe_all("status", true);
    (void)subscriber(SESSIONS, "filler", false);
    (void)fixture_setting(f, "queue_head_max", "1");
    for (unsigned i = 0; i < 10; i++) {
        (void)publish(1, "filler", "x");
    }
    (void)fixture_setting(f, "queue_disk_max", "100");
    use_credit();
    uint64_t s = open_with_will(100, "status");
    (void)CLOSE(f, .node = 1, .conn = 100, .session = s);
    cr_assert_eq(pending(), 1);
    cr_assert_not(leader_has_a_slice());
    (void)fixture_setting(f, "queue_disk_max", "");
    cr_assert(leader_has_a_slice());
    slice(UINT32_MAX);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), SESSIONS);
}

static uint64_t resume_consumer(uint64_t conn)
{
    return OPEN(f, .node = 1, .conn = conn, .client = "s24", .expiry_s = 100,
                .will = "status", .will_qos = 1);
}

/* Only the consumer can free the disk, and only then can the wills end. */
static void fill_disk_and_wills(const char *filter)
{
    subscribe_all("status", false);
    (void)subscriber(SESSIONS, filter, false);
    (void)fixture_setting(f, "queue_head_max", "1");
    for (unsigned i = 0; i < 10; i++) {
        (void)publish(1, "filler", "x");
    }
    (void)fixture_setting(f, "queue_disk_max", "100");
    (void)fixture_setting(f, "queue_memory_max", SMALL_MEMORY);
    uint64_t conn = 100;
    flood_with_wills(&conn);
    cr_assert_not(leader_has_a_slice());
}

Test(fanout, wills_do_not_lock_out_the_session_that_fills_the_disk)
{
    fill_disk_and_wills("filler");
    cr_assert_neq(resume_consumer(200), 0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
}

Test(fanout, wills_do_not_lock_out_the_group_that_fills_the_disk)
{
    fill_disk_and_wills("$share/g/filler");
    cr_assert_neq(resume_consumer(200), 0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
}

Test(fanout, the_wills_of_consumers_are_bounded_on_a_full_disk)
{
    fill_disk_and_wills("filler");
    uint64_t s = 0;
    for (uint64_t conn = 200; (s = resume_consumer(conn)) != 0; conn++) {
        (void)CLOSE(f, .node = 1, .conn = conn, .session = s);
        cr_assert_lt(pending(), TOO_MANY);
    }
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->reason, REASON_SERVER_BUSY);
}

/* ---- bounded work for events that happen together */

#define CROWD  2000u
#define EVENTS 40u

static void subscribe_crowd(void)
{
    for (unsigned i = 0; i < CROWD; i++) {
        (void)subscriber(i, "t", false);
    }
}

/* One entry has published EVENTS messages. */
static void expect_copies_in_slices(void)
{
    cr_assert_leq(stored(), MACHINE_RECEIVERS_ENTRY);
    while (leader_has_a_slice()) {
        uint64_t before = stored();
        slice(UINT32_MAX);
        cr_assert_leq(stored() - before, MACHINE_FANOUT_MAX);
    }
    cr_assert_eq(stored(), (uint64_t)CROWD * EVENTS);
}

Test(fanout, the_wills_of_a_lost_node_are_copied_in_slices)
{
    subscribe_crowd();
    for (unsigned i = 0; i < EVENTS; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "mortal%u", i);
        (void)OPEN(f, .node = 2, .conn = i + 1, .client = name, .will = "t",
                   .will_qos = 1);
    }
    fixture_down(f, 2, 1);
    cr_assert_eq(fixture_work(f), 1);
    expect_copies_in_slices();
}

Test(fanout, delayed_messages_that_are_due_together_are_copied_in_slices)
{
    subscribe_crowd();
    for (unsigned i = 0; i < EVENTS; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "late", .qos = 1,
                      .delayed = true, .delay_ms = 1);
    }
    f->at.stamp_ms += 10;
    fixture_fire(f, f->at.stamp_ms);
    expect_copies_in_slices();
}

Test(fanout, sessions_that_expire_together_are_freed_in_slices)
{
    subscribe_crowd();
    for (unsigned i = 0; i < EVENTS; i++) {
        (void)publish(1, "t", "x");
        slice(UINT32_MAX);
    }
    cr_assert_eq(stored(), (uint64_t)CROWD * EVENTS);
    f->at.stamp_ms += 200000;
    struct buf work = {0};
    for (unsigned entries = 0; stored() > 0; entries++) {
        uint64_t before = stored();
        buf_clear(&work);
        if (machine_propose_expire(f->m[0], f->at.stamp_ms, UINT32_MAX, NULL,
                                   &work) ||
            machine_work(f->m[0], NULL, &work)) {
            (void)fixture_batch(f, 1, buf_bytes(&work));
        } else {
            cr_assert(fixture_refill_once(f));
        }
        cr_assert_leq(before - stored(), MACHINE_RECEIVERS_ENTRY);
        cr_assert_lt(entries, CROWD);
    }
    buf_close(&work);
}

/* ---- random publishers, slices and reloads */

#define MESSAGES   200u
#define PUBLISHERS 3u
#define TOPICS     3u

static const char *const topics[TOPICS] = {"a/x", "a/y", "b/x"};
static const struct {
    const char *text;
    unsigned topics; /* a bit for each that it matches */
} filters[] = {{"#", 7}, {"a/+", 3}, {"+/x", 5}, {"b/x", 4}, {"a/y", 2}};

static struct {
    unsigned wants[SESSIONS];
    unsigned publisher[MESSAGES], topic[MESSAGES];
    bool got[SESSIONS][MESSAGES];
} model;

static void expect_in_order(unsigned session, unsigned message)
{
    cr_assert(!model.got[session][message], "a second copy");
    for (unsigned later = message + 1; later < MESSAGES; later++) {
        bool related = model.publisher[later] == model.publisher[message] ||
                       model.topic[later] == model.topic[message];
        cr_assert(!related || !model.got[session][later], "overtaken");
    }
    model.got[session][message] = true;
}

static void check_deliveries(void)
{
    for (size_t i = 0; i < f->count; i++) {
        const struct effect *e = &f->effects[i];
        if (e->kind == EFFECT_DELIVER) {
            expect_in_order((unsigned)e->conn - 1,
                            (unsigned)strtoul(e->payload, NULL, 10));
        }
    }
}

static void run(uint64_t seed)
{
    struct rand rand;
    rand_seed(&rand, seed);
    memset(&model, 0, sizeof model);
    for (unsigned i = 0; i < SESSIONS; i++) {
        size_t first = rand_below(&rand, 5);
        size_t second = rand_below(&rand, 5);
        uint64_t s = subscriber(i, filters[first].text, true);
        (void)SUBSCRIBE(f, .node = 1, .conn = i + 1, .session = s,
                        .filter = filters[second].text, .qos = 1);
        model.wants[i] = filters[first].topics | filters[second].topics;
    }
    for (unsigned n = 0; n < MESSAGES || pending() > 0;) {
        uint64_t what = rand_below(&rand, 20);
        f->count = 0;
        if (what < 6 && n < MESSAGES) {
            char payload[16];
            (void)snprintf(payload, sizeof payload, "%u", n);
            model.publisher[n] = (unsigned)rand_below(&rand, PUBLISHERS);
            model.topic[n] = (unsigned)rand_below(&rand, TOPICS);
            (void)publish(model.publisher[n], topics[model.topic[n]], payload);
            n++;
        } else if (what < 16) {
            slice(1 + (uint32_t)rand_below(&rand, 60));
        } else if (what < 18) {
            use_credit();
        } else if (what < 19) {
            f->at.stamp_ms++;
        } else {
            fixture_reload(f, 1);
            fixture_check(f);
        }
        check_deliveries();
    }
    for (unsigned i = 0; i < SESSIONS; i++) {
        for (unsigned n = 0; n < MESSAGES; n++) {
            cr_assert_eq(model.got[i][n], model.wants[i] >> model.topic[n] & 1);
        }
    }
}

Test(fanout, every_session_gets_each_message_once_and_in_order)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        run(seed);
        tear_down();
        set_up();
    }
}
