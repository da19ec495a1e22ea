#include "broker/session/core/group_rights.h"

#include "base/mem.h"

/* The subscriptions that were barred at one access_generation. */
struct barred_groups {
    uint32_t generation;
    uint32_t size;
    uint8_t names[]; /* blobs, each as the router names the group */
};

/* $share/$queue/FILTER is another spelling of $queue/FILTER. */
static struct bytes group_name_of(const struct topic_filter *f)
{
    if (!bytes_equal_str(f->group, "$queue")) {
        return f->full;
    }
    return bytes_of(f->group.p, f->full.len - (size_t)(f->group.p - f->full.p));
}

bool group_rights_bar(const struct session *s, const struct topic_filter *f,
                      uint8_t qos)
{
    const struct session_access *a = &s->host->access;
    if (f->group.len == 0 || a->bars == NULL ||
        !rights_decided(s, SESSION_ACTION_SUBSCRIBE)) {
        return false;
    }
    const struct session_identity who = session_who(s);
    const struct bytes name = group_name_of(f);
    return a->bars(a->ctx, &who, name, qos) ||
           (name.len != f->full.len && a->bars(a->ctx, &who, f->full, qos));
}

bool group_rights_need_tenant(const struct session *s,
                              const struct topic_filter *f, uint8_t qos)
{
    const struct session_access *a = &s->host->access;
    if (f->group.len == 0 || s->own_bridge ||
        !rights_decided(s, SESSION_ACTION_SUBSCRIBE)) {
        return false;
    }
    const struct session_identity who = session_who(s);
    return a->invites == NULL ||
           !a->invites(a->ctx, &who, group_name_of(f), qos);
}

static struct barred_groups *find_barred(const struct session *s)
{
    struct buf names = {0};
    for (uint32_t i = 0; i < s->subscriptions.count; i++) {
        struct bytes full;
        struct topic_filter f;
        const struct router_receiver *r =
            router_subscription(s->host->router, &s->subscriptions, i, &full);
        if (topic_filter_parse(&f, full) == 0 &&
            group_rights_bar(s, &f, r->qos)) {
            buf_add_blob(&names, group_name_of(&f));
        }
    }
    struct barred_groups *barred = mem_alloc(sizeof *barred + names.len);
    barred->generation = s->host->access_generation;
    barred->size = (uint32_t)names.len;
    (void)bytes_put(barred->names, buf_bytes(&names));
    buf_close(&names);
    return barred;
}

/* It has joined before the group got its tenant, or has lost its exemption. */
static bool is_intruder(const struct session *s, const struct router_group *g)
{
    struct topic_filter f;
    if (g == NULL || g->foreign.count == 0 ||
        u64map_get(&g->foreign, s->id) == NULL ||
        topic_filter_parse(&f, buf_bytes(&g->full)) != 0) {
        return false;
    }
    const struct router *r = s->host->router;
    uint32_t number = router_find(r, &s->subscriptions, f.full);
    uint8_t qos = 1; /* it may have spelled the name otherwise */
    if (number != ROUTER_NONE) {
        qos = router_subscription(r, &s->subscriptions, number, NULL)->qos;
    }
    return group_rights_need_tenant(s, &f, qos);
}

bool group_rights_deny(struct session *s, uint64_t group)
{
    if (!rights_decided(s, SESSION_ACTION_SUBSCRIBE)) {
        return false;
    }
    struct session_extra *x = session_extra(s);
    if (x->barred == NULL ||
        x->barred->generation != s->host->access_generation) {
        mem_free(x->barred);
        x->barred = find_barred(s);
    }
    const struct router_group *g = router_group(s->host->router, group);
    if (is_intruder(s, g)) {
        return true;
    }
    if (x->barred->size == 0) {
        return false;
    }
    /* A group that this worker does not know may be a barred one. */
    struct reader names =
        reader_of(bytes_of(x->barred->names, x->barred->size));
    while (g != NULL && reader_left(&names) > 0) {
        if (bytes_equal(reader_blob(&names), buf_bytes(&g->full))) {
            return true;
        }
    }
    return g == NULL;
}

void group_rights_forget(struct session *s)
{
    if (s->extra != NULL) {
        mem_free(s->extra->barred);
        s->extra->barred = NULL;
    }
}
