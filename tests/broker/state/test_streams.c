/* Each reader gets its stream from its offset, in order and without a gap. */
#include "tests/broker/state/queue_world.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams.h"

#include <inttypes.h>

#define STREAM "$stream/s"
#define SHARED "$share/g/$stream/s"
#define DAY_MS (UINT64_C(86400) * 1000)

/* What consumer 0 has received, in order. */
static unsigned received[JOBS_MAX];
static size_t received_count;

static enum answer record(unsigned job)
{
    received[received_count++] = job;
    return ANSWER_ACK;
}

static enum answer hang(unsigned job)
{
    return ANSWER_NONE;
}

static bool store(const char *name, const struct stream_record *definition)
{
    struct buf batch = {0};
    stream_propose_record(&batch, bytes_str(name), definition);
    note_effects();
    bool ignored = fixture_batch(f, 1, buf_bytes(&batch)).ignored;
    buf_close(&batch);
    return !ignored;
}

static bool define(uint64_t retention_ms, uint64_t max_bytes)
{
    return store("s", &(struct stream_record){
                          bytes_str("t/#"), retention_ms, max_bytes, {0}});
}

static void open_stream(void)
{
    world_open();
    fixture_level_2(f, "16");
    f->at.level = 3;
    received_count = 0;
    consumers[0].answer = record;
    cr_assert(define(DAY_MS, 1U << 20));
}

TestSuite(streams, .init = open_stream, .fini = world_close);

static struct stream_info info(void)
{
    struct stream_info s;
    cr_assert(stream_find(f->m[0], bytes_str("s"), &s));
    return s;
}

static void copy_reader(void *out, const struct stream_reader_info *reader)
{
    *(struct stream_reader_info *)out = *reader;
}

static struct stream_reader_info last_reader(void)
{
    struct stream_reader_info reader = {0};
    stream_each_reader(f->m[0], bytes_str("s"), copy_reader, &reader);
    cr_assert_not_null(reader.group);
    return reader;
}

static void connect_as(size_t i, bool durable)
{
    struct consumer *c = &consumers[i];
    char name[8];
    (void)snprintf(name, sizeof name, "c%zu", i);
    note_effects();
    c->node = 1 + i % 2;
    c->conn = ++last_conn;
    c->session = OPEN(f, .node = c->node, .conn = c->conn, .client = name,
                      .expiry_s = durable ? NEVER : 0, .clean = !durable);
}

static uint8_t subscribe(size_t i, const char *filter, uint64_t offset)
{
    const struct consumer *c = &consumers[i];
    struct buf list = {0};
    command_filter_put(
        &list, &(struct command_filter){
                   .full = bytes_str(filter), .qos = 1, .offset = offset});
    const struct command command = {.type = COMMAND_SUBSCRIBE,
                                    .subscribe = {.session = c->session,
                                                  .conn = c->conn,
                                                  .filters = buf_bytes(&list),
                                                  .count = 1}};
    note_effects();
    uint8_t reason = fixture_apply(f, c->node, &command).reasons[0];
    buf_close(&list);
    return reason;
}

static void read_as(size_t i, bool durable, const char *filter, uint64_t offset)
{
    connect_as(i, durable);
    cr_assert_eq(subscribe(i, filter, offset), 1);
}

static bool seek(const char *group, uint64_t offset)
{
    const struct command c = {.type = COMMAND_SEEK,
                              .seek = {bytes_str(group), offset}};
    note_effects();
    return !fixture_apply(f, 1, &c).ignored;
}

/* Consumer 0 has received exactly these since the last call. */
static void expect_received(unsigned from, unsigned to)
{
    settle();
    cr_assert_eq(received_count, to + 1 - from, "%zu", received_count);
    for (size_t i = 0; i < received_count; i++) {
        cr_assert_eq(received[i], from + i);
    }
    received_count = 0;
}

static void expect_nothing(void)
{
    expect_received(1, 0);
}

Test(streams, a_reader_replays_from_the_disk_and_then_follows_without_copies)
{
    publish_jobs(0, 99, 1);
    publish_jobs(100, 199, 0);
    fixture_reload(f, 1);
    read_as(0, false, STREAM, STREAM_EARLIEST);
    cr_assert_eq(last_reader().lag, 200);
    cr_assert(bytes_equal_str(last_reader().client_id, "c0"));
    expect_received(0, 199);
    cr_assert_eq(info().messages, 200);

    publish_jobs(200, 200, 1);
    cr_assert_eq(last_reader().unread, 0);
    publish_jobs(201, 599, 1);
    cr_assert_gt(last_reader().unread, 0, "its head is full");
    expect_received(200, 599);
    cr_assert_eq(last_reader().lag, 0);
}

