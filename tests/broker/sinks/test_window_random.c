/* The window against a destination that misbehaves at random. A small model of
 * the group feeds it, and holds what it moves to disk. Each seed checks that:
 *
 * - every acceptable message is delivered once, and in order if that is wanted;
 * - that takes no longer than a few attempts at each failing message;
 * - afterwards, a new message does not wait for those that have failed before;
 * - max_attempts ends no message that failed only because of an outage.
 *
 * AVOCET_TEST_SEED selects other seeds. */
#include "broker/sinks/window.h"

#include "base/mem.h"
#include "base/rand.h"
#include "plugins/sinks/common/result.h"
#include "tests/broker/sinks/seed_check.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS        200U
#define MESSAGES_MAX 400U
#define TOPICS_MAX   8U  /* of an ordered sink; each can get a lane */
#define LATE         5U  /* messages that follow when the others have settled */
#define HEAD_MAX     64U /* messages */
#define FRESH_MAX    24U
#define POLL_MS      1000U /* the longest wait of the sink's thread */
#define TIMEOUT_MS   2000U

enum kind {
    GOOD,
    INVALID,
    FLAKY,     /* fails a few times */
    FAILS,     /* at once, and for ever, like the next three */
    HANGS,     /* until the time-out */
    OVERLOADS, /* the destination claims to be unavailable */
    SPOILS,    /* the whole batch, and the destination names no message */
    KINDS
};

enum location { QUEUE, HEAD, RETRY_LANE, KEY_LANE, DONE };

struct job {
    enum kind kind;
    enum location location;
    unsigned topic, failures_left;
    uint64_t entry, due_ms;
    uint16_t attempt;
    bool has_failed;
};

static struct world {
    uint64_t seed, now_ms, last_entry;
    struct rand random;
    struct sink_window window;
    struct sink_flight flight;
    struct job jobs[MESSAGES_MAX + LATE];
    size_t count, failing;
    size_t known; /* failing jobs that have failed once */
    unsigned concurrency;
    uint64_t outage_ms, outage_end_ms;
    enum sink_outcome outage_outcome;
} world;

static unsigned below(uint64_t bound)
{
    return (unsigned)rand_below(&world.random, bound);
}

/* ---- the destination */

static bool is_down(void)
{
    return world.now_ms >= world.outage_ms &&
           world.now_ms < world.outage_end_ms;
}

static enum sink_outcome attempt(struct job *job)
{
    if (is_down()) {
        return world.outage_outcome;
    }
    if (job->kind == FLAKY && job->failures_left > 0) {
        job->failures_left--;
        return SINK_FAILED;
    }
    if (job->kind < FAILS) {
        return job->kind == INVALID ? SINK_REJECTED : SINK_DELIVERED;
    }
    return job->kind == OVERLOADS ? SINK_RETRY : SINK_FAILED;
}

static void accept_job(struct job *job)
{
    CHECK(job->location == HEAD);
    for (const struct job *older = world.jobs;
         world.window.options.ordered && older < job; older++) {
        CHECK(older->topic != job->topic || older->location == DONE);
    }
    job->location = DONE;
}

/* Like the HTTP destination. Returns the time that it takes. */
static uint64_t deliver(const struct sink_item *items, size_t count,
                        enum sink_outcome *outcomes)
{
    bool waits[TOPICS_MAX + LATE] = {false};
    bool stops = false;
    unsigned failures = 0;
    unsigned hanging = 0;
    for (size_t i = 0; i < count; i++) {
        outcomes[i] = SINK_RETRY;
        stops |= world.jobs[items[i].id].kind == SPOILS;
    }
    for (size_t i = 0; i < count && !stops; i++) {
        struct job *job = &world.jobs[items[i].id];
        if (world.window.options.ordered && waits[job->topic]) {
            continue;
        }
        outcomes[i] = attempt(job);
        if (outcomes[i] == SINK_DELIVERED || outcomes[i] == SINK_REJECTED) {
            accept_job(job);
            failures = 0;
            continue;
        }
        waits[job->topic % (TOPICS_MAX + LATE)] = true;
        hanging += job->kind == HANGS;
        stops = outcomes[i] == SINK_RETRY || ++failures == SINK_FAILURES_MAX ||
                hanging == world.concurrency;
    }
    return hanging > 0 ? TIMEOUT_MS : below(3);
}

