#include "broker/sinks/sink.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "broker/replica/replica.h"
#include "broker/sinks/runner.h"
#include "broker/state/backlog/set_aside.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/stream_gaps.h"
#include "broker/state/stalls/stalls.h"

#include <assert.h>
#include <stdio.h>

#define RATE_PERIOD_MS  2000u
#define LOG_INTERVAL_MS 10000u /* between two warnings of one sink */
#define START_RETRY_MS  1000u
#define FEED_MAX        512u /* messages in one item of the runner's inbox */

_Static_assert(SINK_BATCH_MAX <= COMMAND_SINK_ENTRIES_MAX,
               "one command finishes a batch");
_Static_assert(SINK_ERROR_SIZE <= COMMAND_SINK_ERROR_MAX,
               "a command has room for an error");

struct sink {
    struct replica *replica;
    char *name;
    bool wanted; /* it exists, and this node is the leader */
    bool paused;
    uint64_t group; /* id */
    struct buf options;

    struct sink_runner *runner; /* NULL: none */
    bool stopping;
    bool knows_cluster;      /* the runner has its identity */
    uint64_t start_ms;       /* no runner starts earlier; monotonic */
    uint64_t interrupt_ms;   /* while stopping; monotonic */
    uint64_t cursor;         /* the last entry that was fed */
    size_t fed, fed_bytes;   /* what the runner has */
    size_t held, held_bytes; /* the part of that which it cannot write now */
    bool reported,
        failing;        /* it has sent a report, and what the last one said */
    bool moving_keys;   /* a command with blockers is not yet applied */
    uint64_t deleted;   /* by an operator, when the group was last seen */
    unsigned proposals; /* not yet applied */
    unsigned spills;    /* those of them that move retries to disk */

    struct sink_status status;
    uint64_t sample_ms, sample_delivered; /* of the rate; monotonic */
    uint64_t next_log_ms;                 /* monotonic */
    bool failure_logged;
};

struct sink *sink_create(struct replica *r, struct bytes name)
{
    struct sink *s = mem_zalloc(1, sizeof *s);
    s->replica = r;
    s->name = mem_strndup((const char *)name.p, name.len);
    return s;
}

void sink_destroy(struct sink *s)
{
    assert(sink_is_finished(s));
    buf_close(&s->options);
    mem_free(s->name);
    mem_free(s);
}

static void stop_runner(struct sink *s, uint32_t grace_ms)
{
    uint64_t deadline_ms = clock_mono_ms() + grace_ms;
    s->status.state = SINK_STARTING;
    if (s->runner == NULL) {
        return;
    }
    if (!s->stopping) {
        s->stopping = true;
        s->interrupt_ms = deadline_ms;
        sink_runner_stop(s->runner);
    } else if (deadline_ms < s->interrupt_ms) {
        s->interrupt_ms = deadline_ms;
    }
}

/* NULL unless the sink has a runner that goes on. */
static struct group *running_group(const struct sink *s)
{
    return s->runner != NULL && !s->stopping
               ? groups_get(machine_groups(replica_machine(s->replica)),
                            s->group)
               : NULL;
}

struct listing {
    uint64_t *entries;
    size_t count;
};

static bool list_entry(void *listing, const struct group_entry *e)
{
    struct listing *l = listing;
    l->entries[l->count++] = e->row.key;
    return true;
}

/* The runner only learns which entry is the first. Call this when later ones
 * have left the head without its knowledge. */
static void send_entries(struct sink *s)
{
    const struct group *g = running_group(s);
    if (g != NULL) {
        struct listing l = {
            .entries = mem_alloc((g->waiting.count + 1) * sizeof *l.entries)};
        sink_entries(g, 0, list_entry, &l);
        sink_runner_retain(s->runner, l.entries, l.count);
    }
}

/* ---- reports of the runner */

/* Entries that stay in the head after all are found by a new runner. */
static void on_applied(void *ctx, int status,
                       const struct machine_result *result)
{
    struct sink *s = ctx;
    s->proposals--;
    if (status != 0 || result->reason != 0) {
        stop_runner(s, SINK_STOP_GRACE_MS);
    }
}

static void on_spilled(void *ctx, int status,
                       const struct machine_result *result)
{
    struct sink *s = ctx;
    on_applied(s, status, result);
    s->spills--;
}

static void on_keys_moved(void *ctx, int status,
                          const struct machine_result *result)
{
    struct sink *s = ctx;
    on_applied(s, status, result);
    s->moving_keys = false;
    send_entries(s);
}

