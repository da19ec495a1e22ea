#include "broker/sinks/window.h"

#include "base/mem.h"

#include <criterion/criterion.h>

static struct sink_window w;
static struct sink_flight flight;
static uint64_t last_entry;

static void setup(void)
{
    sink_window_init(&w);
    w.options = (struct sink_window_options){.batch_size = 3,
                                             .concurrency = 1,
                                             .retry_min_ms = 100,
                                             .retry_max_ms = 350};
}

static void teardown(void)
{
    sink_window_close(&w);
    sink_flight_close(&flight);
}

TestSuite(window, .init = setup, .fini = teardown);

static void add_parts(const struct message_parts *parts)
{
    sink_window_add(&w, &(struct sink_item){.entry = ++last_entry,
                                            .message = message_create(parts)});
}

/* One message for each character, which is its topic. Entries count from 1. */
static void add(const char *topics)
{
    for (; *topics != '\0'; topics++) {
        add_parts(&(struct message_parts){.topic = bytes_of(topics, 1)});
    }
}

/* Expects a batch of these entries (digits) at `now_ms`, and finishes it after
 * `spent_ms` with these outcomes: 'd' delivered, 'x' rejected, 'f' failed, 'r'
 * retry. */
static void expect_slow(uint64_t now_ms, const char *entries,
                        const char *outcomes, uint64_t spent_ms)
{
    static const char letters[] = "rdxf";
    enum sink_outcome results[8];
    char found[8] = "";
    size_t count = sink_window_begin(&w, &flight, now_ms);
    for (size_t i = 0; i < count; i++) {
        found[i] = (char)('0' + flight.items[i].entry);
    }
    cr_assert_str_eq(found, entries, "at %u: %s, not %s", (unsigned)now_ms,
                     found, entries);
    for (size_t i = 0; i < count; i++) {
        results[i] =
            (enum sink_outcome)(strchr(letters, outcomes[i]) - letters);
    }
    if (count > 0) {
        sink_window_finish(&w, &flight,
                           &(struct sink_result){.outcomes = results},
                           now_ms + spent_ms);
    }
}

static void expect(uint64_t now_ms, const char *entries, const char *outcomes)
{
    expect_slow(now_ms, entries, outcomes, 0);
}

Test(window, a_rejection_does_not_hold_back_its_batch)
{
    add("aaaa");
    expect(0, "123", "dxd");
    expect(0, "4", "d");
    cr_assert_eq(w.released, 4);
    cr_assert_eq(sink_window_due(&w), UINT64_MAX);
}

Test(window, a_back_off_doubles_up_to_the_maximum)
{
    add("a");
    expect(0, "1", "r");
    expect(99, "", "");
    expect(100, "1", "r");
    cr_assert_eq(sink_window_due(&w), 300);
    expect(300, "1", "r");
    cr_assert_eq(sink_window_due(&w), 650);
    expect(650, "1", "r");
    cr_assert_eq(sink_window_due(&w), 1000);
}

Test(window, an_outage_is_probed_with_single_messages_from_both_ends)
{
    w.options.retry_max_ms = 30000;
    add("abcdefghi");
    expect(0, "123", "rrr");
    expect(99, "", "");
    expect(100, "987", "rrr");
    cr_assert_eq(w.held, 0, "no message is blamed yet");
    expect(300, "1", "r");
    expect(400, "1", "r");
    expect(600, "1", "d");
    expect(700, "9", "d");
    expect(700, "87", "dd");
    expect(700, "654", "ddd");
}

Test(window, a_long_outage_is_noticed_to_end_within_a_second)
{
    enum sink_outcome outcomes[] = {SINK_RETRY, SINK_RETRY, SINK_RETRY};
    size_t batches = 0;
    w.options.retry_max_ms = 30000;
    for (uint64_t now_ms = 0; now_ms < 100000; now_ms += 10) {
        add("a");
        if (sink_window_begin(&w, &flight, now_ms) > 0) {
            sink_window_finish(&w, &flight,
                               &(struct sink_result){.outcomes = outcomes},
                               now_ms);
            batches++;
        }
        cr_assert_leq(sink_window_due(&w) == UINT64_MAX ? 0
                                                        : sink_window_due(&w),
                      now_ms + SINK_PROBE_MS);
    }
    cr_assert_leq(batches, 210, "about two a second");
}

Test(window, a_message_that_keeps_failing_delays_no_other)
{
    add("ab");
    expect(0, "12", "fd");
    expect(100, "1", "f");
    add("a");
    expect(101, "3", "d");
    cr_assert_eq(sink_window_due(&w), 300);
}

Test(window, the_newest_messages_pass_a_run_of_failing_ones)
{
    add("aaaaaaaa");
    expect(0, "123", "frr");
    expect_slow(0, "234", "frr", SINK_SLOW_MS);
    expect(500, "1", "f");
    expect(500, "876", "ddd");
    expect(500, "543", "ddd");
}

