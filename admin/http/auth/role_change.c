#include "admin/http/auth/role_change.h"

#include "admin/http/auth/tenants.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/dispatch/scope.h"
#include "base/mem.h"
#include "broker/state/model/tenants.h"

struct lookup {
    struct job job;
    job_done_fn *done;
    bool is_key;
    struct buf login;
    struct buf joins;          /* the tenant in the body, if any */
    bool moves;                /* that is not the login's present tenant */
    struct buf tenant, record; /* empty unless the tenant lacks topics */
};

static const char *record_kind(const struct lookup *l)
{
    return l->is_key ? "api_key" : "user";
}

static void lookup_run(void *owner, struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    const struct machine *m = replica_machine(owner);
    const struct bytes name = buf_bytes(&l->login);
    const struct tenant *t = tenant_of_api_login(m, l->is_key, name);
    l->moves = !bytes_equal(buf_bytes(&l->joins),
                            t != NULL ? t->name : (struct bytes){0});
    if (l->joins.len > 0) {
        t = tenant_named(m, buf_bytes(&l->joins));
    }
    if (t == NULL || t->topic_count > 0) {
        return;
    }
    struct buf setting = {0};
    record_setting(&setting, record_kind(l), name);
    const struct bytes record = machine_setting(m, buf_bytes(&setting));
    buf_add(&l->record, record.p, record.len);
    buf_add(&l->tenant, t->name.p, t->name.len);
    buf_close(&setting);
}

static bool reads_more(enum role before, enum role after)
{
    return after != ROLE_NONE && after != ROLE_PUBLISHER &&
           before != ROLE_NONE && !role_allows(before, after) &&
           !(before == ROLE_VIEWER && after == ROLE_MONITOR);
}

/* A login that has the mark is refused everywhere, whatever its role. */
static bool widens(const struct buf *stored, const json_t *body)
{
    json_t *record =
        json_loadb((const char *)stored->data, stored->len, 0, NULL);
    bool wider = !json_is_true(json_object_get(record, SCOPE_FIELD)) &&
                 reads_more(role_parse(json_get_bytes(record, "role")),
                            role_parse(json_get_bytes(body, "role")));
    json_decref(record);
    return wider;
}

static void lookup_done(struct request *q, struct job *j)
{
    const struct lookup *l = (const struct lookup *)j;
    if (!l->moves) {
        (void)json_object_del(q->body, "tenant");
    }
    if (l->is_key && json_object_get(q->body, "tenant") != NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "the tenant of an API key cannot change here; edit the "
                      "tenant's keys, or create another key");
    } else if (l->record.len > 0 && widens(&l->record, q->body) &&
               !json_is_false(json_object_get(q->body, SCOPE_FIELD))) {
        request_error(q, 400, "BAD_REQUEST",
                      "tenant \"%s\" has no topics, so the role %s would apply "
                      "to the whole cluster; set the tenant's topics first, or "
                      "confirm this with scoped=false",
                      BYTES_TEXT(buf_bytes(&l->tenant)), FIELD_TEXT(q, "role"));
    } else {
        records_read(q, record_kind(l), request_parameter(q, 0), l->done);
    }
}

static void key_lookup_done(struct request *q, struct job *j)
{
    const struct lookup *l = (const struct lookup *)j;
    if (l->tenant.len > 0 &&
        !json_is_false(json_object_get(q->body, SCOPE_FIELD))) {
        request_error(q, 400, "BAD_REQUEST",
                      "tenant \"%s\" has no topics, so the key's role would "
                      "apply to the whole cluster; set the tenant's topics "
                      "first, or confirm this with scoped=false",
                      BYTES_TEXT(buf_bytes(&l->tenant)));
    } else {
        tenants_read(q, l->done);
    }
}

static void lookup_drop(struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    buf_close(&l->login);
    buf_close(&l->joins);
    buf_close(&l->tenant);
    buf_close(&l->record);
}

static struct job *lookup_create(const struct request *q, bool is_key,
                                 struct bytes login, job_done_fn *done)
{
    const struct bytes joins = json_get_bytes(q->body, "tenant");
    struct lookup *l = mem_zalloc(1, sizeof *l);
    l->job.drop = lookup_drop;
    l->done = done;
    l->is_key = is_key;
    buf_add(&l->login, login.p, login.len);
    buf_add(&l->joins, joins.p, joins.len);
    return &l->job;
}

void role_change_read_login(struct request *q, bool is_key, job_done_fn *done)
{
    job_cluster(q->http, q,
                lookup_create(q, is_key, request_parameter(q, 0), done),
                lookup_run, lookup_done);
}

void role_change_admit_key(struct request *q, job_done_fn *done)
{
    job_cluster(q->http, q,
                lookup_create(q, true, json_get_bytes(q->body, "name"), done),
                lookup_run, key_lookup_done);
}