static void submit(struct sink *s, const struct command *c,
                   replica_done_fn *done)
{
    struct buf out = {0};
    command_encode(&out, c);
    s->proposals++;
    replica_submit(s->replica, buf_bytes(&out), done, s);
    buf_close(&out);
}

static void propose(struct sink *s, const struct command_sink *results)
{
    submit(s, &(struct command){.type = COMMAND_SINK, .sink = *results},
           on_applied);
}

/* `retries` is a list of struct sink_retry. */
static void propose_aside(struct sink *s, struct bytes retries,
                          bool with_followers)
{
    struct buf items = {0};
    set_aside_list_retries(replica_machine(s->replica), retries, with_followers,
                           &items);
    const struct command c = {.type = COMMAND_SET_ASIDE,
                              .set_aside = buf_bytes(&items)};
    submit(s, &c, with_followers ? on_keys_moved : on_spilled);
    buf_close(&items);
}

static void propose_spills(struct sink *s, const struct sink_report *report)
{
    struct buf list = {0};
    size_t count = 0;
    size_t bytes = 0;
    for (size_t i = 0; i < report->spill_count; i++) {
        sink_retry_encode(&list, &report->spills[i].retry);
        bytes += report->spills[i].bytes;
        if (++count == SINK_HOLD_ENTRIES_MAX || bytes >= SINK_HOLD_BYTES_MAX ||
            i + 1 == report->spill_count) {
            s->spills++;
            propose_aside(s, buf_bytes(&list), false);
            buf_clear(&list);
            count = 0;
            bytes = 0;
        }
    }
    buf_close(&list);
}

static void propose_blockers(struct sink *s, struct bytes blockers)
{
    if (running_group(s) != NULL && blockers.len > 0 && !s->moving_keys) {
        s->moving_keys = true;
        propose_aside(s, blockers, true);
    }
}

static void note_rejection(struct sink *s, struct bytes error, bool screened)
{
    if (!s->stopping) {
        s->status.rejections++;
        s->status.unparsed += screened;
        (void)snprintf(s->status.rejection, sizeof s->status.rejection, "%.*s",
                       (int)error.len, (const char *)error.p);
    }
}

/* A filtered message shows that `where` works, but not that the destination
 * does. */
static void review_rejections(struct sink *s, const struct sink_report *report)
{
    if (report->delivered.len > 0) {
        s->status.rejections = 0;
        s->status.unparsed = 0;
    } else if (report->filtered.len > 0) {
        s->status.rejections -= s->status.unparsed;
        s->status.unparsed = 0;
    }
}

static void propose_results(struct sink *s, const struct sink_report *report)
{
    struct reader rejected = reader_of(buf_bytes(&report->rejected));
    if (report->delivered.len > 0) {
        propose(s, &(struct command_sink){.delivered =
                                              buf_bytes(&report->delivered)});
    }
    if (report->filtered.len > 0) {
        propose(s, &(struct command_sink){.filtered =
                                              buf_bytes(&report->filtered)});
    }
    while (reader_left(&rejected) > 0) {
        const uint8_t *entry = rejected.p;
        (void)reader_uvarint(&rejected);
        struct command_sink one = {
            .rejected = bytes_of(entry, (size_t)(rejected.p - entry))};
        one.error = reader_blob(&rejected);
        propose(s, &one);
        note_rejection(s, one.error, report->screened);
    }
    review_rejections(s, report);
    propose_spills(s, report);
    propose_blockers(s, buf_bytes(&report->blockers));
}

static void note_error(struct sink *s, const struct sink_report *report)
{
    bool retries = report->retry_error[0] != '\0';
    const char *error = retries ? report->retry_error : report->reject_error;
    if (error[0] == '\0') {
        return;
    }
    (void)snprintf(s->status.error, sizeof s->status.error, "%s", error);
    s->status.error_ms = replica_date_ms(s->replica);
    if (clock_mono_ms() >= s->next_log_ms) {
        s->next_log_ms = clock_mono_ms() + LOG_INTERVAL_MS;
        s->failure_logged |= retries;
        log_warning("sink", "%s sink=%s error=\"%s\"",
                    retries ? "cannot deliver; retrying"
                            : "rejected messages become dead letters",
                    s->name, LOG_TEXT(error, strlen(error)));
    }
}

static void note_status(struct sink *s, const struct sink_report *report)
{
    note_error(s, report);
    s->status.retries += report->retry_count;
    s->reported = true;
    s->failing = report->failing;
    s->held = report->held;
    s->held_bytes = report->held_bytes;
}