Test(window, a_new_failure_does_not_wait_behind_the_old_ones)
{
    add("abc");
    expect(0, "123", "fff");
    expect(100, "123", "fff");
    add("d");
    expect(200, "4", "f");
    expect(300, "142", "fdf");
}

Test(window, retries_that_time_out_leave_most_of_the_time_to_others)
{
    w.options.retry_max_ms = 60000;
    add("ab");
    expect(0, "12", "ff");
    expect_slow(100, "12", "fr", 1000);
    cr_assert_eq(sink_window_due(&w), 1100 + SINK_SHARE_FACTOR * 1000);
    add("c");
    expect(1101, "3", "d");
}

Test(window, a_topic_that_keeps_failing_gives_way_until_it_succeeds)
{
    add("aab");
    expect_slow(0, "123", "ffd", SINK_SLOW_MS);
    add("baba");
    expect(500, "46", "dd");
    expect(500, "57", "fd");
    add("ab");
    expect(501, "89", "dd");
}

Test(window, a_topic_that_keeps_failing_makes_room_for_a_backlog)
{
    add("aaaaaa");
    expect_slow(0, "123", "ffr", SINK_SLOW_MS);
    w.has_backlog = true;
    expect(500, "", "");
    cr_assert_eq(w.held, 6);
}

Test(window, an_ordered_topic_waits_behind_its_retry_and_others_pass)
{
    w.options.ordered = true;
    add("abaab");
    expect(0, "123", "fdr");
    expect(0, "5", "d");
    add("a");
    expect(1, "", "");
    cr_assert_eq(w.held, 4);
    expect(100, "1", "d");
    expect(100, "346", "drr");
    expect(100, "4", "d");
    expect(100, "6", "d");
}

Test(window, max_attempts_counts_only_while_others_succeed)
{
    w.options.max_attempts = 3;
    add("ab");
    expect(0, "12", "ff");
    for (uint64_t now_ms = 1000; now_ms < 9000; now_ms += 1000) {
        expect(now_ms, "12", "ff");
    }
    expect(9000, "12", "fd");
    expect(10000, "1", "f");
    expect(11000, "1", "r");
    cr_assert_not(flight.exhausted[0], "the destination is unavailable");
    expect(12000, "1", "f");
    cr_assert(flight.exhausted[0]);
    cr_assert_eq(sink_window_due(&w), UINT64_MAX);
}

/* Messages 1 and 2 share a request, which times out because of message 2. */
Test(window, max_attempts_spares_a_message_that_failed_with_another)
{
    w.options.max_attempts = 2;
    add("abcd");
    expect(0, "123", "rrd");
    expect(0, "2", "f");
    expect(0, "4", "f");
    expect(100, "124", "rrd");
    cr_assert_not(flight.exhausted[0], "message 2 may be the cause");
    expect(100, "2", "f");
    cr_assert(flight.exhausted[0]);
    expect(300, "1", "d");
    cr_assert_eq(sink_window_due(&w), UINT64_MAX);
}

Test(window, max_attempts_counts_the_only_message_that_is_left)
{
    w.options.max_attempts = 2;
    add("abcd");
    expect(0, "123", "rdf");
    expect(0, "4", "d");
    expect(100, "13", "rd");
    cr_assert(flight.exhausted[0]);
}

/* Topic "g" is accepted. Any other gets HTTP 429, which ends the batch, and
 * those messages keep arriving faster than the window can probe them. */
static void expect_progress_despite_overload(bool ordered)
{
    enum { GOOD = 10, RUN = 20, BACKLOG = GOOD * (RUN + 1) };
    const uint64_t limit_ms = UINT64_C(3) * SINK_PROBE_MS * GOOD * RUN;
    enum sink_outcome outcomes[500];
    size_t delivered = 0;
    uint64_t now_ms = 0;
    w.options = (struct sink_window_options){.ordered = ordered,
                                             .batch_size = 500,
                                             .concurrency = 1,
                                             .retry_min_ms = 100,
                                             .retry_max_ms = 30000};
    for (; delivered < GOOD; now_ms += 100) {
        cr_assert_leq(now_ms, limit_ms);
        do {
            uint64_t device = last_entry;
            add_parts(&(struct message_parts){
                .topic = bytes_of(&device, sizeof device)});
            if (now_ms == 0 && last_entry % (RUN + 1) == RUN) {
                add("g");
            }
        } while (last_entry < BACKLOG);
        size_t count = sink_window_begin(&w, &flight, now_ms);
        bool stops = false;
        for (size_t i = 0; i < count; i++) {
            stops |= flight.items[i].entry % (RUN + 1) != 0 ||
                     flight.items[i].entry > BACKLOG;
            outcomes[i] = stops ? SINK_RETRY : SINK_DELIVERED;
            delivered += !stops;
        }
        if (count > 0) {
            sink_window_finish(&w, &flight,
                               &(struct sink_result){.outcomes = outcomes},
                               now_ms);
        }
    }
}

