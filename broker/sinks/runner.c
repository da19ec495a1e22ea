#include "broker/sinks/runner.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/report/mistake.h"
#include "base/thread.h"
#include "broker/sinks/batch.h"
#include "broker/sinks/definition.h"
#include "broker/sinks/destination.h"
#include "broker/sinks/screen.h"
#include "broker/sinks/secrets.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

#define REOPEN_MS   1000 /* after the destination could not be opened */
#define PRUNE_MS    1000 /* the longest wait while the window has messages */
#define BLOCKERS_MS 50   /* between two looks for keys that should go to disk */
#define REPORT_MS   50   /* results share a report for so long */
#define REPORT_MESSAGES 500U /* or until they are so many */
#define HANG_MS         750U /* below the shortest timeout_s */
#define NS_PER_S        UINT64_C(1000000000)

/* An item of the runner's inbox. One without messages only wakes the thread. */
struct feed {
    struct inbox_item item; /* first */
    uint64_t *retained;     /* see sink_runner_retain(); usually NULL */
    size_t retained_count;
    size_t count;
    struct sink_item items[];
};

/* One batch and its result. The arrays are allocated on first use. */
struct write {
    struct list link; /* in the runner's `idle`, unless it is in flight */
    struct sink_flight flight;
    struct sink_batch_buffer buffer;
    struct sink_batch batch;
    struct sink_result result;
    size_t cap; /* of the result's arrays */
};

struct sink_runner {
    /* Immutable. */
    char *name;
    struct buf options;
    struct inbox *reports, *inbox;
    void (*on_report)(void *owner, struct exchange_call *call);
    void *ctx;
    struct thread *thread;

    /* Written by the cluster thread. */
    atomic_bool stopping, reopening;
    _Atomic uint64_t first_entry, cluster_ms, interval_ns, cluster;
    _Atomic uint32_t max_inflight, hold_count, hold_bytes;
    atomic_bool may_move, has_key_lanes, has_backlog;

    /* The thread's own. */
    struct sink_connection connection;
    struct sink_secrets secrets;
    struct sink_where *where; /* may be NULL */
    struct sink_window window;
    size_t reported_held;
    uint64_t blockers_ms; /* of the next look */
    bool had_blockers;
    bool has_suggested_rate;
    bool has_delivered;              /* since the last write that hung */
    struct sink_batch_buffer buffer; /* for `where` */
    struct write writes[SINK_CONCURRENCY_MAX];
    struct list idle;
    struct sink_report *results; /* not yet sent; may be NULL */
    size_t result_count;         /* of its messages */
    uint64_t results_due_ms;
};

/* ---- reports */

void sink_report_free(struct sink_report *report)
{
    buf_close(&report->delivered);
    buf_close(&report->rejected);
    buf_close(&report->filtered);
    buf_close(&report->blockers);
    mem_free(report->spills);
    mem_free(report);
}

static struct sink_report *report_create(const struct sink_runner *r)
{
    struct sink_report *report = mem_zalloc(1, sizeof *report);
    report->call = (struct exchange_call){
        .item = {.type = EXCHANGE_CALL}, .fn = r->on_report, .arg = r->ctx};
    return report;
}

static void report_send(struct sink_runner *r, struct sink_report *report)
{
    struct sink_window *w = &r->window;
    report->failing |= w->held > 0;
    report->held = w->held;
    report->held_bytes = w->held_bytes;
    report->released = w->released;
    report->released_bytes = w->released_bytes;
    if (w->spill_count > 0) {
        report->spills = mem_alloc(w->spill_count * sizeof *w->spills);
        report->spill_count = w->spill_count;
        memcpy(report->spills, w->spills, w->spill_count * sizeof *w->spills);
    }
    r->reported_held = w->held;
    w->released = 0;
    w->released_bytes = 0;
    w->spill_count = 0;
    inbox_post(r->reports, &report->call.item);
}

/* ---- the thread */

static void screen_feed(struct sink_runner *r, struct feed *feed)
{
    struct sink_report *report = report_create(r);
    report->screened = true;
    feed->count =
        sink_screen(r->where, &r->buffer, feed->items, feed->count, report);
    if (report->released > 0) {
        inbox_post(r->reports, &report->call.item);
    } else {
        sink_report_free(report);
    }
}

