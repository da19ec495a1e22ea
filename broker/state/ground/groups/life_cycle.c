#include "broker/state/ground/groups/life_cycle.h"

#include "base/mem.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/internal.h"

#include <assert.h>

#define TO(state) (1U << JOB_STATE_##state)

/* tests/lint/job_moves.py compares this table with the architecture page. */
static const unsigned legal_moves[JOB_STATE_ENDED] = {
    /* clang-format off */
    [JOB_STATE_NEW]      = TO(WAITING) | TO(BACKOFF) | TO(IN_DOUBT) |
                           TO(OFFERED) | TO(PARKED) | TO(ASSIGNED) |
                           TO(STUCK) | TO(ENDED),
    [JOB_STATE_WAITING]  = TO(WAITING) | TO(BACKOFF) | TO(OFFERED) |
                           TO(ASSIGNED) | TO(ENDED),
    [JOB_STATE_BACKOFF]  = TO(WAITING) | TO(ENDED),
    [JOB_STATE_IN_DOUBT] = TO(WAITING) | TO(ENDED),
    [JOB_STATE_OFFERED]  = TO(WAITING) | TO(BACKOFF) | TO(ASSIGNED) | TO(ENDED),
    [JOB_STATE_PARKED]   = TO(WAITING) | TO(BACKOFF) | TO(ASSIGNED) | TO(ENDED),
    [JOB_STATE_ASSIGNED] = TO(WAITING) | TO(BACKOFF) | TO(IN_DOUBT) |
                           TO(PARKED) | TO(ASSIGNED) | TO(STUCK) | TO(ENDED),
    [JOB_STATE_STUCK]    = TO(WAITING) | TO(BACKOFF) | TO(IN_DOUBT) |
                           TO(STUCK) | TO(ENDED),
    /* clang-format on */
};

struct group_entry *job_create(struct group *g, uint64_t id, struct body *body)
{
    struct group_entry *e = mem_alloc(sizeof *e);
    *e = (struct group_entry){.group = g,
                              .body = body_ref_queued(g->groups->bodies, body),
                              .qos = body->message->qos & 3U,
                              .state = GROUP_ENTRY_NEW};
    list_init(&e->link);
    g->entry_count++;
    id_index_add(&g->groups->entries, id, e);
    return e;
}

static void destroy(struct group_entry *e)
{
    struct groups *gs = e->group->groups;
    if (e->key != NULL) {
        groups_key_settle(e);
    }
    e->group->entry_count--;
    e->group->moved_ms = gs->now_ms;
    (void)id_index_remove(&gs->entries, e->row.key);
    rows_remove(gs->rows, &e->row);
    body_unref_queued(gs->bodies, e->body);
    if (e->seen != NULL || e->refused != NULL) {
        mem_free(e->seen);
        mem_free(e->refused);
    }
    groups_set_error(gs, e, (struct bytes){0});
    mem_free(e);
}

/* ---- the orders of the sets; each key is a job */

static bool id_before(const void *element, const void *key)
{
    const struct group_entry *a = element;
    const struct group_entry *b = key;
    return a->row.key < b->row.key;
}

static bool time_before(const void *element, const void *key)
{
    const struct group_entry *a = element;
    const struct group_entry *b = key;
    return a->assigned_ms != b->assigned_ms ? a->assigned_ms < b->assigned_ms
                                            : id_before(a, b);
}

static bool expiry_before(const void *element, const void *key)
{
    const struct group_entry *a = element;
    const struct group_entry *b = key;
    uint64_t a_ms = a->body->message->expires_ms;
    uint64_t b_ms = b->body->message->expires_ms;
    return a_ms != b_ms ? a_ms < b_ms : id_before(a, b);
}

static void set_add(struct ordered *set, ordered_before_fn *before,
                    struct group_entry *e)
{
    ordered_insert(set, ordered_seek(set, before, e), e);
}

static void set_remove(struct ordered *set, ordered_before_fn *before,
                       const struct group_entry *e)
{
    struct ordered_pos pos = ordered_seek(set, before, e);
    assert(ordered_at(set, pos) == e);
    ordered_remove(set, pos);
}

/* ---- in the group's head */

static void enter_head(struct group_entry *e)
{
    struct group *g = e->group;
    const struct message *msg = e->body->message;
    if (e->deferred) {
        set_add(&g->deferred, time_before, e);
        g->deferred_bytes += message_size(msg);
    } else {
        set_add(&g->waiting, id_before, e);
        groups_suspects_wait(e);
    }
    g->waiting_bytes += message_size(msg);
    if (msg->expires_ms != 0) {
        set_add(&g->expiring, expiry_before, e);
    }
    if (g->keys != NULL) {
        groups_key_wait(e);
    }
    if (msg->expires_ms != 0 || e->deferred || g->policy.max_age_s != 0) {
        groups_group_arm(g->groups, g);
    }
}

static void leave_head(struct group_entry *e)
{
    struct group *g = e->group;
    const struct message *msg = e->body->message;
    if (e->deferred) {
        set_remove(&g->deferred, time_before, e);
        g->deferred_bytes -= message_size(msg);
    } else {
        set_remove(&g->waiting, id_before, e);
        groups_suspects_unwait(e);
    }
    g->waiting_bytes -= message_size(msg);
    if (msg->expires_ms != 0) {
        set_remove(&g->expiring, expiry_before, e);
    }
    if (e->key != NULL) {
        groups_key_unwait(e);
    }
    if (e->refilled || e->awaited) {
        groups_lanes_unwait(e);
    }
    if (g->policy.max_age_s != 0) {
        groups_group_arm(g->groups, g); /* the next one may be older */
    }
}

