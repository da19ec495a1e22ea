/* Who belongs to the cluster, and who leads it: what an administrator asks of
 * the leader. */
#include "base/error.h"
#include "base/log.h"
#include "base/address.h"
#include "cluster/core/internal.h"

/* For a promotion to catch up, or a former leader to be heard. */
#define PATIENCE_ELECTIONS 20u

static int change_begin(const struct core *c, struct consensus_config *config)
{
    if (!core_is_leader(c)) {
        return ERR_NOTLEADER;
    }
    consensus_configuration(c->raft, config);
    return !c->ready || c->transfer_to != 0 || c->removing != 0 ? ERR_BUSY : 0;
}

static size_t server_find(const struct consensus_config *config, uint64_t id)
{
    size_t i = 0;
    while (i < config->n && config->servers[i].id != id) {
        i++;
    }
    return i;
}

bool core_config_has_voter(struct bytes encoded, uint64_t node)
{
    struct consensus_config config;
    if (consensus_config_decode(encoded, &config) != 0) {
        return true;
    }
    size_t at = server_find(&config, node);
    return at < config.n && config.servers[at].voter;
}

int core_member_add(struct core *c, uint64_t id, const char *address)
{
    bool replica = id <= CLUSTER_NODES_MAX &&
                   (c->formation.replicas & CLUSTER_NODE_BIT(id)) != 0;
    return core_member_add_as(c, id, address, replica);
}

static bool is_valid_member(uint64_t id, const char *address)
{
    return id >= 1 && id <= CLUSTER_NODES_MAX && address[0] != '\0' &&
           strchr(address, ' ') == NULL &&
           strlen(address) < CLUSTER_ADDRESS_SIZE;
}

static bool is_address_of_another(const struct consensus_config *config,
                                  uint64_t id, const char *address)
{
    for (size_t i = 0; i < config->n; i++) {
        if (config->servers[i].id != id &&
            address_equal(config->servers[i].address, address)) {
            return true;
        }
    }
    return false;
}

int core_member_add_as(struct core *c, uint64_t id, const char *address,
                       bool replica)
{
    struct consensus_config config;
    int rc = change_begin(c, &config);
    if (rc != 0) {
        return rc;
    }
    size_t at = server_find(&config, id);
    if (!is_valid_member(id, address)) {
        return ERR_INVALID;
    }
    /* The node was quicker than the operator who started it. */
    if (at < config.n && (c->volunteers & CLUSTER_NODE_BIT(id)) != 0 &&
        address_equal(config.servers[at].address, address)) {
        c->volunteers &= ~CLUSTER_NODE_BIT(id);
        return 0;
    }
    if (at < config.n || config.n == CLUSTER_NODES_MAX ||
        is_address_of_another(&config, id, address)) {
        return ERR_EXISTS;
    }
    struct consensus_server *s = &config.servers[config.n++];
    *s = (struct consensus_server){.id = id, .replica = replica};
    memcpy(s->address, address, strlen(address) + 1);
    return consensus_change(c->raft, &config);
}

int core_member_move(struct core *c, uint64_t id, const char *address)
{
    struct consensus_config config;
    int rc = change_begin(c, &config);
    if (rc != 0 || !is_valid_member(id, address)) {
        return rc != 0 ? rc : ERR_INVALID;
    }
    size_t at = server_find(&config, id);
    if (at == config.n) {
        return ERR_NOTFOUND;
    }
    struct consensus_server *s = &config.servers[at];
    /* The other nodes read a member's address when it becomes live. */
    if (id == c->opt.id || roster_is_live(&c->roster, id) || s->leaving) {
        return ERR_DENIED;
    }
    if (strcmp(s->address, address) == 0) {
        return 0;
    }
    if (is_address_of_another(&config, id, address)) {
        return ERR_EXISTS;
    }
    memcpy(s->address, address, strlen(address) + 1);
    rc = consensus_change(c->raft, &config);
    if (rc == 0) {
        /* The address that the node itself asks for must not undo this. */
        c->dismissed |= CLUSTER_NODE_BIT(id) & c->linked;
        log_notice("cluster", "moving node %llu to address=%s",
                   (unsigned long long)id, LOG_TEXT(address, strlen(address)));
    }
    return rc;
}

