#include "admin/http/tenants/usage.h"

#include "admin/http/core/context.h"
#include "admin/http/walk/slice.h"
#include "base/mem.h"
#include "broker/replica/tenants.h"
#include "broker/state/model/settings.h"
#include "broker/state/model/tenants.h"

#define ROWS_DEFAULT 100U

/* ---- on the cluster thread */

static void rank_use(struct tenant_largest *largest, struct holder_id id,
                     uint64_t use)
{
    size_t at = TENANT_USAGE_LARGEST - 1;
    if (use <= largest[at].use) {
        return;
    }
    for (; at > 0 && use > largest[at - 1].use; at--) {
        largest[at] = largest[at - 1];
    }
    largest[at].use = use;
    (void)quota_label(id, largest[at].label);
}

static struct tenant_usage_row measure(struct tenant_usage *u,
                                       struct holder_id id)
{
    struct tenant_usage_row row = {.id = id};
    for (enum quota_bound b = QUOTA_SESSIONS; b < QUOTA_BOUNDS; b++) {
        const struct quota_gauge g = quota_measure(u->quotas, id, b, &u->node);
        /* Any use fills a bound of 0. */
        double fill = g.bound > 0 ? (double)g.use / (double)g.bound : g.use > 0;
        row.gauges[b] = g;
        if (fill > row.fill) {
            row.fill = fill;
            row.nearest = b;
        }
        rank_use(u->largest[b], id, g.use);
    }
    return row;
}

/* Keeps the `max` fullest rows. A walk can meet a holder twice. */
static void insert(struct tenant_usage *u, const struct tenant_usage_row *row,
                   size_t max)
{
    if (u->visit != NULL) {
        u->visit(u, row);
        return;
    }
    if (u->count == max && (max == 0 || row->fill <= u->rows[max - 1]->fill)) {
        return;
    }
    for (size_t i = 0; i < u->count; i++) {
        if (holder_id_equal(u->rows[i]->id, row->id)) {
            return;
        }
    }
    if (u->count == max) {
        mem_free(u->rows[--u->count]);
    }
    struct tenant_usage_row *copy = mem_alloc(sizeof *copy + row->id.name.len);
    *copy = *row;
    (void)bytes_put((uint8_t *)(copy + 1), row->id.name);
    copy->id.name.p = (const uint8_t *)(copy + 1);
    copy->refusals = quota_refusals_of(u->quotas->refusals, row->id);
    size_t at = u->count++;
    for (; at > 0 && u->rows[at - 1]->fill < row->fill; at--) {
        u->rows[at] = u->rows[at - 1];
    }
    u->rows[at] = copy;
}

static bool is_wanted(const struct tenant_usage *u, struct holder_id id)
{
    const struct request *q = u->job.request;
    if (q != NULL && q->scope != NULL) {
        return holder_id_equal(
            id, (struct holder_id){HOLDER_TENANT, q->scope->name});
    }
    return u->name.p == NULL || bytes_equal(u->name, id.name);
}

static bool visit_declared(void *ctx, struct bytes setting, struct bytes value)
{
    struct tenant_usage *u = ctx;
    const size_t prefix = strlen(TENANT_SETTING);
    const struct holder_id id = {
        HOLDER_TENANT, bytes_of(setting.p + prefix, setting.len - prefix)};
    if (is_wanted(u, id)) {
        struct tenant_usage_row row = measure(u, id);
        row.declared = true;
        insert(u, &row, u->limit + TENANTS_MAX);
    }
    return true;
}

static void visit_holder(struct tenant_usage *u, const struct holder *h)
{
    const struct holder_id id = holder_id_of(h);
    bool declared = id.kind == HOLDER_TENANT &&
                    tenant_named(u->quotas->machine, id.name) != NULL;
    if (holder_tenant(h) == h && !declared && is_wanted(u, id)) {
        const struct tenant_usage_row row = measure(u, id);
        insert(u, &row, u->limit);
        u->undeclared++;
    }
}

