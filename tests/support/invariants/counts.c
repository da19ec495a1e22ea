/* Recounts the totals that the limits are compared with. */
#include "tests/support/invariants/checks.h"

#include "broker/mqtt/bridge_names.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/model/session_mark.h"
#include "broker/state/model/session_users.h"

/* ---- sessions */

static const char *check_queue(const struct queue *q)
{
    struct queue sum = {0};
    for (uint64_t seq = ring_seek(q, 0); seq < q->next;
         seq = ring_seek(q, seq + 1)) {
        const struct entry *e = entry_at(q, seq);
        if (e == NULL) {
            continue;
        }
        uint64_t bytes = message_size(e->body->message);
        bool is_outside = (e->flags & (ENTRY_TAKEN | ENTRY_JOB)) != 0;
        sum.taken += (e->flags & ENTRY_TAKEN) != 0;
        if (seq > q->handed) {
            sum.waiting++;
            sum.waiting_bytes += bytes;
        } else {
            sum.inflight++;
            sum.outside += is_outside;
            sum.inflight_bytes += is_outside ? 0 : bytes;
        }
    }
    EXPECT(q->waiting == sum.waiting && q->waiting_bytes == sum.waiting_bytes);
    EXPECT(q->inflight == sum.inflight);
    EXPECT(q->inflight_bytes == sum.inflight_bytes);
    EXPECT(q->taken == sum.taken && q->outside == sum.outside);
    return NULL;
}

static const char *check_session(const struct session *s)
{
    size_t memberships = 0;
    LIST_FOREACH_LINK (it, &s->memberships) {
        const struct group_member *m =
            container_of(it, struct group_member, session_link);
        EXPECT(m->session == s->row.key);
        memberships += !m->leaving;
    }
    EXPECT(s->membership_count == memberships);
    if (s->durable == NULL) {
        return NULL;
    }
    size_t subscriptions = 0;
    LIST_FOREACH_LINK (it, &s->durable->subscriptions) {
        subscriptions++;
    }
    EXPECT(s->durable->subscription_count == subscriptions);
    return check_queue(&s->durable->queue);
}

static bool count_subscription(void *ctx, const struct machine_subscription *s)
{
    ((uint64_t *)ctx)[s->qos]++;
    return true;
}

static bool is_under(const struct machine *m, const struct session *s,
                     struct bytes user)
{
    return pairs_between(&m->sessions.by_user,
                         session_users_key(user, s->row.key),
                         session_users_key(user, s->row.key + 1)) == 1;
}

/* The indexes that the API's lists count with. */
static const char *check_list_counts(const struct machine *m)
{
    uint64_t listed[2][3] = {0};
    uint64_t users = 0;
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        const struct session *s = container_of(it, struct session, all);
        const struct bytes user = session_text(s, SESSION_USERNAME);
        machine_subscriptions_list(m, s->row.key, count_subscription,
                                   listed[s->durable != NULL]);
        if (!s->ended &&
            !bridge_is_incoming_id(session_text(s, SESSION_CLIENT_ID))) {
            EXPECT(is_under(m, s, user) && is_under(m, s, (struct bytes){0}));
            users += user.len > 0 ? 2 : 1;
        }
    }
    EXPECT(m->sessions.by_user.count == users);
    uint64_t counted[2][3];
    EXPECT(!machine_subscriptions_count(m, counted) ||
           memcmp(counted, listed, sizeof listed) == 0);
    return NULL;
}

static const char *check_mark(const struct sessions *ss)
{
    bool is_before = ss->mark.last != &ss->all;
    uint64_t rank = 0;
    LIST_FOREACH_LINK (it, &ss->all) {
        const struct session *s = container_of(it, struct session, all);
        EXPECT(s->before_mark == is_before);
        rank += is_before ? session_count_subscriptions(s) : 0;
        is_before &= it != ss->mark.last;
    }
    EXPECT(!is_before && ss->mark.rank == rank);
    return NULL;
}

static const char *check_sessions(const struct machine *m)
{
    struct sessions sum = {0};
    uint64_t named = 0;
    uint64_t entries = 0;
    uint64_t subscriptions = 0;
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        const struct session *s = container_of(it, struct session, all);
        CHECK(check_session(s));
        sum.count++;
        sum.online += s->node != 0;
        sum.volatile_named += s->named && session_volatile(s);
        named += s->named;
        if (s->durable != NULL) {
            sum.durable++;
            entries += queue_count(&s->durable->queue);
            subscriptions += s->durable->subscription_count;
        }
    }
    EXPECT(m->sessions.count == sum.count);
    EXPECT(m->sessions.online == sum.online);
    EXPECT(m->sessions.durable == sum.durable);
    EXPECT(m->sessions.volatile_named == sum.volatile_named);
    EXPECT(m->sessions.by_name.count == named);
    EXPECT(m->entries == entries);
    EXPECT(m->subs.subscriptions == subscriptions);
    CHECK(check_mark(&m->sessions));
    return check_list_counts(m);
}

/* ---- how groups are linked to the rest */

