#include "broker/session/core/recheck.h"

#include "base/mem.h"
#include "base/wheel.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"

#include <assert.h>

/* A random part of up to a quarter is added to each interval. */
#define JITTER_DIVISOR 4U

/* A round checks each cached combination of QoS and RETAIN, one at a time. */
struct recheck {
    struct wheel_item timer; /* in host_state.rechecks, unless due is 0 */
    uint64_t messages;       /* publisher.messages that the last check covers */
    uint32_t ticket;         /* of the pending request; 0: none */
    uint8_t asked;           /* rights_bit() of the last request */
    uint8_t done;            /* the bits that this round has asked about */
};

static void cancel(struct session *s)
{
    struct recheck *r = s->extra->recheck;
    if (r->timer.due != 0) {
        wheel_remove(host_state(s->host)->rechecks, &r->timer);
    }
    *r = (struct recheck){0};
}

static void schedule(struct session *s, uint64_t delay_ms)
{
    struct host_state *st = host_state(s->host);
    if (st->rechecks == NULL) {
        st->rechecks = wheel_create(s->host->now_ms);
    }
    wheel_add(st->rechecks, &s->extra->recheck->timer,
              s->host->now_ms + delay_ms, s->conn);
}

static void schedule_round(struct session *s, uint64_t messages)
{
    uint32_t interval_ms = rights_recheck_ms(s);
    if (interval_ms == 0) {
        return;
    }
    if (session_extra(s)->recheck == NULL) {
        s->extra->recheck = mem_zalloc(1, sizeof(struct recheck));
    }
    cancel(s);
    s->extra->recheck->messages = messages;
    schedule(s, interval_ms +
                    rand_below(&s->host->rand, interval_ms / JITTER_DIVISOR));
}

void recheck_restart(struct session *s)
{
    schedule_round(s, s->publisher->messages + 1);
}

/* After a denial, the next PUBLISH is authorized like a first one. */
static void conclude(struct session *s, bool denied)
{
    struct recheck *r = s->extra->recheck;
    r->ticket = 0;
    if (denied) {
        s->publisher->allowed &= (uint8_t)~r->asked;
        s->publisher->decided &= (uint8_t)~r->asked;
    }
    schedule(s, 0);
}

static void ask(struct session *s, uint8_t qos, bool retain)
{
    const struct session_access *access = &s->host->access;
    struct recheck *r = s->extra->recheck;
    r->asked = rights_bit(qos, retain);
    r->done |= r->asked;
    const struct session_identity who = session_who(s);
    const struct session_request request = {
        .action = SESSION_ACTION_PUBLISH,
        .topic = buf_bytes(&s->publisher->topic),
        .qos = qos,
        .retain = retain,
    };
    struct session_question question = rights_question(s, &r->ticket);
    question.recheck = true;
    enum session_decision decision =
        access->allow(access->ctx, &who, &request, &question);
    if (decision == SESSION_LATER) {
        host_state(s->host)->rechecks_pending++;
    } else {
        conclude(s, decision == SESSION_DENY);
    }
}

static bool admit_idle_round(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (st->idle_second != h->now_ms / 1000) {
        st->idle_second = h->now_ms / 1000;
        st->idle_rechecks = 0;
    }
    if (st->idle_rechecks * h->workers >= RECHECK_IDLE_RATE_MAX) {
        return false;
    }
    st->idle_rechecks++;
    return true;
}

static void continue_round(struct session *s)
{
    const struct publisher *p = s->publisher;
    if (p->allowed == 0 || p->access_generation != s->host->access_generation) {
        return; /* nothing is cached */
    }
    const struct recheck *r = s->extra->recheck;
    if (r->done == 0 && p->messages <= r->messages &&
        !admit_idle_round(s->host)) {
        schedule_round(s, p->messages);
        return;
    }
    uint8_t left = p->allowed & (uint8_t)~r->done;
    for (uint8_t qos = 0; qos <= 2; qos++) {
        bool retain = (left & rights_bit(qos, true)) != 0;
        if (retain || (left & rights_bit(qos, false)) != 0) {
            ask(s, qos, retain);
            return;
        }
    }
    schedule_round(s, p->messages);
}

void recheck_run(struct session_host *h)
{
    struct host_state *st = host_state(h);
    while (st->rechecks != NULL &&
           st->rechecks_pending * h->workers < RECHECK_PENDING_MAX) {
        struct wheel_item *timer = wheel_pop(st->rechecks, h->now_ms);
        if (timer == NULL) {
            return;
        }
        timer->due = 0;
        continue_round(session_by_conn(h, timer->order));
    }
}

void recheck_answered(struct session_host *h, const struct exchange_access *x)
{
    assert(x->recheck && host_state(h)->rechecks_pending > 0);
    host_state(h)->rechecks_pending--;
    struct session *s = session_by_conn(h, x->conn);
    if (s != NULL && s->extra->recheck->ticket == x->ticket) {
        conclude(s, x->reason == REASON_NOT_AUTHORIZED);
    }
}

void recheck_close(struct session *s)
{
    if (s->extra->recheck != NULL) {
        cancel(s);
        mem_free(s->extra->recheck);
    }
}
