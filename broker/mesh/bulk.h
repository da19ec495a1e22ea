/* Keeps large messages from delaying all others on a slow link.
 *
 * A frame cannot be overtaken once it is numbered. So only a window of large
 * frames is numbered at a time: what the link has recently carried in one and a
 * half round trips plus MESH_BULK_QUEUE_MS, and one more frame. The others wait
 * here, in order. A small frame overtakes them, unless one of them has its
 * publisher or its topic.
 *
 * The link's byte limit bounds the queue. Times are in milliseconds. Pure.
 * Private to the mesh. Owner: the worker. */
#ifndef BROKER_MESH_BULK_H
#define BROKER_MESH_BULK_H

#include "broker/mesh/frame.h"
#include "broker/mqtt/precedence.h"

#define MESH_BULK_PAYLOAD    (32U << 10) /* bytes; a frame with more is large */
#define MESH_BULK_WINDOW_MIN (512U << 10) /* bytes */
#define MESH_BULK_QUEUE_MS   50U

/* A frame of a link, until it is acknowledged. */
struct mesh_out {
    struct mesh_out *next;
    struct message *message; /* a reference */
    struct mesh_ticket *ticket;
    struct mesh_data data;
    /* Of a large frame: the time and mesh_bulk.acked_bytes at its release. */
    uint32_t released_ms, acked_bytes;
    bool sent; /* once at least */
};

/* Zero-initialized, it is empty. The byte counts are of large payloads. */
struct mesh_bulk {
    struct mesh_out *first, *last; /* waiting */
    const struct mesh_out *fence;  /* no frame overtakes it; NULL: none */
    struct precedence precedence;
    size_t flight_bytes;       /* released and not acknowledged */
    size_t latest_bytes;       /* of the frame that was released last */
    uint64_t window_bytes;     /* as measured */
    uint32_t acked_bytes;      /* wraps */
    uint32_t round_trip_ms[2]; /* the last two samples; 0: none */
};

static inline bool mesh_bulk_is_large(const struct message *m)
{
    return m->payload_len > MESH_BULK_PAYLOAD;
}

/* Whether `m` must follow a waiting frame. */
bool mesh_bulk_precedes(const struct mesh_bulk *b, const struct message *m);

/* False if the frame of `m` may be numbered without passing the queue. */
static inline bool mesh_bulk_applies(const struct mesh_bulk *b,
                                     const struct message *m)
{
    return mesh_bulk_is_large(m) ||
           (b->first != NULL && mesh_bulk_precedes(b, m));
}

/* Holds `out` until mesh_bulk_release() returns it. */
void mesh_bulk_add(struct mesh_bulk *b, struct mesh_out *out);
/* No frame will overtake those that wait now. */
void mesh_bulk_fence(struct mesh_bulk *b);
/* The next frame to number. NULL if none waits, or if a large frame must be
 * acknowledged first. */
struct mesh_out *mesh_bulk_release(struct mesh_bulk *b, uint64_t now_ms);
/* Call for each large frame, in the order of their release. */
void mesh_bulk_acknowledge(struct mesh_bulk *b, const struct mesh_out *out,
                           uint64_t now_ms);
/* Records the round trip of the idle link. */
void mesh_bulk_note_round_trip(struct mesh_bulk *b, uint32_t round_trip_ms);
/* All frames have been released and acknowledged. */
void mesh_bulk_close(struct mesh_bulk *b);

#endif
