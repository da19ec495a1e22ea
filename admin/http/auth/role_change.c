#include "admin/http/auth/role_change.h"

#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/dispatch/scope.h"
#include "base/mem.h"
#include "broker/state/model/tenants.h"

struct lookup {
    struct job job;
    job_done_fn *done;
    bool is_key;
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
    const struct bytes name = request_parameter(j->request, 0);
    const struct tenant *t = tenant_of_api_login(m, l->is_key, name);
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
    if (l->record.len > 0 && widens(&l->record, q->body) &&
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

static void lookup_drop(struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    buf_close(&l->tenant);
    buf_close(&l->record);
}

void role_change_read_login(struct request *q, bool is_key, job_done_fn *done)
{
    struct lookup *l = mem_zalloc(1, sizeof *l);
    l->job.drop = lookup_drop;
    l->done = done;
    l->is_key = is_key;
    job_cluster(q->http, q, &l->job, lookup_run, lookup_done);
}
