#include "broker/route/router.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/mqtt/topic.h"
#include "broker/route/exchange.h"
#include "broker/state/ground/groups/groups.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static struct router *r;

static void setup(void)
{
    hash_init();
    r = router_create(2, 1);
}

static void teardown(void)
{
    router_destroy(r);
}

TestSuite(router, .init = setup, .fini = teardown);

static void apply(const struct exchange_route *route)
{
    struct exchange_route copy = *route;
    struct exchange_routes changes = {.v = &copy, .count = 1, .cap = 1};
    router_update(r, &changes);
}

static const struct router_match *match(const char *topic)
{
    return router_match(r, bytes_str(topic));
}

static void tell_filter(const char *filter, uint64_t nodes, uint64_t workers,
                        bool durable)
{
    apply(&(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER,
                                   .filter = bytes_str(filter),
                                   .nodes = nodes,
                                   .workers = workers,
                                   .durable = durable});
}

/* ---- receivers of this worker */

static struct router_subscriber one, two;

static bool add(struct router_subscriber *s, const char *filter)
{
    return router_add(r, bytes_str(filter), s, &(struct router_receiver){0});
}

static bool drop(struct router_subscriber *s, const char *filter)
{
    return router_remove(r, s, router_find(r, s, bytes_str(filter)));
}

Test(router, the_first_and_the_last_subscription_of_a_filter_are_told)
{
    cr_assert(add(&one, "a/+"));
    cr_assert_not(add(&two, "a/+"));
    cr_assert_not(drop(&one, "a/+"));
    cr_assert(drop(&two, "a/+"));
    cr_assert_eq(router_filters(r), 0);
    cr_assert_null(one.places);
}

Test(router, a_part_in_a_group_is_a_name_that_nobody_else_must_know)
{
    cr_assert_not(add(&one, "$share/g/a"));
    cr_assert_not(add(&one, "$queue/a"));
    cr_assert(add(&one, "$SYS/a"));
    cr_assert_eq(router_filters(r), 1);
    cr_assert_eq(match("a")->count, 0);
    cr_assert_not(drop(&one, "$queue/a"));
    cr_assert_not(drop(&one, "$share/g/a"));
    cr_assert(drop(&one, "$SYS/a"));
    cr_assert_eq(router_filters(r), 0);
}

Test(router, counts_what_only_it_knows)
{
    add(&one, "a");
    add(&one, "$share/g/a");
    router_add(r, bytes_str("b"), &two,
               &(struct router_receiver){.durable = true});
    cr_assert_eq(router_transients(r), 1);
    drop(&two, "b");
    cr_assert_eq(router_transients(r), 1);
    drop(&one, "$share/g/a");
    drop(&one, "a");
    cr_assert_eq(router_transients(r), 0);
}

Test(router, a_receiver_carries_its_options)
{
    struct router_receiver o = {.subscription_id = 268435455,
                                .qos = 2,
                                .retain_handling = 2,
                                .no_local = true,
                                .retain_as_published = true};
    router_add(r, bytes_str("a"), &one, &o);
    const struct router_match *m = match("a");
    cr_assert_eq(m->count, 1);
    cr_assert(m->receivers);
    cr_assert_not(m->durable);
    const struct router_receiver *got = router_receivers(m->entries[0]);
    cr_assert_eq(got->subscriber, &one);
    cr_assert_eq(got->subscription_id, 268435455);
    cr_assert_eq(got->qos, 2);
    cr_assert_eq(got->retain_handling, 2);
    cr_assert(got->no_local && got->retain_as_published);
    cr_assert_eq(sizeof *got, 16);

    o.qos = 1;
    o.durable = true;
    router_change(r, &one, 0, &o);
    m = match("a");
    cr_assert_eq(router_receivers(m->entries[0])->qos, 1);
    cr_assert(m->durable);
    o.qos = 0; /* QoS 0 is not kept for anybody */
    router_change(r, &one, 0, &o);
    cr_assert_not(match("a")->durable);
    drop(&one, "a");
}

/* Many sessions with many filters each, so that both ways to find one are
 * taken; everything is looked up after every removal. */
