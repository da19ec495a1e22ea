#include "cluster/space.h"

#include "cluster/disk_budget.h"

#include <criterion/criterion.h>

#define MIB(n) ((uint64_t)(n) << 20)

/* A disk of 10,000 MiB with a log file of 100 MiB. */
static struct space_usage disk(uint64_t state_file, uint64_t state_used)
{
    struct space_store store = {.disk_size = MIB(10000),
                                .disk_free = MIB(9900 - state_file)};
    struct space_usage u = {
        .map_size = MIB(100000), .state = store, .log = store};
    u.state.file = MIB(state_file);
    u.state.used = MIB(state_used);
    u.log.file = MIB(100);
    u.log.used = MIB(20);
    return u;
}

Test(space, an_empty_disk_needs_nothing)
{
    struct space_usage u = disk(1, 1);
    u.pending = MIB(64);
    struct space_verdict v = space_assess(&u, false);
    cr_assert_eq(v.capacity, MIB(10000));
    cr_assert_eq(v.reserve, SPACE_RESERVE_MAX);
    cr_assert(!v.low && !v.wait && !v.checkpoint);
    cr_assert(v.log_budget > MIB(2000) && v.log_budget < MIB(2500));
}

Test(space, old_entries_may_take_half_of_the_space_for_the_log)
{
    struct space_usage u = disk(9900, 9900);
    u.log.used = MIB(60);
    cr_assert(space_assess(&u, true).log_crowded);
    u.pending = MIB(10);
    cr_assert_not(space_assess(&u, true).log_crowded);
}

Test(space, free_pages_count_as_free)
{
    struct space_usage u = disk(9900, 9800);
    cr_assert(space_assess(&u, false).low);
    cr_assert_eq(space_assess(&u, false).log_budget, 0);
    u = disk(9900, 5000);
    cr_assert_not(space_assess(&u, true).low);
    cr_assert_eq(space_assess(&u, true).room, MIB(4900));
}

Test(space, the_state_does_not_flap_at_the_threshold)
{
    struct space_usage u = disk(9900, 9900 - 260);
    cr_assert_not(space_assess(&u, false).low);
    cr_assert(space_assess(&u, true).low);
}

Test(space, new_messages_leave_room_for_accepted_work)
{
    struct space_usage u = disk(9900, 9900 - 300);
    cr_assert_not(space_assess(&u, false).low);
    u.promised = MIB(100);
    cr_assert(space_assess(&u, false).low);
    u = disk(9900, 9900 - 520);
    u.promised = MIB(4000);
    cr_assert_not(space_assess(&u, false).low, "at most one more reserve");
}

Test(space, the_budget_is_the_room_less_the_growth)
{
    struct space_usage u = disk(9900, 9900 - 100);
    u.growth = MIB(30);
    cr_assert_eq(space_assess(&u, true).budget, MIB(70));
    cr_assert(space_assess(&u, true).checkpoint);
    u.growth = MIB(200);
    cr_assert_eq(space_assess(&u, true).budget, DISK_BUDGET_NONE);
    u = disk(9900, 9900);
    cr_assert_eq(space_assess(&u, true).budget, DISK_BUDGET_TRICKLE);
}

Test(space, after_a_failed_checkpoint_deliveries_leave_the_log_to_deletions)
{
    struct space_usage u = disk(9900, 9900);
    u.log.allocated = u.log.file;
    u.state_full = true;
    cr_assert_eq(space_assess(&u, true).budget, DISK_BUDGET_TRICKLE);
    u.log.used = u.pending = MIB(70);
    struct space_verdict v = space_assess(&u, true);
    cr_assert(v.budget == DISK_BUDGET_NONE && !v.hold);
}

Test(space, the_classes_stop_in_order_on_every_disk)
{
    for (uint64_t size = MIB(16); size < MIB(100000); size *= 2) {
        uint64_t reserve = space_reserve(size);
        const struct disk_budget b = disk_budget_of(reserve, reserve, size / 2);
        cr_assert_gt(disk_budget_spare(b, DISK_RESULT), 0);
        for (enum disk_class kind = 1; kind < DISK_CLASSES; kind++) {
            cr_assert_gt(disk_budget_spare(b, kind),
                         disk_budget_spare(b, kind - 1));
        }
    }
    cr_assert_eq(disk_budget_round(0), DISK_BUDGET_NONE);
    cr_assert_eq(disk_budget_round(MIB(17) + 1), MIB(16));
    cr_assert_eq(disk_budget_round(DISK_BUDGET_TRICKLE), DISK_BUDGET_TRICKLE);
}

