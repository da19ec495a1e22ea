/* WebSocket (RFC 6455) over another stream: the upgrade, then frames. What is
 * read is decoded in place: payload moves to the front of what came. wslay
 * parses frames; its state is there only while a frame is incomplete. */
#include "broker/transport/stream.h"

#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/transport/mismatch.h"
#include "broker/transport/ws_request.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <wslay/wslay.h>

#define CONTROL_MAX     125u /* bytes of a control frame's payload */
#define DATA_MAX        65535u
#define DATA_HEADER_MAX 4u
#define REQUEST_READ    2048u
#define FINAL           0x80u
#define REQUEST_KIB     8u

/* What is of use until the upgrade is done. */
struct ws_upgrade {
    const char *path, *origins;
    struct buf request, answer;
    size_t answered; /* bytes of the answer that are written */
    int status;      /* 0: not known yet */
    bool below_open;
};

enum ws_writing { WRITING_NOTHING, WRITING_DATA, WRITING_OWN };

struct ws_stream {
    struct stream below;
    struct ws_upgrade *upgrade; /* NULL: done */
    wslay_frame_context_ptr frames;
    uint64_t frame_max;

    /* input */
    const uint8_t *raw; /* for the parser to take, while it runs */
    size_t raw_len;
    uint64_t taken, parsed; /* by the parser since it was made */
    uint64_t frame_left;    /* of a frame's payload */
    bool in_frame;
    bool in_message;              /* fragments of data are to follow */
    bool over;                    /* no more input: closed, or a violation */
    bool told;                    /* so the reader was */
    uint8_t control[CONTROL_MAX]; /* payload of a control frame */
    uint8_t control_len;

    /* output */
    uint8_t writing; /* enum ws_writing: a frame that is written in part */
    uint8_t header[DATA_HEADER_MAX]; /* of the data frame */
    uint8_t header_len, header_done;
    uint32_t data_left;           /* of its payload */
    uint8_t own[2 + CONTROL_MAX]; /* a pong or close frame to write, or none */
    uint8_t own_len, own_done;
    bool ping_waits; /* to be answered when that is written */
    uint8_t ping_len, ping[CONTROL_MAX];
    bool close_begun;    /* it is the close frame, or that was written */
    uint16_t close_code; /* of the close frame; 0: none is to be written */
};

/* ---- the upgrade */

static const char *why(int status)
{
    switch (status) {
    case 403:
        return "origin not allowed (403)";
    case 404:
        return "unknown path (404)";
    case 405:
        return "the method must be GET (405)";
    case 426:
        return "the version must be 13 (426)";
    case 431:
        return "the request is too long (431)";
    default:
        return "not a valid upgrade request for MQTT (400)";
    }
}

/* Looks at the request only when it may be complete, or never will be. */
static bool is_decidable(const struct buf *request)
{
    return request->len >= WS_REQUEST_MAX || request->data[0] < 'A' ||
           request->data[0] > 'Z' ||
           (request->len >= MISMATCH_BYTES &&
            mismatch_guess(buf_bytes(request)) == MISMATCH_PROXY_V1) ||
           memmem(request->data, request->len, "\r\n\r\n", 4) != NULL;
}

static void decide(struct ws_upgrade *u)
{
    struct ws_request r;
    ssize_t size = ws_request_parse(&r, u->request.data, u->request.len);
    if (size > 0 && (size_t)size == u->request.len) {
        u->status = ws_request_check(&r, u->path, u->origins);
    } else {
        /* What follows the request has to wait for the answer (4.1). */
        u->status = size < 0 ? (int)-size : 400;
    }
    ws_request_answer(&u->answer, u->status, &r);
}

static unsigned below_wants(const struct ws_stream *ws)
{
    return stream_wants(&ws->below);
}

static enum stream_opened read_request(struct ws_stream *ws)
{
    struct ws_upgrade *u = ws->upgrade;
    while (u->status == 0) {
        struct iovec iov = {.iov_base = buf_reserve(&u->request, REQUEST_READ),
                            .iov_len = REQUEST_READ};
        ssize_t n = ws->below.ops->read(&ws->below, &iov, 1);
        if (n == STREAM_AGAIN) {
            return (below_wants(ws) & STREAM_DEAF) != 0 ? STREAM_OPEN_WRITE
                                                        : STREAM_OPEN_READ;
        }
        if (n <= 0) {
            return STREAM_OPEN_FAILED;
        }
        u->request.len += (size_t)n;
        if (is_decidable(&u->request)) {
            decide(u);
        }
    }
    return STREAM_OPEN_DONE;
}