Test(router, receivers_keep_their_places_right_while_others_go)
{
    enum { SESSIONS = 40, NAMES = 25 };
    static struct router_subscriber s[SESSIONS];
    char name[16];
    struct rand rand;
    rand_seed(&rand, 7);
    for (uint32_t i = 0; i < SESSIONS * NAMES; i++) {
        (void)snprintf(name, sizeof name, "%u/#", i % NAMES);
        struct router_receiver o = {
            .subscription_id = i + 1, .qos = 1, .durable = i % 2 == 0};
        router_add(r, bytes_str(name), &s[i / NAMES], &o);
    }
    for (uint32_t left = SESSIONS * NAMES; left > 0; left--) {
        uint32_t seen = 0;
        for (uint32_t i = 0; i < SESSIONS; i++) {
            for (uint32_t k = 0; k < s[i].count; k++, seen++) {
                struct bytes full;
                const struct router_receiver *got =
                    router_subscription(r, &s[i], k, &full);
                cr_assert_eq(got->subscriber, &s[i]);
                cr_assert_eq((got->subscription_id - 1) / NAMES, i);
                cr_assert_eq(router_find(r, &s[i], full), k);
                (void)snprintf(name, sizeof name, "%u/#",
                               (got->subscription_id - 1) % NAMES);
                cr_assert(bytes_equal(full, bytes_str(name)));
            }
        }
        cr_assert_eq(seen, left);
        uint32_t victim;
        do {
            victim = (uint32_t)rand_below(&rand, SESSIONS);
        } while (s[victim].count == 0);
        uint32_t number = (uint32_t)rand_below(&rand, s[victim].count);
        router_remove(r, &s[victim], number);
    }
    cr_assert_eq(router_filters(r), 0);
}

/* ---- what others want */

Test(router, own_node_and_own_worker_are_not_others)
{
    router_set_node(r, 3);
    tell_filter("a/b", 1u << 3 | 1u << 4, 1u << 2 | 1u << 5, false);
    const struct router_match *m = match("a/b");
    cr_assert_eq(m->nodes, 1u << 4);
    cr_assert_eq(m->workers, 1u << 5);
    cr_assert_not(m->receivers);
    tell_filter("a/b", 1u << 3, 1u << 2, false);
    cr_assert_eq(router_filters(r), 0);
}

Test(router, an_entry_stays_while_anything_is_left_in_it)
{
    tell_filter("f", 0, 0, true);
    add(&one, "f");
    cr_assert(match("f")->durable);
    tell_filter("f", 0, 0, false);
    cr_assert_not(match("f")->durable);
    cr_assert_eq(router_filters(r), 1);
    tell_filter("f", 1u << 9, 0, false);
    drop(&one, "f");
    cr_assert_eq(router_filters(r), 1);
    cr_assert_eq(match("f")->nodes, 1u << 9);
    tell_filter("f", 0, 0, false);
    cr_assert_eq(router_filters(r), 0);
    tell_filter("f", 0, 0, false); /* and once more: nothing to do */
}

Test(router, every_change_makes_cached_matches_stale)
{
    uint64_t g = router_generation(r);
    add(&one, "f");
    cr_assert_neq(router_generation(r), g);
    g = router_generation(r);
    router_change(r, &one, 0, &(struct router_receiver){0});
    cr_assert_neq(router_generation(r), g);
    g = router_generation(r);
    (void)match("f");
    cr_assert_eq(router_generation(r), g);
    drop(&one, "f");
    cr_assert_neq(router_generation(r), g);
    g = router_generation(r);
    tell_filter("f", 2, 0, false);
    cr_assert_neq(router_generation(r), g);
}

/* ---- groups */

static void tell_member(int kind, uint64_t member, uint64_t node, bool durable,
                        struct share_rotor *rotor, struct share_room *room)
{
    apply(&(struct exchange_route){.kind = (uint8_t)kind,
                                   .filter = bytes_str("jobs/+"),
                                   .group = 50,
                                   .member = member,
                                   .node = node,
                                   .conn = member * 10,
                                   .durable = durable,
                                   .rotor = rotor,
                                   .room = room});
}

static const struct router_group *group(void)
{
    const struct router_match *m = match("jobs/1");
    return m->count == 0 ? NULL : m->entries[0]->groups;
}

static const struct router_member *pick(const struct router *from,
                                        const struct router_group *g,
                                        uint64_t live, uint64_t draw)
{
    const struct router_choice choice = {.live = live, .draw = draw};
    return router_pick(from, g, &choice);
}

Test(router, round_robin_gives_every_member_its_turn)
{
    struct share_rotor *rotor = share_rotor_create();
    for (uint64_t id = 1; id <= 5; id++) {
        tell_member(EXCHANGE_ROUTE_JOIN, id, id % 2 + 1, false, rotor, NULL);
    }
    unsigned counts[6] = {0};
    for (int i = 0; i < 500; i++) {
        const struct router_member *m = pick(r, group(), 0x6, 0);
        counts[m->id]++;
    }
    for (int id = 1; id <= 5; id++) {
        cr_assert_eq(counts[id], 100);
    }
    share_rotor_unref(rotor);
}

