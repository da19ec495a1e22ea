/* Every use of a private field of libraft's `struct raft`, and the accessors
 * that libraft does not declare for a const object. README.md lists what to
 * check in a new version. Owner: the cluster thread. */
#ifndef CLUSTER_RAFT_LIBRAFT_H
#define CLUSTER_RAFT_LIBRAFT_H

#include <assert.h>
#include <raft.h>

/* ---- accessors; they only read */

static inline enum raft_state libraft_state(const struct raft *r)
{
    return raft_state((struct raft *)r);
}

/* 0 if it is unknown, and on a leader that is handing over. */
static inline raft_id libraft_leader(const struct raft *r)
{
    raft_id id = 0;
    const char *address = NULL;
    raft_leader((struct raft *)r, &id, &address);
    return id;
}

/* ---- private fields */

/* The latest one, committed or not. Valid until the next raft_step(). */
static inline const struct raft_configuration *
libraft_configuration(const struct raft *r)
{
    return &r->configuration;
}

static inline bool libraft_configuration_is_committed(const struct raft *r)
{
    return r->configuration_uncommitted_index == 0;
}

/* The index before the first entry of the log. */
static inline raft_index libraft_log_offset(const struct raft *r)
{
    return r->trail.offset;
}

/* The last index that was reported as durable. */
static inline raft_index libraft_last_stored(const struct raft *r)
{
    return r->last_stored;
}

static inline raft_index libraft_snapshot_index(const struct raft *r)
{
    return r->trail.snapshot.index;
}

static inline raft_term libraft_snapshot_term(const struct raft *r)
{
    return r->trail.snapshot.term;
}

static inline bool libraft_is_installing(const struct raft *r)
{
    return r->snapshot.installing;
}

/* Replaces a follower's random timeout, until libraft draws the next one. */
static inline void libraft_set_follower_timeout(struct raft *r, unsigned ms)
{
    assert(raft_state(r) == RAFT_FOLLOWER);
    r->follower_state.randomized_election_timeout = ms;
}

/* The next RAFT_TIMEOUT starts an election, and draws a new timeout. */
static inline void libraft_expire_election_timer(struct raft *r)
{
    if (raft_state(r) == RAFT_CANDIDATE) {
        r->candidate_state.randomized_election_timeout = 0;
    } else {
        libraft_set_follower_timeout(r, 0);
    }
}

/* Makes a candidate's next election begin with a pre-vote. Call it directly
 * before the timeout that starts that election. */
static inline void libraft_return_to_pre_vote(struct raft *r)
{
    assert(raft_state(r) == RAFT_CANDIDATE);
    r->candidate_state.in_pre_vote = true;
    r->candidate_state.disrupt_leader = false;
}

static inline void libraft_disable_tracing(struct raft *r)
{
    r->tracer = NULL;
}

#endif
