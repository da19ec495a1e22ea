/* What a member's worker thread does at the higher feature levels. Where the
 * state machine does that itself, these functions do nothing, so that one test
 * serves all levels. The worker has sent every job that was assigned to it. */
#ifndef TESTS_STATE_FIXTURE_WORKER_H
#define TESTS_STATE_FIXTURE_WORKER_H

#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"
#include "tests/broker/state/machine_fixture.h"

static inline void worker_report(struct fixture *f,
                                 const struct group_member *m,
                                 struct command_report report)
{
    struct buf list = {0};
    report.session = m->session;
    report.conn = m->conn;
    report.member = m->row.key;
    command_report_put(&list, &report);
    (void)fixture_apply(
        f, m->node,
        &(struct command){.type = COMMAND_ACK, .ack = {buf_bytes(&list), 1}});
    buf_close(&list);
}

/* Gives the session's member of `g` a fixed window. */
static inline void worker_set_window(struct fixture *f, struct group *g,
                                     uint64_t session, uint32_t window)
{
    const struct group_member *m = groups_member_find(g->groups, g, session);
    if (machine_level(f->m[0]) >= GROUP_JOBS_LEVEL) {
        worker_report(f, m,
                      (struct command_report){.kind = REPORT_PACE,
                                              .serial = m->pace.serial + 1,
                                              .window = window,
                                              .limit = window,
                                              .allowance = window});
    }
}

/* Claims the QoS 2 job that the last command has offered, if there is one. */
static inline void worker_claim(struct fixture *f)
{
    if (effects_of(f, EFFECT_OFFER) > 0) {
        const struct effect e = *effect_at(f, EFFECT_OFFER, 0);
        (void)fixture_ack(f, e.node, COMMAND_ACK_GROUP_CLAIM, 0, e.n,
                          e.session);
    }
}

static inline const struct group_entry *
worker_overdue_job(const struct group_member *m, uint64_t now_ms)
{
    uint64_t timeout_ms = m->group->policy.ack_timeout_s * UINT64_C(1000);
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e =
            container_of(it, struct group_entry, link);
        if (e->number != 0 && !e->parked && timeout_ms != 0 &&
            e->assigned_ms + timeout_ms <= now_ms) {
            return e;
        }
    }
    return NULL;
}

/* Answers one recall or reports one time-out in `g`, which may be NULL. False
 * if there is none. */
static inline bool worker_tick_once(struct fixture *f, const struct group *g)
{
    if (g == NULL) {
        return false;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        const struct group_entry *e = worker_overdue_job(m, f->at.stamp_ms);
        if (m->node == 0 || (e == NULL && !m->recalled)) {
            continue;
        }
        worker_report(f, m,
                      e != NULL
                          ? (struct command_report){.kind = REPORT_TIMED_OUT,
                                                    .job = e->row.key,
                                                    .number = e->number}
                          : (struct command_report){.kind = REPORT_RETURN,
                                                    .epoch = m->returns + 1,
                                                    .number = m->last_number});
        return true;
    }
    return false;
}

/* The number of a persistent session's oldest unfinished message. */
static inline uint64_t worker_oldest_seq(const struct fixture *f,
                                         uint64_t session)
{
    return session_by_id(f->m[0], session)->durable->queue.first;
}

#endif
