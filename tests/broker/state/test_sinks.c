/* A sink's group keeps every message until COMMAND_SINK finishes it. */
#include "tests/broker/state/queue_world.h"

#include "broker/mqtt/levels.h"
#include "broker/state/backlog/sink_hold.h"
#include "broker/state/model/side_lanes.h"

#define SINK_GROUP "$share/$sink.s/t/#"

TestSuite(sinks, .init = world_open, .fini = world_close);

/* A NULL filter deletes the sink. Returns false if the command is ignored. */
static bool set_sink(const char *name, const char *filter)
{
    struct buf batch = {0};
    const struct sink_record record = {.filter = bytes_str(filter),
                                       .options = bytes_str("{}")};
    sink_propose_record(&batch, bytes_str(name),
                        filter != NULL ? &record : NULL);
    bool ignored = fixture_batch(f, 1, buf_bytes(&batch)).ignored;
    buf_close(&batch);
    return !ignored;
}

static const struct group *group_of(size_t machine)
{
    return sink_group(f->m[machine], bytes_str("s"));
}

static const struct group_entry *entry_at(size_t machine, size_t index)
{
    return ordered_nth(&group_of(machine)->waiting, index);
}

static struct machine_result finish(uint64_t entry, const char *error)
{
    struct buf list = {0};
    struct command c = {.type = COMMAND_SINK, .sink.error = bytes_str(error)};
    buf_add_uvarint(&list, entry);
    *(error != NULL ? &c.sink.rejected : &c.sink.delivered) = buf_bytes(&list);
    struct machine_result result = fixture_apply(f, 1, &c);
    buf_close(&list);
    return result;
}

Test(sinks, messages_wait_without_attempts_or_time_outs)
{
    (void)fixture_setting(f, "shared_group",
                          "ack_timeout_s=1 max_deliveries=1");
    cr_assert(set_sink("s", "t/#"));
    publish_jobs(0, 2, 1);
    pass_seconds(10);
    cr_assert_eq(group_waiting(group_of(0)), 3);
    cr_assert_eq(entry_at(0, 0)->deliveries, 0);
    cr_assert_eq(read_letters(SINK_GROUP), 0);

    uint64_t second = entry_at(0, 1)->row.key;
    cr_assert_eq(finish(second, NULL).id, 1);
    cr_assert(finish(second, NULL).ignored);
    cr_assert_eq(group_waiting(group_of(0)), 2);
    cr_assert_eq(group_of(0)->counts.delivered, 1);
}

Test(sinks, a_backlog_on_disk_keeps_its_order_and_ids_after_a_restart)
{
    uint64_t ids[50];
    fixture_level_2(f, "4");
    cr_assert(set_sink("s", "t/#"));
    for (unsigned job = 0; job < 50; job++) {
        ids[job] = publish_job(job, "t/a", 1, 0).id;
    }
    cr_assert_not_null(group_of(0)->lane);
    fixture_reload(f, 1);
    cr_assert(group_of(1)->policy.sink);
    for (unsigned job = 0; job < 50; job++) {
        settle();
        cr_assert_eq(entry_at(1, 0)->body->row.key, ids[job]);
        cr_assert_eq(finish(entry_at(1, 0)->row.key, NULL).id, 1);
    }
    cr_assert_eq(group_waiting(group_of(0)), 0);
}

static bool check_error(void *lane, const struct lane_item *item)
{
    struct letter letter;
    cr_assert(letter_decode(&letter, *(uint32_t *)lane, item));
    cr_assert(bytes_equal_str(letter.error, "status 400"));
    return true;
}

Test(sinks, a_rejection_is_a_dead_letter_with_its_error_and_can_be_replayed)
{
    cr_assert(set_sink("s", "t/#"));
    publish_jobs(0, 1, 1);
    cr_assert_eq(finish(entry_at(0, 1)->row.key, "status 400").id, 1);
    cr_assert_eq(read_letters(SINK_GROUP), 1);
    cr_assert_eq(jobs[1].letters, 1);
    cr_assert_eq(jobs[1].reason, LETTER_REJECTED);

    struct lanes *lanes = machine_lanes(f->m[0]);
    const struct lane *lane = lanes_find(lanes, bytes_str(SINK_GROUP));
    struct lane_range all = {
        .lane = (uint32_t)lane->row.key, .from = lane->front, .span = 1};
    struct lane_read *read = lane_read_begin(lanes);
    uint32_t covered = 0;
    cr_assert_eq(lane_read_walk(read, &all, check_error, &all.lane, &covered),
                 0);
    cr_assert_eq(covered, 1);
    lane_read_end(read);

    cr_assert_eq(request_letters(SINK_GROUP, true, 0).id, 1);
    settle();
    cr_assert_eq(group_waiting(group_of(0)), 2);
}

