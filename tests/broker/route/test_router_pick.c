#include "broker/route/router.h"

#include "base/hash.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/share_key.h"
#include "broker/route/exchange.h"

#include <criterion/criterion.h>
#include <string.h>

/* Members 1..7 of one group: nodes 1, 2, 3, 1 …; `r` is of node 1. */
enum { MEMBERS = 7 };

static struct router *r;
static struct share_rotor *rotor;
static struct share_room *rooms[MEMBERS + 1];
static uint8_t strategy;

static void setup(void)
{
    hash_init();
    r = router_create(0, 1);
    rotor = share_rotor_create();
    for (unsigned i = 1; i <= MEMBERS; i++) {
        rooms[i] = share_room_create();
    }
}

static void teardown(void)
{
    router_destroy(r);
    share_rotor_unref(rotor);
    for (unsigned i = 1; i <= MEMBERS; i++) {
        share_room_unref(rooms[i]);
    }
}

TestSuite(router_pick, .init = setup, .fini = teardown);

static uint64_t node_of(uint64_t member)
{
    return (member - 1) % 3 + 1;
}

static void tell(struct router *to, uint8_t kind, uint64_t member,
                 struct share_rotor *turns)
{
    struct exchange_route route = {
        .kind = kind,
        .filter = bytes_str("jobs/+"),
        .group = 50,
        .strategy = strategy,
        .member = member,
        .node = node_of(member),
        .identity =
            share_identity(bytes_of((const uint8_t *)&member, sizeof member)),
        .since = 100 - member, /* the last one came first */
        .rotor = turns,
        .room = node_of(member) == 1 ? rooms[member] : NULL};
    struct exchange_routes changes = {.v = &route, .count = 1, .cap = 1};
    router_update(to, &changes);
}

static void join_all(enum share_strategy s)
{
    strategy = (uint8_t)s;
    for (uint64_t id = 1; id <= MEMBERS; id++) {
        tell(r, EXCHANGE_ROUTE_JOIN, id, rotor);
    }
}

static uint64_t pick(const struct router_choice *c)
{
    const struct router_member *m = router_pick(r, router_group(r, 50), c);
    return m == NULL ? 0 : m->id;
}

static uint64_t pick_key(uint64_t key)
{
    return pick(&(struct router_choice){.live = 0xe, .key = hash_u64(key)});
}

/* Three nodes' publishers, one message each: shares of seven members. */
Test(router_pick, few_messages_by_way_of_several_nodes_are_fair)
{
    struct router *nodes[3];
    struct share_rotor *turns[3];
    unsigned counts[MEMBERS + 1] = {0};
    for (unsigned n = 0; n < 3; n++) {
        nodes[n] = router_create(0, n + 1);
        turns[n] = share_rotor_create();
        for (uint64_t id = 1; id <= MEMBERS; id++) {
            tell(nodes[n], EXCHANGE_ROUTE_JOIN, id, turns[n]);
        }
    }
    const struct router_choice choice = {.live = 0xe};
    for (unsigned i = 0; i < 1000; i++) {
        struct router *at = nodes[i % 3];
        counts[router_pick(at, router_group(at, 50), &choice)->id]++;
    }
    for (unsigned id = 1; id <= MEMBERS; id++) {
        cr_assert(counts[id] >= 142 && counts[id] <= 144, "%u: %u", id,
                  counts[id]);
    }
    for (unsigned n = 0; n < 3; n++) {
        router_destroy(nodes[n]);
        share_rotor_unref(turns[n]);
    }
}

Test(router_pick, sticky_is_the_one_that_is_online_for_longest)
{
    join_all(SHARE_STICKY);
    struct router_choice choice = {.live = 0xe};
    cr_assert_eq(pick(&choice), 7);
    atomic_store(&rooms[7]->full, true); /* it is waited for */
    cr_assert_eq(pick(&choice), 7);
    cr_assert_eq(router_member_here(r, router_group(r, 50), 7)->id, 7);
    choice.tries = 1; /* it has just gone */
    cr_assert_eq(pick(&choice), 6);
    choice.tries = 2;
    cr_assert_eq(pick(&choice), 5);
    choice = (struct router_choice){.live = 0xc}; /* node 1 is dead */
    cr_assert_eq(pick(&choice), 6);
    tell(r, EXCHANGE_ROUTE_LEAVE, 6, rotor);
    cr_assert_eq(pick(&choice), 5);
    choice.live = 0;
    cr_assert_eq(pick(&choice), 0);
}

