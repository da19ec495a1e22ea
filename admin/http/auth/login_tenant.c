#include "admin/http/auth/login_tenant.h"

#include "admin/http/core/job.h"
#include "admin/http/dispatch/scope.h"
#include "base/mem.h"
#include "broker/state/model/tenants.h"

struct lookup {
    struct job job;
    bool are_keys;
    json_t *logins;
};

static void complete(const struct machine *m, bool is_key, json_t *login)
{
    const struct tenant *t = tenant_of_api_login(
        m, is_key, json_get_bytes(login, is_key ? "name" : "username"));
    if (t != NULL) {
        (void)json_object_set_new(login, "tenant", json_bytes(t->name));
    }
    if (json_is_true(json_object_get(login, "needs_tenant")) &&
        (t == NULL || t->topic_count == 0)) {
        (void)json_object_set_new(login, "locked_out", json_true());
    }
}

static void lookup_run(void *owner, struct job *j)
{
    const struct lookup *l = (const struct lookup *)j;
    const struct machine *m = replica_machine(owner);
    if (json_is_object(l->logins)) {
        complete(m, l->are_keys, l->logins);
    }
    for (size_t i = 0; i < json_array_size(l->logins); i++) {
        complete(m, l->are_keys, json_array_get(l->logins, i));
    }
}

static void lookup_done(struct request *q, struct job *j)
{
    request_reply(q, 200, json_incref(((struct lookup *)j)->logins));
}

static void lookup_drop(struct job *j)
{
    json_decref(((struct lookup *)j)->logins);
}

void login_tenant_reply(struct request *q, bool are_keys, json_t *logins)
{
    struct lookup *l = mem_zalloc(1, sizeof *l);
    l->job.drop = lookup_drop;
    l->are_keys = are_keys;
    l->logins = logins;
    job_cluster(q->http, q, &l->job, lookup_run, lookup_done);
}
