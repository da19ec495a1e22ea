#include "tests/sim/pauses.h"

#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/sequencer.h"
#include "broker/session/publish/publish.h"
#include "tests/sim/sim_mqtt.h"

#include <inttypes.h>
#include <stdio.h>

/* A packet can time out in the gate and in the line, and wait for a dead link
 * in between. */
#define CALM_WAIT_MS (5 * (uint64_t)SEQUENCER_STALL_MS)

static struct {
    uint64_t gates, lines, carries;
    uint64_t pauses[HOLD_COUNT];
} totals;

/* ---- H1 */

/* How often the condition is examined. 0: when it changes, or in every turn. */
static uint64_t interval_ms(enum session_hold why)
{
    if (why == HOLD_ORDER) { /* other connections make room without notice */
        return SESSION_PAUSE_CHECK_MS;
    }
    return why == HOLD_RATE ? RATE_LOOK_MS : 0;
}

void pauses_note(struct mq_conn *c)
{
    if (c->session == NULL) {
        return;
    }
    const uint8_t reasons[] = {c->session->hold, c->session->backpressure};
    for (unsigned i = 0; i < 2; i++) {
        if (reasons[i] != c->pauses.reasons[i]) {
            totals.pauses[reasons[i]]++;
            c->pauses.reasons[i] = reasons[i];
            c->pauses.over_ms[i] = 0;
        }
    }
}

static void check_reason(struct mq_conn *c, enum session_hold why,
                         uint64_t *over_ms)
{
    const struct session_host *h = &c->worker->host;
    if (why == HOLD_NONE || !hold_is_over(c->session, why)) {
        *over_ms = 0;
        if (why == HOLD_SLOW && !h->pausing) {
            sim_fail("H1: no timer ends the pause of connection %" PRIu64,
                     c->token);
        }
        return;
    }
    if (*over_ms == 0) {
        *over_ms = h->now_ms;
    }
    if (h->now_ms - *over_ms >= interval_ms(why)) {
        sim_fail("H1: connection %" PRIu64 " is still paused for '%s', %" PRIu64
                 " ms after that has ended",
                 c->token, hold_name(why), h->now_ms - *over_ms);
    }
}

static void check_input(struct mq_conn *c)
{
    pauses_note(c);
    for (unsigned i = 0; i < 2; i++) {
        check_reason(c, c->pauses.reasons[i], &c->pauses.over_ms[i]);
    }
    if (c->held && !hold_any(c->session)) {
        sim_fail("H1: connection %" PRIu64 " is paused without a reason",
                 c->token);
    }
}

/* ---- H2 and H3 */

/* Whether an event is still to come that wakes its queues. */
static bool awaits_event(const struct session *s)
{
    const struct publisher *p = s->publisher;
    return s->backpressure != HOLD_NONE || s->has_successor ||
           s->subscribing > 0 || p->logged.open > 0 ||
           pending_any(&p->pending, PENDING_LOG) ||
           pending_any(&p->pending, PENDING_MESH);
}

static void check_wakeup(const struct mq_conn *c, const struct sequencer *q)
{
    if (q->is_ready) {
        return;
    }
    if (!awaits_event(c->session)) {
        sim_fail("H2: packets of connection %" PRIu64 " wait for nothing",
                 c->token);
    } else if (q->due_ms != UINT64_MAX && !c->worker->host.pausing) {
        sim_fail("H2: no timer ends the wait of connection %" PRIu64, c->token);
    }
}

/* Simulated hardware has lasting faults of its own, which `calm` ignores. */
static void check_age(struct mq_conn *c, const struct sequencer *q)
{
    const struct session_host *h = &c->worker->host;
    uint64_t *calm_ms = &c->pauses.calm_ms;
    if (!sim_current->calm || c->node->node->hardware != NULL ||
        !host_may_commit(h) || c->session->backpressure != HOLD_NONE) {
        *calm_ms = 0;
        return;
    }
    if (*calm_ms == 0) {
        *calm_ms = h->now_ms;
    }
    const struct sequenced *first[] = {sequencer_first(&q->gate),
                                       sequencer_first(&q->line)};
    for (unsigned i = 0; i < 2; i++) {
        if (first[i] != NULL && h->now_ms > *calm_ms + CALM_WAIT_MS &&
            h->now_ms > first[i]->since_ms + CALM_WAIT_MS) {
            sim_fail("H3: a packet of connection %" PRIu64
                     " stays in the %s of a calm cluster",
                     c->token, i == 0 ? "gate" : "line");
        }
    }
}

/* A wait counts if it outlasts a turn; the carries of one turn count once. */
static void count_waits(struct mq_conn *c, const struct sequencer *q)
{
    struct pause_watch *p = &c->pauses;
    bool has_gate = !list_empty(&q->gate);
    bool has_line = !list_empty(&q->line);
    uint64_t carried = c->session->publisher->logged.carried;
    totals.gates += has_gate && !p->has_gate;
    totals.lines += has_line && !p->has_line;
    totals.carries += carried != p->carried;
    p->has_gate = has_gate;
    p->has_line = has_line;
    p->carried = carried;
}

static bool is_open(const struct mq_conn *c)
{
    return c->session != NULL && !c->closing &&
           c->session->state != SESSION_CLOSING;
}

void pauses_check(struct mq_worker *w)
{
    for (size_t i = 0; i < w->conn_n; i++) {
        struct mq_conn *c = w->conns[i];
        if (!is_open(c)) {
            continue;
        }
        check_input(c);
        const struct sequencer *q = sequencer_of(c->session);
        if (q != NULL) {
            count_waits(c, q);
            check_age(c, q);
        }
        if (q != NULL && c->session->sequencing) {
            check_wakeup(c, q);
        }
    }
}

void pauses_verdict(const struct mq_node *n)
{
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        for (size_t i = 0; i < n->workers[w].conn_n; i++) {
            const struct mq_conn *c = n->workers[w].conns[i];
            if (is_open(c) && c->session->sequencing) {
                sim_fail("H3: packets of connection %" PRIu64
                         " still wait at the end",
                         c->token);
            }
        }
    }
}

void pauses_print_totals(void)
{
    printf("%" PRIu64 " waits in a gate, %" PRIu64 " in a line, %" PRIu64
           " carries; pauses:",
           totals.gates, totals.lines, totals.carries);
    for (enum session_hold why = HOLD_NONE + 1; why < HOLD_COUNT; why++) {
        printf(" %s=%" PRIu64, hold_name(why), totals.pauses[why]);
    }
    printf("\n");
}
