#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/store/row_list.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/groups/by_name.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/groups/totals.h"
#include "broker/state/ground/groups/yield.h"

#include <assert.h>

/* ---- life */

struct groups *groups_create(struct rows *rs, struct bodies *bodies,
                             const struct groups_events *events)
{
    struct groups *gs = mem_zalloc(1, sizeof *gs);
    gs->rows = rs;
    gs->bodies = bodies;
    gs->events = *events;
    gs->members_due = wheel_create(0);
    gs->groups_due = wheel_create(0);
    groups_set_encoders(rs);
    return gs;
}

static void group_free(struct group *g)
{
    if (g->keys != NULL) {
        groups_keys_close(g);
    }
    ordered_close(&g->ready);
    ordered_close(&g->by_load);
    u64map_close(&g->homes);
    ordered_close(&g->waiting);
    ordered_close(&g->expiring);
    ordered_close(&g->deferred);
    ordered_close(&g->suspects);
    ordered_close(&g->stream.readers);
    mem_free(g->stream.marks);
    mem_free(g->rotors);
    mem_free((void *)(uintptr_t)g->policy.tenant.p);
    mem_free((void *)(uintptr_t)g->policy.key.p); /* both texts */
    mem_free((void *)(uintptr_t)g->name.p);       /* both texts */
    mem_free(g);
}

void groups_destroy(struct groups *gs)
{
    if (gs == NULL) {
        return;
    }
    size_t cursor = 0;
    uint64_t id = 0;
    struct group *g = NULL;
    while ((g = u64map_next(&gs->by_id, &cursor, &id)) != NULL) {
        group_free(g);
    }
    cursor = 0;
    struct group_entry *e = NULL;
    while ((e = id_index_next(&gs->entries, &cursor)) != NULL) {
        mem_free(e->seen);
        mem_free(e->error);
        mem_free(e->refused);
        mem_free(e);
    }
    cursor = 0;
    struct group_member *m = NULL;
    while ((m = u64map_next(&gs->members, &cursor, &id)) != NULL) {
        buf_close(&m->client_id);
        mem_free(m);
    }
    hashmap_close(&gs->by_name);
    hashmap_close(&gs->by_session);
    u64map_close(&gs->by_id);
    ordered_close(&gs->sorted);
    u64map_close(&gs->members);
    u64map_close(&gs->suspects);
    ordered_close(&gs->readers);
    ordered_close(&gs->handing);
    ordered_close(&gs->vacant);
    groups_incidents_close(gs);
    id_index_close(&gs->entries);
    wheel_destroy(gs->members_due);
    wheel_destroy(gs->groups_due);
    mem_free(gs);
}

static uint64_t window_bytes(const struct groups *gs)
{
    return gs->level >= WINDOW_BYTES_LEVEL ? GROUP_MEMBER_WINDOW_BYTES
                                           : UINT64_MAX;
}

void groups_set_level(struct groups *gs, uint32_t level)
{
    bool reaches_3 =
        gs->level < REFUSAL_LAPSE_LEVEL && level >= REFUSAL_LAPSE_LEVEL;
    bool reaches_4 = gs->level < GROUP_KEYS_LEVEL && level >= GROUP_KEYS_LEVEL;
    bool unblocks =
        gs->level < KEY_UNBLOCKS_LEVEL && level >= KEY_UNBLOCKS_LEVEL;
    bool reaches_10 =
        gs->level < SHARED_QUEUES_LEVEL && level >= SHARED_QUEUES_LEVEL;
    bool rises = gs->level < level && level > FIRST_LEVEL;
    if (gs->level < QUEUE_LIFE_LEVEL && level >= QUEUE_LIFE_LEVEL) {
        groups_linger_upgrade(gs);
    }
    if (gs->level < TENANT_GROUPS_LEVEL && level >= TENANT_GROUPS_LEVEL) {
        groups_mark_standalone(gs);
    }
    if (gs->level < TENANT_TOPICS_LEVEL && level >= TENANT_TOPICS_LEVEL) {
        groups_keep_tenants(gs);
    }
    gs->level = level;
    if (!rises) {
        return;
    }
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        g->window_bytes = window_bytes(gs);
        if ((reaches_3 || reaches_4 || (unblocks && g->keys != NULL)) &&
            g->waiting.count > 0) {
            /* The stored refusals no longer count, or a drop has left a job
             * waiting: EXPIRE serves it at once. */
            rows_touch(gs->rows, &g->row);
            g->lapse_ms = 1;
        }
        if (reaches_4 && g->keys != NULL) {
            groups_keys_close(g); /* they become exact */
        }
        if (reaches_10) {
            groups_upgrade_policy(gs, g);
        } else {
            groups_take_policy(gs, g); /* windows and deadlines have changed */
        }
    }
}

