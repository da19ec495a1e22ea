/* The window with several batches in flight, against a simulated service.
 * AVOCET_TEST_SEED selects other seeds. */
#include "base/rand.h"
#include "broker/sinks/window.h"
#include "tests/broker/sinks/seed_check.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define SLOTS        8U
#define BATCH_MAX    5U
#define MESSAGES_MAX 8000U
#define TOPICS       64U
#define SEEDS        200U

struct response {
    enum sink_outcome outcome;
    uint32_t spent_ms, throttle_ms;
};

struct request {
    struct sink_flight flight;
    struct response response;
    uint64_t end_ms; /* 0: the slot is free */
};

static struct world {
    struct sink_window window;
    struct request requests[SLOTS];
    struct response (*respond)(const struct sink_item *first);
    struct rand random;
    uint64_t seed, now_ms, busy_ms;
    size_t count, delivered, request_count;
    unsigned topics[MESSAGES_MAX];
    bool done[MESSAGES_MAX];
    size_t attempts[MESSAGES_MAX];
    uint64_t last_delivered[MESSAGES_MAX]; /* entry */
    uint64_t pause_end_ms[MESSAGES_MAX];
} world;

static void setup(void)
{
    memset(&world, 0, sizeof world);
    sink_window_init(&world.window);
    world.window.options = (struct sink_window_options){.batch_size = 1,
                                                        .concurrency = SLOTS,
                                                        .retry_min_ms = 100,
                                                        .retry_max_ms = 30000};
}

static void add_named(unsigned topic, struct bytes name, uint64_t expires_ms)
{
    const struct message_parts parts = {.topic = name,
                                        .expires_ms = expires_ms};
    world.topics[world.count] = topic;
    sink_window_add(&world.window,
                    &(struct sink_item){.entry = world.count + 1,
                                        .id = world.count,
                                        .message = message_create(&parts)});
    world.count++;
}

static void add(unsigned topic, uint64_t expires_ms)
{
    add_named(topic, bytes_of(&topic, sizeof topic), expires_ms);
}

static void finish(struct request *r)
{
    enum sink_outcome outcomes[BATCH_MAX];
    uint32_t throttle_ms[BATCH_MAX] = {r->response.throttle_ms};
    bool succeeds = r->response.outcome == SINK_DELIVERED;
    for (size_t i = 0; i < r->flight.count; i++) {
        const struct sink_item *item = &r->flight.items[i];
        unsigned topic = world.topics[item->id];
        outcomes[i] = succeeds || i == 0 ? r->response.outcome : SINK_RETRY;
        if (throttle_ms[i] != 0) {
            world.pause_end_ms[topic] = world.now_ms + throttle_ms[i];
        }
        if (succeeds) {
            CHECK(!world.done[item->id]);
            CHECK(!world.window.options.ordered ||
                  world.last_delivered[topic] < item->entry);
            world.last_delivered[topic] = item->entry;
            world.done[item->id] = true;
            world.delivered += item->message->expires_ms == 0;
        }
    }
    sink_window_finish(
        &world.window, &r->flight,
        &(struct sink_result){.outcomes = outcomes, .throttle_ms = throttle_ms},
        world.now_ms);
    r->end_ms = 0;
}

static void teardown(void)
{
    for (struct request *r = world.requests; r < world.requests + SLOTS; r++) {
        if (r->end_ms != 0) {
            finish(r);
        }
        sink_flight_close(&r->flight);
    }
    sink_window_close(&world.window);
    CHECK(world.window.released == world.count && world.window.held == 0);
}

TestSuite(pool, .init = setup, .fini = teardown);

static void begin(struct request *r)
{
    if (sink_window_begin(&world.window, &r->flight, world.now_ms) == 0) {
        return;
    }
    for (size_t i = 0; i < r->flight.count; i++) {
        unsigned topic = world.topics[r->flight.items[i].id];
        CHECK(world.now_ms >= world.pause_end_ms[topic]);
        world.attempts[topic]++;
    }
    r->response = world.respond(r->flight.items);
    r->end_ms = world.now_ms + r->response.spent_ms;
    world.request_count++;
}

static uint64_t earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static void run_for(uint64_t duration_ms)
{
    const uint64_t end_ms = world.now_ms + duration_ms;
    for (unsigned rounds = 0; world.now_ms < end_ms; rounds++) {
        uint64_t next_ms = end_ms;
        CHECK(rounds < 1000000);
        sink_window_prune(&world.window, 0, world.now_ms);
        for (struct request *r = world.requests; r < world.requests + SLOTS;
             r++) {
            if (r->end_ms != 0 && r->end_ms <= world.now_ms) {
                finish(r);
            }
            if (r->end_ms == 0) {
                begin(r);
            }
            next_ms = r->end_ms != 0 ? earlier(next_ms, r->end_ms) : next_ms;
        }
        next_ms = earlier(next_ms, sink_window_due(&world.window));
        if (next_ms > world.now_ms) {
            world.busy_ms += world.window.flights * (next_ms - world.now_ms);
            world.now_ms = next_ms;
        }
    }
}

