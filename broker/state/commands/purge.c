/* PURGE: deletes one object of a tenant. Another tenant may have taken its name
 * since the proposer's scan, so the holder is checked here. */
#include "broker/state/commands/drain.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/ground/groups/unclaimed.h"

/* Each of these returns false if the tenant has no such object. */

static bool purge_session(struct machine *m, const struct command_purge *c,
                          struct machine_result *result)
{
    const struct session *s = session_by_name(m, c->name);
    if (s == NULL || !holder_belongs_to(s->charge.holder, c->tenant)) {
        return false;
    }
    const struct command_kick kick = {.client_id = c->name, .session = true};
    machine_do_kick(m, &kick, result);
    return true;
}

static bool purge_retained(struct machine *m, const struct command_purge *c,
                           struct machine_result *result)
{
    const struct retained_item *item = retained_get(m->retained, c->name);
    if (item == NULL || !holder_belongs_to(item->holder, c->tenant)) {
        return false;
    }
    const struct command_publish clear = {
        .expiry_s = UINT32_MAX, .message = {.topic = c->name, .retain = true}};
    machine_do_publish(m, &clear, result);
    return true;
}

static bool purge_group(struct machine *m, const struct command_purge *c,
                        struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->name);
    if (g == NULL || !group_is_unclaimed(g) || group_serves_other_tenant(g) ||
        !holder_belongs_to(g->charge.holder, c->tenant)) {
        return false;
    }
    bool lingers = group_is_vacant(g);
    result->id = machine_drain_group(m, g, COMMAND_PURGE_JOBS);
    if (lingers && result->id == 0) {
        groups_linger_end_vacant(m->groups, g);
    }
    return true;
}

static bool purge_letters(struct machine *m, const struct command_purge *c,
                          struct machine_result *result)
{
    struct lane *lane = lanes_find(m->lanes, c->name);
    if (lane == NULL ||
        group_serves_other_tenant(groups_named(m->groups, c->name)) ||
        !holder_belongs_to(lane_first_holder(lane), c->tenant)) {
        return false;
    }
    result->id = lane->count;
    lane_orphan(lane);
    return true;
}

void machine_do_purge(struct machine *m, const struct command_purge *c,
                      struct machine_result *result)
{
    static bool (*const purge[COMMAND_PURGE_KINDS])(
        struct machine *, const struct command_purge *,
        struct machine_result *) = {
        [COMMAND_PURGE_SESSION] = purge_session,
        [COMMAND_PURGE_RETAINED] = purge_retained,
        [COMMAND_PURGE_GROUP] = purge_group,
        [COMMAND_PURGE_LETTERS] = purge_letters,
    };
    result->ignored = !purge[c->kind](m, c, result);
}
