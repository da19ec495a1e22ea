#include "cluster/net/link_queue.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"

#include <criterion/criterion.h>

#define MEGABYTE ((size_t)1000 * 1000)
#define LARGE    (15 * MEGABYTE)

enum { CHUNKS_MAX = 1 << 14 };

/* One direction of a path that buffers without limit, as a proxy may. */
struct path {
    struct chunk {
        uint64_t arrives_us;
        struct buf bytes;
    } chunks[CHUNKS_MAX];
    size_t first, next;
    uint64_t busy_us;
};

/* Frames of kind WIRE_CORE are control frames here, and WIRE_REQUEST ordered.
 * A body starts with the frame's number in its priority, the number of control
 * frames before it, and the time. */
struct end {
    struct link_queue queue;
    struct buf in;
    struct path path; /* to the other end */
    uint64_t sent[2], received[2];
    uint64_t received_bytes, longest_control_ms, fragments;
};

static struct end left, right;
static uint64_t now_ms = 1000;
static uint64_t bytes_per_ms, delay_ms;
static uint8_t *filler;

static void set_up(void)
{
    link_queue_init(&left.queue);
    link_queue_init(&right.queue);
    filler = mem_alloc(WIRE_FRAME_MAX);
    struct rand rand;
    rand_seed(&rand, 1);
    for (size_t i = 0; i < LARGE; i += sizeof(uint64_t)) {
        uint64_t word = rand_u64(&rand);
        memcpy(filler + i, &word, sizeof word);
    }
}

static void end_close(struct end *e)
{
    link_queue_close(&e->queue);
    buf_close(&e->in);
    for (size_t i = e->path.first; i < e->path.next; i++) {
        buf_close(&e->path.chunks[i % CHUNKS_MAX].bytes);
    }
}

static void tear_down(void)
{
    end_close(&left);
    end_close(&right);
    mem_free(filler);
}

TestSuite(link_queue, .init = set_up, .fini = tear_down);

static bool add(struct end *e, enum link_priority priority, size_t len)
{
    uint64_t head[3] = {e->sent[priority], e->sent[LINK_CONTROL], now_ms};
    enum wire_kind kind = priority == LINK_CONTROL ? WIRE_CORE : WIRE_REQUEST;
    bool added =
        link_queue_add(&e->queue, priority, kind, bytes_of(head, sizeof head),
                       bytes_of(filler, len));
    e->sent[priority] += added;
    return added;
}

static bool on_frame(void *ctx, const struct wire_frame *frame)
{
    struct end *e = ctx;
    uint64_t head[3];
    if (frame->body.len < sizeof head) {
        return false;
    }
    memcpy(head, frame->body.p, sizeof head);
    size_t len = frame->body.len - sizeof head;
    bool is_control = frame->kind == WIRE_CORE;
    uint64_t *received = &e->received[is_control ? LINK_CONTROL : LINK_ORDERED];
    cr_assert_geq(e->received[LINK_CONTROL], head[1], "control was overtaken");
    cr_assert_eq(head[0], *received);
    cr_assert_eq(memcmp(frame->body.p + sizeof head, filler, len), 0);
    ++*received;
    e->received_bytes += len;
    if (is_control && now_ms - head[2] > e->longest_control_ms) {
        e->longest_control_ms = now_ms - head[2];
    }
    return true;
}

static void on_progress(void *ctx)
{
    ((struct end *)ctx)->fragments++;
}

static long receive(struct end *e, struct bytes bytes)
{
    struct link_receiver receiver = {
        .frame = on_frame, .progress = on_progress, .ctx = e};
    buf_add(&e->in, bytes.p, bytes.len);
    long used =
        link_queue_receive(&e->queue, buf_bytes(&e->in), now_ms, &receiver);
    buf_consume(&e->in, used > 0 ? (size_t)used : 0);
    return used;
}

