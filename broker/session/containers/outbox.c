#include "broker/session/containers/outbox.h"

#include "base/mem.h"

#include <assert.h>
#include <stdalign.h>
#include <string.h>

/* A buffer. A cut is recorded inside the buffer itself, behind the bytes that
 * go out before it, so that a reference costs no allocation. */
struct outbox_segment {
    struct outbox_segment *next;
    uint32_t start;    /* first unwritten byte */
    uint32_t end;      /* behind the last byte; of the last segment: tail */
    uint32_t cut;      /* offset of the first cut, NO_CUT */
    uint32_t last_cut; /* of the last one */
    uint32_t class;
    alignas(8) uint8_t bytes[];
};

#define NO_CUT UINT32_MAX

struct cut {
    struct message *message; /* a reference */
    const uint8_t *p;        /* unwritten part of its payload */
    uint32_t len;
    uint32_t at;   /* the bytes before it end here */
    uint32_t next; /* offset of the next cut of the buffer, NO_CUT */
};

#define CLASSES 4u
static const uint32_t class_size[CLASSES] = {2048, 8192, 32768,
                                             OUTBOX_RESERVE_MAX};
/* Room for a cut with its alignment. */
#define CUT_ROOM (sizeof(struct cut) + alignof(struct cut))

/* ---- pool */

void outbox_pool_init(struct outbox_pool *p, size_t keep_bytes)
{
    *p = (struct outbox_pool){.free_bytes_max = keep_bytes};
    list_init(&p->deliveries);
    list_init(&p->acks);
}

void outbox_pool_close(struct outbox_pool *p)
{
    assert(list_empty(&p->deliveries) && list_empty(&p->acks));
    for (unsigned i = 0; i < CLASSES; i++) {
        while (p->free[i] != NULL) {
            struct outbox_segment *s = p->free[i];
            p->free[i] = s->next;
            mem_free(s);
        }
    }
    p->free_bytes = 0;
    ledger_close(&p->ledger);
}

static struct outbox_segment *segment_get(struct outbox_pool *p, unsigned class)
{
    struct outbox_segment *s = p->free[class];
    if (s != NULL) {
        p->free[class] = s->next;
        p->free_bytes -= class_size[class];
    } else {
        s = mem_alloc(sizeof *s + class_size[class]);
    }
    s->next = NULL;
    s->start = 0;
    s->end = 0;
    s->cut = NO_CUT;
    s->last_cut = NO_CUT;
    s->class = class;
    ledger_add(&p->ledger, class_size[class]);
    return s;
}

static void segment_put(struct outbox_pool *p, struct outbox_segment *s)
{
    size_t size = class_size[s->class];
    ledger_subtract(&p->ledger, size);
    if (p->free_bytes + size > p->free_bytes_max) {
        mem_free(s);
        return;
    }
    s->next = p->free[s->class];
    p->free[s->class] = s;
    p->free_bytes += size;
}

static struct cut *cut_at(const struct outbox_segment *s, uint32_t offset)
{
    return offset == NO_CUT
               ? NULL
               : (struct cut *)(void *)((uint8_t *)(uintptr_t)s->bytes +
                                        offset);
}

/* ---- outbox */

void outbox_init(struct outbox *o, struct outbox_pool *p)
{
    *o = (struct outbox){.pool = p};
    list_init(&o->dirty);
}

static void release_all(struct outbox *o)
{
    while (o->first != NULL) {
        struct outbox_segment *s = o->first;
        o->first = s->next;
        for (struct cut *c = cut_at(s, s->cut); c != NULL;
             c = cut_at(s, c->next)) {
            ledger_release(&o->pool->ledger, c->message);
            message_unref(c->message);
        }
        segment_put(o->pool, s);
    }
    o->last = NULL;
    o->tail = NULL;
    o->tail_end = NULL;
    o->bytes = 0;
    o->postponed_max = 0;
    o->has_large = false;
}

void outbox_close(struct outbox *o)
{
    outbox_unmark(o);
    release_all(o);
}

static uint32_t segment_end(const struct outbox *o,
                            const struct outbox_segment *s)
{
    return s == o->last ? (uint32_t)(o->tail - s->bytes) : s->end;
}

/* The more there is, the larger the next buffer; the largest only for what
 * does not fit or for a receiver that lags. */
static unsigned class_for(const struct outbox *o, size_t n)
{
    unsigned class = o->bytes < class_size[0] / 2 ? 0
                     : o->bytes < class_size[1]   ? 1
                     : o->bytes < class_size[3]   ? 2
                                                  : 3;
    if (o->postponed_max != 0 && class > o->last->class + 1) {
        class = o->last->class + 1; /* most of its bytes are referenced */
    }
    while (class_size[class] < n) {
        class ++;
    }
    return class;
}

