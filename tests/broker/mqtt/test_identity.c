#include "broker/mqtt/identity.h"

#include <criterion/criterion.h>

#define LITERAL(text) bytes_of(text, sizeof(text) - 1)
#define NAMES         "\0\2idsam"

static uint8_t first[IDENTITY_PUBLISHER_MAX], second[IDENTITY_PUBLISHER_MAX];
static const struct message_identity full = {{1, 2}, {3, 4}, 5};

#define EXPECT(got, ...)                                                       \
    cr_assert(equal(got, (struct message_identity){__VA_ARGS__}))

static bool equal(struct message_identity a, struct message_identity b)
{
    return a.id.time_ms == b.id.time_ms && a.id.number == b.id.number &&
           a.original.time_ms == b.original.time_ms &&
           a.original.number == b.original.number && a.date_ms == b.date_ms;
}

Test(identity, a_tag_overrides_the_time_and_the_number_of_the_body)
{
    struct message_parts m = {.publisher = LITERAL(NAMES), .published_ms = 90};
    EXPECT(identity_of(&m, 7), {90, 7}, {90, 7}, 90);
    cr_assert_eq(identity_number(m.publisher, 7), 7);
    identity_tag_set(&m, &full, first);
    EXPECT(identity_of(&m, 7), {1, 2}, {3, 4}, 5);
    cr_assert_eq(identity_number(m.publisher, 7), 2);
}

Test(identity, a_new_tag_replaces_the_old_one_and_omits_zero_fields)
{
    struct message_parts m = {.publisher = LITERAL(NAMES), .published_ms = 90};
    const struct message_identity sparse = {.id.number = 2, .date_ms = 5};
    identity_tag_set(&m, &full, first);
    identity_tag_set(&m, &sparse, second);
    cr_assert(
        bytes_equal(m.publisher,
                    LITERAL("\xFE\x12\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\5" NAMES)));
    EXPECT(identity_of(&m, 7), {90, 2}, {90, 2}, 5);
}

Test(identity, a_truncated_or_unknown_tag_is_not_read)
{
    struct message_parts m = {0};
    identity_tag_set(&m, &full, first);
    cr_assert_eq(identity_tag_size(m.publisher), IDENTITY_TAG_MAX);
    for (size_t len = 0; len < IDENTITY_TAG_MAX; len++) {
        cr_assert_eq(identity_tag_size(bytes_of(first, len)), 0);
        EXPECT(identity_tag_decode(bytes_of(first, len)), {0, 0}, {0, 0}, 0);
    }
    first[1] = 0x20; /* a sixth field */
    cr_assert_eq(identity_tag_size(m.publisher), 0);
}

Test(identity, a_pinned_message_keeps_its_first_number)
{
    struct message_parts m = {.published_ms = 90};
    identity_pin(&m, 7, first);
    identity_pin(&m, 8, second);
    EXPECT(identity_of(&m, 9), {90, 7}, {90, 7}, 90);
}

Test(identity, the_tags_end_where_the_names_begin)
{
    cr_assert_eq(identity_all_tags(LITERAL(NAMES)).len, 0);
    struct bytes timer = timer_tag_encode(first, bytes_str("order"), 42);
    const uint8_t *end = bytes_put(first + timer.len, LITERAL(NAMES));
    struct message_parts m = {.publisher =
                                  bytes_of(first, (size_t)(end - first))};
    cr_assert(bytes_equal(identity_all_tags(m.publisher), timer));
    identity_tag_set(&m, &full, second);
    cr_assert(bytes_equal(identity_all_tags(m.publisher),
                          bytes_of(second, IDENTITY_TAG_MAX + timer.len)));
    cr_assert_eq(timer_tag_decode(m.publisher).id, 42);
}
