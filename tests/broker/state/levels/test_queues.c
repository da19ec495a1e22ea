/* The levels at which the rules for sessions, groups and streams change. */
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/groups/life_cycle.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/streams.h"
#include "tests/broker/state/levels/both_sides.h"

static void publish_in_one_entry(unsigned count)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = NEVER,
                    .message = {.topic = bytes_str("t/a"), .qos = 1}}};
    struct buf batch = {0};
    for (unsigned i = 0; i < count; i++) {
        command_encode(&batch, &c);
    }
    cr_assert(fixture_batch(f, 1, buf_bytes(&batch)).routed);
    buf_close(&batch);
}

/* ---- sessions */

/* Connects the persistent session "c", with a window of QUEUE_WINDOW_MIN. */
static uint64_t connect_as(const char *user)
{
    struct command c = open_command(&(struct open_options){
        .conn = 1, .client = "c", .expiry_s = NEVER, .receive_max = 20});
    c.open.username = bytes_str(user);
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
    return f->session;
}

static uint8_t subscribe(uint64_t session, const char *filter)
{
    const struct machine_result result =
        SUBSCRIBE(f, .node = 1, .conn = 1, .session = session, .filter = filter,
                  .qos = 1);
    return result.reasons[0];
}

Test(queue_levels, a_backlog_skips_a_packet_id_in_use, .init = open_previous,
     .fini = world_close)
{
    const unsigned step = QUEUE_WINDOW_MIN - 1;
    uint64_t session = connect_as("user");
    cr_assert_eq(subscribe(session, "t/a"), 1);
    for (unsigned n = 0; n <= QUEUE_SPAN; n += QUEUE_WINDOW_MIN) {
        publish_in_one_entry(QUEUE_WINDOW_MIN);
    }
    /* The last message would get the packet id of message 1. */
    for (uint64_t seq = 2; seq + step <= QUEUE_SPAN; seq += step) {
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, session, seq, step);
    }
    cr_assert_eq(session_of(f, "c").queued, 0);
}

Test(queue_levels, a_full_window_queues_no_retained_message,
     .init = open_previous, .fini = world_close)
{
    uint64_t session = connect_as("user");
    cr_assert_eq(subscribe(session, "t/a"), 1);
    publish_in_one_entry(QUEUE_WINDOW_MIN);
    (void)PUBLISH(f, .topic = "r", .payload = "1", .qos = 1, .retain = true);
    cr_assert_eq(subscribe(session, "r"), 1);
    cr_assert_eq(session_of(f, "c").queued, 0);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, session, 1, QUEUE_WINDOW_MIN);
    (void)fixture_work(f);
    cr_assert_eq(session_of(f, "c").inflight, 1);
}

Test(queue_levels, a_disconnected_bridge_queues_on_disk, .init = open_previous,
     .fini = world_close)
{
    const struct bridge_record record = {
        .absent = true, .local_id = bytes_str("c"), .name = bytes_str("north")};
    char name[BRIDGE_SETTING_SIZE];
    struct buf value = {0};
    bridge_record_encode(&value, &record);
    store_setting(bridge_setting_name(name, record.local_id), &value);
    set_limit("queue_memory_max", "1048576");
    uint64_t session = connect_as(BRIDGE_USERNAME);
    cr_assert_eq(subscribe(session, "t/a"), 1);
    publish_range(0, 0, "t/a", 300000);
    publish_in_one_entry(QUEUE_WINDOW_MIN);
    const struct queue *q = &session_by_id(f->m[0], session)->durable->queue;
    cr_assert(q->lane != NULL);
}

/* ---- groups */

Test(queue_levels, a_member_has_a_window_in_bytes, .init = open_previous,
     .fini = world_close)
{
    set_policy("declared=true");
    join(0, 1, false);
    worker_set_window(f, the_group(), consumers[0].session, 10);
    publish_range(0, 0, "t/a", GROUP_MEMBER_WINDOW_BYTES);
    publish_jobs(1, 1, 1);
    cr_assert_eq(group_waiting(the_group()), 1);
}

Test(queue_levels, an_overdue_qos2_job_leaves_its_group, .init = open_previous,
     .fini = world_close)
{
    workers_keep_time = true;
    consumers[0].answer = hold_all;
    set_policy("declared=true ack_timeout_s=1");
    join(0, 2, true);
    publish_jobs(0, 0, 2);
    pass_seconds(1);
    cr_assert_eq(jobs[0].deliveries, 1);
    cr_assert_eq(the_group()->entry_count, 0);
}

