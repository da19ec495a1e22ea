#include "admin/http/access/login_purge.h"

#include "admin/http/access/database.h"
#include "admin/http/auth/tenants.h"
#include "admin/http/core/caller.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/core/refusal.h"
#include "admin/http/core/routes_barrier.h"
#include "base/mem.h"
#include "broker/auth/access.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/store/holdings.h"
#include "broker/state/model/tenants.h"

/* Of one visit to the cluster thread. */
#define SLICE_LOOKS    8192U
#define SLICE_SESSIONS 256U
#define LISTED_MAX     10U /* client ids in warnings */

/* The request's state. The cluster thread owns it during a slice. */
struct login_purge {
    struct bytes user;
    bool forced;                     /* also beside another source of logins */
    void (*then)(struct request *q); /* of login_purge_warn_of_rest() */
    bool exists, has_rules, has_timeouts, is_in_tenant;
    const char *why_kept; /* NULL: the rules and sessions are deleted */
    uint64_t sessions, messages;
    struct buf listed; /* blobs: the first client ids */
    /* The walk, which first counts and then deletes. */
    bool deletes, more;
    uint64_t after;
    size_t looked, found;
    struct buf client_ids; /* blobs, of this slice */
};

/* ---- on the cluster thread */

static bool visit_session(void *ctx, const struct machine_session *s)
{
    struct login_purge *p = ctx;
    bool is_own = s->durable && s->expiry_s != 0 && !s->is_bridge &&
                  !bridge_is_incoming_id(s->client_id) &&
                  bytes_equal(s->username, p->user);
    if (is_own && p->deletes) {
        buf_add_blob(&p->client_ids, s->client_id);
        p->found++;
    } else if (is_own) {
        if (p->sessions++ < LISTED_MAX) {
            buf_add_blob(&p->listed, s->client_id);
        }
        p->messages += s->queued + s->inflight;
    }
    p->after = s->id;
    p->more = ++p->looked == SLICE_LOOKS || p->found == SLICE_SESSIONS;
    return !p->more;
}

static void walk(void *owner, struct job *j)
{
    struct login_purge *p = j->request->state;
    p->looked = p->found = 0;
    p->more = false;
    buf_clear(&p->client_ids);
    machine_sessions_list(replica_machine(owner), p->after, visit_session, p);
}

static const char *why_kept(struct replica *r, bool forced)
{
    const struct access *access = replica_access(r);
    if (machine_level(replica_machine(r)) < LOGIN_PURGE_LEVEL) {
        return "the cluster is being upgraded";
    }
    return !forced && (!database_is_used() || access == NULL ||
                       access_has_other_logins(access))
               ? "another source of logins may have this user name"
               : NULL;
}

static void survey(void *owner, struct job *j)
{
    struct login_purge *p = j->request->state;
    p->exists = database_has(DATABASE_USERS, p->user);
    p->has_rules = database_has(DATABASE_RULES_OF_USERS, p->user);
    struct machine *m = replica_machine(owner);
    const struct delayed_owner login = {.name = p->user};
    const struct tenant *t = tenant_of(m, login);
    p->has_timeouts =
        delayed_owners_has(delayed_owners(machine_delayed(m)), login);
    p->is_in_tenant = t != NULL && tenant_has_member(t, login);
    p->why_kept = why_kept(owner, p->forced);
    walk(owner, j);
}

/* ---- on the admin thread */

static void visit(struct request *q, job_run_fn *run, job_done_fn *done)
{
    request_hurry(q, REQUEST_TIMEOUT_MS);
    job_cluster(q->http, q, mem_zalloc(1, sizeof(struct job)), run, done);
}

static void finish(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, request_no_content);
    }
}

/* NULL, or why the tenant has to go on listing the user. */
static const char *why_listed(const struct login_purge *p,
                              const struct tenant *t)
{
    size_t mqtt_users = 0;
    for (size_t i = 0; i < t->member_count; i++) {
        mqtt_users += t->members[i].api ? 0U : 1U;
    }
    if (mqtt_users == 1) {
        return "the queues of a tenant without MQTT users admit every user";
    }
    return t->shared_names && p->has_timeouts
               ? "its other logins may have to cancel the user's time-outs"
               : NULL;
}

/* `j` has the tenants. The rules go last, because the wills of the user's
 * clients need them. */
static void delete_rest(struct request *q, struct job *j)
{
    const struct login_purge *p = q->state;
    const struct setting_rows *all = (struct setting_rows *)j;
    const struct tenant_login login = {.name = p->user, .is_mqtt_user = true};
    struct tenant t;
    const char *why =
        tenants_find_listing(all, login, &t) ? why_listed(p, &t) : NULL;
    if (why != NULL) {
        request_warn(q,
                     "tenant \"%s\" still lists \"%s\", because %s; edit its "
                     "users before you give this name to another team",
                     BYTES_TEXT(t.name), BYTES_TEXT(p->user), why);
    } else {
        tenants_remove_login(q, all, login, finish);
    }
    database_set(q, DATABASE_RULES_OF_USERS, p->user, (struct bytes){0},
                 finish);
}

static job_done_fn end_sessions;

