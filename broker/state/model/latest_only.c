#include "broker/state/model/latest_only.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/row_list.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/marks.h"
#include "broker/state/model/side_lanes.h"

#include <assert.h>

/* Each new row looks at so many rows that stay for dead letters. */
#define LETTER_PROBES 2U
/* A newer job of up to so many bytes always waits in memory, since on disk it
 * would need a second row. Larger ones may take this fraction of
 * queue_memory_max, and each group has a little room beyond that. */
#define SMALL_JOB_BYTES     1024U
#define LARGE_BYTES_DIVISOR 4U
#define LARGE_BYTES_FLOOR   (256U << 10)
/* One row may be kept for job sets for so many of max_dedup_keys. By default,
 * that is enough for the topics of a whole set. */
#define KEYS_PER_KEPT_ROW 2U
/* Keeping a row takes a step to give up on a set, and one to remove a row. */
#define KEEP_SWEEP_STEPS 2U

static void review_later(struct machine *m, struct latest_key *key)
{
    row_list_set(&m->latest.reviews, &key->row, true);
}

/* ---- the newer job, which keeps its group from ending */

static size_t large_bytes_of(const struct body *body)
{
    const struct message *msg = body->message;
    size_t bytes =
        (size_t)msg->topic_len + msg->properties_len + msg->payload_len;
    return bytes > SMALL_JOB_BYTES ? bytes : 0;
}

static void count_newer(struct machine *m, const struct latest_key *key)
{
    (void)body_ref(key->newer->body);
    struct group *g = groups_get(m->groups, key->group);
    g->newer_count++;
    g->newer_bytes += large_bytes_of(key->newer->body);
    m->latest.large_bytes += large_bytes_of(key->newer->body);
    job_sets_note_newer(&m->sets, key->newer->origin.marks.set, true);
}

/* The caller releases the body. */
static struct latest_job take_newer(struct machine *m, struct latest_key *key)
{
    rows_touch(m->rows, &key->row);
    struct latest_job job = *key->newer;
    mem_free(key->newer);
    key->newer = NULL;
    struct group *g = groups_get(m->groups, key->group);
    g->newer_count--;
    g->newer_bytes -= large_bytes_of(job.body);
    m->latest.large_bytes -= large_bytes_of(job.body);
    job_sets_note_newer(&m->sets, job.origin.marks.set, false);
    job.origin.marks.latest = key->row.key;
    return job;
}

static void drop_newer(struct machine *m, struct latest_key *key,
                       enum group_drop why)
{
    const struct latest_job job = take_newer(m, key);
    marks_drop_job(m, groups_get(m->groups, key->group), job.body,
                   job.origin.marks, why);
    body_unref(m->bodies, job.body);
}

/* ---- rows that are kept for job sets */

static struct job_set *oldest_filling_set(const struct machine *m)
{
    return ordered_at(&m->sets.filling, ordered_first());
}

static bool has_older_set(const struct machine *m, const struct latest_key *key)
{
    const struct job_set *set = oldest_filling_set(m);
    return set != NULL && set->row.key < key->born;
}

bool latest_only_needs_sweep(const struct machine *m)
{
    const struct ordered *kept = &m->latest.kept;
    return kept->count > 0 &&
           (!has_older_set(m, ordered_at(kept, ordered_first())) ||
            kept->count > machine_dedup_max(m) / KEYS_PER_KEPT_ROW);
}

void latest_only_sweep(struct machine *m, size_t max)
{
    for (; max > 0 && latest_only_needs_sweep(m); max--) {
        struct latest_key *key = ordered_at(&m->latest.kept, ordered_first());
        if (has_older_set(m, key)) {
            job_sets_make_too_old(&m->sets, oldest_filling_set(m));
        } else {
            latest_remove(&m->latest, key);
        }
    }
}

/* For a row that has neither a job nor a dead letter. */
static void keep_or_remove(struct machine *m, struct latest_key *key)
{
    if (key->is_obsolete || !has_older_set(m, key)) {
        latest_remove(&m->latest, key);
    } else {
        latest_set_kept(&m->latest, key, true);
        latest_only_sweep(m, KEEP_SWEEP_STEPS);
    }
}

/* ---- new jobs */

