/* queue_disk_max in real pages, and the share of dead letters in it. */
#include "broker/mqtt/levels.h"
#include "broker/state/routing/letter_threshold.h"
#include "tests/broker/state/queue_world.h"

#define SESSIONS 20u
/* A policy whose dead letters are trimmed, and the percentage for that. */
#define TRIMMED (is_current_run() ? "linger_s=60" : "declared=true")
#define MARK    letters_trim_percent(f->m[1])

TestSuite(disk_bound, .init = world_open, .fini = world_close);

static unsigned disk_percent(void)
{
    struct backlog_status status = fixture_backlog(f);
    return (unsigned)(status.disk_bytes * 100 / status.disk_max);
}

static void set_number(const char *name, uint64_t value)
{
    char *text = mem_printf("%llu", (unsigned long long)value);
    (void)fixture_setting(f, name, text);
    mem_free(text);
}

/* An offline session whose filter is its client id. */
static void abandon(const char *client)
{
    uint64_t session = OPEN(f, .node = 1, .conn = ++last_conn, .client = client,
                            .expiry_s = NEVER);
    (void)SUBSCRIBE(f, .node = 1, .conn = last_conn, .session = session,
                    .filter = client, .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = last_conn, .session = session);
}

static uint8_t publish_sized(const char *topic, int size)
{
    char *payload = mem_printf("%-*u", size, 0u);
    struct machine_result result =
        PUBLISH(f, .topic = topic, .payload = payload, .qos = 1);
    mem_free(payload);
    return result.reason;
}

/* Moves the session's messages from memory to disk. */
static void shelve(const char *client)
{
    struct machine_session s;
    cr_assert(machine_session_get(f->m[0], bytes_str(client), &s));
    struct buf queues = {0};
    buf_add_uvarint(&queues, s.id);
    const struct command c = {.type = COMMAND_SHELVE,
                              .shelve.queues = buf_bytes(&queues)};
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
    buf_close(&queues);
}

/* Writes a checkpoint, and proposes the scale as the leader does. */
static uint64_t measure(void)
{
    fixture_store(f, 1);
    struct tables_view *view = NULL;
    cr_assert_eq(tables_view_open(f->tables[1], &view), 0);
    struct lanes_footprint footprint = lanes_measure(view);
    tables_view_close(view);
    set_number("queue_disk_scale", backlog_scale_of(f->m[1], footprint));
    return footprint.page_bytes;
}

static void expect_share_in_pages(int size, uint64_t bound)
{
    char names[SESSIONS][8];
    f->at.level = 3;
    set_number("queue_head_max", 1);
    set_number("queue_disk_max", bound);
    for (unsigned i = 0; i < SESSIONS; i++) {
        (void)snprintf(names[i], sizeof names[i], "s%u", i);
        abandon(names[i]);
    }
    unsigned sent = 0;
    while (publish_sized(names[sent % SESSIONS], size) == REASON_SUCCESS) {
        if (++sent % (5 * SESSIONS) == 0) {
            (void)lanes_step(machine_lanes(f->m[1]));
            (void)measure();
        }
    }
    uint64_t percent = measure() * 100 / bound;
    cr_assert(percent >= 75 && percent <= 90, "%u %%", (unsigned)percent);
}

Test(disk_bound, small_messages_stop_at_their_share_of_pages)
{
    expect_share_in_pages(100, 1000000);
}

Test(disk_bound, bulky_messages_stop_at_their_share_of_pages)
{
    expect_share_in_pages(1340, 4000000);
}

Test(disk_bound, the_scale_needs_level_3_and_has_a_range, RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(DISK_REPORTS_LEVEL);
    set_number("queue_disk_scale", 250);
    cr_assert_eq(backlog_page_bytes(f->m[0], 1000), 1000);
    f->at.level = 3;
    set_number("queue_disk_scale", 250);
    cr_assert_eq(backlog_page_bytes(f->m[0], 1000), 2500);
    set_number("queue_disk_scale", 1);
    cr_assert_eq(backlog_page_bytes(f->m[0], 1000), 1000);
    set_number("queue_disk_scale", UINT32_MAX);
    cr_assert_eq(backlog_page_bytes(f->m[0], 1000), 4000);
}

static enum answer reject(unsigned job)
{
    return ANSWER_REJECT;
}

static void reject_jobs(unsigned from, unsigned to)
{
    for (unsigned job = from; job <= to; job++) {
        publish_jobs(job, job, 1);
        settle();
        f->at.stamp_ms += 10;
    }
    pass_seconds(1);
}

static void start_rejecting(const char *policy)
{
    set_number("queue_disk_max", 100000);
    set_policy(policy);
    consumers[0].answer = reject;
    join(0, 1, false);
}

Test(disk_bound, the_oldest_dead_letters_go_at_their_share)
{
    start_rejecting(TRIMMED);
    reject_jobs(1, 2000);
    cr_assert(disk_percent() >= MARK - 5 && disk_percent() <= MARK);
    cr_assert_lt(read_letters(GROUP), 1000);
    cr_assert(jobs[1].letters == 0 && jobs[2000].letters == 1);
}

