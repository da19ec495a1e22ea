/* The kind of TLS handshake: --group, --tls12 and --resume. */
#ifndef MQTTLOAD_TLS_H
#define MQTTLOAD_TLS_H

#ifndef NO_TLS
#include <openssl/ssl.h>

/* Applies the options to `ctx`. With --resume, it connects to the first broker
 * once to get a session. Exits if it cannot. Owner: the main thread, before the
 * load threads start. */
void tls_setup(SSL_CTX *ctx);

/* Creates a connection, which offers that session if there is one. Any
 * thread. */
SSL *tls_create(SSL_CTX *ctx);
#endif

#endif