static void on_feed(void *ctx, struct inbox_item *item)
{
    struct sink_runner *r = ctx;
    struct feed *feed = (struct feed *)item;
    if (feed->retained != NULL) {
        sink_window_retain(&r->window, feed->retained, feed->retained_count);
        mem_free(feed->retained);
    }
    /* No report may follow the last one. */
    if (r->where != NULL && feed->count > 0 && !atomic_load(&r->stopping)) {
        screen_feed(r, feed);
    }
    for (size_t i = 0; i < feed->count; i++) {
        sink_window_add(&r->window, &feed->items[i]);
    }
    mem_free(feed);
}

/* Each batch is one request, unless it is too large or has several targets. */
static void fit_to_pool(struct sink_window_options *o,
                        struct sink_pool_limits limits)
{
    assert(limits.batches > 0 && limits.batches <= SINK_CONCURRENCY_MAX);
    /* With single messages, batch_size limits those in flight. */
    o->concurrency = limits.messages == 1 && o->batch_size < limits.batches
                         ? o->batch_size
                         : limits.batches;
    o->batch_size =
        o->batch_size < limits.messages ? o->batch_size : limits.messages;
}

static bool open_destination(struct sink_runner *r)
{
    struct sink_report *report = report_create(r);
    struct sink_definition d;
    char *error = report->retry_error;
    bool opened =
        sink_definition_load(&d, buf_bytes(&r->options), error) == 0 &&
        sink_secrets_load(&r->secrets, &d, &r->stopping, error) == 0 &&
        sink_connection_open(&r->connection, d.destination, r->name, d.settings,
                             error) == 0;
    r->window.options =
        (struct sink_window_options){.ordered = d.ordered,
                                     .batch_size = d.batch_size,
                                     .retry_min_ms = d.retry_min_ms,
                                     .retry_max_ms = d.retry_max_ms,
                                     .max_attempts = d.max_attempts,
                                     .concurrency = 1,
                                     .interval_ms = d.batch_interval_ms};
    if (opened && d.destination->pool != NULL) {
        fit_to_pool(&r->window.options,
                    d.destination->pool->limits(r->connection.instance));
    }
    sink_definition_close(&d);
    if (opened) {
        error[0] = '\0';
    }
    report->failing = !opened;
    report_send(r, report);
    return opened;
}

static void wait_to_reopen(struct sink_runner *r)
{
    uint64_t now_ms = clock_mono_ms();
    uint64_t until_ms = now_ms + REOPEN_MS;
    for (; now_ms < until_ms && !atomic_load(&r->stopping);
         now_ms = clock_mono_ms()) {
        (void)inbox_wait(r->inbox, (int)(until_ms - now_ms));
    }
}

void sink_report_reject(struct sink_report *report, uint64_t entry,
                        const char *error)
{
    buf_add_uvarint(&report->rejected, entry);
    buf_add_blob(&report->rejected, bytes_str(error));
}

static void report_exhausted(const struct sink_runner *r,
                             struct sink_report *report, uint64_t entry,
                             const char *cause)
{
    char error[SINK_ERROR_SIZE];
    (void)sink_error(error, "max_attempts (%u) reached: %s",
                     r->window.options.max_attempts, cause);
    sink_report_reject(report, entry, error);
}

static void send_results(struct sink_runner *r)
{
    report_send(r, r->results);
    r->results = NULL;
    r->result_count = 0;
}

static void keep_first_error(char *kept, const char *error)
{
    if (kept[0] == '\0') {
        memcpy(kept, error, SINK_ERROR_SIZE);
    }
}

static void add_results(struct sink_runner *r, const struct write *w)
{
    const struct sink_result *result = &w->result;
    if (r->results == NULL) {
        r->results = report_create(r);
        r->results_due_ms = clock_mono_ms() + REPORT_MS;
    }
    struct sink_report *report = r->results;
    for (size_t i = 0; i < w->flight.count; i++) {
        enum sink_outcome outcome = result->outcomes[i];
        uint64_t entry = w->flight.items[i].entry;
        if (outcome == SINK_DELIVERED) {
            buf_add_uvarint(&report->delivered, entry);
        } else if (outcome == SINK_REJECTED) {
            sink_report_reject(report, entry, result->reject_errors[i]);
        } else if (w->flight.exhausted[i]) {
            report_exhausted(r, report, entry,
                             outcome == SINK_FAILED ? result->reject_errors[i]
                                                    : result->retry_error);
        } else {
            report->retry_count++;
        }
    }
    r->result_count += w->flight.count;
    keep_first_error(report->retry_error, result->retry_error);
    keep_first_error(report->reject_error, result->reject_error);
}

