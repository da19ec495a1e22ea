/* Random lives of a group under every policy: promises that hold after each
 * step, and a loaded group that goes on as the one that lived. */
#include "tests/broker/state/ground/groups/groups_fixture.h"

#include "broker/state/ground/groups/internal.h"

static const char *const policies[] = {
    "",
    "strategy=random max_deliveries=3 dead_letter=dlq",
    "strategy=least_inflight ack_timeout_s=1 max_deliveries=2",
    "strategy=sticky max_messages=5 overflow=drop_oldest",
    "ack_timeout_s=1 grace_s=30",
    "strategy=hash_clientid max_age_s=2",
    "strategy=hash_topic key=k grace_s=1 max_bytes=900 overflow=drop_newest",
    "strategy=local declared=true",
    "strategy=hash_topic ordered=true",
    "strategy=hash_topic ordered=true key=k ack_timeout_s=1 grace_s=1",
    ("strategy=hash_clientid ordered=true ack_timeout_s=2 max_deliveries=3 "
     "dead_letter=dlq max_age_s=4"),
};
#define POLICIES (sizeof policies / sizeof policies[0])

struct life {
    struct fixture *f;
    struct rand rand;
    bool changes; /* of the policy while it lives */
};

static uint64_t below(struct life *l, uint64_t n)
{
    return rand_below(&l->rand, n);
}

/* ---- what is looked at */

static uint64_t key_of(const struct group_entry *e)
{
    return groups_key_of(e->group, e->body->message, e->publisher);
}

/* Messages of one key go to one member at a time, the oldest first. */
static void look_at_keys(const struct fixture *f, const struct group_entry *e)
{
    const struct group *g = e->group;
    if (!g->policy.ordered) {
        return;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        LIST_FOREACH_LINK (of, &m->entries) {
            const struct group_entry *o =
                container_of(of, struct group_entry, link);
            bool same =
                o->state == GROUP_ENTRY_ASSIGNED && key_of(o) == key_of(e);
            cr_assert(!same || m == e->member, "one member has the key");
        }
    }
    for (size_t i = 0; i < g->waiting.count; i++) {
        const struct group_entry *o = ordered_nth(&g->waiting, i);
        cr_assert(o->row.key > e->row.key || key_of(o) != key_of(e),
                  "in order");
    }
}

static bool could_go(const struct group *g, const struct group_entry *e)
{
    return g->keys == NULL && groups_choose(g, e) != NULL;
}

static void check_group(const struct fixture *f)
{
    const struct group *g = the_group(f);
    if (g == NULL) {
        return;
    }
    size_t members = 0;
    uint64_t assigned = 0;
    uint64_t last = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        cr_assert_gt(m->row.key, last);
        last = m->row.key;
        members++;
        assigned += m->assigned;
        uint32_t window = m->receive_max < GROUP_MEMBER_WINDOW
                              ? m->receive_max
                              : GROUP_MEMBER_WINDOW;
        cr_assert_eq(m->has_room,
                     m->node != 0 && !m->held && m->assigned < window);
        cr_assert_eq(m->runnable, m->has_room && m->keys.count > 0);
        cr_assert_not(m->runnable, "nothing waits that could go");
    }
    uint64_t bytes = 0;
    for (size_t i = 0; i < g->waiting.count; i++) {
        const struct group_entry *e = ordered_nth(&g->waiting, i);
        bytes += message_size(e->body->message);
        cr_assert(i > 0 || !could_go(g, e), "nothing waits that could go");
    }
    cr_assert_eq(members, g->member_count);
    cr_assert_eq(bytes, g->waiting_bytes);
    cr_assert_eq(assigned + g->waiting.count, g->entry_count);
}

/* ---- steps */

