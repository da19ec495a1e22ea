#include "broker/sinks/window.h"

#include "base/mem.h"

#include <criterion/criterion.h>

static struct sink_window w;
static uint64_t last_entry;

static void setup(void)
{
    w = (struct sink_window){
        .batch_size = 3, .retry_min_ms = 100, .retry_max_ms = 350};
}

static void teardown(void)
{
    sink_window_close(&w);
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

/* Expects a batch of these entries (digits) at `now_ms`, and finishes it with
 * these outcomes: 'd' delivered, 'x' rejected, 'r' retry. */
static void expect(uint64_t now_ms, const char *entries, const char *outcomes)
{
    enum sink_outcome results[8];
    char found[8] = "";
    const struct sink_item *items = NULL;
    size_t count = sink_window_begin(&w, now_ms, &items);
    for (size_t i = 0; i < count; i++) {
        found[i] = (char)('0' + items[i].entry);
    }
    cr_assert_str_eq(found, entries, "at %u: %s, not %s", (unsigned)now_ms,
                     found, entries);
    for (size_t i = 0; i < count; i++) {
        results[i] = outcomes[i] == 'd'   ? SINK_DELIVERED
                     : outcomes[i] == 'x' ? SINK_REJECTED
                                          : SINK_RETRY;
    }
    if (count > 0) {
        sink_window_finish(&w, &(struct sink_result){.outcomes = results},
                           now_ms);
    }
}

Test(window, a_rejection_does_not_hold_back_its_batch)
{
    add("aaaa");
    expect(0, "123", "dxd");
    expect(0, "4", "d");
    cr_assert_eq(w.released, 4);
    cr_assert_eq(sink_window_due(&w), UINT64_MAX);
}

Test(window, an_outage_backs_off_up_to_the_maximum_and_ends_at_once)
{
    add("a");
    expect(0, "1", "r");
    expect(99, "", "");
    expect(100, "1", "r");
    cr_assert_eq(sink_window_due(&w), 300);
    expect(300, "1", "r");
    cr_assert_eq(sink_window_due(&w), 650);
    add("bc");
    expect(600, "23", "rr");
    add("d");
    expect(601, "", "");
    expect(650, "123", "ddd");
    expect(650, "4", "d");
    add("e");
    expect(700, "5", "r");
    cr_assert_eq(sink_window_due(&w), 800);
}

Test(window, a_message_that_keeps_failing_delays_no_other)
{
    add("ab");
    expect(0, "12", "rd");
    expect(100, "1", "r");
    add("a");
    expect(101, "3", "d");
    cr_assert_eq(sink_window_due(&w), 300);
}

Test(window, unordered_retries_take_turns)
{
    add("aaaa");
    expect(0, "123", "rrr");
    expect(100, "123", "rrr");
    expect(100, "4", "r");
    expect(300, "123", "rrr");
    expect(650, "412", "drr");
}

Test(window, an_ordered_topic_waits_behind_its_retry_and_others_pass)
{
    w.ordered = true;
    add("abaab");
    expect(0, "123", "rdr");
    expect(0, "5", "d");
    add("a");
    expect(1, "", "");
    expect(100, "134", "drr");
    expect(200, "346", "ddd");
}

Test(window, retry_after_pauses_everything)
{
    enum sink_outcome outcomes[] = {SINK_RETRY};
    const struct sink_item *items = NULL;
    add("a");
    cr_assert_eq(sink_window_begin(&w, 0, &items), 1);
    sink_window_finish(
        &w, &(struct sink_result){.outcomes = outcomes, .retry_after_ms = 5000},
        0);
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
    expect(0, "123", "rrr");
    sink_window_prune(&w, 2, 7000);
    cr_assert_eq(w.released, 2);
    expect(100, "3", "d");
}