Test(streams, a_reader_waits_for_the_disk_budget)
{
    publish_jobs(0, 99, 1);
    moves_limit(f->m[1], (struct moves){.deliveries_wait = true});
    read_as(0, false, STREAM, STREAM_EARLIEST);
    expect_nothing();
    moves_limit(f->m[1], (struct moves){.round_bytes = 1});
    expect_received(0, 99);
}

Test(streams, a_reader_that_hangs_gets_few_copies_on_a_full_disk)
{
    publish_jobs(0, 99, 1);
    moves_limit(f->m[1],
                (struct moves){.round_bytes = 1, .failures_wait = true});
    consumers[0].answer = hang;
    read_as(0, false, STREAM, STREAM_EARLIEST);
    settle();
    cr_assert_eq(last_reader().group->entry_count, 8);
}

static enum answer reject(unsigned job)
{
    return ANSWER_REJECT;
}

Test(streams, a_failing_reader_does_not_fill_the_disk_with_dead_letters)
{
    publish_jobs(0, 99, 1);
    (void)fixture_setting(f, "shared_group/g/" STREAM,
                          "declared=true keep_dead_letters=true");
    cr_assert(seek(SHARED, STREAM_EARLIEST));
    moves_limit(f->m[1],
                (struct moves){.round_bytes = 1, .failures_wait = true});
    consumers[0].answer = reject;
    read_as(0, false, SHARED, STREAM_EARLIEST);
    settle();
    cr_assert_leq(read_letters(SHARED), 32);
    moves_limit(f->m[1], (struct moves){0});
    settle();
    cr_assert_eq(read_letters(SHARED), 100);
}

Test(streams, a_reader_switches_to_live_delivery_under_steady_traffic)
{
    publish_jobs(0, 49, 1);
    read_as(0, false, STREAM, STREAM_EARLIEST);
    unsigned job = 50;
    for (; last_reader().unread > 0; job++) {
        struct buf batch = {0};
        cr_assert_lt(job, 70);
        while (react_once()) {
        }
        fixture_reload(f, 1);
        cr_assert(fixture_round(f, 1, &batch));
        publish_jobs(job, job, 1); /* while the copy is being committed */
        (void)fixture_batch(f, 1, buf_bytes(&batch));
        buf_close(&batch);
    }
    cr_assert_not(info().lane->pinned);
    expect_received(0, job - 1);
}

Test(streams, every_time_is_an_offset)
{
    uint64_t ts[40];
    for (unsigned job = 0; job < 40; job++) {
        f->at.stamp_ms += job % 3 == 0;
        publish_jobs(job, job, 1);
        ts[job] = info().last_ts;
        cr_assert(job == 0 || ts[job] > ts[job - 1]);
        if (job == 25) {
            fixture_reload(f, 1);
        }
    }
    read_as(0, true, SHARED, STREAM_LATEST);
    expect_nothing();
    for (unsigned job = 0; job < 40; job++) {
        cr_assert(seek(SHARED, ts[job]));
        expect_received(job, 39);
        cr_assert(seek(SHARED, ts[job] + 1));
        expect_received(job + 1, 39);
    }
    cr_assert(seek(SHARED, (f->at.stamp_ms + 10) * 1000));
    publish_jobs(40, 40, 1);
    f->at.stamp_ms += 10;
    publish_jobs(41, 41, 1);
    expect_received(41, 41);
    cr_assert_not(seek("$share/other/t", STREAM_EARLIEST));
}

Test(streams, a_delivery_has_its_ts_instead_of_the_publishers)
{
    struct buf properties = {0};
    char ts[24];
    property_put_pair(&properties, bytes_str("ts"), bytes_str("forged"));
    property_put_pair(&properties, bytes_str("k"), bytes_str("v"));
    (void)fixture_setting(f, "shared_group/g/" STREAM, "declared=true");
    (void)fixture_apply(
        f, 1,
        &(struct command){
            .type = COMMAND_PUBLISH,
            .publish = {.expiry_s = NEVER,
                        .message = {.topic = bytes_str("t/a"),
                                    .properties = buf_bytes(&properties)}}});
    (void)snprintf(ts, sizeof ts, "%" PRIu64, f->at.stamp_ms * 1000);
    buf_clear(&properties);
    property_put_pair(&properties, bytes_str("k"), bytes_str("v"));
    property_put_pair(&properties, bytes_str("ts"), bytes_str(ts));
    const struct group_entry *e = ordered_last(&last_reader().group->waiting);
    cr_assert(bytes_equal(message_properties(e->body->message),
                          buf_bytes(&properties)));
    buf_close(&properties);
}