static void change_member(struct life *l)
{
    struct fixture *f = l->f;
    uint64_t session = 1 + below(l, 6);
    uint32_t receive_max = (uint32_t)(1 + below(l, 4));
    struct group_member *m =
        the_group(f) == NULL
            ? NULL
            : groups_member_find(f->groups, the_group(f), session);
    uint64_t what = below(l, 4);
    if (m == NULL) {
        (void)join(f, session, session % 3 != 0, receive_max);
    } else if (what == 0 || (!m->durable && what < 3)) {
        groups_leave(f->groups, m);
    } else if (m->node != 0) {
        groups_member_offline(f->groups, m);
    } else {
        groups_member_online(f->groups, m, 1 + below(l, 3), 1, receive_max);
    }
}

static void publish(struct life *l)
{
    static const char *const topics[] = {"jobs/1", "jobs/2", "jobs/3"};
    static const char *const users[] = {NULL, "a", "b", "c"};
    uint64_t id = 0;
    (void)try_enqueue(l->f,
                      &(struct new_message){
                          .qos = (uint8_t)(1 + below(l, 2)),
                          .topic = topics[below(l, 3)],
                          .user = users[below(l, 4)],
                          .expires_ms = below(l, 4) == 0
                                            ? l->f->now_ms + 1 + below(l, 2000)
                                            : 0,
                          .publisher = (uint32_t)below(l, 3),
                          .node = 1 + below(l, 3),
                          .bytes = below(l, 100)},
                      &id);
}

/* By who has it, by one that had it, or of one that is gone. */
static void acknowledge(struct life *l)
{
    struct fixture *f = l->f;
    struct group *g = the_group(f);
    size_t at = f->n - 1 - below(l, f->n < 8 ? f->n : 8);
    struct group_member *m =
        groups_member_find(f->groups, g, f->assigned[at].session);
    if (m != NULL) {
        groups_heard(f->groups, m);
    }
    (void)groups_done(f->groups, g, f->assigned[at].entry);
}

static void step(struct life *l)
{
    struct fixture *f = l->f;
    struct group *g = the_group(f);
    uint64_t what = below(l, 20);
    later(f, below(l, 4) == 0 ? below(l, 900) : 0);
    f->refuse = f->n == 0 ? 0 : f->assigned[f->n - 1].entry;
    f->unseen = f->n < 2 ? 0 : f->assigned[f->n - 2].entry;
    if (g == NULL || !g->durable || what < 2) {
        change_member(l);
    } else if (what < 9) {
        publish(l);
    } else if (f->n > 0 && what < 15) {
        acknowledge(l);
    } else if (what < 18) {
        (void)groups_expire(f->groups, 1 + below(l, 4));
    } else if (what == 18 && l->changes) {
        policy(f, policies[below(l, POLICIES)]);
    } else {
        (void)pick(f, 6, below(l, 1000));
    }
    check_group(f);
}

static void live(struct life *l, size_t steps)
{
    for (size_t i = 0; i < steps; i++) {
        step(l);
    }
}

/* A group made from the rows, which then lives through the same. */
static void compare_loaded(struct life *l, size_t steps)
{
    struct image *im = image_take(l->f);
    struct life loaded = *l;
    loaded.f = image_load(im);
    loaded.f->look = look_at_keys;
    cr_assert_eq(rows_dirty_count(loaded.f->rows), 0);
    expect_same(l->f, loaded.f);
    image_free(im);
    memcpy(loaded.f->assigned, l->f->assigned, sizeof l->f->assigned);
    loaded.f->n = l->f->n;
    live(l, steps);
    live(&loaded, steps);
    cr_assert_eq(l->f->n, loaded.f->n);
    expect_same(l->f, loaded.f);
    fixture_close(loaded.f);
}

static void run(uint64_t seed, const char *text, bool changes)
{
    struct life l = {.f = fixture_open(), .changes = changes};
    rand_seed(&l.rand, seed);
    l.f->look = look_at_keys;
    policy(l.f, text);
    for (int i = 0; i < 12; i++) {
        compare_loaded(&l, 60);
    }
    fixture_close(l.f);
}

static uint64_t seeds(void)
{
    const char *count = getenv("SEEDS");
    return count == NULL ? 10 : strtoull(count, NULL, 10);
}

