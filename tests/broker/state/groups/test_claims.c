/* A worker keeps its jobs across a reconnect. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/history.h"
#include "broker/state/routing/letters.h"
#include "tests/broker/state/job_world.h"

enum { TOKEN = 7, OTHER_TOKEN = 8 };

static void setup(void)
{
    world_open();
    f->at.level = JOB_CLAIMS_LEVEL;
    set_policy("");
}

TestSuite(claims, .init = setup, .fini = world_close);

static struct member *join_with(size_t i, uint64_t claim)
{
    struct member *m = open_member(i, false);
    struct buf list = {0};
    command_filter_put(&list, &(struct command_filter){
                                  .full = bytes_str(GROUP),
                                  .qos = 1,
                                  .jobs = {.concurrency = 2, .claim = claim}});
    (void)fixture_apply(
        f, m->node,
        &(struct command){.type = COMMAND_SUBSCRIBE,
                          .subscribe = {.session = m->session,
                                        .conn = m->conn,
                                        .filters = buf_bytes(&list),
                                        .count = 1}});
    buf_close(&list);
    collect();
    reload();
    return m;
}

Test(claims, only_sent_jobs_wait_and_only_for_their_token)
{
    struct member *a = join_with(0, TOKEN);
    publish(3);
    uint64_t id = a->held[0].job;
    close_member(a, 2, false);
    EXPECT_JOBS(join_with(2, OTHER_TOKEN), "3");
    pass_ms(GROUP_CLAIM_MS - 1);
    struct member *b = join_with(1, TOKEN);
    EXPECT_JOBS(b, "1 2");
    cr_assert(b->held[0].job == id && b->held[0].attempt == 1 &&
              b->held[0].resent);
    cr_assert_eq(the_group()->member_count, 2);
    ack(b, 0);
    cr_assert_eq(the_group()->entry_count, 2);
}

static void expect_return_after(uint64_t ms, bool excused)
{
    struct member *a = join_with(0, TOKEN);
    publish(1);
    struct member *b = join(1, 1, false);
    close_member(a, 1, excused);
    pass_ms(ms - 1);
    EXPECT_JOBS(b, "");
    pass_ms(1);
    EXPECT_JOBS(b, "1");
    cr_assert_eq(b->held[0].attempt, excused ? 1 : 2);
    EXPECT_JOBS(join_with(0, TOKEN), "");
}

Test(claims, an_unclaimed_job_returns_and_uses_an_attempt)
{
    expect_return_after(GROUP_CLAIM_MS, false);
}

Test(claims, after_a_fault_of_the_node_it_waits_longer_and_uses_none)
{
    expect_return_after(GROUP_CLAIM_EXCUSED_MS, true);
}

Test(claims, it_waits_no_longer_than_the_time_out)
{
    set_policy("ack_timeout_s=2");
    expect_return_after(2000, true);
}

static void expect_second_job_to_wait(const char *policy)
{
    set_policy(policy);
    struct member *a = join_with(0, TOKEN);
    publish(2);
    struct member *b = join(1, 1, false);
    crash(a);
    EXPECT_JOBS(b, "");
    EXPECT_JOBS(join_with(0, TOKEN), "1");
    ack(a, 0);
    cr_assert_eq(a->count + b->count, 1);
}

Test(claims, a_waiting_job_holds_its_key)
{
    expect_second_job_to_wait("ordered=true");
}

Test(claims, a_waiting_job_counts_towards_max_inflight)
{
    expect_second_job_to_wait("max_inflight=1");
}

Test(claims, a_claim_works_before_and_after_the_old_node_is_declared_down)
{
    (void)join_with(1, TOKEN);
    publish(2);
    EXPECT_JOBS(join_with(3, TOKEN), "1 2");
    cr_assert_eq(the_group()->member_count, 1);
    fixture_down(f, 2, 1);
    (void)fixture_work(f);
    pass_ms(GROUP_CLAIM_EXCUSED_MS - 1);
    EXPECT_JOBS(join_with(0, TOKEN), "1 2");
    cr_assert_eq(members[0].held[0].attempt, 1);
}

static void reconnect(struct member *m, unsigned times, bool excused)
{
    for (; times > 0; times--) {
        close_member(m, m->count, excused);
        (void)join_with(0, TOKEN);
    }
}

Test(claims, each_job_survives_a_limited_number_of_losses)
{
    struct member *a = join_with(0, TOKEN);
    publish(1);
    reconnect(a, GROUP_CLAIMS_MAX, false);
    publish(1);
    ack(a, 0);
    reconnect(a, GROUP_CLAIMS_MAX, false);
    reconnect(a, 2, true);
    EXPECT_JOBS(a, "2");
    cr_assert_eq(a->held[0].attempt, 1);
    reconnect(a, 1, false);
    EXPECT_JOBS(a, "2");
    cr_assert_eq(a->held[0].attempt, 2);
}

Test(claims, a_normal_disconnect_returns_the_jobs_at_once)
{
    struct member *a = join_with(0, TOKEN);
    publish(1);
    struct member *b = join(1, 1, false);
    (void)CLOSE(f, .node = a->node, .conn = a->conn, .session = a->session,
                .discard_will = true);
    collect();
    EXPECT_JOBS(b, "1");
}

Test(claims, a_late_acknowledgement_ends_the_wait)
{
    struct member *a = join_with(0, TOKEN);
    publish(1);
    const struct effect job = a->held[0];
    crash(a);
    put_answer(&job, COMMAND_ACK_DONE);
    commit(a);
    cr_assert_eq(the_group()->member_count + the_group()->entry_count, 0);
}

/* ---- which consumer had the job */