static const char *check_links(const struct machine *m)
{
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(m->groups, &cursor)) != NULL) {
        const struct filter *f = filter_find(m, g->filter);
        EXPECT(f != NULL && g->filter_place >= 1 &&
               g->filter_place <= f->group_count);
        EXPECT(f->groups[g->filter_place - 1] == g->row.key);
        EXPECT((g->filter_place <= f->resting_count) == filter_group_rests(g));
    }
    cursor = 0;
    const struct entry *e = NULL;
    while ((e = id_index_next(&m->group_entries, &cursor)) != NULL) {
        EXPECT((e->flags & (ENTRY_GROUP | ENTRY_TAKEN)) == ENTRY_GROUP);
        EXPECT(entry_at(&e->session->durable->queue, e->seq) == e);
    }
    return NULL;
}

/* ---- messages */

struct body_sums {
    uint64_t bytes, queued, queued_bytes;
};

static void count_body(void *ctx, const struct row *row)
{
    struct body_sums *sum = ctx;
    const struct body *body = container_of(row, const struct body, row);
    uint64_t bytes = message_size(body->message);
    sum->bytes += bytes;
    sum->queued += body->queued;
    sum->queued_bytes += (uint64_t)body->queued * BODIES_ENTRY_BYTES +
                         (body->queued > 0 ? BODIES_BODY_BYTES + bytes : 0);
}

static const char *check_bodies(const struct machine *m)
{
    struct body_sums sum = {0};
    bodies_rows(m->bodies, count_body, &sum);
    EXPECT(bodies_bytes(m->bodies) == sum.bytes);
    EXPECT(bodies_queued_bytes(m->bodies) == sum.queued_bytes);
    EXPECT(m->entries + m->groups->entries.count == sum.queued);
    return NULL;
}

static const char *check_lanes(const struct lanes *ls)
{
    struct lanes_totals sum = {0};
    size_t sides = 0;
    size_t cursor = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(ls, &cursor)) != NULL) {
        sum.lanes++;
        sum.queued += lane_is_queue(lane) ? lane->count : 0;
        sides += lane->side != NULL;
        for (uint32_t at = lane->pin; lane->pinned && at != lane->back; at++) {
            sum.pinned_bytes += lane_pinned_value(lane, at).len;
        }
    }
    EXPECT(lanes_totals(ls)->lanes == sum.lanes);
    EXPECT(lanes_totals(ls)->queued == sum.queued);
    EXPECT(lanes_totals(ls)->pinned_bytes == sum.pinned_bytes);
    EXPECT(lanes_side_count(ls) == sides);
    return NULL;
}

static void count_fanout(void *ctx, const struct row *row)
{
    uint64_t *bytes = ctx;
    if (row->key != 0) {
        *bytes += fanout_bytes(container_of(row, const struct fanout, row));
    }
}

static const char *check_fanouts(const struct fanouts *fs)
{
    uint64_t bytes = 0;
    fanouts_rows(fs, count_fanout, &bytes);
    for (enum fanout_source source = 0; source < FANOUT_SOURCES; source++) {
        bytes -= fanouts_bytes(fs, source);
    }
    EXPECT(bytes == 0);
    return NULL;
}

/* ---- ended names */

/* A page has its time and its owner. Each end has flags, 64 bits of a name,
 * and four optional numbers. A subject takes half of the schedule. */
static void count_names(void *distinct, uint64_t key, struct bytes value)
{
    enum { HAS_KEY = 4, HAS_SCHEDULE = 8, HAS_HIGH = 16, HAS_SUBJECT = 32 };
    struct reader r = reader_of(value);
    (void)reader_uvarint(&r);
    (void)reader_u8(&r);
    (void)reader_blob(&r);
    while (reader_left(&r) > 0 && !r.failed) {
        unsigned flags = reader_u8(&r);
        (void)u64map_put(distinct, reader_u64(&r), distinct);
        (void)reader_bytes(&r, (flags & HAS_HIGH) != 0 ? 4 : 0);
        (void)reader_bytes(&r, (flags & HAS_KEY) != 0 ? 8 : 0);
        size_t subject = (flags & HAS_SUBJECT) != 0 ? 4 : 0;
        (void)reader_bytes(&r, (flags & HAS_SCHEDULE) != 0 ? 8 : subject);
    }
}

/* The rows cannot be read while a snapshot is being loaded. */
static bool ended_names_are_counted(const struct machine *m)
{
    struct u64map distinct = {0};
    bool agrees = !ended_rows(m->ended, count_names, &distinct) ||
                  distinct.count == ended_usage(m->ended, 0).names;
    u64map_close(&distinct);
    return agrees;
}

const char *counts_violation(const struct machine *m)
{
    /* holdings_violation() recounts these from the objects. */
    const struct holdings *hs = m->quotas->holdings;
    EXPECT(retained_count(m->retained) == holdings_total(hs, USE_RETAINED));
    EXPECT(retained_bytes(m->retained) ==
           holdings_total(hs, USE_RETAINED_BYTES));
    EXPECT(delayed_count(m->delayed) == holdings_total(hs, USE_DELAYED));
    EXPECT(dedup_count(m->dedup) == holdings_total(hs, USE_KEYS));
    EXPECT(ended_names_are_counted(m));
    CHECK(check_sessions(m));
    CHECK(check_links(m));
    CHECK(check_bodies(m));
    CHECK(check_lanes(m->lanes));
    return check_fanouts(m->fanouts);
}
