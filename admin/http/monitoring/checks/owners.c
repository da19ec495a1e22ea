#include "admin/http/monitoring/checks/owners.h"

#include "admin/http/dispatch/visible.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/quota.h"

struct owner {
    bool exists; /* the object does */
    struct bytes tenant;
};

static struct owner owner_of_holder(const struct holder *h)
{
    const struct holder_id id = holder_id_of(holder_tenant(h));
    return (struct owner){true, id.kind == HOLDER_TENANT ? id.name : NO_TENANT};
}

static struct owner owner_of_user(const struct machine *m, struct bytes name)
{
    const struct tenant *t = tenant_of(m, (struct delayed_owner){false, name});
    return (struct owner){true, t != NULL ? t->name : NO_TENANT};
}

static struct owner owner_of_group(struct machine *m, struct bytes name)
{
    const struct group *g = groups_named(machine_groups(m), name);
    if (g != NULL) {
        return (struct owner){true, owners_of_group(g)};
    }
    const struct lane *list = lanes_find(machine_quotas(m)->lanes, name);
    return list != NULL ? owner_of_holder(list->meter.current.holder)
                        : (struct owner){0};
}

struct bytes owners_of_group(const struct group *g)
{
    struct bytes owner = owner_of_holder(g->charge.holder).tenant;
    return owner.len == 0 && group_is_in_topics_of(g, g->charge.consumer)
               ? owner_of_holder(g->charge.consumer).tenant
               : owner;
}

struct bytes owners_of_letters(struct machine *m, struct bytes list)
{
    return owner_of_group(m, list).tenant;
}

static struct owner owner_of(struct machine *m, const struct finding *f)
{
    const struct bytes name = buf_bytes(&f->object_name);
    struct machine_session s;
    const struct group *g = NULL;
    switch (name.len > 0 ? f->object : OBJECT_NONE) {
    case OBJECT_GROUP:
        return owner_of_group(m, name);
    case OBJECT_CLIENT:
        return machine_session_get(m, name, &s) ? owner_of_user(m, s.username)
                                                : (struct owner){0};
    case OBJECT_SINK:
        g = sink_group(m, name);
        return g != NULL ? owner_of_holder(g->charge.holder)
                         : (struct owner){0};
    case OBJECT_TENANT:
        return tenant_named(m, name) != NULL ? (struct owner){true, name}
                                             : owner_of_user(m, name);
    case OBJECT_NONE:
        break;
    }
    return (struct owner){.exists = true};
}

/* An alarm whose name lacks the object may be about another one by now. */
static void set_owner(struct finding *f, struct owner owner)
{
    f->object_is_gone =
        !owner.exists && alarm_kinds[f->kind].object != OBJECT_NONE;
    buf_clear(&f->viewers);
    buf_clear(&f->tenant);
    buf_add(&f->tenant, owner.tenant.p, owner.tenant.len);
}

void owners_resolve(struct findings *all, struct machine *m)
{
    for (struct finding *f = all->first; f != NULL; f = f->next) {
        set_owner(f, owner_of(m, f));
        if (f->object == OBJECT_GROUP) {
            group_viewers(&f->viewers, m, buf_bytes(&f->object_name));
        } else if (f->tenant.len > 0) {
            buf_add_blob(&f->viewers, buf_bytes(&f->tenant));
        }
    }
}

static bool has_same_object(const struct finding *a, const struct finding *b)
{
    return a->object == b->object &&
           bytes_equal(buf_bytes(&a->object_name), buf_bytes(&b->object_name));
}

void owners_copy(struct findings *to, const struct findings *resolved)
{
    for (struct finding *f = to->first; f != NULL; f = f->next) {
        const struct finding *known = resolved->first;
        while (known != NULL && !has_same_object(f, known)) {
            known = known->next;
        }
        if (known == NULL) {
            set_owner(f, (struct owner){0});
            continue;
        }
        set_owner(f, (struct owner){!known->object_is_gone,
                                    buf_bytes(&known->tenant)});
        buf_add(&f->viewers, known->viewers.data, known->viewers.len);
    }
}