Test(streams, a_persistent_session_keeps_its_position_until_it_unsubscribes)
{
    read_as(0, true, STREAM, STREAM_LATEST);
    publish_jobs(0, 9, 1);
    expect_received(0, 9);
    leave(0);
    publish_jobs(10, 99, 1);
    settle();
    fixture_reload(f, 0);
    fixture_reload(f, 1);
    connect_as(0, true);
    cr_assert_str_eq(effect_at(f, EFFECT_SUBSCRIPTION, 0)->topic, STREAM);
    cr_assert_eq(subscribe(0, STREAM, STREAM_EARLIEST), 1);
    expect_received(10, 99);

    struct consumer *c = &consumers[0];
    cr_assert_eq(
        fixture_unsubscribe(f, c->node, c->conn, c->session, STREAM).reasons[0],
        0);
    cr_assert_eq(info().readers, 0);
    cr_assert_eq(subscribe(0, STREAM, STREAM_EARLIEST), 1);
    expect_received(0, 99);
}

Test(streams, a_reader_ends_without_dead_letters_and_keeps_the_stream_whole)
{
    (void)fixture_setting(f, "durable_queues", "false");
    publish_jobs(0, 299, 1);
    consumers[1].answer = hang;
    read_as(1, false, SHARED, STREAM_EARLIEST);
    cr_assert_eq(subscribe(1, STREAM, STREAM_EARLIEST), 1);
    settle();
    leave(1);
    pass_seconds(1);
    cr_assert_eq(info().readers, 0);
    cr_assert_eq(lanes_named_count(machine_lanes(f->m[0])), 0);
    cr_assert_eq(info().messages, 300);
}

Test(streams, a_filter_selects_topics_in_the_replay_and_after_it)
{
    for (unsigned job = 0; job < 400; job++) {
        (void)publish_job(job / 20, job % 20 == 0 ? "t/b" : "t/a", 1, 0);
        if (job == 300) {
            read_as(0, false, STREAM "/t/b", STREAM_EARLIEST);
            settle();
        }
    }
    expect_received(0, 19);
    cr_assert_eq(last_reader().lag, 0);
}

static enum answer deny_odd(unsigned job)
{
    return job % 2 == 0 ? record(job / 2) : ANSWER_REFUSE;
}

Test(streams, a_private_reader_passes_denied_messages_and_ignores_policies)
{
    (void)fixture_setting(f, "shared_group", "paused=true declared=true");
    publish_jobs(0, 99, 1);
    consumers[0].answer = deny_odd;
    read_as(0, true, STREAM, STREAM_EARLIEST);
    expect_received(0, 49);
    cr_assert_eq(last_reader().group->counts.dropped[GROUP_DROP_DENIED], 50);
    cr_assert_eq(lanes_named_count(machine_lanes(f->m[0])), 0);
}

static enum answer reject_early_ones(unsigned job)
{
    return job < 100 && jobs[job].deliveries == 0 ? ANSWER_REJECT : ANSWER_ACK;
}

Test(streams, a_shared_reader_retries_without_holding_up_the_rest)
{
    publish_jobs(0, 199, 1);
    (void)fixture_setting(f, "shared_group/g",
                          "on_reject=retry retry_min_s=5 max_messages=1");
    for (size_t i = 0; i < 2; i++) {
        consumers[i].answer = reject_early_ones;
        read_as(i, i == 0, SHARED, STREAM_EARLIEST);
    }
    pass_seconds(3);
    expect_acknowledged(100, 199);
    pass_seconds(6);
    expect_acknowledged(0, 199);
}

