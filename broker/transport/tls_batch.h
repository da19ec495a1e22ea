/* Sends several TLS records with one system call. OpenSSL would make one call
 * for each record.
 * Private to broker/transport. Owner: that of the stream. Never blocks. */
#ifndef BROKER_TRANSPORT_TLS_BATCH_H
#define BROKER_TRANSPORT_TLS_BATCH_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdint.h>

/* A batch ends with the write that reaches this size. A connection whose
 * socket is full keeps the rest of one batch. */
#define TLS_BATCH_BYTES (32U << 10)

/* The most that one SSL_write() yields. A client can negotiate records of 512
 * bytes (RFC 6066), and with CBC ciphers OpenSSL makes all of them at once. */
#define TLS_FRAGMENT_MIN 512U
#define TLS_WRITE_OUTPUT_MAX                                                   \
    (SSL3_RT_MAX_PLAIN_LENGTH / TLS_FRAGMENT_MIN *                             \
     (SSL3_RT_HEADER_LENGTH + TLS_FRAGMENT_MIN +                               \
      SSL3_RT_MAX_ENCRYPTED_OVERHEAD))

struct tls_batch {
    size_t len;
    uint8_t bytes[TLS_BATCH_BYTES + TLS_WRITE_OUTPUT_MAX];
};

/* Takes over the output of `ssl` to the socket `fd`, after the handshake.
 * SSL_free() releases everything but the socket. */
void tls_batch_attach(SSL *ssl, int fd);
/* Collects the records of `ssl` in `batch` until the next tls_batch_send(). The
 * previous batch has been sent completely. */
void tls_batch_begin(SSL *ssl, struct tls_batch *batch);
/* Sends the batch, or its rest. Returns 0 when all is sent, STREAM_AGAIN if it
 * keeps a rest for the next call, or STREAM_FAILED. */
int tls_batch_send(SSL *ssl);

#endif
