#include "admin/http/access/db_batch.h"

#include "admin/http/core/context.h"
#include "admin/http/core/routes_barrier.h"
#include "admin/http/core/settings.h"
#include "admin/http/core/wipe.h"
#include "base/mem.h"
#include "plugins/kit/rights.h"

#include <assert.h>

#define ROUND_ENTRIES 1000u
#define ROUND_BYTES   (4u << 20)

void db_batch_close(struct db_batch *b)
{
    buf_wipe(&b->entries);
    for (size_t kind = 0; kind < DATABASE_KINDS; kind++) {
        json_decref(b->names[kind]);
    }
}

const char *db_batch_claim(struct db_batch *b, enum database_kind kind,
                           struct bytes name)
{
    const char *key = name.len == 0 ? "" : (const char *)name.p;
    if (b->names[kind] == NULL) {
        b->names[kind] = json_object();
    }
    if (json_object_getn(b->names[kind], key, name.len) != NULL) {
        return "the name appears more than once";
    }
    if (json_object_size(b->names[kind]) == DATABASE_MAX) {
        return "the database holds at most 100000 entries of each kind";
    }
    if (json_object_setn_new(b->names[kind], key, name.len, json_null()) != 0) {
        return "the name is not valid UTF-8; save the file as UTF-8";
    }
    return NULL;
}

void db_batch_add(struct db_batch *b, enum database_kind kind,
                  struct bytes name, struct bytes value)
{
    struct buf setting = {0};
    assert(value.len > 0);
    database_setting(&setting, kind, name);
    buf_add_blob(&b->entries, buf_bytes(&setting));
    buf_add_blob(&b->entries, value);
    buf_close(&setting);
    b->count++;
}

bool db_batch_is_dry_run(const struct request *q)
{
    return bytes_equal_str(query_get(&q->query, "dry_run"), "true");
}

static bool next_entry(struct db_batch *b, struct bytes *name,
                       struct bytes *value)
{
    if (b->offset == b->entries.len) {
        return false;
    }
    struct reader in = reader_of(
        bytes_of(b->entries.data + b->offset, b->entries.len - b->offset));
    *name = reader_blob(&in);
    *value = reader_blob(&in);
    b->offset = b->entries.len - reader_left(&in);
    return true;
}

/* ---- writing */

/* The fields up to `failed` are those of EMQX's import_users. */
static void reply(struct request *q)
{
    const struct db_batch *b = q->state;
    request_reply(q, 200,
                  json_pack("{s:I,s:I,s:I,s:i,s:i,s:b,s:I}", "total",
                            (json_int_t)b->count, "success",
                            (json_int_t)b->count, "override",
                            (json_int_t)b->replaced, "skipped", 0, "failed", 0,
                            "dry_run", db_batch_is_dry_run(q), "hashes",
                            (json_int_t)b->hashes));
}

static void interrupted(struct request *q, const struct db_batch *b)
{
    request_error(q, 503, "SERVICE_UNAVAILABLE",
                  "import interrupted after %zu of %zu entries: the cluster is "
                  "overloaded or has no quorum; repeat the request to finish",
                  b->written, b->count);
}

static void write_round(struct request *q);

static void written(struct request *q, struct job *j)
{
    struct db_batch *b = q->state;
    if (((const struct submit *)j)->status != 0) {
        interrupted(q, b);
        return;
    }
    b->written++;
    if (q->jobs == 0) {
        write_round(q);
    }
}

static void write_round(struct request *q)
{
    struct db_batch *b = q->state;
    struct bytes name;
    struct bytes value;
    size_t start = b->offset;
    if (b->written == b->count) {
        routes_barrier_wait_briefly(q, reply);
        return;
    }
    if (!job_may_submit(q->http, ROUND_ENTRIES, ROUND_BYTES)) {
        interrupted(q, b);
        return;
    }
    request_hurry(q, REQUEST_TIMEOUT_MS);
    while (q->jobs < ROUND_ENTRIES && b->offset - start < ROUND_BYTES &&
           next_entry(b, &name, &value)) {
        setting_set(q, name, value, written);
    }
}

/* ---- looking up what exists */

/* Has exclusive use of the batch while it is on the cluster thread. */
struct lookup {
    struct job job;
    struct db_batch *batch;
    bool refuse_changes;
    struct bytes conflict; /* the name, if p is not NULL */
};

/* Rules that were saved with inactive deny rules are still the same rules. */
static bool is_same_entry(enum database_kind kind, struct bytes stored,
                          struct bytes value)
{
    if (kind == DATABASE_USERS || !rights_has_inactive_deny(stored)) {
        return bytes_equal(stored, value);
    }
    struct buf older = {0};
    buf_add(&older, value.p, value.len);
    rights_deactivate_group_denies(&older);
    bool same = bytes_equal(stored, buf_bytes(&older));
    buf_close(&older);
    return same;
}

static void lookup_run(void *owner, struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    struct db_batch *b = l->batch;
    struct bytes setting;
    struct bytes value;
    for (unsigned i = 0; i < HTTP_SLICE && next_entry(b, &setting, &value);
         i++) {
        struct bytes name = {0};
        enum database_kind kind = database_kind_of(setting, &name);
        struct bytes stored = machine_setting(replica_machine(owner), setting);
        assert(kind < DATABASE_KINDS);
        if (stored.len == 0) {
            b->added[kind]++;
        } else if (l->refuse_changes && !is_same_entry(kind, stored, value)) {
            l->conflict = name.len > 0 ? name : bytes_str("all");
            return;
        } else {
            b->replaced++;
        }
    }
}

static bool check_capacity(struct request *q, const struct db_batch *b)
{
    for (size_t kind = 0; kind < DATABASE_KINDS; kind++) {
        size_t total =
            database_count((enum database_kind)kind) + b->added[kind];
        if (total > DATABASE_MAX) {
            request_error(q, 400, "EXCEED_LIMIT",
                          "the import would result in %zu entries of one kind; "
                          "the limit is %u",
                          total, DATABASE_MAX);
            return false;
        }
    }
    return true;
}

static void looked_up(struct request *q, struct job *j)
{
    const struct lookup *l = (const struct lookup *)j;
    struct db_batch *b = l->batch;
    if (l->conflict.p != NULL) {
        request_error(q, 409, "ALREADY_EXISTS",
                      "a different entry for \"%s\" already exists; nothing "
                      "was imported; use existing=replace to overwrite it and "
                      "every other entry that the import names",
                      BYTES_TEXT(l->conflict));
    } else if (b->offset < b->entries.len) {
        job_cluster_again(j);
    } else if (!check_capacity(q, b)) {
        return;
    } else if (db_batch_is_dry_run(q)) {
        reply(q);
    } else {
        b->offset = 0;
        write_round(q);
    }
}

void db_batch_commit(struct request *q)
{
    struct db_batch *b = q->state;
    struct lookup *l = mem_zalloc(1, sizeof *l);
    l->batch = b;
    l->refuse_changes =
        bytes_equal_str(query_get(&q->query, "existing"), "refuse");
    request_hurry(q, REQUEST_TIMEOUT_MS);
    job_cluster(q->http, q, &l->job, lookup_run, looked_up);
}