Test(queue_levels, back_offs_starve_a_sticky_group, .init = open_previous,
     .fini = world_close)
{
    consumers[0].answer = reject_all;
    set_policy("declared=true strategy=sticky on_reject=retry retry_min_s=60");
    join(0, 1, false);
    publish_jobs(0, 0, 1);
    settle();
    cr_assert_eq(the_group()->deferred.count, 1);
    cr_assert(backlog_group_is_starved(f->m[0], the_group()));
}

/* Job 0 is in its back-off, and job 1 of the same key waits for it. */
static void block_a_key(const char *policy)
{
    consumers[0].answer = reject_all;
    set_policy(policy);
    join(0, 1, false);
    publish_range(0, 0, "t/a", 10);
    settle();
    consumers[0].answer = hold_all;
    publish_range(1, 1, "t/a", 10);
    cr_assert_eq(group_waiting(the_group()), 2);
}

#define BLOCKING "declared=true ordered=true on_reject=retry retry_min_s=600 "

Test(queue_levels, an_overflow_unblocks_a_key, .init = open_previous,
     .fini = world_close)
{
    block_a_key(BLOCKING "max_messages=2 overflow=drop_oldest");
    publish_range(2, 2, "t/a", 10);
    cr_assert_eq(group_backoff_count(the_group()), 0);
    cr_assert(group_inflight(the_group()) > 0);
}

/* The rest of the purge never comes, as when its node fails. */
Test(queue_levels, an_aborted_purge_unblocks_a_key, .init = open_previous,
     .fini = world_close)
{
    const struct command c = {.type = COMMAND_DRAIN,
                              .drain = {.group = bytes_str(GROUP), .max = 1}};
    block_a_key(BLOCKING);
    cr_assert_eq(fixture_apply(f, 1, &c).id, 1);
    cr_assert_eq(group_inflight(the_group()), 0, "a further round may follow");
    pass_seconds(5);
    cr_assert_eq(group_inflight(the_group()), 1);
    f->at.level = KEY_UNBLOCKS_LEVEL;
    fixture_expire(f);
    cr_assert_eq(group_inflight(the_group()), 1, "an upgrade ends the stall");
}

static void report_job(enum command_ack_kind kind, uint64_t job,
                       size_t consumer)
{
    (void)fixture_ack(f, 1, kind, the_group()->row.key, job,
                      consumers[consumer].session);
}

static void subscribe_at(size_t consumer, uint8_t qos)
{
    (void)SUBSCRIBE(f, .node = 1, .conn = consumers[consumer].conn,
                    .session = consumers[consumer].session, .filter = GROUP,
                    .qos = qos);
}

/* Returns the id of the job, which its member's node has yet to claim. */
static uint64_t offer_a_job(void)
{
    (void)PUBLISH(f, .topic = "t/a", .payload = "0", .qos = 2);
    return effect_at(f, EFFECT_OFFER, 0)->n;
}

static enum job_state state_of(uint64_t job)
{
    return job_state_of(groups_entry(machine_groups(f->m[0]), job));
}

Test(queue_levels, a_claim_at_qos_0_has_a_timer, .init = open_previous,
     .fini = world_close)
{
    fixture_allow_qos0(f);
    set_policy("declared=true ack_timeout_s=1");
    join(0, 2, false);
    (void)offer_a_job();
    subscribe_at(0, 0);
    uint64_t job = offer_a_job();
    report_job(COMMAND_ACK_GROUP_CLAIM, job, 0);
    f->at.stamp_ms += 2000;
    fixture_expire(f);
    const struct group *g = the_group();
    cr_assert_eq(g->held, 1);
}

/* Below that level, the job goes to a member that its session's queue does not
 * know of, and each of that member's disconnects leaves it stuck again. */
