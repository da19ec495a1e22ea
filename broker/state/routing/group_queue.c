/* Durable groups and sessions' queues: what a group assigns to a durable member
 * stands in that session's queue until it is finished there. What is finished,
 * and what becomes a dead letter, waits for the end of the command, so that
 * groups are not entered twice. */
#include "broker/state/routing/group_queue.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/timer_tag.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/history.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/marks.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/tenants.h"
#include "broker/state/routing/answers.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/reports.h"
#include "broker/state/routing/route.h"

#include <stdio.h>

#define PREFETCH_JOBS 32U

static void on_assign(void *ctx, struct group_entry *e, struct group_member *gm,
                      bool again)
{
    struct machine *m = ctx;
    uint8_t qos = e->handed;
    again = again && qos == 1;
    if (e->offered) {
        if (machine_concern(m, gm->node) &&
            m->opt.events->group_offer != NULL) {
            m->opt.events->group_offer(m->opt.ctx, gm, e->row.key);
        }
        return;
    }
    if (qos == 0 && e->qos > 0 && !e->group->stream.reads &&
        !e->group->policy.allow_qos0 &&
        (e->group->policy.declared || e->group->policy.lasting ||
         (e->group->durable && e->group->policy.queue))) {
        groups_incident_note(e->group, GROUP_INCIDENT_QOS0);
    }
    if (e->deliveries > 1) {
        machine_counted(m, COUNTER_SHARED_REDELIVERED);
        if (e->group->policy.retry_min_s != 0) {
            machine_counted(m, COUNTER_SHARED_RETRIED);
        }
    }
    if (!gm->durable || qos == 0) {
        const struct session *s = session_by_id(m, gm->session);
        if (s != NULL && !session_online(m, s)) {
            /* To nobody: its node is gone, SETTLE is to come. */
            groups_note_unreached(m->groups, e);
        } else if (machine_concern(m, gm->node)) {
            m->opt.events->group_deliver(m->opt.ctx, gm, e->row.key,
                                         e->body->message, again);
        }
        return;
    }
    const struct queue_new n = {
        .body = e->body,
        .qos = qos,
        .retain = gm->retain_as_published && e->body->message->retain,
        .subscription_ids = &gm->subscription_id,
        .subscription_id_count = gm->subscription_id != 0,
        .group_entry = e->row.key,
        .job_member = e->number != 0 ? gm->row.key : 0,
        .job_number = e->number,
        .again = again,
    };
    struct session *s = session_by_id(m, gm->session);
    (void)queue_append(m, s, &n);
    if (e->number != 0 && s->durable->queue.waiting > 0) {
        groups_note_unreached(m->groups, e); /* it is the last one that waits */
    }
}

static void on_withdraw(void *ctx, const struct group_entry *e)
{
    queue_withdraw(ctx, e->row.key);
}

static bool is_reachable(void *ctx, const struct group_member *gm)
{
    const struct machine *m = ctx;
    const struct session *s = session_by_id(m, gm->session);
    return s != NULL && session_served(m, s) &&
           (!gm->durable || queue_is_flowing(m, s));
}

static void on_notify(void *ctx, const struct group_member *gm,
                      enum group_notice notice)
{
    struct machine *m = ctx;
    const struct session *s = session_by_id(m, gm->session);
    if (machine_concern(m, gm->node) && s != NULL && session_online(m, s) &&
        m->opt.events->group_notice != NULL) {
        m->opt.events->group_notice(m->opt.ctx, gm, notice);
    }
}

static void on_resume(void *ctx, const struct group_member *gm,
                      bool whole_session)
{
    struct machine *m = ctx;
    const struct session *s = session_by_id(m, gm->session);
    if (!whole_session || s == NULL) {
        machine_group_resume(m, gm);
        return;
    }
    LIST_FOREACH_LINK (it, &s->memberships) {
        machine_group_resume(
            m, container_of(it, const struct group_member, session_link));
    }
}

static enum group_return on_unassign(void *ctx, struct group_entry *e,
                                     struct group_member *gm)
{
    return queue_take_back(ctx, e->row.key);
}

static void on_detach(void *ctx, const struct group_entry *e)
{
    queue_detach(ctx, e->row.key);
}