Test(space, the_map_size_is_a_limit_too)
{
    struct space_usage u = disk(160, 160);
    u.map_size = MIB(200);
    struct space_verdict v = space_assess(&u, false);
    cr_assert_eq(v.capacity, MIB(200));
    cr_assert_eq(v.reserve, MIB(50));
    cr_assert(v.low);
}

Test(space, publishers_wait_before_pending_entries_use_up_the_reserve)
{
    struct space_usage u = disk(9600, 9600);
    u.pending = MIB(60);
    struct space_verdict v = space_assess(&u, false);
    cr_assert(v.checkpoint && !v.wait && !v.low);
    u.pending = MIB(120);
    v = space_assess(&u, false);
    cr_assert(v.checkpoint && v.wait && !v.low);
}

Test(space, a_log_without_any_room_is_low)
{
    struct space_usage u = disk(9900, 100);
    u.log.file = MIB(1);
    u.log.used = MIB(1);
    cr_assert(space_assess(&u, false).low);
}

Test(space, the_ballast_grows_with_the_state_and_goes_when_the_disk_is_full)
{
    struct space_usage u = disk(1, 0);
    cr_assert_eq(space_assess(&u, false).ballast, 0);
    u.pending = MIB(2);
    cr_assert_eq(space_assess(&u, false).ballast, MIB(16));
    u = disk(100, 100);
    cr_assert_eq(space_assess(&u, false).ballast, MIB(128));
    u = disk(5000, 5000);
    cr_assert_eq(space_assess(&u, false).ballast, SPACE_RESERVE_MAX);
    u.ballast = SPACE_RESERVE_MAX;
    u.state.disk_free = 0;
    cr_assert_eq(space_assess(&u, false).ballast, MIB(240), "one step");
    cr_assert_eq(space_assess(&u, false).room, SPACE_RESERVE_MAX);
    u.contested = true;
    cr_assert_eq(space_assess(&u, false).ballast, SPACE_RESERVE_MAX);
    u.log_full = true;
    cr_assert_eq(space_assess(&u, false).ballast, MIB(240));
    u.ballast = 0;
    u.state.disk_free = SPACE_RESERVE_MAX;
    cr_assert_eq(space_assess(&u, true).ballast, 0, "it does not flap");
}

Test(space, a_checkpoint_that_does_not_fit_gets_the_ballast)
{
    struct space_usage u = disk(5000, 5000);
    u.state.disk_free = SPACE_RESERVE_MAX / 4 * 3;
    u.ballast = SPACE_RESERVE_MAX;
    u.growth = SPACE_RESERVE_MAX;
    cr_assert_eq(space_assess(&u, true).ballast, u.ballast);
    u.state_full = true;
    cr_assert_eq(space_assess(&u, true).ballast, 0);
    u.growth = u.state.disk_free;
    cr_assert_eq(space_assess(&u, true).ballast, u.ballast, "the map is full");
}

Test(space, a_node_without_a_ballast_gets_the_headroom_that_fits)
{
    struct space_usage u = disk(5000, 5000);
    u.state.allocated = u.state.file;
    u.log.allocated = u.log.file + SPACE_RESERVE_MAX;
    u.state.disk_free = SPACE_RESERVE_MAX / 4 * 3;
    cr_assert_eq(space_assess(&u, true).state_headroom, SPACE_RESERVE_MAX / 4);
}

Test(space, new_messages_do_not_count_on_a_contested_ballast)
{
    struct space_usage u = disk(5000, 5000);
    u.state.disk_free = 0;
    u.state.allocated = u.state.file + SPACE_RESERVE_MAX / 2;
    u.ballast = SPACE_RESERVE_MAX;
    cr_assert_not(space_assess(&u, false).low);
    u.contested = true;
    cr_assert(space_assess(&u, false).low);
}

Test(space, the_log_leaves_the_last_free_space_to_the_checkpoint)
{
    struct space_usage u = disk(9860, 9860);
    u.log.used = u.log.file;
    u.pending = MIB(6);
    struct space_verdict v = space_assess(&u, true);
    cr_assert(v.low && v.checkpoint && !v.hold);
    u.pending = MIB(11);
    cr_assert(space_assess(&u, true).hold);
}

Test(space, a_failed_checkpoint_leaves_the_log_its_own_blocks)
{
    struct space_usage u = disk(9900, 9900);
    u.log.allocated = u.log.file;
    u.pending = MIB(30);
    cr_assert(space_assess(&u, true).hold);
    u.state_full = true;
    cr_assert_not(space_assess(&u, true).hold);
    u.log.used = MIB(99);
    cr_assert(space_assess(&u, true).hold);
}

