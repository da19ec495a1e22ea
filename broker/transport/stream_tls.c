/* TLS over a socket. Reads through OpenSSL's buffer, which is there only while
 * a record is incomplete; writes records as full as the output allows, but for
 * small packets in TLS 1.2.
 *
 * With OpenSSL 3.0, a client that requests two TLS 1.3 key updates while a
 * write is blocked loses its connection. */
#include "broker/transport/tls_private.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/transport/mismatch.h"
#include "broker/transport/stale_hello.h"
#include "broker/transport/tls_batch.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define RECORD_MAX 16384u /* RFC 8446 5.1 */
/* Cellular modems with a TLS 1.2 stack of their own, such as the nRF91, accept
 * records of little more than this, and do not negotiate that. */
#define SMALL_RECORD_MAX 2048u
/* Small records cost up to a third more CPU time. A peer is no such modem, and
 * gets full ones, once it is FAST_LEAD_BYTES ahead of FAST_BYTES_PER_MS. The
 * lead is more than socket buffers hold. */
#define FAST_BYTES_PER_MS 250u
#define FAST_LEAD_BYTES   (8u << 20)

/* What a handshake counts as, so that a worker has 2048 at most. It takes next
 * to nothing until its turn comes, 40 to 75 KiB when it is half done, and about
 * 150 with the longest hello. Counting that would drop clients that merely wait
 * when all come back at once. */
#define HANDSHAKE_KIB 16

struct tls_stream {
    SSL *ssl; /* NULL: nothing has come yet, or it was refused */
    struct tls_context *context; /* NULL when the handshake is done */
    uint16_t record; /* size of the record that waits to be written, or 0 */
    bool has_hello;  /* its first input began like one */
    uint8_t instead; /* otherwise like this enum mismatch_protocol */
    bool open;       /* the handshake is done */
    bool broken;     /* OpenSSL must not be asked for anything any more */
    bool reset;      /* the socket takes nothing more; what came is read */
    bool more;       /* input is left that no descriptor tells of */
    bool deaf, mute;
    bool advanced;      /* STREAM_ADVANCED */
    bool small_records; /* SMALL_RECORD_MAX applies */
    bool batches;       /* it writes through tls_batch.h */
    uint32_t lead_bytes, lead_ms; /* see FAST_LEAD_BYTES; as of when */
    uint32_t batched;   /* bytes that are encrypted, not reported as written */
};

/* ---- handshake */

static void explain(const struct tls_stream *t, struct stream_peer *peer)
{
    unsigned long e = ERR_peek_error(); /* the first is the cause */
    const char *reason = ERR_reason_error_string(e);
    const char *about = "TLS";
    if (ERR_GET_LIB(e) == ERR_LIB_SSL &&
        ERR_GET_REASON(e) == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        about = "certificate";
        reason = X509_verify_cert_error_string(SSL_get_verify_result(t->ssl));
    }
    if (reason != NULL) {
        (void)snprintf(peer->why, sizeof peer->why, "%s: %s", about, reason);
    }
    mismatch_explain(peer->why, sizeof peer->why, t->instead, MISMATCH_TLS);
}

static enum mismatch_protocol peek_protocol(int fd)
{
    uint8_t first[MISMATCH_BYTES];
    ssize_t n = recv(fd, first, sizeof first, MSG_PEEK);
    return mismatch_guess(bytes_of(first, n > 0 ? (size_t)n : 0));
}

static enum stream_opened accepted(struct tls_stream *t,
                                   struct stream_peer *peer)
{
    t->open = true;
    counter_add(COUNTER_CLIENT_TLS_HANDSHAKES, 1);
    /* OpenSSL also calls a TLS 1.3 handshake with a pre-shared key "reused". */
    if (tls_context_resumes(t->context) && SSL_session_reused(t->ssl)) {
        counter_add(COUNTER_CLIENT_TLS_RESUMED, 1);
    }
    bool identified = tls_peer_identify(t->context, t->ssl, peer);
    tls_trim(t->ssl);
    t->small_records = SSL_version(t->ssl) < TLS1_3_VERSION;
    t->batches = t->small_records;
    if (t->batches) {
        tls_batch_attach(t->ssl, SSL_get_fd(t->ssl));
    }
    /* Nothing asks it any more: what it holds (keys, rights of before a reload)
     * need not last as long as the connection. */
    tls_context_unref(t->context);
    t->context = NULL;
    if (!identified) {
        peer->refusal = REFUSAL_TLS;
        return STREAM_OPEN_REFUSED;
    }
    return STREAM_OPEN_DONE;
}