static void on_revoke(void *ctx, const struct group_entry *e)
{
    struct machine *m = ctx;
    const struct group_member *gm = e->member;
    bool queued = gm->durable && e->handed > 0;
    uint64_t id = queued ? queue_handed_seq(m, e->row.key) : e->row.key;
    if (id != 0 && e->handed > 0 && machine_concern(m, gm->node) &&
        m->opt.events->group_revoke != NULL) {
        m->opt.events->group_revoke(m->opt.ctx, gm, id);
    }
}

static void on_changed(void *ctx, struct group *g, struct group_member *gm,
                       bool joined)
{
    struct machine *m = ctx;
    if (gm == NULL) {
        g->balance = 0; /* its policy may be new */
    }
    if (gm != NULL || joined || g->durable) {
        m->opt.events->group_changed(m->opt.ctx, g, gm, joined);
    }
    if (gm == NULL && joined && group_is_abandoned(g)) {
        /* For publishers it is gone already. */
        m->opt.events->group_changed(m->opt.ctx, g, NULL, false);
    }
    struct filter *f = filter_find(m, g->filter);
    if (gm != NULL || joined) {
        if (f != NULL) {
            filter_group_review(f, g);
        }
        return;
    }
    if (!g->policy.private_reader) {
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_SESSION,
                              group_unread(g));
    }
    if (f != NULL) {
        filter_group_remove(f, g);
        filter_changed(m, f);
    }
}

static void on_dropped(void *ctx, const struct group_entry *e,
                       enum group_drop why)
{
    static const int counters[GROUP_LOSSES] = {
        [GROUP_DROP_FULL] = COUNTER_DELIVERY_DROPPED_QUEUE_FULL,
        [GROUP_DROP_AGE] = COUNTER_DELIVERY_DROPPED_AGE,
        [GROUP_DROP_EXPIRED] = COUNTER_DELIVERY_DROPPED_EXPIRED,
        [GROUP_DROP_DELIVERIES] = COUNTER_DELIVERY_DROPPED_DELIVERIES,
        [GROUP_DROP_MEMBER] = COUNTER_DELIVERY_DROPPED_SESSION,
        [GROUP_DROP_DRAINED] = COUNTER_DELIVERY_DROPPED_DRAINED,
        [GROUP_DROP_DENIED] = COUNTER_SHARED_NO_MEMBER,
    };
    struct machine *m = ctx;
    if (why < GROUP_LOSSES) {
        machine_group_dropped(m, e->group, counters[why], 1);
    } else {
        job_sets_note_cancelled(&m->sets, e->marks.set);
    }
    history_note_entry_drop(m, e, why);
    if (!handover_is_copy(e)) { /* otherwise the successor answers */
        job_ends_note_failure(m, e->group, e->body->message,
                              group_drop_name(why), groups_last_error(e));
    }
}

/* ---- the history */

/* The history and user properties get a stack trace as one line. Below
 * JOB_TRACE_LEVEL, neither a consumer nor a sink reports several lines. */
static struct bytes one_line(uint8_t scratch[static JOB_ERROR_MAX],
                             struct bytes error)
{
    return job_error_is_trace(error) ? job_error_line(scratch, error) : error;
}

static void on_failed(void *ctx, const struct group_entry *e, uint64_t session,
                      enum group_failure how)
{
    struct history_record record = {.outcome = HISTORY_RETURNED,
                                    .attempt = e->deliveries,
                                    .started_ms = e->assigned_ms};
    uint8_t line[JOB_ERROR_MAX];
    if (how == GROUP_FAILURE_TIMED_OUT) {
        record.outcome = HISTORY_TIMED_OUT;
    } else if (how == GROUP_FAILURE_REJECTED) {
        record.outcome = HISTORY_REJECTED;
    } else if (how == GROUP_FAILURE_REPORTED) {
        record.outcome = HISTORY_REJECTED;
        record.error = one_line(line, groups_last_error(e));
    } else {
        record.reason = bytes_str(how == GROUP_FAILURE_LOST ? "disconnected"
                                                            : "withdrawn");
    }
    history_note_job(ctx, e, session, record);
}

