#include "broker/replica/start_progress.h"

#include <criterion/criterion.h>

static struct start_progress state;
static struct cluster_progress progress;
static uint64_t now_ms;

static bool advances_after(uint64_t ms)
{
    const struct start_progress before = state;
    now_ms += ms;
    bool changed = start_progress_note(&state, &progress, now_ms);
    cr_assert_eq(changed, before.advances != state.advances ||
                              before.hears_leader != state.hears_leader);
    return state.advances;
}

Test(start_progress, it_needs_a_leader_but_outlasts_an_election)
{
    progress.leader_silence_ms = UINT64_MAX;
    cr_assert_not(advances_after(START_PROGRESS_STALL_MS));
    progress.leader_silence_ms = START_PROGRESS_SILENCE_MS - 1;
    cr_assert(advances_after(1));
    progress.leader_silence_ms++;
    cr_assert_not(advances_after(1));
    cr_assert_not(state.hears_leader);
}

Test(start_progress, it_ends_without_progress_and_resumes)
{
    cr_assert(advances_after(1));
    cr_assert_not(advances_after(START_PROGRESS_STALL_MS));
    cr_assert(state.hears_leader);
    progress.entries++;
    cr_assert(advances_after(START_PROGRESS_STALL_MS));
    progress.installing = true;
    cr_assert(advances_after(START_PROGRESS_STALL_MS));
}

Test(start_progress, a_snapshot_that_begins_again_is_no_progress)
{
    cr_assert(advances_after(1));
    progress.snapshot_bytes = 2;
    cr_assert(advances_after(START_PROGRESS_STALL_MS));
    progress.snapshot_bytes = 1;
    cr_assert_not(advances_after(START_PROGRESS_STALL_MS));
}

Test(start_progress, following_without_getting_a_lease_is_no_progress)
{
    progress.current = true;
    cr_assert(advances_after(1));
    progress = (struct cluster_progress){.entries = 1};
    cr_assert_not(advances_after(START_PROGRESS_STALL_MS));
}
