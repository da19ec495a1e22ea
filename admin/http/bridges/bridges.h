/* The routes under /bridges. They need the leader. Owner: the admin thread. */
#ifndef ADMIN_HTTP_BRIDGES_BRIDGES_H
#define ADMIN_HTTP_BRIDGES_BRIDGES_H

#include "admin/http/core/context.h"

struct bridge_rows {
    struct job job;
    json_t *rows; /* as in GET /bridges, without `node`; empty on a follower */
};
/* `done` gets a struct bridge_rows. */
void bridge_rows_read(struct request *q, job_done_fn *done);

void api_bridges_list(struct request *q);
void api_bridges_delete(struct request *q);
/* Ends the pause of a restore. */
void api_bridges_resume(struct request *q);

#endif
