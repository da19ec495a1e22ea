#include "broker/state/ground/groups/handover.h"

#include "base/hash.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/store/row_list.h"

#include <assert.h>

/* A full successor is asked again after so long, if it has a consumer or not.
 */
#define RETRY_SERVED_MS   200U
#define RETRY_UNSERVED_MS 5000U
/* Old and new workers run side by side for at most this long in a deploy. */
#define DEPLOY_OVERLAP_MS 3600000U

/* ---- checks */

static bool is_of_sink_or_stream(const struct group *g)
{
    return g->policy.sink || g->policy.stream;
}

enum handover_refusal handover_check_end(const struct group *g, bool undeclares)
{
    if (g == NULL) {
        return HANDOVER_NO_GROUP;
    }
    if (is_of_sink_or_stream(g)) {
        return HANDOVER_OF_SINK_OR_STREAM;
    }
    if (g->member_count > 0) {
        return HANDOVER_HAS_MEMBERS;
    }
    return g->policy.declared && !undeclares ? HANDOVER_DECLARED
                                             : HANDOVER_ALLOWED;
}

/* NULL if no client has joined, and the policy names no tenant. */
static const struct holder *tenant_of(const struct group *g)
{
    return holder_tenant(g->policy.tenant.len > 0 ? g->charge.holder
                                                  : g->charge.creator);
}

static uint64_t hash_of(struct holder_id login)
{
    return hash_stable(login.kind, login.name.p, login.name.len);
}

bool handover_is_within_tenant(const struct group *g,
                               const struct group *successor)
{
    const struct holder *from = tenant_of(g);
    const struct holder *to = tenant_of(successor);
    if (from == NULL || to == NULL || from == to) {
        return true;
    }
    /* A group stays its creator's, although its workers change their login. */
    return g->policy.tenant.len == 0 && successor->policy.tenant.len == 0 &&
           g->life.worker_login ==
               hash_of(holder_id_of(successor->charge.creator));
}

enum handover_refusal handover_check_move(const struct group *g,
                                          const struct group *successor,
                                          bool undeclares)
{
    enum handover_refusal refusal = handover_check_end(g, undeclares);
    if (refusal != HANDOVER_ALLOWED) {
        return refusal;
    }
    if (successor == NULL || successor == g) {
        return successor == NULL ? HANDOVER_NO_SUCCESSOR : HANDOVER_SAME_GROUP;
    }
    if (is_of_sink_or_stream(successor)) {
        return HANDOVER_OF_SINK_OR_STREAM;
    }
    if (g->stream.reads || successor->stream.reads) {
        return HANDOVER_READS_STREAM;
    }
    if (!successor->durable) {
        return HANDOVER_TRANSIENT_SUCCESSOR;
    }
    return handover_is_within_tenant(g, successor) ? HANDOVER_ALLOWED
                                                   : HANDOVER_OTHER_TENANT;
}

/* Groups and bodies take their numbers from one sequence. A group that still
 * has a job from before the other one began has only had visitors since. */
bool handover_has_worked_beside(const struct group *g,
                                const struct group *other)
{
    const struct group_entry *first = ordered_at(&g->waiting, ordered_first());
    uint64_t until_ms = g->life.last_worker_ms;
    return other->life.had_worker &&
           (first == NULL || first->body->row.key > other->row.key) &&
           until_ms > g->life.first_worker_ms + DEPLOY_OVERLAP_MS &&
           until_ms > other->life.first_worker_ms + DEPLOY_OVERLAP_MS;
}

enum handover_fate handover_fate_of(const struct group *successor,
                                    bool keeps_copies, uint64_t id,
                                    const struct message_parts *message)
{
    if (successor == NULL ||
        !topic_matches(successor->filter, message->topic)) {
        return HANDOVER_REST;
    }
    uint64_t max_bytes = successor->policy.max_bytes;
    if (max_bytes != 0 && message_parts_size(message) > max_bytes) {
        return HANDOVER_REST;
    }
    /* A replayed dead letter has a new body, but went to only one group. */
    uint64_t original = identity_tag_decode(message->publisher).original.number;
    if (id < successor->row.key ||
        (original != 0 && original < successor->row.key)) {
        return HANDOVER_MOVES;
    }
    /* A group does not receive the dead letters that it publishes itself. */
    bool may_lack = original != 0 ||
                    message->published_ms <= successor->life.gap_ms ||
                    bytes_equal(message->topic, successor->policy.dead_letter);
    return may_lack || keeps_copies ? HANDOVER_REST : HANDOVER_COPY;
}

/* NULL if it has none, or if that one has ended. */
static struct group *successor_of(const struct group *g)
{
    struct group *successor = groups_get(g->groups, g->life.handover.successor);
    return successor != NULL && successor->durable ? successor : NULL;
}

