/* GET /shared_groups/{subscription}/job: the state of one job, by its
 * deduplication key or its job id, or of a payment by its time-out.
 *
 * No index has the jobs of a backlog, because it would cost memory for each. So
 * this reads the queue, in the direction in which jobs move: memory, the lanes,
 * memory again, and then the history, which has the jobs that have ended. */
#include "admin/http/core/context.h"
#include "admin/http/core/dates.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/handlers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/step_tag.h"
#include "broker/replica/backlog.h"
#include "broker/replica/history.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/history.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/sessions.h"
#include "broker/state/model/side_lanes.h"

#include <inttypes.h>

/* The search of the disk, and then that of the history, ends after so long. */
#define BACKLOG_MS    3000U
#define HISTORY_MS    1000U
#define BUSY_RETRY_MS 20U
#define NEWER_SLICE   16384U /* rows of latest_only in one visit */

enum phase {
    PHASE_MEMORY,
    PHASE_NEWER,
    PHASE_LANES,
    PHASE_HISTORY_BY_KEY,
    PHASE_HISTORY_BY_ID,
    PHASE_DONE,
};

/* Texts are views, and a number that is 0 is unknown. */
struct finding {
    const char *state;
    uint64_t job_id, attempts;
    uint64_t published_ms, retry_ms, ended_ms;
    struct bytes topic, key, consumer, reason, error;
};

struct lookup {
    struct job job;
    struct bytes name, id; /* point into the request */
    uint64_t job_id;       /* `id` as a number, or 0 */
    uint64_t settles;      /* a time-out's id, instead of `id`; or 0 */
    uint64_t until_ms;     /* boot time */

    enum phase phase;
    struct replica *replica;
    int status; /* of the last read */
    size_t newer_cursor;
    uint32_t lane, position; /* where the next read begins */
    bool lane_has_more, is_main_lane;
    struct history_search search;

    bool has_group, has_history, is_cut_short;
    uint64_t record_ts; /* of the history's record in `found` */
    struct finding found;
    struct buf texts; /* of `found` */
};

static void lookup_drop(struct job *j)
{
    buf_close(&((struct lookup *)j)->texts);
}

/* ---- on the cluster thread */

static void keep(struct lookup *l, struct finding found)
{
    enum { TEXTS = 5 };
    struct bytes *texts[TEXTS] = {&found.topic, &found.key, &found.consumer,
                                  &found.reason, &found.error};
    buf_clear(&l->texts);
    for (size_t i = 0; i < TEXTS; i++) {
        buf_add_blob(&l->texts, *texts[i]);
    }
    struct reader copies = reader_of(buf_bytes(&l->texts));
    for (size_t i = 0; i < TEXTS; i++) {
        *texts[i] = reader_blob(&copies);
    }
    l->found = found;
}

static bool is_wanted(const struct lookup *l,
                      const struct message_parts *message,
                      const struct finding *found)
{
    if (l->settles != 0) {
        return step_tag_decode(message->step_tag).id == l->settles;
    }
    return bytes_equal(found->key, l->id) ||
           (l->job_id != 0 && found->job_id == l->job_id);
}

/* Ends the search if this is the job. */
static bool offer(struct lookup *l, const struct message_parts *message,
                  struct finding found)
{
    found.key = step_key_of(message->properties);
    if (!is_wanted(l, message, &found)) {
        return false;
    }
    if (found.state == NULL) {
        found.state = found.attempts > 0 ? "retrying" : "waiting";
    }
    found.topic = message->topic;
    found.published_ms = message->published_ms;
    keep(l, found);
    l->phase = PHASE_DONE;
    return true;
}

static bool offer_entry(struct lookup *l, const struct group_entry *e)
{
    struct finding found = {.job_id = e->row.key,
                            .attempts = e->deliveries,
                            .error = groups_last_error(e)};
    if (e->member != NULL) {
        found.state = "running";
        found.consumer =
            consumer_client_id(replica_machine(l->replica), e->member->session);
    } else if (groups_is_in_backoff(e)) {
        found.retry_ms = e->assigned_ms;
    }
    const struct message_parts message = message_parts_of(e->body->message);
    return offer(l, &message, found);
}

static bool search_entries(struct lookup *l, const struct ordered *entries)
{
    struct ordered_pos pos = ordered_first();
    const struct group_entry *e = NULL;
    while ((e = ordered_at(entries, pos)) != NULL && !offer_entry(l, e)) {
        pos = ordered_next(entries, pos);
    }
    return e != NULL;
}

static bool search_memory(struct lookup *l, const struct group *g)
{
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, const struct group_member, link);
        LIST_FOREACH_LINK (held, &m->entries) {
            if (offer_entry(l, container_of(held, struct group_entry, link))) {
                return true;
            }
        }
    }
    return search_entries(l, &g->deferred) || search_entries(l, &g->waiting);
}