void groups_begin(struct groups *gs, uint64_t index, uint64_t now_ms)
{
    gs->index = index;
    gs->now_ms = now_ms;
    gs->budget = GROUP_DROPS_MAX;
}

void groups_allow_drop(struct groups *gs)
{
    gs->budget++;
}

/* ---- groups by name and id */

static uint64_t name_hash(const struct group_name *key)
{
    return hash_u64(hash_bytes(key->name.p, key->name.len)) ^
           hash_bytes(key->filter.p, key->filter.len);
}

static bool match_name(const struct hashmap_node *node, const void *key)
{
    const struct group *g = container_of(node, const struct group, node);
    const struct group_name *want = key;
    return bytes_equal(g->name, want->name) &&
           bytes_equal(g->filter, want->filter);
}

struct group *groups_find(const struct groups *gs, struct bytes name,
                          struct bytes filter)
{
    struct group_name key = {.name = name, .filter = filter};
    struct hashmap_node *node =
        hashmap_get(&gs->by_name, name_hash(&key), match_name, &key);
    return node == NULL ? NULL : container_of(node, struct group, node);
}

void groups_full(struct buf *out, const struct group *g)
{
    if (bytes_equal_str(g->name, "$queue")) {
        buf_add_str(out, "$queue/");
    } else {
        buf_add_str(out, "$share/");
        buf_add(out, g->name.p, g->name.len);
        buf_add_u8(out, '/');
    }
    buf_add(out, g->filter.p, g->filter.len);
}

const struct lane *group_letters(const struct lanes *ls, const struct group *g)
{
    struct buf name = {0};
    groups_full(&name, g);
    const struct lane *list = lanes_find(ls, buf_bytes(&name));
    buf_close(&name);
    return list;
}

struct group *groups_named(const struct groups *gs, struct bytes full)
{
    struct topic_filter t;
    return topic_filter_parse(&t, full) == 0 && t.group.len > 0
               ? groups_find(gs, t.group, t.filter)
               : NULL;
}

struct group *groups_get(const struct groups *gs, uint64_t id)
{
    return u64map_get(&gs->by_id, id);
}

struct groups_totals groups_totals(const struct groups *gs)
{
    struct groups_totals totals = {.members = gs->members.count,
                                   .leaving = gs->leaving};
    memcpy(totals.subscribed, gs->subscribed, sizeof totals.subscribed);
    return totals;
}

size_t groups_count(const struct groups *gs)
{
    return gs->by_id.count;
}

struct group *groups_next(const struct groups *gs, size_t *cursor)
{
    uint64_t id = 0;
    return u64map_next(&gs->by_id, cursor, &id);
}

struct group_member *groups_member(const struct groups *gs, uint64_t id)
{
    return u64map_get(&gs->members, id);
}

struct group_entry *groups_entry(const struct groups *gs, uint64_t id)
{
    return id_index_get(&gs->entries, id);
}

