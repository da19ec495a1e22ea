#include "broker/state/model/subs.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/session_mark.h"

#include <assert.h>

void subs_init(struct subs *subs)
{
    *subs = (struct subs){.index = filter_index_create(sizeof(struct filter))};
}

/* ---- filters */

struct filter *filter_find(const struct machine *m, struct bytes text)
{
    struct filter_node *node = filter_index_get(m->subs.index, text);
    return node == NULL ? NULL : filter_node_value(node);
}

struct filter *filter_make(struct machine *m, struct bytes text)
{
    struct filter_node *node = filter_index_add(m->subs.index, text);
    struct filter *f = filter_node_value(node);
    if (f->node == NULL) {
        f->node = node;
        f->index = m->subs.index;
        list_init(&f->interests);
    }
    return f;
}

struct bytes filter_text(const struct filter *f)
{
    return filter_node_filter(f->index, f->node);
}

static void filter_free_lists(struct filter *f)
{
    ordered_close(&f->subs);
    mem_free(f->groups);
}

void filter_changed(struct machine *m, struct filter *f)
{
    bool durable = f->durable > 0;
    if (durable != f->told_durable || f->nodes != f->told_nodes) {
        bool had = f->told_durable || f->told_nodes != 0;
        bool has = durable || f->nodes != 0;
        m->subs.routes += (uint64_t)has - (uint64_t)had;
        f->told_durable = durable;
        f->told_nodes = f->nodes;
        m->opt.events->route(m->opt.ctx, filter_text(f), f->nodes, durable);
    }
    if (f->subs.count == 0 && f->group_count == 0 &&
        list_empty(&f->interests)) {
        filter_free_lists(f);
        filter_index_remove(m->subs.index, f->node);
    }
}

void filter_group_add(struct filter *f, struct group *g)
{
    if (g->filter_place != 0) {
        return;
    }
    size_t cap = f->group_cap;
    f->groups =
        mem_grow(f->groups, &cap, f->group_count + 1, sizeof *f->groups);
    f->group_cap = (uint32_t)cap;
    f->groups[f->group_count++] = g->row.key;
    g->filter_place = f->group_count;
    filter_group_review(f, g);
}

bool filter_group_rests(const struct group *g)
{
    return !g->durable && group_is_leftover(g) &&
           (g->policy.durable_by_default || g->policy.lasting);
}

/* The group that is at this place takes the old one of `g`. */
static void move_group(struct filter *f, struct group *g, uint32_t place)
{
    struct group *other = g->filter_place == place
                              ? g
                              : groups_get(g->groups, f->groups[place - 1]);
    f->groups[g->filter_place - 1] = other->row.key;
    other->filter_place = g->filter_place;
    f->groups[place - 1] = g->row.key;
    g->filter_place = place;
}

static void set_resting(struct filter *f, struct group *g, bool rests)
{
    if (rests && g->filter_place > f->resting_count) {
        move_group(f, g, ++f->resting_count);
    } else if (!rests && g->filter_place <= f->resting_count) {
        move_group(f, g, f->resting_count--);
    }
}

void filter_group_review(struct filter *f, struct group *g)
{
    if (g->filter_place != 0) {
        set_resting(f, g, filter_group_rests(g));
    }
}

void filter_group_remove(struct filter *f, struct group *g)
{
    if (g->filter_place == 0) {
        return;
    }
    set_resting(f, g, false);
    move_group(f, g, f->group_count--);
    g->filter_place = 0;
}

/* ---- subscriptions */

static bool session_before(const void *element, const void *key)
{
    const struct subscription *sub = element;
    return sub->session->row.key < *(const uint64_t *)key;
}

uint64_t filter_oldest_id(struct filter *f)
{
    if (f->subs.count == 0) {
        return UINT64_MAX;
    }
    if (f->oldest_id == 0) { /* ids rise, so a new subscription keeps it */
        f->oldest_id = UINT64_MAX;
        const struct subscription *sub = NULL;
        for (struct ordered_pos at = ordered_first();
             (sub = ordered_at(&f->subs, at)) != NULL;
             at = ordered_next(&f->subs, at)) {
            f->oldest_id = min_u64(f->oldest_id, sub->row.key);
        }
    }
    return f->oldest_id;
}

struct ordered_pos subscription_seek(const struct filter *f, uint64_t session)
{
    return ordered_seek(&f->subs, session_before, &session);
}

struct subscription *subscription_find(const struct filter *f,
                                       const struct session *s)
{
    struct subscription *sub =
        ordered_at(&f->subs, subscription_seek(f, s->row.key));
    return sub != NULL && sub->session == s ? sub : NULL;
}