/* ---- the group */

static struct job *job_of(uint64_t entry)
{
    struct job *job = world.jobs;
    while (job->entry != entry) {
        CHECK(++job < world.jobs + world.count);
    }
    return job;
}

static void feed_job(struct job *job)
{
    char topic[16];
    (void)snprintf(topic, sizeof topic, "t/%u", job->topic);
    job->location = HEAD;
    job->entry = ++world.last_entry;
    struct message *message =
        message_create(&(struct message_parts){.topic = bytes_str(topic)});
    sink_window_add(&world.window,
                    &(struct sink_item){.entry = job->entry,
                                        .id = (uint64_t)(job - world.jobs),
                                        .message = message,
                                        .attempt = job->attempt});
}

static size_t count_at(enum location location, bool from_retry_lane)
{
    size_t count = 0;
    for (size_t i = 0; i < world.count; i++) {
        count += world.jobs[i].location == location &&
                 (!from_retry_lane || world.jobs[i].attempt != 0);
    }
    return count;
}

/* The job in the retry lane that is due first, or NULL. */
static struct job *next_retry(void)
{
    struct job *next = NULL;
    for (struct job *job = world.jobs; job < world.jobs + world.count; job++) {
        if (job->location == RETRY_LANE &&
            (next == NULL || job->due_ms < next->due_ms)) {
            next = job;
        }
    }
    return count_at(HEAD, true) < HEAD_MAX / 4 ? next : NULL;
}

static void feed_ordered(size_t head)
{
    bool in_head[TOPICS_MAX + LATE] = {false};
    bool has_lane[TOPICS_MAX + LATE] = {false};
    for (struct job *job = world.jobs; job < world.jobs + world.count; job++) {
        if (job->location == QUEUE && has_lane[job->topic]) {
            job->location = KEY_LANE;
        }
        if (job->location == QUEUE &&
            (head >= HEAD_MAX || head - world.window.held >= FRESH_MAX)) {
            return;
        }
        if (job->location == QUEUE ||
            (job->location == KEY_LANE && !in_head[job->topic])) {
            feed_job(job);
            head++;
        }
        in_head[job->topic] |=
            job->location == HEAD || job->location == RETRY_LANE;
        has_lane[job->topic] |=
            job->location == KEY_LANE || job->location == RETRY_LANE;
    }
}

static void feed(void)
{
    struct job *job = NULL;
    while ((job = next_retry()) != NULL && job->due_ms <= world.now_ms) {
        feed_job(job);
    }
    size_t head = count_at(HEAD, false);
    CHECK(world.window.held <= head);
    if (world.window.options.ordered) {
        feed_ordered(head);
        return;
    }
    for (job = world.jobs; job < world.jobs + world.count; job++) {
        if (job->location == QUEUE && head < HEAD_MAX &&
            head - world.window.held < FRESH_MAX) {
            feed_job(job);
            head++;
        }
    }
}

static int compare_entries(const void *a, const void *b)
{
    return *(const uint64_t *)a < *(const uint64_t *)b ? -1 : 1;
}

