/* A member refuses a job that its client may not receive. The permission can
 * return, so refusals lapse. A group's refusals all lapse together, by a change
 * of generation, because visiting its entries would be unbounded work. A member
 * that still lacks the permission refuses again. */
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"

uint32_t groups_refusal_generation(const struct group *g)
{
    return g->groups->level >= REFUSAL_LAPSE_LEVEL ? g->lapses + 1 : 0;
}

bool groups_is_refused(const struct group_entry *e)
{
    return e->refused != NULL &&
           e->refused->generation == groups_refusal_generation(e->group);
}

void groups_refusal_note(struct groups *gs, struct group_entry *e,
                         uint64_t session)
{
    struct group *g = e->group;
    bool renewed = e->refused != NULL && !groups_is_refused(e);
    if (renewed) {
        mem_free(e->refused);
        e->refused = NULL;
    }
    groups_refused_add(e, session);
    e->refused->generation = groups_refusal_generation(g);
    if (gs->level < REFUSAL_LAPSE_LEVEL) {
        return;
    }
    struct group_member *m = groups_member_find(gs, g, session);
    if (m != NULL) {
        rows_touch(gs->rows, &m->row);
        m->refusal_generation = e->refused->generation;
    }
    /* Offering a long backlog again can take minutes. The jobs after it would
     * starve if the next lapse came before that has ended. */
    if (g->lapse_ms == 0 || renewed) {
        rows_touch(gs->rows, &g->row);
        g->lapse_ms = gs->now_ms + GROUP_REFUSAL_MS;
        groups_group_arm(gs, g);
    }
}

void groups_refusals_lapse(struct groups *gs, struct group *g)
{
    rows_touch(gs->rows, &g->row);
    g->lapses++;
    g->lapse_ms = 0;
}

void groups_rights_changed(struct groups *gs, struct group_member *m)
{
    if (gs->level >= REFUSAL_LAPSE_LEVEL &&
        m->refusal_generation == groups_refusal_generation(m->group)) {
        groups_refusals_lapse(gs, m->group);
    }
}
