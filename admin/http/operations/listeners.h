/* Where this node listens, and which of its listeners accept. Those of its file
 * have the first places; behind them are those that the API added, which are
 * kept among the records (records.h) and opened again after a start. */
#ifndef ADMIN_HTTP_LISTENERS_H
#define ADMIN_HTTP_LISTENERS_H

#include "admin/http/core/job.h"
#include "admin/http/operations/listener_spec.h"
#include "broker/net/worker.h"

/* One that the API added. */
struct added {
    struct listener_spec spec; /* without a name the place is free */
    bool seen;                 /* in the records */
    bool opening;
    bool open;
    char error[256]; /* why it is not */
};

struct listeners {
    struct added v[WORKER_LISTENERS_MAX]; /* by place, behind the file's */
    bool stopped[WORKER_LISTENERS_MAX];   /* by place */
    bool refused[WORKER_LISTENERS_MAX]; /* those that listeners_refuse() stopped
                                         */
    bool looking;                       /* at the records */
};

struct listeners *listeners_create(void);
void listeners_destroy(struct listeners *all);
/* Once a second: opens and closes what the records say. */
void listeners_tick(struct http *h);

/* How many places the file's have. */
size_t listeners_of_file(const struct http *h);
/* The place of one; WORKER_LISTENERS_MAX: there is none. */
size_t listener_find(const struct http *h, struct bytes name);
json_t *listener_json(struct http *h, size_t place);
void listener_not_found(struct request *q);

/* All with a port refuse who comes, or those accept again that did before. */
void listeners_refuse(struct http *h);
void listeners_accept(struct http *h);

#endif
