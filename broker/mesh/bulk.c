#include "broker/mesh/bulk.h"

#include <assert.h>

bool mesh_bulk_precedes(const struct mesh_bulk *b, const struct message *m)
{
    return b->fence != NULL || precedence_blocks(&b->precedence, m);
}

void mesh_bulk_add(struct mesh_bulk *b, struct mesh_out *out)
{
    assert(out->next == NULL);
    if (b->first == NULL) {
        b->first = out;
    } else {
        b->last->next = out;
    }
    b->last = out;
    precedence_add(&b->precedence, out->message, out);
}

void mesh_bulk_fence(struct mesh_bulk *b)
{
    b->fence = b->first != NULL ? b->last : NULL;
}

/* The latest frame does not count. Otherwise, the link would be idle for a
 * round trip after each frame that is larger than the window. */
static bool window_is_full(const struct mesh_bulk *b)
{
    uint64_t window = b->window_bytes > MESH_BULK_WINDOW_MIN
                          ? b->window_bytes
                          : MESH_BULK_WINDOW_MIN;
    return b->flight_bytes >= window + b->latest_bytes;
}

struct mesh_out *mesh_bulk_release(struct mesh_bulk *b, uint64_t now_ms)
{
    struct mesh_out *out = b->first;
    if (out == NULL) {
        return NULL;
    }
    if (mesh_bulk_is_large(out->message)) {
        if (window_is_full(b)) {
            return NULL;
        }
        out->released_ms = (uint32_t)now_ms;
        out->acked_bytes = b->acked_bytes;
        b->latest_bytes = out->message->payload_len;
        b->flight_bytes += b->latest_bytes;
    }
    if (b->fence == out) {
        b->fence = NULL;
    }
    b->first = out->next;
    out->next = NULL;
    precedence_remove(&b->precedence, out->message, out);
    return out;
}

/* One sample can include a pause of either node. */
static uint64_t round_trip_of(const struct mesh_bulk *b)
{
    const uint32_t *ms = b->round_trip_ms;
    return ms[1] != 0 && ms[1] < ms[0] ? ms[1] : ms[0];
}

void mesh_bulk_acknowledge(struct mesh_bulk *b, const struct mesh_out *out,
                           uint64_t now_ms)
{
    uint32_t size = out->message->payload_len;
    assert(mesh_bulk_is_large(out->message) && b->flight_bytes >= size);
    b->flight_bytes -= size;
    b->acked_bytes += size;
    uint32_t carried = b->acked_bytes - out->acked_bytes;
    uint32_t elapsed_ms = (uint32_t)now_ms - out->released_ms;
    uint64_t target_ms = round_trip_of(b) * 3 / 2 + MESH_BULK_QUEUE_MS;
    b->window_bytes = carried * target_ms / (elapsed_ms > 0 ? elapsed_ms : 1);
}

void mesh_bulk_note_round_trip(struct mesh_bulk *b, uint32_t round_trip_ms)
{
    b->round_trip_ms[1] = b->round_trip_ms[0];
    b->round_trip_ms[0] = round_trip_ms > 0 ? round_trip_ms : 1;
}

void mesh_bulk_close(struct mesh_bulk *b)
{
    assert(b->first == NULL && b->flight_bytes == 0);
    precedence_close(&b->precedence);
}
