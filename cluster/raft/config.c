#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "cluster/raft/internal.h"

#include <stdio.h>

/* ---- configurations */

/* libraft has no role left for replicas, but it treats an address as an opaque
 * string. A suffix there changes atomically with the configuration, and travels
 * with it through logs and snapshots. It needs machine level 2. */
#define SUFFIX_JOINING " replica-joining"
#define SUFFIX_SERVING " replica"
#define RAFT_ADDRESS_SIZE (CLUSTER_ADDRESS_SIZE + sizeof SUFFIX_JOINING - 1)

static bool ends_with(const char *text, const char *suffix)
{
    size_t len = strlen(text);
    return len >= strlen(suffix) &&
           strcmp(text + len - strlen(suffix), suffix) == 0;
}

static bool is_serving_replica(const struct raft_server *s)
{
    return s->role == RAFT_STANDBY && ends_with(s->address, SUFFIX_SERVING);
}

static int role_of(const struct consensus_server *s)
{
    return s->voter ? RAFT_VOTER : s->leaving ? RAFT_SPARE : RAFT_STANDBY;
}

static void config_to_raft(const struct consensus_config *in,
                           struct raft_configuration *out)
{
    raft_configuration_init(out);
    for (size_t i = 0; i < in->n; i++) {
        const struct consensus_server *s = &in->servers[i];
        const char *suffix = s->serving ? SUFFIX_SERVING : SUFFIX_JOINING;
        bool marked = s->replica && role_of(s) == RAFT_STANDBY;
        char address[RAFT_ADDRESS_SIZE];
        (void)snprintf(address, sizeof address, "%s%s", s->address,
                       marked ? suffix : "");
        int rv = raft_configuration_add(out, s->id, address, role_of(s));
        if (rv != 0) {
            fatal("consensus", "invalid Raft configuration: %s",
                  raft_strerror(rv));
        }
    }
}

static void config_of_raft(const struct raft_configuration *in,
                           struct consensus_config *out)
{
    out->n = 0;
    for (unsigned i = 0; i < in->n && out->n < CLUSTER_NODES_MAX; i++) {
        struct consensus_server *s = &out->servers[out->n++];
        s->id = in->servers[i].id;
        s->voter = in->servers[i].role == RAFT_VOTER;
        s->leaving = in->servers[i].role == RAFT_SPARE;
        const char *address = in->servers[i].address;
        size_t len = strlen(address);
        s->serving = is_serving_replica(&in->servers[i]);
        s->replica = s->serving || (in->servers[i].role == RAFT_STANDBY &&
                                    ends_with(address, SUFFIX_JOINING));
        if (s->replica) {
            len -= strlen(s->serving ? SUFFIX_SERVING : SUFFIX_JOINING);
        }
        (void)snprintf(s->address, sizeof(s->address), "%.*s", (int)len,
                       address);
    }
}

void consensus_config_encode(const struct consensus_config *config,
                             struct buf *out)
{
    struct raft_configuration conf;
    struct raft_buffer encoded;
    config_to_raft(config, &conf);
    if (raft_configuration_encode(&conf, &encoded) != 0) {
        fatal("consensus", "cannot encode a configuration");
    }
    buf_add(out, encoded.base, encoded.len);
    raft_free(encoded.base);
    raft_configuration_close(&conf);
}

uint32_t consensus_origin(struct bytes encoded)
{
    uint32_t hash = (uint32_t)hash_stable(1, encoded.p, encoded.len);
    return hash == 0 ? 1 : hash;
}

/* libraft's numbers are little-endian. */
static bool take_node_number(struct reader *r, uint64_t *out)
{
    *out = __builtin_bswap64(reader_u64(r));
    return *out >= 1 && *out <= CLUSTER_NODES_MAX;
}

/* libraft's decoder reads beyond the end, and asserts that no id is 0. Its
 * format: u8 version, u64 count, servers of {u64 id, C string, u8 role}. */
static bool config_in_bounds(struct bytes encoded)
{
    struct reader r = reader_of(encoded);
    uint64_t count = 0;
    (void)reader_u8(&r);
    bool ok = take_node_number(&r, &count);
    for (uint64_t i = 0; i < count && ok; i++) {
        uint64_t id = 0;
        ok = take_node_number(&r, &id);
        for (size_t len = 1; ok && reader_u8(&r) != 0; len++) {
            ok = len < RAFT_ADDRESS_SIZE;
        }
        (void)reader_u8(&r);
    }
    return ok && !r.failed;
}

int consensus_raft_config(struct bytes encoded, struct raft_configuration *out)
{
    struct raft_buffer in = {.base = (void *)(uintptr_t)encoded.p,
                             .len = encoded.len};
    raft_configuration_init(out);
    if (!config_in_bounds(encoded) ||
        raft_configuration_decode(&in, out) != 0) {
        return ERR_CORRUPT;
    }
    return 0;
}

int consensus_config_decode(struct bytes encoded,
                            struct consensus_config *config)
{
    struct raft_configuration conf;
    if (consensus_raft_config(encoded, &conf) != 0) {
        return ERR_CORRUPT;
    }
    config_of_raft(&conf, config);
    raft_configuration_close(&conf);
    /* libraft refuses to encode an address twice. */
    for (size_t i = 0; i < config->n; i++) {
        for (size_t k = 0; k < i; k++) {
            if (strcmp(config->servers[i].address,
                       config->servers[k].address) == 0) {
                return ERR_CORRUPT;
            }
        }
    }
    return 0;
}

/* ---- membership */

bool consensus_settled(const struct consensus *c)
{
    return libraft_configuration_is_committed(&c->raft) &&
           raft_transferee(&c->raft) == 0;
}

