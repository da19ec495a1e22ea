/* Sessions of the machine on their way from the cluster thread: copied there
 * into a buffer, shown as JSON here. */
#ifndef ADMIN_HTTP_SESSIONS_H
#define ADMIN_HTTP_SESSIONS_H

#include "admin/http/core/job.h"
#include "admin/json/reply.h"
#include "broker/session/session.h"
#include "broker/state/machine/machine.h"

void client_put(struct buf *out, const struct machine_session *s);
/* False at the end; texts point into the reader's input. */
bool client_next(struct reader *r, struct machine_session *out);

/* Which clients a query asks for. Zeroed: all. */
struct client_filter {
    const struct query *query; /* with by_name: has username or clientid */
    bool by_node, by_state, by_version, by_clean, by_name;
    uint64_t nodes; /* a bit for each id */
    enum { CLIENT_CONNECTED, CLIENT_DISCONNECTED, CLIENT_IDLE } state;
    uint64_t version;
    bool clean;
    struct bytes username; /* empty unless the query has exactly one */
    struct bytes like_client_id, like_username, address;
    uint64_t connected_from_ms, connected_to_ms; /* 0: no limit */
    uint64_t created_from_ms, created_to_ms;
};
/* Reads the validated query of a request. The strings point into it. */
void client_filter_parse(struct client_filter *out, const struct request *r);
bool client_filter_any(const struct client_filter *f);
/* Does it select all the clients of `username`, and no others? */
bool client_filter_is_user(const struct client_filter *f);
bool client_filter_fits(const struct client_filter *f,
                        const struct machine_session *s);

/* The client's object. `live` may be NULL: what its worker knows. */
json_t *client_json(struct http *h, const struct machine_session *s,
                    const struct session_info *live);

/* ---- finding one (clients.c) */
struct client_job {
    struct job job;
    struct buf client_id;
    bool found;
    struct buf row;
};
/* Looks up parameter 0 of the path; `done` gets a struct client_job. */
void client_find(struct request *q, job_done_fn *done);
/* False when there is no such client. */
bool client_row(const struct client_job *c, struct machine_session *out);
void client_not_found(struct request *q);
/* Has it a worker of this node? One that was connected before the node started
 * is still said to be here until the cluster has seen to that. */
bool client_is_here(const struct http *h, const struct machine_session *s);

#endif