static enum stream_opened write_answer(struct ws_stream *ws,
                                       struct stream_peer *peer)
{
    struct ws_upgrade *u = ws->upgrade;
    while (u->answered < u->answer.len) {
        struct iovec iov = {.iov_base = u->answer.data + u->answered,
                            .iov_len = u->answer.len - u->answered};
        ssize_t n = ws->below.ops->write(&ws->below, &iov, 1);
        if (n == STREAM_AGAIN) {
            return (below_wants(ws) & STREAM_MUTE) != 0 ? STREAM_OPEN_READ
                                                        : STREAM_OPEN_WRITE;
        }
        if (n < 0) {
            return STREAM_OPEN_FAILED;
        }
        u->answered += (size_t)n;
    }
    if (u->status == 101) {
        return STREAM_OPEN_DONE;
    }
    peer->refusal = REFUSAL_WEBSOCKET;
    (void)snprintf(peer->why, sizeof peer->why, "WebSocket: %s",
                   why(u->status));
    mismatch_explain(peer->why, sizeof peer->why,
                     mismatch_guess(buf_bytes(&u->request)), MISMATCH_HTTP);
    buf_close(&u->request); /* the peer may take its time to go */
    buf_close(&u->answer);
    return STREAM_OPEN_REFUSED;
}

static void forget_upgrade(struct ws_stream *ws)
{
    if (ws->upgrade != NULL) {
        buf_close(&ws->upgrade->request);
        buf_close(&ws->upgrade->answer);
        mem_free(ws->upgrade);
        ws->upgrade = NULL;
    }
}

static enum stream_opened ws_open(struct stream *s, struct stream_peer *peer)
{
    struct ws_stream *ws = s->state;
    enum stream_opened rc = STREAM_OPEN_DONE;
    if (!ws->upgrade->below_open && ws->below.ops->open != NULL) {
        rc = ws->below.ops->open(&ws->below, peer);
    }
    if (rc == STREAM_OPEN_DONE) {
        ws->upgrade->below_open = true;
        rc = read_request(ws);
    }
    if (rc == STREAM_OPEN_DONE) {
        rc = write_answer(ws, peer);
    }
    if (rc == STREAM_OPEN_DONE) {
        forget_upgrade(ws);
    }
    return rc;
}

/* ---- frames of our own: pong and close */

static void set_own(struct ws_stream *ws, uint8_t opcode, const void *payload,
                    size_t len)
{
    assert(len <= CONTROL_MAX && ws->writing != WRITING_OWN);
    ws->own[0] = (uint8_t)(FINAL | opcode);
    ws->own[1] = (uint8_t)len;
    if (len > 0) {
        memcpy(ws->own + 2, payload, len);
    }
    ws->own_len = (uint8_t)(2 + len);
    ws->own_done = 0;
}

/* Of several pings the last one is answered (5.5.3). */
static void set_pong(struct ws_stream *ws)
{
    if (ws->close_code != 0) {
        return;
    }
    if (ws->writing != WRITING_OWN) {
        set_own(ws, WSLAY_PONG, ws->control, ws->control_len);
        return;
    }
    ws->ping_waits = true;
    ws->ping_len = ws->control_len;
    memcpy(ws->ping, ws->control, ws->control_len);
}

static void own_written(struct ws_stream *ws)
{
    ws->own_len = 0;
    ws->writing = WRITING_NOTHING;
    if (ws->ping_waits && ws->close_code == 0) {
        set_own(ws, WSLAY_PONG, ws->ping, ws->ping_len);
    }
    ws->ping_waits = false;
}

static void set_close(struct ws_stream *ws, unsigned code)
{
    if (ws->close_code == 0) {
        ws->close_code = (uint16_t)code;
    }
}

static bool has_own(const struct ws_stream *ws)
{
    return ws->own_len > 0 || (ws->close_code != 0 && !ws->close_begun);
}

static void begin_close(struct ws_stream *ws)
{
    uint8_t payload[2] = {(uint8_t)(ws->close_code >> 8),
                          (uint8_t)ws->close_code};
    set_own(ws, WSLAY_CONNECTION_CLOSE, payload, sizeof payload);
    ws->close_begun = true;
}

