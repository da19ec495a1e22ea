#include "broker/session/containers/pending.h"

#include <criterion/criterion.h>

Test(pending, a_topic_is_pending_on_its_path_until_all_is_done)
{
    struct pending p = {0};
    cr_assert_not(pending_has(&p, 7, PENDING_LOG));
    pending_add(&p, 7, PENDING_LOG);
    pending_add(&p, 7, PENDING_LOG);
    pending_add(&p, 7, PENDING_MESH);
    cr_assert(pending_has(&p, 7, PENDING_LOG));
    cr_assert_not(pending_has(&p, 8, PENDING_LOG));
    pending_done(&p, 7, PENDING_LOG);
    cr_assert(pending_has(&p, 7, PENDING_LOG));
    pending_done(&p, 7, PENDING_LOG);
    cr_assert_not(pending_has(&p, 7, PENDING_LOG));
    cr_assert(pending_has(&p, 7, PENDING_MESH));
    pending_done(&p, 7, PENDING_MESH);
    cr_assert_eq(p.used, 0);
}

Test(pending, beyond_the_table_every_topic_counts_as_pending)
{
    struct pending p = {0};
    for (uint32_t i = 0; i < PENDING_TOPICS; i++) {
        pending_add(&p, i, PENDING_LOG);
    }
    cr_assert_not(pending_has(&p, 1000, PENDING_LOG));
    pending_add(&p, 500, PENDING_LOG);
    cr_assert(pending_has(&p, 1000, PENDING_LOG));
    cr_assert_not(pending_has(&p, 1000, PENDING_MESH));
    /* 500 gets an entry while one of it is counted beyond the table */
    pending_done(&p, 3, PENDING_LOG);
    pending_add(&p, 500, PENDING_LOG);
    pending_done(&p, 500, PENDING_LOG);
    cr_assert(pending_has(&p, 500, PENDING_LOG));
    pending_done(&p, 500, PENDING_LOG);
    cr_assert_not(pending_has(&p, 500, PENDING_LOG));
    cr_assert_eq(p.used, PENDING_TOPICS - 1);
}
