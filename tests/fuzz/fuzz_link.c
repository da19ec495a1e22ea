/* The bytes that arrive on a control link after the handshake: whole frames,
 * fragments, marks and echoes. They are received twice, at once and in small
 * pieces, with the same result. The link has a backlog, so echoes can be valid.
 *
 * The first input bytes are also the sizes and priorities of frames that are
 * sent from one queue to another, and must arrive. */
#include "cluster/net/link_queue.h"

#include "base/hash.h"

#include <assert.h>

/* NOLINTNEXTLINE(readability-identifier-naming): named by libFuzzer */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NOW_MS = 1000, SCRIPT_BYTES_MAX = 8, SIZE_STEP = 301, HASHED = 256 };

static const uint8_t zeros[SEND_WINDOW_MIN_BYTES + LINK_FRAGMENT_BYTES];

struct result {
    uint64_t frames, bytes, hash;
    bool failed;
};

static bool on_frame(void *ctx, const struct wire_frame *frame)
{
    struct result *result = ctx;
    assert(frame->kind != WIRE_PING && frame->kind != WIRE_FRAGMENT &&
           frame->kind != WIRE_MARK && frame->kind != WIRE_ECHO);
    result->frames++;
    result->bytes += frame->body.len;
    size_t len = frame->body.len < HASHED ? frame->body.len : HASHED;
    result->hash = hash_u64(result->hash ^ hash_bytes(frame->body.p, len));
    return true;
}

static void discard_output(struct link_queue *q)
{
    while (link_queue_is_ready(q)) {
        struct bytes out = link_queue_peek(q, 0);
        assert(out.len > 0);
        link_queue_consume(q, out.len);
    }
}

static struct result receive_in_pieces(struct bytes in, size_t piece)
{
    struct link_queue q;
    link_queue_init(&q);
    q.fragments = true;
    bool added = link_queue_add(&q, LINK_ORDERED, WIRE_CORE, (struct bytes){0},
                                bytes_of(zeros, sizeof zeros));
    assert(added);
    discard_output(&q);
    struct result result = {0};
    struct link_receiver receiver = {.frame = on_frame, .ctx = &result};
    size_t used = 0;
    for (size_t end = 0; end < in.len && !result.failed;) {
        end = in.len - end > piece ? end + piece : in.len;
        long len = link_queue_receive(&q, bytes_of(in.p + used, end - used),
                                      NOW_MS, &receiver);
        result.failed = len < 0;
        used += len < 0 ? 0 : (size_t)len;
        assert(used <= end && q.partial.len <= end);
    }
    discard_output(&q);
    link_queue_close(&q);
    return result;
}

static void write_once(struct link_queue *from, struct link_queue *to,
                       struct result *result)
{
    struct link_receiver receiver = {.frame = on_frame, .ctx = result};
    struct bytes out = link_queue_peek(from, NOW_MS);
    long len = link_queue_receive(to, out, NOW_MS, &receiver);
    assert(len == (long)out.len);
    link_queue_consume(from, out.len);
}

static void send_script(struct bytes script)
{
    struct link_queue sender;
    struct link_queue peer;
    link_queue_init(&sender);
    link_queue_init(&peer);
    link_queue_announce(&peer);
    struct result result = {0};
    uint64_t bytes = 0;
    for (size_t i = 0; i < script.len; i++) {
        bool is_control = script.p[i] % 4 == 0;
        size_t len = (size_t)script.p[i] * (is_control ? 1 : SIZE_STEP);
        bool added =
            link_queue_add(&sender, is_control ? LINK_CONTROL : LINK_ORDERED,
                           WIRE_CORE, (struct bytes){0}, bytes_of(zeros, len));
        assert(added);
        bytes += len;
        if (script.p[i] % 3 == 0) {
            write_once(&sender, &peer, &result);
            write_once(&peer, &sender, &result);
        }
    }
    while (link_queue_is_ready(&sender)) {
        write_once(&sender, &peer, &result);
        write_once(&peer, &sender, &result);
    }
    assert(result.frames == script.len && result.bytes == bytes);
    link_queue_close(&sender);
    link_queue_close(&peer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct result whole = receive_in_pieces(bytes_of(data, size), size);
    struct result split = receive_in_pieces(bytes_of(data, size), 1 + size % 7);
    assert(whole.failed == split.failed && whole.frames == split.frames &&
           whole.hash == split.hash);
    send_script(
        bytes_of(data, size < SCRIPT_BYTES_MAX ? size : SCRIPT_BYTES_MAX));
    return 0;
}
