#include "broker/state/timeouts/repeats.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/timeouts/step_keys.h"

static enum timeout_state schedule_state(const struct machine *m,
                                         const struct command_publish *p,
                                         uint64_t now_ms)
{
    if (machine_level(m) < SCHEDULE_STATE_LEVEL || p->delayed_id.len == 0 ||
        p->message.payload.len == 0) {
        return TIMEOUT_NONE;
    }
    const struct timeout_name name = timeout_name_of(p);
    struct delayed_view pending;
    return timeout_name_find(m, &name, &pending)
               ? TIMEOUT_SCHEDULED
               : timeout_name_end(m, &name, now_ms).state;
}

enum timeout_state timeout_repeat_note(struct machine *m,
                                       const struct command_publish *p,
                                       uint64_t now_ms)
{
    const struct timeout_name name = timeout_name_of_step(p);
    struct delayed_view pending;
    if (machine_level(m) < REUSED_NAMES_LEVEL || name.name.len == 0 ||
        !step_ends_timeout(p) || !timeout_name_find(m, &name, &pending)) {
        return schedule_state(m, p, now_ms);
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