Test(groups_entries, a_loaded_group_goes_on_as_the_one_that_lived)
{
    for (size_t i = 0; i < POLICIES; i++) {
        for (uint64_t seed = 1; seed <= seeds(); seed++) {
            run(seed, policies[i], false);
        }
    }
}

Test(groups_entries, policies_change_while_it_lives)
{
    for (uint64_t seed = 1; seed <= 10 * seeds(); seed++) {
        run(seed, policies[seed % POLICIES], true);
    }
}

/* ---- limits */

Test(groups_entries, the_oldest_give_way_or_the_newest)
{
    struct fixture *f = fixture_open();
    policy(f, "max_messages=2 overflow=drop_oldest");
    struct group_member *m = join(f, 1, true, 10);
    groups_member_offline(f->groups, m);
    uint64_t e[5];
    for (size_t i = 0; i < 4; i++) {
        e[i] = enqueue(f, 1);
    }
    cr_assert_eq(f->dropped[GROUP_DROP_FULL], 2);
    cr_assert_null(groups_entry(f->groups, e[1]));
    cr_assert_not_null(groups_entry(f->groups, e[2]));
    policy(f, "max_messages=2 overflow=drop_newest");
    e[4] = enqueue(f, 1); /* its publisher is not told */
    cr_assert_null(groups_entry(f->groups, e[4]));
    cr_assert_eq(the_group(f)->counts.dropped[GROUP_DROP_FULL], 3);
    fixture_close(f);
}

Test(groups_entries, bytes_are_limited)
{
    struct fixture *f = fixture_open();
    policy(f, "max_bytes=3000 overflow=drop_oldest");
    groups_member_offline(f->groups, join(f, 1, true, 10));
    for (size_t i = 0; i < 4; i++) {
        (void)ENQUEUE(f, .qos = 1, .bytes = 900);
    }
    struct group *g = the_group(f);
    cr_assert(group_waiting(g) == 3 && g->waiting_bytes <= 3000);
    (void)ENQUEUE(f, .qos = 1, .bytes = 4000);
    cr_assert_eq(group_waiting(g), 3, "one that can never fit drops nobody");
    fixture_close(f);
}

/* ---- coming back */

Test(groups_entries, who_had_it_before_gets_it_again)
{
    struct fixture *f = fixture_open();
    struct group_member *a = join(f, 1, true, 1);
    uint64_t e = enqueue(f, 1);
    groups_member_offline(f->groups, a);
    struct group_member *b = join(f, 2, true, 1);
    cr_assert_eq(holder(f, e), 2);
    cr_assert_not(f->assigned[1].again);
    groups_member_online(f->groups, a, 1, 1, 1);
    groups_member_offline(f->groups, b);
    cr_assert_eq(holder(f, e), 1);
    cr_assert(f->assigned[2].again);
    f->unseen = e;
    groups_member_offline(f->groups, a);
    cr_assert_eq(groups_entry(f->groups, e)->deliveries, 2,
                 "what was not handed out does not count");
    fixture_close(f);
}

Test(groups_entries, a_message_that_nobody_acknowledges_ends)
{
    struct fixture *f = fixture_open();
    policy(f, "max_deliveries=2 dead_letter=dlq");
    struct group_member *m = join(f, 1, true, 5);
    uint64_t e = enqueue(f, 1);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(holder(f, e), 1);
        groups_member_offline(f->groups, m);
        groups_member_online(f->groups, m, 1, 1, 5);
    }
    cr_assert_null(groups_entry(f->groups, e));
    cr_assert(f->dead == 1 && the_group(f)->counts.dead_letters == 1);
    policy(f, "max_deliveries=1");
    e = enqueue(f, 1);
    groups_leave(f->groups, m);
    cr_assert_eq(f->dropped[GROUP_DROP_DELIVERIES], 1);
    cr_assert_null(the_group(f));
    fixture_close(f);
}
