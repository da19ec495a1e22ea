/* Recounts what job sets and latest_only derive from the entries. */
#include "tests/support/invariants/checks.h"

#include "broker/state/ground/groups/internal.h"
#include "broker/state/model/machine_internal.h"

static const char *check_entries(const struct machine *m)
{
    uint64_t in_sets = 0;
    size_t cursor = 0;
    const struct group_entry *e = NULL;
    while ((e = id_index_next(&m->groups->entries, &cursor)) != NULL) {
        const struct latest_key *key = latest_get(&m->latest, e->marks.latest);
        EXPECT(key == NULL ||
               (key->entry == e && key->group == e->group->row.key));
        in_sets += job_sets_get(&m->sets, e->marks.set) != NULL;
    }
    cursor = 0;
    uint64_t id = 0;
    const struct job_set *set = NULL;
    while ((set = u64map_next(&m->sets.by_id, &cursor, &id)) != NULL) {
        in_sets -= set->waiting.count + set->running;
        EXPECT(set->done + set->cancelled + job_set_live(set) <= set->added);
        ORDERED_FOREACH (pos, &set->waiting) {
            e = ordered_at(&set->waiting, pos);
            EXPECT(e->marks.set == id && e->member == NULL);
        }
    }
    EXPECT(in_sets == 0);
    return NULL;
}

static const char *check_newer_jobs(const struct machine *m)
{
    uint64_t newer = 0;
    size_t cursor = 0;
    uint64_t id = 0;
    const struct latest_key *key = NULL;
    while ((key = u64map_next(&m->latest.by_id, &cursor, &id)) != NULL) {
        EXPECT((key->entry != NULL) + key->on_disk <= 1);
        newer += key->newer != NULL;
    }
    cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(m->groups, &cursor)) != NULL) {
        newer -= g->newer_count;
    }
    EXPECT(newer == 0);
    return NULL;
}

const char *marks_violation(const struct machine *m)
{
    if (m->sets.by_id.count + m->latest.by_id.count == 0) {
        return NULL;
    }
    CHECK(check_entries(m));
    return check_newer_jobs(m);
}
