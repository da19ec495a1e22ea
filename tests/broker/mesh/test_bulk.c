/* The window for large frames, on a simulated link. */
#include "broker/mesh/bulk.h"

#include "base/hash.h"
#include "base/mem.h"

#include <criterion/criterion.h>

#define FRAMES 400U
#define MB     1000000U

TestSuite(mesh_bulk, .init = hash_init, .timeout = 60);

struct line {
    uint32_t bytes_per_ms, round_trip_ms, frame_bytes;
};

struct outcome {
    double utilization;
    double wait_ms; /* the longest of a small frame, until it is on the line */
};

static struct outcome transfer(struct line line)
{
    static struct mesh_out frames[FRAMES];
    static double acked_ms[FRAMES];
    struct message *m = mem_zalloc(1, sizeof *m);
    m->payload_len = line.frame_bytes; /* the payload is never read */
    struct mesh_bulk b = {0};
    mesh_bulk_note_round_trip(&b, line.round_trip_ms);
    mesh_bulk_note_round_trip(&b, 1000); /* a pause of the peer */
    for (unsigned i = 0; i < FRAMES; i++) {
        frames[i] = (struct mesh_out){.message = m};
        mesh_bulk_add(&b, &frames[i]);
    }
    double frame_ms = (double)line.frame_bytes / line.bytes_per_ms;
    double now_ms = 0;
    double idle_ms = 0; /* when the line has sent all that is released */
    double wait_ms = 0;
    unsigned released = 0;
    for (unsigned i = 0; i < FRAMES; i++) {
        while (mesh_bulk_release(&b, (uint64_t)now_ms) != NULL) {
            idle_ms = (idle_ms > now_ms ? idle_ms : now_ms) + frame_ms;
            acked_ms[released++] = idle_ms + line.round_trip_ms;
        }
        cr_assert_gt(released, i);
        wait_ms = idle_ms - now_ms > wait_ms ? idle_ms - now_ms : wait_ms;
        now_ms = acked_ms[i];
        mesh_bulk_acknowledge(&b, &frames[i], (uint64_t)now_ms);
    }
    mesh_bulk_close(&b);
    mem_free(m);
    return (struct outcome){FRAMES * frame_ms / idle_ms, wait_ms};
}

Test(mesh_bulk, a_slow_link_is_busy_but_its_queue_is_short)
{
    static const struct line lines[] = {
        {12500, 20, MB}, {12500, 40, MB}, {12500, 40, 50000}};
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        struct outcome o = transfer(lines[i]);
        cr_expect_gt(o.utilization, 0.98, "%zu: %f", i, o.utilization);
        cr_expect_lt(o.wait_ms, 250, "%zu: %f", i, o.wait_ms);
    }
}

Test(mesh_bulk, fast_and_distant_links_keep_their_rate)
{
    static const struct line lines[] = {{1250000, 0, MB},
                                        {1250000, 2, MB},
                                        {125000, 40, MB},
                                        {125000, 40, 16 * MB},
                                        {12500, 200, MB}};
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        struct outcome o = transfer(lines[i]);
        cr_expect_gt(o.utilization, 0.98, "%zu: %f", i, o.utilization);
    }
}