/* Moves up to `max` bytes at once. */
static void transfer(struct end *from, struct end *to, size_t max)
{
    struct bytes next = link_queue_peek(&from->queue, now_ms);
    next.len = next.len < max ? next.len : max;
    cr_assert_geq(receive(to, next), 0);
    link_queue_consume(&from->queue, next.len);
}

static void announce(void)
{
    link_queue_announce(&left.queue);
    link_queue_announce(&right.queue);
    transfer(&left, &right, SIZE_MAX);
    transfer(&right, &left, SIZE_MAX);
}

static void path_step(struct end *from, struct end *to)
{
    struct path *p = &from->path;
    while (link_queue_is_ready(&from->queue)) {
        struct bytes next = link_queue_peek(&from->queue, now_ms);
        p->busy_us = p->busy_us > now_ms * 1000 ? p->busy_us : now_ms * 1000;
        p->busy_us += next.len * 1000 / bytes_per_ms;
        struct chunk *chunk = &p->chunks[p->next++ % CHUNKS_MAX];
        *chunk = (struct chunk){.arrives_us = p->busy_us + delay_ms * 1000};
        buf_add(&chunk->bytes, next.p, next.len);
        link_queue_consume(&from->queue, next.len);
    }
    for (; p->first < p->next; p->first++) {
        struct chunk *chunk = &p->chunks[p->first % CHUNKS_MAX];
        if (chunk->arrives_us > now_ms * 1000) {
            break;
        }
        cr_assert_geq(receive(to, buf_bytes(&chunk->bytes)), 0);
        buf_close(&chunk->bytes);
    }
}

/* Sends `count` frames, with a control frame every 10 ms beside them. Returns
 * the milliseconds until all have arrived. */
static uint64_t send_over_path(size_t count, size_t len)
{
    uint64_t start_ms = now_ms;
    right.longest_control_ms = 0;
    for (size_t i = 0; i < count; i++) {
        cr_assert(add(&left, LINK_ORDERED, len));
    }
    while (right.received[LINK_ORDERED] < left.sent[LINK_ORDERED]) {
        cr_assert_lt(++now_ms, start_ms + 60000, "the transfer is stuck");
        cr_assert(now_ms % 10 != 0 || add(&left, LINK_CONTROL, 50));
        path_step(&left, &right);
        path_step(&right, &left);
    }
    return now_ms - start_ms;
}

/* The path is used well, and control frames wait briefly. */
static void assert_transfer(uint64_t mbit, uint64_t one_way_ms, size_t count,
                            size_t len)
{
    bytes_per_ms = mbit * 125;
    delay_ms = one_way_ms;
    uint64_t ideal_ms = count * len / bytes_per_ms;
    uint64_t took_ms = send_over_path(count, len);
    cr_assert_leq(took_ms, ideal_ms * 11 / 10 + 20 * (one_way_ms + 1),
                  "%d Mbit/s: %d ms", (int)mbit, (int)took_ms);
    uint64_t wait_ms = right.longest_control_ms - one_way_ms;
    uint64_t least_window_ms = SEND_WINDOW_MIN_BYTES / bytes_per_ms;
    cr_assert_leq(wait_ms, 150 + 2 * one_way_ms + 2 * least_window_ms,
                  "%d Mbit/s: waited %d ms", (int)mbit, (int)wait_ms);
}

Test(link_queue, control_frames_do_not_wait_for_a_large_frame)
{
    announce();
    assert_transfer(100, 20, 1, LARGE);
    cr_assert_geq(right.fragments, LARGE / LINK_FRAGMENT_BYTES);
}

Test(link_queue, control_frames_do_not_wait_for_many_small_frames)
{
    announce();
    assert_transfer(100, 20, 15000, 1000);
}

