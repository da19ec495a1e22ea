#include "broker/net/connection_private.h"

#include "base/clock.h"
#include "base/counter.h"

#include <assert.h>

/* A broadcast takes one system call for each receiver. After so long, the other
 * clients get their turn. */
#define FLUSH_SLICE_US        5000U
#define WRITES_PER_CLOCK_READ 16U
/* Unwritten output per connection, on average, up to which that holds. */
#define POSTPONED_BYTES ((size_t)4096)

/* Bulk output is that with large payloads, which take long to write but cost
 * little memory to postpone. It gets this much time in each of three parts of a
 * turn: while input is handled, among the deliveries, and from its queue. */
#define BULK_SLICE_US 3000U
/* The slice while nothing is postponed. It is longer, because a payload that is
 * written later has left the CPU's cache. */
#define BULK_FIRST_SLICE_US 20000U
/* The queue gets as much time as the turn has taken, up to this. */
#define BULK_QUEUE_SLICE_MAX_US 20000U
/* Postponed output may grow to this part of max_output_bytes, and in any case
 * by BULK_SLACK_BYTES. The excess is written at once, which slows its publisher
 * down. */
#define BULK_OUTPUT_DIVISOR 4U
#define BULK_SLACK_BYTES    ((size_t)128 << 10)
/* No bulk output is postponed above this part of the ledger's limit, which is
 * half of where memory pressure begins. */
#define BULK_LEDGER_DIVISOR 4U

void connection_trace_blocked(struct connection *c)
{
    if (c->set->tracer != NULL && c->blocked) {
        const struct trace_end to = {c, c->session};
        tracer_blocked(c->set->tracer, &to, c->out.bytes);
    }
}

void connection_block(struct connection *c)
{
    c->blocked = true;
    c->out.postponed_max = 0;
    if (!c->mute) {
        c->writing = true;
        connection_watch(c);
    }
}

void connection_unblock(struct connection *c)
{
    c->blocked = false;
    c->writing = false;
}

void connection_forget_output(struct connection *c)
{
    connection_unblock(c);
    outbox_consume(&c->out, c->out.bytes);
}

static size_t iov_size(const struct iovec *iov, int n)
{
    size_t size = 0;
    for (int i = 0; i < n; i++) {
        size += iov[i].iov_len;
    }
    return size;
}

static void written(struct connection *c, size_t n)
{
    counter_add(COUNTER_BYTES_SENT, n);
    outbox_consume(&c->out, n);
    if (c->stalled) {
        /* Its input is not read: that it reads shows that it is alive. */
        c->seen_ms = (uint32_t)c->set->host->now_ms;
    }
}

/* What the stream has to write itself. */
static void write_own(struct connection *c)
{
    unsigned wants = c->stream.ops->wants(&c->stream);
    if ((wants & (STREAM_WANTS_OUTPUT | STREAM_DEAF)) == 0) {
        return;
    }
    if (c->stream.ops->write(&c->stream, NULL, 0) == STREAM_FAILED) {
        connection_break(c);
    } else {
        connection_heed_stream(c);
    }
}

static bool is_gone(const struct connection *c)
{
    return c->state == CONNECTION_DEAD || c->broken;
}

/* The next elements to write, with little more than `size` bytes. */
static int gather(const struct connection *c, struct iovec *iov, size_t size)
{
    bool pieces = (stream_wants(&c->stream) & STREAM_WANTS_PIECES) != 0;
    int count = outbox_iov_pieces(&c->out, pieces ? STREAM_PIECE_MAX : SIZE_MAX,
                                  iov, STREAM_IOV_MAX);
    if (size == c->out.bytes) {
        return count;
    }
    size_t left = size > OUTBOX_WRITE_AT ? size : OUTBOX_WRITE_AT;
    for (int i = 0; i < count; i++) {
        if (iov[i].iov_len >= left) {
            iov[i].iov_len = left;
            return i + 1;
        }
        left -= iov[i].iov_len;
    }
    return count;
}

