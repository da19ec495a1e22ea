#include "admin/http/dispatch/scope.h"

#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/open_routes.h"
#include "admin/http/dispatch/visible.h"
#include "base/mem.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/model/streams.h"
#include "broker/state/model/tenants.h"

#include <assert.h>

struct scope_job {
    struct job job;
    scope_fn *then;
    struct buf name, tenant; /* empty: the caller has none */
    const char *refusal;     /* NULL: permitted */
};

/* ---- on the cluster thread */

const struct tenant *tenant_of_api_login(const struct machine *m, bool by_key,
                                         struct bytes name)
{
    struct buf login = {0};
    buf_add_str(&login, by_key ? "key:" : "user:");
    buf_add(&login, name.p, name.len);
    const struct tenant *t =
        tenant_of(m, (struct delayed_owner){true, buf_bytes(&login)});
    buf_close(&login);
    return t;
}

const struct tenant *scope_of(const struct machine *m, bool by_key,
                              struct bytes name)
{
    const struct tenant *t = tenant_of_api_login(m, by_key, name);
    return t != NULL && t->topic_count > 0 ? t : NULL;
}

static bool has_stream(const struct machine *m, const struct tenant *t,
                       struct bytes name)
{
    struct stream_info s;
    return stream_find(m, name, &s) && scope_has_stream(t, &s.record);
}

static bool has_delayed(struct machine *m, const struct tenant *t,
                        struct bytes msgid)
{
    uint64_t id = 0;
    struct delayed_view v;
    return text_hex(msgid, &id) && delayed_get(machine_delayed(m), id, &v) &&
           scope_has_topic(t, v.message.topic);
}

static const char *require(bool condition, const char *refusal)
{
    return condition ? NULL : refusal;
}

static const char *check_group(struct machine *m, const struct tenant *t,
                               const struct request *q)
{
    enum group_access access =
        scope_named_access(t, m, request_parameter(q, 0));
    if (access == GROUP_HIDDEN) {
        return "the tenant has no such group within its topics; an operator "
               "can assign one with tenant= in its policy";
    }
    return require(access == GROUP_FULL_ACCESS ||
                       route_scope_check(q->route) == SCOPE_GROUP_COUNTS,
                   "the group is outside the tenant's topics, so only its "
                   "counts are visible");
}

static const char *check_target(struct machine *m, const struct tenant *t,
                                const struct request *q)
{
    const struct bytes target = request_parameter(q, 0);
    switch (route_scope_check(q->route)) {
    case SCOPE_SELF:
    case SCOPE_FILTERED:
        return NULL;
    case SCOPE_OWN_NAME:
        return require(bytes_equal(target, buf_bytes(&q->who)),
                       "it can change only its own password");
    case SCOPE_MESSAGES:
        return require(query_get(&q->query, "username").p == NULL,
                       "it cannot use ?username=; use ?owner=mqtt:NAME");
    case SCOPE_TOPIC_LIST:
        return require(!query_has(&q->query, "topic") ||
                           scope_has_topic(t, query_get(&q->query, "topic")),
                       "the topic filter reaches beyond the tenant's topics");
    case SCOPE_DELAYED:
        return require(has_delayed(m, t, request_parameter(q, 1)),
                       "the tenant has no such delayed message; it may already "
                       "be published");
    case SCOPE_QUERY_TOPIC:
        return require(scope_has_topic(t, query_get(&q->query, "topic")),
                       "set ?topic= to a filter within the tenant's topics");
    case SCOPE_PATH_TOPIC:
        return require(scope_has_topic(t, target),
                       "the topic is outside the tenant's topics");
    case SCOPE_GROUP:
    case SCOPE_GROUP_COUNTS:
        return check_group(m, t, q);
    case SCOPE_STREAM:
        return require(has_stream(m, t, target),
                       "the tenant has no such stream within its topics");
    case SCOPE_USAGE:
        return require(!query_has(&q->query, "name") ||
                           bytes_equal(query_get(&q->query, "name"), t->name),
                       "set ?name= to the tenant's name");
    case SCOPE_CLOSED:
        break;
    }
    return "this endpoint is for the cluster's operators";
}

/* The request's caller and route do not change while this job is pending. */
static void check_run(void *owner, struct job *j)
{
    struct scope_job *s = (struct scope_job *)j;
    const struct request *q = j->request;
    struct machine *m = replica_machine(owner);
    const struct tenant *t = scope_of(m, q->by_key, buf_bytes(&q->who));
    if (t != NULL) {
        buf_add(&s->name, t->name.p, t->name.len);
        tenant_encode(&s->tenant, t);
        s->refusal = check_target(m, t, q);
    }
}

