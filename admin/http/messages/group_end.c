/* Deletes a shared group without members, or first moves its jobs to another
 * one; see groups/handover.h. A request surveys the backlog, which is all that
 * a dry run does. It then proposes END_GROUP, and waits a while for the end. */
#include "admin/http/core/context.h"
#include "admin/http/core/definition.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/handlers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/replica/backlog.h"
#include "broker/state/commands/end_group.h"
#include "broker/state/routing/letters.h"
#include "broker/state/routing/successor.h"

#include <inttypes.h>

/* The jobs that the survey has not read by then are `unknown`. */
#define SURVEY_MS 3000U
#define WAIT_MS   2000U
#define POLL_MS   10U

struct survey {
    enum handover_refusal refusal;
    uint64_t total, jobs[HANDOVER_FATES];
    uint64_t rest_bytes;   /* of the jobs with HANDOVER_REST */
    uint64_t letter_space; /* bytes that can be kept as dead letters */
    uint64_t mean_bytes;   /* of a job */
    bool is_paused, is_declared, keeps_copies;
    bool skips_link; /* see successor_skips_link() */
};

/* The state of a request. The command's texts point into the request. */
struct ending {
    struct command_end_group command;
    struct survey survey;
};

struct ending_job {
    struct job job;
    struct ending ending;
    struct replica *replica;
    uint64_t until_ms; /* boot time */
    bool started, pending;
    uint32_t lane, position; /* where the next read begins */
    bool lane_goes_on, is_main_lane;
    int status; /* of the last read */
};

static struct group *find(const struct ending_job *e, struct bytes name)
{
    return groups_named(machine_groups(replica_machine(e->replica)), name);
}

/* ---- the survey, on the cluster thread */

static void count_job(struct ending_job *e, uint64_t id,
                      const struct message_parts *message)
{
    struct survey *s = &e->ending.survey;
    enum handover_fate fate = handover_fate_of(
        find(e, e->ending.command.successor), s->keeps_copies, id, message);
    s->jobs[fate]++;
    s->rest_bytes += fate == HANDOVER_REST ? message_parts_size(message) : 0;
}

static void count_entries(struct ending_job *e, const struct ordered *entries)
{
    const struct group_entry *entry = NULL;
    for (struct ordered_pos pos = ordered_first();
         (entry = ordered_at(entries, pos)) != NULL;
         pos = ordered_next(entries, pos)) {
        const struct message_parts message =
            message_parts_of(entry->body->message);
        count_job(e, entry->body->row.key, &message);
    }
}

static bool count_record(void *ctx, const struct lane_item *item)
{
    count_job(ctx, item->record.id, &item->record.message);
    return true;
}

static uint64_t letter_space(struct machine *m, const struct group *g)
{
    const struct share_policy *p = &g->policy;
    if (!p->keep_dead_letters) {
        return p->dead_letter.len > 0 ? UINT64_MAX : 0;
    }
    const struct lane *list = group_letters(machine_lanes(m), g);
    uint64_t used = list != NULL ? list->bytes : 0;
    uint64_t max =
        p->dead_letter_max_bytes != 0 ? p->dead_letter_max_bytes : UINT64_MAX;
    /* On a disk this full, further dead letters would be trimmed at once. */
    struct backlog_status disk;
    backlog_status(m, &disk);
    uint64_t spared = disk.disk_max / 100 * letters_floor_percent(m);
    if (disk.disk_max != 0 && spared < max &&
        disk.disk_bytes + g->waiting_bytes >
            disk.disk_max / 100 * letters_trim_percent(m)) {
        max = spared;
    }
    return max > used ? max - used : 0;
}

/* Returns whether the lanes must be read. */
static bool begin_survey(struct ending_job *e, const struct group *g)
{
    struct bytes successor = e->ending.command.successor;
    struct survey *s = &e->ending.survey;
    s->refusal =
        end_group_check(replica_machine(e->replica), &e->ending.command);
    if (s->refusal != HANDOVER_ALLOWED) {
        return false;
    }
    s->total = group_waiting(g);
    s->letter_space = letter_space(replica_machine(e->replica), g);
    s->is_declared = g->policy.declared;
    s->is_paused = g->policy.paused;
    if (g->stream.reads) {
        s->jobs[HANDOVER_COPY] = s->total;
    } else if (successor.len == 0) {
        s->jobs[HANDOVER_REST] = s->total;
        s->rest_bytes = group_waiting_bytes(g);
    } else {
        const struct group *to = find(e, successor);
        s->keeps_copies = handover_has_worked_beside(g, to);
        s->skips_link =
            successor_skips_link(replica_machine(e->replica), g, to);
        s->mean_bytes = s->total > 0 ? group_waiting_bytes(g) / s->total : 0;
        count_entries(e, &g->waiting);
        count_entries(e, &g->deferred);
    }
    return successor.len > 0;
}

