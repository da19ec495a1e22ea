#include "admin/http/monitoring/checks/overlaps.h"

#include "admin/http/core/request.h"
#include "admin/http/walk/ranking.h"
#include "base/clock.h"
#include "base/filter_sets.h"
#include "base/hash.h"
#include "broker/mqtt/topic.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"

/* One search runs without a pause, so it looks at no more groups than this. */
#define GROUPS_SEARCHED 10000U
/* The average rate at which one alarm may search. */
#define GROUPS_PER_SECOND 250U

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

static struct overlaps search(const struct groups *gs,
                              struct bytes subscription, size_t group_count)
{
    bool is_partial = group_count < groups_count(gs);
    struct overlaps found = {.any = is_partial, .may_have_more = is_partial};
    struct topic_filter own;
    if (topic_filter_parse(&own, subscription) != 0) {
        return found;
    }
    const struct group *self = groups_find(gs, own.group, own.filter);
    struct ranking newest = {0};
    size_t cursor = 0;
    const struct group *g = NULL;
    for (size_t n = 0;
         n < group_count && (g = groups_next(gs, &cursor)) != NULL; n++) {
        bool is_queue = g->durable && !g->policy.sink && !g->policy.stream &&
                        !g->stream.reads;
        if (g == self || !is_queue || !filter_overlaps(own.filter, g->filter)) {
            continue;
        }
        found.any = true;
        if (g->online > 0 && ranking_add(&newest, OVERLAPS_LISTED, g->row.key,
                                         g->row.key) != 0) {
            found.may_have_more = true;
        }
    }
    for (size_t i = 0; i < newest.count; i++) {
        found.served[found.count++] = newest.v[i].id;
    }
    return found;
}

static bool are_served(const struct groups *gs, const struct overlaps *found)
{
    for (size_t i = 0; i < found->count; i++) {
        const struct group *g = groups_get(gs, found->served[i]);
        if (g == NULL || g->online == 0) {
            return false;
        }
    }
    return true;
}

/* The entry with this hash, or else the one that expires first. */
static struct cached_overlaps *slot_of(struct overlap_cache *cache,
                                       uint64_t hash)
{
    struct cached_overlaps *slot = cache->v;
    for (size_t i = 1; i < OVERLAPS_CACHED && slot->hash != hash; i++) {
        struct cached_overlaps *other = &cache->v[i];
        if (other->hash == hash || other->expires_ms < slot->expires_ms) {
            slot = other;
        }
    }
    return slot;
}

static struct overlaps find(struct overlap_cache *cache,
                            const struct groups *gs, struct bytes subscription)
{
    uint64_t hash = hash_bytes(subscription.p, subscription.len);
    uint64_t now_ms = clock_boot_ms();
    struct cached_overlaps *slot = slot_of(cache, hash);
    if (slot->hash != hash || slot->expires_ms <= now_ms ||
        !are_served(gs, &slot->found)) {
        size_t count = groups_count(gs) < GROUPS_SEARCHED ? groups_count(gs)
                                                          : GROUPS_SEARCHED;
        *slot = (struct cached_overlaps){
            .hash = hash,
            .expires_ms = now_ms + count * 1000 / GROUPS_PER_SECOND,
            .found = search(gs, subscription, count)};
    }
    return slot->found;
}

struct overlaps overlaps_advise(struct finding *f, struct overlap_cache *cache,
                                const struct machine *m,
                                const struct groups *gs,
                                struct bytes subscription)
{
    if (f == NULL) {
        return (struct overlaps){0};
    }
    const struct overlaps found = find(cache, gs, subscription);
    for (size_t i = 0; i < found.count; i++) {
        describe(f, m, groups_get(gs, found.served[i]));
    }
    if (found.may_have_more) {
        finding_advise(
            f, "avocetctl queues list may show further queues that overlap it");
    }
    return found;
}
