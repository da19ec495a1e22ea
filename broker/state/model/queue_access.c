#include "broker/state/model/queue_access.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/by_name.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/tenants.h"

/* The user's name follows. The value is a list of places. */
#define GUEST_SETTING "queue_guest/"
/* The value is the cluster time at which it ends, and a list of places. */
#define GRACE_SETTING "queue_guests_grace"

/* A group, while it has one tenant. Encoded as three blobs. */
struct place {
    struct bytes name, filter, tenant;
};

static struct place place_of(const struct group *g)
{
    return (struct place){g->name, g->filter, g->policy.tenant};
}

static void place_add(struct buf *out, const struct place *p)
{
    buf_add_blob(out, p->name);
    buf_add_blob(out, p->filter);
    buf_add_blob(out, p->tenant);
}

static bool is_listed(struct reader list, const struct place *p)
{
    bool found = false;
    while (!found && !list.failed && reader_left(&list) > 0) {
        found = bytes_equal(reader_blob(&list), p->name);
        found &= bytes_equal(reader_blob(&list), p->filter);
        found &= bytes_equal(reader_blob(&list), p->tenant);
    }
    return found;
}

static bool has_mqtt_users(const struct tenant *t)
{
    for (size_t i = 0; t != NULL && i < t->member_count; i++) {
        if (!t->members[i].api) {
            return true;
        }
    }
    return false;
}

static bool is_foreign(const struct machine *m, const struct place *p,
                       struct bytes user)
{
    const struct tenant *t =
        p->tenant.len > 0 ? tenant_named(m, p->tenant) : NULL;
    return has_mqtt_users(t) &&
           tenant_of(m, (struct delayed_owner){.name = user}) != t;
}

static bool has_grace(const struct machine *m, const struct place *p,
                      uint64_t now_ms)
{
    struct reader r = reader_of(machine_setting(m, bytes_str(GRACE_SETTING)));
    return now_ms < reader_u64(&r) && is_listed(r, p);
}

/* ---- guests */

static struct bytes guest_setting(struct buf *out, struct bytes user)
{
    buf_add_str(out, GUEST_SETTING);
    buf_add(out, user.p, user.len);
    return buf_bytes(out);
}

static bool is_guest(const struct machine *m, const struct place *p,
                     struct bytes user)
{
    struct buf name = {0};
    struct bytes places = machine_setting(m, guest_setting(&name, user));
    buf_close(&name);
    return is_listed(reader_of(places), p);
}

static void add_guest(struct machine *m, const struct place *p,
                      struct bytes user)
{
    if (!is_foreign(m, p, user) || is_guest(m, p, user)) {
        return;
    }
    struct buf name = {0};
    struct buf places = {0};
    struct bytes before = machine_setting(m, guest_setting(&name, user));
    buf_add(&places, before.p, before.len);
    place_add(&places, p);
    settings_store(
        m, &(struct command_setting){buf_bytes(&name), buf_bytes(&places)});
    buf_close(&name);
    buf_close(&places);
}

void queue_access_note_member(struct machine *m, const struct group *g,
                              struct bytes user)
{
    const struct place p = place_of(g);
    if (p.tenant.len > 0 && has_grace(m, &p, m->at.stamp_ms)) {
        add_guest(m, &p, user);
    }
}

void queue_access_forget(struct machine *m, struct bytes user)
{
    struct buf name = {0};
    if (settings_has(m, guest_setting(&name, user))) {
        settings_store(m, &(struct command_setting){.name = buf_bytes(&name)});
    }
    buf_close(&name);
}

/* ---- decisions */

static bool admits(const struct machine *m, const struct place *p,
                   struct bytes user, uint64_t now_ms)
{
    return machine_level(m) < TENANT_QUEUES_LEVEL || !is_foreign(m, p, user) ||
           is_guest(m, p, user) || has_grace(m, p, now_ms);
}

bool queue_access_admits(const struct machine *m, const struct topic_filter *t,
                         struct bytes user, uint64_t now_ms)
{
    struct share_policy policy = share_policy_default();
    settings_policy(m, t->group, t->filter, &policy);
    return admits(m, &(struct place){t->group, t->filter, policy.tenant}, user,
                  now_ms);
}

bool queue_access_admits_member(const struct machine *m,
                                const struct group_member *member)
{
    const struct place p = place_of(member->group);
    const struct session *s =
        p.tenant.len > 0 ? session_by_id(m, member->session) : NULL;
    return s == NULL ||
           admits(m, &p, session_text(s, SESSION_USERNAME), m->at.stamp_ms);
}

/* ---- the upgrade */

struct survey {
    struct machine *m;
    struct buf grace; /* places */
};

static bool survey_group(void *ctx, struct group *g)
{
    struct survey *survey = ctx;
    struct machine *m = survey->m;
    const struct place p = place_of(g);
    if (p.tenant.len == 0 || g->charge.creator == NULL) {
        return true;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *gm =
            container_of(it, struct group_member, link);
        const struct session *s = session_by_id(m, gm->session);
        /* A replay of the log does not know the user of a volatile session. */
        if (s != NULL && !gm->row.volatile_row &&
            (gm->session & MACHINE_VOLATILE_BIT) == 0) {
            add_guest(m, &p, session_text(s, SESSION_USERNAME));
        }
    }
    if (g->charge.has_other_tenant ||
        is_foreign(m, &p, holder_id_of(g->charge.creator).name)) {
        place_add(&survey->grace, &p);
    }
    return true;
}

void queue_access_begin(struct machine *m)
{
    struct survey survey = {.m = m};
    buf_add_u64(&survey.grace, m->at.stamp_ms + QUEUE_GUESTS_GRACE_MS);
    groups_list_from(m->groups, (struct bytes){0}, (struct bytes){0},
                     survey_group, &survey);
    if (survey.grace.len > sizeof(uint64_t)) {
        settings_store(m, &(struct command_setting){bytes_str(GRACE_SETTING),
                                                    buf_bytes(&survey.grace)});
    }
    buf_close(&survey.grace);
}