Test(router, members_that_are_passed_over_cost_nobody_else_more)
{
    struct share_rotor *rotor = share_rotor_create();
    struct share_room *room = share_room_create();
    for (uint64_t id = 1; id <= 4; id++) {
        tell_member(EXCHANGE_ROUTE_JOIN, id, id == 2 ? 0 : 1, false, rotor,
                    id == 3 ? room : NULL);
    }
    unsigned counts[5] = {0};
    for (int i = 0; i < 100; i++) {
        counts[pick(r, group(), 0x2, 0)->id]++;
    }
    cr_assert_eq(counts[2], 0); /* offline */
    cr_assert(counts[1] >= 33 && counts[1] <= 34);
    cr_assert(counts[3] >= 33 && counts[3] <= 34);

    atomic_store(&room->full, true);
    memset(counts, 0, sizeof counts);
    for (int i = 0; i < 100; i++) {
        counts[pick(r, group(), 0x2, 0)->id]++;
    }
    cr_assert_eq(counts[1], 50);
    cr_assert_eq(counts[3], 0);
    cr_assert_eq(counts[4], 50);
    share_rotor_unref(rotor);
    share_room_unref(room);
}

Test(router, a_full_member_is_better_than_none_and_a_dead_node_is_none)
{
    struct share_rotor *rotor = share_rotor_create();
    struct share_room *room = share_room_create();
    atomic_store(&room->full, true);
    tell_member(EXCHANGE_ROUTE_JOIN, 1, 1, false, rotor, room);
    tell_member(EXCHANGE_ROUTE_JOIN, 2, 5, false, rotor, NULL);
    cr_assert_eq(pick(r, group(), 0x2, 0)->id, 1);
    cr_assert_eq(pick(r, group(), 0x20, 0)->id, 2);
    cr_assert_null(pick(r, group(), 0x4, 0));
    share_rotor_unref(rotor);
    share_room_unref(room);
}

Test(router, two_workers_that_share_a_rotor_take_turns)
{
    struct router *other = router_create(3, 1);
    struct share_rotor *rotor = share_rotor_create();
    struct exchange_route v[3];
    for (uint64_t i = 0; i < 3; i++) {
        v[i] = (struct exchange_route){.kind = EXCHANGE_ROUTE_JOIN,
                                       .filter = bytes_str("jobs/+"),
                                       .group = 50,
                                       .member = i + 1,
                                       .node = 1,
                                       .rotor = rotor};
    }
    struct exchange_routes changes = {.v = v, .count = 3, .cap = 3};
    router_update(r, &changes);
    router_update(other, &changes);
    unsigned counts[4] = {0};
    for (int i = 0; i < 150; i++) {
        const struct router_match *m = router_match(other, bytes_str("jobs/x"));
        counts[pick(r, group(), 2, 0)->id]++;
        counts[pick(other, m->entries[0]->groups, 2, 0)->id]++;
    }
    cr_assert_eq(counts[1], 100);
    cr_assert_eq(counts[2], 100);
    router_destroy(other);
    cr_assert_gt(atomic_load(&rotor->refs), 1);
    share_rotor_unref(rotor);
}

Test(router, the_random_strategy_follows_the_draw)
{
    struct exchange_route route = {.kind = EXCHANGE_ROUTE_JOIN,
                                   .filter = bytes_str("jobs/+"),
                                   .group = 50,
                                   .node = 1,
                                   .strategy = SHARE_RANDOM};
    for (route.member = 1; route.member <= 3; route.member++) {
        apply(&route);
    }
    for (uint64_t draw = 0; draw < 9; draw++) {
        cr_assert_eq(pick(r, group(), 2, draw)->id, draw % 3 + 1);
    }
}

Test(router, a_durable_group_is_kept_without_members_until_told_otherwise)
{
    tell_member(EXCHANGE_ROUTE_JOIN, 1, 1, false, NULL, NULL);
    cr_assert_not(match("jobs/1")->durable);
    cr_assert(match("jobs/1")->groups);
    tell_member(EXCHANGE_ROUTE_GROUP, 0, 0, true, NULL, NULL);
    cr_assert(match("jobs/1")->durable);
    tell_member(EXCHANGE_ROUTE_LEAVE, 1, 0, true, NULL, NULL);
    cr_assert(match("jobs/1")->durable);
    cr_assert_null(pick(r, group(), 2, 0));
    tell_member(EXCHANGE_ROUTE_GROUP, 0, 0, false, NULL, NULL);
    cr_assert_null(group());
    cr_assert_eq(router_filters(r), 0);
    tell_member(EXCHANGE_ROUTE_LEAVE, 1, 0, false, NULL, NULL);
    cr_assert_eq(router_filters(r), 0);
}

