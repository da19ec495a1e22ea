/* Limits on the number and the memory of HTTP connections.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_CONNECTIONS_H
#define ADMIN_HTTP_CORE_CONNECTIONS_H

#include <stddef.h>

struct bufferevent;

struct connections *connections_create(void);
/* After evhttp is freed. */
void connections_destroy(struct connections *all);
/* A new one: another one may have to go for it. */
void connections_add(struct connections *all, struct bufferevent *stream);
/* So many bytes of its request are kept still. */
void connections_hold(struct connections *all, const struct bufferevent *stream,
                      size_t bytes);
/* A right password came through it. */
void connections_know(struct connections *all,
                      const struct bufferevent *stream);
/* Closes those that evhttp is done with: once a second. */
void connections_sweep(struct connections *all);

#endif