const char *group_drop_name(unsigned drop)
{
    static const char *const names[GROUP_DROPS] = {
        [GROUP_DROP_FULL] = "queue_full",
        [GROUP_DROP_AGE] = "max_age",
        [GROUP_DROP_EXPIRED] = "expired",
        [GROUP_DROP_DELIVERIES] = "max_deliveries",
        [GROUP_DROP_MEMBER] = "session_ended",
        [GROUP_DROP_DRAINED] = "drained",
        [GROUP_DROP_DENIED] = "denied",
        [GROUP_DROP_CANCELLED] = "cancelled",
        [GROUP_DROP_REPLACED] = "replaced",
    };
    return drop < GROUP_DROPS ? names[drop] : NULL;
}

uint64_t group_oldest_ms(const struct group *g)
{
    const struct group_entry *e = groups_oldest(g);
    uint64_t oldest = e == NULL ? UINT64_MAX : e->body->message->published_ms;
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, const struct group_member, link);
        LIST_FOREACH_LINK (at, &m->entries) {
            e = container_of(at, const struct group_entry, link);
            uint64_t published = e->body->message->published_ms;
            oldest = published < oldest ? published : oldest;
        }
    }
    return group_oldest_with_sides(g, oldest == UINT64_MAX ? 0 : oldest);
}

bool group_is_stalled(struct group *g, uint64_t now_ms)
{
    uint64_t limit = g->policy.ack_timeout_s * UINT64_C(2000);
    limit = limit > GROUP_STALL_MS ? limit : GROUP_STALL_MS;
    /* A job that crashes its worker at every retry is one long stall. */
    bool restarts = group_backoff_count(g) > 0 &&
                    g->disconnected_ms > g->moved_ms + limit &&
                    now_ms < g->disconnected_ms + GROUP_STALL_MS;
    if (g->moved_ms == 0 || group_waiting(g) == group_backoff_count(g) ||
        (g->online == 0 && !restarts) || groups_gate_delays(g)) {
        g->moved_ms = now_ms;
    }
    return now_ms > g->moved_ms + limit;
}

void groups_texts_copy(struct bytes *a, struct bytes *b)
{
    if (a->len + b->len == 0) {
        *a = (struct bytes){0};
        *b = (struct bytes){0};
        return;
    }
    uint8_t *text = mem_alloc(a->len + b->len);
    if (a->len > 0) {
        memcpy(text, a->p, a->len);
    }
    if (b->len > 0) {
        memcpy(text + a->len, b->p, b->len);
    }
    *b = bytes_of(text + a->len, b->len);
    *a = bytes_of(text, a->len);
}

struct group *groups_group_new(struct groups *gs, uint64_t id,
                               const struct group_name *key)
{
    struct group *g = mem_zalloc(1, sizeof *g);
    g->groups = gs;
    g->name = key->name;
    g->filter = key->filter;
    groups_texts_copy(&g->name, &g->filter);
    g->policy = share_policy_default();
    g->window_bytes = window_bytes(gs);
    list_init(&g->members);
    lane_queue_init(&g->refills);
    hashmap_add(&gs->by_name, &g->node, name_hash(key));
    groups_sorted_add(gs, g);
    void *before = u64map_put(&gs->by_id, id, g);
    assert(before == NULL);
    return g;
}

void groups_group_review(struct groups *gs, struct group *g)
{
    if (g->busy || g->member_count > 0 || g->entry_count > 0 ||
        g->lane != NULL || g->sides != NULL || g->policy.declared ||
        g->newer_count > 0) {
        return;
    }
    if (groups_linger_drained(gs, g)) {
        return;
    }
    gs->events.changed(gs->events.ctx, g, NULL, false);
    groups_stream_end(gs, g);
    hashmap_remove(&gs->by_name, &g->node);
    groups_sorted_remove(gs, g);
    row_list_set(&gs->handing, &g->row, false);
    (void)u64map_remove(&gs->by_id, g->row.key);
    groups_group_disarm(gs, g);
    rows_remove(gs->rows, &g->row);
    group_charge_close(g);
    group_free(g);
}

