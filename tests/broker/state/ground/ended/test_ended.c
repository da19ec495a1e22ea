#include "broker/state/ground/ended/ended.h"

#include "base/error.h"
#include "base/hash.h"

#include <criterion/criterion.h>

static struct rows *rows;
static struct ended *ended;

static void set_up(void)
{
    hash_init();
    rows = rows_create();
    ended = ended_create(rows);
}

static void tear_down(void)
{
    ended_destroy(ended);
    rows_destroy(rows);
}

TestSuite(ended, .init = set_up, .fini = tear_down);

static struct name_digest name_of(uint32_t owner, uint64_t number)
{
    return (struct name_digest){hash_u64((uint64_t)owner << 32 | number), 1};
}

static void put_in(struct ended *e, uint32_t owner, uint64_t number,
                   uint64_t now_ms)
{
    ended_put(e, (struct delayed_owner){.name = bytes_of(&owner, sizeof owner)},
              name_of(owner, number),
              (struct name_end){.state = TIMEOUT_SETTLED,
                                .settled_by = now_ms,
                                .schedule = number},
              now_ms);
}

static bool is_known(uint32_t owner, uint64_t number, uint64_t now_ms)
{
    return ended_get(ended, name_of(owner, number), now_ms).state !=
           TIMEOUT_UNKNOWN;
}

Test(ended, an_end_lasts_seven_days)
{
    const uint64_t last_ms = ENDED_SPAN_MS + ENDED_KEEP_MS;
    put_in(ended, 1, 1, 0);
    put_in(ended, 1, 2, ENDED_SPAN_MS);
    cr_assert(is_known(1, 2, last_ms));
    cr_assert_not(is_known(1, 2, last_ms + 1));
    put_in(ended, 2, 1, last_ms + 1);
    cr_assert_eq(ended_usage(ended, last_ms + 1).names, 1);
}

#define HOUR_MS UINT64_C(3600000)

Test(ended, half_of_the_limit_forecasts_the_horizon)
{
    ended_set_limit(ended, 4000);
    put_in(ended, 1, 0, 0); /* a slow beginning must not hide the rate */
    uint64_t now_ms = 6 * (24 * HOUR_MS);
    for (uint64_t n = 1; n <= 3800; n++, now_ms += 1000) {
        put_in(ended, 1, n, now_ms);
        const struct ended_usage usage = ended_usage(ended, now_ms);
        cr_assert_eq(usage.horizon_ms, ENDED_KEEP_MS);
        cr_assert(n > 1990 || usage.forecast_ms == ENDED_KEEP_MS);
        cr_assert(n < 2010 ||
                  (usage.forecast_ms > 3990000 && usage.forecast_ms < 4010000));
    }
    cr_assert_eq(ended_usage(ended, now_ms + 90 * HOUR_MS).forecast_ms,
                 ENDED_KEEP_MS);
    ended_set_limit(ended, 8000);
    cr_assert_eq(ended_usage(ended, now_ms).forecast_ms, ENDED_KEEP_MS);
    ended_set_limit(ended, 7000);
    cr_assert_lt(ended_usage(ended, now_ms).forecast_ms, 2 * HOUR_MS);
}

Test(ended, a_rate_that_fits_a_week_gets_no_forecast)
{
    ended_set_limit(ended, 66000); /* a week has 60,480 */
    for (uint64_t n = 0; n < 150000; n++) {
        put_in(ended, 1, n, n * 10000);
        cr_assert_eq(ended_usage(ended, n * 10000).forecast_ms, ENDED_KEEP_MS);
    }
}

Test(ended, a_fixed_set_of_names_gets_no_forecast)
{
    ended_set_limit(ended, 4000);
    for (uint64_t n = 0; n < 30000; n++) {
        put_in(ended, 1, n % 3000, n * 100);
        cr_assert(n < 6000 ||
                  ended_usage(ended, n * 100).forecast_ms == ENDED_KEEP_MS);
    }
}

Test(ended, the_largest_owner_loses_its_oldest_names)
{
    ended_set_limit(ended, 2000);
    for (uint64_t n = 0; n < 500; n++) {
        put_in(ended, 1, n, 0);
    }
    cr_assert_eq(ended_usage(ended, 0).horizon_ms, ENDED_KEEP_MS);
    for (uint64_t n = 0; n < 10000; n++) {
        put_in(ended, 2, n, n);
        cr_assert_leq(ended_usage(ended, n).names, 2000);
    }
    uint64_t horizon_ms = ended_usage(ended, 10000).horizon_ms;
    cr_assert_geq(horizon_ms, 1500 - ENDED_PAGE_NAMES);
    for (uint64_t n = 0; n < 10000; n++) {
        cr_assert_eq(is_known(1, n, 10000), n < 500);
        cr_assert_eq(is_known(2, n, 10000), n >= 10000 - horizon_ms);
    }
}

