#include "admin/http/core/node_names.h"

#include "admin/http/core/peers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/auth/access.h"
#include "broker/session/system.h"
#include "cluster/connected.h"

#include <assert.h>
#include <stdio.h>

#define NAME_TIMEOUT_MS   500u
#define NAME_FRESH_MS     30000u /* asked again after */
#define NAME_RETRY_MS     2000u  /* … when it did not answer */
#define NAME_FAILURES_MAX 5u     /* no request waits for it any more */

/* ---- names */

const char *node_configured_name(struct http *h, uint64_t node, char *scratch)
{
    if (node == http_self(h)) {
        return broker_config(h->broker)->node_name;
    }
    if (node <= CLUSTER_NODES_MAX && h->nodes[node].name[0] != '\0') {
        return h->nodes[node].name;
    }
    (void)snprintf(scratch, 32, "node%llu", (unsigned long long)node);
    return scratch;
}

static const char *unique_name(struct http *h, uint64_t node, const char *name)
{
    char text[sizeof h->nodes[node].unique];
    (void)snprintf(text, sizeof text, "%.*s~%u", (int)HTTP_NODE_NAME_SIZE - 1,
                   name, (unsigned)(uint8_t)node);
    return memcpy(h->nodes[node].unique, text, sizeof text);
}

static uint64_t members_named(struct http *h, struct bytes name)
{
    char scratch[32];
    uint64_t nodes = 0;
    for (size_t i = 0; i < h->status.member_count; i++) {
        uint64_t id = h->status.members[i].id;
        assert(id <= CLUSTER_NODES_MAX);
        if (bytes_equal_str(name, node_configured_name(h, id, scratch))) {
            nodes |= CLUSTER_NODE_BIT(id);
        }
    }
    return nodes;
}

const char *node_name(struct http *h, uint64_t node, char *scratch)
{
    const char *name = node_configured_name(h, node, scratch);
    bool shared =
        node <= CLUSTER_NODES_MAX &&
        (members_named(h, bytes_str(name)) & ~CLUSTER_NODE_BIT(node)) != 0;
    return shared ? unique_name(h, node, name) : name;
}

json_t *node_name_json(struct http *h, uint64_t node)
{
    char scratch[32];
    return json_bytes(bytes_str(node_name(h, node, scratch)));
}

uint64_t nodes_by_name(struct http *h, struct bytes name)
{
    uint64_t members = members_named(h, name);
    if (members != 0) {
        return members;
    }
    char scratch[32];
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const char *configured = node_configured_name(h, id, scratch);
        /* The node that forwards a request may know of a twin before this one.
         */
        if (bytes_equal_str(name, configured) ||
            bytes_equal_str(name, unique_name(h, id, configured))) {
            return CLUSTER_NODE_BIT(id);
        }
    }
    uint64_t id = 0;
    bool exists = text_number(name, &id) &&
                  (id == http_self(h) || node_member(h, id) != NULL);
    return exists ? CLUSTER_NODE_BIT(id) : 0;
}

uint64_t node_by_name(struct http *h, struct bytes name)
{
    uint64_t nodes = nodes_by_name(h, name);
    return nodes != 0 ? (uint64_t)__builtin_ctzll(nodes) : 0;
}

bool node_check_unambiguous(struct request *q, struct bytes name)
{
    int count = __builtin_popcountll(members_named(q->http, name));
    if (count > 1) {
        request_error(
            q, 400, "BAD_REQUEST",
            "%d nodes are named \"%s\"; use the id that 'avocetctl cluster "
            "status' shows, and give each node its own node_name",
            count, BYTES_TEXT(name));
    }
    return count <= 1;
}

const struct cluster_member *node_member(const struct http *h, uint64_t node)
{
    for (size_t i = 0; i < h->status.member_count; i++) {
        if (h->status.members[i].id == node) {
            return &h->status.members[i];
        }
    }
    return NULL;
}

void node_learn(struct http *h, uint64_t node, const json_t *info)
{
    struct node_known *known = &h->nodes[node];
    struct bytes name = json_get_bytes(info, "node");
    if (name.len == 0 || name.len >= sizeof known->name) {
        known->failures++;
        return;
    }
    memcpy(known->name, name.p, name.len);
    known->name[name.len] = '\0';
    known->failures = 0;
    system_set_peer_name(node, known->name);
}