Test(link_queue, the_window_follows_a_path_that_changes)
{
    static const uint64_t paths[][2] = {
        {10000, 0}, {10, 20}, {1000, 40}, {100, 1}, {100, 200}, {30, 5},
    };
    announce();
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        assert_transfer(paths[i][0], paths[i][1], 1, LARGE);
        for (unsigned ms = 0; ms < 2 * SEND_WINDOW_IDLE_MS; ms++, now_ms++) {
            path_step(&left, &right);
            path_step(&right, &left);
        }
    }
}

/* Neither direction may take the other's queue for a longer path. */
Test(link_queue, delay_stays_bounded_under_lasting_load_in_both_directions)
{
    announce();
    bytes_per_ms = 12500;
    delay_ms = 20;
    for (unsigned ms = 0; ms < 20000; ms++, now_ms++) {
        struct end *e = ms % 2 == 0 || ms < 1000 ? &left : &right;
        if (link_queue_backlog(&e->queue) < MEGABYTE) {
            cr_assert(add(e, LINK_ORDERED, MEGABYTE));
        }
        cr_assert(ms % 10 > 1 || add(e, LINK_CONTROL, 50));
        path_step(&left, &right);
        path_step(&right, &left);
    }
    cr_assert_leq(left.longest_control_ms, 150);
    cr_assert_leq(right.longest_control_ms, 150);
    /* 70 % of the capacity: echoes wait in the queue of the other direction. */
    cr_assert_geq(left.received_bytes, 175 * MEGABYTE);
    cr_assert_geq(right.received_bytes, 175 * MEGABYTE);
}

/* Two links of one node share its uplink. The second starts later, and so
 * never sees the path without the queue of the first. */
Test(link_queue, delay_stays_bounded_when_two_links_share_a_queue)
{
    static struct end second, second_peer;
    link_queue_init(&second.queue);
    link_queue_init(&second_peer.queue);
    link_queue_announce(&second_peer.queue);
    transfer(&second_peer, &second, SIZE_MAX);
    announce();
    bytes_per_ms = 12500;
    delay_ms = 20;
    for (unsigned ms = 0; ms < 40000; ms++, now_ms++) {
        struct end *e = ms % 2 == 0 || ms < 1000 ? &left : &second;
        if (link_queue_backlog(&e->queue) < MEGABYTE) {
            cr_assert(add(e, LINK_ORDERED, MEGABYTE));
        }
        cr_assert(ms % 10 != 0 || add(&left, LINK_CONTROL, 50));
        path_step(&left, &right);
        second.path.busy_us = left.path.busy_us;
        path_step(&second, &second_peer);
        left.path.busy_us = second.path.busy_us;
        path_step(&right, &left);
        path_step(&second_peer, &second);
    }
    cr_assert_leq(right.longest_control_ms, 300);
    cr_assert_geq(right.received_bytes + second_peer.received_bytes,
                  450 * MEGABYTE);
    end_close(&second);
    end_close(&second_peer);
}

Test(link_queue, small_frames_go_whole_in_one_write)
{
    announce();
    for (int i = 0; i < 100; i++) {
        cr_assert(add(&left, LINK_ORDERED, 100));
    }
    cr_assert_eq(link_queue_backlog(&left.queue), 0);
    transfer(&left, &right, SIZE_MAX);
    cr_assert_eq(right.received[LINK_ORDERED], 100);
    cr_assert_eq(right.fragments, 0);
    cr_assert_not(link_queue_is_ready(&right.queue));
}