static void begin(struct tls_stream *t, int fd)
{
    t->ssl = SSL_new(t->context->plain);
    if (t->ssl == NULL || SSL_set_fd(t->ssl, fd) != 1) {
        fatal("tls", "cannot allocate a TLS connection");
    }
}

static _Thread_local struct stale_hello hellos;

/* If a new connection gets no answer, returns false and says why in `peer`. */
static bool deserves_answer(const struct waiting_hello *hello,
                            struct stream_peer *peer)
{
    uint64_t now_ms = clock_mono_ms();
    const char *why = NULL;
    if (stale_hello_refuses(&hellos, hello->wait_ms, now_ms)) {
        peer->refusal = REFUSAL_BEGINNERS;
        why = "too many handshakes are waiting";
    } else if (hello->is_abandoned) {
        stale_hello_note_end(&hellos, false, now_ms);
        peer->refusal = REFUSAL_TLS;
        why = "the client closed before the node could answer";
    } else {
        return true;
    }
    (void)snprintf(peer->why, sizeof peer->why, "TLS: %s", why);
    return false;
}

static enum stream_opened tls_open(struct stream *s, struct stream_peer *peer)
{
    struct tls_stream *t = s->state;
    assert(!t->open && !t->broken);
    ERR_clear_error();
    if (t->ssl == NULL) {
        struct waiting_hello hello;
        t->has_hello = stale_hello_peek(s->fd, &hello);
        if (t->has_hello && !deserves_answer(&hello, peer)) {
            t->broken = true;
            return STREAM_OPEN_FAILED;
        }
        if (!t->has_hello) {
            t->instead = (uint8_t)peek_protocol(s->fd);
        }
        begin(t, s->fd);
    }
    int rc = SSL_accept(t->ssl);
    if (rc == 1) {
        stale_hello_note_end(&hellos, true, clock_mono_ms());
        return accepted(t, peer);
    }
    int cause = SSL_get_error(t->ssl, rc);
    if (cause == SSL_ERROR_WANT_READ) {
        return STREAM_OPEN_READ;
    }
    if (cause == SSL_ERROR_WANT_WRITE) {
        return STREAM_OPEN_WRITE;
    }
    if (t->has_hello) {
        stale_hello_note_end(&hellos, false, clock_mono_ms());
    }
    t->broken = true;
    peer->refusal = REFUSAL_TLS;
    explain(t, peer);
    /* It keeps 45 KiB, and the peer may take its time to go. */
    SSL_free(t->ssl);
    t->ssl = NULL;
    /* OpenSSL has sent an alert for what is an error of TLS. */
    return cause == SSL_ERROR_SSL ? STREAM_OPEN_REFUSED : STREAM_OPEN_FAILED;
}

/* ---- reading */

/* What comes after the end is thrown away. */
static ssize_t read_raw(const struct stream *s, const struct iovec *iov)
{
    ssize_t n = recv(s->fd, iov->iov_base, iov->iov_len, 0);
    if (n >= 0) {
        return n;
    }
    return errno == EAGAIN || errno == EINTR ? STREAM_AGAIN : STREAM_FAILED;
}

/* OpenSSL gave nothing; `got` bytes came before. */
static ssize_t read_stopped(struct tls_stream *t, int rc, size_t got)
{
    switch (SSL_get_error(t->ssl, rc)) {
    case SSL_ERROR_WANT_READ:
        break;
    case SSL_ERROR_WANT_WRITE:
        t->deaf = true;
        break;
    case SSL_ERROR_ZERO_RETURN:
        t->more = got > 0; /* to see it again, after what came before it */
        return got > 0 ? (ssize_t)got : 0;
    default:
        t->broken = true;
        t->more = got > 0;
        return got > 0 ? (ssize_t)got : STREAM_FAILED;
    }
    return got > 0 ? (ssize_t)got : STREAM_AGAIN;
}

/* Until there is no more, as far as that shows without asking the kernel again,
 * or all room is used up. */