/* True if the sink can get no message from its stream. */
static bool note_mismatch(struct sink *s, const struct group *g)
{
    struct sink_report report = {0};
    _Static_assert(sizeof report.retry_error >= STREAM_MISMATCH_SIZE,
                   "a report has room for the cause");
    bool found = stream_mismatch(g, report.retry_error);
    note_error(s, &report);
    return found;
}

/* Failing messages are in the window, in a proposal or in a side lane. */
static void review_state(struct sink *s, const struct group *g)
{
    bool failing =
        s->failing || s->spills > 0 || g->sides != NULL || note_mismatch(s, g);
    if (s->reported) {
        s->status.state = failing ? SINK_RETRYING : SINK_RUNNING;
    }
    if (s->failure_logged && s->status.state == SINK_RUNNING) {
        s->failure_logged = false;
        log_notice("sink", "no longer retrying sink=%s", s->name);
    }
}

static void on_report(void *owner, struct exchange_call *call)
{
    struct sink_report *report = (struct sink_report *)call;
    struct sink *s = call->arg;
    propose_results(s, report);
    s->fed -= report->released;
    s->fed_bytes -= report->released_bytes;
    if (report->ended) {
        sink_runner_destroy(s->runner);
        s->runner = NULL;
    } else if (report->screened) {
        note_error(s, report);
    } else if (!s->stopping) { /* an interrupted batch is no failure */
        note_status(s, report);
    }
    sink_report_free(report);
}

/* ---- starting and stopping */

static void start_runner(struct sink *s)
{
    const struct sink_runner_options opt = {.name = s->name,
                                            .options = buf_bytes(&s->options),
                                            .inbox = replica_inbox(s->replica),
                                            .on_report = on_report,
                                            .ctx = s};
    s->stopping = false;
    s->knows_cluster = false;
    s->cursor = 0;
    s->fed = 0;
    s->fed_bytes = 0;
    s->held = 0;
    s->held_bytes = 0;
    s->reported = false;
    s->runner = sink_runner_start(&opt);
    if (s->runner == NULL) {
        s->start_ms = clock_mono_ms() + START_RETRY_MS;
        s->status.state = SINK_RETRYING;
        note_error(s, &(struct sink_report){.retry_error = THREAD_START_ERROR});
        return;
    }
    log_info("sink", "started sink=%s", s->name);
}

void sink_configure(struct sink *s, const struct sink_record *record)
{
    const struct group *g =
        sink_group(replica_machine(s->replica), bytes_str(s->name));
    assert(g != NULL);
    if (g->row.key != s->group || record->paused != s->paused ||
        !bytes_equal(record->options, buf_bytes(&s->options))) {
        s->status.rejections = 0;
        s->status.unparsed = 0;
        stop_runner(s, SINK_STOP_GRACE_MS);
    }
    if (g->row.key != s->group || !s->wanted) {
        s->status = (struct sink_status){0};
        s->sample_ms = clock_mono_ms();
        s->sample_delivered = g->counts.delivered;
    }
    s->wanted = true;
    s->paused = record->paused;
    s->group = g->row.key;
    buf_clear(&s->options);
    buf_add(&s->options, record->options.p, record->options.len);
}

void sink_reopen(struct sink *s)
{
    if (s->runner != NULL && !s->stopping) {
        sink_runner_reopen(s->runner);
    }
}

void sink_withdraw(struct sink *s, uint32_t grace_ms)
{
    s->wanted = false;
    stop_runner(s, grace_ms);
}

/* ---- feeding */

struct feeding {
    struct sink *sink;
    uint64_t now_ms; /* cluster time */
    size_t count;
    struct sink_item items[FEED_MAX];
};

static void flush(struct feeding *f)
{
    if (f->count > 0) {
        sink_runner_feed(f->sink->runner, f->items, f->count);
        f->count = 0;
    }
}

static bool feed_entry(void *ctx, const struct group_entry *e)
{
    struct feeding *f = ctx;
    struct sink *s = f->sink;
    struct message *m = e->body->message;
    if (s->fed - s->held >= SINK_WINDOW ||
        s->fed_bytes - s->held_bytes >= SINK_WINDOW_BYTES) {
        return false;
    }
    s->cursor = e->row.key;
    if (m->expires_ms != 0 && m->expires_ms <= f->now_ms) {
        return true; /* the machine is about to drop it */
    }
    if (f->count == FEED_MAX) {
        flush(f);
    }
    f->items[f->count++] = (struct sink_item){.entry = e->row.key,
                                              .id = e->body->row.key,
                                              .message = message_ref(m),
                                              .attempt = e->deliveries};
    s->fed++;
    s->fed_bytes += message_size(m);
    return true;
}