static void advance(struct request *q)
{
    const struct login_purge *p = q->state;
    if (p->more) {
        visit(q, walk, end_sessions);
    } else {
        tenants_read(q, delete_rest);
    }
}

static void on_deleted(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        advance(q);
    }
}

static void end_sessions(struct request *q, struct job *j)
{
    const struct login_purge *p = q->state;
    struct reader ids = reader_of(buf_bytes(&p->client_ids));
    if (p->found == 0) {
        advance(q);
    } else if (!job_may_submit(q->http, p->found, p->client_ids.len)) {
        request_refuse_change(q);
    } else {
        while (reader_left(&ids) > 0) {
            const struct command c = {.type = COMMAND_PURGE,
                                      .purge = {COMMAND_PURGE_SESSION,
                                                holder_login(false, p->user),
                                                reader_blob(&ids)}};
            job_submit(q, &c, 0, on_deleted);
        }
    }
}

static void revoke_login(struct request *q)
{
    struct login_purge *p = q->state;
    struct buf setting = {0};
    database_setting(&setting, DATABASE_USERS, p->user);
    p->deletes = p->more = true;
    p->after = 0;
    const struct command c = {.type = COMMAND_REVOKE,
                              .revoke = {.owner = p->user,
                                         .setting = buf_bytes(&setting),
                                         .purges = true}};
    job_submit(q, &c, 0, on_deleted);
    buf_close(&setting);
}

static bool has_rest(const struct login_purge *p)
{
    return p->has_rules || p->sessions > 0 || p->has_timeouts ||
           p->is_in_tenant;
}

static void list_what_is_kept(struct request *q, const struct login_purge *p)
{
    if (p->has_rules) {
        request_warn(q, "the rules of \"%s\" are kept, because %s",
                     BYTES_TEXT(p->user), p->why_kept);
    }
    struct reader ids = reader_of(buf_bytes(&p->listed));
    while (reader_left(&ids) > 0) {
        const struct bytes id = reader_blob(&ids);
        request_warn(q, "the session \"%s\" is kept, because %s",
                     BYTES_TEXT(id), p->why_kept);
    }
    if (p->sessions > LISTED_MAX) {
        request_warn(q,
                     "%llu more sessions are kept; see avocetctl clients list",
                     (unsigned long long)(p->sessions - LISTED_MAX));
    }
    if (has_rest(p)) {
        request_warn(q,
                     "a new user \"%s\" would get the rules, sessions, "
                     "time-outs and tenant of this name; to prevent that, run "
                     "avocetctl logins remove --force, which deletes its "
                     "rules and sessions",
                     BYTES_TEXT(p->user));
    }
}

static void surveyed(struct request *q, struct job *j)
{
    const struct login_purge *p = q->state;
    bool has_leftovers = p->why_kept == NULL && has_rest(p);
    if (p->more) {
        visit(q, walk, surveyed);
    } else if (!p->exists && !has_leftovers) {
        request_error(q, 404, "NOT_FOUND", "MQTT user \"%s\" not found",
                      BYTES_TEXT(p->user));
    } else if (p->why_kept != NULL) {
        list_what_is_kept(q, p);
        caller_delete_account(q, ACCOUNT_MQTT_USER, p->user, finish);
    } else if (p->messages > 0 &&
               !bytes_equal_str(query_get(&q->query, "discard"), "true")) {
        request_error(q, 409, "CONFLICT",
                      "MQTT user \"%s\" was not deleted, because messages wait "
                      "in its sessions: %llu; to delete them too, use "
                      "avocetctl logins remove --discard, or discard=true",
                      BYTES_TEXT(p->user), (unsigned long long)p->messages);
    } else {
        revoke_login(q);
    }
}

static void purge_close(void *state)
{
    struct login_purge *p = state;
    buf_close(&p->listed);
    buf_close(&p->client_ids);
}

void login_purge(struct request *q, struct bytes user)
{
    struct login_purge *p = request_state(q, sizeof *p, purge_close);
    p->user = user;
    p->forced = bytes_equal_str(query_get(&q->query, "force"), "true");
    visit(q, survey, surveyed);
}

static void warn_of_rest(struct request *q, struct job *j)
{
    struct login_purge *p = q->state;
    if (!p->exists && p->more) {
        visit(q, walk, warn_of_rest);
        return;
    }
    if (!p->exists && p->has_rules) {
        request_warn(q, "the name \"%s\" already has rules, which now apply",
                     BYTES_TEXT(p->user));
    }
    if (!p->exists && p->sessions > 0) {
        request_warn(q,
                     "the new user takes over the stored sessions of the name "
                     "\"%s\": %llu; if they are an earlier user's, run "
                     "avocetctl logins remove --force, which deletes them, and "
                     "add the user again",
                     BYTES_TEXT(p->user), (unsigned long long)p->sessions);
    }
    void (*then)(struct request *q) = p->then;
    purge_close(p);
    mem_free(p);
    q->state = NULL;
    q->state_free = NULL;
    then(q);
}

void login_purge_warn_of_rest(struct request *q, struct bytes user,
                              void (*then)(struct request *q))
{
    struct login_purge *p = request_state(q, sizeof *p, purge_close);
    p->user = user;
    p->then = then;
    visit(q, survey, warn_of_rest);
}
