/* A sink's group keeps every message until COMMAND_SINK finishes it. */
#include "tests/broker/state/queue_world.h"

#include "broker/state/model/sinks.h"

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

Test(sinks, level_1_has_none)
{
    fixture_close(f);
    f = fixture_open();
    cr_assert_not(set_sink("s", "t/#"));
    cr_assert_null(group_of(0));
}