/* Level 3 deletes 0 to 49, and leaves 50 to 59. Returns the offset of 9. */
static uint64_t trim_and_upgrade(void)
{
    cr_assert(define(10000, 1U << 20));
    publish_jobs(0, 9, 1);
    uint64_t offset = info().last_ts;
    publish_jobs(10, 49, 1);
    pass_seconds(5);
    publish_jobs(50, 59, 1);
    pass_seconds(6);
    cr_assert_eq(info().first, 50);
    f->at.level = 4;
    return offset;
}

Test(streams, an_upgrade_hides_no_gap, RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(STREAM_GAPS_LEVEL);
    read_as(0, true, STREAM, trim_and_upgrade());
    expect_received(50, 59);
    fixture_reload(f, 1);
    cr_assert_eq(last_reader().skipped, 1);
    cr_assert_eq(last_reader().group->stream.at.skipped_bound, BOUND_UNKNOWN);
    read_as(1, true, STREAM, info().last_ts);
    settle();
    cr_assert_eq(last_reader().skipped, 0);
}

Test(streams, an_upgrade_and_a_rewind_keep_the_last_copies,
     RISES_FROM_OLD_LEVEL)
{
    (void)fixture_setting(f, "shared_group/g/" STREAM, "declared=true");
    (void)trim_and_upgrade();
    cr_assert(seek(SHARED, STREAM_EARLIEST));
    read_as(0, true, SHARED, STREAM_LATEST);
    settle();
    cr_assert_eq(received_count, 16 + 10);
}

Test(streams, retention_by_age_reports_an_overtaken_reader)
{
    cr_assert(define(10000, 1U << 20));
    read_as(0, true, STREAM, STREAM_LATEST);
    leave(0);
    publish_jobs(0, 49, 1);
    pass_seconds(5);
    publish_jobs(50, 59, 1);
    pass_seconds(4);
    cr_assert_eq(info().messages, 60);
    pass_seconds(2);
    cr_assert_eq(info().first, 50);
    cr_assert_eq(last_reader().skipped, 50 - 16);
    cr_assert_eq(last_reader().group->stream.at.unreported, 50 - 16);
    fixture_reload(f, 1);
    connect_as(0, true);
    settle();
    cr_assert_eq(received_count, 16 + 10);
    cr_assert_eq(received[16], 50);
    cr_assert_eq(last_reader().group->stream.at.unreported, 0);

    received_count = 0;
    pass_seconds(10);
    cr_assert_null(info().lane);
    fixture_reload(f, 1);
    publish_jobs(60, 199, 1);
    expect_received(60, 199);
}

Test(streams, retention_by_bytes_follows_a_new_limit)
{
    publish_jobs(0, 999, 1);
    settle();
    cr_assert(define(DAY_MS, 10000));
    settle();
    cr_assert(info().bytes <= 10000 && info().bytes > 9000);
    publish_jobs(1000, 1099, 1);
    settle();
    cr_assert_leq(info().bytes, 10000);
    read_as(0, false, STREAM, 2);
    expect_received((unsigned)info().first, 1099);
    cr_assert_eq(last_reader().skipped,
                 HAS_LEVEL(STREAM_GAPS_LEVEL) ? info().first : 0);
}

Test(streams, a_copy_is_void_after_a_seek)
{
    struct buf batch = {0};
    publish_jobs(0, 49, 1);
    read_as(0, true, SHARED, STREAM_EARLIEST);
    cr_assert(fixture_round(f, 1, &batch));
    cr_assert(seek(SHARED, STREAM_EARLIEST));
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    cr_assert_eq(last_reader().unread, 50);
    expect_received(0, 49);
    buf_close(&batch);
}

Test(streams, a_late_claim_at_qos_2_does_not_overtake_earlier_messages)
{
    struct consumer *c = &consumers[0];
    connect_as(0, true);
    (void)SUBSCRIBE(f, .node = c->node, .conn = c->conn, .session = c->session,
                    .filter = STREAM, .qos = 2);
    c->node_hangs = true;
    publish_jobs(0, 1, 2);
    settle();
    c->node_hangs = false;
    const struct group_member *member = container_of(
        last_reader().group->members.next, struct group_member, link);
    const struct group_entry *second =
        container_of(member->entries.prev, struct group_entry, link);
    (void)fixture_ack(f, c->node, COMMAND_ACK_GROUP_CLAIM, 0, second->row.key,
                      c->session);
    expect_received(0, 1);
}

