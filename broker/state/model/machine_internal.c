#include "broker/state/model/machine_internal.h"

#include "base/mem.h"
#include "broker/state/model/held_topics.h"

uint32_t machine_level(const struct machine *m)
{
    return m->level;
}

uint64_t machine_dedup_max(const struct machine *m)
{
    return m->limits.dedup_max != 0 ? m->limits.dedup_max : DEDUP_KEYS_DEFAULT;
}

void machine_result_resolve(struct machine_result *r, bool matched, bool missed)
{
    r->only_unretained &= !missed || matched || r->received;
    if (r->reason != REASON_NO_MATCHING_SUBSCRIBERS) {
        return;
    }
    if (matched) {
        r->reason = REASON_SUCCESS;
    } else if (missed && r->on_miss == MACHINE_MISS_REFUSE) {
        r->reason = REASON_QUOTA_EXCEEDED;
    } else {
        r->missed = missed && r->on_miss == MACHINE_MISS_RELEASE;
    }
}

uint64_t machine_expires(const struct machine *m, uint32_t expiry_s)
{
    if (expiry_s == MACHINE_EXPIRY_NEVER) {
        return 0;
    }
    return m->at.stamp_ms + (uint64_t)expiry_s * 1000;
}

/* Other incarnations have others: the log may still name those. */
static uint64_t volatile_id(struct machine *m)
{
    uint64_t id = 0;
    do {
        id = MACHINE_VOLATILE_BIT |
             (m->at.incarnation & UINT64_C(0xffffff)) << 39 |
             (++m->volatile_ids & ((UINT64_C(1) << 39) - 1));
    } while (session_by_id(m, id) != NULL);
    return id;
}

uint64_t machine_new_id(struct machine *m)
{
    if (m->volatile_apply) {
        return volatile_id(m);
    }
    uint64_t first = (m->at.index + m->id_skip) << 16;
    rows_touch(m->rows, &m->row);
    m->last_id = m->last_id < first ? first : m->last_id + 1;
    return m->last_id;
}

bool machine_is_live(const struct machine *m, uint64_t node,
                     uint64_t incarnation)
{
    return node != 0 && node < MACHINE_NODES && incarnation != 0 &&
           m->nodes[node].incarnation == incarnation;
}

void machine_dropped(struct machine *m, int counter, uint64_t n)
{
    if (n > 0) {
        m->opt.events->dropped(m->opt.ctx, counter, n);
    }
}

void machine_discarded(struct machine *m, struct bytes queue, int counter,
                       uint64_t n)
{
    machine_dropped(m, counter, n);
    if (n > 0 && m->opt.events->discarded != NULL) {
        m->opt.events->discarded(m->opt.ctx, counter, queue, n);
    }
}

void machine_session_dropped(struct machine *m, struct session *s, int counter,
                             uint64_t n)
{
    session_touch(m, s);
    s->durable->queue.dropped += n;
    machine_discarded(m, session_text(s, SESSION_CLIENT_ID), counter, n);
}

void machine_group_dropped(struct machine *m, const struct group *g,
                           int counter, uint64_t n)
{
    struct buf name = {0};
    groups_full(&name, g);
    machine_discarded(m, buf_bytes(&name), counter, n);
    buf_close(&name);
}

void machine_counted(struct machine *m, int counter)
{
    if (m->opt.events->counted != NULL) {
        m->opt.events->counted(m->opt.ctx, counter, 1);
    }
}

struct session **machine_turn(struct machine *m, size_t max)
{
    if (max > m->turn_cap) {
        m->turn =
            mem_grow(m->turn, &m->turn_cap, max, sizeof(struct session *));
    }
    return m->turn;
}

static void finished_add(struct machine *m, const struct machine_finished *f)
{
    m->finished = mem_grow(m->finished, &m->finished_cap, m->finished_count + 1,
                           sizeof *m->finished);
    m->finished[m->finished_count++] = *f;
}

void machine_group_finish(struct machine *m, uint64_t entry, uint64_t consumer,
                          bool late)
{
    finished_add(m, &(struct machine_finished){
                        .entry = entry, .consumer = consumer, .late = late});
}

void machine_group_return(struct machine *m, uint64_t entry, uint64_t session,
                          enum command_ack_kind why)
{
    finished_add(m, &(struct machine_finished){
                        .entry = entry, .session = session, .why = why});
}

void machine_group_abandon(struct machine *m, uint64_t entry, uint64_t session)
{
    finished_add(m, &(struct machine_finished){.entry = entry,
                                               .session = session,
                                               .why = COMMAND_ACK_GROUP_REFUSED,
                                               .abandoned = true});
}

void machine_group_heard(struct machine *m, const struct group_member *gm)
{
    if (gm != NULL && gm->held) {
        finished_add(m, &(struct machine_finished){.member = gm->row.key});
    }
}

void machine_group_resume(struct machine *m, const struct group_member *gm)
{
    finished_add(
        m, &(struct machine_finished){.member = gm->row.key, .resume = true});
}

void machine_group_report(struct machine *m, struct bytes report)
{
    finished_add(m, &(struct machine_finished){.report = report});
}

/* ---- what a session is charged */

void machine_recharge(struct machine *m, struct session *s)
{
    struct holdings *hs = m->quotas->holdings;
    const struct durable *d = s->durable;
    uint64_t bytes = SESSION_PRICE_BYTES +
                     (uint64_t)s->text_len[SESSION_CLIENT_ID] +
                     (uint64_t)s->membership_count * MEMBER_PRICE_BYTES +
                     (s->will != NULL ? message_size(s->will->message) : 0) +
                     (d != NULL ? d->subscription_bytes : 0);
    struct session_charge next = {
        .bytes = (bytes < SESSION_CHARGE_MAX ? bytes : SESSION_CHARGE_MAX) &
                 SESSION_CHARGE_MAX,
        .counts = !s->ended,
        .receives = d != NULL && d->subscription_count > 0,
        .unlogged = (s->row.key & MACHINE_VOLATILE_BIT) != 0,
        .local_bytes = s->charge.local_bytes};
    /* A replay of the log knows nothing of an unlogged session's OPEN. */
    if (!next.unlogged || s->version != 0) {
        next.holder = holdings_acquire(
            hs, holder_login(false, session_text(s, SESSION_USERNAME)));
    }
    session_charge_set(hs, &s->charge, next);
    if (d != NULL && d->queue.lane != NULL) {
        lane_set_holder(d->queue.lane, next.holder);
    }
    if (d != NULL) {
        held_topics_charge(&d->queue, next.holder);
    }
    holdings_release(hs, next.holder);
}

const struct session_charge *machine_session_charge(const struct machine *m,
                                                    uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    return s != NULL ? &s->charge : NULL;
}

/* A snapshot forgets these charges, so more may be taken back than is there. */
void machine_charge_locally(struct machine *m, uint64_t session, int64_t bytes)
{
    struct session *s = bytes != 0 ? session_by_id(m, session) : NULL;
    if (s == NULL) {
        return;
    }
    struct session_charge next = s->charge;
    int64_t sum = bytes + next.local_bytes > 0 ? bytes + next.local_bytes : 0;
    next.local_bytes =
        sum < SESSION_CHARGE_MAX ? (uint32_t)sum : SESSION_CHARGE_MAX;
    session_charge_set(m->quotas->holdings, &s->charge, next);
}
