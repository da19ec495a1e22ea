#include "admin/http/core/settings.h"

#include "admin/http/core/context.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/walk/slice.h"
#include "base/mem.h"

static void rows_drop(struct job *j)
{
    struct setting_rows *r = (struct setting_rows *)j;
    buf_close(&r->begin);
    buf_close(&r->name);
    if (r->rows.data != NULL) {
        explicit_bzero(r->rows.data, r->rows.len); /* hashes of passwords */
    }
    buf_close(&r->rows);
}

static bool is_on_page(const struct setting_rows *r)
{
    return r->page.limit == 0 || (r->matched >= r->page.skip &&
                                  r->matched < r->page.skip + r->page.limit);
}

static bool add_row(void *ctx, struct bytes setting, struct bytes value)
{
    struct setting_rows *r = ctx;
    struct bytes name =
        bytes_of(setting.p + r->begin.len, setting.len - r->begin.len);
    if (r->like.len > 0 &&
        memmem(name.p, name.len, r->like.p, r->like.len) == NULL) {
        return true;
    }
    if (r->filter != NULL && !r->filter(&r->job.request->query, value)) {
        return true;
    }
    if (is_on_page(r)) {
        buf_add_blob(&r->rows, name);
        buf_add_blob(&r->rows, value);
    }
    r->matched++;
    return true;
}

static void rows_run(void *owner, struct job *j)
{
    struct setting_rows *r = (struct setting_rows *)j;
    const struct machine *m = replica_machine(owner);
    if (r->all) {
        machine_settings_list(m, buf_bytes(&r->begin), add_row, r);
        return;
    }
    struct buf setting = {0};
    buf_add(&setting, r->begin.data, r->begin.len);
    buf_add(&setting, r->name.data, r->name.len);
    struct bytes value = machine_setting(m, buf_bytes(&setting));
    if (value.len > 0) {
        (void)add_row(r, buf_bytes(&setting), value);
    }
    buf_close(&setting);
}

static struct setting_rows *new_rows(struct bytes begin)
{
    struct setting_rows *r = mem_zalloc(1, sizeof *r);
    r->job.drop = rows_drop;
    buf_add(&r->begin, begin.p, begin.len);
    return r;
}

void settings_read(struct http *h, struct request *q, struct bytes begin,
                   struct bytes name, job_done_fn *done)
{
    struct setting_rows *r = new_rows(begin);
    buf_add(&r->name, name.p, name.len);
    job_cluster(h, q, &r->job, rows_run, done);
}

void settings_list(struct http *h, struct request *q, struct bytes begin,
                   job_done_fn *done)
{
    struct setting_rows *r = new_rows(begin);
    r->all = true;
    job_cluster(h, q, &r->job, rows_run, done);
}

/* A page is read in slices, because a search counts all its matches. */
struct page_job {
    struct setting_rows found; /* its name is where the next slice begins */
    setting_row_fn *row;
    struct time_slice slice;
    bool more;
    bool searches;
    uint64_t total; /* unless it searches */
};

static bool add_page_row(void *ctx, struct bytes setting, struct bytes value)
{
    struct page_job *p = ctx;
    if (!p->searches && !is_on_page(&p->found)) {
        return false;
    }
    p->more = time_slice_is_over(p->slice);
    if (p->more) {
        buf_clear(&p->found.name);
        buf_add(&p->found.name, setting.p, setting.len);
    }
    return !p->more && add_row(&p->found, setting, value);
}

static void page_run(void *owner, struct job *j)
{
    struct page_job *p = (struct page_job *)j;
    struct bytes begin = buf_bytes(&p->found.begin);
    struct bytes from = p->more ? buf_bytes(&p->found.name) : begin;
    if (!p->more && !p->searches) {
        p->total = machine_settings_seek(replica_machine(owner), begin,
                                         p->found.page.skip, &from);
        if (p->found.page.skip >= p->total) {
            return;
        }
        p->found.matched = p->found.page.skip;
    }
    p->slice = time_slice_begin();
    p->more = false;
    machine_settings_list_from(replica_machine(owner), begin, from,
                               add_page_row, p);
}

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct bytes name;
    struct bytes value;
    (void)setting_next(in, &name, &value);
    return ((struct page_job *)j)->row(q, name, value);
}

static void page_done(struct request *q, struct job *j)
{
    const struct page_job *p = (struct page_job *)j;
    if (!request_page_fits(q, p->found.rows.len)) {
        return;
    }
    if (p->more) {
        job_cluster_again(j);
    } else {
        const struct setting_rows *r = &p->found;
        uint64_t count = p->searches ? r->matched : p->total;
        bool more = count > r->page.skip + r->page.limit;
        list_reply(q, j, page_meta(&r->page, count, more),
                   buf_bytes(&r->rows), next_row);
    }
}

void settings_page(struct request *q, struct bytes begin, const char *like,
                   setting_filter_fn *filter, setting_row_fn *row)
{
    struct page page;
    if (request_page(q, &page)) {
        struct page_job *p = mem_zalloc(1, sizeof *p);
        struct setting_rows *r = &p->found;
        p->row = row;
        r->job.drop = rows_drop;
        buf_add(&r->begin, begin.p, begin.len);
        r->page = page;
        r->filter = filter;
        r->like = query_get(&q->query, like);
        p->searches = filter != NULL || r->like.len > 0;
        job_cluster(q->http, q, &r->job, page_run, page_done);
    }
}

bool setting_next(struct reader *r, struct bytes *name, struct bytes *value)
{
    if (reader_left(r) == 0) {
        return false;
    }
    *name = reader_blob(r);
    *value = reader_blob(r);
    return true;
}

struct bytes setting_only(const struct setting_rows *r)
{
    struct reader in = reader_of(buf_bytes(&r->rows));
    struct bytes name;
    struct bytes value = {0};
    (void)setting_next(&in, &name, &value);
    return value;
}

void setting_set(struct request *q, struct bytes name, struct bytes value,
                 job_done_fn *done)
{
    struct command c = {.type = COMMAND_SETTING,
                        .setting = {.name = name, .value = value}};
    job_submit(q, &c, 0, done);
}
