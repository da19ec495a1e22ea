#include "base/tls/channel_private.h"

#include "base/bytes.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define ALL_NODES (~UINT64_C(1))

/* Encrypted at a time, then written with one call. */
#define BATCH_SIZE ((size_t)64 << 10)
#define RECORD_MAX ((size_t)16 << 10) /* RFC 8446 5.1 */

struct channel_tls {
    struct channel_context *context; /* a reference */
    SSL *ssl;
    int fd;          /* the channel's */
    uint64_t wanted; /* bits: whom the peer must prove to be one of */
    uint64_t nodes;  /* those that it proved */

    struct buf out; /* encrypted; from out_at on not yet written */
    size_t out_at;
    size_t held;      /* bytes of the caller's that it was made of */
    uint64_t records; /* that may still be written under this key */

    bool more;   /* see channel_more() */
    bool ended;  /* reading came to an end: this is how */
    ssize_t end; /* 0 or -1 */
    int end_errno;
    char why[128];
};

static struct channel begin(int fd, struct channel_context *c, uint64_t wanted)
{
    struct channel ch = {.fd = fd};
    if (c == NULL) {
        return ch;
    }
    struct channel_tls *t = mem_zalloc(1, sizeof *t);
    ch.tls = t;
    t->context = channel_context_ref(c);
    t->fd = fd;
    t->wanted = wanted;
    t->records = c->records_max;
    t->ssl = SSL_new(c->ssl);
    BIO *input = BIO_new_socket(fd, BIO_NOCLOSE);
    BIO *output = BIO_new(c->output);
    if (t->ssl == NULL || input == NULL || output == NULL) {
        fatal("tls", "cannot allocate a TLS connection");
    }
    BIO_set_data(output, &t->out);
    SSL_set_bio(t->ssl, input, output); /* takes them */
    return ch;
}

struct channel channel_dial(int fd, struct channel_context *c, uint64_t node)
{
    struct channel ch = begin(fd, c, UINT64_C(1) << node);
    if (ch.tls != NULL) {
        SSL_set_connect_state(ch.tls->ssl);
    }
    return ch;
}

struct channel channel_accept(int fd, struct channel_context *c)
{
    struct channel ch = begin(fd, c, ALL_NODES);
    if (ch.tls != NULL) {
        SSL_set_accept_state(ch.tls->ssl);
    }
    return ch;
}

void channel_close(struct channel *ch)
{
    if (ch->tls != NULL) {
        SSL_free(ch->tls->ssl);
        channel_context_unref(ch->tls->context);
        buf_close(&ch->tls->out);
        mem_free(ch->tls);
    }
    if (ch->fd >= 0) {
        (void)close(ch->fd); /* what had to arrive was acknowledged */
    }
    *ch = (struct channel){.fd = -1};
}

/* ---- what went wrong */

static void explain(struct channel_tls *t, enum counter counter,
                    const char *what, const char *detail)
{
    counter_add(counter, 1);
    (void)snprintf(t->why, sizeof t->why, "%s%s%s", what,
                   detail == NULL ? "" : ": ", detail == NULL ? "" : detail);
}

static void explain_certificate(struct channel_tls *t)
{
    long cause = SSL_get_verify_result(t->ssl);
    bool dates = cause == X509_V_ERR_CERT_HAS_EXPIRED ||
                 cause == X509_V_ERR_CERT_NOT_YET_VALID;
    explain(t,
            dates ? COUNTER_CLUSTER_REFUSED_EXPIRED
                  : COUNTER_CLUSTER_REFUSED_UNTRUSTED,
            dates ? "the peer's certificate has expired or is not yet valid"
                  : "the peer's certificate is not signed by the cluster's CA",
            X509_verify_cert_error_string(cause));
}

/* An alert of the peer: reasons from there on, RFC 8446 6. */
static bool is_alert(int reason)
{
    return reason >= SSL_AD_REASON_OFFSET;
}

/* The first error is the cause. */
static void explain_failure(struct channel_tls *t)
{
    unsigned long e = ERR_peek_error();
    int reason = ERR_GET_LIB(e) == ERR_LIB_SSL ? ERR_GET_REASON(e) : 0;
    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        explain_certificate(t);
    } else if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        explain(t, COUNTER_CLUSTER_REFUSED_MISSING,
                "the peer sent no certificate", NULL);
    } else if (is_alert(reason)) {
        explain(t, COUNTER_CLUSTER_REFUSED_BY_PEER,
                "the peer rejected this node", ERR_reason_error_string(e));
    } else {
        explain(t, COUNTER_CLUSTER_REFUSED_MALFORMED,
                "the peer did not send valid TLS 1.3",
                ERR_reason_error_string(e));
    }
    ERR_clear_error();
}

const char *channel_why(const struct channel *ch)
{
    return ch->tls != NULL && ch->tls->why[0] != '\0' ? ch->tls->why
                                                      : strerror(errno);
}

/* Writes what is encrypted. 1: all of it, 0: the socket takes no more, -1. */
static int flush(struct channel_tls *t)
{
    while (t->out_at < t->out.len) {
        ssize_t n = send(t->fd, t->out.data + t->out_at, t->out.len - t->out_at,
                         MSG_NOSIGNAL);
        if (n < 0 && errno != EINTR) {
            return errno == EAGAIN ? 0 : -1;
        }
        t->out_at += n > 0 ? (size_t)n : 0;
    }
    buf_clear(&t->out);
    t->out_at = 0;
    return 1;
}

