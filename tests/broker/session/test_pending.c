#include "broker/session/containers/pending.h"

#include "base/rand.h"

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
    pending_close(&p);
}

/* The hashes crowd into a few slots, around the end of the table. */
Test(pending, it_agrees_with_an_array_for_any_number_of_topics)
{
    enum { TOPICS = 300 };
    unsigned counts[TOPICS] = {0};
    struct pending p = {0};
    struct rand rand;
    rand_seed(&rand, 1);
    for (unsigned i = 0; i < 40000; i++) {
        uint32_t n = (uint32_t)(rand_u64(&rand) % TOPICS);
        bool fills = i / 5000 % 2 == 0 && rand_u64(&rand) % 2 == 0;
        uint32_t hash = ((n + 1) << 12) - n % 7;
        if (fills) {
            counts[n]++;
            pending_add(&p, hash, PENDING_LOG);
        } else if (counts[n] > 0) {
            counts[n]--;
            pending_done(&p, hash, PENDING_LOG);
        }
        n = (uint32_t)(rand_u64(&rand) % TOPICS);
        cr_assert_eq(pending_has(&p, ((n + 1) << 12) - n % 7, PENDING_LOG),
                     counts[n] > 0);
    }
    pending_close(&p);
}

Test(pending, a_filter_matches_what_is_not_delivered_yet)
{
    struct pending p = {0};
    hash_init();
    uint32_t hash = pending_hash(bytes_str("a/b"));
    pending_add(&p, hash, PENDING_MESH);
    cr_assert_not(pending_may_match(&p, bytes_str("a/b"), false));
    cr_assert_not(pending_may_match(&p, bytes_str("#"), true));
    pending_add(&p, hash, PENDING_LINE);
    cr_assert(pending_may_match(&p, bytes_str("a/b"), false));
    cr_assert_not(pending_may_match(&p, bytes_str("a/c"), false));
    cr_assert(pending_may_match(&p, bytes_str("x/+"), true), "it has no name");
    pending_set_name(&p, hash, bytes_str("a/b"));
    cr_assert_not(pending_may_match(&p, bytes_str("x/+"), true));
    cr_assert(pending_may_match(&p, bytes_str("+/b"), true));
    pending_set_name(&p, hash, bytes_str("same hash"));
    cr_assert(pending_may_match(&p, bytes_str("x/+"), true));
    pending_close(&p);
}
