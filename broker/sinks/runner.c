#include "broker/sinks/runner.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/thread.h"
#include "broker/sinks/batch.h"
#include "broker/sinks/definition.h"
#include "broker/sinks/destination.h"

#define REOPEN_MS 1000 /* after the destination could not be opened */
#define PRUNE_MS  1000 /* the longest wait while the window has messages */

/* An item of the runner's inbox. One without messages only wakes the thread. */
struct feed {
    struct inbox_item item; /* first */
    size_t count;
    struct sink_item items[];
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
    atomic_bool stopping;
    _Atomic uint64_t first_entry, cluster_ms;

    /* The thread's own. */
    struct sink_connection connection;
    struct sink_window window;
    struct sink_batch_buffer buffer;
    enum sink_outcome outcomes[SINK_BATCH_MAX];
    char reject_errors[SINK_BATCH_MAX][SINK_ERROR_SIZE];
};

/* ---- reports */

void sink_report_free(struct sink_report *report)
{
    buf_close(&report->delivered);
    buf_close(&report->rejected);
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
    report->failing |= r->window.held.count > 0;
    report->released = r->window.released;
    report->released_bytes = r->window.released_bytes;
    r->window.released = 0;
    r->window.released_bytes = 0;
    inbox_post(r->reports, &report->call.item);
}

/* ---- the thread */

static void on_feed(void *ctx, struct inbox_item *item)
{
    struct sink_runner *r = ctx;
    struct feed *feed = (struct feed *)item;
    for (size_t i = 0; i < feed->count; i++) {
        sink_window_add(&r->window, &feed->items[i]);
    }
    mem_free(feed);
}

static bool open_destination(struct sink_runner *r)
{
    struct sink_report *report = report_create(r);
    struct sink_definition d;
    char *error = report->retry_error;
    bool opened =
        sink_definition_load(&d, buf_bytes(&r->options), error) == 0 &&
        sink_connection_open(&r->connection, d.destination, r->name, d.settings,
                             error) == 0;
    r->window.ordered = d.ordered;
    r->window.batch_size = d.batch_size;
    r->window.retry_min_ms = d.retry_min_ms;
    r->window.retry_max_ms = d.retry_max_ms;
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

static void write_batch(struct sink_runner *r, const struct sink_item *items,
                        size_t count)
{
    const struct sink_batch batch =
        sink_batch_build(&r->buffer, items, count, r->window.ordered);
    struct sink_result result = {.outcomes = r->outcomes,
                                 .reject_errors = r->reject_errors};
    r->connection.destination->deliver(r->connection.instance, &batch, &result);

    struct sink_report *report = report_create(r);
    for (size_t i = 0; i < count; i++) {
        if (r->outcomes[i] == SINK_DELIVERED) {
            buf_add_uvarint(&report->delivered, items[i].entry);
        } else if (r->outcomes[i] == SINK_REJECTED) {
            buf_add_uvarint(&report->rejected, items[i].entry);
            buf_add_blob(&report->rejected, bytes_str(r->reject_errors[i]));
        } else {
            report->retry_count++;
        }
    }
    memcpy(report->retry_error, result.retry_error, SINK_ERROR_SIZE);
    memcpy(report->reject_error, result.reject_error, SINK_ERROR_SIZE);
    sink_window_finish(&r->window, &result, clock_mono_ms());
    report_send(r, report);
}

static int wait_ms(const struct sink_runner *r)
{
    uint64_t due_ms = sink_window_due(&r->window);
    uint64_t now_ms = clock_mono_ms();
    if (due_ms == UINT64_MAX) {
        return -1;
    }
    if (due_ms <= now_ms) {
        return 0;
    }
    return due_ms - now_ms < PRUNE_MS ? (int)(due_ms - now_ms) : PRUNE_MS;
}

static void write_next(struct sink_runner *r)
{
    const struct sink_item *items = NULL;
    sink_window_prune(&r->window, atomic_load(&r->first_entry),
                      atomic_load(&r->cluster_ms));
    size_t count = sink_window_begin(&r->window, clock_mono_ms(), &items);
    if (count > 0) {
        write_batch(r, items, count);
    } else if (r->window.released > 0) {
        report_send(r, report_create(r));
    }
}

static void run(void *arg)
{
    struct sink_runner *r = arg;
    while (!atomic_load(&r->stopping) && !open_destination(r)) {
        wait_to_reopen(r);
    }
    while (!atomic_load(&r->stopping)) {
        write_next(r);
        (void)inbox_wait(r->inbox, wait_ms(r));
    }
    sink_connection_close(&r->connection);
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
    r->inbox = inbox_create(NULL, on_feed, r);
    r->thread = thread_start("sink", run, r);
    return r;
}

void sink_runner_update(struct sink_runner *r, uint64_t first_entry,
                        uint64_t now_ms)
{
    atomic_store_explicit(&r->first_entry, first_entry, memory_order_release);
    atomic_store_explicit(&r->cluster_ms, now_ms, memory_order_release);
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
    thread_join(r->thread);
    inbox_destroy(r->inbox);
    sink_window_close(&r->window);
    sink_batch_buffer_close(&r->buffer);
    buf_close(&r->options);
    mem_free(r->name);
    mem_free(r);
}