static void note_finished(struct machine *m, const struct group_entry *e,
                          uint64_t consumer)
{
    if (consumer == 0) {
        history_note_entry_drop(m, e, GROUP_DROP_EXPIRED);
        job_ends_note_failure(m, e->group, e->body->message,
                              group_drop_name(GROUP_DROP_EXPIRED),
                              groups_last_error(e));
        return;
    }
    /* At QoS 0, a job ends before its consumer has begun. */
    if (e->member == NULL || e->handed > 0) {
        job_ends_note_success(m, e->group, e->body->message);
    }
    if (e->marks.set != 0) {
        job_sets_note_done(&m->sets, e->marks.set);
    }
    struct history_record record = {.outcome = HISTORY_ACKNOWLEDGED};
    /* A worker reports a delivery at QoS 0 without naming the session. */
    if (e->member != NULL && (e->member->session == consumer ||
                              (e->handed == 0 && consumer == 1))) {
        consumer = e->member->session;
        record.attempt = e->deliveries;
        record.started_ms = e->assigned_ms;
    } else {
        record.reason = bytes_str("late");
    }
    history_note_job(m, e, consumer, record);
}

/* ---- dead letters */

#define LETTER_TOPIC      "dead-letter-topic"
#define LETTER_DELIVERIES "dead-letter-deliveries"
#define LETTER_REASON     "dead-letter-reason"
#define LETTER_ERROR      "dead-letter-error" /* from level 4 on */
/* From level 4 on: one for each topic before LETTER_TOPIC in a chain. */
#define LETTER_VIA      "dead-letter-via"
#define LETTER_HOPS_MAX 16U

static bool is_mark(const struct property *p)
{
    return p->id == PROPERTY_USER &&
           (bytes_equal_str(p->value, LETTER_GROUP) ||
            bytes_equal_str(p->value, LETTER_TOPIC) ||
            bytes_equal_str(p->value, LETTER_DELIVERIES) ||
            bytes_equal_str(p->value, LETTER_REASON));
}

/* One that somebody has published to its first topic again is none. */
static bool is_letter(const struct message *msg)
{
    struct reader r = reader_of(message_properties(msg));
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, LETTER_TOPIC)) {
            return !bytes_equal(p.pair, message_topic(msg));
        }
    }
    return false;
}

/* The topics on which a message has failed before, the oldest first. */
struct letter_path {
    struct bytes topics[LETTER_HOPS_MAX];
    size_t count;
};

static bool is_named(const struct property *p, const char *name)
{
    return p->id == PROPERTY_USER && bytes_equal_str(p->value, name);
}

/* A message that a client has published to one of them again starts anew. */
static struct letter_path path_of(const struct message *msg)
{
    struct letter_path path = {0};
    struct reader r = reader_of(message_properties(msg));
    struct property p;
    while (path.count < LETTER_HOPS_MAX && reader_left(&r) > 0 &&
           property_next(&r, &p)) {
        if (!is_named(&p, LETTER_VIA) && !is_named(&p, LETTER_TOPIC)) {
            continue;
        }
        if (bytes_equal(p.pair, message_topic(msg))) {
            return (struct letter_path){0};
        }
        path.topics[path.count++] = p.pair;
    }
    return path;
}

/* Would the message return to a topic, or has it returned to this group? Below
 * level 4, every chain counts as a cycle. */
static bool is_cycle(const struct machine *m, const struct group_entry *e)
{
    const struct message *msg = e->body->message;
    struct bytes topic = e->group->policy.dead_letter;
    bool cycle = bytes_equal(topic, message_topic(msg));
    if (machine_level(m) < LETTER_CHAINS_LEVEL) {
        return cycle || is_letter(msg);
    }
    const struct letter_path path = path_of(msg);
    for (size_t i = 0; i < path.count; i++) {
        cycle |= bytes_equal(topic, path.topics[i]) ||
                 (topic_name_check(path.topics[i]) == 0 &&
                  topic_matches(e->group->filter, path.topics[i]));
    }
    return cycle || path.count == LETTER_HOPS_MAX;
}

