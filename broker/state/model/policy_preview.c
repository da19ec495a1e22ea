#include "broker/state/model/policy_preview.h"

#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings_private.h"

#include <assert.h>

/* The filter is empty for $share/NAME, and so is the name for $share. */
static struct topic_filter split_scope(struct bytes scope)
{
    const size_t prefix = sizeof "$share/" - 1;
    struct topic_filter f;
    if (topic_filter_parse(&f, scope) == 0 && f.group.len > 0) {
        return f;
    }
    size_t start = scope.len < prefix ? scope.len : prefix;
    return (struct topic_filter){
        .group = bytes_of(scope.p + start, scope.len - start),
        .filter = bytes_str("")};
}

/* The steps after the settings are those of groups_take_policy(). */
struct share_policy policy_preview(struct machine *m, struct bytes scope,
                                   struct bytes words)
{
    struct buf name = {0};
    int rc = share_setting_name(&name, scope);
    assert(rc == 0);
    const struct setting_draft draft = {buf_bytes(&name), words};
    const struct topic_filter f = split_scope(scope);
    struct share_policy p = share_policy_default();
    settings_policy_with(m, f.group, f.filter, &draft, &p);
    buf_close(&name);

    const struct group *existing = groups_named(m->groups, scope);
    share_defaults_promote(&p, existing != NULL && existing->is_job_queue,
                           machine_level(m));
    if (p.queue && share_is_default(&p, SHARE_MAX_DELIVERIES)) {
        const struct group g = {
            .groups = m->groups, .policy = p, .durable = true};
        p.max_deliveries = groups_default_deliveries(&g);
    }
    return p;
}