Test(sinks, qos_0_is_stored_under_one_id_for_all_sinks)
{
    cr_assert(set_sink("s", "t/#"));
    cr_assert(set_sink("other", "t/a"));
    cr_assert_eq(
        PUBLISH(f, .topic = "t/a", .payload = "0", .retain = true).reason, 0);
    const struct group *other = sink_group(f->m[0], bytes_str("other"));
    const struct group_entry *e = ordered_nth(&other->waiting, 0);
    cr_assert_eq(entry_at(0, 0)->body, e->body);
    cr_assert_eq(e->body->message->qos, 1);
    const struct retained_item *kept =
        retained_get(machine_retained(f->m[0]), bytes_str("t/a"));
    cr_assert_eq(kept->body->message->qos, 0);

    (void)publish_job(1, "t/b", 0, 1000);
    pass_seconds(2);
    cr_assert_eq(group_waiting(group_of(0)), 2);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 0);
    fixture_reload(f, 1);
}

Test(sinks, deleting_one_turns_its_backlog_into_dead_letters)
{
    fixture_level_2(f, "8");
    cr_assert(set_sink("s", "t/#"));
    publish_jobs(0, 99, 1);
    cr_assert(set_sink("s", NULL));
    cr_assert_eq(publish_job(100, "t/a", 1, 0).reason,
                 REASON_NO_MATCHING_SUBSCRIBERS);
    fixture_reload(f, 1);
    pass_seconds(1);
    cr_assert_eq(read_letters(SINK_GROUP), 100);
    cr_assert_eq(jobs[99].reason, LETTER_NO_CONSUMER);
    cr_assert_eq(groups_count(machine_groups(f->m[0])), 0);
}

Test(sinks, no_client_can_take_its_messages)
{
    uint64_t early = OPEN(f, .node = 1, .conn = 1, .client = "early");
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = early,
                    .filter = SINK_GROUP, .qos = 1);
    cr_assert(set_sink("s", "t/#"));
    uint64_t late = OPEN(f, .node = 1, .conn = 2, .client = "late");
    cr_assert_eq(SUBSCRIBE(f, .node = 1, .conn = 2, .session = late,
                           .filter = SINK_GROUP, .qos = 1)
                     .reasons[0],
                 REASON_NOT_AUTHORIZED);
    publish_jobs(0, 0, 1);
    cr_assert_eq(group_waiting(group_of(0)), 1);
}

Test(sinks, invalid_settings_are_ignored)
{
    cr_assert_not(set_sink("a/b", "t"));
    cr_assert_not(set_sink("s", "$SYS/#"));
    cr_assert_not(set_sink("s", "t/#/x"));
    cr_assert(fixture_setting(f, SINK_SETTING "s", "garbage").ignored);
    cr_assert(set_sink("s", "t/#"));
    cr_assert_not(set_sink("s", "u/#"), "the filter is fixed");
    for (unsigned i = 1; i <= SINKS_MAX; i++) {
        char name[8];
        (void)snprintf(name, sizeof name, "n%u", i);
        cr_assert_eq(set_sink(name, "t"), i < SINKS_MAX);
    }
    cr_assert(set_sink("s", "t/#"), "an existing one can still change");
}

/* ---- SINK_HOLD */

static void open_level_3(const char *head)
{
    fixture_level_2(f, head);
    f->at.level = 3;
    cr_assert(set_sink("s", "t/#"));
}

static struct machine_result hold(struct command_sink_hold lists)
{
    return fixture_apply(
        f, 1, &(struct command){.type = COMMAND_SINK_HOLD, .sink_hold = lists});
}

