#include "cluster/space.h"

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
    struct space_usage u = disk(1, 1);
    cr_assert_eq(space_assess(&u, false).ballast, 0);
    u = disk(100, 100);
    cr_assert_eq(space_assess(&u, false).ballast, MIB(128));
    u = disk(5000, 5000);
    cr_assert_eq(space_assess(&u, false).ballast, SPACE_RESERVE_MAX);
    u.ballast = SPACE_RESERVE_MAX;
    u.state.disk_free = 0;
    cr_assert_eq(space_assess(&u, false).ballast, 0);
    cr_assert_eq(space_assess(&u, false).room, SPACE_RESERVE_MAX);
    u.contested = true;
    cr_assert_eq(space_assess(&u, false).ballast, SPACE_RESERVE_MAX);
    u.ballast = 0;
    u.state.disk_free = SPACE_RESERVE_MAX;
    cr_assert_eq(space_assess(&u, true).ballast, 0, "it does not flap");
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