/* Are these nodes enough to go on without `id`? */
static bool suffice(const struct core *c, uint64_t id, uint64_t nodes)
{
    uint64_t rest = consensus_voters(c->raft) & ~CLUSTER_NODE_BIT(id);
    return 2 * __builtin_popcountll(rest & nodes) > __builtin_popcountll(rest);
}

/* Enough of those that remain have stored what was written when the removal was
 * asked for. That one has a link says less: it may just have lost its disk, and
 * then the others, who have everything, could neither commit the removal nor
 * take it back. */
static bool is_confirmed(const struct core *c)
{
    uint64_t have = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        uint64_t stored = id == c->opt.id ? consensus_durable(c->raft)
                                          : consensus_match(c->raft, id);
        have |= stored >= c->removing_index ? CLUSTER_NODE_BIT(id) : 0;
    }
    return suffice(c, c->removing, have);
}

/* While it is live the others need its address. */
static int take_out(struct core *c, struct consensus_config *config, size_t at)
{
    struct consensus_server *s = &config->servers[at];
    if (roster_is_live(&c->roster, s->id)) {
        s->voter = false;
        s->leaving = true;
    } else {
        config->n--;
        memmove(s, s + 1, (config->n - at) * sizeof(*s));
    }
    return consensus_change(c->raft, config);
}

static int take_vote(struct core *c, struct consensus_config *config, size_t at)
{
    struct consensus_server *s = &config->servers[at];
    if (!c->demoting) {
        return take_out(c, config, at);
    }
    s->replica = true;
    s->serving = s->voter;
    s->voter = false;
    return consensus_change(c->raft, config);
}

void core_change_settle(struct core *c)
{
    uint64_t id = c->removing;
    if (id == 0) {
        return;
    }
    bool over = !core_is_leader(c) || c->now >= c->removing_deadline;
    if (!over && !is_confirmed(c)) {
        return;
    }
    struct consensus_config config;
    consensus_configuration(c->raft, &config);
    size_t at = server_find(&config, id);
    if (over) {
        log_warning("cluster",
                    "node %llu was not %s: too few of the other voters "
                    "answered; check them and try again",
                    (unsigned long long)id,
                    c->demoting ? "demoted" : "removed");
    } else if (at < config.n && take_vote(c, &config, at) == ERR_BUSY) {
        return; /* another change is under way */
    }
    c->removing = 0;
}

/* One that was leaving is live no more. */
void core_change_tick(struct core *c)
{
    core_change_settle(c);
    c->promoting &= ~consensus_voters(c->raft);
    if (c->now >= c->promoting_deadline) {
        c->promoting = 0;
    }
    struct consensus_config config;
    consensus_configuration(c->raft, &config);
    for (size_t i = 0; i < config.n; i++) {
        if (config.servers[i].leaving &&
            !roster_is_live(&c->roster, config.servers[i].id)) {
            (void)take_out(c, &config, i); /* busy: at the next tick */
            return;
        }
    }
}

/* A leader that left the configuration could strand the others. */
static int step_down_for(struct core *c, enum lease_wish wish)
{
    int rc = core_transfer(c, 0);
    if (rc == 0) {
        c->wish = wish;
        c->wish_deadline = c->now + PATIENCE_ELECTIONS * c->opt.election_ms;
    }
    return rc;
}

static int remove_voter(struct core *c, uint64_t id, bool demote)
{
    if (consensus_voters(c->raft) == CLUSTER_NODE_BIT(id)) {
        return ERR_INVALID;
    }
    /* The others could go on without it: else nothing would ever be committed
     * again, this removal included. */
    struct consensus_config config;
    int rc = change_begin(c, &config);
    if (rc != 0 || !suffice(c, id, c->met | CLUSTER_NODE_BIT(c->opt.id))) {
        return rc != 0 ? rc : ERR_BUSY;
    }
    if (id == c->opt.id) {
        return step_down_for(c, demote ? LEASE_WISH_DEMOTE : LEASE_WISH_REMOVE);
    }
    uint64_t index = core_lead_mark(c);
    if (index == 0) {
        return ERR_BUSY;
    }
    c->removing = id;
    c->demoting = demote;
    c->removing_index = index;
    c->removing_deadline = c->now + 4 * c->opt.election_ms;
    core_change_settle(c);
    return 0;
}

