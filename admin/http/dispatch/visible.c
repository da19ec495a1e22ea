#include "admin/http/dispatch/visible.h"

#include "broker/mqtt/topic.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/streams.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/quota.h"
#include "plugins/kit/filter.h"

bool scope_has_topic(const struct tenant *scope, struct bytes filter)
{
    if (scope == NULL) {
        return true;
    }
    for (size_t i = 0; i < scope->topic_count && filter.len > 0; i++) {
        if (filter_covers(scope->topics[i], filter)) {
            return true;
        }
    }
    return false;
}

bool scope_has_stream(const struct tenant *scope,
                      const struct stream_record *stream)
{
    return scope == NULL || (bytes_equal(stream->tenant, scope->name) &&
                             scope_has_topic(scope, stream->filter));
}

static bool owns(const struct tenant *t, const struct holder *h)
{
    return holder_belongs_to(h, (struct holder_id){HOLDER_TENANT, t->name});
}

bool scope_has_group(const struct tenant *scope, const struct group *g)
{
    return scope == NULL || (g != NULL && owns(scope, g->charge.holder) &&
                             scope_has_topic(scope, g->filter));
}

/* A list outlives its group. One from below feature level 4 has no holder. */
bool scope_has_letters(const struct tenant *scope, struct machine *m,
                       struct bytes subscription)
{
    if (scope == NULL) {
        return true;
    }
    struct topic_filter f;
    if (topic_filter_parse(&f, subscription) != 0 || f.group.len == 0 ||
        !scope_has_topic(scope, f.filter)) {
        return false;
    }
    const struct lanes *lanes = machine_quotas(m)->lanes;
    const struct group *g = groups_find(machine_groups(m), f.group, f.filter);
    const struct lane *list =
        g != NULL ? group_letters(lanes, g) : lanes_find(lanes, subscription);
    const struct holder *h = list != NULL ? lane_first_holder(list) : NULL;
    if (g == NULL) {
        return owns(scope, h);
    }
    return scope_has_group(scope, g) && (h == NULL || owns(scope, h));
}