static void tell_leftover(uint64_t id, const char *filter, bool durable)
{
    apply(&(struct exchange_route){.kind = EXCHANGE_ROUTE_GROUP,
                                   .filter = bytes_str(filter),
                                   .group = id,
                                   .durable = durable,
                                   .leftover = true});
}

Test(router, a_leftover_concerns_only_messages_that_take_the_log)
{
    tell_member(EXCHANGE_ROUTE_JOIN, 1, 1, true, NULL, NULL);
    tell_member(EXCHANGE_ROUTE_LEAVE, 1, 0, true, NULL, NULL);
    tell_leftover(50, "jobs/+", true);
    cr_assert(match("jobs/1")->durable);
    cr_assert_not(match("jobs/1")->groups);
    cr_assert_not_null(router_group(r, 50));
    tell_member(EXCHANGE_ROUTE_JOIN, 2, 1, true, NULL, NULL);
    cr_assert(match("jobs/1")->durable && match("jobs/1")->groups);
    cr_assert(group()->id == 50 && group()->next == NULL);
}

Test(router, a_filter_stays_until_its_last_leftover_ends)
{
    tell_leftover(1, "jobs/+", true);
    tell_leftover(2, "other", true); /* remains for router_destroy() */
    tell_leftover(3, "jobs/+", true);
    add(&one, "jobs/+");
    tell_member(EXCHANGE_ROUTE_JOIN, 1, 1, false, NULL, NULL);
    cr_assert(group()->id == 50 && group()->next == NULL);
    tell_member(EXCHANGE_ROUTE_LEAVE, 1, 0, false, NULL, NULL);
    drop(&one, "jobs/+");
    tell_leftover(1, "jobs/+", false);
    cr_assert_null(router_group(r, 1));
    cr_assert(match("jobs/1")->durable);
    tell_leftover(3, "jobs/+", false);
    cr_assert_eq(match("jobs/1")->count, 0);
    cr_assert_eq(router_filters(r), 1);
    cr_assert(match("other")->durable);
}

Test(router, a_member_here_is_the_preferred_one_or_the_next_with_room)
{
    struct share_room *room = share_room_create();
    cr_assert_null(router_group(r, 50));
    tell_member(EXCHANGE_ROUTE_JOIN, 1, 1, false, NULL, NULL);
    tell_member(EXCHANGE_ROUTE_JOIN, 2, 7, false, NULL, NULL);
    tell_member(EXCHANGE_ROUTE_JOIN, 3, 1, false, NULL, room);
    tell_member(EXCHANGE_ROUTE_JOIN, 4, 1, false, NULL, NULL);
    cr_assert_eq(router_member_here(r, group(), 3)->id, 3);
    cr_assert_eq(router_member_here(r, group(), 2)->id, 3);
    atomic_store(&room->full, true);
    cr_assert_eq(router_member_here(r, group(), 3)->id, 4);
    cr_assert_eq(router_member_here(r, group(), 99)->id, 1);
    tell_member(EXCHANGE_ROUTE_LEAVE, 1, 0, false, NULL, NULL);
    tell_member(EXCHANGE_ROUTE_LEAVE, 4, 0, false, NULL, NULL);
    cr_assert_eq(router_member_here(r, group(), 1)->id, 3);
    tell_member(EXCHANGE_ROUTE_JOIN, 3, 0, false, NULL, NULL);
    cr_assert_null(router_member_here(r, group(), 3));
    cr_assert_eq(atomic_load(&room->refs), 1);
    share_room_unref(room);
}

/* ---- against a naive model */

enum { FILTERS = 60, SUBSCRIPTIONS = 300 };

static struct model {
    char filter[32];
    uint64_t nodes, workers;
    bool durable;
    bool member[4]; /* of the filter's group */
} model[FILTERS];
static struct router_subscriber subscribers[SUBSCRIPTIONS]; /* one each */
static struct router_receiver options[SUBSCRIPTIONS];
static unsigned filter_of[SUBSCRIPTIONS];

