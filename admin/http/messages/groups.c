/* Shared groups: every node has all of them, with the members and, of durable
 * ones, the queue. What members of transient groups have in their hands only
 * their own node knows. Policies are settings of the cluster. */
#include "admin/http/core/context.h"
#include "admin/http/core/definition.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/refusal.h"
#include "admin/http/core/routes_barrier.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/group_purge.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/messages/handlers.h"
#include "cluster/common/levels.h"

#include "admin/http/messages/policies.h"
#include "base/mem.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/share_edit.h"
#include "broker/mqtt/share_order.h"
#include "broker/mqtt/share_rate.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/net/worker.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/stream_gaps.h"
#include "broker/state/model/tenants.h"

#include <stdlib.h>

/* Of a member in a response, besides its client id. */
#define MEMBER_JSON_BYTES 150u

struct groups_job {
    struct job job;
    uint64_t now_ms;
    struct buf rows;     /* group_row_put() */
    uint64_t letters;    /* stored dead letters of one group */
    struct buf members;  /* of one group */
    uint64_t omitted;    /* members that the response has no room for */
    struct bytes wanted; /* one subscription; points into the request */
    struct buf setting;  /* its name; then its value */
    struct buf words;    /* of a policy that is to replace it */
    uint64_t id, left;   /* of the group; what waits in it */
    uint64_t purge_mark; /* see group_purge.h */
    uint64_t unfiltered; /* of those: a reader may yet leave them out */
    size_t sinks;        /* counted only for the scope $share */
    bool counts_only;    /* see visible.h */
    bool tenant_unknown; /* the setting names an undeclared tenant */
    char mismatch[STREAM_MISMATCH_SIZE]; /* with its stream; empty: none */
};

static void groups_drop(struct job *j)
{
    struct groups_job *g = (struct groups_job *)j;
    buf_close(&g->rows);
    buf_close(&g->members);
    buf_close(&g->setting);
    buf_close(&g->words);
}

static struct groups_job *groups_job_create(void)
{
    struct groups_job *g = mem_zalloc(1, sizeof *g);
    g->job.drop = groups_drop;
    return g;
}

/* ---- one group: the machine, then the workers of its members here */

static void member_put(struct buf *out, const struct machine *m,
                       const struct group_member *gm)
{
    buf_add_blob(out, machine_member_client_id(m, gm));
    buf_add_uvarint(out, gm->node);
    buf_add_uvarint(out, gm->conn);
    buf_add_u8(out, gm->durable);
    buf_add_u8(out, gm->qos);
    buf_add_uvarint(out, gm->assigned);
    buf_add_uvarint(out, gm->delivered);
    buf_add_uvarint(out, gm->redelivered);
    buf_add_uvarint(out, group_member_window(gm));
    buf_add_u8(out, gm->leaving);
}

static void count_sink(void *ctx, struct bytes name,
                       const struct sink_record *record)
{
    ((struct groups_job *)ctx)->sinks++;
}

static void get_run(void *owner, struct job *j)
{
    struct groups_job *g = (struct groups_job *)j;
    const struct machine *m = replica_machine(owner);
    struct bytes value = machine_setting(m, buf_bytes(&g->setting));
    buf_clear(&g->setting);
    buf_add(&g->setting, value.p, value.len);
    g->now_ms = replica_now_ms(owner);
    struct bytes tenant = policies_parse(value).tenant;
    g->tenant_unknown = tenant.len > 0 && tenant_named(m, tenant) == NULL;
    if (bytes_equal_str(g->wanted, "$share")) {
        sink_each(m, count_sink, g);
    }
    const struct group *group =
        groups_named(machine_groups(replica_machine(owner)), g->wanted);
    const struct lane *letters =
        lanes_find(machine_lanes(replica_machine(owner)), g->wanted);
    g->letters = letters == NULL ? 0 : letters->count;
    if (group == NULL) {
        return;
    }
    g->id = group->row.key;
    g->counts_only =
        scope_group_access(j->request->scope, m, group) == GROUP_COUNTS_ONLY;
    (void)stream_mismatch(group, g->mismatch);
    g->left = group_depth(group) + group->newer_count;
    g->purge_mark = group_purge_mark(group);
    if (group->stream.filter.topics.len > 0 || group->stream.at.no_local) {
        g->unfiltered = group_unread(group);
    }
    group_row_put(&g->rows, group);
    size_t listed = 0;
    LIST_FOREACH_LINK (it, &group->members) {
        if (g->members.len + listed * MEMBER_JSON_BYTES >
            REQUEST_PAGE_BYTES_MAX) {
            g->omitted = group->member_count - listed;
            break;
        }
        member_put(&g->members, m, container_of(it, struct group_member, link));
        listed++;
    }
}