static void move_keys(struct bytes blockers)
{
    uint64_t entries[MESSAGES_MAX + LATE];
    size_t count = 0;
    for (struct reader r = reader_of(blockers); reader_left(&r) > 0;) {
        const struct sink_retry retry = sink_retry_decode(&r);
        struct job *blocker = job_of(retry.entry);
        blocker->location = RETRY_LANE;
        blocker->due_ms = world.now_ms + retry.delay_ms;
        blocker->attempt = retry.attempt;
        for (struct job *j = blocker + 1; j < world.jobs + world.count; j++) {
            if (j->topic == blocker->topic && j->location == HEAD) {
                j->location = KEY_LANE;
            }
        }
    }
    for (size_t i = 0; i < world.count; i++) {
        if (world.jobs[i].location == HEAD) {
            entries[count++] = world.jobs[i].entry;
        }
    }
    qsort(entries, count, sizeof *entries, compare_entries);
    sink_window_retain(&world.window, entries, count);
}

static void move_to_disk(void)
{
    struct sink_window *w = &world.window;
    struct buf blockers = {0};
    for (size_t i = 0; i < w->spill_count; i++) {
        struct job *job = job_of(w->spills[i].retry.entry);
        CHECK(job->location == HEAD && !w->options.ordered);
        job->location = RETRY_LANE;
        job->due_ms = world.now_ms + w->spills[i].retry.delay_ms;
        job->attempt = w->spills[i].retry.attempt;
    }
    w->spill_count = 0;
    (void)sink_window_leavers(w, world.now_ms, &blockers);
    if (blockers.len > 0) {
        move_keys(buf_bytes(&blockers));
    }
    buf_close(&blockers);
}

/* ---- a run */

static void write_batch(const struct sink_item *items, size_t count)
{
    enum sink_outcome outcomes[SINK_BATCH_MAX];
    struct sink_result result = {.outcomes = outcomes};
    if (is_down() && below(4) == 0) {
        result.retry_after_ms = below(TIMEOUT_MS);
    }
    world.now_ms += deliver(items, count, outcomes);
    sink_window_finish(&world.window, &world.flight, &result, world.now_ms);
    for (size_t i = 0; i < count; i++) {
        struct job *job = &world.jobs[items[i].id];
        if (job->kind >= FLAKY && !job->has_failed &&
            (count == 1 || outcomes[i] == SINK_FAILED)) {
            job->has_failed = true;
            world.known++;
        }
        if (world.flight.exhausted[i]) {
            CHECK(job->kind >= FLAKY);
            accept_job(job);
        }
    }
}

static void step(void)
{
    feed();
    world.window.has_backlog = count_at(QUEUE, false) > 0;
    uint64_t due_ms = sink_window_due(&world.window);
    const struct job *retry = next_retry();
    if (due_ms > world.now_ms) {
        due_ms =
            retry != NULL && retry->due_ms < due_ms ? retry->due_ms : due_ms;
        CHECK(due_ms != UINT64_MAX);
        world.now_ms =
            due_ms < world.now_ms + POLL_MS ? due_ms : world.now_ms + POLL_MS;
    }
    size_t count =
        sink_window_begin(&world.window, &world.flight, world.now_ms);
    if (count > 0) {
        write_batch(world.flight.items, count);
    }
    move_to_disk();
}

/* Does a message wait that the destination would accept? */
static bool is_pending(void)
{
    bool blocked[TOPICS_MAX + LATE] = {false};
    bool ordered = world.window.options.ordered;
    for (const struct job *j = world.jobs; j < world.jobs + world.count; j++) {
        if (j->location == DONE || (ordered && blocked[j->topic])) {
            continue;
        }
        if (j->kind < FAILS) {
            return true;
        }
        blocked[ordered ? j->topic : 0] = true;
    }
    return false;
}