uint8_t *outbox_grow(struct outbox *o, size_t n)
{
    assert(n <= OUTBOX_RESERVE_MAX);
    size_t write_at = o->pool->ledger.pressure ? 1 : OUTBOX_WRITE_AT;
    if (o->bytes >= write_at && o->pool->write != NULL) {
        o->pool->write(o);
        if ((size_t)(o->tail_end - o->tail) >= n) {
            return o->tail;
        }
    }
    struct outbox_segment *s = segment_get(o->pool, class_for(o, n));
    if (o->last == NULL) {
        o->first = s;
    } else {
        o->last->end = segment_end(o, o->last);
        o->last->next = s;
    }
    o->last = s;
    o->tail = s->bytes;
    o->tail_end = s->bytes + class_size[s->class];
    return o->tail;
}

void outbox_add(struct outbox *o, const void *p, size_t n)
{
    const uint8_t *from = p;
    while (n > 0) {
        size_t room = (size_t)(o->tail_end - o->tail);
        if (room == 0 || (room < n && n <= class_size[0])) {
            size_t want = n < OUTBOX_RESERVE_MAX ? n : OUTBOX_RESERVE_MAX;
            (void)outbox_grow(o, want); /* at o->tail */
            room = (size_t)(o->tail_end - o->tail);
        }
        size_t part = n < room ? n : room;
        memcpy(o->tail, from, part);
        outbox_commit(o, part);
        from += part;
        n -= part;
    }
}

static bool may_batch(const struct outbox *o)
{
    const struct outbox_pool *p = o->pool;
    return !p->ledger.pressure && p->ledger.bytes < p->batch_bytes &&
           o->bytes < p->batch_bytes;
}

/* The payload of `m` goes out behind what there is so far. */
static void add_reference(struct outbox *o, struct message *m)
{
    struct bytes payload = message_payload(m);
    (void)outbox_reserve(o, CUT_ROOM); /* the place is found below */
    struct outbox_segment *s = o->last;
    uint32_t at = (uint32_t)(o->tail - s->bytes);
    uint32_t align = (uint32_t)alignof(struct cut);
    uint32_t offset = (at + align - 1) & ~(align - 1);
    struct cut *c = cut_at(s, offset);
    *c = (struct cut){.message = message_ref(m),
                      .p = payload.p,
                      .len = (uint32_t)payload.len,
                      .at = at,
                      .next = NO_CUT};
    if (s->last_cut == NO_CUT) {
        s->cut = offset;
    } else {
        cut_at(s, s->last_cut)->next = offset;
    }
    s->last_cut = offset;
    ledger_hold(&o->pool->ledger, m);
    o->tail = s->bytes + offset + sizeof *c;
    o->bytes += payload.len;
    o->has_large |= payload.len >= OUTBOX_LARGE_PAYLOAD;
    if (o->bytes >= OUTBOX_WRITE_AT && !may_batch(o) &&
        o->pool->write != NULL) {
        o->pool->write(o);
    }
}

/* The PUBLISH without its payload: encoded as if it had none, then the
 * remaining length is put right. */
static void encode_head(struct buf *out, const struct message *m,
                        const struct message_delivery *d)
{
    struct message *bare = message_create(
        &(struct message_parts){.topic = message_topic(m),
                                .properties = message_properties(m),
                                .qos = m->qos,
                                .published_ms = m->published_ms,
                                .expires_ms = m->expires_ms});
    message_publish_encode(out, bare, d);
    message_unref(bare);

    struct packet_header h;
    ssize_t parsed = packet_header_decode(&h, out->data, out->len, NULL);
    assert(parsed == h.size && out->len == h.size + h.remaining);
    uint8_t fixed[5] = {out->data[0]};
    const uint8_t *end =
        packet_varint_put(fixed + 1, h.remaining + m->payload_len);
    size_t size = (size_t)(end - fixed);
    buf_reserve(out, size - h.size);
    memmove(out->data + size, out->data + h.size, h.remaining);
    memcpy(out->data, fixed, size);
    out->len = size + h.remaining;
}

/* More than message_publish_encode() will need for all but topic, properties
 * and payload: fixed header 5, topic length 2, id 2, property length 4,
 * alias 3, expiry 5. */
#define PUBLISH_FRAME       21u
#define SUBSCRIPTION_ID_MAX 5u

