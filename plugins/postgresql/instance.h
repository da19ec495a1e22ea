/* An instance of the plugin "postgresql", as the files of this folder share it.
 * Workers submit requests; the pool's dispatcher answers them. */
#ifndef PLUGINS_POSTGRESQL_INSTANCE_H
#define PLUGINS_POSTGRESQL_INSTANCE_H

#include "plugins/postgresql/pool.h"
#include "plugins/postgresql/rows.h"
#include "plugins/postgresql/rule_cache.h"

/* The values that one query may return, together. */
#define SQL_RESULT_BYTES_MAX (256u << 10)

enum sql_metric {
    SQL_METRIC_QUERIES,
    SQL_METRIC_CACHED,
    SQL_METRIC_ERRORS,
    SQL_METRIC_BUSY,
    SQL_METRIC_INVALID,
    SQL_METRIC_UNENFORCED,
    SQL_METRIC_COUNT,
};

struct sql_instance {
    const struct avocet_host *host;
    struct query auth_query, acl_query; /* `sql` is NULL if not configured */
    struct login_format format;
    /* The grant of a superuser: a digest of the connection string and of
     * auth_query. Instances of one plugin see each other's grants, but must
     * accept only those of logins that they would have checked themselves. */
    char *superuser_grant;
    bool superusers, strict_deny;
    int metrics[SQL_METRIC_COUNT];
    struct query_pool *pool;
    struct rule_cache cache;
    _Atomic uint64_t logged_ms[SQL_METRIC_COUNT];

    /* Owned by the dispatcher. */
    struct record stand_in; /* the last slow hash; hash_size is 0 without one */
    /* `superusers` is false by default, and no warning has said so yet. */
    bool warns_of_superuser;
};

/* ---- instance.c */
void sql_count(const struct sql_instance *instance, enum sql_metric metric);
/* Any thread. Counts the metric, and logs at most once a second for it. */
void sql_report(struct sql_instance *instance, enum sql_metric metric,
                const char *format, ...) __attribute__((format(printf, 3, 4)));

/* query_encode() with the client's values. */
bool sql_encode_client(const struct query *query,
                       const struct avocet_client *client, struct buf *out);
/* Returns AVOCET_LATER if the pool has accepted the request; otherwise the
 * answer, and the caller still owns the request. */
int sql_submit(const struct sql_instance *instance,
               struct query_request *request);
/* Dispatcher only. Reports a result with QUERY_BUSY or QUERY_FAILED of the
 * query in `option`, and returns its answer. */
int sql_report_failure(struct sql_instance *instance, const char *option,
                       const struct query_result *result);

static inline struct bytes sql_bytes(struct avocet_text text)
{
    return bytes_of(text.data, text.size);
}

/* ---- authenticate.c and authorize.c: the plugin's callbacks */
int sql_authenticate(void *state, const struct avocet_client *client,
                     const struct avocet_credentials *credentials,
                     uint64_t request);
int sql_authorize(void *state, const struct avocet_client *client,
                  const struct avocet_act *act, uint64_t request);
/* Any thread. Invalidates the cached rules of all instances in this process,
 * including the rules that are being loaded. */
void sql_invalidate_rules(void);

#endif