static void mark(struct buf *out, const char *name, struct bytes value)
{
    property_put_pair(out, bytes_str(name), value);
}

/* The message's own properties, and where it comes from. */
static void letter_properties(struct buf *out, const struct group_entry *e,
                              enum letter_reason reason, uint32_t level)
{
    bool chains = level >= LETTER_CHAINS_LEVEL;
    const struct message *msg = e->body->message;
    struct reader r = reader_of(message_properties(msg));
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        bool is_newer = is_named(&p, LETTER_VIA) || is_named(&p, LETTER_ERROR);
        bool is_answered =
            level >= JOB_ANSWERS_LEVEL && is_named(&p, JOB_RESULT_PROPERTY);
        if (!is_mark(&p) && !(chains && is_newer) && !is_answered) {
            buf_add(out, p.raw.p, p.raw.len);
        }
    }
    const struct letter_path path = path_of(msg);
    for (size_t i = 0; chains && i < path.count; i++) {
        mark(out, LETTER_VIA, path.topics[i]);
    }
    struct buf full = {0};
    groups_full(&full, e->group);
    char deliveries[8];
    (void)snprintf(deliveries, sizeof deliveries, "%u", e->deliveries);
    mark(out, LETTER_GROUP, buf_bytes(&full));
    mark(out, LETTER_TOPIC, message_topic(msg));
    mark(out, LETTER_DELIVERIES, bytes_str(deliveries));
    mark(out, LETTER_REASON, bytes_str(letter_reason_name(reason)));
    if (e->error != NULL) {
        uint8_t line[JOB_ERROR_MAX];
        mark(out, LETTER_ERROR, one_line(line, groups_last_error(e)));
    }
    buf_close(&full);
}

/* False if the policy has no topic that it may go to. */
static bool publish_letter(struct machine *m, const struct group_entry *e,
                           enum letter_reason reason)
{
    const struct message *msg = e->body->message;
    struct bytes topic = e->group->policy.dead_letter;
    if (topic.len == 0 || is_cycle(m, e)) {
        return false;
    }
    struct buf properties = {0};
    letter_properties(&properties, e, reason, machine_level(m));
    struct bytes tag = timer_tag_decode(message_publisher(msg)).encoded;
    const struct message_parts parts = {.topic = topic,
                                        .publisher = tag,
                                        .step_tag = message_step_tag(msg),
                                        .properties = buf_bytes(&properties),
                                        .payload = message_payload(msg),
                                        .qos = msg->qos,
                                        .published_ms = m->at.stamp_ms};
    m->letters = mem_grow(m->letters, &m->letter_cap, m->letter_count + 1,
                          sizeof *m->letters);
    m->letters[m->letter_count++] = (struct machine_letter){
        .message = message_create(&parts),
        .group = machine_level(m) >= LETTERS_LEVEL ? e->group->row.key : 0};
    buf_close(&properties);
    return true;
}

/* The report changes no state, so it may use this node's own subscribers. */
static void route_letter(struct machine *m, const struct machine_letter *letter)
{
    const struct group *g = groups_get(m->groups, letter->group);
    bool is_only_copy = g != NULL && !g->policy.keep_dead_letters;
    struct bytes topic = message_topic(letter->message);
    if (!machine_route(m, letter->message, machine_new_id(m),
                       (struct route_context){.skip_group = letter->group}) &&
        is_only_copy && !machine_route_is_subscribed(m, topic)) {
        machine_discarded(m, topic, COUNTER_SHARED_DEAD_LETTERS_DROPPED, 1);
    }
}

static struct bytes error_of(const struct group *g,
                             const struct letter_cause *cause)
{
    if (cause->reason != LETTER_NO_CONSUMER) {
        return cause->error;
    }
    if (g->policy.durable_by_default && !g->life.handover.active) {
        return bytes_str(LETTER_LEFT_BEHIND);
    }
    return group_had_only_observers(g) ? bytes_str(LETTER_ONLY_OBSERVED)
                                       : cause->error;
}

