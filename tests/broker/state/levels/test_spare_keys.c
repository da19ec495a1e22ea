/* By default, deduplication keys outlast their window while there is room. */
#include "tests/broker/state/levels/both_sides.h"

#include "broker/mqtt/step.h"

#define WINDOW_MS (DEDUP_WINDOW_DEFAULT_S * UINT64_C(1000))
#define SPARE_MS  (DEDUP_SPARE_WINDOW_S * UINT64_C(1000))

static struct machine_result send_key(uint64_t key)
{
    const struct command c = {.type = COMMAND_STEP,
                              .publish = {.expiry_s = NEVER,
                                          .message = {.topic = bytes_str("out"),
                                                      .payload = bytes_str("x"),
                                                      .qos = 1},
                                          .step = {.digest = {key, 7},
                                                   .has_owner = true,
                                                   .owner = bytes_str("a")}}};
    return fixture_apply(f, 1, &c);
}

static bool is_known(uint64_t key)
{
    fixture_check(f);
    return dedup_contains(f->m[0]->dedup, (struct pair){key, 7});
}

TEST_BOTH_SIDES(spare_keys, a_key_lasts_ten_minutes, DEDUP_WINDOW_LEVEL)
{
    cr_assert_not(send_key(1).duplicate);
    pass_ms(WINDOW_MS + 200);
    cr_assert_eq(is_known(1), has_level);
    cr_assert_eq(quota_total(f->m[0]->quotas, QUOTA_KEYS, NULL), 0);
    fixture_again(f);
    pass_ms(SPARE_MS - WINDOW_MS - 400);
    cr_assert_eq(send_key(1).duplicate, has_level);
    pass_ms(400);
    cr_assert_eq(is_known(1), !has_level);
}

TEST_BOTH_SIDES(spare_keys, new_keys_are_refused_no_sooner, DEDUP_WINDOW_LEVEL)
{
    set_limit("dedup_max", "3");
    for (uint64_t key = 1; key <= 3; key++) {
        cr_assert_eq(send_key(key).refusal, STEP_OK);
        pass_ms(5000);
    }
    cr_assert_eq(send_key(4).refusal, STEP_KEYS_FULL);
    pass_ms(WINDOW_MS);
    for (uint64_t key = 4; key <= 6; key++) {
        cr_assert_eq(is_known(key - 3), has_level);
        cr_assert_eq(send_key(key).refusal, STEP_OK);
        cr_assert_not(is_known(key - 3));
    }
    cr_assert_eq(send_key(7).refusal, STEP_KEYS_FULL);
}

static void check_ends_spare_keys(const char *setting, const char *value)
{
    open_at_level(DEDUP_WINDOW_LEVEL);
    (void)send_key(1);
    (void)send_key(2);
    pass_ms(WINDOW_MS + 200);
    (void)send_key(3);
    set_limit(setting, value);
    pass_ms(200);
    cr_assert(!is_known(1) && is_known(3), "%s", setting);
    world_close();
}

Test(spare_keys, they_end_without_room_or_with_an_explicit_window)
{
    check_ends_spare_keys("dedup_window", "120");
    check_ends_spare_keys("dedup_max", "2");
    check_ends_spare_keys(FULL_DISKS_SETTING, "1");
}
