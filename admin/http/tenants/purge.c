#include "admin/http/tenants/purge.h"

#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/delayed.h"
#include "base/mem.h"
#include "broker/mqtt/reason.h"
#include "broker/state/ground/groups/by_name.h"
#include "broker/state/ground/groups/unclaimed.h"
#include "broker/state/ground/store/holdings.h"
#include "broker/state/ground/store/lanes_named.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/quota.h"

/* Of one visit to the cluster thread. */
#define SLICE_ROWS  256U
#define SLICE_LOOKS 4096U /* groups, their jobs in memory, or lists */
#define SLICE_BYTES (4U << 20)

enum resource { SESSIONS, RETAINED, DELAYED, GROUPS, LETTERS, RESOURCES };
static const char *const resources[RESOURCES] = {
    "sessions", "retained", "delayed", "groups", "dead-letters"};

/* The request's state. The cluster thread owns it during a slice. */
struct purge {
    enum resource resource;
    struct holder_id target;
    bool dry_run, more;
    uint64_t after; /* the last session or delayed message visited */
    struct retained_cursor retained;
    struct delayed_walk delayed;
    struct buf next;  /* the group or list of dead letters to visit next */
    uint64_t counted; /* what a dry run reports */
    bool known;       /* the tenant is declared, or has held something */
    bool spared;      /* one of its groups has dead letters of another holder */
    bool shared;      /* another tenant has consumed one of its groups */
    bool has_jobs;    /* one of the purged groups has a backlog */
    /* Of the current slice. */
    const struct machine *machine;
    size_t visited, found, bytes;
    struct buf rows; /* client ids, topics, message ids or groups */
};

/* ---- on the cluster thread */

/* A declared tenant wins over a login of the same name. */
static struct holder_id resolve(const struct machine *m,
                                const struct holdings *all, struct bytes name)
{
    if (tenant_named(m, name) != NULL) {
        return (struct holder_id){HOLDER_TENANT, name};
    }
    if (bytes_equal_str(name, "(anonymous)")) {
        return holder_login(false, bytes_str(""));
    }
    const struct holder_id group = {HOLDER_GROUP, name};
    if (holdings_find(all, group) != NULL) {
        return group;
    }
    return holder_login(holdings_find(all, holder_login(true, name)) != NULL,
                        name);
}

static bool is_target(const struct purge *p, struct delayed_owner login)
{
    if (p->target.kind != HOLDER_TENANT) {
        return holder_id_equal(p->target, holder_login(login.api, login.name));
    }
    const struct tenant *t = tenant_of(p->machine, login);
    return t != NULL && bytes_equal(t->name, p->target.name);
}

static bool visit_session(void *ctx, const struct machine_session *s)
{
    struct purge *p = ctx;
    if (is_target(p, (struct delayed_owner){false, s->username})) {
        buf_add_blob(&p->rows, s->client_id);
        p->found++;
    }
    p->after = s->id;
    p->more = ++p->visited == SLICE_ROWS;
    return !p->more;
}

static bool holds(const struct purge *p, const struct holder *h)
{
    return holder_belongs_to(h, p->target);
}

static void visit_retained(void *ctx, const struct retained_item *item)
{
    struct purge *p = ctx;
    if (holds(p, item->holder)) {
        buf_add_blob(&p->rows, message_topic(item->body->message));
        p->found++;
    }
}

static bool visit_delayed(void *ctx, const struct delayed_view *v)
{
    struct purge *p = ctx;
    if (is_target(p, delayed_owner_of(v))) {
        buf_add_u64(&p->rows, v->id);
        p->found++;
    }
    p->after = v->id;
    p->bytes += v->message.payload.len;
    return ++p->visited < SLICE_ROWS && p->bytes < SLICE_BYTES;
}

static bool is_complete(const struct purge *p)
{
    return p->visited >= SLICE_LOOKS || p->found >= SLICE_ROWS ||
           p->rows.len >= SLICE_BYTES;
}

static bool spare_shared(struct purge *p, const struct group *g)
{
    bool shared = group_serves_other_tenant(g);
    p->shared |= shared;
    return shared;
}