/* Between two frames of data. 0, or what write() returns. */
static ssize_t write_own(struct ws_stream *ws)
{
    assert(ws->writing != WRITING_DATA);
    while (has_own(ws)) {
        if (ws->own_len == 0) {
            begin_close(ws);
        }
        ws->writing = WRITING_OWN;
        struct iovec iov = {.iov_base = ws->own + ws->own_done,
                            .iov_len = (size_t)ws->own_len - ws->own_done};
        ssize_t n = ws->below.ops->write(&ws->below, &iov, 1);
        if (n < 0) {
            return n;
        }
        ws->own_done = (uint8_t)(ws->own_done + n);
        if (ws->own_done == ws->own_len) {
            own_written(ws);
        }
    }
    return 0;
}

/* ---- input */

static ssize_t give_raw(uint8_t *out, size_t len, int flags, void *arg)
{
    struct ws_stream *ws = arg;
    size_t n = len < ws->raw_len ? len : ws->raw_len;
    if (n == 0) {
        return -1;
    }
    memcpy(out, ws->raw, n);
    ws->raw += n;
    ws->raw_len -= n;
    ws->taken += n;
    return (ssize_t)n;
}

static void end_with(struct ws_stream *ws, unsigned code)
{
    ws->over = true;
    set_close(ws, code);
}

static void violate(struct ws_stream *ws, unsigned code)
{
    counter_add(COUNTER_WEBSOCKET_MALFORMED, 1);
    end_with(ws, code);
}

static bool is_data(uint8_t opcode)
{
    return opcode == WSLAY_BINARY_FRAME || opcode == WSLAY_CONTINUATION_FRAME;
}

/* 0, or the code to close with. */
static unsigned check_frame(const struct ws_stream *ws,
                            const struct wslay_frame_iocb *f)
{
    if (!f->mask || f->rsv != 0) {
        return WSLAY_CODE_PROTOCOL_ERROR;
    }
    switch (f->opcode) {
    case WSLAY_TEXT_FRAME: /* [MQTT-6.0.0-1] */
        return WSLAY_CODE_UNSUPPORTED_DATA;
    case WSLAY_BINARY_FRAME:
    case WSLAY_CONTINUATION_FRAME:
        if (ws->in_message != (f->opcode == WSLAY_CONTINUATION_FRAME)) {
            return WSLAY_CODE_PROTOCOL_ERROR;
        }
        return f->payload_length > ws->frame_max ? WSLAY_CODE_MESSAGE_TOO_BIG
                                                 : 0;
    case WSLAY_CONNECTION_CLOSE:
    case WSLAY_PING:
    case WSLAY_PONG:
        return 0;
    default:
        return WSLAY_CODE_PROTOCOL_ERROR;
    }
}

/* 5.5.1: which codes may come in a close frame. */
static bool is_close_code(unsigned code)
{
    return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) ||
           (code >= 3000 && code <= 4999);
}

static void take_close(struct ws_stream *ws)
{
    unsigned code = ws->control_len < 2
                        ? WSLAY_CODE_NORMAL_CLOSURE
                        : (unsigned)ws->control[0] << 8 | ws->control[1];
    if (ws->control_len == 1 || !is_close_code(code)) {
        violate(ws, WSLAY_CODE_PROTOCOL_ERROR);
    } else {
        end_with(ws, code);
    }
}

static void take_control(struct ws_stream *ws, const struct wslay_frame_iocb *f)
{
    assert(ws->control_len + f->data_length <= CONTROL_MAX);
    if (f->data_length > 0) {
        memcpy(ws->control + ws->control_len, f->data, f->data_length);
    }
    ws->control_len = (uint8_t)(ws->control_len + f->data_length);
    if (ws->in_frame) {
        return;
    }
    if (f->opcode == WSLAY_CONNECTION_CLOSE) {
        take_close(ws);
    } else if (f->opcode == WSLAY_PING) {
        set_pong(ws);
    }
    ws->control_len = 0;
}

static size_t header_size(const struct wslay_frame_iocb *f)
{
    size_t length = f->payload_length < 126     ? 0
                    : f->payload_length < 65536 ? 2
                                                : 8;
    return 2 + length + (f->mask ? 4 : 0);
}

/* A frame, or a part of one; data goes to `out`. Returns its size. */
static size_t take_part(struct ws_stream *ws, const struct wslay_frame_iocb *f,
                        uint8_t *out)
{
    if (!ws->in_frame) {
        unsigned wrong = check_frame(ws, f);
        if (wrong != 0) {
            violate(ws, wrong);
            return 0;
        }
        ws->frame_left = f->payload_length;
        ws->parsed += header_size(f);
    }
    assert(f->data_length <= ws->frame_left);
    ws->frame_left -= f->data_length;
    ws->parsed += f->data_length;
    ws->in_frame = ws->frame_left > 0;
    if (!is_data(f->opcode)) {
        take_control(ws, f);
        return 0;
    }
    if (f->data_length > 0) {
        memcpy(out, f->data, f->data_length);
    }
    ws->in_message = ws->in_frame || !f->fin;
    return f->data_length;
}

