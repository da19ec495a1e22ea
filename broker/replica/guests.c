/* Clients that connect while this node is out of touch with the quorum, and ask
 * for nothing that others would have to keep. The registry learns of them when
 * it is back; until then a client id has one connection among them. */
#include "base/clock.h"
#include "base/counter.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/limits/admission.h"
#include "broker/limits/connect_rule.h"
#include "broker/limits/redirects.h"
#include "broker/replica/internal.h"

/* Of their session ids, which the machine never gives. */
#define GUEST_BIT (UINT64_C(1) << 62)

struct guest {
    struct hashmap_node node; /* by client id */
    uint64_t conn;
    uint64_t since_ms; /* boot time: a starting node has no cluster time */
    size_t len, username_len;
    bool name_checked;
    uint8_t client_id[]; /* and the user name after it */
};

static struct guest *guest_of(struct hashmap_node *node)
{
    return node == NULL ? NULL : container_of(node, struct guest, node);
}

static bool is_client(const struct hashmap_node *node, const void *key)
{
    const struct guest *g = container_of(node, const struct guest, node);
    return bytes_equal(bytes_of(g->client_id, g->len),
                       *(const struct bytes *)key);
}

uint64_t replica_guest_gone(struct replica *r, uint64_t conn)
{
    struct guest *g = u64map_remove(&r->guests_by_conn, conn);
    if (g == NULL) {
        return 0;
    }
    uint64_t since_ms = replica_date_ms(r) - (clock_boot_ms() - g->since_ms);
    hashmap_remove(&r->guests, &g->node);
    mem_free(g);
    return since_ms;
}

static void tell_opened(struct replica *r, uint64_t conn)
{
    struct exchange_opened *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_OPENED;
    x->index = cluster_applied(r->cluster);
    x->conn = conn;
    x->session = GUEST_BIT | conn;
    x->guest = true;
    replica_post(r, EXCHANGE_CONN_WORKER(conn), &x->item);
}

bool replica_has_quorum(const struct replica *r)
{
    return r->incarnation != 0 &&
           atomic_load(cluster_lease(r->cluster)) > clock_boot_ms();
}

bool replica_is_starting(const struct replica *r)
{
    return r->awaits_first_incarnation && !r->alone;
}

void replica_starting_step(struct replica *r)
{
    /* Local-only clients need the feature level. */
    bool send = !r->nodes_sent && replica_is_starting(r);
    if (r->on_caught_up != NULL && !r->alone) {
        struct cluster_status status;
        cluster_status(r->cluster, &status);
        send |= start_progress_note(&r->start_progress, &status.progress,
                                    clock_boot_ms());
    }
    if (send) {
        replica_send_nodes(r);
    }
}

bool replica_is_redirect(uint8_t reason)
{
    return reason == REASON_SERVER_SHUTTING_DOWN ||
           reason == REASON_USE_ANOTHER_SERVER;
}

void replica_expect_client(const struct replica *r, struct bytes client_id,
                           struct bytes address, struct bytes username)
{
    if (r->admission != NULL && !r->alone) {
        struct redirects *table = admission_redirects(r->admission);
        const struct redirect_client c = {client_id, address, username};
        redirects_expect(table, client_id);
        redirects_expect_unnamed(table, &c);
    }
}

void replica_note_reconnect(const struct replica *r, struct bytes command)
{
    struct reader reader = reader_of(command);
    struct command c;
    struct machine_session s;
    if (!r->alone && command_next(&reader, &c) == 1 && c.type == COMMAND_OPEN &&
        machine_session_get(r->machine, c.open.client_id, &s) && s.online) {
        replica_expect_client(r, s.client_id, s.peer, s.username);
    }
}

/* False for a node that waits to be added, was removed before it started, or
 * conflicts with the other members. */
static bool is_member(const struct replica *r)
{
    struct cluster_status status;
    cluster_status(r->cluster, &status);
    for (size_t i = 0; i < status.member_count; i++) {
        if (status.members[i].id == r->self) {
            return !status.halted;
        }
    }
    return status.member_count == 0 && r->is_founder;
}

