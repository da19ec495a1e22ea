/* A member that lets a message time out is held, because it may hang. But it
 * may also have failed on that one message only, so it gets probes: one message
 * right away, and another whenever it has none left. Its first acknowledgement
 * ends the hold. A member that hangs thus delays one message at a time.
 *
 * Under the default time-out, a probe that fails would stop the whole group for
 * 30 minutes. So while no member serves, probes fill the window. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/key.h"

static bool wants_probe(const struct group_member *m, bool others)
{
    bool is_due = m->probe_due || m->assigned == 0 ||
                  (!others && m->group->policy.default_ack_timeout);
    return m->held && m->node != 0 && is_due && !group_member_is_barred(m) &&
           groups_member_window_is_open(m);
}

static bool has_serving_member(const struct group *g)
{
    LIST_FOREACH_LINK (it, &g->members) {
        if (groups_member_serves(container_of(it, struct group_member, link))) {
            return true;
        }
    }
    return false;
}

/* A message that has failed before says nothing about this member. It becomes
 * a probe only if no other member could take it. */
static struct group_entry *probe_for(const struct group *g,
                                     const struct group_member *m, bool others)
{
    /* In a fair group, the oldest jobs all belong to the largest key. Taking
     * them would make that key wait for every probe. */
    bool in_turn = g->policy.fair && g->keys != NULL && group_has_exact_keys(g);
    struct group_entry *e = in_turn ? key_next_probe(m) : NULL;
    if (e != NULL) {
        return e;
    }
    struct group_entry *fallback = NULL;
    struct ordered_pos pos = ordered_first();
    for (size_t n = 0;
         n < GROUP_PASSED_MAX && (e = ordered_at(&g->waiting, pos)) != NULL;
         n++, pos = ordered_next(&g->waiting, pos)) {
        if (groups_refused_by(e, m->session) || groups_suspect_bars(e, m) ||
            (e->key != NULL && !groups_key_is_free(e))) {
            continue;
        }
        if (e->seen == NULL) {
            return e;
        }
        if (fallback == NULL || (groups_seen_by(fallback, m->session) &&
                                 !groups_seen_by(e, m->session))) {
            fallback = e;
        }
    }
    return others ? NULL : fallback;
}

struct group_entry *groups_next_probe(const struct groups *gs,
                                      const struct group *g,
                                      struct group_member **to)
{
    if (gs->level < RETRY_LEVEL || g->held == 0 || g->waiting.count == 0) {
        return NULL;
    }
    bool others = has_serving_member(g);
    if (others && g->policy.strategy == SHARE_STICKY) {
        return NULL; /* it has been replaced, and is a standby now */
    }
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        struct group_entry *e =
            wants_probe(m, others) ? probe_for(g, m, others) : NULL;
        if (e != NULL) {
            *to = m;
            return e;
        }
    }
    return NULL;
}