static struct machine_result hold_retries(size_t count, uint32_t delay_ms)
{
    struct buf list = {0};
    for (size_t i = 0; i < count; i++) {
        sink_retry_encode(
            &list, &(struct sink_retry){entry_at(0, i)->row.key, delay_ms, 7});
    }
    struct machine_result result =
        hold((struct command_sink_hold){.retries = buf_bytes(&list)});
    buf_close(&list);
    return result;
}

/* The first `count` entries are blockers. Returns how many entries move. */
static uint64_t hold_followers(size_t count)
{
    struct buf list = {0};
    for (size_t i = 0; i < count; i++) {
        buf_add_uvarint(&list, entry_at(0, i)->row.key);
    }
    uint64_t moved =
        hold((struct command_sink_hold){.blockers = buf_bytes(&list)}).id;
    buf_close(&list);
    return moved;
}

static unsigned job_at(size_t index)
{
    char payload[64];
    effect_text(payload, message_payload(entry_at(1, index)->body->message));
    return (unsigned)strtoul(payload, NULL, 10);
}

Test(sinks, a_retry_waits_on_disk_and_returns_after_the_other_entries)
{
    open_level_3("");
    publish_jobs(0, 1, 1);
    uint64_t message = entry_at(0, 0)->body->row.key;
    cr_assert_eq(hold_retries(1, 5000).id, 1);
    fixture_reload(f, 1);
    pass_seconds(4);
    cr_assert_eq(group_head_count(group_of(1)), 1);
    cr_assert_eq(group_waiting(group_of(1)), 2);
    pass_seconds(1);
    cr_assert_eq(entry_at(1, 1)->body->row.key, message);
    cr_assert_eq(entry_at(1, 1)->deliveries, 7);
    cr_assert_null(group_of(1)->sides);
}

Test(sinks, retries_get_a_lane_whatever_their_delays_are)
{
    open_level_3("");
    publish_jobs(0, 99, 1);
    for (uint32_t i = 0; i < 100; i++) {
        cr_assert_eq(hold_retries(1, (100 - i) * 1000).id, 1);
    }
    cr_assert_eq(side_lane_count(group_of(0), false), SIDE_RETRY_LANES_MAX);
    for (unsigned second = 0; second < 102; second++) {
        pass_seconds(1);
        for (; group_head_count(group_of(0)) > 0; settle()) {
            (void)finish(entry_at(0, 0)->row.key, NULL);
        }
    }
    cr_assert_eq(group_of(0)->counts.delivered, 100);
}

Test(sinks, a_retry_ends_at_max_age)
{
    open_level_3("");
    (void)fixture_setting(f, "shared_group", "max_age_s=2");
    publish_jobs(0, 0, 1);
    (void)hold_retries(1, 1000);
    f->at.stamp_ms += 3000;
    settle();
    (void)hold_retries(group_head_count(group_of(0)), 1000);
    cr_assert_eq(group_waiting(group_of(0)), 0);
    cr_assert_eq(group_of(0)->counts.dropped[GROUP_DROP_AGE], 1);
}

Test(sinks, one_command_moves_a_bounded_number_of_entries)
{
    open_level_3("");
    publish_jobs(0, 2499, 1);
    cr_assert_eq(hold_followers(1), SINK_HOLD_ENTRIES_MAX);
    struct machine_result result = hold_retries(1001, 1000);
    cr_assert_eq(result.id, SINK_HOLD_ENTRIES_MAX);
    cr_assert_eq(result.reason, REASON_QUOTA_EXCEEDED);
}

Test(sinks, a_blocked_topic_waits_on_disk_and_keeps_its_order)
{
    open_level_3("16");
    publish_jobs(0, 99, 1);
    (void)publish_job(500, "t/b", 1, 0);
    cr_assert_eq(hold_followers(1), 15);
    fixture_reload(f, 1);
    settle();
    publish_jobs(100, 109, 1);
    cr_assert_eq(group_head_count(group_of(1)), 2);
    cr_assert_eq(job_at(1), 500);
    (void)finish(entry_at(1, 1)->row.key, NULL);
    for (unsigned job = 0; job < 110; job++) {
        settle();
        cr_assert_eq(job_at(0), job);
        (void)finish(entry_at(1, 0)->row.key, NULL);
    }
    cr_assert_eq(group_waiting(group_of(0)), 0);
}