static void search_newer(struct lookup *l, const struct group *g)
{
    const struct body *body = NULL;
    for (size_t n = 0; n < NEWER_SLICE; n++) {
        if (!latest_only_next_newer(replica_machine(l->replica), g,
                                    &l->newer_cursor, &body)) {
            l->phase = PHASE_LANES;
            return;
        }
        if (body != NULL) {
            const struct message_parts message =
                message_parts_of(body->message);
            if (offer(l, &message, (struct finding){0})) {
                return;
            }
        }
    }
}

static bool offer_record(void *ctx, const struct lane_item *item)
{
    struct lookup *l = ctx;
    struct machine *m = replica_machine(l->replica);
    const struct lane *lane = lanes_get(machine_lanes(m), l->lane);
    struct lane_job job;
    if (lane == NULL || !lane_is_of_group(lane) ||
        !lane_job_decode(&job, lane, item->record.note)) {
        return true;
    }
    struct finding found = {.job_id = job.id, .retry_ms = job.due_ms};
    if (job.history.len > 0) {
        const struct group_attempts attempts =
            groups_history_attempts(machine_groups(m), job.history);
        found.attempts = attempts.count;
        found.error = attempts.last_error;
    }
    return !offer(l, &item->record.message, found);
}

static void lane_listed(void *ctx, int status, bool more, uint32_t next)
{
    struct lookup *l = ctx;
    l->status = status;
    if (status == 0) {
        l->lane_has_more = more;
        l->position = next;
    }
    job_back(&l->job);
}

/* Side lanes come in order of number, and then the main lane. */
static bool seek_lane(struct lookup *l, const struct group *g)
{
    if (l->lane_has_more || l->is_main_lane) {
        return l->lane_has_more;
    }
    const struct lane *lane = lane_sides_after(g->sides, l->lane);
    lane = lane != NULL ? lane : g->lane;
    if (lane != NULL) {
        l->lane = (uint32_t)lane->row.key;
        l->position = lane->front;
        l->lane_has_more = true;
        l->is_main_lane = lane == g->lane;
    }
    return lane != NULL;
}

static void begin_history(struct lookup *l)
{
    /* GET /history has the payments that have ended. */
    l->phase = l->settles != 0 ? PHASE_DONE : PHASE_HISTORY_BY_KEY;
    l->until_ms = clock_boot_ms() + HISTORY_MS;
}

/* True if a read has begun. */
static bool search_lanes(struct lookup *l, const struct group *g)
{
    bool has_more = seek_lane(l, g);
    if (has_more && clock_boot_ms() < l->until_ms) {
        replica_list_lane(l->replica,
                          &(struct lane_listing){.lane = l->lane,
                                                 .from = l->position,
                                                 .item = offer_record,
                                                 .done = lane_listed,
                                                 .ctx = l});
        return true;
    }
    if (l->lane == 0 || !search_memory(l, g)) {
        l->is_cut_short = has_more;
        begin_history(l);
    }
    return false;
}

static const char *state_after(enum history_outcome outcome)
{
    if (outcome == HISTORY_ACKNOWLEDGED) {
        return "done";
    }
    if (outcome == HISTORY_DEAD_LETTER) {
        return "dead";
    }
    return outcome == HISTORY_DROPPED ? "dropped" : NULL;
}

static bool offer_history(struct history_search *search, uint64_t ts,
                          const struct history_record *r)
{
    struct lookup *l = container_of(search, struct lookup, search);
    bool matches = l->phase == PHASE_HISTORY_BY_KEY
                       ? bytes_equal(r->dedup_id, l->id)
                       : r->job_id == l->job_id;
    if (matches && !r->of_timer && ts >= l->record_ts &&
        bytes_equal(r->group, l->name)) {
        l->record_ts = ts;
        const char *state = state_after(r->outcome);
        /* Only the record of an attempt has its number. */
        uint64_t before = r->job_id == l->found.job_id ? l->found.attempts : 0;
        keep(l,
             (struct finding){.state = state,
                              .job_id = r->job_id,
                              .attempts = r->attempt != 0 ? r->attempt : before,
                              .published_ms = r->published_ms,
                              .ended_ms = state != NULL ? r->ended_ms : 0,
                              .topic = r->topic,
                              .key = r->dedup_id,
                              .consumer = r->consumer,
                              .reason = r->reason,
                              .error = r->error});
    }
    return true;
}

static void history_read_done(struct history_search *search, int status,
                              bool more)
{
    struct lookup *l = container_of(search, struct lookup, search);
    l->status = status;
    if (status == 0 && !more) {
        bool by_id = l->phase == PHASE_HISTORY_BY_KEY && l->job_id != 0;
        l->phase = by_id ? PHASE_HISTORY_BY_ID : PHASE_DONE;
        *search = (struct history_search){0};
    } else if (clock_boot_ms() >= l->until_ms) {
        l->is_cut_short = true;
        l->phase = PHASE_DONE;
    }
    job_back(&l->job);
}

