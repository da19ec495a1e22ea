/* The automatic limits, for nodes that come, go, fill up and shrink. */
#include "broker/replica/bound_rules.h"

#include "base/rand.h"
#include "base/saturating.h"

#include <criterion/criterion.h>

#define MIB(n) ((uint64_t)(n) << 20)
#define BIT    CLUSTER_NODE_BIT
#define THREE  (BIT(1) | BIT(2) | BIT(3))
/* The bounds of disks of 512 and 128 MiB. */
#define LARGE MIB(153)
#define SMALL MIB(38)

static struct bounds bounds;
static struct bound_facts facts;
static bool would_delete;

static bool deletes(const void *ctx, uint64_t disk)
{
    return would_delete;
}

static void setup(void)
{
    bounds = (struct bounds){0};
    facts = (struct bound_facts){
        .voters = THREE, .usable = MIB(384), .deletes = deletes};
}

TestSuite(bound_rules, .init = setup);

static void report(uint64_t id, unsigned disk_mib, unsigned memory_mib)
{
    facts.voters |= BIT(id);
    facts.current |= BIT(id);
    facts.storage[id] = MIB(disk_mib);
    facts.memory[id] = MIB(memory_mib);
}

/* Returns the disk bound. */
static uint64_t review(void)
{
    facts.least_storage = UINT64_MAX;
    facts.least_memory = UINT64_MAX;
    CLUSTER_FOREACH_NODE (id, facts.voters) {
        if (facts.storage[id] != 0) {
            facts.least_storage =
                min_u64(facts.least_storage, facts.storage[id]);
            facts.least_memory = min_u64(facts.least_memory, facts.memory[id]);
        }
    }
    bounds = bounds_next(&bounds, &facts);
    facts.departed = 0;
    const struct bounds again = bounds_next(&bounds, &facts);
    cr_assert_arr_eq(&again, &bounds, sizeof bounds, "one review suffices");
    return bounds.disk;
}

static void found(unsigned third_disk_mib, unsigned third_memory_mib)
{
    report(1, 512, 400);
    report(2, 512, 400);
    report(3, third_disk_mib, third_memory_mib);
    (void)review();
}

/* The leader of a new term has not heard from this node. */
static void silence(uint64_t id)
{
    facts.current &= ~BIT(id);
    facts.storage[id] = 0;
    facts.memory[id] = 0;
}

static void remove_voter(uint64_t id)
{
    silence(id);
    facts.voters &= ~BIT(id);
}

static uint64_t replace_third(unsigned disk_mib)
{
    remove_voter(3);
    facts.departed = BIT(3);
    facts.has_standby = true;
    (void)review();
    facts.has_standby = false;
    report(3, disk_mib, 400);
    return review();
}

Test(bound_rules, no_limit_falls_with_the_free_space_or_a_shrinking_disk)
{
    struct rand random;
    rand_seed(&random, 1);
    found(512, 400);
    const struct bounds first = bounds;
    cr_assert_eq(first.disk, LARGE);
    for (unsigned i = 0; i < 1000; i++) {
        uint64_t id = 1 + rand_below(&random, 3);
        report(id, 1 + (unsigned)rand_below(&random, 512), 400);
        facts.usable = 1 + rand_below(&random, MIB(384));
        if (rand_below(&random, 4) == 0) {
            silence(id % 3 + 1);
        }
        cr_assert_eq(review(), LARGE);
        cr_assert(bounds.heads == first.heads && bounds.names == first.names &&
                  bounds.keys == first.keys);
    }
}

Test(bound_rules, an_upgrade_keeps_a_low_bound_and_lets_it_rise)
{
    bounds = (struct bounds){.disk = MIB(1), .names = MIB(1) / 2};
    facts.usable = 1;
    found(512, 400);
    cr_assert_eq(bounds.disk, MIB(1));
    facts.usable = MIB(384);
    silence(3);
    cr_assert_eq(review(), LARGE);
    cr_assert_eq(bounds.names, MIB(40));
}