Test(ended, reused_names_displace_no_others)
{
    ended_set_limit(ended, 2000);
    put_in(ended, 1, 9999, 0);
    for (uint64_t n = 0; n < 50000; n++) {
        put_in(ended, 1, n % 300, n * 1000);
    }
    cr_assert(is_known(1, 9999, 50000000));
    cr_assert_eq(ended_usage(ended, 0).names, 301);
}

Test(ended, a_checkpoint_writes_only_new_pages)
{
    const uint64_t pages = 100;
    for (uint64_t n = 0; n < pages * ENDED_PAGE_NAMES; n++) {
        put_in(ended, 1, n, 0);
    }
    cr_assert_eq(rows_dirty_count(rows), pages);
    cr_assert(rows_freeze(rows));
    while (rows_encode_slice(rows, 1 << 20)) {
    }
    for (uint64_t n = 0; n < pages; n++) { /* one name of each page */
        put_in(ended, 1, n * ENDED_PAGE_NAMES, 1);
    }
    cr_assert_eq(rows_dirty_count(rows), 2);
}

static void load_row(void *loaded, uint64_t key, struct bytes value)
{
    cr_assert_eq(ended_load(loaded, key, value), 0);
}

Test(ended, a_loaded_store_goes_on_like_the_original)
{
    enum { OWNERS = 7, NAMES = 150 };
    uint64_t last_put_ms[OWNERS][NAMES] = {0};
    uint64_t now_ms = 1;
    for (uint64_t round = 0; round < 40; round++) {
        struct rows *other_rows = rows_create();
        struct ended *other = ended_create(other_rows);
        ended_rows(ended, load_row, other);
        ended_set_limit(ended, 1 + hash_u64(round) % 1500);
        ended_set_limit(other, 1 + hash_u64(round) % 1500);
        for (unsigned i = 0; i < 400; i++) {
            uint64_t draw = hash_u64(now_ms);
            uint32_t owner = (uint32_t)(draw % OWNERS);
            uint64_t number = (draw >> 8) % NAMES;
            now_ms += draw % 499 == 0 ? ENDED_KEEP_MS / 2 : 1 + (draw >> 54);
            put_in(ended, owner, number, now_ms);
            put_in(other, owner, number, now_ms);
            last_put_ms[owner][number] = now_ms;
        }
        for (uint32_t i = 0; i < OWNERS * NAMES; i++) {
            const struct name_digest name = name_of(i / NAMES, i % NAMES);
            uint64_t put_ms = ended_get(ended, name, now_ms).settled_by;
            cr_assert_eq(ended_get(other, name, now_ms).settled_by, put_ms);
            cr_assert(put_ms == 0 ||
                      put_ms == last_put_ms[i / NAMES][i % NAMES]);
        }
        ended_destroy(other);
        rows_destroy(other_rows);
    }
}

static enum timeout_state state_of(struct name_digest name)
{
    return ended_get(ended, name, 0).state;
}

static void put_digest(struct name_digest name, enum timeout_state state,
                       uint64_t now_ms)
{
    ended_put(ended, (struct delayed_owner){.name = bytes_str("shop")}, name,
              (struct name_end){.state = state}, now_ms);
}

Test(ended, names_that_share_64_bits_stay_apart)
{
    const struct name_digest first = {5, 1};
    const struct name_digest second = {5, 2};
    const struct name_digest third = {5, 3};
    put_digest(first, TIMEOUT_FIRED, 0);
    cr_assert_eq(state_of(second), TIMEOUT_UNKNOWN);
    put_digest(second, TIMEOUT_SETTLED, 0);
    put_digest(third, TIMEOUT_CANCELLED, 2 * (uint64_t)ENDED_SPAN_MS);
    put_digest(first, TIMEOUT_CANCELLED, 2 * (uint64_t)ENDED_SPAN_MS);
    cr_assert_eq(state_of(first), TIMEOUT_CANCELLED);
    cr_assert_eq(state_of(second), TIMEOUT_SETTLED);
    cr_assert_eq(state_of(third), TIMEOUT_CANCELLED);
    cr_assert_eq(ended_usage(ended, 0).names, 3);
}