Test(disk_bound, dead_letters_give_way_to_backlogs_down_to_their_floor)
{
    ONLY_BELOW(DISK_SHARES_LEVEL);
    start_rejecting(TRIMMED);
    reject_jobs(1, 1000);
    unsigned before = read_letters(GROUP);
    set_number("queue_head_max", 1);
    abandon("offline");
    for (unsigned n = 0; n < 65; n++) {
        cr_assert_eq(publish_sized("offline", 900), REASON_SUCCESS);
        pass_seconds(1);
    }
    unsigned after = read_letters(GROUP);
    cr_assert(after > before / 12 && after < before / 4, "%u of %u", after,
              before);
}

Test(disk_bound, dead_letters_give_way_to_a_burst)
{
    start_rejecting(TRIMMED);
    reject_jobs(1, 1000);
    set_number("queue_head_max", 1);
    (void)fixture_setting(f, "shared_group/other/burst", "declared=true");
    /* Half of the bound within 100 ms. */
    for (unsigned n = 0; n < 50; n++) {
        cr_assert_eq(publish_sized("burst", 900), REASON_SUCCESS, "at %u", n);
        f->at.stamp_ms += 2;
        settle();
    }
    cr_assert_lt(disk_percent(), MARK + 10);
}

/* In each of `count` groups, a message to "old" becomes a dead letter. */
static void declare_lists(unsigned count, uint64_t bound)
{
    f->at.level = 3;
    set_number("queue_disk_max", bound);
    set_number("queue_head_max", 1);
    for (unsigned i = 0; i < count; i++) {
        char *name = mem_printf("shared_group/g%u/old", i);
        (void)fixture_setting(
            f, name, "declared=true max_age_s=1 on_max_age=dead_letter");
        mem_free(name);
    }
}

static void fill_lists(int size, unsigned percent)
{
    while (disk_percent() < percent) {
        cr_assert_eq(publish_sized("old", size), REASON_SUCCESS);
        pass_seconds(2);
    }
}

/* Fills the lists to just below their share, and then exceeds it by 5 % of the
 * bound with a session's backlog. */
static void expect_trimming_within(unsigned rounds, int size)
{
    fill_lists(size, MARK - 4);
    (void)lanes_step(machine_lanes(f->m[1]));
    fixture_store(f, 1);
    (void)lanes_step(machine_lanes(f->m[1]));
    abandon("offline");
    while (disk_percent() < MARK + 5) {
        cr_assert_eq(publish_sized("offline", size), REASON_SUCCESS);
    }
    for (unsigned i = 0; i < rounds; i++) {
        cr_assert(fixture_refill_once(f));
    }
    cr_assert_leq(disk_percent(), MARK, "%u %%", disk_percent());
}

Test(disk_bound, one_round_trims_many_lists_of_large_letters)
{
    ONLY_BELOW(DISK_SHARES_LEVEL);
    declare_lists(20, 16000000);
    expect_trimming_within(1, 16000);
}

Test(disk_bound, one_round_trims_many_long_lists)
{
    ONLY_BELOW(DISK_SHARES_LEVEL);
    declare_lists(20, 1500000);
    expect_trimming_within(1, 10);
}

Test(disk_bound, two_rounds_trim_letters_far_below_the_mean_size)
{
    ONLY_BELOW(DISK_SHARES_LEVEL);
    declare_lists(1, 1500000);
    fill_lists(10, 8);
    expect_trimming_within(2, 16000);
}

Test(disk_bound, a_bound_that_falls_deletes_no_dead_letter)
{
    start_rejecting(TRIMMED);
    reject_jobs(1, 200);
    set_number("queue_disk_max", 1000);
    pass_seconds(5);
    cr_assert_eq(read_letters(GROUP), 200);
    reject_jobs(201, 300);
    unsigned count = read_letters(GROUP);
    cr_assert(count > 185 && count <= 200, "new ones displace old: %u", count);
}

Test(disk_bound, the_measurements_after_a_fall_delete_no_dead_letter)
{
    f->at.level = MACHINE_LEVEL_MAX;
    start_rejecting("linger_s=60");
    reject_jobs(1, 200);
    set_number("queue_disk_max", 1000);
    pass_seconds(1);
    set_number("queue_disk_max", 2000);
    static const unsigned scales[] = {100, 150, 145, 200};
    for (size_t i = 0; i < sizeof scales / sizeof *scales; i++) {
        set_number("queue_disk_scale", scales[i]);
        pass_seconds(5);
        cr_assert_eq(read_letters(GROUP), 200, "at %u %%", scales[i]);
    }
}

Test(disk_bound, a_bound_that_falls_keeps_the_dead_letters_at_their_floor)
{
    ONLY_BELOW(DISK_SHARES_LEVEL);
    start_rejecting(TRIMMED);
    reject_jobs(1, 1000);
    set_number("queue_head_max", 1);
    abandon("offline");
    while (disk_percent() < MARK + 5) {
        cr_assert_eq(publish_sized("offline", 900), REASON_SUCCESS);
        pass_seconds(1);
    }
    unsigned count = read_letters(GROUP);
    set_number("queue_disk_max", 50000);
    pass_seconds(5);
    cr_assert_eq(read_letters(GROUP), count);
}