struct show {
    json_t *group;    /* the answer */
    json_t *members;  /* of it, borrowed */
    struct buf conns; /* of each member: here, or 0 */
};

static void show_close(void *state)
{
    struct show *s = state;
    json_decref(s->group);
    buf_close(&s->conns);
}

static void show_done(struct request *q)
{
    struct show *s = q->state;
    if (q->jobs == 0) {
        request_reply(q, 200, json_incref(s->group));
    }
}

/* What clients of one worker have in their hands. */
struct hands_job {
    struct job job;
    unsigned worker;
    struct buf asked; /* place in `members`, connection */
    struct buf found; /* place, messages */
};

static void hands_drop(struct job *j)
{
    buf_close(&((struct hands_job *)j)->asked);
    buf_close(&((struct hands_job *)j)->found);
}

static void hands_run(void *owner, struct job *j)
{
    struct hands_job *h = (struct hands_job *)j;
    struct reader r = reader_of(buf_bytes(&h->asked));
    while (reader_left(&r) > 0) {
        uint64_t place = reader_u64(&r);
        const struct session *s =
            u64map_get(&worker_sessions(owner)->by_conn, reader_u64(&r));
        if (s != NULL) {
            struct session_info info;
            session_info(s, &info);
            buf_add_u64(&h->found, place);
            buf_add_u64(&h->found, (uint64_t)info.inflight + info.queued);
        }
    }
}

static void hands_done(struct request *q, struct job *j)
{
    struct show *s = q->state;
    struct reader r = reader_of(buf_bytes(&((struct hands_job *)j)->found));
    while (reader_left(&r) > 0) {
        uint64_t place = reader_u64(&r);
        json_object_set_new(json_array_get(s->members, place), "inflight",
                            json_uint(reader_u64(&r)));
    }
    show_done(q);
}

static void ask_workers(struct request *q)
{
    const struct show *s = q->state;
    unsigned workers = broker_worker_count(q->http->broker);
    for (unsigned w = 0; w < workers; w++) {
        struct hands_job *h = mem_zalloc(1, sizeof *h);
        struct reader r = reader_of(buf_bytes(&s->conns));
        h->job.drop = hands_drop;
        for (uint64_t place = 0; reader_left(&r) > 0; place++) {
            uint64_t conn = reader_u64(&r);
            if (conn != 0 && EXCHANGE_CONN_WORKER(conn) == w) {
                buf_add_u64(&h->asked, place);
                buf_add_u64(&h->asked, conn);
            }
        }
        job_worker(q->http, q, w, &h->job, hands_run, hands_done);
    }
}

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static void take_members(struct request *q, struct show *s, struct bytes rows,
                         bool durable)
{
    struct reader r = reader_of(rows);
    while (reader_left(&r) > 0) {
        json_t *o = json_object();
        set(o, "clientid", json_bytes(reader_blob(&r)));
        uint64_t node = reader_uvarint(&r);
        uint64_t conn = reader_uvarint(&r);
        bool here = !durable && node == http_self(q->http);
        buf_add_u64(&s->conns, here ? conn : 0);
        set(o, "node", node == 0 ? json_null() : node_name_json(q->http, node));
        set(o, "durable", json_boolean(reader_u8(&r)));
        set(o, "qos", json_uint(reader_u8(&r)));
        static const char *const counts[] = {"inflight", "delivered",
                                             "redelivered", "window"};
        for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
            uint64_t n = reader_uvarint(&r);
            set(o, counts[i], durable ? json_uint(n) : json_null());
        }
        set(o, "leaving", json_boolean(reader_u8(&r)));
        json_array_append_new(s->members, o);
    }
}