static void keep_letter(struct machine *m, const struct group_entry *e,
                        const struct letter_cause *cause)
{
    const struct letter letter = {
        .reason = cause->reason,
        .deliveries = e->deliveries,
        .consumer = consumer_client_id(m, cause->session),
        .error = error_of(e->group, cause),
        .origin = group_entry_origin(e),
        .body = e->body->row.key,
        .message = message_parts_of(e->body->message)};
    struct buf name = {0};
    groups_full(&name, e->group);
    letters_keep(m, buf_bytes(&name), &letter);
    buf_close(&name);
}

static bool on_bury(void *ctx, const struct group_entry *e,
                    const struct letter_cause *cause)
{
    struct machine *m = ctx;
    bool keeps =
        machine_level(m) >= LETTERS_LEVEL && e->group->policy.keep_dead_letters;
    /* The policy has relied on its topic to keep the message. */
    keeps |= machine_level(m) >= LETTER_CHAINS_LEVEL &&
             e->group->policy.dead_letter.len > 0 && is_cycle(m, e);
    if (keeps) {
        keep_letter(m, e, cause);
        latest_only_note_letter(m, e);
    }
    if (!publish_letter(m, e, cause->reason) && !keeps) {
        return false;
    }
    machine_counted(m, COUNTER_SHARED_DEAD_LETTERS);
    job_ends_note_failure(m, e->group, e->body->message,
                          letter_reason_name(cause->reason),
                          error_of(e->group, cause));
    uint8_t line[JOB_ERROR_MAX];
    history_note_job(m, e, cause->session,
                     (struct history_record){
                         .outcome = HISTORY_DEAD_LETTER,
                         .reason = bytes_str(letter_reason_name(cause->reason)),
                         .error = one_line(line, cause->error)});
    return true;
}

static bool on_dead(void *ctx, const struct group_entry *e)
{
    const struct letter_cause cause = {.reason = LETTER_MAX_DELIVERIES};
    return on_bury(ctx, e, &cause);
}

/* ---- the groups' side */

static void on_policy(void *ctx, struct bytes name, struct bytes filter,
                      struct share_policy *out)
{
    settings_policy(ctx, name, filter, out);
}

static bool is_full(void *ctx, const struct group *g)
{
    return admission_is_nearly_full(ctx, g);
}

static bool has_topic(void *ctx, const struct holder *login,
                      struct bytes filter)
{
    const struct tenant *t = tenant_of_holder(ctx, login);
    return t != NULL && tenant_has_topic(t, filter);
}

static bool on_adopt(void *ctx, struct group *g, const struct group_entry *e)
{
    struct group_origin origin = group_entry_origin(e);
    origin.marks.latest = 0; /* that row belongs to the other group */
    return admission_fit(ctx, g, message_size(e->body->message)) ==
               BACKLOG_FITS &&
           backlog_enqueue_group(ctx, g, e->body, &origin, BACKLOG_PROMISED) ==
               BACKLOG_QUEUED;
}

struct groups_events machine_groups_events(struct machine *m)
{
    return (struct groups_events){
        .assign = on_assign,
        .unassign = on_unassign,
        .changed = on_changed,
        .dropped = on_dropped,
        .dead = on_dead,
        .bury = on_bury,
        .detach = on_detach,
        .revoke = on_revoke,
        .policy = on_policy,
        .withdraw = on_withdraw,
        .notify = on_notify,
        .resume = on_resume,
        .is_reachable = is_reachable,
        .failed = on_failed,
        .is_full = is_full,
        .adopt = on_adopt,
        .has_topic = has_topic,
        .moves = marks_on_move,
        .is_obsolete = marks_is_obsolete,
        .ctx = m,
    };
}

/* Another member than the one that has it has acknowledged it: the copy in that
 * one's queue is not sent again. */
static void take_from_session(struct machine *m, const struct group_entry *e)
{
    if (e->member != NULL && e->member->durable) {
        (void)queue_take_back(m, e->row.key);
    }
}

/* Only the node that has the member's connection can send to it. */
static void claim_one(struct machine *m, struct group_entry *e,
                      uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    if (s != NULL && s->node == m->at.node && session_online(m, s)) {
        groups_claim(m->groups, e, session);
    }
}