static void random_levels(struct rand *rand, char *out, size_t size, bool wild)
{
    static const char *const words[] = {"a", "b", "c", "$x", ""};
    size_t levels = 1 + rand_below(rand, 4);
    size_t len = 0;
    out[0] = '\0';
    for (size_t i = 0; i < levels; i++) {
        const char *word = words[rand_below(rand, i == 0 ? 4 : 5)];
        uint64_t dice = wild ? rand_below(rand, 6) : 9;
        if (dice == 0) {
            word = "+";
        } else if (dice == 1) {
            word = "#";
        }
        len += (size_t)snprintf(out + len, size - len, "%s%s",
                                i == 0 ? "" : "/", word);
        if (dice == 1) {
            break;
        }
    }
}

static bool is_new_filter(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (strcmp(model[i].filter, model[n].filter) == 0) {
            return false;
        }
    }
    return true;
}

static void check_topic(const char *topic)
{
    const struct router_match *m = match(topic);
    uint64_t nodes = 0;
    uint64_t workers = 0;
    bool durable = false;
    bool groups = false;
    size_t receivers = 0;
    size_t members = 0;
    for (unsigned f = 0; f < FILTERS; f++) {
        if (!topic_matches(bytes_str(model[f].filter), bytes_str(topic))) {
            continue;
        }
        nodes |= model[f].nodes & ~UINT64_C(2);
        workers |= model[f].workers & ~UINT64_C(4);
        durable |= model[f].durable;
        for (unsigned i = 0; i < 4; i++) {
            members += model[f].member[i];
            groups |= model[f].member[i];
        }
        for (unsigned i = 0; i < SUBSCRIPTIONS; i++) {
            bool here = subscribers[i].count > 0 && filter_of[i] == f;
            receivers += here;
            durable |= here && options[i].durable && options[i].qos > 0;
        }
    }
    cr_assert_eq(m->nodes, nodes, "%s", topic);
    cr_assert_eq(m->workers, workers);
    cr_assert_eq(m->durable, durable);
    cr_assert_eq(m->groups, groups);
    cr_assert_eq(m->receivers, receivers > 0);
    for (size_t i = 0; i < m->count; i++) {
        receivers -= m->entries[i]->receiver_count;
        for (const struct router_group *g = m->entries[i]->groups; g != NULL;
             g = g->next) {
            members -= g->member_count;
        }
    }
    cr_assert_eq(receivers, 0);
    cr_assert_eq(members, 0);
}

static void change(struct rand *rand)
{
    unsigned f = (unsigned)rand_below(rand, FILTERS);
    unsigned i = (unsigned)rand_below(rand, SUBSCRIPTIONS);
    unsigned k = (unsigned)rand_below(rand, 4);
    struct router_subscriber *s = &subscribers[i];
    switch (rand_below(rand, 4)) {
    case 0:
        model[f].nodes = rand_below(rand, 2) * rand_below(rand, 256) & ~1u;
        model[f].workers = rand_below(rand, 2) * rand_below(rand, 256);
        model[f].durable = rand_below(rand, 4) == 0;
        tell_filter(model[f].filter, model[f].nodes, model[f].workers,
                    model[f].durable);
        break;
    case 1:
        model[f].member[k] = !model[f].member[k];
        apply(&(struct exchange_route){.kind = model[f].member[k]
                                                   ? EXCHANGE_ROUTE_JOIN
                                                   : EXCHANGE_ROUTE_LEAVE,
                                       .filter = bytes_str(model[f].filter),
                                       .group = f + 1,
                                       .member = k + 1,
                                       .node = 1});
        break;
    default:
        if (s->count > 0) {
            router_remove(r, s, 0);
        } else {
            options[i] =
                (struct router_receiver){.qos = rand_below(rand, 3) & 3u,
                                         .durable = rand_below(rand, 10) == 0};
            filter_of[i] = f;
            router_add(r, bytes_str(model[f].filter), s, &options[i]);
        }
        break;
    }
}

Test(router, it_finds_what_a_list_would_find)
{
    struct rand rand;
    rand_seed(&rand, 20240607);
    for (unsigned f = 0; f < FILTERS; f++) {
        do {
            random_levels(&rand, model[f].filter, sizeof model[f].filter, true);
        } while (model[f].filter[0] == '\0' || !is_new_filter(f));
    }
    for (int step = 0; step < 6000; step++) {
        change(&rand);
        char topic[32];
        random_levels(&rand, topic, sizeof topic, false);
        check_topic(topic);
    }
}
