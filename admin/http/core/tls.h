/* HTTPS for the API listener. */
#ifndef ADMIN_HTTP_CORE_TLS_H
#define ADMIN_HTTP_CORE_TLS_H

struct event_base;
struct ssl_ctx_st; /* OpenSSL's SSL_CTX */

/* What HTTPS needs, from PEM files. *out is NULL when there is no certfile. 0
 * or an ERR_* with a sentence (256 bytes). */
int http_tls_open(struct ssl_ctx_st **out, const char *certfile,
                  const char *keyfile, char *error);
void http_tls_close(struct ssl_ctx_st *tls); /* accepts NULL */

struct bufferevent;
/* evhttp's callback: what a connection is read and written through. */
struct bufferevent *http_connection(struct event_base *base, void *http);

#endif