Test(bound_rules, an_upgrade_keeps_a_bound_that_is_too_high)
{
    bounds.disk = LARGE;
    found(128, 400);
    cr_assert_eq(bounds.disk, LARGE);
}

Test(bound_rules, the_order_of_the_founders_does_not_matter)
{
    for (uint64_t last = 1; last <= 3; last++) {
        setup();
        for (uint64_t i = 1; i <= 3; i++) {
            uint64_t id = (last + i - 1) % 3 + 1;
            report(id, id == 3 ? 128 : 512, id == 3 ? 100 : 400);
            if (i > 1) {
                (void)review();
            }
        }
        cr_assert_eq(bounds.disk, SMALL);
        cr_assert_eq(bounds.names, MIB(10));
    }
}

Test(bound_rules, a_small_node_that_restarts_last_still_limits_the_rise)
{
    found(128, 100);
    silence(3);
    cr_assert_eq(review(), SMALL);
    cr_assert_eq(bounds.names, MIB(10));
    report(3, 512, 400);
    cr_assert_eq(review(), LARGE);
    cr_assert_eq(bounds.names, MIB(40));
}

Test(bound_rules, a_small_new_disk_lowers_it_below_a_tenth)
{
    found(512, 400);
    facts.stored = SMALL / BOUND_STORED_FACTOR - 1;
    cr_assert_eq(replace_third(128), SMALL);
}

Test(bound_rules, a_small_new_disk_does_not_lower_it_from_a_tenth_or_later)
{
    found(512, 400);
    facts.stored = SMALL / BOUND_STORED_FACTOR;
    cr_assert_eq(replace_third(128), LARGE);
    facts.stored = 0;
    cr_assert_eq(review(), LARGE);
}

Test(bound_rules, a_small_new_disk_deletes_nothing)
{
    found(512, 400);
    would_delete = true;
    cr_assert_eq(replace_third(128), LARGE);
}

Test(bound_rules, replacing_the_smallest_disk_does_not_raise_it)
{
    found(128, 400);
    facts.stored = SMALL / 2;
    cr_assert_eq(replace_third(128), SMALL);
}

Test(bound_rules, a_restore_onto_smaller_disks_keeps_it)
{
    found(512, 400);
    remove_voter(2);
    remove_voter(3);
    for (uint64_t id = 1; id <= 3; id++) {
        report(id, 128, 400);
        cr_assert_eq(review(), LARGE);
    }
    report(4, 128, 400);
    cr_assert_eq(review(), SMALL, "this node is new");
}

Test(bound_rules, a_restore_of_unequal_nodes_returns_to_it)
{
    found(128, 400);
    remove_voter(2);
    remove_voter(3);
    cr_assert_eq(review(), LARGE);
    found(128, 400);
    cr_assert_eq(bounds.disk, SMALL);
}

Test(bound_rules, only_a_majority_lowers_the_memory_for_names)
{
    found(512, 400);
    report(3, 512, 40);
    (void)review();
    cr_assert(bounds.heads == MIB(9) && bounds.keys == MIB(4));
    cr_assert_eq(bounds.names, MIB(40));
    silence(2);
    (void)review();
    cr_assert_eq(bounds.names, MIB(40), "it may return with any amount");
    report(2, 512, 200);
    (void)review();
    cr_assert_eq(bounds.names, MIB(20));
}

Test(bound_rules, the_space_for_names_does_not_follow_the_free_space)
{
    found(512, 400);
    cr_assert_eq(bounds.names_disk, MIB(153 / 2));
    facts.usable = 1;
    facts.stored = LARGE;
    (void)review();
    cr_assert_eq(bounds.names_disk, MIB(153 / 2));
}

Test(bound_rules, on_a_large_disk_the_memory_limits_the_space_for_names)
{
    for (uint64_t id = 1; id <= 3; id++) {
        report(id, 200000, 3072);
    }
    facts.usable = MIB(190000);
    (void)review();
    cr_assert(bounds.names_disk > MIB(2000) && bounds.names_disk < MIB(2500));
}