int core_member_remove(struct core *c, uint64_t id)
{
    struct consensus_config config;
    if (!core_is_leader(c)) {
        return ERR_NOTLEADER;
    }
    consensus_configuration(c->raft, &config);
    size_t at = server_find(&config, id);
    if (at == config.n) {
        return ERR_NOTFOUND;
    }
    if (config.n == 1) {
        return ERR_INVALID;
    }
    if (config.servers[at].leaving) {
        return 0;
    }
    /* Now, because the node may have restarted by the time it is taken out. */
    c->dismissed |= CLUSTER_NODE_BIT(id) & c->linked;
    /* A stand-by may always be given up. */
    if (!config.servers[at].voter) {
        return take_out(c, &config, at);
    }
    return remove_voter(c, id, false);
}

int core_member_set_voter(struct core *c, uint64_t id, bool voter)
{
    struct consensus_config config;
    int rc = change_begin(c, &config);
    if (rc != 0) {
        return rc;
    }
    size_t at = server_find(&config, id);
    if (at == config.n || config.servers[at].leaving) {
        return ERR_NOTFOUND;
    }
    struct consensus_server *s = &config.servers[at];
    c->promoting &= ~CLUSTER_NODE_BIT(id);
    if (s->replica != voter) {
        return 0;
    }
    if (s->voter) {
        return remove_voter(c, id, true);
    }
    if (!s->serving) {
        s->replica = !voter; /* it is still catching up */
        return consensus_change(c->raft, &config);
    }
    c->promoting |= CLUSTER_NODE_BIT(id);
    c->promoting_deadline = c->now + PATIENCE_ELECTIONS * c->opt.election_ms;
    return 0;
}

enum lease_wish core_change_wish(struct core *c)
{
    bool votes = (consensus_voters(c->raft) & CLUSTER_NODE_BIT(c->opt.id)) != 0;
    if (!votes || c->now >= c->wish_deadline) {
        c->wish = LEASE_WISH_NONE;
    }
    return c->wish;
}

/* The node may be promoted again before its next request to the leader. */
void core_change_applied(struct core *c)
{
    if (c->wish != LEASE_WISH_NONE &&
        !core_config_has_voter(buf_bytes(&c->config), c->opt.id)) {
        c->wish = LEASE_WISH_NONE;
    }
}

/* If it fails, the node asks again. One that has not applied the current
 * configuration may be asking for a demotion that has since been undone. */
void core_change_wished(struct core *c, uint64_t node,
                        const struct lease_ask *ask)
{
    if ((consensus_voters(c->raft) & CLUSTER_NODE_BIT(node)) == 0) {
        return;
    }
    bool is_current = ask->health.applied >= c->config_index;
    if (ask->wish == LEASE_WISH_REMOVE) {
        (void)core_member_remove(c, node);
    } else if (ask->wish == LEASE_WISH_DEMOTE && is_current) {
        (void)core_member_set_voter(c, node, false);
    }
}

static uint64_t transfer_target(const struct core *c, uint64_t among)
{
    among &= repair_intact(c, consensus_voters(c->raft) & c->met);
    uint64_t voters =
        monitor_successors(c, among & ~CLUSTER_NODE_BIT(c->opt.id));
    uint64_t best = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        bool candidate =
            (voters & CLUSTER_NODE_BIT(id)) != 0 && id != c->opt.id;
        if (candidate && (best == 0 || consensus_match(c->raft, id) >
                                           consensus_match(c->raft, best))) {
            best = id;
        }
    }
    return best;
}

int core_transfer(struct core *c, uint64_t id)
{
    if (!core_is_leader(c)) {
        return ERR_NOTLEADER;
    }
    if (c->transfer_to != 0 || c->removing != 0) {
        return ERR_BUSY;
    }
    if (id == c->opt.id) {
        return 0;
    }
    uint64_t to = id == 0 ? transfer_target(c, UINT64_MAX) : id;
    bool voter = to != 0 && to <= CLUSTER_NODES_MAX && to != c->opt.id &&
                 (consensus_voters(c->raft) & CLUSTER_NODE_BIT(to)) != 0;
    if (!voter) {
        return ERR_NOTFOUND;
    }
    c->transfer_to = to;
    c->transfer_deadline = c->now + 2 * c->opt.election_ms +
                           3 * (uint64_t)distance_to(&c->monitor.distance, to);
    c->next_tick = c->now;
    return 0;
}

int core_transfer_among(struct core *c, uint64_t voters)
{
    uint64_t to = transfer_target(c, voters);
    return to == 0 ? ERR_NOTFOUND : core_transfer(c, to);
}
