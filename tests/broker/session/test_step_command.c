#include "broker/session/step.h"

#include <criterion/criterion.h>

static struct pair digest(bool api, const char *user, const char *topic,
                          const char *key)
{
    struct command c = {.type = COMMAND_PUBLISH,
                        .publish.message.topic = bytes_str(topic)};
    step_describe(&c, &(struct step){.key = bytes_str(key)},
                  (struct delayed_owner){api, bytes_str(user)});
    cr_assert_eq(c.type, COMMAND_STEP);
    return c.publish.step.digest;
}

/* Computed with Python's hashlib. */
Test(step_command, the_digest_never_changes)
{
    struct pair d = digest(false, "shop", "orders", "key");
    cr_assert_eq(d.high, UINT64_C(0x0e73e5f87f1c4dd1));
    cr_assert_eq(d.low, UINT64_C(0x604acca4a4ef6df3));
}

Test(step_command, a_key_is_scoped_by_its_user_and_its_topic)
{
    const struct pair all[] = {
        digest(false, "ab", "cd", "ef"),   digest(true, "ab", "cd", "ef"),
        digest(false, "a", "bcd", "ef"),   digest(false, "ab", "c", "def"),
        digest(false, NULL, "abcd", "ef"), digest(false, "ab", "cd", "eg")};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        for (size_t k = 0; k < i; k++) {
            cr_assert_neq(all[i].high, all[k].high);
        }
    }
}