void outbox_publish(struct outbox *o, struct message *m,
                    const struct message_delivery *d)
{
    bool copy = m->payload_len <= OUTBOX_COPY_MAX;
    size_t bound = PUBLISH_FRAME + (size_t)m->topic_len + m->properties_len +
                   (copy ? m->payload_len : 0) +
                   d->subscription_id_count * SUBSCRIPTION_ID_MAX;
    struct buf head = {0};
    bool direct = bound <= OUTBOX_RESERVE_MAX;
    if (direct) {
        /* Encoded in place: the capacity suffices, so buf never grows. */
        head.data = outbox_reserve(o, bound);
        head.cap = bound;
    }
    if (copy) {
        message_publish_encode(&head, m, d);
    } else {
        encode_head(&head, m, d);
    }
    if (direct) {
        assert(head.cap == bound);
        outbox_commit(o, head.len);
    } else {
        outbox_add(o, head.data, head.len);
        buf_close(&head);
    }
    if (!copy) {
        add_reference(o, m);
    }
}

/* ---- flush */

void outbox_mark(struct outbox *o, enum outbox_mark mark)
{
    outbox_unmark(o);
    o->mark = (uint8_t)mark;
    if (mark == OUTBOX_DELIVERIES) {
        list_push_front(&o->pool->deliveries, &o->dirty);
    } else if (mark == OUTBOX_ACKS) {
        list_push_back(&o->pool->acks, &o->dirty);
    }
}

void outbox_unmark(struct outbox *o)
{
    o->mark = OUTBOX_CLEAN;
    list_remove(&o->dirty);
}

/* Fills elements from `iov` up to `end`; returns the next one. */
static struct iovec *iov_add(struct iovec *iov, const struct iovec *end,
                             const uint8_t *p, size_t len, size_t piece_max)
{
    while (len > 0 && iov < end) {
        size_t part = len < piece_max ? len : piece_max;
        *iov++ =
            (struct iovec){.iov_base = (void *)(uintptr_t)p, .iov_len = part};
        p += part;
        len -= part;
    }
    return iov;
}

static __attribute__((noinline)) int
fill_iov(const struct outbox *o, size_t piece_max, struct iovec *iov, int max)
{
    struct iovec *at = iov;
    const struct iovec *end = iov + max;
    for (const struct outbox_segment *s = o->first; s != NULL && at < end;
         s = s->next) {
        uint32_t from = s->start;
        const struct cut *c = cut_at(s, s->cut);
        while (c != NULL && at < end) {
            at = iov_add(at, end, s->bytes + from, c->at - from, piece_max);
            at = iov_add(at, end, c->p, c->len, SIZE_MAX);
            from = (uint32_t)((const uint8_t *)(c + 1) - s->bytes);
            c = cut_at(s, c->next);
        }
        at = iov_add(at, end, s->bytes + from, segment_end(o, s) - from,
                     piece_max);
    }
    return (int)(at - iov);
}

int outbox_iov_pieces(const struct outbox *o, size_t piece_max,
                      struct iovec *iov, int max)
{
    const struct outbox_segment *s = o->first;
    if (s == NULL || s->next != NULL || s->cut != NO_CUT || max < 1 ||
        o->bytes == 0 || o->bytes > piece_max) {
        return fill_iov(o, piece_max, iov, max);
    }
    iov[0] =
        (struct iovec){.iov_base = (void *)(uintptr_t)(s->bytes + s->start),
                       .iov_len = o->bytes};
    return 1;
}

int outbox_iov(const struct outbox *o, struct iovec *iov, int max)
{
    return outbox_iov_pieces(o, SIZE_MAX, iov, max);
}

/* Takes at most n bytes from the front of the first segment; returns how many
 * were taken, 0 when nothing is left in it. */
static size_t consume_first(struct outbox *o, size_t n)
{
    struct outbox_segment *s = o->first;
    struct cut *c = cut_at(s, s->cut);
    uint32_t until = c != NULL ? c->at : segment_end(o, s);
    size_t have = until - s->start;
    if (have > 0) {
        size_t part = n < have ? n : have;
        s->start += (uint32_t)part;
        return part;
    }
    if (c == NULL) {
        return 0;
    }
    size_t part = n < c->len ? n : c->len;
    c->p += part;
    c->len -= (uint32_t)part;
    if (c->len == 0) {
        ledger_release(&o->pool->ledger, c->message);
        message_unref(c->message);
        s->start = (uint32_t)((uint8_t *)(c + 1) - s->bytes);
        s->cut = c->next;
        if (s->cut == NO_CUT) {
            s->last_cut = NO_CUT;
        }
    }
    return part;
}

void outbox_consume(struct outbox *o, size_t n)
{
    assert(n <= o->bytes);
    if (n == o->bytes) {
        release_all(o);
        return;
    }
    o->bytes -= n;
    while (n > 0) {
        size_t part = consume_first(o, n);
        n -= part;
        if (part == 0) {
            struct outbox_segment *s = o->first;
            assert(s != o->last);
            o->first = s->next;
            segment_put(o->pool, s);
        }
    }
}