Test(disk_bound, a_bound_that_falls_forgets_the_caps_of_earlier_trimming)
{
    start_rejecting(TRIMMED);
    set_number("queue_disk_max", 10000);
    reject_jobs(1, 200);
    set_number("queue_disk_max", 100000);
    reject_jobs(201, 600);
    unsigned count = read_letters(GROUP);
    set_number("queue_disk_max", 20000);
    pass_seconds(1);
    reject_jobs(601, 601);
    cr_assert_geq(read_letters(GROUP), count - 2);
}

Test(disk_bound, both_bounds_can_fall_together)
{
    f->at.level = MACHINE_LEVEL_MAX;
    set_number("queue_memory_max", 30000);
    start_rejecting("linger_s=60");
    reject_jobs(1, 500);
    abandon("offline");
    for (unsigned n = 0; n < 10; n++) {
        cr_assert_eq(publish_sized("offline", 900), REASON_SUCCESS);
    }
    pass_seconds(1);
    set_number("queue_disk_max", 60000);
    set_number("queue_memory_max", 1000);
    pass_seconds(1);
    shelve("offline");
    cr_assert_gt(disk_percent(), MARK + 10);
    pass_seconds(5);
    cr_assert_eq(read_letters(GROUP), 500);
}

Test(disk_bound, pages_that_grow_later_displace_dead_letters)
{
    f->at.level = MACHINE_LEVEL_MAX;
    start_rejecting("linger_s=60");
    reject_jobs(1, 100);
    set_number("queue_disk_max", 90000);
    reject_jobs(101, 1000);
    pass_seconds(300);
    set_number("queue_disk_scale", 135);
    pass_seconds(5);
    cr_assert_leq(disk_percent(), MARK);
}

/* The dead letters take a little less than their share. */
static unsigned approach_the_share(void)
{
    start_rejecting(TRIMMED);
    unsigned count = 0;
    while (disk_percent() < MARK - 1) {
        count++;
        reject_jobs(count, count);
    }
    return count;
}

/* Rejects further jobs, as a leader that refuses publishers would see it. */
static void reject_in_shortage(unsigned from, unsigned to)
{
    for (unsigned job = from; job <= to; job++) {
        publish_jobs(job, job, 1);
        do {
            letter_threshold_spare(f->m[1], UINT64_MAX);
        } while (fixture_refill_once(f) || react_once());
        f->at.stamp_ms += 1000;
    }
    pass_seconds(5);
}

Test(disk_bound, a_shortage_spares_dead_letters_but_not_at_a_sessions_cost)
{
    unsigned count = approach_the_share();
    unsigned more = count / 15;
    reject_in_shortage(count + 1, count + more);
    cr_assert_eq(read_letters(GROUP), count + more);
    cr_assert_gt(disk_percent(), MARK + 1);
    reject_in_shortage(count + more + 1, 2 * count);
    cr_assert_lt(disk_percent(), MARK + 7);
}

/* Returns how many dead letters are deleted when so many messages of 1 % of the
 * bound each move from memory to disk. */
static unsigned cost_of_shelving(unsigned messages)
{
    set_number("queue_memory_max", UINT64_C(1) << 20);
    unsigned count = approach_the_share();
    abandon("offline");
    for (unsigned n = 0; n < messages; n++) {
        cr_assert_eq(publish_sized("offline", 900), REASON_SUCCESS);
    }
    cr_assert_lt(disk_percent(), MARK);
    shelve("offline");
    cr_assert_gt(disk_percent(), MARK);
    pass_seconds(5);
    return count - read_letters(GROUP);
}

Test(disk_bound, messages_that_move_to_disk_displace_no_dead_letter)
{
    cr_assert_eq(cost_of_shelving(4), 0);
}

Test(disk_bound, dead_letters_give_way_to_them_before_sessions_miss_messages)
{
    cr_assert_gt(cost_of_shelving(20), 0);
    cr_assert_lt(disk_percent(), MARK + 7);
}

Test(disk_bound, a_group_with_few_dead_letters_keeps_them)
{
    start_rejecting(TRIMMED);
    for (unsigned job = 1; job <= 10; job++) {
        (void)publish_job(job, "nowhere", 1, 5);
    }
    pass_seconds(1);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 10);
    reject_jobs(11, 2000);
    cr_assert_leq(disk_percent(), MARK);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 10);
}

Test(disk_bound, a_dead_letter_topic_is_no_way_past_the_bound)
{
    f->at.level = 3;
    set_number("queue_head_max", 1);
    (void)fixture_setting(f, "shared_group/graveyard/dead", "declared=true");
    start_rejecting("declared=true dead_letter=dead");
    unsigned job = 1;
    while (publish_job(job++, "t/a", 1, 0).reason == REASON_SUCCESS) {
        settle();
        cr_assert_leq(disk_percent(), 101);
    }
    cr_assert_geq(disk_percent(), is_current_run() ? 80 : 100, "its share");
}
