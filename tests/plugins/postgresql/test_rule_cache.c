#include "base/mem.h"
#include "plugins/kit/error_line.h"
#include "plugins/postgresql/rows.h"
#include "plugins/postgresql/rule_cache.h"

#include <criterion/criterion.h>

static void put(struct rule_cache *cache, struct bytes key, bool denies,
                uint64_t now_ms)
{
    struct buf set = {0};
    char error[ERROR_LINE_SIZE];
    cr_assert_eq(rule_set_read(&set, NULL, denies, error), 0);
    rule_cache_put(cache, key, buf_bytes(&set),
                   (struct rule_cache_time){now_ms, 0});
    buf_close(&set);
}

static int judge(struct rule_cache *cache, const char *key, uint64_t now_ms,
                 uint64_t generation)
{
    const struct avocet_act act = {.action = AVOCET_PUBLISH, .topic = {"t", 1}};
    return rule_cache_judge(cache, bytes_str(key),
                            (struct rule_cache_time){now_ms, generation}, &act,
                            &(struct rights_names){0}, &(struct buf){0});
}

Test(rule_cache, a_set_ends_with_its_lifetime_or_its_generation)
{
    struct rule_cache cache;
    rule_cache_init(&cache, 10, 1000);
    put(&cache, bytes_str("a"), true, 5);
    cr_assert_eq(judge(&cache, "a", 1004, 0), AVOCET_DENY);
    cr_assert_eq(judge(&cache, "a", 1005, 0), AVOCET_LATER);
    cr_assert_eq(judge(&cache, "a", 5, 1), AVOCET_LATER);
    cr_assert_eq(judge(&cache, "b", 5, 0), AVOCET_LATER);
    put(&cache, bytes_str("b"), true, 1005);
    cr_assert_eq(dictionary_count(&cache.sets), 1);
    rule_cache_close(&cache);
}

Test(rule_cache, the_oldest_set_makes_room)
{
    struct rule_cache cache;
    rule_cache_init(&cache, 2, 1000);
    put(&cache, bytes_str("a"), true, 0);
    put(&cache, bytes_str("b"), true, 1);
    put(&cache, bytes_str("a"), false, 2);
    put(&cache, bytes_str("c"), true, 3);
    cr_assert_eq(judge(&cache, "a", 3, 0), AVOCET_IGNORE);
    cr_assert_eq(judge(&cache, "b", 3, 0), AVOCET_LATER);
    cr_assert_eq(judge(&cache, "c", 3, 0), AVOCET_DENY);
    rule_cache_close(&cache);
}

Test(rule_cache, long_names_meet_the_byte_limit)
{
    const size_t size = 60000;
    struct rule_cache cache;
    uint8_t *key = mem_zalloc(1, size);
    rule_cache_init(&cache, 100000, 1000);
    for (uint32_t i = 0; i < 700; i++) {
        (void)bytes_put_u32(key, i);
        put(&cache, bytes_of(key, size), true, 0);
    }
    cr_assert_eq(dictionary_count(&cache.sets),
                 RULE_CACHE_BYTES_MAX / (2 * size));
    rule_cache_close(&cache);
    mem_free(key);
}
