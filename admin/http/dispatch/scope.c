#include "admin/http/dispatch/scope.h"

#include "admin/http/core/context.h"
#include "admin/http/dispatch/open_routes.h"
#include "base/mem.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/holdings.h"
#include "broker/state/model/streams.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/quota.h"
#include "plugins/kit/filter.h"

struct scope_job {
    struct job job;
    scope_fn *then;
    struct buf name, tenant; /* empty: the caller has none */
    const char *refusal;     /* NULL: permitted */
};

static bool covers(const struct tenant *t, struct bytes filter)
{
    for (size_t i = 0; i < t->topic_count && filter.len > 0; i++) {
        if (filter_covers(t->topics[i], filter)) {
            return true;
        }
    }
    return false;
}

/* ---- on the cluster thread */

const struct tenant *scope_of(const struct machine *m, bool by_key,
                              struct bytes name)
{
    struct buf login = {0};
    buf_add_str(&login, by_key ? "key:" : "user:");
    buf_add(&login, name.p, name.len);
    const struct tenant *t =
        tenant_of(m, (struct delayed_owner){true, buf_bytes(&login)});
    buf_close(&login);
    return t != NULL && t->topic_count > 0 ? t : NULL;
}

static bool owns(const struct tenant *t, const struct holder *h)
{
    return holder_belongs_to(h, (struct holder_id){HOLDER_TENANT, t->name});
}

/* NULL if the tenant has no such group. */
static const struct group *find_own_group(struct machine *m,
                                          const struct tenant *t,
                                          struct bytes subscription)
{
    struct topic_filter f;
    if (topic_filter_parse(&f, subscription) != 0 || f.group.len == 0 ||
        !covers(t, f.filter)) {
        return NULL;
    }
    const struct group *g = groups_find(machine_groups(m), f.group, f.filter);
    return g != NULL && owns(t, g->charge.holder) ? g : NULL;
}

/* A list outlives its group. One from below feature level 4 has no holder. */
static bool owns_letters(struct machine *m, const struct tenant *t,
                         const struct group *g)
{
    const struct lane *list = group_letters(machine_quotas(m)->lanes, g);
    const struct holder *h = list != NULL ? lane_first_holder(list) : NULL;
    return h == NULL || owns(t, h);
}

static bool owns_stream(const struct machine *m, const struct tenant *t,
                        struct bytes name)
{
    struct stream_info s;
    return stream_find(m, name, &s) && bytes_equal(s.record.tenant, t->name) &&
           covers(t, s.record.filter);
}

static const char *require(bool condition, const char *refusal)
{
    return condition ? NULL : refusal;
}

static const char *check_group(struct machine *m, const struct tenant *t,
                               const struct request *q)
{
    const struct group *g = find_own_group(m, t, request_parameter(q, 0));
    if (g == NULL) {
        return "the tenant has no such group within its topics";
    }
    return require(route_scope_check(q->route) != SCOPE_LETTERS ||
                       owns_letters(m, t, g),
                   "the group has dead letters from before it belonged to the "
                   "tenant; ask an operator to replay or delete them");
}

static const char *check_target(struct machine *m, const struct tenant *t,
                                const struct request *q)
{
    const struct bytes target = request_parameter(q, 0);
    switch (route_scope_check(q->route)) {
    case SCOPE_SELF:
        return NULL;
    case SCOPE_OWN_NAME:
        return require(bytes_equal(target, buf_bytes(&q->who)),
                       "it can change only its own password");
    case SCOPE_MESSAGES:
        return require(query_get(&q->query, "username").p == NULL,
                       "it cannot use ?username=");
    case SCOPE_QUERY_TOPIC:
        return require(covers(t, query_get(&q->query, "topic")),
                       "set ?topic= to a filter within the tenant's topics");
    case SCOPE_PATH_TOPIC:
        return require(covers(t, target),
                       "the topic is outside the tenant's topics");
    case SCOPE_GROUP:
    case SCOPE_LETTERS:
        return check_group(m, t, q);
    case SCOPE_STREAM:
        return require(owns_stream(m, t, target),
                       "the tenant has no such stream within its topics");
    case SCOPE_USAGE:
        return require(bytes_equal(query_get(&q->query, "name"), t->name),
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

static void check_done(struct request *q, struct job *j)
{
    const struct scope_job *s = (const struct scope_job *)j;
    struct tenant t;
    if (s->name.len == 0 || !tenant_decode(buf_bytes(&s->tenant), &t)) {
        request_error(q, 403, "UNAUTHORIZED_TENANT",
                      "this login no longer belongs to a tenant with topics; "
                      "add it to one with `avocetctl tenants set`, or update "
                      "the login with scoped=false");
        return;
    }
    t.name = buf_bytes(&s->name);
    if (s->refusal != NULL) {
        request_error(q, 403, "UNAUTHORIZED_TENANT",
                      "this login is limited to tenant \"%s\": %s",
                      BYTES_TEXT(t.name), s->refusal);
    } else {
        s->then(q, &t);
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

static bool authorize_message(struct request *q, const struct tenant *t,
                              const json_t *message)
{
    const struct bytes topic = json_get_bytes(message, "topic");
    struct bytes rest = topic;
    struct step step = {0};
    struct topic_publish parsed;
    if (topic_name_check(rest) == 0 &&
        step_parse_topic(&step, &rest) == STEP_OK &&
        topic_publish_parse(&parsed, rest) == 0 && covers(t, parsed.topic)) {
        return true;
    }
    request_error(
        q, 403, "UNAUTHORIZED_TENANT",
        "\"%s\" is not a valid topic of tenant \"%s\"; nothing was published",
        BYTES_TEXT(topic), BYTES_TEXT(t->name));
    return false;
}

bool scope_authorize_body(struct request *q, const struct tenant *t)
{
    if (route_scope_check(q->route) != SCOPE_MESSAGES || q->body == NULL) {
        return true;
    }
    for (size_t i = 0; i < json_array_size(q->body); i++) {
        if (!authorize_message(q, t, json_array_get(q->body, i))) {
            return false;
        }
    }
    return json_is_array(q->body) || authorize_message(q, t, q->body);
}