/* Side lanes come in order of number, and then the main lane. */
static bool seek_next_lane(struct ending_job *e, const struct group *g)
{
    if (g == NULL || e->is_main_lane) {
        return false;
    }
    const struct lane *lane = lane_sides_after(g->sides, e->lane);
    e->is_main_lane = lane == NULL;
    lane = lane != NULL ? lane : g->lane;
    if (lane != NULL) {
        e->lane = (uint32_t)lane->row.key;
        e->position = lane->front;
        e->lane_goes_on = true;
    }
    return lane != NULL;
}

static void lane_read(void *ctx, int status, bool more, uint32_t next)
{
    struct ending_job *e = ctx;
    e->status = status;
    if (status == 0) {
        e->lane_goes_on = more;
        e->position = next;
    }
    job_back(&e->job);
}

static void survey_run(void *owner, struct job *j)
{
    struct ending_job *e = (struct ending_job *)j;
    e->replica = owner;
    const struct group *g = find(e, e->ending.command.group);
    e->pending = (e->started || begin_survey(e, g)) &&
                 (e->lane_goes_on || seek_next_lane(e, g));
    e->started = true;
    if (!e->pending) {
        job_back(j);
        return;
    }
    replica_list_lane(owner, &(struct lane_listing){.lane = e->lane,
                                                    .from = e->position,
                                                    .item = count_record,
                                                    .done = lane_read,
                                                    .ctx = e});
}

/* ---- answers */

static uint64_t unknown_jobs(const struct survey *s)
{
    uint64_t known = s->jobs[HANDOVER_MOVES] + s->jobs[HANDOVER_COPY] +
                     s->jobs[HANDOVER_REST];
    return s->total > known ? s->total - known : 0;
}

static void reply_refused(struct request *q, enum handover_refusal refusal)
{
    static const char *const causes[HANDOVER_REFUSALS] = {
        [HANDOVER_OF_SINK_OR_STREAM] =
            "this does not apply to the group of a sink or a stream; use "
            "avocetctl sinks or avocetctl streams",
        [HANDOVER_HAS_MEMBERS] =
            "it has members; stop its consumers, and end the sessions of "
            "offline ones, which avocetctl queues show lists",
        [HANDOVER_DECLARED] =
            "it is declared; to remove the declaration too, "
            "add --undeclare (in the API, ?undeclare=true), or first remove "
            "its whole policy with avocetctl queues unset",
        [HANDOVER_AWAITS_JOBS] = "a pending broadcast has jobs for it; free "
                                 "disk space if that is full, and retry",
        [HANDOVER_SAME_GROUP] = "the destination is the same group",
        [HANDOVER_READS_STREAM] = "jobs cannot move from or to a reader of a "
                                  "stream; use avocetctl streams seek",
        [HANDOVER_TRANSIENT_SUCCESSOR] =
            "the destination does not store jobs; first declare it with "
            "avocetctl queues set",
        [HANDOVER_OTHER_TENANT] =
            "the destination belongs to another user or tenant; if both are "
            "one application, put their users into one tenant with avocetctl "
            "tenants set",
    };
    const struct command_end_group *c = &((struct ending *)q->state)->command;
    if (refusal == HANDOVER_NO_GROUP || refusal == HANDOVER_NO_SUCCESSOR) {
        struct bytes name =
            refusal == HANDOVER_NO_GROUP ? c->group : c->successor;
        request_error(q, 404, "NOT_FOUND", "shared group \"%s\" not found",
                      BYTES_TEXT(name));
    } else {
        request_error(q, 409, "CONFLICT", "cannot %s group \"%s\": %s",
                      c->successor.len > 0 ? "move" : "delete",
                      BYTES_TEXT(c->group), causes[refusal]);
    }
}

static void reply(struct request *q, bool pending)
{
    const struct ending *e = q->state;
    const struct survey *s = &e->survey;
    uint64_t rest = s->jobs[HANDOVER_REST];
    if (s->keeps_copies && rest > 0) {
        request_warn(q, "both groups had workers for over an hour and may do "
                        "different work, so no job counts as a copy");
    }
    if (s->skips_link && s->jobs[HANDOVER_MOVES] > 0) {
        request_warn(q, "a third queue without consumers gets the same "
                        "messages; after several deploys, move each queue to "
                        "the next newer one, oldest first, or jobs run twice");
    }
    if (definition_is_dry_run(q) && e->command.successor.len > 0 &&
        s->jobs[HANDOVER_COPY] > 0) {
        request_warn(q,
                     "the move would drop the jobs that the destination has "
                     "received too (%" PRIu64
                     "); move only if its workers do the same work",
                     s->jobs[HANDOVER_COPY]);
    }
    if (s->is_declared) {
        request_warn(q, "any other keywords of its policy stay, and apply to a "
                        "new group of this name; remove them with avocetctl "
                        "queues unset");
    }
    if (s->is_paused) {
        request_warn(q,
                     "the pause stays in the policy, and applies to a new "
                     "group of this name; end it with avocetctl queues resume");
    }
    json_t *o = json_object();
    json_object_set_new(o, "moved", json_uint(s->jobs[HANDOVER_MOVES]));
    json_object_set_new(o, "copies", json_uint(s->jobs[HANDOVER_COPY]));
    json_object_set_new(o, "dead_letters",
                        json_uint(e->command.discards ? 0 : rest));
    json_object_set_new(o, "discarded",
                        json_uint(e->command.discards ? rest : 0));
    json_object_set_new(o, "unknown", json_uint(unknown_jobs(s)));
    json_object_set_new(o, "pending", json_boolean(pending));
    json_object_set_new(o, "dry_run", json_boolean(definition_is_dry_run(q)));
    request_reply(q, pending ? 202 : 200, o);
}