static void make_parser(struct ws_stream *ws)
{
    static const struct wslay_frame_callbacks callbacks = {.recv_callback =
                                                               give_raw};
    if (ws->frames == NULL &&
        wslay_frame_context_init(&ws->frames, &callbacks, ws) != 0) {
        fatal("websocket", "out of memory");
    }
}

static void drop_parser(struct ws_stream *ws)
{
    if (ws->frames != NULL) {
        wslay_frame_context_free(ws->frames);
        ws->frames = NULL;
    }
    ws->taken = 0;
    ws->parsed = 0;
}

/* Decodes p[0..len) in place: what the parser was given it has copied, so that
 * the payload, which is never longer, may take its place. Returns its size. */
static size_t decode(struct ws_stream *ws, uint8_t *p, size_t len)
{
    size_t size = 0;
    ws->raw = p;
    ws->raw_len = len;
    make_parser(ws);
    while (!ws->over) {
        struct wslay_frame_iocb f;
        memset(&f, 0, sizeof f);
        ssize_t rc = wslay_frame_recv(ws->frames, &f);
        if (rc == WSLAY_ERR_WANT_READ) {
            break;
        }
        if (rc < 0) {
            violate(ws, WSLAY_CODE_PROTOCOL_ERROR);
            break;
        }
        size += take_part(ws, &f, p + size);
        assert(size <= len);
    }
    if (ws->over || (!ws->in_frame && ws->taken == ws->parsed)) {
        drop_parser(ws);
    }
    ws->raw = NULL;
    ws->raw_len = 0;
    return size;
}

static ssize_t ws_read(struct stream *s, const struct iovec *iov, int n)
{
    struct ws_stream *ws = s->state;
    s->own_bytes = 0;
    if (ws->over && !ws->told) {
        ws->told = true;
        return STREAM_ENDED;
    }
    ssize_t got = ws->below.ops->read(&ws->below, iov, 1);
    if (got <= 0 || ws->over || ws->upgrade != NULL) {
        return got; /* behind the end: for nobody */
    }
    size_t size = decode(ws, iov->iov_base, (size_t)got);
    s->own_bytes = (uint32_t)((size_t)got - size);
    if (ws->writing != WRITING_DATA && write_own(ws) == STREAM_FAILED &&
        size == 0) { /* else what it said last is heard */
        return STREAM_FAILED;
    }
    if (size > 0) {
        return (ssize_t)size;
    }
    if (ws->over) {
        ws->told = true;
        return STREAM_ENDED;
    }
    return STREAM_AGAIN;
}

/* ---- output */

static size_t iov_size(const struct iovec *iov, int n)
{
    size_t size = 0;
    for (int i = 0; i < n; i++) {
        size += iov[i].iov_len;
    }
    return size;
}

static void begin_data(struct ws_stream *ws, size_t size)
{
    uint16_t len = (uint16_t)(size < DATA_MAX ? size : DATA_MAX);
    bool is_short = len <= CONTROL_MAX;
    ws->header[0] = FINAL | WSLAY_BINARY_FRAME;
    ws->header[1] = is_short ? (uint8_t)len : 126;
    ws->header[2] = (uint8_t)(len >> 8);
    ws->header[3] = (uint8_t)len;
    ws->header_len = is_short ? 2 : DATA_HEADER_MAX;
    ws->header_done = 0;
    ws->data_left = len;
    ws->writing = WRITING_DATA;
}

/* The rest of the frame: its header, and its payload from `iov` without the
 * first `skip` bytes. */
static int gather_frame(struct ws_stream *ws, const struct iovec *iov, int n,
                        size_t skip, struct iovec *out)
{
    int count = 0;
    size_t left = ws->data_left;
    if (ws->header_done < ws->header_len) {
        out[count++] =
            (struct iovec){.iov_base = ws->header + ws->header_done,
                           .iov_len = (size_t)ws->header_len - ws->header_done};
    }
    for (int i = 0; i < n && left > 0; i++) {
        if (skip >= iov[i].iov_len) {
            skip -= iov[i].iov_len;
            continue;
        }
        size_t len = iov[i].iov_len - skip;
        len = len < left ? len : left;
        out[count++] = (struct iovec){
            .iov_base = (uint8_t *)iov[i].iov_base + skip, .iov_len = len};
        left -= len;
        skip = 0;
    }
    return count;
}

