#include "base/hash.h"
#include "broker/mqtt/precedence.h"

#include <criterion/criterion.h>

TestSuite(precedence, .init = hash_init);

static struct message *make(uint64_t origin, const char *topic)
{
    const struct message_parts parts = {.topic = bytes_str(topic),
                                        .origin = origin};
    return message_create(&parts);
}

static bool blocks(const struct precedence *p, uint64_t origin,
                   const char *topic)
{
    struct message *m = make(origin, topic);
    bool is_blocked = precedence_blocks(p, m);
    message_unref(m);
    return is_blocked;
}

Test(precedence, a_publisher_and_a_topic_are_blocked_until_their_last_frame)
{
    struct precedence p = {0};
    struct message *first = make(1, "a");
    struct message *second = make(1, "b");
    precedence_add(&p, first, first);
    precedence_add(&p, second, second);
    cr_assert(blocks(&p, 1, "c") && blocks(&p, 2, "a") && blocks(&p, 2, "b"));
    cr_assert_not(blocks(&p, 2, "c"));

    precedence_remove(&p, first, first);
    cr_assert(precedence_has_publisher(&p, 1) && blocks(&p, 2, "b"));
    cr_assert_not(blocks(&p, 2, "a"));

    precedence_remove(&p, second, second);
    cr_assert_not(blocks(&p, 1, "b"));
    precedence_close(&p);
    message_unref(first);
    message_unref(second);
}
