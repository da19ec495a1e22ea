/* What clients receive: in order, once, and all that they were promised. */
#include "tests/sim/sim_mqtt.h"

#include "base/mem.h"

typedef unsigned long long ull;

/* ---- deliveries */

static void note(struct mq_held **list, size_t *n, size_t *cap, uint16_t id,
                 uint64_t message)
{
    *list = mem_grow(*list, cap, *n + 1, sizeof(**list));
    (*list)[(*n)++] = (struct mq_held){id, message};
}

static struct mq_held *find(struct mq_held *list, size_t n, uint16_t id)
{
    for (size_t i = 0; i < n; i++) {
        if (list[i].id == id) {
            return &list[i];
        }
    }
    return NULL;
}

/* First deliveries of one publisher on one topic come in the order of the log.
 */
static void check_order(struct mq_shared *s, struct mq_client *c,
                        const struct mq_message *m, uint64_t number,
                        uint32_t rank)
{
    uint32_t *last = &c->last[m->publisher][m->topic][m->qos];
    if (rank <= *last) {
        sim_fail("%s gets message %llu of %s on %s at QoS %u out of order",
                 mq_role_of(s, c)->id, (ull)number, mq_roles[m->publisher].id,
                 mq_topics[m->topic], m->qos);
    }
    *last = rank;
}

/* Who stays connected gets all that was sent since its SUBACK, on a topic in
 * the order of the publisher's connection: nothing was left out before this. */
static void take_watched(const struct mq_shared *s, struct mq_client *c,
                         const struct mq_message *m, uint64_t number)
{
    const struct mq_message *before = &s->messages[m->before];
    if (u64map_put(&c->seen, number, c) != NULL && !m->resent) {
        sim_fail("%s gets message %llu again", mq_role_of(s, c)->id,
                 (ull)number);
    }
    bool due = m->before != 0 && before->conn == m->conn && !before->resent &&
               before->at > c->subs[0].acked_at && c->subs[0].acked_at != 0;
    if (due && m->qos > 0 && u64map_get(&c->seen, m->before) == NULL) {
        sim_fail("%s gets message %llu on %s, but not message %llu before it",
                 mq_role_of(s, c)->id, (ull)number, mq_topics[m->topic],
                 (ull)m->before);
    }
}

/* A PUBLISH that it cannot tell from a new one. */
static void take_new(struct mq_shared *s, struct mq_client *c,
                     const struct mq_packet *p)
{
    const struct mq_role *role = mq_role_of(s, c);
    if (p->message == 0) {
        sim_fail("%s gets a message that had expired", role->id);
    }
    struct mq_message *m = mq_message(s, p->message);
    bool group = mq_matches("g/#", m->topic);
    uintptr_t times = (uintptr_t)u64map_get(&c->seen, p->message);
    sim_totals.delivered++;
    if (p->retain || role->wild) {
        return;
    }
    if (role->stays) {
        take_watched(s, c, m, p->message);
        return;
    }
    (void)u64map_put(&c->seen, p->message, (void *)(times + 1));
    if (m->topic == MQ_TOPIC_S) {
        if (m->group_seen && m->qos == 2 && !s->group.repeats_qos2) {
            sim_fail("message %llu came twice to the group", (ull)p->message);
        }
        m->group_seen = true;
        return;
    }
    if (group) {
        mq_group_take(s, c->conn->token, p->message);
        return;
    }
    if (times > 0) {
        if (p->qos == 2) {
            sim_fail("%s gets QoS 2 message %llu twice", role->id,
                     (ull)p->message);
        } else if (!p->dup && m->routed == 1 &&
                   !(m->set_aside && role == &mq_roles[0])) {
            sim_fail("%s gets message %llu again without DUP", role->id,
                     (ull)p->message);
        }
        return;
    }
    uintptr_t want = (uintptr_t)u64map_get(&c->expected, p->message);
    if (want == 0 || (want & 3) != p->qos) {
        sim_fail("%s gets message %llu on %s at QoS %u, expected is %d",
                 role->id, (ull)p->message, mq_topics[m->topic], p->qos,
                 want == 0 ? -1 : (int)(want & 3));
    }
    check_order(s, c, m, p->message, (uint32_t)(want >> 2));
}

static void in_use(struct mq_shared *s, struct mq_client *c,
                   const struct mq_held *h, const struct mq_packet *p)
{
    if (h->message != p->message) {
        sim_fail("%s gets message %llu with id %u, which message %llu has",
                 mq_role_of(s, c)->id, (ull)p->message, p->id, (ull)h->message);
    }
}