static void choose_options(void)
{
    static const uint32_t sizes[] = {1, 2, 7, 500};
    static const uint32_t maxima_ms[] = {100, 1500, 30000};
    sink_window_init(&world.window);
    world.window.options = (struct sink_window_options){
        .ordered = below(2) == 0,
        .concurrency = 1,
        .batch_size = sizes[below(4)],
        .retry_min_ms = 1 + below(100),
        .retry_max_ms = maxima_ms[below(3)],
        .max_attempts = below(3) == 0 ? 2 + below(4) : 0};
    world.window.hold_limit = (struct sink_hold_limit){
        .may_move = true, .count = HEAD_MAX / 4, .bytes = UINT32_MAX};
    world.concurrency = 1U << below(5);
    world.outage_ms = below(2) == 0 ? 0 : below(5000);
    world.outage_end_ms = world.outage_ms + (below(2) == 0 ? 0 : below(20000));
    world.outage_outcome = below(2) == 0 ? SINK_RETRY : SINK_FAILED;
}

/* Failing messages come scattered, in runs, or from one topic. */
static void choose_jobs(void)
{
    static const unsigned percents[] = {1, 10, 50, 95};
    unsigned percent = percents[below(4)];
    unsigned run = below(2) == 0 ? 1 : 1 + below(100);
    unsigned topics =
        1 + below(world.window.options.ordered ? TOPICS_MAX : MESSAGES_MAX);
    bool by_topic = below(4) == 0;
    enum kind kind = GOOD;
    world.count = 1 + below(MESSAGES_MAX);
    for (size_t i = 0; i < world.count; i++) {
        struct job *job = &world.jobs[i];
        job->topic = below(topics);
        if (i % run == 0) {
            kind = below(100) < percent ? 1 + below(KINDS - 1) : GOOD;
        }
        job->kind = by_topic && job->topic % 2 != 0 ? GOOD : kind;
        job->failures_left = 1 + below(3);
        world.failing += job->kind >= FLAKY;
    }
}

static bool is_settled(void)
{
    return !is_pending() && count_at(QUEUE, false) == 0 &&
           list_empty(&world.window.fresh);
}

static void run_seed(uint64_t seed)
{
    memset(&world, 0, sizeof world);
    world.seed = seed;
    rand_seed(&world.random, seed);
    choose_options();
    choose_jobs();
    const uint64_t attempt_ms = TIMEOUT_MS + SINK_PROBE_MS;
    const uint64_t pause_ms = world.window.options.retry_max_ms;
    const uint64_t limit_ms =
        world.outage_end_ms + (world.failing + 2) * 4 * (attempt_ms + pause_ms);
    for (feed(); !is_settled(); feed()) {
        step();
        CHECK(world.now_ms <= limit_ms);
    }
    if (world.now_ms < world.outage_end_ms + TIMEOUT_MS) {
        world.now_ms = world.outage_end_ms + TIMEOUT_MS;
    }
    for (unsigned i = 0; i < LATE; i++) {
        world.now_ms += below(10000);
        uint64_t published_ms = world.now_ms;
        /* A dead letter may free messages that have not been attempted. */
        size_t known = world.known;
        unsigned topic =
            i + (world.window.options.ordered ? TOPICS_MAX : MESSAGES_MAX);
        world.jobs[world.count++] = (struct job){.topic = topic};
        while (world.jobs[world.count - 1].location != DONE) {
            step();
            CHECK(world.now_ms <=
                  published_ms + (2 + 2 * (world.known - known)) * attempt_ms);
        }
    }
    sink_flight_close(&world.flight);
    sink_window_close(&world.window);
    CHECK(world.window.released == world.last_entry && world.window.held == 0);
}

Test(window_random, an_acceptable_message_is_delivered_in_bounded_time)
{
    const char *text = getenv("AVOCET_TEST_SEED");
    uint64_t first = text != NULL ? strtoull(text, NULL, 10) : 0;
    for (uint64_t seed = first; seed < first + SEEDS; seed++) {
        run_seed(seed);
    }
}

/* In these runs, an outage's probes are retried beside a message that hangs. */
Test(window_random, a_slow_failure_does_not_take_the_turns_of_other_retries)
{
    static const uint64_t seeds[] = {3873, 10696, 16073, 18965, 35350716};
    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++) {
        run_seed(seeds[i]);
    }
}