static bool note_record(void *ctx, const struct lane_item *item)
{
    struct history_record record;
    uint64_t ts = 0;
    cr_assert(history_read(&item->record, &ts, &record));
    buf_printf(ctx, "%s=%.*s ", history_outcome_name(record.outcome),
               (int)record.consumer.len, (const char *)record.consumer.p);
    return true;
}

static const struct lane *letter_lane(void)
{
    return lanes_find(machine_lanes(f->m[1]), bytes_str(GROUP));
}

static bool note_letter(void *ctx, const struct lane_item *item)
{
    struct letter letter;
    cr_assert(letter_decode(&letter, (uint32_t)letter_lane()->row.key, item));
    buf_printf(ctx, "letter=%.*s", (int)letter.consumer.len,
               (const char *)letter.consumer.p);
    return true;
}

static void walk_lane(const struct lane *lane,
                      bool (*note)(void *ctx, const struct lane_item *item),
                      struct buf *out)
{
    cr_assert_not_null(lane);
    struct lane_read *read = lane_read_begin(machine_lanes(f->m[1]));
    const struct lane_range all = {.lane = (uint32_t)lane->row.key,
                                   .from = lane->front,
                                   .span = lane_span(lane),
                                   .max_bytes = LANE_READ_BYTES};
    uint32_t covered = 0;
    lane_read_add(read, &all);
    fixture_fetch(f, 1, read);
    cr_assert_eq(lane_read_walk(read, &read->ranges[0], note, out, &covered),
                 0);
    cr_assert_eq(covered, all.span);
    lane_read_end(read);
}

/* Checks the outcome and consumer of each history record and dead letter. */
static void expect_consumers(const char *expected)
{
    struct buf found = {0};
    walk_lane(history_lane(f->m[1]), note_record, &found);
    walk_lane(letter_lane(), note_letter, &found);
    cr_assert(bytes_equal_str(buf_bytes(&found), expected), "%.*s",
              (int)found.len, (const char *)found.data);
    buf_close(&found);
}

#define NAMED "returned=c0 dead_letter=c0 letter=c0"

static struct member *start_last_attempt(uint32_t level)
{
    f->at.level = level;
    set_policy("history=true max_deliveries=1");
    struct member *a = join_with(0, TOKEN);
    publish(1);
    return a;
}

Test(claims, the_records_name_a_worker_that_has_not_returned)
{
    crash(start_last_attempt(ABSENT_CLIENT_ID_LEVEL));
    pass_ms(GROUP_CLAIM_MS);
    expect_consumers(NAMED);
}

Test(claims, the_records_name_a_worker_whose_node_has_failed)
{
    (void)start_last_attempt(ABSENT_CLIENT_ID_LEVEL);
    fixture_down(f, 1, 1);
    (void)fixture_work(f);
    pass_ms(GROUP_CLAIM_EXCUSED_MS);
    expect_consumers(NAMED);
}

/* The new connection, c1, replaces that of c0, which is still open. */
Test(claims, the_records_name_the_connection_that_lost_the_job_too_often)
{
    reconnect(start_last_attempt(ABSENT_CLIENT_ID_LEVEL), GROUP_CLAIMS_MAX,
              false);
    (void)join_with(1, TOKEN);
    expect_consumers(NAMED);
}
