/* When elections begin: before the election timeout if the connection to the
 * leader closes, and after it while slow disks store the votes of the last one.
 *
 * A closed connection does not prove that the leader is dead. It only makes
 * this node grant pre-votes and ask for them. A voter that still has its
 * connection refuses, so one broken link deposes no leader. Leases do not
 * depend on the time of an election, and are not shortened. */
#include "cluster/raft/internal.h"

enum {
    FIRST_DELAY_MS = 2,       /* for the other voters to notice it too */
    RANK_DELAY_MS = 10,       /* between two voters, so that one goes first */
    EXTRA_WAIT_MAX_MS = 8000, /* for the other nodes' votes */
};

void consensus_link_closed(struct consensus *c, uint64_t node)
{
    bool again =
        node == c->lost.id && c->lost.term == raft_current_term(&c->raft);
    if (node != libraft_leader(&c->raft) && !again) {
        return;
    }
    uint64_t before = consensus_voters(c) & c->linked &
                      ~CLUSTER_NODE_BIT(node) &
                      (CLUSTER_NODE_BIT(c->opt.id) - 1);
    uint64_t rank = (uint64_t)__builtin_popcountll(before);
    c->lost = (struct lost_leader){.id = node,
                                   .term = raft_current_term(&c->raft),
                                   .stand_at = c->now + FIRST_DELAY_MS +
                                               rank * RANK_DELAY_MS};
}

static bool is_lost(const struct consensus *c)
{
    return c->lost.id != 0 && !c->lost.is_back;
}

bool election_leader_is_silent(const struct consensus *c)
{
    return is_lost(c) || c->now - c->leader_heard >= c->opt.election_ms;
}

/* libraft's candidate has forgotten its leader, and grants every pre-vote. */
bool election_ignores(const struct consensus *c,
                      const struct raft_request_vote *v)
{
    return v->pre_vote && libraft_state(&c->raft) == RAFT_CANDIDATE &&
           c->lost.is_back && !election_leader_is_silent(c);
}

void election_link_opened(struct consensus *c, uint64_t node)
{
    if (node == c->lost.id) {
        c->lost.stand_at = 0;
        c->lost.is_back = true;
    }
}

static uint64_t capped(uint64_t wait_ms)
{
    return wait_ms < EXTRA_WAIT_MAX_MS ? wait_ms : EXTRA_WAIT_MAX_MS;
}

void election_vote_cast(struct consensus *c, uint64_t op)
{
    const struct ballot *last = &c->ballot;
    uint64_t backoff_ms =
        last->undecided ? capped(2 * last->backoff_ms + c->opt.election_ms) : 0;
    c->ballot = (struct ballot){.term = raft_current_term(&c->raft),
                                .op = op,
                                .cast_at = c->now,
                                .backoff_ms = backoff_ms,
                                .undecided = true};
}

void election_written(struct consensus *c, uint64_t op)
{
    if (c->ballot.op != 0 && op >= c->ballot.op) {
        c->ballot.op = 0;
        c->ballot.write_ms = c->now - c->ballot.cast_at;
    }
}

void election_decided(struct consensus *c)
{
    c->ballot = (struct ballot){0};
}

/* H9: libraft's timer starts with the vote, but nothing is sent until that is
 * durable. The other voters' disks probably take as long again. If they take
 * longer, the election fails, and the wait doubles for the next one. A voter
 * waits like a candidate, or it would interrupt the one that it has chosen. */
uint64_t election_timeout_at(const struct consensus *c)
{
    const struct ballot *b = &c->ballot;
    uint64_t due = raft_timeout(&c->raft);
    if (b->term != raft_current_term(&c->raft)) {
        return due;
    }
    return b->op != 0 ? UINT64_MAX
                      : due + b->write_ms + capped(b->write_ms + b->backoff_ms);
}

uint64_t election_due(const struct consensus *c)
{
    /* libraft lets no follower stand while it is writing entries. */
    bool may_stand = c->lost.stand_at != 0 &&
                     c->lost.term == raft_current_term(&c->raft) &&
                     libraft_last_stored(&c->raft) >= consensus_last(c);
    return may_stand ? c->lost.stand_at : UINT64_MAX;
}

void election_start_if_due(struct consensus *c)
{
    c->ballot.term = 0; /* pre-votes repeat at the usual rate */
    if (c->now >= election_due(c)) {
        c->lost.stand_at = 0;
        libraft_expire_election_timer(&c->raft);
    }
    /* H8: libraft repeats a lost election without a pre-vote. A loser that is
     * cut off from the winner would raise its term, and depose the winner
     * whenever their link returns. */
    if (libraft_state(&c->raft) == RAFT_CANDIDATE &&
        c->now >= raft_timeout(&c->raft)) {
        libraft_return_to_pre_vote(&c->raft);
    }
}

/* A candidate with a shorter log cannot get this node's vote. If the leader is
 * silent here too, this node does not wait for its random timeout, so that a
 * lagging follower does not delay the election. */
static void hurry(struct consensus *c)
{
    if (is_lost(c) && !c->lost.has_yielded) {
        c->lost.stand_at = c->now;
    } else if (libraft_state(&c->raft) == RAFT_FOLLOWER &&
               c->now - c->leader_heard >= c->opt.election_ms / 2) {
        libraft_set_follower_timeout(&c->raft, c->opt.election_ms);
    }
}

void election_vote_requested(struct consensus *c,
                             const struct raft_request_vote *v)
{
    uint64_t term = consensus_last_term(c);
    uint64_t last = consensus_last(c);
    if (v->last_log_term < term ||
        (v->last_log_term == term && v->last_log_index < last)) {
        hurry(c);
        return;
    }
    c->lost.stand_at = 0;
    c->lost.has_yielded = true;
    /* Several followers can be hurried at once. One with a longer log refuses
     * this node's pre-vote, so break_tie() does not make it yield. Among five
     * voters, both could win the pre-vote and then split the vote. */
    bool ahead = v->last_log_term > term || v->last_log_index > last;
    if (ahead && v->pre_vote && libraft_state(&c->raft) == RAFT_CANDIDATE) {
        c->yields_until = c->now + c->opt.heartbeat_ms;
    }
}