static void add_backlog(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        add(i % TOPICS, 0);
    }
}

static struct response sometimes_slow(const struct sink_item *item)
{
    return (struct response){SINK_DELIVERED, item->id % 100 == 99 ? 5000 : 10,
                             0};
}

Test(pool, slow_requests_leave_no_slot_idle)
{
    for (int ordered = 0; ordered < 2; ordered++) {
        teardown();
        setup();
        world.window.options.ordered = ordered;
        world.respond = sometimes_slow;
        add_backlog(MESSAGES_MAX);
        run_for(30000);
        cr_assert_eq(world.busy_ms, UINT64_C(30000) * SLOTS);
    }
}

static struct response throttle_topic_0(const struct sink_item *item)
{
    return world.topics[item->id] == 0 && world.now_ms < 60000
               ? (struct response){SINK_RETRY, 10, 60000}
               : (struct response){SINK_DELIVERED, 10, 0};
}

Test(pool, a_throttled_topic_waits_alone)
{
    world.respond = throttle_topic_0;
    add_backlog((size_t)TOPICS * 10);
    run_for(1000);
    cr_assert_eq(world.delivered, world.count - 10);
    cr_assert_eq(world.attempts[0], 1);
    run_for(59100);
    cr_assert_eq(world.delivered, world.count);
}

static struct response throttle_all(const struct sink_item *item)
{
    return (struct response){SINK_RETRY, 10, SINK_THROTTLE_UNTIMED};
}

static struct response unavailable(const struct sink_item *item)
{
    return (struct response){SINK_RETRY, 10, 0};
}

Test(pool, an_outage_gets_few_requests)
{
    for (int throttles = 0; throttles < 2; throttles++) {
        teardown();
        setup();
        world.respond = throttles ? throttle_all : unavailable;
        add_backlog(1000);
        run_for(20000);
        cr_assert_leq(world.request_count, 80);
    }
}

static struct response throttle_account(const struct sink_item *item)
{
    return world.now_ms < 60000 ? (struct response){SINK_RETRY, 10, 60000}
                                : (struct response){SINK_DELIVERED, 10, 0};
}

Test(pool, a_service_that_throttles_every_topic_is_probed_slowly)
{
    world.respond = throttle_account;
    for (unsigned topic = 0; topic < 1000; topic++) {
        add(topic, 0);
    }
    run_for(60000);
    cr_assert_leq(world.request_count, 30 + 60);
    size_t refused = world.request_count;
    run_for(3000);
    cr_assert_geq(world.delivered, world.count - refused);
    run_for(60000);
    cr_assert_eq(world.delivered, world.count);
}

static struct response accept_only_topic_0(const struct sink_item *item)
{
    return world.topics[item->id] != 0
               ? (struct response){SINK_RETRY, 10, 3600000}
               : (struct response){SINK_DELIVERED, 10, 0};
}

static void add_new_topics(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        add((unsigned)world.count + 1, 0);
    }
}

Test(pool, a_topic_passes_any_number_of_throttled_ones)
{
    static const unsigned counts[] = {15, 16, 17, 100, 3000};
    for (size_t i = 0; i < 2 * sizeof counts / sizeof *counts; i++) {
        teardown();
        setup();
        world.window.options.ordered = i % 2;
        world.respond = accept_only_topic_0;
        add_new_topics(counts[i / 2]);
        run_for(5000);
        add(0, 0);
        run_for(2100);
        cr_assert_eq(world.delivered, 1, "case %zu", i);
        for (size_t round = 1; round <= 10; round++) {
            for (int n = 0; n < 3; n++) {
                add(0, 0);
                add_new_topics(100);
            }
            run_for(3000);
            cr_assert_eq(world.delivered, 1 + 3 * round, "case %zu", i);
        }
    }
}

Test(pool, a_new_topic_passes_throttled_branches)
{
    for (int ordered = 0; ordered < 2; ordered++) {
        teardown();
        setup();
        world.window.options.ordered = ordered;
        world.respond = accept_only_topic_0;
        for (unsigned order = 1; order < 1000; order++) {
            char name[32];
            (void)snprintf(name, sizeof name, "shop/%u/%u/paid", order % 3,
                           order);
            add_named(order, bytes_str(name), 0);
            if (order == 500) {
                add_named(0, bytes_str("shop/3/0/paid"), 0);
            }
        }
        run_for(5000);
        cr_assert_eq(world.delivered, 1, "ordered: %d", ordered);
    }
}

Test(pool, throttled_topics_make_room_for_a_backlog)
{
    world.respond = accept_only_topic_0;
    world.window.has_backlog = true;
    add_new_topics(1000);
    run_for(10000);
    cr_assert(world.request_count >= 100 && world.request_count <= 130);
}

static struct response hang_topic_0(const struct sink_item *item)
{
    return world.topics[item->id] == 0
               ? (struct response){SINK_FAILED, 10000, 0}
               : (struct response){SINK_DELIVERED, 10, 0};
}

