#include "broker/state/timeouts/repeats.h"

#include "broker/state/model/machine_internal.h"
#include "broker/state/timeouts/step_keys.h"

enum timeout_state timeout_repeat_note(struct machine *m,
                                       const struct command_publish *p,
                                       uint64_t now_ms)
{
    const struct timeout_name name = timeout_name_of_step(p);
    struct delayed_view pending;
    if (machine_level(m) < REUSED_NAMES_LEVEL || name.name.len == 0 ||
        !step_ends_timeout(p) || !timeout_name_find(m, &name, &pending)) {
        return TIMEOUT_NONE;
    }
    buf_clear(&m->repeat.name);
    buf_add(&m->repeat.name, pending.name.p, pending.name.len);
    m->repeat.until_ms = now_ms + TIMEOUT_REPEAT_KEEP_MS;
    return TIMEOUT_PENDING;
}

bool timeout_repeat_latest(const struct machine *m, uint64_t now_ms,
                           struct bytes *name)
{
    *name = buf_bytes(&m->repeat.name);
    return now_ms < m->repeat.until_ms;
}
