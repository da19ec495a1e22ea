#include "broker/state/timeouts/set_ends.h"

#include "base/saturating.h"

/* Each of an end's two numbers stores three counts. */
#define COUNT_BITS 20U
#define COUNT_MASK ((1U << COUNT_BITS) - 1)
_Static_assert(JOB_SET_SIZE_MAX <= COUNT_MASK, "a count fits into its bits");

static uint64_t pack(uint64_t first, uint64_t second, uint64_t third)
{
    return (first & COUNT_MASK) | (second & COUNT_MASK) << COUNT_BITS |
           (third & COUNT_MASK) << (2 * COUNT_BITS);
}

static uint32_t unpack(uint64_t packed, unsigned position)
{
    return (uint32_t)(packed >> (position * COUNT_BITS)) & COUNT_MASK;
}

/* No time-out has a slash in its name. The result points into `text`. */
static struct timeout_name entry_name(struct timeout_name name,
                                      struct buf *text)
{
    buf_add(text, name.name.p, name.name.len);
    buf_add_str(text, "/set");
    name.name = buf_bytes(text);
    return name;
}

void set_ends_put(struct machine *m, const struct timeout_name *name,
                  const struct job_set_counts *counts)
{
    struct buf text = {0};
    const struct timeout_name entry = entry_name(*name, &text);
    timeout_name_put_end(
        m, &entry,
        (struct name_end){
            .state = TIMEOUT_FIRED,
            .settled_by = pack(counts->done, counts->failed, counts->cancelled),
            .schedule = pack(counts->state, counts->size, counts->added)});
    buf_close(&text);
}

bool set_ends_get(const struct machine *m, const struct timeout_name *name,
                  uint64_t now_ms, struct job_set_counts *out)
{
    struct buf text = {0};
    const struct timeout_name entry = entry_name(*name, &text);
    const struct name_end end = timeout_name_end(m, &entry, now_ms);
    buf_close(&text);
    uint32_t state = unpack(end.schedule, 0);
    if (end.state != TIMEOUT_FIRED || state > JOB_SET_DEADLINE) {
        return false;
    }
    *out = (struct job_set_counts){.state = (enum job_set_state)state,
                                   .size = unpack(end.schedule, 1),
                                   .added = unpack(end.schedule, 2),
                                   .done = unpack(end.settled_by, 0),
                                   .failed = unpack(end.settled_by, 1),
                                   .cancelled = unpack(end.settled_by, 2)};
    out->unfinished = (uint32_t)saturating_sub(
        out->size, (uint64_t)out->done + out->failed + out->cancelled);
    return true;
}
