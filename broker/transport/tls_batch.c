#include "broker/transport/tls_batch.h"

#include "base/bytes.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/transport/stream.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>

/* The data of the BIO. */
struct output {
    struct tls_batch *batch; /* NULL: records go directly to the socket */
    uint8_t *rest;           /* of the last batch; NULL: none */
    uint32_t rest_len;
    int fd;
};

static ssize_t send_some(const struct output *o, struct bytes data)
{
    ssize_t n = send(o->fd, data.p, data.len, MSG_NOSIGNAL);
    if (n >= 0) {
        return n;
    }
    return errno == EAGAIN || errno == EINTR ? STREAM_AGAIN : STREAM_FAILED;
}

/* `data` may be the present rest. */
static int send_or_keep(struct output *o, struct bytes data)
{
    ssize_t n = data.len > 0 ? send_some(o, data) : 0;
    if (n == STREAM_FAILED) {
        return STREAM_FAILED;
    }
    size_t sent = n > 0 ? (size_t)n : 0;
    uint8_t *previous = o->rest;
    o->rest_len = (uint32_t)(data.len - sent);
    o->rest = o->rest_len > 0 ? mem_dup(data.p + sent, o->rest_len) : NULL;
    mem_free(previous);
    return o->rest != NULL ? STREAM_AGAIN : 0;
}

static int on_write(BIO *bio, const char *data, int len)
{
    struct output *o = BIO_get_data(bio);
    struct tls_batch *b = o->batch;
    BIO_clear_retry_flags(bio);
    if (b != NULL) {
        assert((size_t)len <= sizeof b->bytes - b->len);
        memcpy(b->bytes + b->len, data, (size_t)len);
        b->len += (size_t)len;
        return len;
    }
    /* This is an alert, which must follow the earlier records. */
    ssize_t n = send_or_keep(o, bytes_of(o->rest, o->rest_len));
    if (n == 0) {
        n = send_some(o, bytes_of(data, (size_t)len));
    }
    if (n == STREAM_AGAIN) {
        BIO_set_retry_write(bio);
    }
    return n < 0 ? -1 : (int)n;
}

static long on_control(BIO *bio, int command, long number, void *pointer)
{
    return command == BIO_CTRL_FLUSH;
}

static int on_destroy(BIO *bio)
{
    struct output *o = BIO_get_data(bio);
    mem_free(o->rest);
    mem_free(o);
    return 1;
}

static BIO_METHOD *method;

static void create_method(void)
{
    method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "batch");
    if (method == NULL || BIO_meth_set_write(method, on_write) != 1 ||
        BIO_meth_set_ctrl(method, on_control) != 1 ||
        BIO_meth_set_destroy(method, on_destroy) != 1) {
        fatal("tls", "cannot allocate a TLS connection");
    }
}

void tls_batch_attach(SSL *ssl, int fd)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, create_method);
    BIO *bio = BIO_new(method);
    if (bio == NULL) {
        fatal("tls", "cannot allocate a TLS connection");
    }
    struct output *o = mem_zalloc(1, sizeof *o);
    o->fd = fd;
    BIO_set_data(bio, o);
    BIO_set_init(bio, 1);
    SSL_set0_wbio(ssl, bio);
}

void tls_batch_begin(SSL *ssl, struct tls_batch *batch)
{
    struct output *o = BIO_get_data(SSL_get_wbio(ssl));
    assert(o->batch == NULL && o->rest == NULL);
    batch->len = 0;
    o->batch = batch;
}

int tls_batch_send(SSL *ssl)
{
    struct output *o = BIO_get_data(SSL_get_wbio(ssl));
    const struct tls_batch *b = o->batch;
    o->batch = NULL;
    return send_or_keep(o, b != NULL ? bytes_of(b->bytes, b->len)
                                     : bytes_of(o->rest, o->rest_len));
}
