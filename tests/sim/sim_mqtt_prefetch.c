/* Takes the place of broker/replica/prefetch.c, which depends on real time and
 * threads. The simulated page cache is never cold. */
#include "base/mem.h"
#include "broker/replica/prefetch.h"
#include "broker/state/machine/machine.h"

struct prefetch {
    struct delayed *delayed;
};

struct prefetch *prefetch_start(struct cluster *cluster, struct tables *tables,
                                struct machine *machine)
{
    struct prefetch *p = mem_zalloc(1, sizeof *p);
    p->delayed = machine_delayed(machine);
    return p;
}

bool prefetch_is_ready(struct prefetch *p)
{
    return true;
}

bool prefetch_name(struct prefetch *p, const struct timeout_name *name,
                   uint64_t *ticket)
{
    return true;
}

bool prefetch_step(struct prefetch *p, uint64_t now_ms)
{
    struct buf ids = {0};
    delayed_approaching(p->delayed, now_ms + DELAYED_NEAR_MS, &ids);
    for (struct reader r = reader_of(buf_bytes(&ids)); reader_left(&r) > 0;) {
        (void)delayed_preload(p->delayed, reader_u64(&r));
    }
    buf_close(&ids);
    return delayed_step(p->delayed, now_ms, DELAYED_NEAR_MS);
}

void prefetch_stop(struct prefetch *p)
{
    mem_free(p);
}