/* `n` bytes of the frame are written; returns how many of them are payload. */
static size_t frame_written(struct ws_stream *ws, size_t n)
{
    size_t header = (size_t)ws->header_len - ws->header_done;
    header = header < n ? header : n;
    ws->header_done = (uint8_t)(ws->header_done + header);
    size_t payload = n - header;
    assert(payload <= ws->data_left);
    ws->data_left -= (uint32_t)payload;
    if (ws->data_left == 0) {
        ws->writing = WRITING_NOTHING;
    }
    return payload;
}

/* As much as can be written of frames with iov's bytes. */
static ssize_t write_data(struct ws_stream *ws, const struct iovec *iov, int n)
{
    size_t size = iov_size(iov, n);
    size_t done = 0;
    assert(n <= STREAM_IOV_MAX);
    while (done < size) {
        if (ws->writing == WRITING_NOTHING) {
            if (ws->close_code != 0) {
                return (ssize_t)size; /* nobody wants the rest */
            }
            begin_data(ws, size - done);
        }
        struct iovec v[STREAM_IOV_MAX + 1];
        int count = gather_frame(ws, iov, n, done, v);
        ssize_t written = ws->below.ops->write(&ws->below, v, count);
        if (written == STREAM_FAILED) {
            return STREAM_FAILED;
        }
        size_t payload = written > 0 ? frame_written(ws, (size_t)written) : 0;
        done += payload;
        if (ws->writing == WRITING_DATA && done < size) {
            break; /* not all was taken */
        }
    }
    return done > 0 || size == 0 ? (ssize_t)done : STREAM_AGAIN;
}

static ssize_t ws_write(struct stream *s, const struct iovec *iov, int n)
{
    struct ws_stream *ws = s->state;
    if (ws->writing != WRITING_DATA) {
        ssize_t rc = write_own(ws);
        if (rc < 0) {
            return rc;
        }
    }
    if (n > 0) {
        return write_data(ws, iov, n);
    }
    bool wanted = (below_wants(ws) & (STREAM_WANTS_OUTPUT | STREAM_DEAF)) != 0;
    return wanted ? ws->below.ops->write(&ws->below, NULL, 0) : 0;
}

static unsigned ws_wants(const struct stream *s)
{
    const struct ws_stream *ws = s->state;
    /* The rest of a frame of data comes from its owner, before all else. */
    bool output = has_own(ws) && ws->writing != WRITING_DATA;
    bool turn = ws->over && !ws->told;
    return below_wants(ws) | (output ? STREAM_WANTS_OUTPUT : 0) |
           (turn ? STREAM_WANTS_TURN : 0);
}

/* ---- the end */

static void ws_finish(struct stream *s)
{
    struct ws_stream *ws = s->state;
    if (ws->upgrade == NULL && ws->writing != WRITING_DATA) {
        set_close(ws, WSLAY_CODE_NORMAL_CLOSURE);
        (void)write_own(ws); /* a peer that does not read misses it */
    }
    ws->below.ops->finish(&ws->below);
}

static void ws_close(struct stream *s)
{
    struct ws_stream *ws = s->state;
    forget_upgrade(ws);
    drop_parser(ws);
    ws->below.ops->close(&ws->below);
    mem_free(ws);
    s->fd = -1;
}

static unsigned ws_weight_kib(const struct stream *s)
{
    const struct ws_stream *ws = s->state;
    return REQUEST_KIB + stream_weight_kib(&ws->below);
}

static const struct stream_ops ws_ops = {.open = ws_open,
                                         .read = ws_read,
                                         .write = ws_write,
                                         .wants = ws_wants,
                                         .finish = ws_finish,
                                         .close = ws_close,
                                         .weight_kib = ws_weight_kib};

void stream_ws_open(struct stream *s, const struct stream_ws_options *opt)
{
    assert(s->ops != NULL && s->fd >= 0);
    struct ws_stream *ws = mem_zalloc(1, sizeof *ws);
    ws->below = *s;
    ws->frame_max = opt->frame_max;
    ws->upgrade = mem_zalloc(1, sizeof *ws->upgrade);
    ws->upgrade->path = opt->path;
    ws->upgrade->origins = opt->origins;
    s->ops = &ws_ops;
    s->state = ws;
}