static struct subscription_mark *mark_of(struct subs *subs,
                                         const struct session *s)
{
    return &subs->marks[s->row.key % SUBSCRIPTION_MARKS];
}

const struct subscription *subscription_at(struct subs *subs,
                                           const struct session *s,
                                           uint64_t rank)
{
    assert(rank < s->durable->subscription_count);
    struct subscription_mark *mark = mark_of(subs, s);
    bool resumes =
        mark->sub != NULL && mark->sub->session == s && mark->rank <= rank;
    const struct list *it =
        resumes ? &mark->sub->link : s->durable->subscriptions.next;
    for (uint64_t at = resumes ? mark->rank : 0; at < rank; at++) {
        it = it->next;
    }
    const struct subscription *found =
        container_of(it, const struct subscription, link);
    if (rank > 0) { /* a walk over all sessions leaves the marks alone */
        *mark = (struct subscription_mark){found, rank};
    }
    return found;
}

static void mark_note_removal(struct subs *subs, const struct subscription *sub)
{
    struct subscription_mark *mark = mark_of(subs, sub->session);
    if (mark->sub == sub) {
        mark->sub = NULL;
    } else if (mark->sub != NULL && mark->sub->session == sub->session) {
        mark->rank -= sub->row.key < mark->sub->row.key;
    }
}

/* Into the filter's set and the end of the session's list. */
static struct subscription *
subscription_enter(struct machine *m, struct session *s, struct filter *f)
{
    struct subscription *sub = mem_zalloc(1, sizeof *sub);
    sub->session = s;
    sub->filter = f;
    ordered_insert(&f->subs, subscription_seek(f, s->row.key), sub);
    list_push_back(&s->durable->subscriptions, &sub->link);
    s->durable->subscription_count++;
    session_mark_note_change(&m->sessions, s, 1);
    s->durable->subscription_bytes += subscription_price(filter_text(f));
    machine_recharge(m, s);
    m->subs.subscriptions++;
    m->subs.by_qos[0]++;
    return sub;
}

static void options_set(struct subs *subs, struct subscription *sub,
                        const struct command_filter *o)
{
    assert(o->qos <= 2);
    subs->by_qos[sub->qos]--;
    subs->by_qos[o->qos]++;
    sub->filter->durable += (uint32_t)(o->qos > 0) - (uint32_t)(sub->qos > 0);
    sub->qos = o->qos;
    sub->no_local = o->no_local;
    sub->retain_as_published = o->retain_as_published;
    sub->exempt = o->exempt;
    sub->retain_handling = o->retain_handling;
    sub->subscription_id = o->subscription_id;
}

struct subscription *subscription_create(struct machine *m, struct session *s,
                                         struct filter *f,
                                         const struct command_filter *options)
{
    struct subscription *sub = subscription_enter(m, s, f);
    rows_add(m->rows, &sub->row, ROW_SUBSCRIPTION, machine_new_id(m));
    options_set(&m->subs, sub, options);
    filter_changed(m, f);
    return sub;
}

void subscription_update(struct machine *m, struct subscription *sub,
                         const struct command_filter *options)
{
    rows_touch(m->rows, &sub->row);
    options_set(&m->subs, sub, options);
    filter_changed(m, sub->filter);
}

void subscription_remove(struct machine *m, struct subscription *sub)
{
    struct filter *f = sub->filter;
    if (f->oldest_id == sub->row.key) {
        f->oldest_id = 0;
    }
    mark_note_removal(&m->subs, sub);
    rows_remove(m->rows, &sub->row);
    if (sub->replay != NULL) {
        replay_free(sub->replay);
    }
    struct ordered_pos at = subscription_seek(f, sub->session->row.key);
    assert(ordered_at(&f->subs, at) == sub);
    ordered_remove(&f->subs, at);
    f->durable -= sub->qos > 0;
    list_remove(&sub->link);
    sub->session->durable->subscription_count--;
    session_mark_note_change(&m->sessions, sub->session, -1);
    sub->session->durable->subscription_bytes -=
        subscription_price(filter_text(f));
    machine_recharge(m, sub->session);
    m->subs.subscriptions--;
    m->subs.by_qos[sub->qos]--;
    mem_free(sub);
    filter_changed(m, f);
}

void subscriptions_close(struct session *s)
{
    LIST_FOREACH_SAFE (it, &s->durable->subscriptions) {
        struct subscription *sub = container_of(it, struct subscription, link);
        if (sub->replay != NULL) {
            replay_free(sub->replay);
        }
        mem_free(sub);
    }
}

