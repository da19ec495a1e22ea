/* Settings that all nodes agree on: one, or those whose names begin alike. What
 * they mean is told by records.h, database.h and others. */
#ifndef ADMIN_HTTP_SETTINGS_H
#define ADMIN_HTTP_SETTINGS_H

#include "admin/http/core/job.h"

/* Runs on the cluster thread; true if a value matches the query. */
typedef bool setting_filter_fn(const struct query *query, struct bytes value);

struct setting_rows {
    struct job job;
    struct buf begin; /* of the names; rows have what comes behind it */
    struct buf name;  /* behind it, of the one that is wanted */
    bool all;
    struct page page;  /* limit 0: there are no pages */
    struct bytes like; /* a part of the names that are wanted; the request's */
    setting_filter_fn *filter; /* NULL: all values match */
    uint64_t matched;
    struct buf rows; /* setting_next() */
};

/* Each `done` gets a struct setting_rows. `q` may be NULL. */
void settings_read(struct http *h, struct request *q, struct bytes begin,
                   struct bytes name, job_done_fn *done);
void settings_list(struct http *h, struct request *q, struct bytes begin,
                   job_done_fn *done);
/* Answers with the query's page of them; its parameter `like` has a part of the
 * name. `row` returns a new reference. */
typedef json_t *setting_row_fn(struct request *q, struct bytes name,
                               struct bytes value);
void settings_page(struct request *q, struct bytes begin, const char *like,
                   setting_filter_fn *filter, setting_row_fn *row);
/* False at the end. */
bool setting_next(struct reader *r, struct bytes *name, struct bytes *value);
/* The value of the one that was wanted; empty when there is none. */
struct bytes setting_only(const struct setting_rows *r);

/* Proposes it; `value` empty: it is removed. `done` gets a struct submit. */
void setting_set(struct request *q, struct bytes name, struct bytes value,
                 job_done_fn *done);

#endif
