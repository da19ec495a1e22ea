/* libraft's messages as those of the wire, and back. An append's entries and
 * a snapshot's data are the caller's. */
#include "cluster/raft/internal.h"

void consensus_message_of(const struct raft_message *in,
                          struct consensus_message *m)
{
    *m = (struct consensus_message){.type = (uint8_t)in->type};
    switch (in->type) {
    case RAFT_APPEND_ENTRIES:
        m->version = in->append_entries.version;
        m->term = in->append_entries.term;
        m->index = in->append_entries.prev_log_index;
        m->index_term = in->append_entries.prev_log_term;
        m->other = in->append_entries.leader_commit;
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        m->version = in->append_entries_result.version;
        m->term = in->append_entries_result.term;
        m->index = in->append_entries_result.last_log_index;
        m->other = in->append_entries_result.rejected;
        m->features = in->append_entries_result.features;
        m->capacity = in->append_entries_result.capacity;
        break;
    case RAFT_REQUEST_VOTE:
        m->version = in->request_vote.version;
        m->term = in->request_vote.term;
        m->index = in->request_vote.last_log_index;
        m->index_term = in->request_vote.last_log_term;
        m->other = in->request_vote.candidate_id;
        m->flags = in->request_vote.disrupt_leader ? CONSENSUS_FLAG_YES : 0;
        m->flags |= in->request_vote.pre_vote ? CONSENSUS_FLAG_PRE_VOTE : 0;
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        m->version = in->request_vote_result.version;
        m->term = in->request_vote_result.term;
        m->features = in->request_vote_result.features;
        m->capacity = in->request_vote_result.capacity;
        m->flags =
            in->request_vote_result.vote_granted ? CONSENSUS_FLAG_YES : 0;
        m->flags |=
            in->request_vote_result.pre_vote ? CONSENSUS_FLAG_PRE_VOTE : 0;
        break;
    case RAFT_TIMEOUT_NOW:
        m->version = in->timeout_now.version;
        m->term = in->timeout_now.term;
        m->index = in->timeout_now.last_log_index;
        m->index_term = in->timeout_now.last_log_term;
        break;
    case RAFT_INSTALL_SNAPSHOT:
        break;
    }
}

void consensus_message_to(const struct consensus_message *m, uint64_t node,
                          struct raft_message *out)
{
    bool yes = (m->flags & CONSENSUS_FLAG_YES) != 0;
    bool pre_vote = (m->flags & CONSENSUS_FLAG_PRE_VOTE) != 0;
    *out = (struct raft_message){.server_id = node,
                                 .server_address = CONSENSUS_PEER_ADDRESS};
    switch (m->type) {
    case CONSENSUS_APPEND_RESULT:
        out->type = RAFT_APPEND_ENTRIES_RESULT;
        out->append_entries_result =
            (struct raft_append_entries_result){.version = m->version,
                                                .term = m->term,
                                                .rejected = m->other,
                                                .last_log_index = m->index,
                                                .features = m->features,
                                                .capacity = m->capacity};
        break;
    case CONSENSUS_VOTE:
        out->type = RAFT_REQUEST_VOTE;
        out->request_vote =
            (struct raft_request_vote){.version = m->version,
                                       .term = m->term,
                                       .candidate_id = m->other,
                                       .last_log_index = m->index,
                                       .last_log_term = m->index_term,
                                       .disrupt_leader = yes,
                                       .pre_vote = pre_vote};
        break;
    case CONSENSUS_VOTE_RESULT:
        out->type = RAFT_REQUEST_VOTE_RESULT;
        out->request_vote_result =
            (struct raft_request_vote_result){.version = m->version,
                                              .term = m->term,
                                              .vote_granted = yes,
                                              .pre_vote = pre_vote,
                                              .features = m->features,
                                              .capacity = m->capacity};
        break;
    default:
        out->type = RAFT_TIMEOUT_NOW;
        out->timeout_now =
            (struct raft_timeout_now){.version = m->version,
                                      .term = m->term,
                                      .last_log_index = m->index,
                                      .last_log_term = m->index_term};
        break;
    }
}