Test(window, a_stream_of_overload_errors_starves_no_message)
{
    expect_progress_despite_overload(false);
}

Test(window, a_stream_of_overload_errors_starves_no_ordered_topic)
{
    expect_progress_despite_overload(true);
}

Test(window, retries_beyond_the_limit_go_to_disk_and_come_back)
{
    w.hold_limit =
        (struct sink_hold_limit){.may_move = true, .count = 1, .bytes = 1000};
    add("ab");
    expect(0, "12", "ff");
    cr_assert_eq(w.spill_count, 1);
    const struct sink_retry retry = w.spills[0].retry;
    cr_assert(retry.entry == 2 && retry.delay_ms == 100 && retry.attempt == 2);
    expect(100, "1", "d");
    const struct message_parts parts = {.topic = bytes_str("b")};
    sink_window_add(&w, &(struct sink_item){.entry = 3,
                                            .message = message_create(&parts),
                                            .attempt = retry.attempt});
    expect(200, "3", "f");
    cr_assert_eq(w.spill_count, 2, "its lane waits for it to leave");
    cr_assert_eq(w.spills[1].retry.attempt, 3);
}

Test(window, deleting_a_blocker_frees_its_topic)
{
    w.options.ordered = true;
    add("aaa");
    expect(0, "123", "frr");
    expect(0, "", "");
    sink_window_retain(&w, (const uint64_t[]){3}, 1);
    cr_assert_eq(w.held, 0);
    expect(0, "3", "d");
}

Test(window, retry_after_pauses_everything)
{
    enum sink_outcome outcomes[] = {SINK_RETRY};
    add("a");
    cr_assert_eq(sink_window_begin(&w, &flight, 0), 1);
    sink_window_finish(
        &w, &flight,
        &(struct sink_result){.outcomes = outcomes, .retry_after_ms = 5000}, 0);
    add("b");
    cr_assert_eq(sink_window_due(&w), 5000);
}

Test(window, a_batch_is_bounded_in_bytes_but_never_empty)
{
    uint8_t *payload = mem_zalloc(1, SINK_BATCH_BYTES);
    add_parts(&(struct message_parts){.topic = bytes_str("a"),
                                      .payload = {payload, SINK_BATCH_BYTES}});
    add("a");
    expect(0, "1", "d");
    expect(0, "2", "d");
    mem_free(payload);
}

Test(window, purged_and_expired_messages_are_not_retried)
{
    add("a");
    add_parts(
        &(struct message_parts){.topic = bytes_str("a"), .expires_ms = 7000});
    add("a");
    expect(0, "123", "fff");
    sink_window_prune(&w, 2, 7000);
    cr_assert_eq(w.released, 2);
    expect(100, "3", "d");
}

#define MS_NS UINT64_C(1000000)

Test(window, a_rate_spaces_messages_and_counts_retries)
{
    sink_window_limit(&w, 1000 * MS_NS, 0, 5000);
    add("abc");
    expect(5000, "1", "r");
    cr_assert_eq(sink_window_due(&w), 6000 - SINK_RATE_BURST_MS);
    expect(5899, "", "");
    expect(5900, "1", "d");
    expect(6899, "", "");
    expect(6900, "3", "d");
    expect(60000, "2", "d");
    add("de");
    expect(60001, "", "");
}

Test(window, a_high_rate_is_reached_in_batches_and_not_exceeded)
{
    enum sink_outcome outcomes[500];
    for (size_t i = 0; i < 500; i++) {
        outcomes[i] = SINK_DELIVERED;
    }
    w.options.batch_size = 500;
    sink_window_limit(&w, MS_NS / 3, 0, 5000);
    for (int i = 0; i < 4000; i++) {
        add("a");
    }
    size_t batches = 0;
    for (uint64_t now_ms = 5000; now_ms <= 6000; now_ms++) {
        if (sink_window_begin(&w, &flight, now_ms) > 0) {
            sink_window_finish(&w, &flight,
                               &(struct sink_result){.outcomes = outcomes},
                               now_ms);
            batches++;
        }
    }
    cr_assert_eq(w.released, 3 * (1000 + SINK_RATE_BURST_MS) + 1);
    cr_assert_eq(batches, 1000 / SINK_RATE_STEP_MS + 1);
}

Test(window, a_higher_rate_does_not_wait_for_the_old_interval)
{
    sink_window_limit(&w, 86400000 * MS_NS, 0, 5000);
    add("abcd");
    expect(5000, "1", "d");
    sink_window_limit(&w, 500 * MS_NS, 0, 6000);
    expect(6500, "2", "d");
    sink_window_limit(&w, 0, 0, 6501);
    expect(6501, "34", "dd");
}

Test(window, max_inflight_limits_a_batch)
{
    sink_window_limit(&w, 0, 2, 0);
    add("abc");
    expect(0, "12", "dd");
    expect(0, "3", "d");
}
