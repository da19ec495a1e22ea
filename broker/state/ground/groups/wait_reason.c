#include "broker/state/ground/groups/wait_reason.h"

#include "broker/state/ground/groups/internal.h"

struct members {
    bool can_receive;      /* one is online, and has not unsubscribed */
    bool has_barred;       /* the same, but for its QoS */
    bool has_reservations; /* one has jobs that it cannot be sent yet */
    bool has_spare_keys;   /* several keys wait for the same one */
};

static struct members survey_members(const struct group *g)
{
    struct members all = {0};
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, const struct group_member, link);
        bool is_there = m->online && !m->leaving;
        all.can_receive |= is_there && !group_member_is_barred(m);
        all.has_barred |= is_there && group_member_is_barred(m);
        all.has_reservations |=
            m->parked > 0 || m->assigned > group_member_window(m);
        all.has_spare_keys |= m->keys.count > 1;
    }
    return all;
}

/* In an ordered group, a job in a back-off holds up the rest of its key. */
static bool waits_for_retries(const struct group *g)
{
    uint64_t retries = group_backoff_count(g);
    return retries > 0 && (retries == group_depth(g) ||
                           (g->policy.ordered && groups_keys_are_blocked(g) &&
                            group_inflight(g) == 0));
}

/* The keys are the cause if a further member would get no job either. */
static bool waits_for_keys(const struct group *g, struct members all)
{
    return groups_keys_are_blocked(g) &&
           (g->free_count > 0 || (!all.has_spare_keys && group_depth(g) > 0));
}

enum wait_reason group_wait_reason(const struct group *g)
{
    if (g->policy.sink || g->policy.stream || group_is_abandoned(g)) {
        return WAIT_NONE;
    }
    const struct members all = survey_members(g);
    if (group_depth(g) == 0 && !all.has_reservations) {
        return WAIT_NONE;
    }
    enum wait_reason gate = groups_gate_reason(g->groups, g);
    if (gate == WAIT_PAUSED) {
        return gate;
    }
    if (!all.can_receive && all.has_barred) {
        return WAIT_QOS0_CONSUMERS;
    }
    const struct group_entry *oldest = groups_oldest(g);
    if (!all.can_receive || (oldest != NULL && groups_is_unwanted(oldest))) {
        return WAIT_NO_CONSUMER;
    }
    if (waits_for_retries(g)) {
        return WAIT_RETRY_DELAY;
    }
    if (gate != WAIT_NONE && group_depth(g) > 0) {
        return gate;
    }
    if (g->gate.wake_ms != 0) { /* the slot has come, but not the wake-up */
        return WAIT_RATE_LIMIT;
    }
    if (group_awaits_disk(g) && g->entry_count == 0) {
        return WAIT_DISK_SPACE;
    }
    return waits_for_keys(g, all) ? WAIT_BLOCKED_KEYS : WAIT_CONSUMERS_BUSY;
}

void groups_set_disks_full(struct groups *gs, bool full)
{
    gs->disks_are_full = full;
}

bool group_awaits_disk(const struct group *g)
{
    return g->groups->disks_are_full && g->balance < 0;
}
