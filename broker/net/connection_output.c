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

void connection_trace_blocked(struct connection *c)
{
    if (c->set->tracer != NULL && c->blocked) {
        const struct trace_end to = {c, c->session};
        tracer_blocked(c->set->tracer, &to, c->out.bytes);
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
    connection_flush(c);
}

void connection_block(struct connection *c)
{
    c->blocked = true;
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

void connection_write(struct connection *c)
{
    if (c->stream.ops->wants != NULL && !c->blocked && !is_gone(c)) {
        write_own(c);
    }
    if (is_gone(c)) {
        connection_forget_output(c); /* bounded, whatever is still added */
        return;
    }
    while (!c->blocked && c->out.bytes > 0) {
        struct iovec iov[STREAM_IOV_MAX];
        int count = outbox_iov(&c->out, iov, STREAM_IOV_MAX);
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
    connection_write(c);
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
        } else {
            connection_flush(c);
        }
    }
}

void connections_flush(struct connections *cs)
{
    flush_list(cs, &cs->host->pool.deliveries, FLUSH_SLICE_US);
    flush_list(cs, &cs->host->pool.acks, UINT64_MAX);
    flush_list(cs, &cs->postponed, FLUSH_SLICE_US);
}