static ssize_t tls_read(struct stream *s, const struct iovec *iov, int n)
{
    struct tls_stream *t = s->state;
    if (!t->open) {
        return read_raw(s, iov);
    }
    if (t->broken) {
        return STREAM_FAILED;
    }
    t->more = false;
    t->deaf = false;
    t->advanced = false;
    BIO *input = SSL_get_rbio(t->ssl);
    uint64_t before = BIO_number_read(input);
    size_t got = 0;
    for (int i = 0; i < n; i++) {
        size_t filled = 0;
        while (filled < iov[i].iov_len) {
            size_t size = 0;
            ERR_clear_error();
            int rc = SSL_read_ex(t->ssl, (uint8_t *)iov[i].iov_base + filled,
                                 iov[i].iov_len - filled, &size);
            if (rc != 1) {
                uint64_t added = BIO_number_read(input) - before;
                t->advanced = got == 0 && SSL_has_pending(t->ssl) == 1 &&
                              stream_is_progress(before, added);
                return read_stopped(t, rc, got);
            }
            filled += size;
            got += size;
            if (got < RECORD_MAX && SSL_has_pending(t->ssl) == 0) {
                return (ssize_t)got; /* a short read: the socket is dry */
            }
        }
    }
    t->more = SSL_has_pending(t->ssl) == 1;
    return (ssize_t)got;
}

/* ---- writing */

/* The bytes of a write that are not in a record yet. */
struct source {
    const struct iovec *iov;
    int n;
    size_t skip; /* of iov[0] */
};

/* Returns how many of `size` bytes there were. */
static size_t advance(struct source *from, size_t size)
{
    from->skip += size;
    while (from->n > 0 && from->skip >= from->iov->iov_len) {
        from->skip -= from->iov->iov_len;
        from->iov++;
        from->n--;
    }
    return from->n > 0 ? size : size - from->skip;
}

/* The next record's bytes, of which at most `small_max` are of small packets:
 * in place where they lie together, else gathered in `scratch`. */
static struct bytes next_record(const struct source *from, size_t small_max,
                                uint8_t *scratch)
{
    size_t len = 0;
    for (int i = 0; i < from->n && len < RECORD_MAX && small_max > 0; i++) {
        const struct iovec *v = &from->iov[i];
        size_t skip = i == 0 ? from->skip : 0;
        const uint8_t *p = (const uint8_t *)v->iov_base + skip;
        size_t part = v->iov_len - skip;
        part = part < RECORD_MAX - len ? part : RECORD_MAX - len;
        if (v->iov_len <= STREAM_PIECE_MAX) {
            part = part < small_max ? part : small_max;
            small_max -= part;
        }
        if (i == 0 && (from->n == 1 || part == RECORD_MAX || small_max == 0)) {
            return bytes_of(p, part);
        }
        memcpy(scratch + len, p, part);
        len += part;
    }
    return bytes_of(scratch, len);
}

/* Bytes of the record that were written, or what write() returns. What OpenSSL
 * has begun to write comes again first, and must not have become shorter. */
static ssize_t write_record(struct tls_stream *t, const uint8_t *p, size_t len)
{
    size_t size = 0;
    assert(len >= t->record && len <= RECORD_MAX);
    ERR_clear_error();
    int rc = SSL_write_ex(t->ssl, p, len, &size);
    if (rc == 1) {
        t->record = 0;
        return (ssize_t)size;
    }
    switch (SSL_get_error(t->ssl, rc)) {
    case SSL_ERROR_WANT_READ:
        t->mute = true;
        break;
    case SSL_ERROR_WANT_WRITE:
        break;
    case SSL_ERROR_SYSCALL:
        t->reset = true;
        return STREAM_FAILED;
    default:
        t->broken = true;
        return STREAM_FAILED;
    }
    t->record = t->record > 0 ? t->record : (uint16_t)len;
    return STREAM_AGAIN;
}

/* Encrypts and sends a batch. Returns as tls_batch_send(). */
static int send_batch(struct tls_stream *t, struct source from,
                      uint8_t *scratch)
{
    size_t small_max = t->small_records ? SMALL_RECORD_MAX : RECORD_MAX;
    struct tls_batch batch;
    tls_batch_begin(t->ssl, &batch);
    while (from.n > 0 && batch.len < TLS_BATCH_BYTES && !t->broken) {
        struct bytes record = next_record(&from, small_max, scratch);
        size_t size = 0;
        t->broken = SSL_write_ex(t->ssl, record.p, record.len, &size) != 1;
        t->batched += (uint32_t)advance(&from, size);
    }
    int rc = tls_batch_send(t->ssl);
    return t->broken ? STREAM_FAILED : rc;
}