Test(ended, a_wide_digest_finds_and_replaces_a_narrow_one)
{
    put_digest((struct name_digest){5, 0}, TIMEOUT_FIRED, 0);
    put_digest((struct name_digest){6, 0}, TIMEOUT_FIRED, 0);
    cr_assert_eq(state_of((struct name_digest){5, 1}), TIMEOUT_FIRED);
    put_digest((struct name_digest){5, 1}, TIMEOUT_SETTLED, 0);
    cr_assert_eq(state_of((struct name_digest){5, 1}), TIMEOUT_SETTLED);
    cr_assert_eq(state_of((struct name_digest){5, 2}), TIMEOUT_UNKNOWN);
    cr_assert_eq(state_of((struct name_digest){6, 2}), TIMEOUT_FIRED);
    cr_assert_eq(ended_usage(ended, 0).names, 2);
}

/* A tenth of the memory_limit of a node with 4 GiB. */
#define NAMES_OF_4_GIB (UINT64_C(307) * 1024 * 1024 / ENDED_NAME_BYTES)

Test(ended, the_memory_of_a_small_node_holds_a_week_of_60_orders_a_second)
{
    ended_set_limit(ended, NAMES_OF_4_GIB);
    ended_set_disk(ended, UINT64_C(2) << 30U);
    cr_assert_geq(ended_usage(ended, 0).limit, 60 * ENDED_KEEP_MS / 1000);
    cr_assert_geq(ended_usage(ended, 0).limit, 200 * (48 * HOUR_MS) / 1000);
    cr_assert_not(ended_usage(ended, 0).lacks_disk);
}

Test(ended, the_announced_limit_is_reached_and_kept)
{
    ended_set_limit(ended, 4000);
    ended_set_disk(ended, UINT64_C(1) << 30U);
    uint64_t limit = ended_usage(ended, 0).limit;
    cr_assert_gt(limit, 30000);
    for (uint64_t n = 0; n < 2 * limit; n++) {
        put_in(ended, 1, n, n);
        const struct ended_usage usage = ended_usage(ended, n);
        cr_assert_leq(usage.names, limit);
        cr_assert(usage.names > n || usage.names > limit - 200);
        cr_assert(usage.names > n || usage.horizon_ms < limit);
        cr_assert_not(ended_needs_trim(ended));
    }
}

Test(ended, additional_names_give_way_without_further_ends)
{
    ended_set_limit(ended, 4000);
    ended_set_disk(ended, UINT64_C(1) << 30U);
    for (uint64_t n = 0; n < 20000; n++) {
        put_in(ended, 1 + (n % 20 == 0), n, n);
    }
    const uint64_t disk_names[] = {10000, 0};
    for (size_t i = 0; i < 2; i++) {
        ended_set_disk(ended, 1 + disk_names[i] * ENDED_NAME_DISK_BYTES);
        cr_assert(ended_usage(ended, 0).lacks_disk);
        while (ended_needs_trim(ended)) {
            ended_trim(ended, 10);
        }
        uint64_t kept = i == 0 ? 10000 : 4000;
        cr_assert_leq(ended_usage(ended, 0).names, kept);
        cr_assert_gt(ended_usage(ended, 0).names, kept - ENDED_PAGE_NAMES);
    }
    for (uint64_t n = 0; n < 20000; n += 20) {
        cr_assert(is_known(2, n, 20000), "the small owner loses nothing");
        cr_assert(n > 16000 || !is_known(1, n + 1, 20000));
        cr_assert(n < 17000 || is_known(1, n + 1, 20000));
    }
}

Test(ended, owners_with_one_name_each_get_no_more_memory)
{
    ended_set_limit(ended, 4000);
    ended_set_disk(ended, UINT64_C(1) << 30U);
    for (uint32_t owner = 0; owner < 5000; owner++) {
        put_in(ended, owner, 0, 0);
    }
    cr_assert_eq(ended_usage(ended, 0).names, 4000 / ENDED_PAGE_WEIGHT_MIN);
    cr_assert_gt(ended_usage(ended, 0).name_memory_bytes, ENDED_NAME_BYTES);
}