/* ---- handshake */

/* Both sides' flights fit into a fresh socket's buffer: whoever does not take
 * them is not worth waiting for. */
int channel_handshake(struct channel *ch)
{
    struct channel_tls *t = ch->tls;
    if (t == NULL) {
        return 1;
    }
    ERR_clear_error();
    int rc = SSL_do_handshake(t->ssl);
    bool waits = rc != 1 && SSL_get_error(t->ssl, rc) == SSL_ERROR_WANT_READ;
    bool told = flush(t) == 1; /* also why it is refused */
    if (waits && told) {
        return 0;
    }
    if (rc != 1 && ERR_peek_error() != 0) {
        explain_failure(t);
        return ERR_DENIED;
    }
    if (rc != 1 || !told) {
        (void)snprintf(t->why, sizeof t->why, "the peer closed the connection");
        return ERR_CLOSED;
    }
    t->nodes = channel_certificate_nodes(SSL_get0_peer_certificate(t->ssl));
    if ((t->nodes & t->wanted) == 0) {
        explain(t, COUNTER_CLUSTER_REFUSED_NODE,
                t->nodes == 0 ? "the peer's certificate names no node"
                              : "the peer's certificate is for another node",
                NULL);
        return ERR_DENIED;
    }
    /* What came with the last flight is announced by nobody. */
    t->more = SSL_has_pending(t->ssl) == 1;
    return 1;
}

uint64_t channel_nodes(const struct channel *ch)
{
    return ch->tls == NULL ? ALL_NODES : ch->tls->nodes;
}

/* ---- bytes */

/* What the result of a read is in the words of recv(2). A side never asks the
 * other one for a new key, so that reading has nothing to write but an alert.
 */
static ssize_t stopped(struct channel_tls *t, int rc)
{
    int cause = SSL_get_error(t->ssl, rc);
    if (cause == SSL_ERROR_WANT_READ) {
        errno = EAGAIN;
        return -1;
    }
    if (cause == SSL_ERROR_ZERO_RETURN) {
        return 0;
    }
    int why = errno;
    if (cause != SSL_ERROR_SYSCALL || why == 0) {
        explain_failure(t);
        (void)flush(t);
        why = EPROTO;
    }
    ERR_clear_error();
    errno = why;
    return -1;
}

/* Nothing more came. What is not only for now is told after what came before.
 */
static ssize_t recv_stopped(struct channel_tls *t, int rc, size_t got)
{
    ssize_t end = stopped(t, rc);
    if (end == 0 || errno != EAGAIN) {
        t->ended = true;
        t->end = end;
        t->end_errno = errno;
        t->more = got > 0;
    }
    return got > 0 ? (ssize_t)got : end;
}

static ssize_t tls_recv(struct channel_tls *t, uint8_t *to, size_t size)
{
    size_t got = 0;
    t->more = false;
    if (t->ended) {
        errno = t->end_errno;
        return t->end;
    }
    ERR_clear_error();
    while (got < size) {
        size_t n = 0;
        int rc = SSL_read_ex(t->ssl, to + got, size - got, &n);
        if (rc != 1) {
            return recv_stopped(t, rc, got);
        }
        got += n;
        if (SSL_has_pending(t->ssl) == 0) {
            return (ssize_t)got;
        }
    }
    t->more = true;
    return (ssize_t)got;
}

ssize_t channel_recv(struct channel *ch, void *to, size_t size)
{
    return ch->tls == NULL ? recv(ch->fd, to, size, 0)
                           : tls_recv(ch->tls, to, size);
}

/* Encrypts; before the key has been used for too long it announces another. */
static bool encrypt(struct channel_tls *t, const uint8_t *from, size_t size)
{
    size_t n = 0;
    uint64_t records = size / RECORD_MAX + 1;
    ERR_clear_error();
    if (records > t->records) {
        t->records = t->context->records_max;
        (void)SSL_key_update(t->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
    }
    t->records -= records < t->records ? records : t->records;
    if (SSL_write_ex(t->ssl, from, size, &n) != 1 || n != size) {
        explain_failure(t);
        return false;
    }
    t->held = size;
    return true;
}

/* What is encrypted cannot be taken back. As long as the socket has not taken
 * all of it, the bytes that it was made of count as not sent: they are offered
 * again, and skipped. */
static ssize_t tls_send(struct channel_tls *t, const uint8_t *from, size_t size)
{
    size_t sent = 0;
    int rc = 0;
    while ((rc = flush(t)) == 1) {
        assert(t->held <= size - sent);
        sent += t->held;
        t->held = 0;
        size_t n = size - sent < BATCH_SIZE ? size - sent : BATCH_SIZE;
        if (n == 0) {
            return (ssize_t)sent;
        }
        if (!encrypt(t, from + sent, n)) {
            errno = EPROTO;
            return -1;
        }
    }
    return rc == 0 && sent > 0 ? (ssize_t)sent : -1;
}

ssize_t channel_send(struct channel *ch, const void *from, size_t size)
{
    return ch->tls == NULL ? send(ch->fd, from, size, MSG_NOSIGNAL)
                           : tls_send(ch->tls, from, size);
}

bool channel_more(const struct channel *ch)
{
    return ch->tls != NULL && ch->tls->more;
}