/* ---- replays */

/* Into the session's list, by id. */
static struct replay *replay_enter(struct subscription *sub, uint64_t id)
{
    struct replay *r = mem_zalloc(1, sizeof *r);
    r->id = id;
    r->sub = sub;
    sub->replay = r;
    struct list *replays = &sub->session->durable->replays;
    struct list *before = replays->prev;
    while (before != replays &&
           container_of(before, struct replay, link)->id > id) {
        before = before->prev;
    }
    list_insert_between(before, before->next, &r->link);
    return r;
}

void replay_start(struct machine *m, struct subscription *sub)
{
    rows_touch(m->rows, &sub->row);
    if (sub->replay != NULL) {
        replay_free(sub->replay);
    }
    (void)replay_enter(sub, machine_new_id(m));
}

void replay_end(struct machine *m, struct subscription *sub)
{
    if (sub->replay != NULL) {
        rows_touch(m->rows, &sub->row);
        replay_free(sub->replay);
    }
}

void replay_free(struct replay *r)
{
    r->sub->replay = NULL;
    list_remove(&r->link);
    retained_cursor_close(&r->cursor);
    mem_free(r);
}

/* ---- interests */

struct interest *interest_find(const struct filter *f, uint64_t node,
                               uint64_t incarnation)
{
    LIST_FOREACH_LINK (it, &f->interests) {
        struct interest *i = container_of(it, struct interest, filter_link);
        if (i->node == node && i->incarnation == incarnation) {
            return i;
        }
    }
    return NULL;
}

static struct interest *interest_enter(struct machine *m, struct filter *f,
                                       uint64_t node, uint64_t incarnation)
{
    struct interest *i = mem_zalloc(1, sizeof *i);
    i->filter = f;
    i->node = node;
    i->incarnation = incarnation;
    list_push_back(&f->interests, &i->filter_link);
    list_push_back(&m->nodes[node].interests, &i->node_link);
    f->nodes |= UINT64_C(1) << node;
    return i;
}

void interest_add(struct machine *m, struct filter *f)
{
    struct interest *i = interest_enter(m, f, m->at.node, m->at.incarnation);
    uint64_t id = machine_new_id(m);
    if (m->volatile_apply) {
        rows_add_volatile(m->rows, &i->row, ROW_INTEREST, id);
    } else {
        rows_add(m->rows, &i->row, ROW_INTEREST, id);
    }
    filter_changed(m, f);
}

static void interest_free(struct interest *i)
{
    list_remove(&i->filter_link);
    list_remove(&i->node_link);
    mem_free(i);
}

void interest_remove(struct machine *m, struct interest *i)
{
    struct filter *f = i->filter;
    rows_remove(m->rows, &i->row);
    interest_free(i);
    f->nodes = 0;
    LIST_FOREACH_LINK (it, &f->interests) {
        f->nodes |= UINT64_C(1)
                    << container_of(it, struct interest, filter_link)->node;
    }
    filter_changed(m, f);
}

static int close_filter(void *ctx, struct filter_node *node)
{
    filter_free_lists(filter_node_value(node));
    return 0;
}

void subs_close(struct machine *m)
{
    for (size_t node = 0; node < MACHINE_NODES; node++) {
        LIST_FOREACH_SAFE (it, &m->nodes[node].interests) {
            interest_free(container_of(it, struct interest, node_link));
        }
    }
    (void)filter_index_foreach(m->subs.index, close_filter, NULL);
    filter_index_destroy(m->subs.index);
}

/* ---- rows */

enum {
    SUB_QOS_MASK = 0x03,
    SUB_NO_LOCAL = 1u << 2,
    SUB_RAP = 1u << 3,
    SUB_HANDLING_SHIFT = 4,
    SUB_REPLAY = 1u << 6,
    SUB_EXEMPT = 1u << 7, /* from level 10 on */
};

void subscription_row_encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct subscription *sub =
        container_of(row, const struct subscription, row);
    unsigned flags = sub->qos;
    flags |= sub->no_local ? SUB_NO_LOCAL : 0;
    flags |= sub->retain_as_published ? SUB_RAP : 0;
    flags |= (unsigned)sub->retain_handling << SUB_HANDLING_SHIFT;
    flags |= sub->exempt ? SUB_EXEMPT : 0;
    flags |= sub->replay != NULL ? SUB_REPLAY : 0;
    buf_add_u8(out, (uint8_t)flags);
    buf_add_uvarint(out, sub->session->row.key);
    buf_add_uvarint(out, sub->subscription_id);
    buf_add_blob(out, filter_text(sub->filter));
    if (sub->replay != NULL) {
        buf_add_uvarint(out, sub->replay->id);
        buf_add_blob(out, buf_bytes(&sub->replay->cursor.last));
    }
}