Test(streams, positions_may_wrap)
{
    state_allow_forgery(true);
    publish_jobs(0, 0, 1);
    for (size_t i = 0; i < 2; i++) {
        /* As if the lane's only record had been trimmed long ago. */
        struct stream_info s;
        cr_assert(stream_find(f->m[i], bytes_str("s"), &s));
        struct lane *lane = lanes_get(s.lane->lanes, (uint32_t)s.lane->row.key);
        lane->front = lane->back = UINT32_MAX - 20;
        lane->count = lane->timed = 0;
        lane->bytes = lane->crc_sum = 0;
    }
    publish_jobs(1, 60, 1);
    fixture_reload(f, 1);
    read_as(0, false, SHARED, STREAM_EARLIEST);
    expect_received(1, 60);
    cr_assert(seek(SHARED, info().last_ts - 44));
    expect_received(16, 60);
}

Test(streams, large_messages_are_shared_with_other_lanes)
{
    char payload[2000];
    memset(payload, ' ', sizeof payload);
    payload[sizeof payload - 1] = '\0';
    cr_assert(store(
        "a", &(struct stream_record){bytes_str("t/+"), 1000, 1U << 20, {0}}));
    cr_assert(store("s", NULL));
    cr_assert(define(DAY_MS, 1U << 20));
    for (unsigned job = 0; job < 10; job++) {
        payload[0] = (char)('0' + job);
        (void)PUBLISH(f, .topic = "t/a", .payload = payload, .qos = 1);
    }
    fixture_reload(f, 1);
    pass_seconds(3);
    read_as(0, false, STREAM, STREAM_EARLIEST);
    expect_received(0, 9);
    cr_assert(store("s", NULL));
    settle();
    cr_assert_eq(fixture_backlog(f).disk_bytes, 0);
}

Test(streams, deletion_ends_subscriptions_and_a_sink_waits_for_the_next_stream)
{
    struct buf batch = {0};
    publish_jobs(0, 4, 1);
    sink_propose_record(
        &batch, bytes_str("k"),
        &(struct sink_record){.filter = bytes_str(STREAM ";offset=earliest")});
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    buf_close(&batch);
    consumers[0].answer = hang;
    read_as(0, true, STREAM, STREAM_EARLIEST);
    settle();
    cr_assert(store("s", NULL));
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->reason,
                 REASON_ADMINISTRATIVE_ACTION);
    cr_assert_eq(session_of(f, "c0").subscriptions, 0);
    cr_assert_eq(subscribe(0, STREAM, 0), REASON_TOPIC_FILTER_INVALID);
    pass_seconds(1);
    cr_assert_eq(fixture_backlog(f).lanes, 0);
    fixture_reload(f, 1);

    cr_assert(define(DAY_MS, 1U << 20));
    publish_jobs(5, 6, 1);
    cr_assert_eq(info().readers, 1);
    cr_assert_eq(group_waiting(sink_group(f->m[0], bytes_str("k"))), 7);
}

Test(streams, a_full_disk_refuses_publishers_until_retention_frees_it)
{
    cr_assert(define(2000, 1U << 20));
    publish_jobs(0, 99, 1);
    (void)fixture_setting(f, "queue_disk_max", "1000");
    cr_assert_eq(publish_job(100, "t/a", 1, 0).reason, REASON_QUOTA_EXCEEDED);
    (void)PUBLISH(f, .topic = "t/a", .payload = "100");
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL), 1);
    read_as(0, false, STREAM, STREAM_EARLIEST);
    expect_received(0, 99);
    pass_seconds(3);
    publish_jobs(100, 100, 1);
    expect_received(100, 100);
}

Test(streams, retention_follows_a_lower_disk_bound_at_once)
{
    cr_assert(define(DAY_MS, 4096));
    publish_jobs(0, 39, 1);
    (void)fixture_setting(f, "queue_disk_scale", "400");
    pass_seconds(3);
    cr_assert_eq(info().messages, 40);
    (void)fixture_setting(f, "queue_disk_max", "8192");
    (void)fixture_refill(f);
    cr_assert_lt(info().messages, 40);
    cr_assert_eq(publish_job(40, "t/a", 1, 0).reason, REASON_SUCCESS);
}

Test(streams, a_replay_yields_to_a_queue_while_that_drains_fast)
{
    set_policy("declared=true");
    publish_jobs(0, 3999, 1);
    (void)fixture_setting(f, "queue_head_max", "");
    join(1, 1, true);
    read_as(0, true, STREAM, STREAM_EARLIEST);
    uint64_t share = the_group()->lane->count / 4;
    (void)fixture_refill(f);
    cr_assert_null(the_group()->lane);
    cr_assert_eq(last_reader().unread, 4000 - share);
    f->at.stamp_ms += 100;
    cr_assert(fixture_refill_once(f));
    cr_assert_eq(last_reader().unread, 0);
}