/* Writes what is not postponed, as far as the peer takes it. */
static void write_due(struct connection *c)
{
    if (c->stream.ops->wants != NULL && !c->blocked && !is_gone(c)) {
        write_own(c);
    }
    if (is_gone(c)) {
        connection_forget_output(c); /* bounded, whatever is still added */
        return;
    }
    while (!c->blocked && c->out.bytes > c->out.postponed_max) {
        struct iovec iov[STREAM_IOV_MAX];
        int count = gather(c, iov, c->out.bytes - c->out.postponed_max);
        ssize_t n = c->stream.ops->write(&c->stream, iov, count);
        if (n == STREAM_FAILED) {
            connection_break(c);
            return;
        }
        size_t offered = iov_size(iov, count);
        if (n > 0 && c->set->tracer != NULL) {
            const struct trace_end to = {c, c->session};
            tracer_sent(c->set->tracer, &to, iov, (size_t)n);
        }
        if (n > 0) {
            written(c, (size_t)n);
        }
        connection_heed_stream(c);
        if (n == STREAM_AGAIN || (size_t)n < offered) {
            connection_block(c);
        }
    }
}

static bool is_bulk(const struct connection *c)
{
    return c->out.has_large && c->out.bytes >= OUTBOX_WRITE_AT && !c->blocked;
}

static void write_all(struct connection *c)
{
    c->out.postponed_max = 0;
    if (!is_bulk(c)) {
        write_due(c);
        return;
    }
    uint64_t began_us = clock_mono_us();
    write_due(c);
    c->set->bulk_us += clock_mono_us() - began_us;
}

static bool has_memory_for_bulk(const struct connections *cs)
{
    const struct ledger *l = &cs->host->pool.ledger;
    return l->limit == 0 || l->total <= l->limit / BULK_LEDGER_DIVISOR;
}

static bool should_postpone_bulk(const struct connection *c)
{
    uint64_t slice_us =
        c->set->bulk_behind ? BULK_SLICE_US : BULK_FIRST_SLICE_US;
    return c->set->bulk_us >= slice_us && is_bulk(c) &&
           c->state == CONNECTION_OPEN && !c->broken &&
           has_memory_for_bulk(c->set);
}

bool connections_defer_bulk(struct connections *cs)
{
    if (cs->bulk_us < BULK_SLICE_US || !has_memory_for_bulk(cs)) {
        return false;
    }
    cs->bulk_behind = true;
    return true;
}

static void postpone_bulk(struct connection *c)
{
    if (c->out.postponed_max != 0) {
        return;
    }
    c->set->bulk_behind = true;
    size_t part = c->set->host->limits.outbox_bytes_max / BULK_OUTPUT_DIVISOR;
    size_t max = c->out.bytes + BULK_SLACK_BYTES;
    max = max > part ? max : part;
    c->out.postponed_max = max < UINT32_MAX ? (uint32_t)max : UINT32_MAX;
    c->out.awaited = true; /* the session may find no room meanwhile */
    outbox_mark_delivery(&c->out);
}

static void queue_bulk(struct connection *c)
{
    postpone_bulk(c);
    outbox_unmark(&c->out);
    c->out.mark = OUTBOX_DELIVERIES; /* further output keeps this place */
    list_push_back(&c->set->bulk, &c->out.dirty);
}

/* Output of up to twice the input that is being handled is written at once.
 * That takes about as long as the read did, and frees the payload. */
void connection_write(struct connection *c)
{
    if (c->out.bytes <= c->set->bulk_credit) {
        c->set->bulk_credit -= c->out.bytes;
        write_due(c);
    } else if (should_postpone_bulk(c)) {
        postpone_bulk(c);
        write_due(c);
    } else {
        write_all(c);
    }
}

/* A peer that sends but does not read is not read either: what it causes (acks,
 * pings) has to be bounded too. */
static void judge_stalled(struct connection *c)
{
    size_t limit = c->set->host->limits.outbox_bytes_max;
    bool stalled = c->blocked && c->out.bytes > limit;
    if (stalled != c->stalled) {
        c->stalled = stalled;
        connection_set_reading(c);
    }
}

