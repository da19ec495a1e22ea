#include "broker/state/model/latest_only.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/row_list.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/marks.h"
#include "broker/state/model/side_lanes.h"

/* Each new row looks at so many rows that stay for dead letters. */
#define LETTER_PROBES 2U

static void review_later(struct machine *m, struct latest_key *key)
{
    row_list_set(&m->latest.reviews, &key->row, true);
}

static bool has_job(const struct latest_key *key)
{
    return key->entry != NULL || key->on_disk > 0 || key->newer != NULL;
}

/* ---- the newer job, which keeps its group from ending */

static void count_newer(struct machine *m, const struct latest_key *key)
{
    (void)body_ref(key->newer->body);
    groups_get(m->groups, key->group)->newer_count++;
    job_sets_note_newer(&m->sets, key->newer->origin.marks.set, true);
}

/* The caller releases the body. */
static struct latest_job take_newer(struct machine *m, struct latest_key *key)
{
    rows_touch(m->rows, &key->row);
    struct latest_job job = *key->newer;
    mem_free(key->newer);
    key->newer = NULL;
    groups_get(m->groups, key->group)->newer_count--;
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

/* ---- new jobs */

/* Apply does not learn which dead letters are deleted, only that all are. */
static void probe_letters(struct machine *m, uint64_t draw)
{
    const struct ordered *lettered = &m->latest.lettered;
    for (unsigned i = 0; i < LETTER_PROBES && lettered->count > 0; i++) {
        struct latest_key *key =
            ordered_nth(lettered, (draw + i) % lettered->count);
        const struct group *g = groups_get(m->groups, key->group);
        if (g == NULL || group_letters(m->lanes, g) == NULL) {
            latest_set_letter(&m->latest, key, false);
            review_later(m, key);
        }
    }
}

/* A purge takes the lane from its group long before the records are removed. */
static bool is_in_backlog(const struct machine *m, const struct latest_key *key)
{
    const struct lane *lane =
        lanes_get(m->lanes, (uint32_t)(key->record >> 32U));
    return lane != NULL && lane_is_of_group(lane) &&
           (uint32_t)key->record - lane->front < lane_span(lane);
}

bool latest_only_admit(struct machine *m, struct group *g, struct body *body,
                       struct group_origin *origin)
{
    const struct pair digest =
        latest_digest(g->row.key, message_topic(body->message));
    struct latest_key *key = latest_find(&m->latest, digest);
    if (key == NULL) {
        probe_letters(m, digest.high);
        key = latest_add(&m->latest, machine_new_id(m), g->row.key, digest);
    } else if (key->digest.high != digest.high || key->group != g->row.key) {
        return true; /* another topic must not be replaced */
    }
    bool is_replay = origin->replays != 0;
    if (is_replay ? origin->replays < key->letters_from
                  : body->row.key < key->newest) {
        marks_drop_job(m, g, body, origin->marks, GROUP_DROP_REPLACED);
        return false;
    }
    rows_touch(m->rows, &key->row);
    key->newest = is_replay ? key->newest : body->row.key;
    key->letters_from = (is_replay ? origin->replays : m->last_id) + 1;
    review_later(m, key);
    if (!has_job(key)) {
        key->lost_place = false;
        origin->marks.latest = key->row.key;
        return true;
    }
    if (key->newer != NULL) {
        drop_newer(m, key, GROUP_DROP_REPLACED);
    }
    key->lost_place |= key->on_disk > 0 && !is_in_backlog(m, key);
    key->newer =
        mem_dup(&(struct latest_job){body, *origin}, sizeof *key->newer);
    count_newer(m, key);
    return false;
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

void latest_only_note_letter(struct machine *m, uint64_t mark)
{
    struct latest_key *key = latest_get(&m->latest, mark);
    if (key != NULL && !key->is_obsolete) {
        latest_set_letter(&m->latest, key, true);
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

/* The queued job is dropped when it leaves its lane, which may take hours. */
static void bypass_record(struct machine *m, struct latest_key *old)
{
    const struct latest_job job = take_newer(m, old);
    bool has_letter = old->has_letter;
    latest_make_obsolete(&m->latest, old);
    struct latest_key *key =
        latest_add(&m->latest, machine_new_id(m), old->group, old->digest);
    key->newest = old->newest;
    key->letters_from = old->letters_from;
    latest_set_letter(&m->latest, key, has_letter);
    append(m, key, job);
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
            bypass_record(m, key);
        }
    } else if (key->newer != NULL && is_purged) {
        drop_newer(m, key, GROUP_DROP_DRAINED);
        groups_settle(m->groups, groups_get(m->groups, key->group));
        review_later(m, key);
    } else if (key->newer != NULL) {
        append(m, key, take_newer(m, key));
    } else if (!key->has_letter) {
        latest_remove(&m->latest, key);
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
