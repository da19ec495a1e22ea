/* Tests of a behaviour at its level and at the level before. They change the
 * state through commands only, so that their logs can be replayed. See
 * ../recorded/README.md. */
#ifndef TESTS_STATE_BOTH_SIDES_H
#define TESTS_STATE_BOTH_SIDES_H

#include "tests/broker/state/side_world.h"

static inline void open_at_level(uint32_t level)
{
    f = fixture_open();
    f->at.level = level;
    fixture_expire(f);
}

static inline void open_previous(void)
{
    open_at_level(SERVING_LEVEL);
}

/* Defines two tests with the body that follows. In it, `has_level` tells them
 * apart. */
#define TEST_BOTH_SIDES(suite, name, level)                                    \
    static void name(bool has_level);                                          \
    Test(suite, name##_below)                                                  \
    {                                                                          \
        ONLY_BELOW(level);                                                     \
        open_at_level((level) - 1);                                            \
        name(false);                                                           \
        world_close();                                                         \
    }                                                                          \
    Test(suite, name##_from)                                                   \
    {                                                                          \
        open_at_level(level);                                                  \
        name(true);                                                            \
        world_close();                                                         \
    }                                                                          \
    static void name(bool has_level)

/* Stores a setting with a binary value, and frees `value`. */
static inline void store_setting(struct bytes name, struct buf *value)
{
    const struct command c = {.type = COMMAND_SETTING,
                              .setting = {name, buf_bytes(value)}};
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
    buf_close(value);
}

#endif