void connection_flush(struct connection *c)
{
    size_t limit = c->set->host->limits.outbox_bytes_max;
    bool was_full = c->writing || c->out.awaited || c->out.bytes > limit;
    write_all(c);
    if (is_gone(c)) {
        return;
    }
    if (c->out.bytes == 0 && !c->blocked) {
        connection_unblock(c);
    }
    judge_stalled(c);
    if (c->state == CONNECTION_OPEN && was_full && !c->blocked) {
        session_writable(c->session);
    }
    if (c->state == CONNECTION_DRAINING && c->out.bytes == 0) {
        connection_drained(c);
    }
}

void connection_on_writable(struct connection *c)
{
    connections_wake(c->set);
    connection_trace_blocked(c);
    c->blocked = false;
    if (c->state == CONNECTION_OPENING) {
        connection_step_opening(c);
        return;
    }
    if (c->deaf) {
        c->deaf = false;
        connection_on_readable(c);
    }
    /* Postponing must not lift the limit of a client that has reached it. */
    if (should_postpone_bulk(c) &&
        c->out.bytes <= c->set->host->limits.outbox_bytes_max) {
        connection_unblock(c);
        queue_bulk(c);
    } else {
        connection_flush(c);
    }
}

static struct connection *of_link(struct list *link)
{
    return container_of(link, struct connection, out.dirty);
}

/* A larger backlog must slow its publishers down, or it would grow. */
static bool may_postpone(const struct connections *cs)
{
    const struct ledger *ledger = &cs->host->pool.ledger;
    return !ledger->pressure && ledger->bytes <= cs->count * POSTPONED_BYTES;
}

/* Writes `marked` for at most `slice_us`, and postpones the rest. What is marked
 * meanwhile waits for the next turn. */
static void flush_list(struct connections *cs, struct list *marked,
                       uint64_t slice_us)
{
    if (list_empty(marked)) {
        return;
    }
    struct list now;
    list_init(&now);
    list_splice_back(&now, marked);
    uint64_t began_us = 0;
    for (unsigned n = 1; !list_empty(&now); n++) {
        if (n % WRITES_PER_CLOCK_READ == 0) {
            uint64_t now_us = clock_mono_us();
            began_us = began_us != 0 ? began_us : now_us;
            if (now_us - began_us > slice_us && may_postpone(cs)) {
                list_splice_back(&cs->postponed, &now);
                return;
            }
        }
        struct connection *c = of_link(now.next);
        outbox_unmark(&c->out);
        if (c->blocked) {
            judge_stalled(c);
        } else if (slice_us != UINT64_MAX && should_postpone_bulk(c)) {
            queue_bulk(c);
        } else {
            connection_flush(c);
        }
    }
}

static void flush_bulk(struct connections *cs)
{
    if (list_empty(&cs->bulk)) {
        return;
    }
    uint64_t slice_us = (clock_boot_ms() - cs->host->now_ms) * 1000;
    slice_us = slice_us < BULK_SLICE_US             ? BULK_SLICE_US
               : slice_us < BULK_QUEUE_SLICE_MAX_US ? slice_us
                                                    : BULK_QUEUE_SLICE_MAX_US;
    uint64_t until_us = clock_mono_us() + slice_us;
    do {
        struct connection *c = of_link(cs->bulk.next);
        outbox_unmark(&c->out);
        connection_flush(c);
    } while (!list_empty(&cs->bulk) &&
             (clock_mono_us() < until_us || !has_memory_for_bulk(cs)));
}

void connections_flush(struct connections *cs)
{
    cs->bulk_us = 0;
    flush_list(cs, &cs->host->pool.deliveries, FLUSH_SLICE_US);
    flush_list(cs, &cs->host->pool.acks, UINT64_MAX);
    flush_list(cs, &cs->postponed, FLUSH_SLICE_US);
    flush_bulk(cs);
    cs->bulk_behind = !list_empty(&cs->bulk);
    cs->bulk_us = 0;
}