static void group_not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "no shared group or policy named \"%s\"",
                  PARAMETER_TEXT(q, 0));
}

static bool sets_policy(const struct request *q)
{
    return q->method == HTTP_PUT || q->method == HTTP_PATCH;
}

/* The group is durable, although its own policy may ask for memory. */
static void warn_of_durability(struct request *q, const struct group_row *row,
                               const struct share_policy *own)
{
    /* A policy that was read and sent back names linger_s too. */
    bool only_says_false =
        (own->named & (SHARE_DURABLE | SHARE_LINGER)) == SHARE_DURABLE;
    if (own->durable || (!only_says_false && !share_never_lingers(own))) {
        return;
    }
    if (only_says_false && bytes_equal_str(row->name, "$queue")) {
        request_warn(q, "durable=false has no effect on a $queue; to keep "
                        "messages in memory, use a $share group");
    } else if (row->policy.declared) {
        request_warn(q, "the group is still durable, because it is declared; "
                        "to keep it in memory, also set declared=false");
    } else {
        request_warn(q, "the group is still durable, because of a persistent "
                        "session, a job library, linger_s or an earlier "
                        "policy; to keep it in memory, remove the cause, and "
                        "stop all its consumers once it is empty");
    }
}

/* `row` is NULL if the policy is for several groups. */
static void warn_of_policy(struct request *q, const struct group_row *row,
                           struct bytes words)
{
    const struct share_policy policy = policies_parse(words);
    if (share_rate_is_loose(row != NULL ? &row->policy : &policy)) {
        request_warn(q, SHARE_RATE_WARNING);
    }
    if (policy.durable &&
        share_never_lingers(row != NULL ? &row->policy : &policy)) {
        request_warn(q, "linger_s=0 wins over durable=true, so a group ends "
                        "with its last consumer; remove linger_s to store its "
                        "messages, or else set durable=false");
    }
    if (row != NULL && row->durable) {
        warn_of_durability(q, row, &policy);
    }
    if (share_order_is_loose(row != NULL ? &row->policy : &policy)) {
        request_warn(q, SHARE_ORDER_WARNING);
    } else if (row != NULL && row->policy.sink &&
               (policy.ordered || policy.fair ||
                policy.max_inflight_per_key != 0)) {
        request_warn(q, "ordered, fair and max_inflight_per_key have no effect "
                        "on a sink's group; for order, set ordered=true on the "
                        "sink itself");
    }
}

static bool is_exempt(struct bytes words)
{
    json_t *setting = group_words_json(words);
    bool exempt = json_is_false(json_object_get(setting, "paused"));
    json_decref(setting);
    return exempt;
}