static void name_cluster(struct sink *s)
{
    if (!s->knows_cluster) {
        struct cluster_status status;
        replica_status(s->replica, &status);
        sink_runner_name_cluster(s->runner, status.identity);
        s->knows_cluster = true;
    }
}

/* Whatever waits now is unconfirmed. If the first entry was fed before, its
 * result has had no effect. That entry then backs off, and newer ones go on. */
static void feed_from_start(struct feeding *f, const struct group *g)
{
    struct sink *s = f->sink;
    struct machine *m = replica_machine(s->replica);
    const struct stall_key key = {STALL_SINK, g->row.key};
    const struct group_entry *first = ordered_at(&g->waiting, ordered_first());
    bool repeats = first != NULL && first->row.key <= s->cursor;
    bool rewinds = f->now_ms >= stall_resume_ms(m, key);
    s->cursor = rewinds ? 0 : s->cursor;
    sink_entries(g, s->cursor, feed_entry, f);
    if (rewinds && s->fed > 0) {
        stall_note_at(m, key, !repeats, f->now_ms);
    }
}

static void feed(struct sink *s, const struct group *g)
{
    const struct group_entry *first = ordered_at(&g->waiting, ordered_first());
    struct feeding f; /* not zeroed: it is large, and this runs often */
    f.sink = s;
    f.now_ms = replica_now_ms(s->replica);
    f.count = 0;
    sink_runner_update(
        s->runner, first != NULL ? first->row.key : s->cursor + 1, f.now_ms);
    sink_runner_limit(s->runner, &g->policy);
    sink_runner_hold_limit(s->runner,
                           sink_hold_limit(replica_machine(s->replica), g));
    if (s->fed == 0 && s->proposals == 0) {
        feed_from_start(&f, g);
    } else {
        sink_entries(g, s->cursor, feed_entry, &f);
    }
    const struct group_entry *last = ordered_last(&g->waiting);
    sink_runner_note_backlog(s->runner,
                             g->lane != NULL ||
                                 (last != NULL && last->row.key > s->cursor));
    flush(&f);
}

static void sample_rate(struct sink *s, const struct group *g, uint64_t now_ms)
{
    if (now_ms - s->sample_ms >= RATE_PERIOD_MS) {
        s->status.rate = (double)(g->counts.delivered - s->sample_delivered) *
                         1000.0 / (double)(now_ms - s->sample_ms);
        s->sample_ms = now_ms;
        s->sample_delivered = g->counts.delivered;
    }
}

static void follow_deletions(struct sink *s, const struct group *g)
{
    uint64_t deleted = g->counts.dropped[GROUP_DROP_DRAINED];
    if (deleted != s->deleted) {
        send_entries(s);
    }
    s->deleted = deleted;
}

void sink_step(struct sink *s)
{
    uint64_t now_ms = clock_mono_ms();
    if (s->runner != NULL && s->stopping && now_ms >= s->interrupt_ms) {
        sink_runner_interrupt(s->runner);
    }
    if (!s->wanted) {
        return;
    }
    struct group *g =
        groups_get(machine_groups(replica_machine(s->replica)), s->group);
    assert(g != NULL);
    sample_rate(s, g, now_ms);
    follow_deletions(s, g);
    if (g->policy.paused) {
        stop_runner(s, SINK_STOP_GRACE_MS);
    } else if (s->runner == NULL && s->proposals == 0 && !s->paused &&
               now_ms >= s->start_ms) {
        start_runner(s);
    }
    if (s->runner != NULL && !s->stopping) {
        name_cluster(s);
        feed(s, g);
        review_state(s, g);
        sink_hold_note(g, s->held, s->held_bytes);
    } else {
        sink_hold_note(g, 0, 0);
    }
}

/* ---- reading */

const char *sink_name(const struct sink *s)
{
    return s->name;
}

const struct sink_status *sink_status(const struct sink *s)
{
    return &s->status;
}

bool sink_has_runner(const struct sink *s)
{
    return s->runner != NULL;
}

bool sink_is_finished(const struct sink *s)
{
    return !s->wanted && s->runner == NULL && s->proposals == 0;
}