Test(pool, a_topic_that_keeps_hanging_leaves_slots_to_the_others)
{
    world.respond = hang_topic_0;
    for (size_t i = 1; i < 1000; i++) {
        add(0, 0);
        run_for(80);
        add(1, 0);
        run_for(20);
        CHECK(world.now_ms < 21000 || world.delivered == i);
    }
}

#define RUN 200U /* messages that fail, followed by 50 that succeed */

static struct response fail_run(const struct sink_item *item)
{
    return (struct response){item->id < RUN ? SINK_FAILED : SINK_DELIVERED, 20,
                             0};
}

/* Topic 0 fails while a backlog waits, so most of it is held untried. */
static void give_way(uint64_t duration_ms)
{
    world.window.options.concurrency = 1;
    world.window.has_backlog = true;
    for (unsigned i = 0; i < RUN + 50; i++) {
        add(0, 0);
        run_for(i == RUN - 1 ? duration_ms : 0);
    }
    run_for(duration_ms);
    cr_assert_geq(world.window.held, RUN + 49);
    world.window.has_backlog = false;
}

Test(pool, messages_that_gave_way_are_sent_in_idle_time)
{
    world.respond = fail_run;
    give_way(1000);
    run_for(100);
    add(1, 0);
    run_for(61);
    cr_assert_eq(world.delivered, 1, "another topic still goes first");
    run_for(world.count * 20);
    cr_assert_eq(world.delivered, 51);
    world.busy_ms = 0;
    run_for(64000);
    cr_assert_leq(world.busy_ms, 2020, "retries keep to their share");
}

Test(pool, messages_that_gave_way_and_hang_get_no_idle_time)
{
    world.respond = hang_topic_0;
    give_way(60000);
    world.busy_ms = 0;
    run_for(400000);
    cr_assert_leq(world.busy_ms, 100000, "one after each retry_max_ms");
}

static struct response
fail_topic_0_and_first_attempts(const struct sink_item *item)
{
    bool fails = world.topics[item->id] == 0 || item->failures == 0;
    return (struct response){fails ? SINK_FAILED : SINK_DELIVERED, 10, 0};
}

Test(pool, retries_that_fail_together_skip_no_level)
{
    world.window.options.retry_max_ms = 200;
    world.respond = fail_topic_0_and_first_attempts;
    for (int i = 0; i < 40; i++) {
        add(0, 0);
    }
    run_for(10000);
    add(1, 0);
    run_for(1000);
    cr_assert_eq(world.delivered, 1);
}

Test(pool, an_interval_gathers_messages_but_delays_no_full_batch)
{
    world.window.options.batch_size = BATCH_MAX;
    world.window.options.interval_ms = 1000;
    world.respond = sometimes_slow;
    run_for(5000);
    for (int i = 0; i < 4; i++) {
        add(0, 0);
        run_for(200);
        cr_assert_eq(world.delivered, 1);
    }
    run_for(220);
    cr_assert(world.delivered == 4 && world.request_count == 2);
    add_backlog(BATCH_MAX);
    run_for(20);
    cr_assert_eq(world.delivered, world.count);
}

static unsigned below(uint64_t bound)
{
    return (unsigned)rand_below(&world.random, bound);
}

static struct response at_random(const struct sink_item *item)
{
    uint32_t spent_ms = 1 + below(below(20) == 0 ? 3000 : 20);
    switch (below(12)) {
    case 0:
        return (struct response){SINK_FAILED, spent_ms, 0};
    case 1:
        return (struct response){SINK_RETRY, spent_ms, 0};
    case 2:
        return (struct response){SINK_RETRY, spent_ms, 1 + below(2) * 2000};
    default:
        return (struct response){SINK_DELIVERED, spent_ms, 0};
    }
}

Test(pool, every_message_is_delivered_once_and_in_order)
{
    const char *text = getenv("AVOCET_TEST_SEED");
    uint64_t first = text != NULL ? strtoull(text, NULL, 10) : 0;
    for (uint64_t seed = first; seed < first + SEEDS; seed++) {
        teardown();
        setup();
        world.seed = seed;
        rand_seed(&world.random, seed);
        world.respond = at_random;
        world.window.options.ordered = below(2) == 0;
        world.window.options.batch_size = 1 + below(BATCH_MAX);
        world.window.options.concurrency = 1 + below(SLOTS);
        sink_window_limit(&world.window, 0, below(2) * below(10), 0);
        unsigned topics = 1U << below(7);
        size_t lasting = 0;
        for (int i = 0; i < 200; i++) {
            bool expires = below(5) == 0;
            lasting += !expires;
            add(below(topics), expires ? world.now_ms + 1 + below(500) : 0);
            run_for(below(4) == 0 ? below(100) : 0);
        }
        run_for(3600000);
        CHECK(world.delivered == lasting);
        CHECK(sink_window_due(&world.window) == UINT64_MAX);
    }
}