/* Each topic backs off by itself, so a limit on the whole destination refuses a
 * request for every new topic. */
static void suggest_rate(struct sink_runner *r)
{
    if (r->has_suggested_rate ||
        r->window.throttles.count < SINK_FAILURES_MAX) {
        return;
    }
    r->has_suggested_rate = true;
    log_warning("sink",
                "the destination throttles several topics of sink=%s; if its "
                "limit covers all requests, set rate_messages below it in the "
                "policy of the sink's queue",
                r->name);
}

static void write_finish(struct sink_runner *r, struct write *w)
{
    if (r->result_count + w->flight.count > SINK_BATCH_MAX) {
        send_results(r);
    }
    if (atomic_load(&r->stopping)) {
        r->window.options.max_attempts = 0; /* it may have been interrupted */
    }
    sink_window_finish(&r->window, &w->flight, &w->result, clock_mono_ms());
    suggest_rate(r);
    add_results(r, w);
    list_push_front(&r->idle, &w->link);
}

/* Returns NULL if no batch is due. */
static struct write *write_begin(struct sink_runner *r)
{
    if (list_empty(&r->idle)) {
        return NULL;
    }
    struct write *w = container_of(r->idle.next, struct write, link);
    struct sink_result *result = &w->result;
    size_t count = sink_window_begin(&r->window, &w->flight, clock_mono_ms());
    if (count == 0) {
        return NULL;
    }
    list_remove(&w->link);
    w->batch = sink_batch_build(&w->buffer, w->flight.items, count,
                                r->window.options.ordered);
    w->batch.cluster = atomic_load(&r->cluster);
    if (count > w->cap) {
        result->outcomes = mem_grow(result->outcomes, &w->cap, count,
                                    sizeof *result->outcomes);
        result->reject_errors =
            mem_realloc(result->reject_errors, w->cap * SINK_ERROR_SIZE);
        result->throttle_ms = mem_realloc(result->throttle_ms,
                                          w->cap * sizeof *result->throttle_ms);
    }
    sink_result_init(result, &w->batch);
    memset(result->throttle_ms, 0, count * sizeof *result->throttle_ms);
    for (size_t i = 0; i < count; i++) {
        result->reject_errors[i][0] = '\0';
    }
    return w;
}

static void write_close(struct write *w)
{
    sink_flight_close(&w->flight);
    sink_batch_buffer_close(&w->buffer);
    mem_free(w->result.outcomes);
    mem_free(w->result.reject_errors);
    mem_free(w->result.throttle_ms);
}

static bool pool_is_busy(const struct sink_runner *r)
{
    const struct sink_pool *pool = r->connection.destination->pool;
    return r->window.flights > 0 || (pool != NULL && pool->is_busy != NULL &&
                                     pool->is_busy(r->connection.instance));
}

static int wait_ms(const struct sink_runner *r)
{
    uint64_t due_ms = sink_window_due(&r->window);
    uint64_t now_ms = clock_mono_ms();
    uint64_t max_ms = r->had_blockers ? BLOCKERS_MS : PRUNE_MS;
    if (r->results != NULL && r->results_due_ms < due_ms) {
        due_ms = r->results_due_ms;
    }
    if (due_ms == UINT64_MAX && !pool_is_busy(r)) {
        return r->secrets.count > 0 ? (int)SECRET_POLL_MS : -1;
    }
    if (due_ms <= now_ms) {
        return 0;
    }
    return (int)(due_ms - now_ms < max_ms ? due_ms - now_ms : max_ms);
}