static int subscription_take(struct machine *m, struct subscription *sub,
                             struct reader *r, unsigned flags)
{
    if ((flags & SUB_REPLAY) != 0) {
        struct replay *replay = replay_enter(sub, reader_uvarint(r));
        struct bytes last = reader_blob(r);
        buf_add(&replay->cursor.last, last.p, last.len);
    }
    if (!reader_done(r)) {
        return ERR_CORRUPT;
    }
    const struct command_filter options = {
        .qos = flags & SUB_QOS_MASK,
        .no_local = (flags & SUB_NO_LOCAL) != 0,
        .retain_as_published = (flags & SUB_RAP) != 0,
        .exempt = (flags & SUB_EXEMPT) != 0,
        .retain_handling = flags >> SUB_HANDLING_SHIFT & 3u,
        .subscription_id = sub->subscription_id,
    };
    if (options.qos > 2 || options.retain_handling > 2) {
        return ERR_CORRUPT;
    }
    options_set(&m->subs, sub, &options);
    return 0;
}

int subscription_load(struct machine *m, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    unsigned flags = reader_u8(&r);
    struct session *s = session_by_id(m, reader_uvarint(&r));
    uint32_t subscription_id = (uint32_t)reader_uvarint(&r);
    struct bytes text = reader_blob(&r);
    if (r.failed || s == NULL || s->durable == NULL ||
        !topic_filter_valid(text)) {
        return ERR_CORRUPT;
    }
    struct filter *f = filter_make(m, text);
    if (subscription_find(f, s) != NULL) {
        return ERR_CORRUPT;
    }
    struct subscription *sub = subscription_enter(m, s, f);
    rows_adopt(m->rows, &sub->row, ROW_SUBSCRIPTION, id);
    sub->subscription_id = subscription_id;
    return subscription_take(m, sub, &r, flags);
}

void interest_row_encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct interest *i = container_of(row, const struct interest, row);
    buf_add_uvarint(out, i->node);
    buf_add_uvarint(out, i->incarnation);
    buf_add_blob(out, filter_text(i->filter));
}

int interest_load(struct machine *m, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    uint64_t node = reader_uvarint(&r);
    uint64_t incarnation = reader_uvarint(&r);
    struct bytes text = reader_blob(&r);
    if (!reader_done(&r) || node == 0 || node >= MACHINE_NODES ||
        !topic_filter_valid(text)) {
        return ERR_CORRUPT;
    }
    struct filter *f = filter_make(m, text);
    struct interest *i = interest_enter(m, f, node, incarnation);
    rows_adopt(m->rows, &i->row, ROW_INTEREST, id);
    return 0;
}

/* ---- shared subscriptions */

void memberships_count(struct machine *m, struct session *s, int change)
{
    s->membership_count += (uint32_t)change;
    session_mark_note_change(&m->sessions, s, change);
}

void session_release_member(struct machine *m, struct session *s,
                            struct group_member *gm)
{
    memberships_count(m, s, gm->leaving ? 0 : -1);
    groups_make_absent(m->groups, gm, session_text(s, SESSION_CLIENT_ID));
    machine_recharge(m, s);
}

struct bytes consumer_client_id(const struct machine *m, uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    if (s != NULL) {
        return session_text(s, SESSION_CLIENT_ID);
    }
    const struct group_member *absent = groups_member(m->groups, session);
    return absent != NULL ? buf_bytes(&absent->client_id) : (struct bytes){0};
}

void memberships_disconnect(struct machine *m, struct session *s,
                            bool may_claim)
{
    LIST_FOREACH_SAFE (it, &s->memberships) {
        struct group_member *gm =
            container_of(it, struct group_member, session_link);
        if (may_claim && gm->jobs.claim != 0 && gm->assigned > 0) {
            session_release_member(m, s, gm);
            continue;
        }
        groups_member_offline(m->groups, gm);
        if (gm->leaving) {
            groups_leave(m->groups, gm);
        } else {
            m->opt.events->group_changed(m->opt.ctx, gm->group, gm, true);
        }
    }
}

void memberships_end(struct machine *m, struct session *s)
{
    while (!list_empty(&s->memberships)) {
        groups_leave(m->groups,
                     container_of(s->memberships.next, struct group_member,
                                  session_link));
    }
    memberships_count(m, s, -(int)s->membership_count);
    machine_recharge(m, s);
}