/* A group that needs more commands than fit is visited again. */
static bool visit_group(void *ctx, struct group *g)
{
    struct purge *p = ctx;
    bool goes = group_is_unclaimed(g) && holds(p, g->charge.holder) &&
                !spare_shared(p, g);
    uint64_t jobs = group_head_count(g);
    uint64_t commands = goes && !p->dry_run ? jobs / COMMAND_PURGE_JOBS + 1 : 0;
    struct buf name = {0};
    p->has_jobs |= goes && group_waiting(g) > 0;
    p->more = is_complete(p);
    for (; commands > 0 && !is_complete(p); commands--) {
        buf_clear(&name);
        groups_full(&name, g);
        buf_add_blob(&p->rows, buf_bytes(&name));
        p->found++;
        p->visited += jobs < COMMAND_PURGE_JOBS ? jobs : COMMAND_PURGE_JOBS;
    }
    buf_close(&name);
    p->more |= commands > 0;
    if (p->more) {
        buf_add_blob(&p->next, g->name);
        buf_add_blob(&p->next, g->filter);
        return false;
    }
    p->counted += goes;
    p->visited++;
    return true;
}

static void scan_groups(struct purge *p, struct machine *m)
{
    struct buf from = p->next;
    struct reader r = reader_of(buf_bytes(&from));
    const struct bytes name = reader_blob(&r);
    p->next = (struct buf){0};
    groups_list_from(machine_groups(m), name, reader_blob(&r), visit_group, p);
    buf_close(&from);
}

/* A list has the letters of two tenants if its group ended, and another tenant
 * created one of the same name. It is purged whole, and only for the holder of
 * its first letters. */
static void scan_letters(struct purge *p, struct machine *m)
{
    const struct lanes *lanes = machine_quotas(m)->lanes;
    struct ordered_pos pos = lanes_named_seek(lanes, buf_bytes(&p->next));
    const struct lane *lane = NULL;
    while ((lane = lanes_named_next(lanes, &pos)) != NULL && !is_complete(p)) {
        const struct bytes name = buf_bytes(&lane->name);
        const struct group *g = groups_named(machine_groups(m), name);
        bool is_own = holds(p, lane_first_holder(lane));
        bool goes = is_own && !spare_shared(p, g);
        p->spared |= !is_own && (holds(p, lane->meter.current.holder) ||
                                 (g != NULL && holds(p, g->charge.holder)));
        p->visited++;
        p->counted += goes ? lane->count : 0;
        if (goes && !p->dry_run) {
            buf_add_blob(&p->rows, name);
            p->found++;
        }
    }
    p->more = lane != NULL;
    if (lane != NULL) {
        buf_clear(&p->next);
        buf_add(&p->next, lane->name.data, lane->name.len);
    }
}

static uint64_t count_held(const struct purge *p, const struct holdings *all)
{
    const struct holder *h = holdings_find(all, p->target);
    if (h == NULL) {
        return 0;
    }
    if (p->resource == SESSIONS) {
        return holdings_use(all, h, USE_SESSIONS) +
               holdings_use(all, h, USE_LOCAL_SESSIONS);
    }
    return holdings_use(all, h,
                        p->resource == RETAINED ? USE_RETAINED : USE_DELAYED);
}

static void slice_run(void *owner, struct job *j)
{
    struct purge *p = j->request->state;
    struct machine *m = replica_machine(owner);
    const struct holdings *all = machine_quotas(m)->holdings;
    p->machine = m;
    /* Only once: an emptied holder would give way to one of the same name. */
    if (p->target.kind == HOLDER_UNKNOWN) {
        p->target = resolve(m, all, request_parameter(j->request, 0));
    }
    p->known |= p->target.kind == HOLDER_TENANT ||
                holdings_find(all, p->target) != NULL;
    p->visited = p->found = p->bytes = 0;
    p->more = false;
    buf_clear(&p->rows);
    if (p->resource == GROUPS) {
        scan_groups(p, m);
        return;
    }
    if (p->resource == LETTERS) {
        scan_letters(p, m);
        return;
    }
    p->counted = count_held(p, all);
    if (p->dry_run || p->counted == 0) {
        return;
    }
    if (p->resource == SESSIONS) {
        machine_sessions_list(m, p->after, visit_session, p);
    } else if (p->resource == RETAINED) {
        retained_scan(machine_retained(m), RETAINED_ALL_TOPICS, &p->retained,
                      SLICE_ROWS, 0, visit_retained, p);
        p->more = !p->retained.done;
    } else {
        delayed_walk_on(&p->delayed, machine_delayed(m));
        p->more = p->delayed.more;
    }
}

/* ---- on the admin thread */

static job_done_fn slice_done;