static uint64_t birth_of(const struct body *body,
                         const struct group_origin *origin)
{
    return origin->marks.set != 0 ? origin->marks.set : body->row.key;
}

/* Has the topic had a newer job? Within a set, the later index is newer. */
static bool is_outdated(const struct latest_key *key, const struct body *body,
                        const struct group_origin *origin)
{
    uint64_t born = birth_of(body, origin);
    return born != key->born ? born < key->born : body->row.key < key->newest;
}

/* The lane whose range includes this lane_key(), or NULL. */
static const struct lane *lane_around(const struct machine *m, uint64_t record)
{
    const struct lane *lane = lanes_get(m->lanes, (uint32_t)(record >> 32U));
    return lane != NULL && (uint32_t)record - lane->front < lane_span(lane)
               ? lane
               : NULL;
}

/* Apply does not learn which dead letters are deleted, only where their list
 * begins. */
static void probe_letters(struct machine *m, uint64_t draw)
{
    const struct ordered *lettered = &m->latest.lettered;
    for (unsigned i = 0; i < LETTER_PROBES && lettered->count > 0; i++) {
        struct latest_key *key =
            ordered_nth(lettered, (draw + i) % lettered->count);
        if (lane_around(m, key->letter) == NULL) {
            latest_set_letter(&m->latest, key, 0);
            review_later(m, key);
        }
    }
}

/* A purge takes the lane from its group long before the records are removed. */
static bool is_in_backlog(const struct machine *m, const struct latest_key *key)
{
    const struct lane *lane = lane_around(m, key->record);
    return lane != NULL && lane_is_of_group(lane);
}

/* Gives the topic a new row. The old row's job never runs, but is dropped only
 * when it leaves its lane, which may take hours. */
static struct latest_key *renew(struct machine *m, struct latest_key *old)
{
    assert(old->newer == NULL);
    uint64_t letter = old->letter;
    latest_make_obsolete(&m->latest, old);
    struct latest_key *key =
        latest_add(&m->latest, machine_new_id(m), old->group, old->digest);
    key->newest = old->newest;
    key->born = old->born;
    key->letters_from = old->letters_from;
    latest_set_letter(&m->latest, key, letter);
    review_later(m, old);
    review_later(m, key);
    return key;
}

/* A group that moves its jobs to `g` does not get this new one. Its own job of
 * the topic could arrive when `g` has finished and forgotten the new one. */
static void replace_in_predecessors(struct machine *m, const struct group *g,
                                    const struct body *body,
                                    const struct group_origin *origin)
{
    const struct ordered *handing = handover_groups(m->groups);
    const struct group *from = NULL;
    for (struct ordered_pos pos = ordered_first();
         (from = ordered_at(handing, pos)) != NULL;
         pos = ordered_next(handing, pos)) {
        if (from->life.handover.successor != g->row.key) {
            continue;
        }
        const struct pair digest =
            latest_digest(from, message_topic(body->message));
        struct latest_key *key = latest_find(&m->latest, digest);
        if (key == NULL || key->digest.high != digest.high ||
            key->newest == body->row.key || is_outdated(key, body, origin) ||
            !(key->entry != NULL ? key->entry->body != body
                                 : key->on_disk > 0 && is_in_backlog(m, key))) {
            continue;
        }
        if (key->newer != NULL) {
            drop_newer(m, key, GROUP_DROP_REPLACED);
        }
        (void)renew(m, key);
    }
}

/* A topic that has had a newer job may exceed the bounds, so that one that
 * changes all the time does not lose its turn to others. */
static bool has_memory_for(const struct machine *m, const struct group *g,
                           const struct body *body, bool had_newer)
{
    uint64_t factor = had_newer ? 2 : 1;
    return large_bytes_of(body) == 0 ||
           g->newer_bytes < factor * LARGE_BYTES_FLOOR ||
           m->latest.large_bytes <
               factor * (backlog_memory_max(m) / LARGE_BYTES_DIVISOR);
}