/* Without a leader, the cluster's time stands still on a starting node. */
static enum connect_ban ban_of(const struct replica *r,
                               const struct command_open *open)
{
    if (!replica_bans_at(r, open, replica_date_ms(r))) {
        return CONNECT_NOT_BANNED;
    }
    return replica_bans_at(r, open, clock_wall_ms()) ? CONNECT_BANNED
                                                     : CONNECT_BAN_ENDED;
}

/* Returns whether it has refused the client. The worker adapts the reason to
 * refuse_without_quorum. */
static bool refuse_by_rule(struct replica *r, uint64_t conn,
                           const struct command_open *open, bool has_session)
{
    const struct connect_facts facts = {
        .stage = CONNECT_AT_REGISTRY,
        .not_member = (replica_is_starting(r) && !is_member(r)) ||
                      cluster_has_successor(r->cluster),
        .log_full = r->incarnation != 0 && r->proposals.queue_first != NULL,
        .will = open->will.present,
        .persistent = !open->clean_start || open->expiry_s != 0 || has_session,
        .ban = ban_of(r, open)};
    const struct connect_verdict v = connect_rule_decide(&facts);
    if (v.action == CONNECT_PROCEED) {
        return false;
    }
    if (v.expect && r->admission != NULL) {
        redirects_expect(admission_redirects(r->admission), open->client_id);
    }
    if (v.reason == REASON_BANNED) {
        counter_add(COUNTER_CLIENT_REFUSED_BANNED, 1);
    }
    replica_refuse(r, conn, v.reason);
    return true;
}

/* As far as this node can know it. `before` may be NULL. */
static bool is_forbidden(const struct replica *r, const struct guest *before,
                         const struct command_open *open)
{
    if (before == NULL) {
        return machine_forbids_open(r->machine, open, replica_now_ms(r));
    }
    bool same_name = bytes_equal(
        bytes_of(before->client_id + before->len, before->username_len),
        open->username);
    return (open->same_user && !same_name) ||
           (open->respects_owner && before->name_checked &&
            !(same_name && open->name_checked));
}

static void add(struct replica *r, uint64_t conn,
                const struct command_open *open, uint64_t hash)
{
    struct bytes client_id = open->client_id;
    struct guest *g =
        mem_zalloc(1, sizeof(*g) + client_id.len + open->username.len);
    g->conn = conn;
    g->since_ms = clock_boot_ms();
    g->len = client_id.len;
    g->username_len = open->username.len;
    g->name_checked = open->name_checked;
    bytes_put(bytes_put(g->client_id, client_id), open->username);
    hashmap_add(&r->guests, &g->node, hash);
    (void)u64map_put(&r->guests_by_conn, conn, g);
}

void replica_guest_comes(struct replica *r, uint64_t conn,
                         const struct command_open *open)
{
    struct bytes client_id = open->client_id;
    struct machine_session s;
    bool known = machine_session_get(r->machine, client_id, &s);
    if (refuse_by_rule(r, conn, open, known && s.durable)) {
        return;
    }
    uint64_t hash = hash_bytes(client_id.p, client_id.len);
    const struct guest *before =
        guest_of(hashmap_get(&r->guests, hash, is_client, &client_id));
    if (is_forbidden(r, before, open)) {
        replica_refuse(r, conn, REASON_NOT_AUTHORIZED);
        return;
    }
    if (before != NULL) {
        replica_refuse(r, before->conn, REASON_SESSION_TAKEN_OVER);
        (void)replica_guest_gone(r, before->conn);
    } else if (known && s.online && s.node == r->self &&
               !replica_is_starting(r)) {
        replica_refuse(r, s.conn, REASON_SESSION_TAKEN_OVER);
    }
    add(r, conn, open, hash);
    tell_opened(r, conn);
}

void replica_guests_close(struct replica *r)
{
    size_t cursor = 0;
    struct hashmap_node *node = NULL;
    while ((node = hashmap_next(&r->guests, &cursor)) != NULL) {
        mem_free(guest_of(node));
    }
    hashmap_close(&r->guests);
    u64map_close(&r->guests_by_conn);
}
