#include "cluster/net/link_queue.h"

#include "base/error.h"
#include "base/planted.h"

#include <assert.h>

/* Bits in the first byte of a WIRE_PING. Unknown bits are ignored. */
#define FEATURE_FRAGMENTS 1u

static size_t fifo_len(const struct link_fifo *f)
{
    return f->buf.len - f->start;
}

static struct bytes fifo_front(const struct link_fifo *f, size_t max)
{
    size_t len = fifo_len(f) < max ? fifo_len(f) : max;
    return len == 0 ? (struct bytes){0} : bytes_of(f->buf.data + f->start, len);
}

static void fifo_close(struct link_fifo *f)
{
    buf_close(&f->buf);
    f->start = 0;
}

static void fifo_consume(struct link_fifo *f, size_t bytes)
{
    assert(bytes <= fifo_len(f));
    f->start += bytes;
    if (fifo_len(f) == 0 && f->buf.cap > LINK_KEEP_BYTES) {
        fifo_close(f);
    } else if (f->start > fifo_len(f)) {
        buf_consume(&f->buf, f->start); /* moves less than was consumed */
        f->start = 0;
    }
}

void link_queue_init(struct link_queue *q)
{
    *q = (struct link_queue){0};
    send_window_init(&q->window);
}

void link_queue_close(struct link_queue *q)
{
    fifo_close(&q->out);
    fifo_close(&q->backlog);
    buf_close(&q->partial);
    link_queue_init(q);
}

void link_queue_announce(struct link_queue *q)
{
    link_queue_announce_hints(q, (struct bytes){0});
}

void link_queue_announce_hints(struct link_queue *q, struct bytes list)
{
    const uint8_t features = FEATURE_FRAGMENTS;
    wire_encode_parts(&q->out.buf, WIRE_PING,
                      bytes_of(&features, sizeof features), list);
}

/* ---- sending */

static bool has_room(const struct link_queue *q, size_t len)
{
    return len < WIRE_FRAME_MAX &&
           fifo_len(&q->out) + fifo_len(&q->backlog) + len <= LINK_OUT_MAX;
}

static bool fits_next_write(const struct link_queue *q, size_t len)
{
    return fifo_len(&q->backlog) == 0 && send_window_is_open(&q->window) &&
           fifo_len(&q->out) + len <= LINK_FRAGMENT_BYTES;
}

bool link_queue_add(struct link_queue *q, enum link_priority priority,
                    enum wire_kind kind, struct bytes head, struct bytes body)
{
    size_t len = WIRE_HEADER_LEN + head.len + body.len;
    if (!has_room(q, len)) {
        return false;
    }
    struct buf *to = &q->out.buf;
    if (priority == LINK_ORDERED && q->fragments && !PLANTED(no_overtaking)) {
        if (fits_next_write(q, len)) {
            send_window_add(&q->window, len);
        } else {
            to = &q->backlog.buf;
        }
    }
    wire_encode_parts(to, kind, head, body);
    return true;
}

size_t link_queue_backlog(const struct link_queue *q)
{
    if (q->fragments) {
        return fifo_len(&q->backlog);
    }
    size_t len = fifo_len(&q->out);
    return len > LINK_FRAGMENT_BYTES ? len - LINK_FRAGMENT_BYTES : 0;
}

static bool may_send_fragment(const struct link_queue *q)
{
    return fifo_len(&q->backlog) > 0 && send_window_is_open(&q->window);
}

bool link_queue_is_ready(const struct link_queue *q)
{
    return fifo_len(&q->out) > 0 || may_send_fragment(q);
}

static void add_mark(struct link_queue *q, enum wire_kind kind,
                     struct send_mark mark)
{
    wire_encode_header(&q->out.buf, kind, 3 * sizeof(uint64_t));
    buf_add_u64(&q->out.buf, mark.position);
    buf_add_u64(&q->out.buf, mark.sent_ms);
    buf_add_u64(&q->out.buf, mark.arrived_ms);
}

struct bytes link_queue_peek(struct link_queue *q, uint64_t now_ms)
{
    size_t pending = fifo_len(&q->out);
    if (may_send_fragment(q) && pending < LINK_FRAGMENT_BYTES / 2) {
        struct bytes fragment =
            fifo_front(&q->backlog, LINK_FRAGMENT_BYTES - pending);
        wire_encode(&q->out.buf, WIRE_FRAGMENT, fragment);
        send_window_add(&q->window, fragment.len);
        fifo_consume(&q->backlog, fragment.len);
    }
    struct send_mark mark;
    if (send_window_mark(&q->window, now_ms, &mark)) {
        add_mark(q, WIRE_MARK, mark);
    }
    return fifo_front(&q->out, SIZE_MAX);
}