static void search_history(struct lookup *l)
{
    l->search.key = l->phase == PHASE_HISTORY_BY_KEY
                        ? history_text_key(l->id)
                        : history_id_key(l->job_id);
    l->search.record = offer_history;
    l->search.done = history_read_done;
    replica_search_history(l->replica, &l->search);
}

static void lookup_run(void *owner, struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    const struct group *g =
        groups_named(machine_groups(replica_machine(owner)), l->name);
    l->replica = owner;
    l->status = 0;
    l->has_group |= g != NULL;
    l->has_history |= g != NULL && g->policy.history;
    if (g == NULL && l->phase < PHASE_HISTORY_BY_KEY) {
        begin_history(l);
    }
    if (l->phase == PHASE_HISTORY_BY_KEY || l->phase == PHASE_HISTORY_BY_ID) {
        search_history(l);
        return;
    }
    if (l->phase == PHASE_MEMORY && !search_memory(l, g)) {
        l->phase = PHASE_NEWER;
    }
    if (l->phase == PHASE_NEWER) {
        search_newer(l, g);
    }
    if (l->phase != PHASE_LANES || !search_lanes(l, g)) {
        job_back(j);
    }
}

/* ---- the response */

static void set_text(json_t *o, const char *name, struct bytes text)
{
    if (text.len > 0) {
        json_object_set_new(o, name, json_bytes(text));
    }
}

static void set_time(json_t *o, const char *name, uint64_t ms,
                     json_t *(*render)(uint64_t ms))
{
    if (ms != 0) {
        json_object_set_new(o, name, render(ms));
    }
}

static void reply(struct request *q, const struct lookup *l)
{
    const struct finding *found = &l->found;
    json_t *o = json_pack("{s:s}", "state",
                          found->state != NULL ? found->state : "unknown");
    set_text(o, "topic", found->topic);
    set_text(o, "dedup_id", found->key);
    if (found->job_id != 0) {
        json_object_set_new(o, "job_id",
                            json_sprintf("%" PRIu64, found->job_id));
    }
    if (found->attempts != 0) {
        json_object_set_new(o, "attempts", json_uint(found->attempts));
    }
    set_text(o, "consumer", found->consumer);
    set_text(o, "reason", found->reason);
    set_text(o, "error", found->error);
    set_time(o, "published_at", found->published_ms, json_event);
    set_time(o, "retry_at", found->retry_ms, json_deadline);
    set_time(o, "ended_at", found->ended_ms, json_event);
    json_object_set_new(o, "history", json_boolean(l->has_history));
    json_object_set_new(o, "complete", json_boolean(!l->is_cut_short));
    request_reply(q, 200, o);
}

static void lookup_done(struct request *q, struct job *j);

static void lookup_again(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, lookup_run, lookup_done);
}

static void lookup_done(struct request *q, struct job *j)
{
    const struct lookup *l = (const struct lookup *)j;
    if (l->phase != PHASE_DONE && l->status != 0) {
        job_pause(j, BUSY_RETRY_MS, lookup_again);
    } else if (l->phase != PHASE_DONE) {
        lookup_again(q, j);
    } else if (l->has_group || l->found.topic.len > 0) {
        reply(q, l);
    } else {
        request_error(q, 404, "NOT_FOUND", "shared group \"%s\" not found",
                      BYTES_TEXT(l->name));
    }
}

void api_jobs_look_up(struct request *q)
{
    struct lookup l = {.job.drop = lookup_drop,
                       .id = query_get(&q->query, "id"),
                       .until_ms = clock_boot_ms() + BACKLOG_MS};
    if (!group_name_parse(q, &l.name)) {
        return;
    }
    struct bytes settles = query_get(&q->query, "settles");
    if (settles.p != NULL &&
        (l.id.p != NULL || !text_hex(settles, &l.settles) || l.settles == 0)) {
        request_error(q, 400, "BAD_REQUEST",
                      "settles must be the timer_id of a history record, and "
                      "cannot be combined with id");
        return;
    }
    if (l.settles == 0 && (l.id.len == 0 || l.id.len > STEP_KEY_MAX)) {
        request_error(q, 400, "BAD_REQUEST",
                      "id must be a deduplication key of 1 to %u bytes, or the "
                      "user property job-id of a delivery",
                      STEP_KEY_MAX);
        return;
    }
    if (!text_number(l.id, &l.job_id)) {
        l.job_id = 0;
    }
    lookup_again(q, mem_dup(&l, sizeof l));
}