static void name_told(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    node_learn(j->http, a->node, a->ok && a->status == 200 ? a->body : NULL);
    if (q != NULL && q->jobs == 0) {
        q->next(q);
    }
}

static void ask_name(struct http *h, struct request *q, uint64_t node)
{
    struct ask_what what = {.node = node,
                            .method = HTTP_GET,
                            .path = bytes_str("/internal/info"),
                            .timeout_ms = NAME_TIMEOUT_MS};
    h->nodes[node].asked_ms = clock_boot_ms();
    job_ask(h, q, &what, name_told);
}

/* ---- members */
void status_run(void *owner, struct job *j)
{
    struct status_job *job = (struct status_job *)j;
    const struct access *access = replica_access(owner);
    replica_status(owner, &job->status);
    job->clock = *machine_clock(replica_machine(owner));
    job->starting = access != NULL && access_holds_logins(access);
    job->connected = cluster_is_connected(replica_cluster(owner), &job->status);
}

static void refreshed(struct request *q, struct job *j)
{
    struct http *h = q->http;
    h->status = ((struct status_job *)j)->status;
    h->clock = ((struct status_job *)j)->clock;
    uint64_t peers = peers_live(h);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct node_known *known = &h->nodes[id];
        if ((peers & CLUSTER_NODE_BIT(id)) != 0 && known->name[0] == '\0' &&
            known->failures < NAME_FAILURES_MAX) {
            ask_name(h, q, id);
        }
    }
    if (q->jobs == 0) {
        q->next(q);
    }
}

void nodes_refresh(struct request *q, void (*then)(struct request *q))
{
    struct status_job *j = mem_zalloc(1, sizeof *j);
    q->next = then;
    job_cluster(q->http, q, &j->job, status_run, refreshed);
}

struct sample {
    struct status_job read;
    void (*on_refusal)(struct http *h);
};

static void sampled(struct request *q, struct job *j)
{
    struct http *h = j->http;
    uint64_t now = clock_boot_ms();
    h->status = ((struct status_job *)j)->status;
    h->clock = ((struct status_job *)j)->clock;
    uint64_t peers = peers_live(h);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX && !h->stopping; id++) {
        const struct node_known *known = &h->nodes[id];
        uint64_t wait = known->name[0] != '\0' && known->failures == 0
                            ? NAME_FRESH_MS
                            : NAME_RETRY_MS;
        if ((peers & CLUSTER_NODE_BIT(id)) != 0 &&
            (known->asked_ms == 0 || now - known->asked_ms >= wait)) {
            ask_name(h, NULL, id);
        }
    }
    bool was_refusing = h->was_refusing;
    h->was_refusing = h->status.refusal != CLUSTER_ACCEPTS;
    if (h->was_refusing && !was_refusing && !h->stopping) {
        ((struct sample *)j)->on_refusal(h);
    }
}

bool node_is_current(const struct http *h)
{
    /* A node gets its incarnation through the log. */
    return h->status.lease && h->status.incarnation != 0;
}

bool node_is_starting(const struct http *h)
{
    return h->status.incarnation == 0 &&
           clock_boot_ms() - h->started_ms < NODE_STARTING_MS;
}

void nodes_sample(struct http *h, void (*on_refusal)(struct http *h))
{
    struct sample *s = mem_zalloc(1, sizeof *s);
    s->on_refusal = on_refusal;
    job_cluster(h, NULL, &s->read.job, status_run, sampled);
}

uint64_t node_of_request(struct request *q)
{
    return node_resolve(q, request_parameter(q, 0));
}

uint64_t node_resolve(struct request *q, struct bytes name)
{
    if (!node_check_unambiguous(q, name)) {
        return 0;
    }
    uint64_t node = node_by_name(q->http, name);
    if (node == 0 || node_member(q->http, node) == NULL) {
        request_error(
            q, 404, "NOT_FOUND",
            "node \"%s\" not found; GET /nodes lists the names and ids",
            BYTES_TEXT(name));
        return 0;
    }
    return node;
}

const char *cluster_role_name(enum cluster_role role)
{
    static const char *const roles[] = {"follower", "candidate", "leader"};
    return roles[role];
}
