/* Who belongs to the cluster, and who leads it: what an administrator asks of
 * the leader. */
#include "base/error.h"
#include "base/log.h"
#include "cluster/core/internal.h"

static int change_begin(const struct core *c, struct consensus_config *config)
{
    if (!core_is_leader(c)) {
        return ERR_NOTLEADER;
    }
    consensus_configuration(c->raft, config);
    bool catching_up = false;
    for (size_t i = 0; i < config->n; i++) {
        catching_up = catching_up || !config->servers[i].voter;
    }
    bool busy =
        !c->ready || catching_up || c->transfer_to != 0 || c->removing != 0;
    return busy ? ERR_BUSY : 0;
}

static size_t server_find(const struct consensus_config *config, uint64_t id)
{
    size_t i = 0;
    while (i < config->n && config->servers[i].id != id) {
        i++;
    }
    return i;
}

int core_member_add(struct core *c, uint64_t id, const char *address)
{
    struct consensus_config config;
    int rc = change_begin(c, &config);
    if (rc != 0) {
        return rc;
    }
    size_t at = server_find(&config, id);
    if (id < 1 || id > CLUSTER_NODES_MAX || address[0] == '\0' ||
        strlen(address) >= sizeof(config.servers[0].address)) {
        return ERR_INVALID;
    }
    if (at < config.n || config.n == CLUSTER_NODES_MAX ||
        core_address_taken(&config, address)) {
        return ERR_EXISTS;
    }
    struct consensus_server *s = &config.servers[config.n++];
    *s = (struct consensus_server){.id = id};
    memcpy(s->address, address, strlen(address) + 1);
    return consensus_change(c->raft, &config);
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
        log_warning(
            "cluster",
            "node %llu is not removed: too few of the others confirm it; try "
            "again",
            (unsigned long long)id);
    } else if (at < config.n && take_out(c, &config, at) == ERR_BUSY) {
        return; /* another change is under way */
    }
    c->removing = 0;
}

/* One that was leaving is live no more. */
void core_change_tick(struct core *c)
{
    core_change_settle(c);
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

static int remove_voter(struct core *c, uint64_t id)
{
    uint64_t index = core_lead_mark(c);
    if (index == 0) {
        return ERR_BUSY;
    }
    c->removing = id;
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
    /* A stand-by may always be given up. */
    if (!config.servers[at].voter) {
        return take_out(c, &config, at);
    }
    /* The others could go on without it: else nothing would ever be committed
     * again, this removal included. */
    int rc = change_begin(c, &config);
    if (rc != 0 || !suffice(c, id, c->met | CLUSTER_NODE_BIT(c->opt.id))) {
        return rc != 0 ? rc : ERR_BUSY;
    }
    /* A leader that left the configuration could strand the others. */
    if (id == c->opt.id) {
        rc = core_transfer(c, 0);
        return rc == 0 ? ERR_BUSY : rc;
    }
    return remove_voter(c, id);
}

static uint64_t transfer_target(const struct core *c)
{
    uint64_t voters = consensus_voters(c->raft) & c->linked;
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
    uint64_t to = id == 0 ? transfer_target(c) : id;
    bool voter = to != 0 && to <= CLUSTER_NODES_MAX && to != c->opt.id &&
                 (consensus_voters(c->raft) & CLUSTER_NODE_BIT(to)) != 0;
    if (!voter) {
        return ERR_NOTFOUND;
    }
    c->transfer_to = to;
    c->transfer_deadline = c->now + 2 * c->opt.election_ms;
    c->next_tick = c->now;
    return 0;
}