void link_queue_consume(struct link_queue *q, size_t bytes)
{
    fifo_consume(&q->out, bytes);
}

/* ---- receiving */

static bool is_link_frame(uint8_t kind)
{
    return kind == WIRE_PING || kind == WIRE_FRAGMENT || kind == WIRE_MARK ||
           kind == WIRE_ECHO;
}

/* Makes room for all of an incomplete frame, and for what follows it in its
 * last fragment. Doubling could take twice that. wire_decode() has checked the
 * length. */
static void reserve_frame(struct buf *partial)
{
    struct reader in = reader_of(buf_bytes(partial));
    size_t len = reader_u32(&in);
    if (!in.failed) {
        (void)buf_reserve(partial,
                          len - reader_left(&in) + LINK_FRAGMENT_BYTES);
    }
}

/* The fragments form a second stream of frames; one may span several frames. */
static int receive_fragment(struct link_queue *q, struct bytes fragment,
                            const struct link_receiver *receiver)
{
    if (fragment.len == 0 || fragment.len > LINK_FRAGMENT_BYTES) {
        return ERR_CORRUPT;
    }
    if (receiver->progress != NULL) {
        receiver->progress(receiver->ctx);
    }
    buf_add(&q->partial, fragment.p, fragment.len);
    size_t used = 0;
    for (;;) {
        struct bytes rest =
            bytes_of(q->partial.data + used, q->partial.len - used);
        struct wire_frame frame;
        long len = wire_decode(&frame, rest, WIRE_FRAME_MAX);
        if (len < 0) {
            return (int)len;
        }
        if (len == 0) {
            break;
        }
        if (is_link_frame(frame.kind) ||
            !receiver->frame(receiver->ctx, &frame)) {
            return ERR_CORRUPT;
        }
        used += (size_t)len;
    }
    buf_consume(&q->partial, used);
    if (q->partial.len == 0 && q->partial.cap > LINK_KEEP_BYTES) {
        buf_close(&q->partial);
    }
    reserve_frame(&q->partial);
    return 0;
}

static int receive_mark(struct link_queue *q, const struct wire_frame *frame,
                        uint64_t now_ms)
{
    struct reader in = reader_of(frame->body);
    struct send_mark mark;
    mark.position = reader_u64(&in);
    mark.sent_ms = reader_u64(&in);
    mark.arrived_ms = reader_u64(&in);
    if (!reader_done(&in)) {
        return ERR_CORRUPT;
    }
    if (frame->kind == WIRE_ECHO) {
        bool has_backlog = fifo_len(&q->backlog) > 0;
        return send_window_ack(&q->window, mark, has_backlog, now_ms)
                   ? 0
                   : ERR_CORRUPT;
    }
    if (!has_room(q, WIRE_HEADER_LEN + frame->body.len)) {
        return ERR_TOOBIG;
    }
    mark.arrived_ms = now_ms;
    add_mark(q, WIRE_ECHO, mark);
    return 0;
}

static int receive_frame(struct link_queue *q, const struct wire_frame *frame,
                         uint64_t now_ms, const struct link_receiver *receiver)
{
    switch (frame->kind) {
    case WIRE_PING:
        if (frame->body.len > 0 && (frame->body.p[0] & FEATURE_FRAGMENTS)) {
            q->fragments = true;
        }
        if (frame->body.len > 1 && receiver->hints != NULL) {
            receiver->hints(receiver->ctx,
                            bytes_of(frame->body.p + 1, frame->body.len - 1));
        }
        return 0;
    case WIRE_FRAGMENT:
        return receive_fragment(q, frame->body, receiver);
    case WIRE_MARK:
    case WIRE_ECHO:
        return receive_mark(q, frame, now_ms);
    default:
        return receiver->frame(receiver->ctx, frame) ? 0 : ERR_CORRUPT;
    }
}

long link_queue_receive(struct link_queue *q, struct bytes in, uint64_t now_ms,
                        const struct link_receiver *receiver)
{
    size_t used = 0;
    while (used < in.len) {
        struct wire_frame frame;
        long len = wire_decode(&frame, bytes_of(in.p + used, in.len - used),
                               WIRE_FRAME_MAX);
        if (len < 0) {
            return len;
        }
        if (len == 0) {
            break;
        }
        int rc = receive_frame(q, &frame, now_ms, receiver);
        if (rc != 0) {
            return rc;
        }
        used += (size_t)len;
    }
    return (long)used;
}