Test(queue_levels, a_late_report_leaves_a_job_in_doubt, .init = open_previous,
     .fini = world_close)
{
    set_policy("declared=true grace_s=5");
    join(0, 2, true);
    uint64_t job = offer_a_job();
    report_job(COMMAND_ACK_GROUP_CLAIM, job, 0);
    (void)fixture_unsubscribe(f, 1, consumers[0].conn, consumers[0].session,
                              GROUP);
    f->at.stamp_ms += GROUP_LEAVE_MS;
    fixture_expire(f);
    cr_assert_eq(state_of(job), JOB_STATE_IN_DOUBT);
    report_job(COMMAND_ACK_GROUP_UNSENT, job, 0);
    for (uint64_t conn = 100; conn < 102; conn++) {
        uint64_t session =
            OPEN(f, .node = 1, .conn = conn, .client = "b", .expiry_s = 60);
        (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = session,
                        .filter = GROUP, .qos = 0);
        (void)CLOSE(f, .node = 1, .conn = conn, .session = session);
    }
    cr_assert_eq(state_of(job), JOB_STATE_IN_DOUBT);
}

/* The job's key belongs to one member, which has no room. */
Test(queue_levels, a_late_refusal_frees_a_key, .init = open_previous,
     .fini = world_close)
{
    set_policy("declared=true strategy=hash_topic");
    join(0, 1, false);
    join(1, 1, false);
    for (size_t i = 0; group_waiting(the_group()) == 0; i++) {
        cr_assert_lt(i, 1000);
        (void)PUBLISH(f, .topic = "t/a", .payload = "0", .qos = 1);
    }
    const struct group_entry *e = groups_oldest(the_group());
    uint64_t job = e->row.key;
    uint64_t home =
        groups_key_load(
            the_group(),
            groups_message_key(the_group(), e->body->message, e->publisher))
            .member->session;
    report_job(COMMAND_ACK_GROUP_REFUSED, job,
               home == consumers[0].session ? 0 : 1);
    cr_assert_eq(state_of(job), JOB_STATE_ASSIGNED);
}

/* The group has more jobs than the command that ends it may drop. A restart
 * removes an empty group, so the replicas would differ if it stayed. */
Test(queue_levels, a_late_refusal_leaves_no_empty_group, .init = open_previous,
     .fini = world_close)
{
    const struct command end = {.type = COMMAND_END_GROUP,
                                .end_group = {.group = bytes_str(GROUP)}};
    set_policy("ordered=true linger_s=60");
    join(0, 1, false);
    (void)fixture_unsubscribe(f, 1, consumers[0].conn, consumers[0].session,
                              GROUP);
    publish_in_one_entry(GROUP_DROPS_MAX + 1);
    cr_assert_eq(fixture_apply(f, 1, &end).reason, 0);
    cr_assert_eq(group_waiting(the_group()), 1);
    report_job(COMMAND_ACK_GROUP_REFUSED, groups_oldest(the_group())->row.key,
               0);
    fixture_expire(f);
    fixture_check(f);
    cr_assert_eq(groups_count(machine_groups(f->m[0])), 0);
}

/* The leader refills more jobs at once from a lane with a longer streak. */
Test(queue_levels, a_key_lane_counts_its_refills, .init = open_previous,
     .fini = world_close)
{
    set_limit("queue_head_max", "64");
    set_policy("declared=true strategy=hash_topic ordered=true prefetch=2");
    for (size_t i = 0; i < 2; i++) {
        consumers[i].answer = hold_all;
        join(i, 1, false);
    }
    publish_range(0, 149, "t/a", 300);
    settle();
    for (unsigned i = 0; i < 60; i++) {
        cr_assert(answer_oldest(0, ANSWER_ACK) || answer_oldest(1, ANSWER_ACK));
        settle();
    }
    const struct lane *lane = group_next_lane(the_group(), the_group()->lane);
    cr_assert_not_null(lane);
    cr_assert(lane->side->streak > 0);
}

/* Below the level, each command has its own budget for drops. */
Test(queue_levels, drop_oldest_keeps_up_with_a_large_entry,
     .init = open_previous, .fini = world_close)
{
    set_policy("declared=true max_messages=1 overflow=drop_oldest");
    publish_in_one_entry(2 * MACHINE_SLICE_MAX);
    cr_assert_eq(group_waiting(the_group()), 1);
}

Test(queue_levels, the_id_of_a_firing_is_sought_on_disk, .init = open_previous,
     .fini = world_close)
{
    set_limit("queue_head_max", "1");
    set_policy("declared=true");
    publish_in_one_entry(3);
    cr_assert_eq(operate(COMMAND_JOBS_DELETE, IDENTITY_DERIVED_BITS | 1).reason,
                 REASON_SUCCESS);
}