static void get_done(struct request *q, struct job *j)
{
    const struct groups_job *g = (struct groups_job *)j;
    struct reader r = reader_of(buf_bytes(&g->rows));
    struct group_row row;
    bool there = group_row_next(&r, &row);
    bool may_unset = q->method == HTTP_POST || q->method == HTTP_PATCH;
    if (!there && g->setting.len == 0 && g->letters == 0 && !may_unset) {
        group_not_found(q);
        return;
    }
    if (sets_policy(q)) {
        warn_of_policy(q, there ? &row : NULL, buf_bytes(&g->setting));
    }
    if (sets_policy(q) && g->tenant_unknown) {
        request_warn(q,
                     "tenant \"%s\" is not declared; check the name, or create "
                     "it with avocetctl tenants set",
                     BYTES_TEXT(policies_parse(buf_bytes(&g->setting)).tenant));
    }
    if (g->sinks > 0 && policies_parse(buf_bytes(&g->setting)).paused) {
        request_warn(q,
                     "the pause of $share includes the sinks (%zu); to let one "
                     "continue, resume its group",
                     g->sinks);
    }
    if (q->method == HTTP_POST && is_exempt(buf_bytes(&g->setting))) {
        request_warn(q, "a wider policy is paused, so this stores "
                        "paused=false, which also overrides later pauses of "
                        "it; to remove that, resume again after the wider "
                        "pause has ended");
    }
    if (g->mismatch[0] != '\0') {
        request_warn(q, "the group gets no messages: %s", g->mismatch);
    }
    struct show *s = request_state(q, sizeof *s, show_close);
    s->group = there ? group_row_json(&row, g->now_ms) : json_object();
    set(s->group, "subscription", json_bytes(request_parameter(q, 0)));
    set(s->group, "dead_letters_stored", json_uint(g->letters));
    set(s->group, "setting",
        g->setting.len == 0 ? json_null()
                            : group_words_json(buf_bytes(&g->setting)));
    if (!there) {
        show_done(q);
        return;
    }
    if (g->counts_only) {
        set(s->group, "counts_only", json_true());
    }
    if (g->purge_mark != 0 && q->scope == NULL && group_purge_has_bounds(q)) {
        set(s->group, "purge_mark", json_id(g->purge_mark));
    }
    if (g->unfiltered > 0) {
        request_warn(q,
                     "the count is an upper bound: it includes %llu unread "
                     "messages of the stream, which may not match this "
                     "reader's filter",
                     (unsigned long long)g->unfiltered);
    }
    if (g->omitted > 0) {
        set(s->group, "members_omitted", json_uint(g->omitted));
        request_warn(q,
                     "%llu members are omitted, because the list exceeds %u "
                     "MiB; use GET /subscriptions?share_group=NAME",
                     (unsigned long long)g->omitted,
                     REQUEST_PAGE_BYTES_MAX >> 20);
    }
    s->members = json_array();
    set(s->group, "members", s->members);
    take_members(q, s, buf_bytes(&g->members), row.durable);
    if (row.durable) {
        show_done(q);
    } else {
        ask_workers(q);
    }
}

/* Looks up parameter 0 of the path. */
static void look_up_for(struct request *q, struct bytes words,
                        job_done_fn *done)
{
    struct bytes subscription = request_parameter(q, 0);
    struct groups_job *g = groups_job_create();
    if (share_setting_name(&g->setting, subscription) != 0) {
        groups_drop(&g->job);
        mem_free(g);
        request_error(
            q, 400, "BAD_REQUEST",
            "invalid group \"%s\": use $share/NAME/FILTER or $queue/FILTER, or "
            "for a policy also $share or $share/NAME",
            PARAMETER_TEXT(q, 0));
        return;
    }
    g->wanted = subscription;
    buf_add(&g->words, words.p, words.len);
    job_cluster(q->http, q, &g->job, get_run, done);
}

static void look_up(struct request *q, job_done_fn *done)
{
    look_up_for(q, (struct bytes){0}, done);
}

void api_groups_get(struct request *q)
{
    look_up(q, get_done);
}

/* ---- policies */

static void changed(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (q->method != HTTP_DELETE && s->ignored) {
        request_error(q, 409, "CONFLICT",
                      "no policy is possible for \"%s\": it is the group of a "
                      "stream or of a private reader, or the cluster has the "
                      "maximum number of stream readers",
                      PARAMETER_TEXT(q, 0));
    } else if (sets_policy(q)) {
        /* It may have declared the group, whose first job can follow at once.
         */
        routes_barrier_wait(q, api_groups_get);
    } else if (q->method != HTTP_DELETE) {
        api_groups_get(q);
    } else if (s->ignored) {
        group_not_found(q);
    } else {
        request_no_content(q);
    }
}

/* Resuming a group that has no policy changes nothing, and that is no error. */
static void resumed(struct request *q, struct job *j)
{
    if (((struct submit *)j)->status != 0) {
        request_unconfirmed(q);
    } else {
        api_groups_get(q);
    }
}

