/* Frames of the mesh as they come off a socket. */
#include "broker/mesh/frame.h"

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t at = 0;
    struct buf again = {0};
    for (;;) {
        struct mesh_frame f;
        ssize_t n = mesh_frame_decode(&f, data + at, size - at);
        if (n <= 0) {
            break;
        }
        assert((size_t)n <= size - at);
        if (f.kind == MESH_FRAME_DATA) {
            /* Whatever is accepted can be sent on and means the same. */
            struct message *m = message_create(&f.parts);
            buf_clear(&again);
            mesh_frame_data(&again, &f.data, m);
            struct mesh_frame g;
            ssize_t length = mesh_frame_decode(&g, again.data, again.len);
            assert(length == (ssize_t)again.len);
            assert(g.data.seq == f.data.seq && g.parts.qos == f.parts.qos);
            assert(bytes_equal(g.parts.payload, f.parts.payload));
            message_unref(m);
        }
        if (f.kind == MESH_FRAME_LAG) {
            buf_clear(&again);
            mesh_frame_lag(&again, &f.lag);
            assert(
                bytes_equal(buf_bytes(&again), bytes_of(data + at, (size_t)n)));
        }
        at += (size_t)n;
    }
    buf_close(&again);
    return 0;
}