static enum handover_fate fate_of_entry(const struct group_entry *e)
{
    const struct message_parts message = message_parts_of(e->body->message);
    return handover_fate_of(successor_of(e->group),
                            e->group->life.handover.keeps_copies,
                            e->body->row.key, &message);
}

bool handover_is_copy(const struct group_entry *e)
{
    return e->group->life.handover.active && fate_of_entry(e) == HANDOVER_COPY;
}

const struct ordered *handover_groups(const struct groups *gs)
{
    return &gs->handing;
}

/* ---- changes */

void handover_begin(struct group *g, const struct group *successor,
                    bool discards)
{
    struct groups *gs = g->groups;
    assert(gs->level >= QUEUE_LIFE_LEVEL && g->member_count == 0);
    groups_linger_cancel(gs, g);
    rows_touch(gs->rows, &g->row);
    g->durable = false;
    g->keeps_backlog = false;
    g->life.refuses_until_ms = 0;
    /* A reader ends in its own way, because its stream has the messages. */
    if (!g->stream.reads || discards) {
        g->life.handover = (struct group_handover){
            .successor = successor != NULL ? successor->row.key : 0,
            .active = true,
            .discards = discards,
            .keeps_copies =
                successor != NULL && handover_has_worked_beside(g, successor)};
        row_list_set(&gs->handing, &g->row, true);
    }
    gs->events.changed(gs->events.ctx, g, NULL, true);
}

void handover_note_member(const struct group_member *m, struct holder_id login)
{
    struct group *g = m->group;
    if (g->groups->level >= QUEUE_LIFE_LEVEL && m->qos > 0) {
        rows_touch(g->groups->rows, &g->row);
        g->life.worker_login = hash_of(login);
    }
}

static void advance(struct group *g, uint64_t *time_ms, uint64_t to_ms)
{
    if (g->groups->level >= QUEUE_LIFE_LEVEL && *time_ms < to_ms) {
        rows_touch(g->groups->rows, &g->row);
        *time_ms = to_ms;
    }
}

void handover_note_gap(struct group *g)
{
    if (g->durable) {
        advance(g, &g->life.gap_ms, g->groups->now_ms);
    }
}

void handover_note_missed(struct group *g)
{
    advance(g, &g->life.missed_ms, g->groups->now_ms);
    handover_note_gap(g);
}

/* A new group needs the time too, because PASS renumbers an older message. */
void handover_note_durable(struct group *g)
{
    uint64_t now_ms = g->groups->now_ms;
    bool is_new = g->created_index == g->groups->index && now_ms > 0;
    handover_cancel(g);
    advance(g, &g->life.gap_ms, is_new ? now_ms - 1 : now_ms);
    if (g->groups->level >= BRIDGE_INCOMING_LEVEL) {
        advance(g, &g->life.durable_ms, now_ms);
    }
}

void handover_cancel(struct group *g)
{
    if (g->life.handover.active) {
        rows_touch(g->groups->rows, &g->row);
        g->life.handover = (struct group_handover){0};
        row_list_set(&g->groups->handing, &g->row, false);
        groups_group_arm(g->groups, g);
    }
}

bool handover_waits(const struct group *g)
{
    const struct group_handover *h = &g->life.handover;
    return h->active &&
           (h->retry_ms > g->groups->now_ms || g->gate.release_ms != 0);
}

static void move(struct groups *gs, struct group_entry *e,
                 struct group *successor)
{
    struct group *g = e->group;
    uint64_t delay_ms =
        successor->online > 0 ? RETRY_SERVED_MS : RETRY_UNSERVED_MS;
    if (gs->events.adopt(gs->events.ctx, successor, e)) {
        groups_remove(gs, e);
        return;
    }
    rows_touch(gs->rows, &g->row);
    g->life.handover.retry_ms = gs->now_ms + delay_ms;
    groups_group_arm(gs, g);
}

void handover_entry(struct groups *gs, struct group_entry *e)
{
    const struct group_handover *h = &e->group->life.handover;
    assert(h->active && e->member == NULL);
    struct group *successor = successor_of(e->group);
    /* Jobs that were meant for a successor that has ended are not discarded. */
    bool discards = h->discards && (successor != NULL || h->successor == 0);
    enum handover_fate fate = fate_of_entry(e);
    if (fate == HANDOVER_MOVES) {
        move(gs, e, successor);
    } else if (fate == HANDOVER_COPY || discards) {
        groups_delete(gs, e);
    } else {
        groups_entry_bury(gs, e, LETTER_NO_CONSUMER, 0);
    }
}