/* Follows look_up(), which has validated the name. */
static void change(struct request *q, struct bytes value)
{
    struct buf name = {0};
    (void)share_setting_name(&name, request_parameter(q, 0));
    if (!job_may_submit(q->http, 1, value.len)) {
        request_refuse_change(q);
    } else {
        struct command c = {
            .type = COMMAND_SETTING,
            .setting = {.name = buf_bytes(&name), .value = value}};
        bool resumes = bytes_equal_str(value, SHARE_EDIT_RESUME);
        job_submit(q, &c, 0, resumes ? resumed : changed);
    }
    buf_close(&name);
}

/* Answers 409 if a node of the cluster does not know one of the fields. */
static bool is_supported(struct request *q, struct bytes words)
{
    const struct share_policy policy = policies_parse(words);
    return policy.level <= SERVING_LEVEL ||
           request_has_level(q, policy.level, "this policy");
}

/* A new policy leaves a paused group paused, unless it says otherwise. */
static void replace_found(struct request *q, struct job *j)
{
    const struct groups_job *g = (struct groups_job *)j;
    struct bytes words = buf_bytes(&g->words);
    struct reader r = reader_of(buf_bytes(&g->rows));
    struct group_row row;
    policies_warn_of_change(q, group_row_next(&r, &row) ? &row : NULL,
                            buf_bytes(&g->setting), words);
    struct buf edit = {0};
    buf_add_str(&edit, SHARE_EDIT_SET);
    buf_add(&edit, words.p, words.len);
    change(q, buf_bytes(&edit));
    buf_close(&edit);
}

static bool is_of_sink(struct bytes group)
{
    const size_t prefix = sizeof SINK_GROUP_PREFIX - 1;
    return group.len > prefix &&
           memcmp(group.p, SINK_GROUP_PREFIX, prefix) == 0;
}

/* SUBSCRIBE removes a stream's offset from the name, so no client could join a
 * group that has one. Only a sink's group keeps it. Answers 400 if false. */
static bool is_joinable(struct request *q)
{
    struct topic_filter t;
    struct stream_filter stream;
    if (topic_filter_parse(&t, request_parameter(q, 0)) != 0 ||
        !stream_filter_parse(&stream, t.filter) || stream.option.len == 0) {
        return true;
    }
    if (is_of_sink(t.group)) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST",
                  "an offset is not part of a group's name; declare the group "
                  "without \"%s\", then seek it to that offset",
                  BYTES_TEXT(stream.option));
    return false;
}

/* `names` ends with NULL. */
static void warn_of_fields(struct request *q, const char *const *names,
                           const char *reason)
{
    const struct share_policy policy = share_policy_default();
    json_t *defaults = group_policy_json(&policy);
    for (; *names != NULL; names++) {
        const json_t *value = json_object_get(q->body, *names);
        if (value != NULL &&
            !json_equal(value, json_object_get(defaults, *names))) {
            request_warn(q, "%s has no effect on %s", *names, reason);
        }
    }
    json_decref(defaults);
}

/* Earlier versions accepted these fields, so they are not refused. */
static void warn_of_ignored_fields(struct request *q)
{
    static const char *const limits[] = {"max_messages", "max_bytes",
                                         "overflow", NULL};
    static const char *const for_members[] = {
        "strategy",       "key",
        "ordered",        "ack_timeout_s",
        "grace_s",        "max_deliveries",
        "retry_min_s",    "retry_max_s",
        "on_reject",      "redeliver_qos2",
        "prefetch",       "priority",
        "job_properties", "durable",
        "latest_only",    NULL};
    struct topic_filter t;
    if (topic_filter_parse(&t, request_parameter(q, 0)) != 0) {
        return;
    }
    if (stream_is_named_by(t.filter)) {
        warn_of_fields(q, limits,
                       "a reader of a stream; limit the stream instead");
        warn_of_fields(q, (const char *const[]){"latest_only", NULL},
                       "a reader of a stream");
    }
    if (is_of_sink(t.group)) {
        warn_of_fields(q, for_members,
                       "a sink's group; use the sink's own settings, such as "
                       "ordered and max_attempts");
    }
}