/* The announcement also arrives at a random moment. */
Test(link_queue, order_holds_for_any_sizes_and_partial_writes)
{
    struct rand rand;
    rand_seed(&rand, 7);
    struct end *ends[2] = {&left, &right};
    for (int round = 0; round < 20; round++) {
        link_queue_announce(&left.queue);
        link_queue_announce(&right.queue);
        for (int i = 0; i < 1000; i++, now_ms += rand_below(&rand, 20)) {
            uint64_t side = rand_below(&rand, 2);
            size_t len = rand_below(&rand, 1u << rand_below(&rand, 19));
            uint64_t action = rand_below(&rand, 4);
            if (action < 2) {
                transfer(ends[side], ends[1 - side], len);
            } else if (action == 2) {
                cr_assert(add(ends[side], LINK_ORDERED, len));
            } else {
                cr_assert(add(ends[side], LINK_CONTROL, len % 200));
            }
        }
        while (link_queue_is_ready(&left.queue) ||
               link_queue_is_ready(&right.queue)) {
            transfer(&left, &right, SIZE_MAX);
            transfer(&right, &left, SIZE_MAX);
        }
        cr_assert_arr_eq(left.sent, right.received, sizeof left.sent);
        cr_assert_arr_eq(right.sent, left.received, sizeof left.sent);
        link_queue_close(&left.queue);
        link_queue_close(&right.queue);
    }
}

Test(link_queue, an_older_peer_gets_whole_frames_in_order)
{
    static const uint8_t empty_ping[] = {0, 0, 0, 1, WIRE_PING};
    link_queue_announce(&left.queue);
    cr_assert_gt(receive(&left, bytes_of(empty_ping, sizeof empty_ping)), 0);
    cr_assert(add(&left, LINK_ORDERED, LARGE));
    cr_assert(add(&left, LINK_CONTROL, 10));
    cr_assert_gt(link_queue_backlog(&left.queue), LARGE - LINK_FRAGMENT_BYTES);
    struct bytes out = link_queue_peek(&left.queue, now_ms);
    static const uint8_t kinds[] = {WIRE_PING, WIRE_REQUEST, WIRE_CORE};
    for (size_t i = 0; i < sizeof kinds; i++) {
        struct wire_frame frame;
        long len = wire_decode(&frame, out, WIRE_FRAME_MAX);
        cr_assert_gt(len, 0);
        cr_assert_eq(frame.kind, kinds[i]);
        out = bytes_of(out.p + len, out.len - (size_t)len);
    }
    cr_assert_eq(out.len, 0);
}

Test(link_queue, frames_beyond_the_limits_are_refused)
{
    announce();
    cr_assert_not(add(&left, LINK_ORDERED, WIRE_FRAME_MAX));
    for (size_t i = 0; i < LINK_OUT_MAX / LARGE; i++) {
        cr_assert(add(&left, LINK_ORDERED, LARGE));
    }
    cr_assert_not(add(&left, LINK_ORDERED, LARGE));
    cr_assert(add(&left, LINK_CONTROL, 10));
}

static long receive_alone(enum wire_kind kind, const void *body, size_t len)
{
    struct buf frame = {0};
    wire_encode(&frame, kind, bytes_of(body, len));
    long rc = receive(&left, buf_bytes(&frame));
    buf_close(&frame);
    buf_clear(&left.in);
    link_queue_close(&left.queue);
    return rc;
}

Test(link_queue, protocol_violations_are_errors)
{
    static const uint8_t oversized[] = {0xff, 0, 0, 0};
    static const uint8_t nested[] = {0, 0, 0, 2, WIRE_FRAGMENT, 0};
    static const uint8_t mark[24] = {[7] = 1};
    cr_assert_eq(receive_alone(WIRE_FRAGMENT, "", 0), ERR_CORRUPT);
    cr_assert_eq(receive_alone(WIRE_FRAGMENT, filler, LINK_FRAGMENT_BYTES + 1),
                 ERR_CORRUPT);
    cr_assert_eq(receive_alone(WIRE_FRAGMENT, oversized, sizeof oversized),
                 ERR_TOOBIG);
    cr_assert_eq(receive_alone(WIRE_FRAGMENT, nested, sizeof nested),
                 ERR_CORRUPT);
    cr_assert_eq(receive_alone(WIRE_MARK, mark, sizeof mark - 1), ERR_CORRUPT);
    cr_assert_eq(receive_alone(WIRE_ECHO, mark, sizeof mark), ERR_CORRUPT);
    cr_assert_gt(receive_alone(WIRE_MARK, mark, sizeof mark), 0);
}
