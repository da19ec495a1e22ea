#include "broker/state/ground/dedup.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"

#include <criterion/criterion.h>

#define KEYS 100000U

static struct rows *rows;
static struct dedup *dedup;

static void set_up(void)
{
    hash_init();
    rows = rows_create();
    dedup = dedup_create(rows);
}

static void tear_down(void)
{
    dedup_destroy(dedup);
    rows_destroy(rows);
}

TestSuite(dedup, .init = set_up, .fini = tear_down);

/* Many share one half, as a search for collisions would produce. */
static struct pair digest_of(uint64_t n)
{
    return n % 2 == 0 ? (struct pair){1, n << 32} : (struct pair){n, 1};
}

static void expire_all(uint64_t now_ms)
{
    while (dedup_next_expiry(dedup) <= now_ms) {
        uint64_t before = dedup_count(dedup);
        dedup_expire(dedup, now_ms);
        cr_assert_leq(before - dedup_count(dedup),
                      (uint64_t)DEDUP_EXPIRE_PAGES * DEDUP_PAGE_KEYS);
    }
}

/* Counts the keys that are gone early or stay too long. */
static unsigned count_wrong(const uint64_t *added_ms, uint64_t count,
                            uint64_t now_ms)
{
    unsigned wrong = 0;
    for (uint64_t n = 0; n < count; n++) {
        uint64_t age_ms = now_ms - added_ms[n];
        wrong += dedup_contains(dedup, digest_of(n))
                     ? age_ms > 6000 + 6000 / 64 + 100
                     : age_ms <= 6000;
    }
    return wrong;
}

Test(dedup, a_key_is_not_current_while_its_expiry_is_overdue)
{
    dedup_set_window(dedup, 6);
    dedup_add(dedup, digest_of(1), 1, 1000, (struct holder_id){0});
    cr_assert(dedup_is_current(dedup, digest_of(1), 7000));
    cr_assert_not(dedup_is_current(dedup, digest_of(1), 7001));
    cr_assert(dedup_contains(dedup, digest_of(1)));
}

Test(dedup, a_key_lives_for_the_window_and_little_longer)
{
    uint64_t *added_ms = mem_zalloc(KEYS, sizeof *added_ms);
    struct rand random;
    rand_seed(&random, 1);
    uint64_t now_ms = 1000;
    dedup_set_window(dedup, 6);
    for (uint64_t n = 0; n < KEYS; n++) {
        /* Bursts alternate with single keys. */
        now_ms += n % 20000 < 100 ? rand_below(&random, 400) : n % 16 == 0;
        expire_all(now_ms);
        added_ms[n] = now_ms;
        dedup_add(dedup, digest_of(n), n + 1, now_ms, (struct holder_id){0});
        if (n % 20000 == 50 || n % 20000 == 19999) {
            cr_assert_eq(count_wrong(added_ms, n + 1, now_ms), 0);
            cr_assert_not(dedup_contains(dedup, digest_of(n + 1)));
        }
    }
    expire_all(now_ms + 7000);
    cr_assert_eq(count_wrong(added_ms, KEYS, now_ms + 7000), 0);
    cr_assert(dedup_count(dedup) == 0 &&
              dedup_next_expiry(dedup) == UINT64_MAX);
    mem_free(added_ms);
}

Test(dedup, another_window_applies_to_stored_keys)
{
    dedup_add(dedup, digest_of(1), 1, 1000, (struct holder_id){0});
    cr_assert_eq(dedup_next_expiry(dedup), 121100);
    dedup_set_window(dedup, 1);
    cr_assert_eq(dedup_next_expiry(dedup), 2100);
    dedup_set_window(dedup, UINT64_MAX);
    cr_assert_eq(dedup_next_expiry(dedup),
                 1100 + (uint64_t)DEDUP_WINDOW_MAX_S * 1000);
}

static int load_page(uint64_t key, uint64_t last_ms, uint64_t first_digest,
                     unsigned count, size_t cut)
{
    struct buf value = {0};
    buf_add_uvarint(&value, 5);
    buf_add_uvarint(&value, last_ms);
    for (unsigned i = 0; i < count; i++) {
        buf_add_u64(&value, 1);
        buf_add_u64(&value, first_digest + i);
    }
    int rc = dedup_load(dedup, key, bytes_of(value.data, value.len - cut));
    buf_close(&value);
    return rc;
}

Test(dedup, malformed_rows_are_refused)
{
    cr_assert_eq(load_page(1, 5, 0, DEDUP_PAGE_KEYS, 0), 0);
    cr_assert(dedup_contains(dedup, (struct pair){1, DEDUP_PAGE_KEYS - 1}));
    cr_assert_eq(load_page(2, 4, 1000, 1, 0), ERR_CORRUPT);
    cr_assert_eq(load_page(3, UINT64_MAX, 1000, 1, 0), ERR_CORRUPT);
    cr_assert_eq(load_page(4, 5, 1000, 0, 0), ERR_CORRUPT);
    cr_assert_eq(load_page(5, 5, 1000, DEDUP_PAGE_KEYS + 1, 0), ERR_CORRUPT);
    cr_assert_eq(load_page(6, 5, 1000, 2, 1), ERR_CORRUPT);
    cr_assert_eq(load_page(7, 5, 3, 1, 0), ERR_CORRUPT, "it is there already");
}