static struct group *group_make(struct groups *gs, uint64_t id,
                                const struct group_name *key, bool stored)
{
    struct group *g = groups_find(gs, key->name, key->filter);
    if (g == NULL) {
        g = groups_group_new(gs, id, key);
        g->created_index = gs->index;
        rows_add_volatile(gs->rows, &g->row, ROW_GROUP, id);
        groups_take_policy(gs, g);
    }
    if (stored) {
        rows_persist(gs->rows, &g->row);
    }
    return g;
}

struct group *groups_declare(struct groups *gs, uint64_t id, struct bytes name,
                             struct bytes filter)
{
    struct group_name key = {.name = name, .filter = filter};
    struct group *g = group_make(gs, id, &key, true);
    groups_set_durable(g, true);
    return g;
}

/* ---- who has room */

static bool member_before(const void *element, const void *key)
{
    const struct group_member *m = element;
    return m->row.key < *(const uint64_t *)key;
}

/* In its group's `ready`. */
static void member_set_room(struct group_member *m, bool room)
{
    if (room == m->has_room) {
        return;
    }
    struct ordered *ready = &m->group->ready;
    struct ordered_pos pos = ordered_seek(ready, member_before, &m->row.key);
    if (room) {
        ordered_insert(ready, pos, m);
    } else {
        assert(ordered_at(ready, pos) == m);
        ordered_remove(ready, pos);
    }
    m->has_room = room;
    if (m->group->keys != NULL) {
        groups_keys_room(m);
    }
}

void groups_member_review(struct group_member *m)
{
    member_set_room(m,
                    groups_member_serves(m) && groups_member_window_is_open(m));
    groups_load_review(m);
    groups_pace_review(m);
}

void groups_member_serves_changed(struct group_member *m)
{
    m->group->online -= m->online;
    m->online = m->node != 0;
    m->group->online += m->online;
    u64map_close(&m->group->homes);
    groups_member_review(m);
    if (m->group->keys != NULL) {
        groups_keys_member(m->group, m);
    }
}

void groups_member_hold(struct groups *gs, struct group_member *m, bool held)
{
    if (m->held != held) {
        rows_touch(gs->rows, &m->row);
        m->held = held;
        m->probe_due = held && gs->level >= RETRY_LEVEL;
        gs->held += held ? 1 : (size_t)-1;
        m->group->held += held ? 1 : (size_t)-1;
        groups_member_serves_changed(m);
    }
}

size_t groups_held(const struct groups *gs)
{
    return gs->held;
}

void groups_heard(struct groups *gs, struct group_member *m)
{
    if (m->held) {
        groups_member_hold(gs, m, false);
        groups_serve(gs, m->group);
    }
}

/* ---- members */

struct member_key {
    uint64_t session;
    const struct group *group;
};

static uint64_t member_hash(const struct member_key *key)
{
    return hash_u64(key->session ^ hash_u64((uintptr_t)key->group));
}

static bool match_member(const struct hashmap_node *node, const void *key)
{
    const struct group_member *m =
        container_of(node, const struct group_member, node_of);
    const struct member_key *want = key;
    return m->session == want->session && m->group == want->group;
}

struct group_member *groups_member_find(const struct groups *gs,
                                        const struct group *g, uint64_t session)
{
    struct member_key key = {.session = session, .group = g};
    struct hashmap_node *node =
        hashmap_get(&gs->by_session, member_hash(&key), match_member, &key);
    return node == NULL ? NULL
                        : container_of(node, struct group_member, node_of);
}

void groups_member_set(struct group_member *m, const struct group_member *o)
{
    m->session = o->session;
    m->node = o->node;
    m->conn = o->conn;
    m->durable = o->durable;
    m->qos = o->qos;
    m->retain_as_published = o->retain_as_published;
    m->exempt = o->exempt;
    m->subscription_id = o->subscription_id;
    m->receive_max = o->receive_max;
    m->identity = o->identity;
    m->jobs = o->jobs;
    m->claims = m->jobs.claim != 0 ? m->claims : 0; /* as in its row */
}

