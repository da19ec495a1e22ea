#include "broker/state/timeouts/guards.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/tenants.h"
#include "broker/state/timeouts/timeout_names.h"

#include <assert.h>

/* `once` cannot tell whether such a time-out has ended, and it would fire at
 * once. An interval may be anchored at any time in the past. */
static bool may_be_forgotten(const struct machine *m,
                             const struct command_publish *p,
                             struct delayed_owner owner)
{
    if (!p->naming.once || !p->delay_absolute || p->every_s != 0 ||
        p->delay >= machine_date(m)) {
        return false;
    }
    uint64_t due_ms = calendar_cluster_time(m->clock.calendar, p->delay);
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    size_t count = tenant_peers(m, owner, peers);
    for (size_t i = 0; i < count; i++) {
        if (due_ms <
            ended_remembers_since(m->ended, peers[i], m->at.stamp_ms)) {
            return true;
        }
    }
    return false;
}

static bool has_rival(const struct machine *m, const struct command_publish *p,
                      const struct timeout_name *name,
                      struct delayed_view *pending)
{
    if (pending == NULL) {
        return timeout_name_has_rival(m, name);
    }
    /* To extend or postpone its own time-out adds no second one. */
    if (bytes_equal(p->step.cancel, name->name) ||
        bytes_equal(pending->message.topic, name->topic)) {
        return false;
    }
    bool found = timeout_name_has_rival(m, name);
    uint64_t due_ms = pending->due_ms; /* the caller may have shifted it */
    bool is_there = delayed_get(m->delayed, pending->id, pending);
    assert(is_there);
    pending->due_ms = due_ms;
    return found;
}

enum step_refusal timeout_guards_check(const struct machine *m,
                                       const struct command_publish *p,
                                       struct delayed_view *pending)
{
    if (machine_level(m) < TIMEOUT_GUARDS_LEVEL || p->cron.len > 0) {
        return STEP_OK;
    }
    const struct timeout_name name = timeout_name_of(p);
    if (p->naming.refuses_settled && pending == NULL &&
        timeout_name_end(m, &name, m->at.stamp_ms).state == TIMEOUT_SETTLED) {
        return STEP_NAME_SETTLED;
    }
    if (p->naming.refuses_rival && has_rival(m, p, &name, pending)) {
        return STEP_NAME_OF_RIVAL;
    }
    return pending == NULL && may_be_forgotten(m, p, name.owner)
               ? STEP_NAME_FORGOTTEN
               : STEP_OK;
}
