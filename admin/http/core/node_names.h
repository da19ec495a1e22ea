/* The cached cluster status and the names of the nodes.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_NODE_NAMES_H
#define ADMIN_HTTP_CORE_NODE_NAMES_H

#include "admin/http/core/context.h"
#include "broker/state/model/clock.h"

/* "node<ID>" while the name is not known. */
const char *node_configured_name(struct http *h, uint64_t node, char *scratch);
/* The name for users: "<NAME>~<ID>" if another member has the same configured
 * name, as on cloned hosts. */
const char *node_name(struct http *h, uint64_t node, char *scratch);
/* A bit for each node with this name, in either form, or with this id. */
uint64_t nodes_by_name(struct http *h, struct bytes name);
/* The first of those. 0 when there is no such node. */
uint64_t node_by_name(struct http *h, struct bytes name);
/* Answers 400 and returns false if several members have this name. */
bool node_check_unambiguous(struct request *q, struct bytes name);
json_t *node_name_json(struct http *h, uint64_t node);
const struct cluster_member *node_member(const struct http *h, uint64_t node);
/* Learns members and their names, then calls `then`. */
void nodes_refresh(struct request *q, void (*then)(struct request *q));
/* Has this node a quorum, and all that was committed before it started? */
bool node_is_current(const struct http *h);
/* Has this node just started, and not caught up yet? If it finds no quorum,
 * this ends after NODE_STARTING_MS, and the node answers from what it has. */
#define NODE_STARTING_MS   15000U
#define NODE_STARTING_TEXT "this node is starting; retry, or use another node"
bool node_is_starting(const struct http *h);
/* Once a second. Calls `on_refusal` if the cluster has begun to refuse messages
 * since the last call. */
void nodes_sample(struct http *h, void (*on_refusal)(struct http *h));
/* Stores the name in `info`, the node's answer to /internal/info. NULL counts
 * as a failed attempt. */
void node_learn(struct http *h, uint64_t node, const json_t *info);
/* Resolves path parameter 0 to a member. Answers 404 and returns 0 if there is
 * no such member, or 400 if there are several. */
uint64_t node_of_request(struct request *q);
/* The same for any name or id. */
uint64_t node_resolve(struct request *q, struct bytes name);
const char *cluster_role_name(enum cluster_role role);

/* Reads the cluster status: pass status_run() to job_cluster(). */
struct status_job {
    struct job job;
    struct cluster_status status;
    struct machine_clock clock;
    bool starting;  /* bridges have not subscribed yet; logins are delayed */
    bool connected; /* see cluster_is_connected() */
};
void status_run(void *owner, struct job *j);

#endif
