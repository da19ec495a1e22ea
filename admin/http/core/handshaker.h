/* Runs the API's TLS handshakes on a background thread, so that requests on
 * open connections do not wait for them. Client addresses take turns, so a
 * health check does not wait behind another host's connection storm either.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_HANDSHAKER_H
#define ADMIN_HTTP_CORE_HANDSHAKER_H

#include <stdbool.h>
#include <stdint.h>

struct event_base;
struct ssl_st; /* OpenSSL's SSL */

/* Called on the owner's thread, once for each handshake, which is then freed.
 */
typedef void handshake_done_fn(void *ctx, bool established);

struct handshaker *handshaker_start(struct event_base *base,
                                    handshake_done_fn *done);

/* Borrows `ssl` and its socket until `done` is called. To abort the handshake,
 * shut the socket down. It also fails if the client is silent for `idle_s`. */
struct handshake *handshake_begin(struct handshaker *h, struct ssl_st *ssl,
                                  const char *address, unsigned idle_s,
                                  void *ctx);
/* Boot time since which the handshake waits for the client; UINT64_MAX while
 * it waits for the thread. */
uint64_t handshake_waiting_since_ms(const struct handshake *s);

/* Fails the unfinished handshakes, and frees. Accepts NULL. */
void handshaker_stop(struct handshaker *h);

#endif