static void slice_run(void *owner, struct job *j)
{
    struct tenant_usage *u = (struct tenant_usage *)j;
    const struct time_slice slice = time_slice_begin();
    const struct holder *h = NULL;
    u->quotas = machine_quotas(replica_machine(owner));
    u->node = replica_quota_node(owner);
    bool walks = u->more || u->begin == NULL || u->begin(u, owner);
    u->more = false;
    while (walks && !u->more &&
           (h = holdings_next(u->quotas->holdings, &u->cursor)) != NULL) {
        visit_holder(u, h);
        u->more = time_slice_is_over(slice);
    }
    if (!u->more) {
        machine_settings_list(replica_machine(owner), bytes_str(TENANT_SETTING),
                              visit_declared, u);
        u->share = u->quotas->share;
        u->shared = quota_is_divided(u->quotas);
    }
    u->quotas = NULL;
}

/* ---- on the admin thread */

static void slice_done(struct request *q, struct job *j)
{
    const struct tenant_usage *u = (const struct tenant_usage *)j;
    if (u->more) {
        job_cluster_again(j);
    } else {
        u->done(q, j);
    }
}

static void drop(struct job *j)
{
    struct tenant_usage *u = (struct tenant_usage *)j;
    for (size_t i = 0; i < u->count; i++) {
        mem_free(u->rows[i]);
    }
    mem_free(u->rows);
}

void tenant_usage_read(struct http *h, struct request *q,
                       struct tenant_usage *u, job_done_fn *done)
{
    u->rows =
        mem_zalloc(u->limit + TENANTS_MAX, sizeof(struct tenant_usage_row *));
    u->done = done;
    u->job.drop = drop;
    job_cluster(h, q, &u->job, slice_run, slice_done);
}

const char *tenant_usage_kind(const struct tenant_usage_row *row)
{
    static const char *const kinds[HOLDER_KINDS] = {[HOLDER_USER] = "user",
                                                    [HOLDER_API] = "api",
                                                    [HOLDER_TENANT] = "tenant",
                                                    [HOLDER_GROUP] = "group"};
    return kinds[row->id.kind];
}

static json_t *row_json(const struct tenant_usage_row *row)
{
    json_t *use = json_object();
    json_t *bound = json_object();
    for (size_t b = 0; b < QUOTA_BOUNDS; b++) {
        const struct quota_gauge *g = &row->gauges[b];
        json_object_set_new(use, quota_bounds[b].field, json_uint(g->use));
        json_object_set_new(bound, quota_bounds[b].field,
                            g->bound > INT64_MAX ? json_null()
                                                 : json_uint(g->bound));
    }
    return json_pack(
        "{s:o,s:s,s:b,s:o,s:o,s:s,s:o,s:o}", "name", json_bytes(row->id.name),
        "kind", tenant_usage_kind(row), "declared", row->declared, "use", use,
        "bound", bound, "nearest_bound", quota_bounds[row->nearest].field,
        "percent", json_uint(((uint64_t)(row->fill * 200) + 1) / 2), "refusals",
        json_uint(row->refusals));
}

static void reply(struct request *q, struct job *j)
{
    const struct tenant_usage *u = (const struct tenant_usage *)j;
    json_t *rows = json_array();
    for (size_t i = 0; i < u->count; i++) {
        json_array_append_new(rows, row_json(u->rows[i]));
    }
    request_reply(q, 200,
                  json_pack("{s:o,s:i,s:b,s:o}", "data", rows, "tenant_share",
                            (int)u->share, "shared", u->shared, "omitted",
                            json_uint(quota_left(u->undeclared, u->limit))));
}

void api_tenant_usage(struct request *q)
{
    struct tenant_usage *u = mem_zalloc(1, sizeof *u);
    uint64_t limit = 0;
    bool has_limit = text_number(query_get(&q->query, "limit"), &limit) &&
                     limit <= TENANT_USAGE_ROWS_MAX;
    u->limit = has_limit ? limit : ROWS_DEFAULT;
    u->name = query_get(&q->query, "name");
    tenant_usage_read(q->http, q, u, reply);
}