/* ---- with a member */

static void count_held(const struct group_entry *e)
{
    struct group_member *m = e->member;
    uint64_t bytes = message_size(e->body->message);
    m->assigned++;
    m->assigned_bytes += bytes;
    m->assigned_qos2 += e->handed == 2;
    m->assigned_qos0 += e->qos == 0;
    m->offers += e->offered;
    m->parked += e->parked;
    e->group->assigned_bytes += bytes;
    e->group->parked += e->parked;
}

static void uncount_held(const struct group_entry *e)
{
    struct group_member *m = e->member;
    uint64_t bytes = message_size(e->body->message);
    assert(m->assigned > 0 && m->assigned_bytes >= bytes);
    m->assigned--;
    m->assigned_bytes -= bytes;
    m->assigned_qos2 -= e->handed == 2;
    m->assigned_qos0 -= e->qos == 0;
    m->offers -= e->offered;
    m->parked -= e->parked;
    e->group->assigned_bytes -= bytes;
    e->group->parked -= e->parked;
}

static void enter_member(struct group_entry *e)
{
    struct group_member *m = e->member;
    struct list *prev = m->entries.prev;
    while (prev != &m->entries &&
           time_before(e, container_of(prev, struct group_entry, link))) {
        prev = prev->prev;
    }
    list_insert_between(prev, prev->next, &e->link);
    count_held(e);
    groups_suspects_give(e);
    groups_member_review(m);
    if (e->key != NULL) {
        groups_key_give(e);
        groups_key_settle(e);
    }
}

static void leave_member(struct group_entry *e)
{
    struct group_member *m = e->member;
    const struct groups_events *events = &e->group->groups->events;
    list_remove(&e->link);
    if (e->key != NULL) {
        groups_key_ungive(e);
    }
    uncount_held(e);
    groups_suspects_ungive(e);
    if (m->leaving && m->assigned == 0 && events->resume != NULL) {
        events->resume(events->ctx, m, false);
    }
    groups_member_review(m);
}

/* ---- moves */

static void set_place(struct group_entry *e, const struct job_place *to)
{
    bool is_held = job_state_is_held(to->state);
    assert(is_held == (to->member != NULL));
    assert(is_held || (to->number == 0 && to->handed == 0));
    assert(to->state != JOB_STATE_OFFERED || to->number == 0);
    assert(to->losses <= GROUP_SUSPECT);
    if (to->state == JOB_STATE_STUCK) {
        e->state = GROUP_ENTRY_STUCK;
    } else {
        e->state = is_held ? GROUP_ENTRY_ASSIGNED : GROUP_ENTRY_WAITING;
    }
    e->deferred = !is_held && to->state != JOB_STATE_WAITING;
    e->offered = to->state == JOB_STATE_OFFERED;
    e->parked = to->state == JOB_STATE_PARKED;
    e->handed = (to->state == JOB_STATE_IN_DOUBT ? 2U : to->handed) & 3U;
    e->member = to->member;
    e->assigned_ms = to->time_ms;
    e->number = to->number;
    if (to->losses != 0) {
        e->losses = to->losses & 3U;
    }
}

/* The job keeps its place in the member's list. A stuck one frees its key. */
static void move_within_member(struct group_entry *e,
                               const struct job_place *to)
{
    assert(to->time_ms == e->assigned_ms && to->losses == 0);
    uncount_held(e);
    set_place(e, to);
    count_held(e);
    groups_member_review(e->member);
    if (to->state == JOB_STATE_STUCK && e->key != NULL) {
        groups_key_ungive(e);
        groups_key_settle(e);
    }
}

static enum group_place place_of(enum job_state state)
{
    if (state == JOB_STATE_NEW || state == JOB_STATE_ENDED) {
        return GROUP_PLACE_NONE;
    }
    return job_state_is_held(state) ? GROUP_PLACE_MEMBER : GROUP_PLACE_HEAD;
}

static __attribute__((noinline)) void
report_move(struct group_entry *e, enum job_state from, enum job_state to)
{
    const struct groups_events *events = &e->group->groups->events;
    if (events->moves != NULL && place_of(from) != place_of(to)) {
        events->moves(events->ctx, e, place_of(from), place_of(to));
    }
}

void job_move(struct group_entry *e, const struct job_place *to)
{
    enum job_state from = job_state_of(e);
    assert((legal_moves[from] >> to->state & 1U) != 0);
    if (from != JOB_STATE_NEW) {
        rows_touch(e->group->groups->rows, &e->row);
    }
    if (job_marks_exist(e->marks)) {
        report_move(e, from, to->state);
    }
    if (e->member != NULL && e->member == to->member) {
        move_within_member(e, to);
        return;
    }
    if (e->member != NULL) {
        leave_member(e);
    } else if (from != JOB_STATE_NEW) {
        leave_head(e);
    }
    if (to->state == JOB_STATE_ENDED) {
        destroy(e);
        return;
    }
    set_place(e, to);
    if (e->member != NULL) {
        enter_member(e);
    } else {
        enter_head(e);
    }
}
