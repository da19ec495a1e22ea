/* WebSocket: the input is a request for it, and again what follows one: frames,
 * that come at once, and byte by byte, which has to be the same. */
#include "base/mem.h"
#include "broker/transport/stream.h"
#include "broker/transport/ws_request.h"

#include <assert.h>

#define FRAME_MAX 5000u
#define REQUEST                                                                \
    "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n"                      \
    "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"                     \
    "Sec-WebSocket-Protocol: mqtt\r\n"                                         \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* ---- the request */

static void take_request(const uint8_t *data, size_t size)
{
    struct ws_request r;
    ssize_t used = ws_request_parse(&r, data, size);
    if (used < 0) {
        assert(used == -400 || used == -431);
        return;
    }
    if (used == 0) {
        assert(size < WS_REQUEST_MAX);
        return;
    }
    assert((size_t)used <= size && (size_t)used <= WS_REQUEST_MAX);
    int status = ws_request_check(&r, "/mqtt", "https://a https://b");
    int open = ws_request_check(&r, NULL, NULL);
    assert(status != 101 || open == 101);
    assert(open != 101 || r.key.len == WS_KEY_SIZE);
    struct buf answer = {0};
    ws_request_answer(&answer, open, &r);
    assert(answer.len <= WS_ANSWER_MAX);
    buf_close(&answer);
    struct ws_request again;
    assert(ws_request_parse(&again, data, (size_t)used - 1) == 0);
}

/* ---- frames */

struct wire {
    const uint8_t *in;
    size_t left, step;
    struct buf out;
};

static ssize_t wire_read(struct stream *s, const struct iovec *iov, int n)
{
    struct wire *w = s->state;
    size_t size = w->left < w->step ? w->left : w->step;
    size = size < iov->iov_len ? size : iov->iov_len;
    if (size == 0) {
        return STREAM_AGAIN;
    }
    memcpy(iov->iov_base, w->in, size);
    w->in += size;
    w->left -= size;
    return (ssize_t)size;
}

static ssize_t wire_write(struct stream *s, const struct iovec *iov, int n)
{
    struct wire *w = s->state;
    size_t size = 0;
    for (int i = 0; i < n; i++) {
        buf_add(&w->out, iov[i].iov_base, iov[i].iov_len);
        size += iov[i].iov_len;
    }
    return (ssize_t)size;
}

static void wire_finish(struct stream *s)
{
}

static const struct stream_ops wire_ops = {.read = wire_read,
                                           .write = wire_write,
                                           .finish = wire_finish,
                                           .close = wire_finish};

/* What is decoded, up to the end or a violation (true). */
static bool decode(const uint8_t *data, size_t size, size_t step,
                   struct buf *out)
{
    struct wire w = {.in = (const uint8_t *)REQUEST,
                     .left = sizeof REQUEST - 1,
                     .step = SIZE_MAX};
    struct stream s = {.ops = &wire_ops, .state = &w};
    struct stream_ws_options opt = {.frame_max = FRAME_MAX};
    struct stream_peer peer = {.port = 0};
    stream_ws_open(&s, &opt);
    enum stream_opened opened = s.ops->open(&s, &peer);
    assert(opened == STREAM_OPEN_DONE);
    w.in = data;
    w.left = size;
    w.step = step;
    ssize_t n = 0;
    do {
        struct iovec iov = {.iov_base = buf_reserve(out, 1000),
                            .iov_len = 1000};
        n = s.ops->read(&s, &iov, 1);
        assert(n <= 1000);
        out->len += n > 0 ? (size_t)n : 0;
    } while (n > 0 || (n == STREAM_AGAIN && w.left > 0));
    assert(n == STREAM_AGAIN || n == STREAM_ENDED);
    assert(out->len <= size);
    s.ops->finish(&s);
    s.ops->close(&s);
    buf_close(&w.out);
    return n == STREAM_ENDED;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    take_request(data, size);
    struct buf whole = {0};
    struct buf pieces = {0};
    bool end = decode(data, size, SIZE_MAX, &whole);
    bool same_end = decode(data, size, 1, &pieces);
    assert(end == same_end);
    assert(bytes_equal(buf_bytes(&whole), buf_bytes(&pieces)));
    buf_close(&whole);
    buf_close(&pieces);
    return 0;
}
