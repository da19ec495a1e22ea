/* The cluster: what Raft says of itself, who belongs to it. */
#include "admin/http/core/context.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/refusal.h"
#include "admin/http/monitoring/checks/data_health.h"
#include "admin/http/operations/handlers.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/address.h"

#include <stdio.h>

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static json_t *data_json(const struct cluster_status *s,
                         const struct cluster_member *m)
{
    if ((s->foreign & CLUSTER_NODE_BIT(m->id)) != 0) {
        return json_string("foreign");
    }
    /* A leader fills an empty member, and first takes its vote away. */
    bool is_joining = !m->voter && s->leader != 0;
    if (!is_joining && m->empty &&
        s->data_faults[m->id] == CLUSTER_DATA_INTACT) {
        return json_string("empty");
    }
    return m->linked
               ? json_string(cluster_data_fault_name(s->data_faults[m->id]))
               : json_null();
}

static json_t *member_json(struct http *h, const struct cluster_member *m)
{
    json_t *o = json_object();
    bool self = m->id == http_self(h);
    set(o, "id", json_uint(m->id));
    set(o, "node", node_name_json(h, m->id));
    set(o, "address", json_bytes(bytes_str(m->address)));
    set(o, "voter", json_boolean(m->voter));
    set(o, "role", json_string(m->replica ? "replica" : "voter"));
    set(o, "state",
        json_string(m->leaving   ? "leaving"
                    : m->joining ? "joining"
                                 : "active"));
    set(o, "live", json_boolean(data_health_is_live(&h->status, m)));
    set(o, "linked", json_boolean(m->linked || self));
    set(o, "behind",
        json_boolean((h->status.behind & CLUSTER_NODE_BIT(m->id)) != 0));
    set(o, "health",
        json_string(cluster_cause_name(h->status.health.causes[m->id])));
    set(o, "data", data_json(&h->status, m));
    set(o, "incarnation", json_uint(m->incarnation));
    if (h->status.role == CLUSTER_LEADER) {
        set(o, "match_index", json_uint(m->match_index));
    }
    return o;
}

void api_cluster_get(struct request *q)
{
    struct http *h = q->http;
    const struct cluster_status *s = &h->status;
    const struct config *cfg = broker_config(h->broker);
    json_t *o = json_object();
    json_t *nodes = json_array();
    json_t *members = json_array();
    for (size_t i = 0; i < s->member_count; i++) {
        json_array_append_new(nodes, node_name_json(h, s->members[i].id));
        json_array_append_new(members, member_json(h, &s->members[i]));
    }
    set(o, "name", json_bytes(bytes_str(cfg->cluster_name)));
    set(o, "identity",
        s->identity == 0
            ? json_null()
            : json_sprintf("%016llx", (unsigned long long)s->identity));
    set(o, "origin", json_uint(s->origin));
    set(o, "successor", json_uint(s->successor));
    set(o, "state_bytes", json_uint(s->holdings.state_bytes));
    set(o, "description", json_string(""));
    set(o, "nodes", nodes);
    set(o, "self", node_name_json(h, http_self(h)));
    set(o, "self_id", json_uint(http_self(h)));
    set(o, "role", json_string(cluster_role_name(s->role)));
    set(o, "leader", json_uint(s->leader));
    set(o, "leader_node",
        s->leader == 0 ? json_null() : node_name_json(h, s->leader));
    set(o, "term", json_uint(s->term));
    set(o, "last_term", json_uint(s->last_term));
    set(o, "last_index", json_uint(s->last_index));
    set(o, "commit_index", json_uint(s->commit_index));
    set(o, "applied_index", json_uint(s->applied_index));
    set(o, "checkpoint_index", json_uint(s->checkpoint_index));
    set(o, "level", json_uint(s->level));
    set(o, "lease", json_boolean(s->lease));
    set(o, "time", json_time(replica_date_ms(h->replica)));
    set(o, "clock_jump_s", json_integer(h->clock.held_ms / 1000));
    set(o, "frozen", json_boolean(h->clock.frozen));
    set(o, "removed", json_boolean(s->removed));
    static const char *const refusals[] = {[CLUSTER_ACCEPTS] = NULL,
                                           [CLUSTER_REFUSES_DISK] = "disk",
                                           [CLUSTER_REFUSES_MEMORY] = "memory"};
    set(o, "refusal", json_pack("s?", refusals[s->refusal]));
    set(o, "refusal_node",
        s->refusal_node == 0 ? json_null()
                             : node_name_json(h, s->refusal_node));
    set(o, "members", members);
    request_reply(q, 200, o);
}

/* ---- changes: on the leader */
struct change_job {
    struct job job;
    enum {
        CHANGE_ADD,
        CHANGE_MOVE,
        CHANGE_REMOVE,
        CHANGE_TRANSFER,
        CHANGE_ROLE
    } what;
    bool voter; /* CHANGE_ROLE */
    uint64_t id;
    char address[64];
    int rc;
};

static void change_run(void *owner, struct job *j)
{
    struct change_job *c = (struct change_job *)j;
    struct cluster *cluster = replica_cluster(owner);
    switch (c->what) {
    case CHANGE_ADD:
        c->rc = cluster_member_add(cluster, c->id, c->address);
        return;
    case CHANGE_MOVE:
        c->rc = cluster_member_move(cluster, c->id, c->address);
        return;
    case CHANGE_REMOVE:
        c->rc = cluster_member_remove(cluster, c->id);
        return;
    case CHANGE_ROLE:
        c->rc = cluster_member_set_voter(cluster, c->id, c->voter);
        return;
    case CHANGE_TRANSFER:
        c->rc = cluster_transfer(cluster, c->id);
        return;
    }
}

