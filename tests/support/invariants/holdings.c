/* Recounts what each login and tenant holds. */
#include "tests/support/invariants/checks.h"

#include "broker/state/machine/machine.h"
#include "broker/state/model/machine_internal.h"

static void add(struct holdings *hs, struct holder_id id, enum holdings_use use,
                uint64_t amount)
{
    holdings_add(hs, holdings_acquire(hs, id), use, (int64_t)amount);
}

static struct holder_id user_of(const struct session *s)
{
    return holder_login(false, session_text(s, SESSION_USERNAME));
}

static void count_session(struct holdings *hs, const struct session *s)
{
    uint64_t bytes = SESSION_PRICE_BYTES +
                     session_text(s, SESSION_CLIENT_ID).len +
                     (s->will != NULL ? message_size(s->will->message) : 0);
    LIST_FOREACH_LINK (it, &s->memberships) {
        bytes +=
            container_of(it, const struct group_member, session_link)->leaving
                ? 0
                : MEMBER_PRICE_BYTES;
    }
    if (s->durable != NULL) {
        LIST_FOREACH_LINK (it, &s->durable->subscriptions) {
            bytes += subscription_price(filter_text(
                container_of(it, const struct subscription, link)->filter));
        }
        add(hs, user_of(s), USE_RECEIVERS,
            !list_empty(&s->durable->subscriptions));
    }
    add(hs, user_of(s), USE_MEMORY, bytes);
    add(hs, user_of(s), USE_SESSIONS, !s->ended);
}

static void count_group(struct holdings *hs, const struct group *g)
{
    bool reads = stream_is_named_by(g->filter);
    if (g->charge.creator != NULL) {
        const struct holder_id creator = holder_id_of(g->charge.creator);
        add(hs, creator, USE_MEMORY,
            GROUP_PRICE_BYTES +
                GROUP_NAME_COPIES * (g->name.len + g->filter.len));
        add(hs, creator, USE_READERS, reads);
    }
    add(hs, holder_id_of(g->charge.holder), USE_RECEIVERS,
        g->charge.holder != NULL && !reads);
}

static void count_lane(struct holdings *hs, const struct machine *m,
                       const struct lane *lane)
{
    struct holder_id id = {0};
    if (lane->kind == LANE_SESSION) {
        id = user_of(session_by_id(m, lane->owner));
    } else if (lane->kind == LANE_NAMED || lane->kind == LANE_SIDE) {
        id = holder_id_of(lane->meter.current.holder);
    } else if (lane->kind != LANE_ORPHAN) {
        id = holder_id_of(groups_get(m->groups, lane->owner)->charge.holder);
    }
    add(hs, id, USE_LANE_BYTES, lane->meter.current.own_bytes);
    add(hs, id, USE_SHARED_BYTES, lane->meter.current.shared_bytes);
    const struct lane_charge *earlier = &lane->meter.earlier;
    add(hs, holder_id_of(earlier->holder), USE_LANE_BYTES, earlier->own_bytes);
    add(hs, holder_id_of(earlier->holder), USE_SHARED_BYTES,
        earlier->shared_bytes);
    add(hs, id, USE_LANES,
        id.kind != HOLDER_UNKNOWN &&
            (lane->kind == LANE_SESSION || lane->kind == LANE_GROUP));
}

static void count_retained(void *hs, const struct row *row)
{
    const struct retained_item *item =
        container_of(row, const struct retained_item, row);
    add(hs, holder_id_of(item->holder), USE_RETAINED, 1);
    add(hs, holder_id_of(item->holder), USE_RETAINED_BYTES,
        message_size(item->body->message));
}

static bool count_delayed(void *hs, const struct delayed_view *v)
{
    const struct holder_id id = delayed_owner_id(delayed_owner_of(v));
    add(hs, id, USE_DELAYED, 1);
    add(hs, id, USE_DELAYED_BYTES, message_parts_size(&v->message));
    return true;
}

struct key_count {
    struct holdings *holdings;
    const struct rows *rows;
};

static void count_keys(void *ctx, const struct row *row)
{
    const struct key_count *c = ctx;
    struct buf value = {0};
    rows_encode(c->rows, row, &value);
    struct reader r = reader_of(buf_bytes(&value));
    uint64_t flags = reader_uvarint(&r) >> 62;
    bool has_users = (flags & 2) != 0;
    if ((flags & 1) != 0) { /* spare keys count for nothing */
        buf_close(&value);
        return;
    }
    (void)reader_uvarint(&r);
    uint64_t known = 0;
    for (unsigned n = has_users ? reader_u8(&r) : 0; n > 0; n--) {
        const struct holder_id user = holder_id_decode(&r);
        unsigned keys = reader_u8(&r);
        add(c->holdings, user, USE_KEYS, keys);
        known += keys;
    }
    add(c->holdings, (struct holder_id){0}, USE_KEYS,
        reader_left(&r) / sizeof(struct pair) - known);
    buf_close(&value);
}

static struct bytes tenant_name(void *ctx, struct holder_id login)
{
    const struct machine *m = ctx;
    const struct holder_id id = m->quotas->tenant_of(m, login);
    return id.kind == HOLDER_TENANT ? id.name : (struct bytes){0};
}

const char *holdings_violation(struct machine *m)
{
    struct holdings *hs = holdings_create();
    holdings_configure(hs, &(struct holdings_options){tenant_name, m, NULL});
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        const struct session *s = container_of(it, const struct session, all);
        if ((s->row.key & MACHINE_VOLATILE_BIT) == 0) {
            count_session(hs, s);
        }
    }
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(m->groups, &cursor)) != NULL) {
        count_group(hs, g);
    }
    cursor = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(m->lanes, &cursor)) != NULL) {
        count_lane(hs, m, lane);
    }
    retained_rows(m->retained, count_retained, hs);
    delayed_list(m->delayed, 0, count_delayed, hs);
    dedup_rows(m->dedup, count_keys, &(struct key_count){hs, m->rows});
    /* While a snapshot is installed, no delayed message can be read. */
    bool is_partial =
        delayed_any_on_disk(m->delayed) &&
        holdings_total(hs, USE_DELAYED) < delayed_count(m->delayed);
    bool agree =
        is_partial || holdings_hash(hs) == holdings_hash(m->quotas->holdings);
    holdings_destroy(hs);
    return agree ? NULL : "the tenants' counters differ from a recount";
}