static void follow_group(struct sink_runner *r)
{
    sink_window_prune(&r->window, atomic_load(&r->first_entry),
                      atomic_load(&r->cluster_ms));
    sink_window_limit(&r->window, atomic_load(&r->interval_ns),
                      atomic_load(&r->max_inflight), clock_mono_ms());
    r->window.has_backlog = atomic_load(&r->has_backlog);
    r->window.hold_limit = (struct sink_hold_limit){
        .may_move = atomic_load(&r->may_move),
        .has_key_lanes = atomic_load(&r->has_key_lanes),
        .count = atomic_load(&r->hold_count),
        .bytes = atomic_load(&r->hold_bytes)};
}

/* Reports the results, and what has changed without a batch. */
static void report_window(struct sink_runner *r)
{
    if (r->results != NULL) {
        if (r->window.flights > 0 && r->result_count < REPORT_MESSAGES &&
            clock_mono_ms() < r->results_due_ms) {
            return;
        }
        send_results(r);
    }
    struct buf blockers = {0};
    if (r->window.held > 0 && clock_mono_ms() >= r->blockers_ms) {
        r->had_blockers =
            sink_window_leavers(&r->window, clock_mono_ms(), &blockers);
        r->blockers_ms = clock_mono_ms() + BLOCKERS_MS;
    }
    if (blockers.len > 0 || r->window.released > 0 ||
        r->window.held != r->reported_held) {
        struct sink_report *report = report_create(r);
        report->blockers = blockers;
        report_send(r, report);
    }
}

/* Without a pool, all messages wait for a write that hangs. The cause is a
 * message, not an outage, if it hangs again after others were delivered. */
static void deliver_and_wait(struct sink_runner *r, struct write *w)
{
    const struct sink_connection *c = &r->connection;
    uint64_t start_ms = clock_mono_ms();
    c->destination->deliver(c->instance, &w->batch, &w->result);
    const char *stuck = NULL;
    for (size_t i = 0; i < w->batch.count; i++) {
        enum sink_outcome outcome = w->result.outcomes[i];
        r->has_delivered |= outcome == SINK_DELIVERED;
        if (stuck == NULL &&
            (outcome == SINK_RETRY || outcome == SINK_FAILED)) {
            stuck = w->batch.messages[i].id;
        }
    }
    if (stuck != NULL && r->has_delivered &&
        clock_mono_ms() - start_ms >= HANG_MS) {
        r->has_delivered = false;
        uint64_t sink = hash_bytes(r->name, strlen(r->name));
        mistake_note_repeated(MISTAKE_HANGING_MESSAGE, bytes_str(r->name),
                              hash_stable(sink, stuck, strlen(stuck)), 2);
    }
}

static void write_next(struct sink_runner *r)
{
    const struct sink_connection *c = &r->connection;
    struct write *w = NULL;
    follow_group(r);
    while ((w = write_begin(r)) != NULL) {
        if (c->destination->pool == NULL) {
            deliver_and_wait(r, w);
            write_finish(r, w);
            return;
        }
        c->destination->pool->start(c->instance, &w->batch, &w->result);
    }
}

static void await_pool(struct sink_runner *r, int timeout_ms)
{
    const struct sink_connection *c = &r->connection;
    struct sink_result *ended[SINK_CONCURRENCY_MAX];
    size_t count = c->destination->pool->wait(c->instance, timeout_ms, ended);
    for (size_t i = 0; i < count; i++) {
        write_finish(r, container_of(ended[i], struct write, result));
    }
    (void)inbox_drain(r->inbox);
}

/* Returns when the runner stops, or is to read its files again. */
static void serve(struct sink_runner *r)
{
    while (!atomic_load(&r->stopping) && !atomic_load(&r->reopening) &&
           !sink_secrets_changed(&r->secrets)) {
        write_next(r);
        report_window(r);
        if (pool_is_busy(r)) {
            await_pool(r, wait_ms(r));
        } else {
            (void)inbox_wait(r->inbox, wait_ms(r));
        }
    }
    for (report_window(r); r->window.flights > 0; report_window(r)) {
        await_pool(r, REPORT_MS);
    }
    sink_connection_close(&r->connection);
}

static void run(void *arg)
{
    struct sink_runner *r = arg;
    r->where = sink_screen_load(buf_bytes(&r->options));
    while (!atomic_load(&r->stopping)) {
        atomic_store(&r->reopening, false);
        if (open_destination(r)) {
            serve(r);
        } else {
            wait_to_reopen(r);
        }
    }
    sink_secrets_close(&r->secrets);
    struct sink_report *report = report_create(r);
    report->ended = true;
    report_send(r, report);
}

