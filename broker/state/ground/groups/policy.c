/* How a group follows its policy, and when it is durable. */
#include "base/mem.h"
#include "broker/state/ground/groups/internal.h"

/* Would messages have other keys? */
static bool keys_differ(const struct share_policy *a,
                        const struct share_policy *b)
{
    return a->ordered != b->ordered || a->strategy != b->strategy ||
           !bytes_equal(a->key, b->key) || a->fair != b->fair ||
           a->max_inflight_per_key != b->max_inflight_per_key;
}

static bool needs_keys(const struct group *g)
{
    const struct share_policy *p = &g->policy;
    if (!group_has_exact_keys(g)) {
        return p->ordered;
    }
    return !p->sink && (p->ordered || p->fair || p->max_inflight_per_key != 0 ||
                        group_hashes(g));
}

/* ---- durability */

void groups_set_durable(struct group *g, bool durable)
{
    if (g->durable == durable) {
        return;
    }
    rows_touch(g->groups->rows, &g->row);
    g->durable = durable;
    if (durable) {
        handover_note_durable(g);
    }
    LIST_FOREACH_LINK (it, &g->members) {
        groups_load_review(container_of(it, struct group_member, link));
    }
}

static bool has_member_to_store_for(const struct group *g)
{
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, const struct group_member, link);
        if (m->durable || m->qos > 0) {
            return true;
        }
    }
    return false;
}

void groups_review_durability(struct group *g)
{
    if (!g->policy.durable_by_default || g->row.volatile_row) {
        return;
    }
    if (g->member_count > 0) {
        groups_set_durable(g, (g->durable && g->keeps_backlog) ||
                                  has_member_to_store_for(g));
    } else if (group_is_vacant(g) && g->life.had_worker) {
        groups_set_durable(g, true);
    }
}

/* The group was durable, and its policy has changed from `old`. */
static void review_cause(struct group *g, const struct share_policy *old)
{
    const struct share_policy *p = &g->policy;
    if (p->durable_by_default && !old->durable_by_default &&
        g->member_count > 0) {
        /* Its backlog was not meant to end after an hour. */
        rows_touch(g->groups->rows, &g->row);
        g->keeps_backlog = true;
    } else if (old->durable_by_default && !p->durable_by_default &&
               !p->declared && p->linger_s == 0 && !p->lasting &&
               !g->keeps_backlog && (g->member_count > 0 || g->left_ms != 0)) {
        groups_set_durable(g, g->durable_members > 0);
    }
}

/* ---- policies */

void groups_take_policy(struct groups *gs, struct group *g)
{
    struct share_policy p = share_policy_default();
    if (gs->events.policy != NULL) {
        gs->events.policy(gs->events.ctx, g->name, g->filter, &p);
    }
    share_defaults_promote(&p, g->is_job_queue, gs->level);
    void *old = (void *)(uintptr_t)g->policy.key.p;
    bool changes_bar = p.bars_qos0 != g->policy.bars_qos0;
    if (g->policy.paused && !p.paused) {
        groups_linger_resume(gs, g);
    }
    bool rekey = keys_differ(&g->policy, &p) || groups_key_limit_differs(g, &p);
    if (rekey && g->keys != NULL) {
        groups_keys_close(g);
    }
    groups_texts_copy(&p.key, &p.dead_letter);
    groups_texts_copy(&p.tenant, &(struct bytes){0});
    mem_free((void *)(uintptr_t)g->policy.tenant.p);
    g->policy = p;
    mem_free(old);
    if (p.queue && share_is_default(&p, SHARE_MAX_DELIVERIES)) {
        g->policy.max_deliveries = groups_default_deliveries(g);
    }
    group_charge_review(g);
    u64map_close(&g->homes);
    if (needs_keys(g) && g->keys == NULL) {
        groups_keys_open(g);
    } else if (!needs_keys(g) && g->keys != NULL) {
        groups_keys_close(g);
    }
    lane_sides_wake_all(g->sides);
    if (p.declared || (p.linger_s != 0 && g->member_count > 0)) {
        rows_persist(gs->rows, &g->row);
        groups_set_durable(g, true);
    }
    groups_linger_review(gs, g);
    groups_group_arm(gs, g);
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (changes_bar && m->qos == 0) {
            groups_member_serves_changed(m);
        }
        groups_member_review(m);
        groups_member_arm(gs, m);
    }
}

/* Also follows it with the group's durability, which a load must not do. */
static void change_policy(struct groups *gs, struct group *g)
{
    const struct share_policy old = g->policy; /* its texts will be freed */
    bool was_durable = g->durable;
    groups_take_policy(gs, g);
    if (was_durable) {
        review_cause(g, &old);
    }
    groups_review_durability(g);
    if (g->policy.durable && !old.lasting && g->left_ms != 0 &&
        g->policy.linger_s != 0) {
        groups_set_durable(g, true); /* its consumers may just be restarting */
    }
}

void groups_upgrade_policy(struct groups *gs, struct group *g)
{
    change_policy(gs, g);
    gs->events.changed(gs->events.ctx, g, NULL, true);
    groups_announce_policy(gs, g);
}

void groups_review_policy(struct groups *gs, struct group *g)
{
    bool was_declared = g->policy.declared;
    change_policy(gs, g);
    if ((g->charge.standalone || g->charge.keeps_tenant) &&
        !g->policy.declared) {
        rows_touch(gs->rows, &g->row);
        g->charge.standalone = false;
        g->charge.keeps_tenant = false;
    }
    if (was_declared && !g->policy.declared) {
        groups_linger_undeclare(gs, g);
    }
    gs->events.changed(gs->events.ctx, g, NULL, true);
    groups_announce_policy(gs, g);
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

void groups_undeclare(struct groups *gs, struct group *g)
{
    groups_take_policy(gs, g);
    if (!g->policy.declared && g->member_count == 0) {
        rows_touch(gs->rows, &g->row);
        g->durable = false;
        groups_linger_cancel(gs, g);
    }
    groups_review_policy(gs, g);
}