/* Raft 4.2.1: what was the end of the log arrived sooner than an election would
 * take. libraft could judge that too, but of one stand-by at a time, and
 * refuses every change meanwhile. */
static bool has_caught_up(struct consensus *c, uint64_t id)
{
    struct round *r = &c->rounds[id];
    uint64_t match = consensus_match(c, id);
    if (match < r->end) {
        return false;
    }
    bool fast = r->end != 0 && c->now - r->since < c->opt.election_ms;
    *r = (struct round){.end = consensus_last(c), .since = c->now};
    return fast || match == r->end;
}

void consensus_hold_back(struct consensus *c, uint64_t nodes)
{
    c->held_back = nodes;
}

void consensus_promote(struct consensus *c, uint64_t to_vote)
{
    if (libraft_state(&c->raft) != RAFT_LEADER || !consensus_settled(c)) {
        return;
    }
    struct consensus_config config;
    config_of_raft(libraft_configuration(&c->raft), &config);
    for (size_t i = 0; i < config.n; i++) {
        struct consensus_server *s = &config.servers[i];
        bool votes = !s->replica || (to_vote & CLUSTER_NODE_BIT(s->id)) != 0;
        if (s->voter || s->leaving || (s->serving && !votes) ||
            (c->linked & ~c->held_back & CLUSTER_NODE_BIT(s->id)) == 0 ||
            !has_caught_up(c, s->id)) {
            continue;
        }
        s->voter = votes;
        s->replica = !votes;
        s->serving = !votes;
        (void)consensus_change(c, &config);
        return;
    }
}

int consensus_transfer(struct consensus *c, uint64_t id)
{
    if (libraft_state(&c->raft) != RAFT_LEADER) {
        return ERR_NOTLEADER;
    }
    /* A vote handed to a log that is behind would be ignored (Raft 3.10). */
    if (consensus_match(c, id) != consensus_last(c) ||
        raft_transferee(&c->raft) != 0) {
        return ERR_BUSY;
    }
    struct raft_event e = {.type = RAFT_TRANSFER};
    e.transfer.server_id = id;
    return consensus_step(c, &e, NULL) == 0 ? 0 : ERR_INVALID;
}

bool consensus_transferring(const struct consensus *c)
{
    return libraft_state(&c->raft) == RAFT_LEADER &&
           raft_transferee(&c->raft) != 0;
}

/* ---- reading */

enum cluster_role consensus_role(const struct consensus *c)
{
    switch (libraft_state(&c->raft)) {
    case RAFT_LEADER:
        return CLUSTER_LEADER;
    case RAFT_CANDIDATE:
        return CLUSTER_CANDIDATE;
    case RAFT_UNAVAILABLE:
    case RAFT_FOLLOWER:
    default:
        return CLUSTER_FOLLOWER;
    }
}

uint64_t consensus_leader(const struct consensus *c)
{
    if (libraft_state(&c->raft) == RAFT_LEADER) {
        return c->opt.id;
    }
    return libraft_leader(&c->raft);
}

uint64_t consensus_term(const struct consensus *c)
{
    return raft_current_term(&c->raft);
}

uint64_t consensus_commit(const struct consensus *c)
{
    return raft_commit_index(&c->raft);
}

uint64_t consensus_first(const struct consensus *c)
{
    return libraft_log_offset(&c->raft) + 1;
}

uint64_t consensus_last(const struct consensus *c)
{
    return c->cache.next - 1;
}

uint64_t consensus_last_term(const struct consensus *c)
{
    const struct log_entry *last = log_cache_get(&c->cache, consensus_last(c));
    return last != NULL ? last->term : 0;
}

uint64_t consensus_match(const struct consensus *c, uint64_t node)
{
    raft_index match = 0;
    if (libraft_state(&c->raft) != RAFT_LEADER ||
        raft_match_index(&c->raft, node, &match) != 0) {
        return 0;
    }
    return match;
}

uint64_t consensus_durable(const struct consensus *c)
{
    return libraft_is_installing(&c->raft) ? UINT64_MAX
                                           : libraft_last_stored(&c->raft);
}

uint64_t consensus_pending_write(const struct consensus *c)
{
    return c->outbox.written < c->outbox.op ? c->outbox.written + 1 : 0;
}

uint64_t consensus_cache_bytes(const struct consensus *c)
{
    return log_cache_bytes(&c->cache);
}

uint64_t consensus_bytes_after(const struct consensus *c, uint64_t after)
{
    return log_cache_bytes_after(&c->cache, after, c->cache.next - 1);
}

uint64_t consensus_voters(const struct consensus *c)
{
    uint64_t mask = 0;
    for (unsigned i = 0; i < libraft_configuration(&c->raft)->n; i++) {
        const struct raft_server *s =
            &libraft_configuration(&c->raft)->servers[i];
        mask |= s->role == RAFT_VOTER ? CLUSTER_NODE_BIT(s->id) : 0;
    }
    return mask;
}

uint64_t consensus_serving(const struct consensus *c)
{
    uint64_t mask = 0;
    for (unsigned i = 0; i < libraft_configuration(&c->raft)->n; i++) {
        const struct raft_server *s =
            &libraft_configuration(&c->raft)->servers[i];
        if (s->role == RAFT_VOTER || is_serving_replica(s)) {
            mask |= CLUSTER_NODE_BIT(s->id);
        }
    }
    return mask;
}

uint64_t consensus_members(const struct consensus *c)
{
    uint64_t mask = 0;
    for (unsigned i = 0; i < libraft_configuration(&c->raft)->n; i++) {
        mask |=
            CLUSTER_NODE_BIT(libraft_configuration(&c->raft)->servers[i].id);
    }
    return mask;
}

void consensus_configuration(const struct consensus *c,
                             struct consensus_config *out)
{
    config_of_raft(libraft_configuration(&c->raft), out);
}