Test(sinks, the_lanes_for_blocked_topics_are_limited)
{
    const unsigned topics = SIDE_SINK_LANES_MAX + 1;
    open_level_3("");
    for (unsigned job = 0; job < 2 * topics; job++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", job % topics);
        (void)publish_job(job, topic, 1, 0);
    }
    cr_assert_eq(hold_followers(topics), SIDE_SINK_LANES_MAX);
    cr_assert(set_sink("s", NULL));
    pass_seconds(2);
    cr_assert_eq(read_letters(SINK_GROUP), 2 * topics);
}

Test(sinks, held_messages_do_not_keep_others_out_of_the_head)
{
    fixture_level_2(f, "16");
    cr_assert(set_sink("s", "t/#"));
    publish_jobs(0, 29, 1);
    for (unsigned job = 0; job < 4; job++) {
        (void)finish(entry_at(0, 12)->row.key, NULL);
    }
    settle();
    cr_assert_eq(group_head_count(group_of(1)), 12);
    sink_hold_note(groups_named(machine_groups(f->m[1]), bytes_str(SINK_GROUP)),
                   12, group_of(1)->waiting_bytes);
    settle();
    cr_assert_eq(group_head_count(group_of(1)), 16);
    cr_assert_eq(hold_retries(1, 1000).ignored, !HAS_LEVEL(SIDE_LANES_LEVEL));
}

/* ---- where, and the publisher */

Test(sinks, a_filtered_message_is_neither_delivered_nor_a_dead_letter)
{
    struct buf list = {0};
    open_level_3("4");
    publish_jobs(0, 1, 1);
    buf_add_uvarint(&list, entry_at(0, 1)->row.key);
    const struct command c = {.type = COMMAND_SINK,
                              .sink.filtered = buf_bytes(&list)};
    cr_assert_eq(fixture_apply(f, 1, &c).id, 1);
    cr_assert(fixture_apply(f, 1, &c).ignored);
    cr_assert_eq(group_waiting(group_of(0)), 1);
    cr_assert_eq(group_of(0)->counts.filtered, 1);
    cr_assert_eq(group_of(0)->counts.delivered, 0);
    cr_assert_eq(read_letters(SINK_GROUP), 0);
    buf_close(&list);
}

Test(sinks, the_publisher_survives_the_disk_and_is_accounted_for)
{
    uint8_t names[MESSAGE_PUBLISHER_MAX];
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .message = {.topic = bytes_str("t/a"),
                                .payload = bytes_str("0"),
                                .publisher = message_publisher_encode(
                                    names, bytes_str("c"), bytes_str("u")),
                                .qos = 1}}};
    open_level_3("4");
    for (unsigned i = 0; i < 50; i++) {
        cr_assert_eq(fixture_apply(f, 1, &c).reason, 0);
    }
    cr_assert_not_null(group_of(0)->lane);
    fixture_reload(f, 1);
    for (unsigned left = 50; left > 0; left--) {
        struct bytes client_id;
        struct bytes username;
        settle();
        const struct message *m = entry_at(1, 0)->body->message;
        cr_assert_eq(group_waiting_bytes(group_of(1)), left * message_size(m));
        message_publisher_decode(message_publisher(m), &client_id, &username);
        cr_assert(bytes_equal_str(client_id, "c"));
        cr_assert(bytes_equal_str(username, "u"));
        cr_assert_eq(finish(entry_at(1, 0)->row.key, NULL).id, 1);
    }
}

Test(sinks, a_refill_follows_when_the_held_messages_have_left)
{
    open_level_3("16");
    publish_jobs(0, 15, 1);
    (void)publish_job(500, "t/b", 1, 0);
    struct group *g =
        groups_named(machine_groups(f->m[1]), bytes_str(SINK_GROUP));
    sink_hold_note(g, 16, g->waiting_bytes);
    cr_assert_eq(hold_followers(1), 15);
    settle(); /* the sink's thread has not heard of it yet */
    sink_hold_note(g, 1, g->waiting_bytes);
    settle();
    cr_assert_eq(group_head_count(g), 2);
}
