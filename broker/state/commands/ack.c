/* ACK: what receivers have finished. */
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/routing/reports.h"

/* The numbers of a range that can be in flight. */
static void clip(const struct queue *q, const struct command_ack_range *r,
                 uint64_t *from, uint64_t *end)
{
    *from = ring_seek(q, r->first);
    uint64_t last = 0;
    if (__builtin_add_overflow(r->first, r->count, &last) ||
        last > q->handed + 1) {
        last = q->handed + 1;
    }
    *end = last;
}

/* The session shows that it is there. */
static void session_heard(struct machine *m, const struct session *s)
{
    if (groups_held(m->groups) == 0) {
        return;
    }
    LIST_FOREACH_LINK (it, &s->memberships) {
        machine_group_heard(
            m, container_of(it, struct group_member, session_link));
    }
}

static bool ack_session(struct machine *m, const struct command_ack_range *r)
{
    struct session *s = session_by_id(m, r->session);
    if (s == NULL || s->durable == NULL || s->node != m->at.node ||
        s->incarnation != m->at.incarnation || !session_online(m, s)) {
        return false;
    }
    uint64_t from = 0;
    uint64_t end = 0;
    clip(&s->durable->queue, r, &from, &end);
    for (uint64_t seq = from; seq < end;
         seq = ring_seek(&s->durable->queue, seq + 1)) {
        if (r->kind == COMMAND_ACK_DONE) {
            (void)queue_finish(m, s, seq);
        } else if (r->kind == COMMAND_ACK_REFUSED) {
            queue_refuse(m, s, seq, COMMAND_ACK_GROUP_REFUSED);
        } else if (r->kind == COMMAND_ACK_REJECTED) {
            queue_refuse(m, s, seq, COMMAND_ACK_GROUP_REJECTED);
        } else {
            (void)queue_received(m, s, seq);
        }
    }
    queue_hand_over(m, s);
    session_heard(m, s);
    return true;
}

static bool ack_group(struct machine *m, const struct command_ack_range *r)
{
    const struct session *s = session_by_id(m, r->count);
    bool by_client = r->kind != COMMAND_ACK_GROUP_CLAIM &&
                     r->kind != COMMAND_ACK_GROUP_UNSENT;
    if (s != NULL && by_client) {
        session_heard(m, s);
    }
    if (groups_entry(m->groups, r->first) == NULL &&
        lane_stub_find(m->lanes, r->first) == NULL) {
        return false;
    }
    if (r->kind == COMMAND_ACK_GROUP) {
        machine_group_finish(m, r->first, r->count, true);
    } else {
        machine_group_return(m, r->first, r->count, r->kind);
    }
    return true;
}

void machine_do_ack(struct machine *m, const struct command_ack *a,
                    struct machine_result *result)
{
    struct reader r = reader_of(a->ranges);
    struct command_ack_range range;
    bool used = false;
    while (command_ack_next(&r, &range)) {
        if ((range.kind >= COMMAND_ACK_REJECTED &&
             machine_level(m) < RETRY_LEVEL) ||
            (range.kind == COMMAND_ACK_REPORT &&
             machine_level(m) < GROUP_JOBS_LEVEL)) {
            continue;
        }
        if (range.kind == COMMAND_ACK_REPORT) {
            if (reports_is_late_failure(m, range.report)) {
                result->reason = REASON_NO_MATCHING_SUBSCRIBERS;
            }
            machine_group_report(m, range.report);
            used = true;
            continue;
        }
        used |= command_ack_is_group(range.kind) ? ack_group(m, &range)
                                                 : ack_session(m, &range);
    }
    result->ignored = !used;
}