bool latest_only_admit(struct machine *m, struct group *g, struct body *body,
                       struct group_origin *origin)
{
    const struct pair digest = latest_digest(g, message_topic(body->message));
    struct latest_key *key = latest_find(&m->latest, digest);
    if (key == NULL) {
        probe_letters(m, digest.high);
        key = latest_add(&m->latest, machine_new_id(m), g->row.key, digest);
    } else if (key->digest.high != digest.high) {
        return true; /* another topic must not be replaced */
    }
    bool is_replay = origin->replays != 0;
    if (is_replay ? origin->replays < key->letters_from
                  : is_outdated(key, body, origin)) {
        marks_drop_job(m, g, body, origin->marks, GROUP_DROP_REPLACED);
        return false;
    }
    latest_set_kept(&m->latest, key, false);
    if (!is_replay) {
        replace_in_predecessors(m, g, body, origin);
    }
    bool had_newer = key->newer != NULL;
    if (had_newer) {
        drop_newer(m, key, GROUP_DROP_REPLACED);
    }
    rows_touch(m->rows, &key->row);
    key->group = g->row.key;
    if (!is_replay) {
        key->newest = body->row.key;
        key->born = birth_of(body, origin);
    }
    key->letters_from = (is_replay ? origin->replays : m->last_id) + 1;
    review_later(m, key);
    if (key->entry == NULL && key->on_disk > 0 &&
        !has_memory_for(m, g, body, had_newer)) {
        key = renew(m, key);
    }
    if (key->entry == NULL && key->on_disk == 0) {
        key->lost_place = false;
        origin->marks.latest = key->row.key;
        return true;
    }
    key->lost_place |= key->on_disk > 0 && !is_in_backlog(m, key);
    key->newer =
        mem_dup(&(struct latest_job){body, *origin}, sizeof *key->newer);
    count_newer(m, key);
    return false;
}

bool latest_only_outdates_letter(const struct machine *m, const struct group *g,
                                 struct bytes topic, uint64_t letter)
{
    if (g == NULL || !latest_only_applies(g)) {
        return false;
    }
    const struct pair digest = latest_digest(g, topic);
    const struct latest_key *key = latest_find(&m->latest, digest);
    return key != NULL && key->digest.high == digest.high &&
           letter < key->letters_from;
}

struct body *latest_only_exchange(struct machine *m, struct group *g,
                                  const struct body *body, struct lane_job *job)
{
    struct latest_key *key = latest_get(&m->latest, job->origin.marks.latest);
    if (key == NULL || key->newer == NULL || key->lost_place) {
        return NULL;
    }
    marks_drop_job(m, g, body, job->origin.marks, GROUP_DROP_REPLACED);
    const struct latest_job newer = take_newer(m, key);
    *job = (struct lane_job){.origin = newer.origin, .id = job->id};
    return newer.body;
}

void latest_only_purge(struct machine *m, const struct group *g)
{
    if (g->newer_count == 0) {
        return;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        LIST_FOREACH_LINK (held, &member->entries) {
            const struct group_entry *e =
                container_of(held, const struct group_entry, link);
            struct latest_key *key = latest_get(&m->latest, e->marks.latest);
            if (key != NULL && key->newer != NULL) {
                drop_newer(m, key, GROUP_DROP_DRAINED);
            }
        }
    }
}

bool latest_only_is_replaced(const struct machine *m, uint64_t mark)
{
    const struct latest_key *key = latest_get(&m->latest, mark);
    return key != NULL && (key->newer != NULL || key->is_obsolete);
}

bool latest_only_next_newer(const struct machine *m, const struct group *g,
                            size_t *cursor, const struct body **body)
{
    uint64_t id = 0;
    const struct latest_key *key =
        g->newer_count > 0 ? u64map_next(&m->latest.by_id, cursor, &id) : NULL;
    *body = key != NULL && key->group == g->row.key && key->newer != NULL
                ? key->newer->body
                : NULL;
    return key != NULL;
}

/* ---- where the queued job is */

void latest_only_note_entry(struct machine *m, struct group_entry *e,
                            enum group_place to)
{
    struct latest_key *key = latest_get(&m->latest, e->marks.latest);
    if (key == NULL) {
        return;
    }
    key->entry = to != GROUP_PLACE_NONE ? e : NULL;
    /* A late acknowledgement could complete another job with the same id. */
    if (to == GROUP_PLACE_MEMBER && !key->lost_place) {
        rows_touch(m->rows, &key->row);
        key->lost_place = true;
    }
    if (key->entry == NULL || key->newer != NULL || key->is_obsolete) {
        review_later(m, key);
    }
}