/* The first durable member and the last one change what the others may hold at
 * QoS 2 (pace.c). */
static void count_durable_member(struct group *g, bool was, bool is)
{
    bool had_any = g->durable_members > 0;
    assert(had_any || !was);
    g->durable_members += (size_t)is - (size_t)was;
    if (g->policy.durable_by_default && had_any != (g->durable_members > 0)) {
        LIST_FOREACH_LINK (it, &g->members) {
            groups_member_review(container_of(it, struct group_member, link));
        }
    }
}

void groups_member_link(struct groups *gs, struct group *g,
                        struct group_member *m)
{
    m->group = g;
    list_init(&m->session_link);
    list_init(&m->entries);
    list_init(&m->home_keys);
    lane_queue_init(&m->refills);
    /* Ids rise, but for those of volatile members: the place is near. */
    struct list *prev = g->members.prev;
    while (prev != &g->members &&
           container_of(prev, struct group_member, link)->row.key >
               m->row.key) {
        prev = prev->prev;
    }
    list_insert_between(prev, prev->next, &m->link);
    g->member_count++;
    gs->held += m->held;
    g->held += m->held;
    g->leaving += m->leaving;
    gs->leaving += m->leaving;
    gs->subscribed[m->durable][m->qos] += !m->leaving;
    struct member_key key = {.session = m->session, .group = g};
    hashmap_add(&gs->by_session, &m->node_of, member_hash(&key));
    void *before = u64map_put(&gs->members, m->row.key, m);
    assert(before == NULL);
    groups_member_serves_changed(m);
    count_durable_member(g, false, m->durable);
}

void groups_member_set_session(struct groups *gs, struct group_member *m,
                               uint64_t session)
{
    const struct member_key key = {.session = session, .group = m->group};
    list_remove(&m->session_link);
    hashmap_remove(&gs->by_session, &m->node_of);
    m->session = session;
    hashmap_add(&gs->by_session, &m->node_of, member_hash(&key));
}

static void online_now(const struct groups *gs, struct group_member *m)
{
    m->since = gs->index;
    m->changed_ms = gs->now_ms;
}

static struct group_member *member_new(struct groups *gs, struct group *g,
                                       uint64_t id,
                                       const struct group_member *options)
{
    struct group_member *m = mem_zalloc(1, sizeof *m);
    rows_add_volatile(gs->rows, &m->row, ROW_GROUP_MEMBER, id);
    groups_member_set(m, options);
    online_now(gs, m);
    groups_member_link(gs, g, m);
    groups_yield_again(g);
    return m;
}

struct group_member *groups_join(struct groups *gs, uint64_t group_id,
                                 uint64_t id, struct bytes name,
                                 struct bytes filter,
                                 const struct group_member *options,
                                 struct group_member *absent)
{
    bool stored = !options->row.volatile_row;
    struct group_name key = {.name = name, .filter = filter};
    struct group *g = group_make(gs, group_id, &key, stored);
    if (job_options_are_set(options->jobs) && !g->is_job_queue) {
        rows_touch(gs->rows, &g->row);
        g->is_job_queue = true;
        groups_take_policy(gs, g);
    }
    struct group_member *m = groups_member_find(gs, g, options->session);
    bool has_new_qos = m == NULL || m->qos != options->qos;
    if (m != NULL) {
        rows_touch(gs->rows, &m->row);
        groups_leaving_end(gs, m);
        bool was_durable = m->durable;
        gs->subscribed[m->durable][m->qos]--;
        groups_member_set(m, options);
        gs->subscribed[m->durable][m->qos]++;
        groups_member_serves_changed(m);
        count_durable_member(g, was_durable, m->durable);
    } else {
        m = member_new(gs, g, id, options);
    }
    if (has_new_qos) {
        slow_start_reset(gs, m);
        groups_member_review(m);
    }
    if (stored) {
        rows_persist(gs->rows, &m->row);
    }
    if (m->durable || g->policy.linger_s != 0 || job_options_are_set(m->jobs)) {
        groups_set_durable(g, true);
    }
    groups_linger_join(gs, m);
    if (g->durable != (m->qos > 0)) {
        groups_review_durability(g);
    }
    gs->events.changed(gs->events.ctx, g, m, true);
    if (absent != NULL) {
        groups_claim_jobs(gs, absent, m);
    }
    groups_serve(gs, g);
    return m;
}