/* ---- dead letters */

Test(queue_levels, a_letter_at_qos0_is_replayed, .init = open_previous,
     .fini = world_close)
{
    set_policy("declared=true max_age_s=1 on_max_age=dead_letter");
    (void)publish_job(0, "t/a", 0, 1000);
    pass_ms(2000);
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(group_waiting(the_group()), 1);
    pass_ms(2000);
    cr_assert_eq(read_letters(GROUP), 1);
    (void)request_letters(GROUP, true, 0);
    settle();
    cr_assert_eq(group_waiting(the_group()), 1);
}

Test(queue_levels, the_list_of_a_bridge_needs_no_group, .init = open_previous,
     .fini = world_close)
{
    static const char policy[] = "shared_group/$bridge.north/#";
    set_limit(policy, "declared=true max_age_s=1 on_max_age=dead_letter");
    publish_jobs(0, 0, 1);
    pass_ms(2000);
    set_limit(policy, "");
    const struct machine_result result =
        request_letters("$share/$bridge.north/#", true, 0);
    cr_assert_not(result.ignored);
    cr_assert_eq(result.reason, REASON_SUCCESS);
}

/* ---- streams */

#define RETENTION_MS UINT64_C(10000)
#define READER       "$share/g/$stream/s"

static void define_stream(void)
{
    struct buf batch = {0};
    stream_propose_record(
        &batch, bytes_str("s"),
        &(struct stream_record){bytes_str("t/#"), RETENTION_MS, 1U << 20, {0}});
    cr_assert_not(fixture_batch(f, 1, buf_bytes(&batch)).ignored);
    buf_close(&batch);
}

Test(queue_levels, a_filter_outside_the_stream_is_refused,
     .init = open_previous, .fini = world_close)
{
    define_stream();
    cr_assert_eq(subscribe(connect_as("user"), "$stream/s/other"),
                 REASON_TOPIC_FILTER_INVALID);
}

Test(queue_levels, a_seek_to_a_deleted_message_reports_a_gap,
     .init = open_previous, .fini = world_close)
{
    struct stream_info stream;
    define_stream();
    publish_jobs(0, 0, 1);
    pass_ms(10 * RETENTION_MS);
    cr_assert(stream_find(f->m[0], bytes_str("s"), &stream));
    cr_assert_eq(stream.messages, 0);
    cr_assert_eq(subscribe(connect_as("user"), READER), 1);
    const struct command seek = {.type = COMMAND_SEEK,
                                 .seek = {bytes_str(READER), stream.last_ts}};
    cr_assert_not(fixture_apply(f, 1, &seek).ignored);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_OVERTAKEN), 1);
}

/* How often the first machine offers a request of `proposer` to its clients. */
static size_t offers_of_request(uint64_t proposer)
{
    const struct command request = {
        .type = COMMAND_PUBLISH,
        .publish = {.message = {.topic = bytes_str("t/a"), .qos = 1},
                    .deadline_ms = f->at.stamp_ms + 2500}};
    (void)fixture_apply(f, proposer, &request);
    return effects_of(f, EFFECT_PUBLISH);
}

Test(queue_levels, an_unmatched_request_stays_on_its_node,
     .init = open_previous, .fini = world_close)
{
    cr_assert_eq(offers_of_request(1), 1);
    cr_assert_not(offers_of_request(2));
    set_policy("declared=true");
    cr_assert_eq(offers_of_request(2), 1);
}

/* No node proposes a deadline below its level, so there is no other side. */
Test(queue_levels, a_request_expires_at_its_deadline)
{
    open_at_level(REQUEST_LEVEL);
    set_policy("declared=true");
    const struct command request = {
        .type = COMMAND_PUBLISH,
        .publish = {.message = {.topic = bytes_str("t/a"),
                                .payload = bytes_str("1"),
                                .qos = 1},
                    .deadline_ms = f->at.stamp_ms + 2500}};
    cr_assert_not(fixture_apply(f, 1, &request).ignored);
    pass_seconds(1);
    cr_assert_eq(the_group()->waiting.count, 1);
    pass_seconds(3);
    cr_assert(fixture_apply(f, 1, &request).ignored);
    join(0, 1, false);
    settle();
    cr_assert_eq(jobs[1].deliveries, 0);
    world_close();
}