Test(router_pick, a_key_moves_only_when_its_member_leaves)
{
    enum { KEYS = 700 };
    join_all(SHARE_HASH_TOPIC);
    uint64_t before[KEYS];
    unsigned counts[MEMBERS + 1] = {0};
    for (unsigned k = 0; k < KEYS; k++) {
        before[k] = pick_key(k);
        counts[before[k]]++;
    }
    tell(r, EXCHANGE_ROUTE_LEAVE, 3, rotor);
    for (unsigned k = 0; k < KEYS; k++) {
        uint64_t now = pick_key(k);
        cr_assert(before[k] == 3 ? now != 3 : now == before[k]);
    }
    for (unsigned id = 1; id <= MEMBERS; id++) {
        cr_assert(counts[id] > 60 && counts[id] < 140, "%u", counts[id]);
    }
    tell(r, EXCHANGE_ROUTE_JOIN, 3, rotor); /* it finds its keys again */
    for (unsigned k = 0; k < KEYS; k++) {
        cr_assert_eq(pick_key(k), before[k]);
    }
}

Test(router_pick, a_key_waits_for_its_full_member)
{
    join_all(SHARE_HASH_CLIENTID);
    uint64_t key = 0;
    while (pick_key(key) != 4) {
        key++;
    }
    atomic_store(&rooms[4]->full, true);
    cr_assert_eq(pick_key(key), 4);
    cr_assert_eq(router_member_arrived(r, router_group(r, 50), 4)->id, 4);
}

Test(router_pick, the_least_loaded_member_of_this_node_gets_it)
{
    join_all(SHARE_LEAST_INFLIGHT);
    cr_assert(atomic_load(&rooms[1]->counted));
    atomic_store(&rooms[1]->unacked, 3);
    atomic_store(&rooms[4]->unacked, 2);
    atomic_store(&rooms[7]->unacked, 1);
    atomic_store(&rooms[7]->coming, 2);
    unsigned counts[MEMBERS + 1] = {0};
    const struct router_choice choice = {.live = 0xe};
    for (int i = 0; i < 70; i++) {
        counts[pick(&choice)]++;
    }
    cr_assert_eq(counts[4], 30); /* the turns of 1, 4 and 7 */
    cr_assert_eq(counts[2], 10);
    cr_assert_eq(counts[3], 10);
    const struct router_group *g = router_group(r, 50);
    cr_assert_eq(router_member_arrived(r, g, 1)->id, 4);
    cr_assert_eq(router_member_here(r, g, 1)->id, 1);
    atomic_store(&rooms[4]->full, true);
    cr_assert_neq(router_member_arrived(r, g, 1)->id, 4);
    strategy = SHARE_RANDOM;
    tell(r, EXCHANGE_ROUTE_GROUP, 0, rotor);
    cr_assert_not(atomic_load(&rooms[1]->counted));
}

Test(router_pick, members_with_equal_loads_take_turns)
{
    join_all(SHARE_LEAST_INFLIGHT);
    unsigned counts[MEMBERS + 1] = {0};
    const struct router_choice choice = {.live = 0xe};
    for (int i = 0; i < 70; i++) {
        counts[pick(&choice)]++;
    }
    for (unsigned id = 1; id <= MEMBERS; id++) {
        cr_assert_eq(counts[id], 10);
    }
}

Test(router_pick, local_prefers_the_own_node_while_it_has_room)
{
    join_all(SHARE_LOCAL);
    unsigned counts[MEMBERS + 1] = {0};
    const struct router_choice choice = {.live = 0xe};
    for (int i = 0; i < 90; i++) {
        counts[pick(&choice)]++;
    }
    cr_assert_eq(counts[1], 30);
    cr_assert_eq(counts[4], 30);
    cr_assert_eq(counts[7], 30);
    atomic_store(&rooms[1]->full, true);
    for (int i = 0; i < 20; i++) {
        cr_assert_eq(node_of(pick(&choice)), 1);
    }
    atomic_store(&rooms[4]->full, true);
    atomic_store(&rooms[7]->full, true);
    for (int i = 0; i < 20; i++) {
        cr_assert_neq(node_of(pick(&choice)), 1);
    }
}

Test(router_pick, every_strategy_finds_the_one_that_is_left)
{
    for (unsigned s = 0; s < SHARE_STRATEGIES; s++) {
        join_all((enum share_strategy)s);
        for (uint64_t draw = 0; draw < 20; draw++) {
            struct router_choice choice = {
                .live = 0x2, .draw = draw, .key = hash_u64(draw)};
            cr_assert_eq(node_of(pick(&choice)), 1);
            if (router_group_is_affine(router_group(r, 50))) {
                continue; /* it waits for its one */
            }
            atomic_store(&rooms[1]->full, true);
            atomic_store(&rooms[4]->full, true);
            cr_assert_eq(pick(&choice), 7, "%s", share_strategy_name(s));
            atomic_store(&rooms[1]->full, false);
            atomic_store(&rooms[4]->full, false);
        }
    }
}