/* It may speak of an earlier time, and have the message again by now. */
static void return_one(struct machine *m, struct group_entry *e,
                       const struct machine_finished *f)
{
    if (f->why == COMMAND_ACK_GROUP_CLAIM) {
        claim_one(m, e, f->session);
        return;
    }
    bool again = e->member != NULL && e->member->durable &&
                 e->member->session == f->session;
    /* The end of its connection returns the entry as well. If that came first,
     * this report would close the window of the next connection. */
    if (again && f->why == COMMAND_ACK_GROUP_UNSENT &&
        machine_level(m) >= STALE_UNSENT_LEVEL) {
        return;
    }
    /* A job in doubt that a session's queue still has was handed over there. */
    if (f->why == COMMAND_ACK_GROUP_UNSENT && e->member == NULL &&
        machine_level(m) >= STALE_DOUBT_LEVEL &&
        queue_handed_seq(m, e->row.key) != 0) {
        return;
    }
    if (again && queue_take_back(m, e->row.key) == GROUP_RETURN_NOT) {
        return;
    }
    if (f->why == COMMAND_ACK_GROUP_REJECTED) {
        groups_nack(m->groups, e, f->session);
    } else if (f->why == COMMAND_ACK_GROUP_UNSENT) {
        groups_unsent(m->groups, e, f->session);
    } else if (f->abandoned) {
        groups_abandon(m->groups, e, f->session);
    } else {
        groups_refuse(m->groups, e, f->session);
    }
}

static void finish_one(struct machine *m, const struct machine_finished *f)
{
    if (f->report.len > 0) {
        reports_apply(m, f->report);
        return;
    }
    struct group_member *gm = groups_member(m->groups, f->member);
    if (gm != NULL && f->resume) {
        groups_member_resume(m->groups, gm);
    } else if (gm != NULL) {
        groups_heard(m->groups, gm);
    }
    struct group_entry *e = groups_entry(m->groups, f->entry);
    if (e != NULL && f->session != 0) {
        return_one(m, e, f);
    } else if (e != NULL) {
        note_finished(m, e, f->consumer);
        /* From level 3 on, an earlier report may have moved it meanwhile. */
        if (f->late || machine_level(m) >= GROUP_JOBS_LEVEL) {
            take_from_session(m, e);
        }
        (void)groups_done(m->groups, e->group, f->entry);
    } else if (f->session == 0) {
        lane_stub_finish(m->lanes, f->entry, f->consumer);
    }
}

/* Other work has evicted a job from the CPU's caches by the time it ends. In a
 * tight loop, the misses of several jobs overlap. */
static void prefetch_finished(const struct machine *m, size_t from)
{
    for (size_t i = from; i < m->finished_count && i < from + PREFETCH_JOBS;
         i++) {
        const struct group_entry *e =
            groups_entry(m->groups, m->finished[i].entry);
        if (e != NULL) {
            __builtin_prefetch(&e->strikes, 1);
            __builtin_prefetch(e->link.next);
            __builtin_prefetch(e->row.link.next, 1);
            __builtin_prefetch(e->body->row.link.prev, 1);
            __builtin_prefetch(e->body->message, 1);
        }
    }
}

/* Each list may grow meanwhile: what is assigned next may have expired, and a
 * dead letter or an answer may be for a group. */
void machine_groups_finish(struct machine *m)
{
    size_t finished = 0;
    size_t letters = 0;
    size_t ends = 0;
    for (;;) {
        if (finished < m->finished_count) {
            if (finished % PREFETCH_JOBS == 0) {
                prefetch_finished(m, finished);
            }
            const struct machine_finished f = m->finished[finished++];
            finish_one(m, &f);
        } else if (letters < m->letter_count) {
            const struct machine_letter letter = m->letters[letters++];
            route_letter(m, &letter);
            message_unref(letter.message);
        } else if (ends < m->job_end_count) {
            answers_publish(m, m->job_ends[ends++]);
        } else {
            break;
        }
    }
    m->finished_count = 0;
    m->letter_count = 0;
    m->job_end_count = 0;
    m->answered_topic = (struct bytes){0};
}

void machine_end_command(struct machine *m)
{
    do {
        machine_groups_finish(m);
    } while (history_flush(m));
    lanes_end_command(m->lanes);
}
