/* The states of a job, and the check of the state that all tests rely on. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/ground/groups/life_cycle.h"
#include "tests/broker/state/ground/groups/groups_fixture.h"

#include <signal.h>

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
    groups_set_level(f->groups, MACHINE_LEVEL_MAX);
    policy(f, "declared=true");
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(life_cycle, .init = setup, .fini = teardown);

static struct group_entry *job(uint64_t id)
{
    return groups_entry(f->groups, id);
}

/* A cluster of one does not store such a member. */
static void join_volatile(void)
{
    const struct group_member options = {.row.volatile_row = true,
                                         .session = 1,
                                         .node = 1,
                                         .conn = 1,
                                         .qos = 2,
                                         .receive_max = 10};
    f->next_id += 2;
    (void)groups_join(f->groups, f->next_id - 1, f->next_id, bytes_str("g"),
                      bytes_str("jobs/#"), &options, NULL);
}

/* Replaces the fixture with one that has loaded its rows. */
static void restart(void)
{
    struct image *image = image_take(f);
    struct fixture *loaded = fixture_open();
    loaded->policy = f->policy;
    loaded->next_id = f->next_id;
    groups_set_level(loaded->groups, MACHINE_LEVEL_MAX);
    for (size_t i = 0; i < image->n; i++) {
        cr_assert_eq(load_row(loaded, &image->rows[i]), 0);
    }
    groups_sweep(loaded->groups);
    image_free(image);
    fixture_close(f);
    f = loaded;
    check(f);
}

Test(life_cycle, unsent_jobs_of_a_member_that_is_not_stored_wait_after_restarts)
{
    join_volatile();
    uint64_t parked = enqueue(f, 1);
    uint64_t offered = enqueue(f, 2);
    groups_note_unreached(f->groups, job(parked));
    cr_assert_eq(job_state_of(job(parked)), JOB_STATE_PARKED);
    cr_assert_eq(job_state_of(job(offered)), JOB_STATE_OFFERED);
    for (unsigned restarts = 0; restarts < 2; restarts++) {
        restart();
        cr_assert_eq(job_state_of(job(parked)), JOB_STATE_WAITING);
        cr_assert_eq(job_state_of(job(offered)), JOB_STATE_WAITING);
    }
    join_volatile();
    cr_assert(groups_was_delivered(job(parked), 1));
}

Test(life_cycle, an_illegal_move_stops_the_node, .signal = SIGABRT)
{
    struct group_member *m = join(f, 1, true, 0);
    uint64_t id = enqueue(f, 2);
    cr_assert_eq(job_state_of(job(id)), JOB_STATE_WAITING);
    job_move(job(id), &(struct job_place){
                          .state = JOB_STATE_STUCK, .member = m, .handed = 2});
}

Test(life_cycle, the_check_finds_a_job_that_waits_for_an_idle_consumer)
{
    (void)join(f, 1, true, 10);
    uint64_t id = enqueue(f, 1);
    job_requeue(job(id));
    cr_assert_null(groups_recount_violation(f->groups));
    cr_assert_not_null(groups_violation(f->groups));
    groups_settle(f->groups, the_group(f));
    check(f);
}
