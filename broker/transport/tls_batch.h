/* Sends several TLS records with one system call. OpenSSL would make one call
 * for each record.
 * Private to broker/transport. Owner: that of the stream. Never blocks. */
#ifndef BROKER_TRANSPORT_TLS_BATCH_H
#define BROKER_TRANSPORT_TLS_BATCH_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdint.h>

/* A batch ends with the record that reaches this size. A connection whose
 * socket is full keeps the rest of one batch. */
#define TLS_BATCH_BYTES (32U << 10)

struct tls_batch {
    size_t len;
    uint8_t bytes[TLS_BATCH_BYTES + SSL3_RT_MAX_PACKET_SIZE];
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
