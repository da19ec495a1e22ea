#include "admin/http/monitoring/checks/overlaps.h"

#include "admin/http/core/request.h"
#include "base/filter_sets.h"
#include "broker/mqtt/topic.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"

/* The client's name tells a worker from a colleague who is only looking. */
static void describe(struct finding *f, const struct machine *m,
                     const struct group *g)
{
    struct machine_session s = {0};
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        if (member->online && machine_session_by_id(m, member->session, &s)) {
            break;
        }
    }
    struct buf name = {0};
    groups_full(&name, g);
    finding_advise(f,
                   "\"%s\" overlaps it and has consumers (%zu), such as client "
                   "\"%s\" of user \"%s\"",
                   BYTES_TEXT(buf_bytes(&name)), g->online,
                   BYTES_TEXT(s.client_id), BYTES_TEXT(s.username));
    buf_close(&name);
}

struct overlaps overlaps_advise(struct finding *f, const struct machine *m,
                                const struct groups *gs,
                                struct bytes subscription)
{
    struct overlaps found = {.any = groups_count(gs) > OVERLAPS_SEARCHED};
    struct topic_filter own;
    if (f == NULL || topic_filter_parse(&own, subscription) != 0) {
        return found;
    }
    const struct group *self = groups_find(gs, own.group, own.filter);
    size_t total = 0;
    size_t cursor = 0;
    const struct group *g = NULL;
    for (size_t n = 0;
         n < OVERLAPS_SEARCHED && (g = groups_next(gs, &cursor)) != NULL; n++) {
        bool is_queue = g->durable && !g->policy.sink && !g->policy.stream &&
                        !g->stream.reads;
        if (g == self || !is_queue || !filter_overlaps(own.filter, g->filter)) {
            continue;
        }
        found.any = true;
        if (g->online > 0) {
            (void)ranking_add(&found.served, OVERLAPS_LISTED, g->row.key,
                              g->row.key);
            total++;
        }
    }
    for (size_t i = 0; i < found.served.count; i++) {
        describe(f, m, groups_get(gs, found.served.v[i].id));
    }
    if (total > found.served.count || groups_count(gs) > OVERLAPS_SEARCHED) {
        finding_advise(
            f, "avocetctl groups list may show further queues that overlap it");
    }
    return found;
}