void mq_take_publish(struct mq_shared *s, struct mq_client *c,
                     const struct mq_packet *p)
{
    struct mq_held *held = find(c->held, c->held_n, p->id);
    struct mq_held *unacked = find(c->unacked, c->unacked_n, p->id);
    if (unacked != NULL) {
        in_use(s, c, unacked, p);
        return;
    }
    if (held != NULL) {
        in_use(s, c, held, p);
        mq_write_ack(c->conn, PACKET_PUBREC, p->id);
        return;
    }
    take_new(s, c, p);
    if (p->qos == 0) {
        return;
    }
    if (p->qos == 2) {
        note(&c->held, &c->held_n, &c->held_cap, p->id, p->message);
        mq_write_ack(c->conn, PACKET_PUBREC, p->id);
    } else {
        note(&c->unacked, &c->unacked_n, &c->unacked_cap, p->id, p->message);
    }
    size_t under_way = c->held_n + c->unacked_n;
    if (c->unacked_n > mq_role_of(s, c)->receive_max) {
        sim_fail("%s has %zu messages under way", mq_role_of(s, c)->id,
                 under_way);
    }
}

static void release_holder(struct mq_shared *s, struct mq_client *c,
                           uint64_t message)
{
    struct mq_message *m = mq_message(s, message);
    if (m->holder == c->conn->token) {
        m->holder = 0;
    }
}

void mq_take_pubrel(struct mq_shared *s, struct mq_client *c,
                    const struct mq_packet *p)
{
    struct mq_held *h = find(c->held, c->held_n, p->id);
    if (h != NULL) {
        release_holder(s, c, h->message);
        mq_message(s, h->message)->group_acked = true;
        *h = c->held[--c->held_n];
    }
    mq_write_ack(c->conn, PACKET_PUBCOMP, p->id);
}

/* Some now, some later: the order is its own. */
void mq_acknowledge(struct mq_shared *s, struct mq_client *c,
                    struct rand *random, bool calm)
{
    size_t kept = 0;
    for (size_t i = 0; i < c->unacked_n; i++) {
        struct mq_held h = c->unacked[i];
        if (!calm && rand_below(random, 4) == 0) {
            c->unacked[kept++] = h;
            continue;
        }
        release_holder(s, c, h.message);
        struct mq_message *m = mq_message(s, h.message);
        bool job = mq_matches("g/#", m->topic);
        if (job && s->group.rejected && h.message % 13 == 0) {
            mq_write_rejection(c->conn, h.id);
        } else if (!job || !s->group.poisoned || h.message % 11 != 0) {
            m->group_acked = true;
            mq_write_ack(c->conn, PACKET_PUBACK, h.id);
        }
    }
    c->unacked_n = kept;
}

/* ---- the end */

static void keeper_verdict(struct mq_shared *s, unsigned i)
{
    struct mq_client *c = &s->clients[i];
    size_t cursor = 0;
    uint64_t number = 0;
    const void *want = NULL;
    while ((want = u64map_next(&c->expected, &cursor, &number)) != NULL) {
        const struct mq_message *m = mq_message(s, number);
        if (u64map_get(&c->seen, number) == NULL) {
            sim_fail("%s never got message %llu (QoS %d) of %s on %s",
                     mq_roles[i].id, (ull)number, (int)((uintptr_t)want & 3),
                     mq_roles[m->publisher].id, mq_topics[m->topic]);
        }
    }
}

/* What was answered while all who want it were there came to them. In a group
 * one of QoS 2 may have begun with a member whose node died: nobody else gets
 * it. mq_group_verdict() expects more of a group that is not in memory. */
static void transient_verdict(struct mq_shared *s, unsigned i, uint64_t number)
{
    const struct mq_role *role = &mq_roles[i];
    const struct mq_client *c = &s->clients[i];
    struct mq_message *m = &s->messages[number];
    uint64_t since = c->subs[0].acked_at;
    if (!m->answered || m->resent || since == 0 || m->at < since ||
        !mq_matches(role->subs[0].filter, m->topic)) {
        return;
    }
    bool lost = role->stays ? u64map_get(&c->seen, number) == NULL
                            : m->qos == 1 && m->topic == MQ_TOPIC_S &&
                                  mq_clean_group_is_in_memory() &&
                                  m->at > s->left && !m->group_seen;
    if (lost && !role->stays && m->routed > 0 && s->log.group_dropped > 0) {
        /* The operator has declared this group too, and given it limits. */
        s->group.unseen++;
        m->group_seen = true; /* for the other members: counted */
    } else if (lost) {
        sim_fail("%s was there, but never got message %llu on %s", role->id,
                 (ull)number, mq_topics[m->topic]);
    }
}

void mq_clients_verdict(struct mq_shared *s)
{
    for (uint64_t number = 1; number <= s->message_n; number++) {
        const struct mq_message *m = &s->messages[number];
        if (m->will == MQ_WILL_DUE && m->routed != 1 && !m->refused) {
            sim_fail("will %llu of %s was never published", (ull)number,
                     mq_roles[m->publisher].id);
        }
        for (unsigned i = 0; i < MQ_CLIENTS; i++) {
            transient_verdict(s, i, number);
        }
    }
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        if (mq_roles[i].keeps) {
            keeper_verdict(s, i);
        }
    }
    mq_group_verdict(s);
}
