#include "broker/mqtt/job_set.h"

#include "tests/broker/mqtt/pair_list.h"

#include <criterion/criterion.h>

static struct buf out, expected;

static void tear_down(void)
{
    buf_close(&out);
    buf_close(&expected);
}

TestSuite(job_set, .fini = tear_down);

Test(job_set, the_states_have_their_public_names)
{
    cr_assert_str_eq(job_set_state_name(JOB_SET_RUNNING), "running");
    cr_assert_str_eq(job_set_state_name(JOB_SET_FINISHED), "finished");
    cr_assert_str_eq(job_set_state_name(JOB_SET_CANCELLED), "cancelled");
    cr_assert_str_eq(job_set_state_name(JOB_SET_DEADLINE), "deadline");
}

Test(job_set, each_count_is_appended_under_its_own_name)
{
    const struct job_set_counts counts = {.state = JOB_SET_DEADLINE,
                                          .size = JOB_SET_SIZE_MAX,
                                          .added = 50,
                                          .done = 30,
                                          .failed = 7,
                                          .cancelled = 0,
                                          .unfinished = 999963};
    PAIR_LIST(&out, "a", "b");
    job_set_put_counts(&out, &counts);
    PAIR_LIST(&expected, "a", "b", "set-state", "deadline", "set-size",
              "1000000", "set-added", "50", "set-done", "30", "set-failed", "7",
              "set-cancelled", "0", "set-unfinished", "999963");
    cr_assert(bytes_equal(buf_bytes(&out), buf_bytes(&expected)));
}
