/* The rows of latest_only. tests/jobs/test_job_sets.py has its rules. */
#include "tests/broker/state/side_world.h"

#include "broker/mqtt/levels.h"

#include <stdio.h>

TestSuite(latest_only, .init = side_world_open, .fini = world_close);

Test(latest_only, the_rows_of_dead_letters_end_although_their_list_does_not)
{
    enum { TOPICS = 400, SIZE = 1000 };
    f->at.level = LATEST_ONLY_LEVEL;
    set_policy("declared=true latest_only=true dead_letter_max_bytes=10000");
    consumers[0].answer = reject_all;
    join(0, 1, false);
    for (unsigned number = 0; number < TOPICS; number++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", number);
        publish_range(number, number, topic, SIZE);
        settle();
    }
    cr_assert_gt(read_letters(GROUP), 0);
    cr_assert_geq(f->m[0]->latest.by_id.count, read_letters(GROUP));
    cr_assert_lt(f->m[0]->latest.by_id.count, TOPICS / 8);
    fixture_reload(f, 1);
    fixture_check(f);
}
