/* A PROXY header in front of another stream. Reads the header and not a byte
 * more, then puts that stream in its own place. */
#include "broker/transport/stream.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/transport/identity.h"
#include "broker/transport/mismatch.h"
#include "broker/transport/proxy.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#define HEADER_KIB 1u /* few have more */

struct proxy_stream {
    struct stream next;
    struct stream_proxy_options opt;
    struct buf header;
};

static enum stream_opened refuse(struct stream_peer *peer, const char *why)
{
    peer->refusal = REFUSAL_PROXY;
    (void)snprintf(peer->why, sizeof peer->why, "PROXY header: %s", why);
    return STREAM_OPEN_FAILED;
}

/* ---- what it says */

static bool take_name(struct stream_peer *peer, const struct proxy_header *h)
{
    if (!h->verified || !identity_usable(h->name)) {
        return false;
    }
    mem_free(peer->username);
    peer->username = mem_strndup((const char *)h->name.p, h->name.len);
    return true;
}

static enum stream_opened take_header(struct stream *s,
                                      const struct proxy_header *h,
                                      struct stream_peer *peer)
{
    struct proxy_stream *p = s->state;
    if (p->opt.requires_tls && !h->tls) {
        return refuse(peer, "the client did not use TLS");
    }
    if (p->opt.identity && !take_name(peer, h)) {
        return refuse(peer,
                      "no verified certificate name to use as the user name");
    }
    if (h->verified && identity_usable(h->name)) {
        mem_free(peer->certificate_name);
        peer->certificate_name =
            mem_strndup((const char *)h->name.p, h->name.len);
    }
    if (h->address[0] != '\0') {
        _Static_assert(sizeof h->address <= sizeof peer->address, "it fits");
        memcpy(peer->address, h->address, sizeof h->address);
        peer->port = h->port;
    }
    s->ops = p->next.ops;
    s->state = p->next.state;
    buf_close(&p->header);
    mem_free(p);
    return s->ops->open == NULL ? STREAM_OPEN_DONE : s->ops->open(s, peer);
}

/* ---- reading it */

/* Of version 1: up to the end of the line, if that is there. */
static ssize_t look_ahead(int fd)
{
    char text[PROXY_V1_MAX];
    ssize_t n = recv(fd, text, sizeof text, MSG_PEEK);
    const char *lf = n > 0 ? memchr(text, '\n', (size_t)n) : NULL;
    return lf == NULL ? n : lf - text + 1;
}

/* Adds what has come and is the header's own; as recv(2). */
static ssize_t receive(struct proxy_stream *p, int fd)
{
    struct buf *h = &p->header;
    ssize_t n = p->opt.version == 1
                    ? look_ahead(fd)
                    : (ssize_t)proxy_missing(2, h->data, h->len);
    if (n <= 0) {
        return n;
    }
    n = recv(fd, buf_reserve(h, (size_t)n), (size_t)n, 0);
    h->len += n > 0 ? (size_t)n : 0;
    return n;
}

static enum stream_opened proxy_open(struct stream *s, struct stream_peer *peer)
{
    struct proxy_stream *p = s->state;
    for (;;) {
        ssize_t n = receive(p, s->fd);
        if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
            return STREAM_OPEN_READ;
        }
        if (n <= 0) {
            return STREAM_OPEN_FAILED;
        }
        struct proxy_header h;
        ssize_t size =
            proxy_parse(&h, p->opt.version, p->header.data, p->header.len);
        if (size > 0) {
            assert((size_t)size == p->header.len);
            return take_header(s, &h, peer);
        }
        if (size < 0) {
            (void)refuse(peer, size == ERR_TOOBIG ? "too long"
                                                  : "missing or malformed");
            mismatch_explain(peer->why, sizeof peer->why,
                             mismatch_guess(buf_bytes(&p->header)),
                             p->opt.version == 1 ? MISMATCH_PROXY_V1
                                                 : MISMATCH_PROXY_V2);
            return STREAM_OPEN_FAILED;
        }
    }
}

static void proxy_close(struct stream *s)
{
    struct proxy_stream *p = s->state;
    p->next.ops->close(&p->next);
    buf_close(&p->header);
    mem_free(p);
    s->fd = -1;
}

static unsigned proxy_weight_kib(const struct stream *s)
{
    const struct proxy_stream *p = s->state;
    return HEADER_KIB + stream_weight_kib(&p->next);
}

static const struct stream_ops proxy_ops = {
    .open = proxy_open, .close = proxy_close, .weight_kib = proxy_weight_kib};

void stream_proxy_open(struct stream *s, const struct stream_proxy_options *opt)
{
    assert(s->fd >= 0 && (opt->version == 1 || opt->version == 2));
    struct proxy_stream *p = mem_zalloc(1, sizeof *p);
    p->next = *s;
    p->opt = *opt;
    s->ops = &proxy_ops;
    s->state = p;
}