/* ---- on the admin thread */

/* Returns one allocation, or NULL if the caller has no tenant. */
static struct tenant *copy_tenant(const struct scope_job *s)
{
    if (s->name.len == 0) {
        return NULL;
    }
    struct tenant *t = mem_alloc(sizeof *t + s->name.len + s->tenant.len);
    uint8_t *name = (uint8_t *)(t + 1);
    uint8_t *value = name + s->name.len;
    (void)bytes_put(name, buf_bytes(&s->name));
    (void)bytes_put(value, buf_bytes(&s->tenant));
    bool valid = tenant_decode(bytes_of(value, s->tenant.len), t);
    assert(valid);
    t->name = bytes_of(name, s->name.len);
    return t;
}

static void check_done(struct request *q, struct job *j)
{
    const struct scope_job *s = (const struct scope_job *)j;
    assert(q->scope == NULL);
    q->scope = copy_tenant(s);
    /* A tenant gets 403 where other callers get 404. */
    if ((q->scope == NULL || s->refusal != NULL) &&
        q->freshness == FRESHNESS_STALE &&
        route_scope_check(q->route) != SCOPE_CLOSED) {
        request_reply(q, 503, refusal_stale_json());
        return;
    }
    if (q->scope == NULL) {
        request_error(q, 403, "UNAUTHORIZED_TENANT",
                      "this login no longer belongs to a tenant with topics; "
                      "add it to one with `avocetctl tenants set`, or update "
                      "the login with scoped=false");
        return;
    }
    if (s->refusal != NULL) {
        request_error(q, 403, "UNAUTHORIZED_TENANT",
                      "this login is limited to tenant \"%s\": %s",
                      BYTES_TEXT(q->scope->name), s->refusal);
    } else {
        s->then(q);
    }
}

static void check_drop(struct job *j)
{
    struct scope_job *s = (struct scope_job *)j;
    buf_close(&s->name);
    buf_close(&s->tenant);
}

void scope_authorize(struct request *q, scope_fn *then)
{
    struct scope_job *s = mem_zalloc(1, sizeof *s);
    s->job.drop = check_drop;
    s->then = then;
    job_cluster(q->http, q, &s->job, check_run, check_done);
}

static bool authorize_result(struct request *q, const struct tenant *t,
                             const json_t *message)
{
    const json_t *pairs = json_object_get(
        json_object_get(message, "properties"), "user_properties");
    const struct bytes topic = json_get_bytes(pairs, JOB_RESULT_PROPERTY);
    if (topic.len == 0 || scope_has_topic(t, topic)) {
        return true;
    }
    request_error(q, 403, "UNAUTHORIZED_TENANT",
                  "job-result-topic \"%s\" is not a topic of tenant \"%s\"; "
                  "nothing was published",
                  BYTES_TEXT(topic), BYTES_TEXT(t->name));
    return false;
}

static bool authorize_message(struct request *q, const struct tenant *t,
                              const json_t *message)
{
    const struct bytes topic = json_get_bytes(message, "topic");
    struct bytes rest = topic;
    struct step step = {0};
    struct topic_publish parsed;
    if (topic_name_check(rest) == 0 &&
        step_parse_topic(&step, &rest) == STEP_OK &&
        topic_publish_parse(&parsed, rest) == 0 &&
        scope_has_topic(t, parsed.topic)) {
        return authorize_result(q, t, message);
    }
    request_error(
        q, 403, "UNAUTHORIZED_TENANT",
        "\"%s\" is not a valid topic of tenant \"%s\"; nothing was published",
        BYTES_TEXT(topic), BYTES_TEXT(t->name));
    return false;
}

bool scope_authorize_body(struct request *q)
{
    const struct tenant *t = q->scope;
    if (t == NULL || route_scope_check(q->route) != SCOPE_MESSAGES ||
        (q->route->flags & ROUTE_LARGE) == 0 || q->body == NULL) {
        return true;
    }
    for (size_t i = 0; i < json_array_size(q->body); i++) {
        if (!authorize_message(q, t, json_array_get(q->body, i))) {
            return false;
        }
    }
    return json_is_array(q->body) || authorize_message(q, t, q->body);
}