/* ---- the command, and the wait for the group's end */

static struct job *job_of(const struct request *q, uint64_t duration_ms)
{
    struct ending_job *e = mem_zalloc(1, sizeof *e);
    e->ending = *(const struct ending *)q->state;
    e->until_ms = clock_boot_ms() + duration_ms;
    return &e->job;
}

static void poll_run(void *owner, struct job *j)
{
    struct ending_job *e = (struct ending_job *)j;
    e->replica = owner;
    const struct group *g = find(e, e->ending.command.group);
    e->pending = g != NULL && group_is_abandoned(g);
}

static void poll_done(struct request *q, struct job *j)
{
    const struct ending_job *e = (const struct ending_job *)j;
    if (e->pending && clock_boot_ms() < e->until_ms) {
        job_cluster_poll(j, POLL_MS);
    } else {
        reply(q, e->pending);
    }
}

static void committed(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0 || s->ignored || s->reason >= HANDOVER_REFUSALS) {
        request_unconfirmed(q);
    } else if (s->reason != HANDOVER_ALLOWED) {
        reply_refused(q, (enum handover_refusal)s->reason);
    } else {
        request_hurry(q, REQUEST_TIMEOUT_MS);
        job_cluster(q->http, q, job_of(q, WAIT_MS), poll_run, poll_done);
    }
}

static void decide(struct request *q)
{
    const struct ending *e = q->state;
    const struct command_end_group *c = &e->command;
    const struct survey *s = &e->survey;
    /* Unread jobs may become dead letters too, and must not be lost then. */
    uint64_t unread =
        s->rest_bytes > 0 || s->letter_space == 0 ? unknown_jobs(s) : 0;
    uint64_t letter_bytes = s->rest_bytes + unread * s->mean_bytes;
    if (s->refusal != HANDOVER_ALLOWED) {
        reply_refused(q, s->refusal);
    } else if (!c->discards && letter_bytes > s->letter_space) {
        request_error(
            q, 409, "CONFLICT",
            "group \"%s\" cannot keep %" PRIu64 " more dead letters (%" PRIu64
            " bytes); check keep_dead_letters, dead_letter_max_bytes and "
            "max_queue_disk, or discard the jobs",
            BYTES_TEXT(c->group), s->jobs[HANDOVER_REST] + unread,
            letter_bytes);
    } else if (definition_is_dry_run(q)) {
        reply(q, false);
    } else if (job_may_submit(q->http, 1, c->group.len + c->successor.len)) {
        request_hurry(q, REQUEST_TIMEOUT_MS);
        job_submit(
            q, &(struct command){.type = COMMAND_END_GROUP, .end_group = *c}, 0,
            committed);
    } else {
        request_refuse_change(q);
    }
}

static void survey_done(struct request *q, struct job *j);

static void survey(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, survey_run, survey_done);
}

static void survey_done(struct request *q, struct job *j)
{
    const struct ending_job *e = (const struct ending_job *)j;
    if (!e->pending || clock_boot_ms() >= e->until_ms) {
        *(struct ending *)q->state = e->ending;
        decide(q);
    } else if (e->status != 0) {
        job_pause(j, POLL_MS, survey);
    } else {
        survey(q, j);
    }
}

/* ---- requests */

static void begin(struct request *q, struct bytes successor)
{
    struct ending *e = request_state(q, sizeof *e, NULL);
    e->command.successor = successor;
    e->command.discards =
        bytes_equal_str(query_get(&q->query, "discard"), "true");
    e->command.undeclares =
        bytes_equal_str(query_get(&q->query, "undeclare"), "true");
    if (group_name_parse(q, &e->command.group)) {
        request_hurry(q, REQUEST_TIMEOUT_MS);
        survey(q, job_of(q, SURVEY_MS));
    }
}

void api_groups_delete(struct request *q)
{
    begin(q, (struct bytes){0});
}

void api_groups_move(struct request *q)
{
    const json_t *to = json_object_get(q->body, "to");
    if (json_string_length(to) == 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "field 'to' must name the group that gets the jobs, such "
                      "as $queue/jobs/#");
        return;
    }
    begin(q, bytes_of(json_string_value(to), json_string_length(to)));
}