static void measure_lead(struct tls_stream *t, uint32_t written)
{
    uint32_t now_ms = (uint32_t)clock_mono_ms();
    uint64_t due = (uint64_t)(now_ms - t->lead_ms) * FAST_BYTES_PER_MS;
    t->lead_bytes -= due < t->lead_bytes ? (uint32_t)due : t->lead_bytes;
    t->lead_bytes += written;
    t->lead_ms = now_ms;
    t->small_records = t->lead_bytes < FAST_LEAD_BYTES;
}

/* Both advance `from`, and return by how much, or what write() returns. */
static ssize_t write_batch(struct tls_stream *t, struct source *from,
                           uint8_t *scratch)
{
    int rc =
        t->batched > 0 ? tls_batch_send(t->ssl) : send_batch(t, *from, scratch);
    if (rc < 0) {
        t->reset = rc == STREAM_FAILED;
        return rc;
    }
    size_t size = advance(from, t->batched);
    t->batched -= (uint32_t)size;
    if (t->small_records && size > SMALL_RECORD_MAX) {
        measure_lead(t, (uint32_t)size);
    }
    return (ssize_t)size;
}

static ssize_t write_single(struct tls_stream *t, struct source *from,
                            uint8_t *scratch)
{
    struct bytes record = next_record(from, RECORD_MAX, scratch);
    ssize_t n = write_record(t, record.p, record.len);
    return n < 0 ? n : (ssize_t)advance(from, (size_t)n);
}

static ssize_t tls_write(struct stream *s, const struct iovec *iov, int n)
{
    struct tls_stream *t = s->state;
    uint8_t scratch[RECORD_MAX];
    if (t->broken || t->reset) {
        return STREAM_FAILED;
    }
    t->mute = false;
    t->deaf = false; /* reading finds out anew */
    ssize_t total = 0;
    struct source from = {.iov = iov, .n = n};
    (void)advance(&from, 0); /* past empty elements */
    while (from.n > 0) {
        ssize_t written = t->batches ? write_batch(t, &from, scratch)
                                     : write_single(t, &from, scratch);
        if (written < 0) {
            return total > 0 && written == STREAM_AGAIN ? total : written;
        }
        total += written;
    }
    return total;
}

static unsigned tls_wants(const struct stream *s)
{
    const struct tls_stream *t = s->state;
    return (t->more ? STREAM_WANTS_TURN : 0) | (t->deaf ? STREAM_DEAF : 0) |
           (t->mute ? STREAM_MUTE : 0) | (t->advanced ? STREAM_ADVANCED : 0) |
           (t->small_records ? STREAM_WANTS_PIECES : 0);
}

/* ---- the end */

/* Says so once, if that can be done now. */
static void notify_close(struct tls_stream *t)
{
    if (t->open && !t->broken && !t->reset &&
        (SSL_get_shutdown(t->ssl) & SSL_SENT_SHUTDOWN) == 0) {
        ERR_clear_error();
        if (SSL_shutdown(t->ssl) < 0) {
            ERR_clear_error(); /* the peer does not read: it will see the end */
        }
    }
}

static void tls_finish(struct stream *s)
{
    notify_close(s->state);
    (void)shutdown(s->fd, SHUT_WR); /* fails when the peer is gone: fine */
}

static void tls_close(struct stream *s)
{
    struct tls_stream *t = s->state;
    notify_close(t);
    SSL_free(t->ssl);
    ERR_clear_error();
    tls_context_unref(t->context);
    mem_free(t);
    (void)close(s->fd); /* nothing is left that could fail */
    s->fd = -1;
}

static unsigned tls_weight_kib(const struct stream *s)
{
    return HANDSHAKE_KIB;
}

static const struct stream_ops tls_ops = {.open = tls_open,
                                          .read = tls_read,
                                          .write = tls_write,
                                          .wants = tls_wants,
                                          .finish = tls_finish,
                                          .close = tls_close,
                                          .weight_kib = tls_weight_kib};

void stream_tls_open(struct stream *s, struct tls_context *context)
{
    assert(s->ops != NULL && s->state == NULL && s->fd >= 0);
    struct tls_stream *t = mem_zalloc(1, sizeof *t);
    t->context = tls_context_ref(context);
    s->ops = &tls_ops;
    s->state = t;
}