Test(ended, malformed_pages_are_refused)
{
    cr_assert_eq(ended_load(ended, 1, bytes_of("\1\0\0\1namename", 12)), 0);
    const struct bytes bad[] = {
        bytes_of("\1\0\0", 3),                      /* no entry */
        bytes_of("\1\0\0\0no state", 12),           /* TIMEOUT_NONE */
        bytes_of("\1\0\0\5no a key", 12),           /* truncated */
        bytes_of("\1\0\0\21too short", 13),         /* a wide digest */
        bytes_of("\1\0\0\1the same\1the same", 21), /* twice in a page */
        bytes_of("\1\1\0\1namename", 12)};          /* of two owners */
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_assert_eq(ended_load(ended, 2 + i, bad[i]), ERR_CORRUPT, "%zu", i);
    }
}

/* ---- subjects and losses */

struct subject_search {
    uint32_t owner, visits;
    bool found;
};

static bool visit_owner(void *ctx, struct delayed_owner owner)
{
    struct subject_search *s = ctx;
    s->visits++;
    s->found |= bytes_equal(owner.name, bytes_of(&s->owner, sizeof s->owner));
    return true;
}

static uint32_t subject_of(uint32_t owner, uint32_t number)
{
    return 1 + (owner << 16 | number);
}

static void settle_in(struct ended *e, uint32_t owner, uint32_t number,
                      uint64_t now_ms)
{
    const struct name_end end = {.state = TIMEOUT_SETTLED,
                                 .settled_by = 1,
                                 .schedule = UINT64_MAX - number,
                                 .subject = subject_of(owner, number)};
    ended_put(e, (struct delayed_owner){.name = bytes_of(&owner, sizeof owner)},
              name_of(owner, number), end, now_ms);
}

static void expect_subject(const struct ended *e, uint32_t owner,
                           uint32_t number, uint64_t now_ms)
{
    const struct name_end end = ended_get(e, name_of(owner, number), now_ms);
    struct subject_search s = {.owner = owner};
    ended_owners_of_subject(e, subject_of(owner, number), visit_owner, &s);
    cr_assert(s.visits < 8, "%u owners were visited", s.visits);
    if (end.subject != 0) {
        cr_assert(s.found && end.subject == subject_of(owner, number));
        cr_assert(name_end_has_schedule(end, UINT64_MAX - number));
        cr_assert_not(name_end_has_schedule(end, UINT64_MAX - number - 1));
    }
}

/* Six owners grow large enough to be probed, which only four can be. */
Test(ended, a_subject_leads_to_its_owner_among_many)
{
    enum { OWNERS = 500, LARGE = 6, NAMES = 2000, ENDS = 60000 };
    ended_set_limit(ended, 20000);
    ended_record_losses(ended, true);
    for (uint32_t n = 0; n < ENDS; n++) {
        uint64_t draw = hash_u64(n);
        bool is_large = draw % 4 != 0;
        uint32_t owner = (uint32_t)(draw >> 8) % (is_large ? LARGE : OWNERS);
        uint32_t number = (uint32_t)(draw >> 32) % (is_large ? NAMES : 3);
        if (n % 5 == 0) {
            put_in(ended, owner, number, n);
        } else {
            settle_in(ended, owner, number, n);
            cr_assert_neq(ended_get(ended, name_of(owner, number), n).subject,
                          0);
        }
    }
    struct rows *other_rows = rows_create();
    struct ended *loaded = ended_create(other_rows);
    cr_assert(ended_rows(ended, load_row, loaded));
    for (uint32_t owner = 0; owner < OWNERS; owner++) {
        for (uint32_t n = 0; n < (owner < LARGE ? NAMES : 3); n++) {
            expect_subject(ended, owner, n, ENDS);
            expect_subject(loaded, owner, n, ENDS);
        }
        const struct delayed_owner login = {.name =
                                                bytes_of(&owner, sizeof owner)};
        uint64_t since_ms = ended_remembers_since(ended, login, ENDS);
        cr_assert_eq(ended_remembers_since(loaded, login, ENDS), since_ms);
        cr_assert_eq(since_ms > 0, owner < LARGE);
    }
    ended_destroy(loaded);
    rows_destroy(other_rows);
}

Test(ended, a_name_that_is_used_again_is_not_forgotten)
{
    const struct delayed_owner anyone = {0};
    ended_record_losses(ended, true);
    uint64_t now_ms = ENDED_KEEP_MS;
    for (unsigned n = 0; n < 30; n++, now_ms += 24 * HOUR_MS) {
        settle_in(ended, 1, 1, now_ms);
        cr_assert_eq(ended_remembers_since(ended, anyone, now_ms), 0);
    }
}