Test(space, headroom_comes_early_and_never_takes_the_last_free_space)
{
    struct space_usage u = disk(5000, 5000);
    struct space_verdict v = space_assess(&u, false);
    cr_assert(v.log_headroom == MIB(16) && v.state_headroom == MIB(128));
    u.state.disk_free = MIB(100);
    v = space_assess(&u, false);
    cr_assert(v.log_headroom == 0 && v.state_headroom == 0);
    u.ballast = SPACE_RESERVE_MAX;
    u.contested = true;
    cr_assert_eq(space_assess(&u, false).log_headroom, MIB(16));
    u.receiving = true;
    cr_assert_eq(space_assess(&u, false).state_headroom, 0);
}

Test(space, pinned_pages_are_not_free_and_are_given_up_before_the_reserve)
{
    struct space_usage u = disk(9900, 5000);
    u.pinned = MIB(4000);
    struct space_verdict v = space_assess(&u, false);
    cr_assert(v.room == MIB(900) && !v.unpin);
    u.pinned = MIB(4600);
    v = space_assess(&u, false);
    cr_assert(v.room > v.reserve && v.unpin && !v.low);
    u.pinned = MIB(4800);
    v = space_assess(&u, false);
    cr_assert(v.unpin && !v.low, "the pages are about to be free again");
}

Test(space, a_full_node_can_be_backed_up)
{
    struct space_usage u = disk(9900, 9700);
    u.pinned = MIB(5);
    struct space_verdict v = space_assess(&u, true);
    cr_assert(v.low && !v.unpin);
}

Test(space, only_other_programs_reduce_the_usable_space)
{
    struct space_usage u = disk(4000, 1000);
    u.own = MIB(4100);
    cr_assert_eq(space_assess(&u, false).usable, MIB(10000 - 256));
    u.state.disk_free = MIB(900);
    cr_assert_eq(space_assess(&u, false).usable, MIB(5000 - 256));
    u.own = MIB(1);
    u.state.disk_free = 0;
    cr_assert_eq(space_assess(&u, false).usable, 1, "0 would mean unknown");
}

Test(space, the_ballast_makes_way_for_a_snapshot)
{
    struct space_usage u = disk(9500, 4000);
    u.ballast = SPACE_RESERVE_MAX;
    cr_assert_eq(space_assess(&u, false).ballast, SPACE_RESERVE_MAX);
    u.receiving = true;
    cr_assert_eq(space_assess(&u, false).ballast, 0);
}

Test(space, two_copies_of_the_default_backlog_leave_the_reserve)
{
    for (uint64_t size = MIB(8); size < MIB(10000000); size += size / 3) {
        const struct space_usage u = {
            .map_size = UINT64_MAX,
            .state = {.disk_size = size, .disk_free = size / 4 * 3}};
        struct space_verdict v = space_assess(&u, false);
        uint64_t bound = space_backlog_bound(v.capacity, v.usable);
        cr_assert_leq(2 * bound + v.reserve, u.state.disk_free);
        cr_assert_geq(bound, v.usable / 3);
        cr_assert_geq(space_backlog_bound(v.capacity, 0), bound);
    }
    cr_assert_eq(space_backlog_bound(MIB(10000), 1), MIB(1));
}

Test(space, a_gauge_ignores_noise_and_short_dips)
{
    struct space_gauge g = {0};
    space_settle(&g, 1000, 1);
    space_settle(&g, 1020, 2);
    space_settle(&g, 500, 3);
    space_settle(&g, 980, 4);
    space_settle(&g, 500, 3 + SPACE_SETTLE_MS);
    cr_assert_eq(g.bytes, 1000);
    space_settle(&g, 400, 3 + 2 * SPACE_SETTLE_MS);
    cr_assert_eq(g.bytes, 400);
    space_settle(&g, 900, 4 + 2 * SPACE_SETTLE_MS);
    cr_assert_eq(g.bytes, 900);
}

Test(space, a_snapshot_may_replace_a_checkpoint_that_does_not_fit)
{
    struct space_usage u = disk(9850, 9850);
    u.log.used = u.pending = MIB(100);
    u.growth = MIB(200);
    cr_assert_eq(space_assess(&u, true).snapshot_room, 0, "not tried yet");
    u.state_full = true;
    cr_assert_eq(space_assess(&u, true).snapshot_room, MIB(50));
    u.state.disk_free = u.log.disk_free = MIB(300);
    cr_assert_eq(space_assess(&u, true).snapshot_room, 0, "the retry fits");
}

Test(space, that_snapshot_must_also_fit_the_map)
{
    struct space_usage u = disk(100, 100);
    u.map_size = u.log.used = u.pending = u.growth = MIB(100);
    u.state_full = true;
    cr_assert_eq(space_assess(&u, true).snapshot_room, MIB(75));
}
