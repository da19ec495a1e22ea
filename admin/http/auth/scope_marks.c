#include "admin/http/auth/scope_marks.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/dispatch/scope.h"
#include "base/mem.h"

#define KEY_PREFIX  "api_key/"
#define USER_PREFIX "user/"

struct search {
    struct job job;
    job_done_fn *done;
    const struct machine *machine;
    bool in_keys;
    struct buf file_keys; /* their names */
    struct buf rows;      /* the setting and the record of each limited login */
};

/* ---- on the cluster thread */

static bool visit_login(void *ctx, struct bytes setting, struct bytes record)
{
    struct search *s = ctx;
    size_t skip = strlen(s->in_keys ? KEY_PREFIX : USER_PREFIX);
    const struct bytes name = bytes_of(setting.p + skip, setting.len - skip);
    if ((s->in_keys || !bytes_equal_str(name, ACCOUNT_ADMIN)) &&
        scope_of(s->machine, s->in_keys, name) != NULL) {
        buf_add_blob(&s->rows, setting);
        buf_add_blob(&s->rows, record);
    }
    return true;
}

static void visit_file_key(struct search *s, struct bytes name)
{
    struct buf setting = {0};
    record_setting(&setting, SCOPE_FILE_KEY_KIND, name);
    if (scope_of(s->machine, true, name) != NULL &&
        machine_setting(s->machine, buf_bytes(&setting)).len == 0) {
        buf_add_blob(&s->rows, buf_bytes(&setting));
        buf_add_blob(&s->rows, bytes_str("{}"));
    }
    buf_close(&setting);
}

static void search_run(void *owner, struct job *j)
{
    struct search *s = (struct search *)j;
    s->machine = replica_machine(owner);
    machine_settings_list(s->machine, bytes_str(USER_PREFIX), visit_login, s);
    s->in_keys = true;
    machine_settings_list(s->machine, bytes_str(KEY_PREFIX), visit_login, s);
    struct reader names = reader_of(buf_bytes(&s->file_keys));
    while (reader_left(&names) > 0) {
        visit_file_key(s, reader_blob(&names));
    }
}

/* ---- on the admin thread */

/* Returns NULL if the record has its mark. The caller frees the text. */
static char *with_mark(struct bytes text)
{
    json_t *record = json_loadb((const char *)text.p, text.len, 0, NULL);
    char *marked = NULL;
    if (record != NULL && !json_is_true(json_object_get(record, SCOPE_FIELD))) {
        (void)json_object_set_new(record, SCOPE_FIELD, json_true());
        marked = json_dumps(record, JSON_COMPACT);
    }
    json_decref(record);
    return marked;
}

static void search_done(struct request *q, struct job *j)
{
    const struct search *s = (const struct search *)j;
    struct reader rows = reader_of(buf_bytes(&s->rows));
    bool proposed = false;
    while (reader_left(&rows) > 0) {
        const struct bytes setting = reader_blob(&rows);
        char *marked = with_mark(reader_blob(&rows));
        if (marked != NULL) {
            setting_set(q, setting, bytes_str(marked), s->done);
            proposed = true;
        }
        mem_free(marked);
    }
    if (!proposed) {
        s->done(q, NULL);
    }
}

static void search_drop(struct job *j)
{
    struct search *s = (struct search *)j;
    buf_close(&s->file_keys);
    buf_close(&s->rows);
}

void scope_marks_store(struct request *q, job_done_fn *done)
{
    struct search *s = mem_zalloc(1, sizeof *s);
    s->job.drop = search_drop;
    s->done = done;
    const char *name = NULL;
    json_t *key = NULL;
    json_object_foreach(q->http->file_keys, name, key)
    {
        buf_add_blob(&s->file_keys, bytes_str(name));
    }
    job_cluster(q->http, q, &s->job, search_run, search_done);
}

void scope_marks_lift(json_t *record, const json_t *body)
{
    if (json_is_false(json_object_get(body, SCOPE_FIELD))) {
        (void)json_object_del(record, SCOPE_FIELD);
    }
}
