/* One socket of the mesh with its buffers. Private to the mesh.
 * Owner: the worker. Never blocks. */
#ifndef BROKER_ROUTE_MESH_WIRE_H
#define BROKER_ROUTE_MESH_WIRE_H

#include "base/bytes.h"
#include "base/tls/channel.h"

#include <event2/event.h>
#include <stdbool.h>

struct mesh_wire {
    struct channel channel; /* fd -1: none */
    struct event *readable, *writable;
    struct event *again; /* readable, though the socket does not say so */
    bool waits;          /* for writable */
    struct buf in, out;
    size_t out_start; /* out before it is written */
};

/* What the owner does when the socket is ready. */
struct mesh_wire_events {
    event_callback_fn readable, writable;
    void *arg;
};

void mesh_wire_init(struct mesh_wire *w);
/* Takes the channel; reads at once. */
void mesh_wire_open(struct mesh_wire *w, struct event_base *base,
                    const struct channel *channel,
                    const struct mesh_wire_events *events);
/* Closes and drops what is in the buffers. */
void mesh_wire_close(struct mesh_wire *w);

/* One read into `in`: 1 something came, 0 nothing now, ERR_CLOSED. `readable`
 * is called again when more is left than the socket tells. */
int mesh_wire_read(struct mesh_wire *w);
/* The first `used` bytes of `in` are done with. */
void mesh_wire_used(struct mesh_wire *w, size_t used);
void mesh_wire_set_reading(struct mesh_wire *w, bool on);

static inline size_t mesh_wire_unwritten(const struct mesh_wire *w)
{
    return w->out.len - w->out_start;
}
/* Writes what the socket takes; waits for writable if something is left. 0 or
 * ERR_CLOSED. */
int mesh_wire_write(struct mesh_wire *w);

#endif