void latest_only_note_record(struct machine *m, uint64_t mark,
                             const struct lane *lane, uint32_t position,
                             bool is_added)
{
    struct latest_key *key = latest_get(&m->latest, mark);
    if (key == NULL) {
        return;
    }
    rows_touch(m->rows, &key->row);
    if (is_added) {
        key->on_disk++;
        key->record = lane_key(lane, position);
    } else if (key->on_disk > 0) {
        key->on_disk--;
        key->is_purged = lane->kind == LANE_ORPHAN;
        review_later(m, key);
    }
}

void latest_only_note_letter(struct machine *m, const struct group_entry *e)
{
    struct latest_key *key = latest_get(&m->latest, e->marks.latest);
    if (key != NULL && !key->is_obsolete) {
        const struct lane *list = group_letters(m->lanes, e->group);
        assert(list != NULL);
        latest_set_letter(&m->latest, key, lane_key(list, list->back - 1));
        if (key->newer != NULL) {
            key->letters_from = m->last_id + 1;
        }
    }
}

/* ---- the end of a command */

/* The job was accepted, so it passes the limits of the backlog. */
static void append(struct machine *m, struct latest_key *key,
                   struct latest_job job)
{
    rows_touch(m->rows, &key->row);
    key->lost_place = false;
    job.origin.marks.latest = key->row.key;
    (void)backlog_place_job(m, groups_get(m->groups, key->group), job.body,
                            &job.origin, BACKLOG_PROMISED);
    body_unref(m->bodies, job.body);
    review_later(m, key);
}

static void replace_entry(struct machine *m, struct latest_key *key)
{
    struct group *g = key->entry->group;
    uint64_t id = key->entry->row.key;
    groups_discard(m->groups, key->entry, GROUP_DROP_REPLACED);
    if (key->newer != NULL && !key->lost_place) {
        const struct latest_job job = take_newer(m, key);
        groups_add(m->groups, g, id, job.body, &job.origin);
        body_unref(m->bodies, job.body);
    }
    groups_settle(m->groups, g);
}

/* This must change nothing if it is repeated: a load reviews further rows. */
static void review(struct machine *m, struct latest_key *key)
{
    bool is_purged = key->is_purged;
    key->is_purged = false;
    if (key->entry != NULL) {
        if (key->entry->member == NULL &&
            (key->newer != NULL || key->is_obsolete)) {
            replace_entry(m, key);
        }
    } else if (key->on_disk > 0) {
        if (key->newer != NULL && key->lost_place) {
            const struct latest_job job = take_newer(m, key);
            append(m, renew(m, key), job);
        }
    } else if (key->newer != NULL && is_purged) {
        drop_newer(m, key, GROUP_DROP_DRAINED);
        groups_settle(m->groups, groups_get(m->groups, key->group));
        review_later(m, key);
    } else if (key->newer != NULL) {
        append(m, key, take_newer(m, key));
    } else if (key->letter == 0 && !key->is_kept) {
        keep_or_remove(m, key);
    }
}

void latest_only_review(struct machine *m)
{
    struct row *row = NULL;
    while ((row = row_list_pop(&m->latest.reviews)) != NULL) {
        review(m, container_of(row, struct latest_key, row));
    }
}

/* ---- loading */

int latest_only_load(struct machine *m, uint64_t id, struct bytes value)
{
    struct latest_key *key = m->level >= LATEST_ONLY_LEVEL && id <= m->last_id
                                 ? latest_load(&m->latest, m->bodies, id, value)
                                 : NULL;
    if (key == NULL) {
        return ERR_CORRUPT;
    }
    if (key->newer != NULL && (key->newer->body == NULL ||
                               groups_get(m->groups, key->group) == NULL)) {
        mem_free(key->newer);
        key->newer = NULL;
        if (!m->lacks_rows) {
            return ERR_CORRUPT;
        }
        rows_touch(m->rows, &key->row);
    }
    if (key->newer != NULL) {
        count_newer(m, key);
    }
    if (key->on_disk == 0 || (key->newer != NULL && key->lost_place)) {
        review_later(m, key);
    }
    return 0;
}

void latest_only_forget_newer(struct machine *m, uint64_t mark)
{
    body_unref(m->bodies, take_newer(m, latest_get(&m->latest, mark)).body);
}
