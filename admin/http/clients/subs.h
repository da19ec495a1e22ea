/* Subscriptions of all clients, in slices: those in the machine (durable
 * sessions, members of groups), and the plain ones of transient clients, which
 * only their workers know.
 * Owner: the admin thread, except for what scans run elsewhere. */
#ifndef ADMIN_HTTP_SUBS_H
#define ADMIN_HTTP_SUBS_H

#include "admin/http/core/job.h"
#include "admin/json/reply.h"
#include "broker/route/exchange.h"
#include "broker/state/machine/machine.h"

struct sub {
    struct bytes client_id;
    struct bytes topic; /* the full filter, $share/… included */
    uint64_t node;      /* 0: its client is offline */
    uint8_t qos, retain_handling;
    bool no_local, retain_as_published, durable;
};

void sub_put(struct buf *out, const struct sub *s);
/* False at the end; texts point into the reader's input. */
bool sub_next(struct reader *r, struct sub *out);
json_t *sub_json(struct http *h, const struct sub *s);
/* What sub_json() made, here or on another node; texts point into it. */
void sub_of_json(struct http *h, const json_t *o, struct sub *out);

/* Which ones a query asks for. Zeroed: all. */
struct sub_filter {
    bool by_qos, by_durable, by_node;
    uint8_t qos;
    bool durable;
    uint64_t nodes; /* a bit for each id */
    struct bytes topic;       /* equal */
    struct bytes match_topic; /* it matches this, or this matches it */
    struct bytes share_group;
};
/* NULL, or what is wrong. The texts point into the query. */
const char *sub_filter_parse(struct sub_filter *out, struct http *h,
                             const struct query *q);
bool sub_filter_any(const struct sub_filter *f);
bool sub_filter_fits(const struct sub_filter *f, const struct sub *s);

/* The part of a list that is wanted. */
struct sub_window {
    uint64_t skip, limit;
    uint64_t matched;          /* offered so far */
    bool count_all;            /* goes on behind the window, to count */
    bool hasnext;              /* more than skip + limit matched */
    uint64_t bytes, bytes_max; /* of texts; 0: no limit, else it ends there */
    bool topics_only; /* rows of online clients need no client id */
};
/* Counts one; true when it lies within. */
bool sub_window_offer(struct sub_window *w);
static inline bool sub_window_over(const struct sub_window *w)
{
    return w->hasnext && !w->count_all;
}

/* ---- a scan: one slice per turn of the thread that it runs on */
struct sub_scan {
    struct job job;
    struct sub_filter filter;
    struct sub_window window;
    struct buf rows; /* sub_put(); of this slice */
    bool end;
    bool has_begun;
    bool is_counted;  /* an index has the number of its matches */
    uint64_t earlier; /* window.matched when it began */
    uint64_t self; /* node */
    /* in the machine */
    uint64_t after;  /* id of the last session that is finished */
    uint64_t inside; /* subscriptions of the next one that were seen: */
    uint64_t inside_of;
    /* in workers */
    unsigned worker;
    size_t cursor;
};
/* Begins; `done` gets the scan as its job after each slice. */
void sub_scan_machine(struct request *q, const struct sub_filter *f,
                      const struct sub_window *w, job_done_fn *done);
void sub_scan_worker(struct request *q, unsigned worker,
                     const struct sub_filter *f, const struct sub_window *w,
                     job_done_fn *done);
/* The next slice. */
void sub_scan_again(struct sub_scan *s);

/* These offer one session's matching subscriptions to a window that counts all,
 * and add those within it to `rows`. They stop once the rows exceed
 * REQUEST_PAGE_BYTES_MAX. First come those in the machine. */
void sub_collect(struct sub_scan *scan, struct machine *m,
                 const struct machine_session *s);
/* Then the plain ones of a session on this worker. `row` is the machine's. */
struct session;
void sub_collect_plain(struct sub_scan *scan, const struct session *s,
                       const struct machine_session *row);

#endif