static void advance(struct request *q)
{
    const struct purge *p = q->state;
    if (p->more && (p->dry_run || !delayed_late(q))) {
        job_cluster(q->http, q, mem_zalloc(1, sizeof(struct job)), slice_run,
                    slice_done);
        return;
    }
    if (!p->known) {
        request_warn(q,
                     "\"%s\" is not a declared tenant, and no such login holds "
                     "anything; see avocetctl tenants list",
                     PARAMETER_TEXT(q, 0));
    }
    if (p->has_jobs) {
        request_warn(q, "purging these groups deletes their waiting jobs, "
                        "including those that other tenants published");
    }
    if (p->shared) {
        request_warn(q, "groups that another tenant has consumed are kept, "
                        "with their dead letters; use avocetctl queues purge "
                        "or dead-letters delete");
    }
    if (p->spared) {
        request_warn(q, "lists that hold dead letters of a group's earlier "
                        "tenant are kept; see avocetctl dead-letters list");
    }
    json_t *answer = json_pack("{s:o}", "count",
                               json_uint(p->dry_run ? p->counted : q->deleted));
    if (p->more) {
        json_object_set_new(
            answer, "cursor",
            delayed_cursor_json((struct pair){.low = p->after}, 0));
    }
    request_reply(q, 200, answer);
}

static void deleted(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->reason == REASON_QUOTA_EXCEEDED) {
        request_refuse(q, s->reason,
                       "the purge was refused at a limit; check the alarms, "
                       "and retry");
        return;
    }
    /* A delayed message may have fired or been cancelled since the scan. */
    if (s->status != 0 || (s->reason >= REASON_UNSPECIFIED &&
                           s->reason != REASON_PACKET_ID_NOT_FOUND)) {
        request_unconfirmed(q);
        return;
    }
    const struct purge *p = q->state;
    if (p->resource == LETTERS) {
        q->deleted += s->id;
    } else { /* a group's id is the number of its jobs that are left */
        q->deleted += !s->ignored && (p->resource != GROUPS || s->id == 0);
    }
    if (q->jobs == 0) {
        advance(q);
    }
}

static struct command next_deletion(const struct purge *p, struct reader *rows)
{
    static const enum command_purge_kind kinds[RESOURCES] = {
        [SESSIONS] = COMMAND_PURGE_SESSION,
        [RETAINED] = COMMAND_PURGE_RETAINED,
        [GROUPS] = COMMAND_PURGE_GROUP,
        [LETTERS] = COMMAND_PURGE_LETTERS};
    if (p->resource == DELAYED) { /* an id never passes to another tenant */
        return (struct command){.type = COMMAND_CANCEL,
                                .cancel = {.id = reader_u64(rows)}};
    }
    return (struct command){
        .type = COMMAND_PURGE,
        .purge = {kinds[p->resource], p->target, reader_blob(rows)}};
}

static void slice_done(struct request *q, struct job *j)
{
    const struct purge *p = q->state;
    struct reader rows = reader_of(buf_bytes(&p->rows));
    if (p->found == 0) {
        advance(q);
    } else if (!job_may_submit(q->http, p->found, 0)) {
        request_refuse_change(q);
    } else {
        while (reader_left(&rows) > 0) {
            const struct command c = next_deletion(p, &rows);
            job_submit(q, &c, 0, deleted);
        }
    }
}

static void purge_close(void *state)
{
    struct purge *p = state;
    retained_cursor_close(&p->retained);
    buf_close(&p->next);
    buf_close(&p->rows);
}

void api_tenant_purge(struct request *q)
{
    struct purge *p = request_state(q, sizeof *p, purge_close);
    struct delayed_filter from;
    while (p->resource < RESOURCES &&
           !bytes_equal_str(request_parameter(q, 1), resources[p->resource])) {
        p->resource++;
    }
    if (p->resource == RESOURCES) {
        request_error(q, 400, "BAD_REQUEST",
                      "cannot purge \"%s\"; use sessions, retained, delayed, "
                      "groups or dead-letters",
                      PARAMETER_TEXT(q, 1));
    } else if (delayed_filter_parse(q, &from)) {
        delayed_walk_init(&p->delayed, &from);
        p->delayed.visit = visit_delayed;
        p->delayed.ctx = p;
        p->after = from.cursor.after.low;
        p->dry_run = bytes_equal_str(query_get(&q->query, "dry_run"), "true");
        p->more = true;
        q->deletes = !p->dry_run;
        advance(q);
    }
}