/* Returns when the member's entries are with others, or theirs. */
static void take_back(struct groups *gs, struct group_member *m, bool gone)
{
    m->group->busy = true;
    groups_member_take_back(gs, m, gone);
    m->group->busy = false;
}

/* What went out at QoS 0, or is only offered, stands in no session's queue:
 * nobody would send it again, or say that it is done. */
static void take_back_unqueued(struct groups *gs, struct group_member *m)
{
    m->group->busy = true;
    LIST_FOREACH_SAFE (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (e->handed == 0 || e->offered || e->parked) {
            groups_entry_take_back(gs, e, false);
        }
    }
    m->group->busy = false;
}

void groups_leave(struct groups *gs, struct group_member *m)
{
    struct group *g = m->group;
    groups_member_hold(gs, m, true); /* nothing more for it */
    groups_notify(gs, m, GROUP_NOTICE_LEFT);
    rows_touch(gs->rows, &m->row);
    groups_leaving_end(gs, m);
    groups_pace_reset(m);
    groups_member_review(m);
    take_back(gs, m, true);
    assert(m->keys.count == 0 && m->refills.keys == 0);
    lane_queue_flush(&m->refills);
    ordered_close(&m->keys);
    groups_member_disarm(gs, m);
    list_remove(&m->link);
    list_remove(&m->session_link);
    hashmap_remove(&gs->by_session, &m->node_of);
    (void)u64map_remove(&gs->members, m->row.key);
    gs->subscribed[m->durable][m->qos]--;
    g->member_count--;
    g->online -= m->online;
    gs->held--;
    g->held--;
    count_durable_member(g, m->durable, false);
    groups_linger_leave(gs, m);
    if (g->durable || g->member_count == 0) {
        groups_review_durability(g);
    }
    groups_serve(gs, g);
    gs->events.changed(gs->events.ctx, g, m, false);
    rows_remove(gs->rows, &m->row);
    buf_close(&m->client_id);
    mem_free(m);
    groups_group_review(gs, g);
}

void groups_member_online(struct groups *gs, struct group_member *m,
                          uint64_t node, uint64_t conn, uint32_t receive_max)
{
    assert(node != 0);
    rows_touch(gs->rows, &m->row);
    m->node = node;
    m->conn = conn;
    m->receive_max = receive_max;
    online_now(gs, m);
    slow_start_reset(gs, m);
    m->end = GROUP_END_LOST;
    groups_rights_changed(gs, m); /* it has logged in again */
    groups_member_hold(gs, m, false);
    groups_member_serves_changed(m);
    groups_member_arm(gs, m);
    groups_yield_again(m->group);
    groups_serve(gs, m->group);
}

void groups_member_offline(struct groups *gs, struct group_member *m)
{
    if (m->node == 0) {
        return;
    }
    rows_touch(gs->rows, &m->row);
    m->node = 0;
    m->conn = 0;
    m->changed_ms = gs->now_ms;
    lost_job_note_offline(m);
    bool crashes = groups_member_may_be_crashing(m);
    if (m->end != GROUP_END_EXCUSED) {
        m->lost_upto = m->last_number;
    }
    groups_pace_reset(m);
    slow_start_reset(gs, m);
    groups_member_serves_changed(m);
    if ((m->durable && m->group->policy.grace_s != 0 && !crashes) ||
        group_member_is_absent(m)) {
        take_back_unqueued(gs, m);
    } else {
        take_back(gs, m, !m->durable);
    }
    groups_linger_disconnect(gs, m);
    groups_member_arm(gs, m);
    groups_serve(gs, m->group);
}