void api_groups_configure(struct request *q)
{
    if (!request_wants_object(q) || !is_joinable(q)) {
        return;
    }
    group_policy_strip_defaults(q->body, q->http->status.level);
    struct buf value = {0};
    bool is_valid =
        policies_encode(q, &value, request_parameter(q, 0), q->body);
    if (is_valid && value.len == 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "the policy is empty; set at least one field, or use "
                      "DELETE to remove it");
    } else if (is_valid && is_supported(q, buf_bytes(&value))) {
        warn_of_ignored_fields(q);
        if (definition_is_dry_run(q)) {
            policies_preview(q, buf_bytes(&value));
        } else {
            look_up_for(q, buf_bytes(&value), replace_found);
        }
    }
    buf_close(&value);
}

static void patch_found(struct request *q, struct job *j)
{
    struct groups_job *g = (struct groups_job *)j;
    bool upserts = bytes_equal_str(query_get(&q->query, "upsert"), "true");
    if (!upserts && g->id == 0 && g->setting.len == 0 &&
        group_name_is_valid(q)) {
        request_error(q, 404, "NOT_FOUND",
                      "no shared group or policy named \"%s\"; use PUT to "
                      "create one",
                      PARAMETER_TEXT(q, 0));
        return;
    }
    if (!policies_merge(q, &g->words, buf_bytes(&g->setting), upserts) ||
        !is_supported(q, buf_bytes(&g->words))) {
        return;
    }
    warn_of_ignored_fields(q);
    if (definition_is_dry_run(q)) {
        policies_preview(q, buf_bytes(&g->words));
    } else if (g->words.len == 0 && g->setting.len == 0) {
        api_groups_get(q);
    } else {
        replace_found(q, j);
    }
}

static void patch_in_turn(struct request *q)
{
    look_up(q, patch_found);
}

/* The leader handles one at a time, so that none undoes another. */
void api_groups_patch(struct request *q)
{
    if (request_wants_object(q) && is_joinable(q)) {
        turn_take(q, patch_in_turn);
    }
}

static void unset_found(struct request *q, struct job *j)
{
    if (policies_parse(buf_bytes(&((struct groups_job *)j)->setting)).paused) {
        request_warn(q, "removing this policy also ends its pause");
    }
    change(q, (struct bytes){0});
}

void api_groups_unset(struct request *q)
{
    look_up(q, unset_found);
}

/* ---- pause and resume */

static void pause_found(struct request *q, struct job *j)
{
    const struct groups_job *g = (struct groups_job *)j;
    struct reader r = reader_of(buf_bytes(&g->rows));
    struct group_row row;
    bool exists = group_row_next(&r, &row);
    if (!exists && group_name_is_valid(q)) {
        group_not_found(q);
    } else if (exists && !row.durable) {
        request_error(q, 409, "CONFLICT",
                      "group \"%s\" is transient, so it cannot store messages "
                      "during a pause; declare it first",
                      PARAMETER_TEXT(q, 0));
    } else {
        change(q, bytes_str(SHARE_EDIT_PAUSE));
    }
}

static void resume_found(struct request *q, struct job *j)
{
    const struct groups_job *g = (struct groups_job *)j;
    if (g->id == 0 && g->setting.len == 0 && group_name_is_valid(q)) {
        group_not_found(q);
    } else {
        change(q, bytes_str(SHARE_EDIT_RESUME));
    }
}

void api_groups_pause(struct request *q)
{
    look_up(q, pause_found);
}

void api_groups_resume(struct request *q)
{
    look_up(q, resume_found);
}

/* ---- draining */

static void drain_found(struct request *q, struct job *j)
{
    const struct groups_job *g = (struct groups_job *)j;
    if (g->id == 0) {
        group_not_found(q);
    } else {
        group_purge_begin(q, g->left);
    }
}

void api_groups_drain(struct request *q)
{
    look_up(q, drain_found);
}
