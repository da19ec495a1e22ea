/* Limits on the number and the memory of HTTP connections. No limit closes a
 * connection whose request is being processed.
 *
 * - Authenticated connections are kept alive, up to a limit. Beyond it, a
 *   request is answered with "Connection: close".
 * - If there are many unauthenticated connections, those that do not send a
 *   request in time are closed.
 * - The bytes of incomplete requests are limited, apart for these two kinds.
 *   Beyond that, the connections with the oldest ones are closed.
 * - When all connections together exceed the limit by a margin, new ones wait
 *   in the listen backlog.
 *
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_CONNECTIONS_H
#define ADMIN_HTTP_CORE_CONNECTIONS_H

#include <stdbool.h>
#include <stddef.h>

#define CONNECTION_IDLE_S               30
#define CONNECTION_SMALL_RESPONSE_BYTES (64u << 10)

struct bufferevent;
struct evconnlistener;
struct evhttp_connection;
struct evhttp_request;

/* Pauses and resumes `listener` from now on. */
struct connections *connections_create(struct evconnlistener *listener);
/* Must precede the first stream that uses TLS. May be repeated. */
void connections_enable_tls(struct connections *all);
/* Sets admin_max_connections. At most half of the process's file descriptors
 * are used, whatever it says. */
void connections_set_limit(struct connections *all, size_t limit);
/* The most connections that are kept alive. */
size_t connections_limit(const struct connections *all);
/* The most connections that can be open. */
size_t connections_capacity(const struct connections *all);

/* Adds a stream that is about to be given to evhttp. If it uses TLS, evhttp
 * reads from it only after the handshake. */
void connections_add(struct connections *all, struct bufferevent *stream);

/* A complete request has arrived. Returns false if its connection has been
 * shut down; the request must then have no effect. */
bool connections_begin_request(struct connections *all,
                               struct evhttp_request *request);
/* Did the request arrive on a loopback address? */
bool connections_is_loopback(const struct connections *all,
                             struct evhttp_request *request);
/* The request has valid credentials. */
void connections_authenticate(struct connections *all,
                              struct evhttp_request *request);
/* Is there room for a response beside those that clients have not read yet?
 * There always is for a small one. */
bool connections_can_send(struct connections *all, size_t bytes);
/* The response has been passed to evhttp. Accepts a NULL connection. */
void connections_end_request(struct connections *all,
                             struct evhttp_connection *connection);

/* Replaces evhttp_connection_set_closecb(), which this module uses itself. A
 * NULL function removes the callback. */
void connections_on_close(struct connections *all,
                          struct evhttp_connection *connection,
                          void (*fn)(void *ctx), void *ctx);

/* Once a second: closes overdue connections, and resumes after an error of
 * accept(). */
void connections_sweep(struct connections *all);

/* Stops accepting and fails unfinished handshakes. Call it before evhttp is
 * freed, and connections_destroy() after. Both accept NULL. */
void connections_stop(struct connections *all);
void connections_destroy(struct connections *all);

#endif