static void change_done(struct request *q, struct job *j)
{
    const struct change_job *c = (struct change_job *)j;
    if (c->rc == ERR_DENIED && c->what == CHANGE_MOVE) {
        request_error(q, 409, "CONFLICT",
                      "node %llu is live or leaving; to change its address, "
                      "stop it first",
                      (unsigned long long)c->id);
    } else if (c->rc == ERR_EXISTS && c->what == CHANGE_MOVE) {
        request_error(q, 409, "ALREADY_EXISTS",
                      "another member has this address");
    } else if (c->rc == ERR_EXISTS) {
        request_error(q, 409, "ALREADY_EXISTS",
                      "a member with this id or address already exists; to "
                      "change a member's address, use avocetctl cluster move");
    } else if (c->rc == ERR_NOTFOUND && c->what == CHANGE_TRANSFER) {
        request_error(q, 404, "NOT_FOUND",
                      "no such member, or it is not a voter");
    } else if (c->rc != 0) {
        request_failed(q, c->rc);
    } else {
        /* It is begun; GET /cluster shows how it goes on. */
        json_t *o = json_pack("{s:s}", "status", "started");
        if (c->id != 0) {
            set(o, "id", json_uint(c->id));
        }
        request_reply(q, 202, o);
    }
}

static void change(struct request *q, const struct change_job *what)
{
    if (broker_config(q->http->broker)->cluster_listener == NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "this node is standalone; set cluster_listener and "
                      "restart it before changing the membership");
        return;
    }
    struct change_job *c = mem_zalloc(1, sizeof *c);
    *c = *what;
    job_cluster(q->http, q, &c->job, change_run, change_done);
}

/* Of a JSON number; 0 when it is none that a node can have. */
static uint64_t node_id(const json_t *number)
{
    json_int_t id = json_integer_value(number);
    return id > 0 && id <= CLUSTER_NODES_MAX ? (uint64_t)id : 0;
}

void api_cluster_join(struct request *q)
{
    if (!request_wants_object(q)) {
        return;
    }
    struct change_job c = {.what = CHANGE_ADD,
                           .id = node_id(json_object_get(q->body, "id"))};
    struct bytes address = json_get_bytes(q->body, "address");
    if (c.id == 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "id must be an integer from 1 to 63");
        return;
    }
    if (address.len >= sizeof c.address ||
        address_classify(address) != ADDRESS_SPECIFIC) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid address \"%s\": expected the HOST:PORT at which "
                      "the other nodes reach its cluster_listener, at most 63 "
                      "bytes",
                      FIELD_TEXT(q, "address"));
        return;
    }
    memcpy(c.address, address.p, address.len);
    if (json_is_true(json_object_get(q->body, "move"))) {
        c.what = CHANGE_MOVE;
    }
    change(q, &c);
}

static void change_member(struct request *q, struct change_job c)
{
    if (!text_number(request_parameter(q, 0), &c.id) || c.id == 0 ||
        c.id > CLUSTER_NODES_MAX) {
        request_error(
            q, 400, "BAD_REQUEST",
            "invalid member id \"%s\": expected an integer from 1 to 63",
            PARAMETER_TEXT(q, 0));
        return;
    }
    change(q, &c);
}

void api_cluster_leave(struct request *q)
{
    change_member(q, (struct change_job){.what = CHANGE_REMOVE});
}

void api_cluster_promote(struct request *q)
{
    change_member(q, (struct change_job){.what = CHANGE_ROLE, .voter = true});
}

void api_cluster_demote(struct request *q)
{
    change_member(q, (struct change_job){.what = CHANGE_ROLE});
}

void api_cluster_hand_over(struct request *q)
{
    struct change_job c = {.what = CHANGE_TRANSFER};
    const json_t *id = json_object_get(q->body, "id");
    if (id != NULL) {
        c.id = node_id(id);
        if (c.id == 0) {
            request_error(q, 400, "BAD_REQUEST",
                          "id must be an integer from 1 to 63");
            return;
        }
    }
    change(q, &c);
}

/* ---- is this replica's state the others'? */

/* Rows that are read at once: they stop the cluster thread, for about 0.1 s. */
#define STATE_ROWS_MAX 200000u
#define STATE_BYTES_MAX (128u << 20)

struct state_job {
    struct job job;
    uint64_t applied, hash;
    bool too_large;
};

static void state_run(void *owner, struct job *j)
{
    struct state_job *s = (struct state_job *)j;
    struct machine *m = replica_machine(owner);
    struct machine_counts n;
    machine_counts(m, &n);
    uint64_t rows = n.sessions + n.subscriptions + n.routes + n.retained +
                    n.delayed + n.bodies + n.queued;
    s->applied = cluster_applied(replica_cluster(owner));
    s->too_large = rows > STATE_ROWS_MAX || n.body_bytes > STATE_BYTES_MAX;
    s->hash = s->too_large ? 0 : machine_hash(m);
}

static void state_done(struct request *q, struct job *j)
{
    const struct state_job *s = (struct state_job *)j;
    if (s->too_large) {
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "the state has more than %u rows or %u MiB; hashing it "
                       "would stall the node",
                       STATE_ROWS_MAX, STATE_BYTES_MAX >> 20);
        return;
    }
    char hash[17];
    (void)snprintf(hash, sizeof hash, "%016llx", (unsigned long long)s->hash);
    json_t *o = json_object();
    set(o, "applied_index", json_uint(s->applied));
    set(o, "hash", json_string(hash));
    request_reply(q, 200, o);
}

/* Nodes that say the same applied_index say the same hash. */
void api_cluster_state(struct request *q)
{
    struct state_job *s = mem_zalloc(1, sizeof *s);
    job_cluster(q->http, q, &s->job, state_run, state_done);
}
