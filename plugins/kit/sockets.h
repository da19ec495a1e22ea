/* Tracks the sockets of an HTTP client, to close one that has gone silent.
 *
 * After a time-out, libcurl closes an HTTP/1.1 connection. With HTTP/2 it only
 * resets the stream, and sends the next requests over the same connection, even
 * if a firewall has dropped it. libcurl has no call that closes a connection
 * with other streams on it, so this module shuts the socket down.
 *
 * Owner: the thread that runs the transfers. Limit: one entry for each open
 * socket. */
#ifndef PLUGINS_KIT_SOCKETS_H
#define PLUGINS_KIT_SOCKETS_H

#include <stddef.h>

/* Start with a zeroed struct. */
struct sockets {
    int *fds;
    size_t count, capacity;
};

/* Records the sockets that a libcurl easy handle opens. `s` must outlive the
 * handle and its multi handle, which close them. */
void sockets_watch(struct sockets *s, void *curl);

/* Call this when the handle's transfer has timed out. Shuts its connection down
 * if that has received nothing for half of `timeout_ms`. A connection that
 * still serves other requests stays open. */
void sockets_drop_silent(const struct sockets *s, void *curl,
                         unsigned timeout_ms);

/* Frees the entries. The sockets belong to libcurl. */
void sockets_close(struct sockets *s);

#endif