Test(streams, definitions_are_checked)
{
    static const struct {
        const char *name, *filter;
        uint64_t retention_ms, max_bytes;
        enum stream_refusal refusal;
    } cases[] = {
        {"a/b", "t", DAY_MS, 4096, STREAM_BAD_NAME},
        {STREAM_HISTORY, "t", DAY_MS, 4096, STREAM_RESERVED_NAME},
        {"a", "t/#/x", DAY_MS, 4096, STREAM_BAD_FILTER},
        {"a", STREAM, DAY_MS, 4096, STREAM_BAD_FILTER},
        {"a", "$events/#", DAY_MS, 4096, STREAM_BAD_FILTER},
        {"a", "t", 0, 4096, STREAM_BAD_RETENTION},
        {"a", "t", DAY_MS, 0, STREAM_BAD_BYTES},
        {"s", "t", DAY_MS, 4096, STREAM_FILTER_IS_FIXED},
        {"a", "t", DAY_MS, (1U << 20) + 1, STREAM_NO_DISK},
        {"a", "t", DAY_MS, 4096, STREAM_ACCEPTED},
    };
    (void)fixture_setting(f, "queue_disk_max", "4194304");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct stream_record r = {bytes_str(cases[i].filter),
                                        cases[i].retention_ms,
                                        cases[i].max_bytes,
                                        {0}};
        cr_assert_eq(stream_check(f->m[0], bytes_str(cases[i].name), &r),
                     cases[i].refusal, "case %zu", i);
        cr_assert_eq(store(cases[i].name, &r),
                     cases[i].refusal == STREAM_ACCEPTED);
    }
    cr_assert(fixture_setting(f, STREAM_SETTING "b", "garbage").ignored);
    for (unsigned i = 2; i <= STREAMS_MAX; i++) {
        char name[8];
        (void)snprintf(name, sizeof name, "n%u", i);
        cr_assert_eq(
            store(name,
                  &(struct stream_record){bytes_str("u"), DAY_MS, 4096, {0}}),
            i < STREAMS_MAX);
    }
}

Test(streams, readers_are_limited_and_their_groups_are_reserved)
{
    (void)fixture_setting(f, "tenant_share", "100");
    connect_as(0, true);
    cr_assert_eq(subscribe(0, "$share/$stream.s/t/#", 0),
                 REASON_NOT_AUTHORIZED);
    cr_assert_eq(subscribe(0, "$share/$reader.1/" STREAM, 0),
                 REASON_NOT_AUTHORIZED);
    cr_assert(
        fixture_setting(f, "shared_group/$stream.s", "paused=true").ignored);
    for (unsigned i = 0; i <= STREAM_READERS_MAX; i++) {
        char text[32];
        (void)snprintf(text, sizeof text, STREAM "/t/%u", i);
        if (i > 0 && i % STREAM_SESSION_READERS_MAX == 0) {
            cr_assert_eq(subscribe(0, text, 0), REASON_QUOTA_EXCEEDED);
            consumers[0].conn = ++last_conn;
            consumers[0].session =
                OPEN(f, .node = 1, .conn = last_conn, .client = text);
        }
        cr_assert_eq(subscribe(0, text, 0),
                     i < STREAM_READERS_MAX ? 1 : REASON_QUOTA_EXCEEDED,
                     "reader %u", i);
    }
    cr_assert(
        fixture_setting(f, "shared_group/g/" STREAM, "declared=true").ignored);
}

Test(streams, below_level_3_the_filter_is_an_ordinary_one, RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(STREAM_LEVEL);
    world_close();
    world_open();
    cr_assert_not(define(DAY_MS, 1U << 20));
    read_as(0, true, STREAM, STREAM_LATEST);
    cr_assert_eq(groups_count(machine_groups(f->m[0])), 0);
    f->at.level = 3;
    const struct consumer *c = &consumers[0];
    cr_assert_eq(
        fixture_unsubscribe(f, c->node, c->conn, c->session, STREAM).reasons[0],
        0);
    cr_assert_eq(session_of(f, "c0").subscriptions, 0);
}