/* ---- the cluster thread */

struct sink_runner *sink_runner_start(const struct sink_runner_options *opt)
{
    struct sink_runner *r = mem_zalloc(1, sizeof *r);
    r->name = mem_strdup(opt->name);
    buf_add(&r->options, opt->options.p, opt->options.len);
    r->reports = opt->inbox;
    r->on_report = opt->on_report;
    r->ctx = opt->ctx;
    sink_window_init(&r->window);
    list_init(&r->idle);
    for (size_t i = 0; i < SINK_CONCURRENCY_MAX; i++) {
        list_push_back(&r->idle, &r->writes[i].link);
    }
    r->inbox = inbox_create(NULL, on_feed, r);
    r->thread = thread_try_start("sink", run, r);
    if (r->thread == NULL) {
        sink_runner_destroy(r);
        return NULL;
    }
    return r;
}

void sink_runner_update(struct sink_runner *r, uint64_t first_entry,
                        uint64_t now_ms)
{
    atomic_store_explicit(&r->first_entry, first_entry, memory_order_release);
    atomic_store_explicit(&r->cluster_ms, now_ms, memory_order_release);
}

void sink_runner_name_cluster(struct sink_runner *r, uint64_t identity)
{
    atomic_store(&r->cluster, identity);
}

void sink_runner_limit(struct sink_runner *r, const struct share_policy *p)
{
    uint64_t period_ns = p->rate_period_s * NS_PER_S;
    uint64_t n = p->rate_messages;
    atomic_store_explicit(&r->interval_ns, n == 0 ? 0 : (period_ns + n - 1) / n,
                          memory_order_release);
    atomic_store_explicit(&r->max_inflight, p->max_inflight,
                          memory_order_release);
}

void sink_runner_hold_limit(struct sink_runner *r, struct sink_hold_limit limit)
{
    atomic_store_explicit(&r->hold_count, limit.count, memory_order_release);
    atomic_store_explicit(&r->hold_bytes, limit.bytes, memory_order_release);
    atomic_store_explicit(&r->has_key_lanes, limit.has_key_lanes,
                          memory_order_release);
    atomic_store_explicit(&r->may_move, limit.may_move, memory_order_release);
}

void sink_runner_note_backlog(struct sink_runner *r, bool has_backlog)
{
    atomic_store_explicit(&r->has_backlog, has_backlog, memory_order_release);
}

void sink_runner_retain(struct sink_runner *r, uint64_t *entries, size_t count)
{
    struct feed *feed = mem_zalloc(1, sizeof *feed);
    feed->retained = entries;
    feed->retained_count = count;
    inbox_post(r->inbox, &feed->item);
}

void sink_runner_feed(struct sink_runner *r, const struct sink_item *items,
                      size_t count)
{
    struct feed *feed = mem_alloc(sizeof *feed + count * sizeof *items);
    *feed = (struct feed){.count = count};
    if (count > 0) {
        memcpy(feed->items, items, count * sizeof *items);
    }
    inbox_post(r->inbox, &feed->item);
    sink_connection_wake(&r->connection);
}

void sink_runner_reopen(struct sink_runner *r)
{
    atomic_store(&r->reopening, true);
    sink_runner_feed(r, NULL, 0);
}

void sink_runner_stop(struct sink_runner *r)
{
    atomic_store(&r->stopping, true);
    sink_runner_feed(r, NULL, 0);
}

void sink_runner_interrupt(struct sink_runner *r)
{
    sink_connection_interrupt(&r->connection);
}

void sink_runner_destroy(struct sink_runner *r)
{
    if (r->thread != NULL) {
        thread_join(r->thread);
    }
    inbox_destroy(r->inbox);
    sink_where_destroy(r->where);
    sink_window_close(&r->window);
    sink_batch_buffer_close(&r->buffer);
    for (size_t i = 0; i < SINK_CONCURRENCY_MAX; i++) {
        write_close(&r->writes[i]);
    }
    buf_close(&r->options);
    mem_free(r->name);
    mem_free(r);
}
