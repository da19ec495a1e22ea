/* What the tenants use, as this node sees it. A job reads it in slices of time.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_TENANTS_USAGE_H
#define ADMIN_HTTP_TENANTS_USAGE_H

#include "admin/http/core/job.h"
#include "broker/state/quota/refusals.h"

#define TENANT_USAGE_ROWS_MAX 1000U
#define TENANT_USAGE_LARGEST  3U
/* A reader that repeats waits 1 ms for so many tenants, to limit its load. */
#define TENANT_USAGE_PER_MS 20U

struct tenant_usage_row {
    struct holder_id id; /* owns its name */
    struct quota_gauge gauges[QUOTA_BOUNDS];
    uint64_t refusals;
    enum quota_bound nearest;
    double fill; /* of that bound; 1 means that it is reached */
    bool declared;
};

struct tenant_usage {
    struct job job;
    /* The caller sets these three. */
    size_t limit;      /* of the rows that are not declared tenants */
    struct bytes name; /* only tenants of this name, if `p` is not NULL */
    void *ctx;
    /* Optional, and called on the cluster thread. If `begin` returns false,
     * only declared tenants are read. `visit` replaces the result's rows. */
    bool (*begin)(struct tenant_usage *u, struct replica *r);
    void (*visit)(struct tenant_usage *u, const struct tenant_usage_row *row);

    struct tenant_usage_row **rows; /* the fullest first */
    size_t count;
    uint64_t undeclared; /* also those beyond the limit */
    struct tenant_largest {
        uint64_t use; /* 0: there is none */
        char label[QUOTA_LABEL_SIZE];
    } largest[QUOTA_BOUNDS][TENANT_USAGE_LARGEST];
    unsigned share;
    bool shared;

    const struct quotas *quotas;
    struct quota_node node;
    size_t cursor;
    bool more;
    job_done_fn *done;
};

/* `u` comes from mem_zalloc(), and `done` gets it as its job. */
void tenant_usage_read(struct http *h, struct request *q,
                       struct tenant_usage *u, job_done_fn *done);
/* "user", "api", "tenant" or "group". */
const char *tenant_usage_kind(const struct tenant_usage_row *row);

void api_tenant_usage(struct request *q);

#endif
