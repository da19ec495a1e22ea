#include "admin/http/dispatch/visible.h"

#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/streams.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/quota.h"

bool scope_has_topic(const struct tenant *scope, struct bytes filter)
{
    return scope == NULL || tenant_has_topic(scope, filter);
}

bool scope_has_stream(const struct tenant *scope,
                      const struct stream_record *stream)
{
    return scope == NULL || (bytes_equal(stream->tenant, scope->name) &&
                             scope_has_topic(scope, stream->filter));
}

/* ---- groups */

/* A group, or the dead letters that one has left. */
struct subject {
    const struct group *group; /* NULL if it has ended */
    const struct holder *holder;
    struct bytes filter;
};

static struct subject subject_of(const struct group *g)
{
    return (struct subject){g, g->charge.holder, g->filter};
}

static struct subject subject_named(struct machine *m,
                                    struct bytes subscription)
{
    struct topic_filter f;
    if (topic_filter_parse(&f, subscription) != 0 || f.group.len == 0) {
        return (struct subject){0};
    }
    const struct group *g = groups_find(machine_groups(m), f.group, f.filter);
    if (g != NULL) {
        return subject_of(g);
    }
    const struct lane *list =
        lanes_find(machine_quotas(m)->lanes, subscription);
    return (struct subject){.holder = list != NULL ? list->meter.current.holder
                                                   : NULL,
                            .filter = f.filter};
}

/* A question about one tenant, or about all. */
struct inquiry {
    const struct tenant *scope;
    enum group_access access; /* of `scope` */
    struct buf *viewers;      /* instead of `scope` */
};

static void grant(struct inquiry *q, const struct tenant *t,
                  enum group_access access)
{
    if (q->scope != NULL) {
        q->access = bytes_equal(q->scope->name, t->name) ? access : q->access;
        return;
    }
    struct reader listed = reader_of(buf_bytes(q->viewers));
    while (reader_left(&listed) > 0) {
        if (bytes_equal(reader_blob(&listed), t->name)) {
            return;
        }
    }
    buf_add_blob(q->viewers, t->name);
}

static bool reads_stream_of(const struct tenant *t, const struct machine *m,
                            struct bytes filter)
{
    struct stream_filter f;
    struct stream_info stream;
    return stream_filter_parse(&f, filter) && stream_find(m, f.name, &stream) &&
           scope_has_stream(t, &stream.record);
}

/* A reader's dead letters may be from an earlier stream of the same name, and
 * so from other topics. */
static void grant_within_topics(struct inquiry *q, const struct machine *m,
                                const struct tenant *t, struct bytes filter)
{
    if (t == NULL) {
        return;
    }
    if (tenant_has_topic(t, filter)) {
        grant(q, t, GROUP_FULL_ACCESS);
    } else if (reads_stream_of(t, m, filter)) {
        grant(q, t, GROUP_COUNTS_ONLY);
    }
}

static void decide(struct inquiry *q, const struct machine *m, struct subject s)
{
    const struct group *g = s.group;
    const struct tenant *owner = tenant_of_holder(m, s.holder);
    if (owner != NULL && g != NULL && g->policy.tenant.len > 0) {
        grant(q, owner, GROUP_COUNTS_ONLY);
    }
    grant_within_topics(q, m, owner, s.filter);
    if (owner != NULL || g == NULL) {
        return;
    }
    grant_within_topics(q, m, tenant_of_holder(m, g->charge.creator), s.filter);
    grant_within_topics(q, m, tenant_of_holder(m, g->charge.consumer),
                        s.filter);
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        struct machine_session session;
        if (machine_session_by_id(m, member->session, &session)) {
            const struct delayed_owner login = {false, session.username};
            grant_within_topics(q, m, tenant_of(m, login), s.filter);
        }
    }
}

static enum group_access access_of(const struct tenant *scope,
                                   const struct machine *m, struct subject s)
{
    struct inquiry q = {.scope = scope, .access = GROUP_HIDDEN};
    decide(&q, m, s);
    return q.access;
}

enum group_access scope_group_access(const struct tenant *scope,
                                     const struct machine *m,
                                     const struct group *g)
{
    return scope == NULL ? GROUP_FULL_ACCESS
                         : access_of(scope, m, subject_of(g));
}

enum group_access scope_named_access(const struct tenant *scope,
                                     struct machine *m,
                                     struct bytes subscription)
{
    return scope == NULL ? GROUP_FULL_ACCESS
                         : access_of(scope, m, subject_named(m, subscription));
}

void group_viewers(struct buf *out, struct machine *m,
                   struct bytes subscription)
{
    decide(&(struct inquiry){.viewers = out}, m,
           subject_named(m, subscription));
}
