#include "broker/mqtt/share_key.h"

#include "broker/mqtt/property.h"

#include <criterion/criterion.h>

static uint64_t key_of_topic(const char *topic)
{
    return share_key_of_message((struct bytes){0}, bytes_str(topic),
                                (struct bytes){0});
}

Test(share_key, a_message_has_the_key_of_its_topic_or_of_its_property)
{
    struct buf list = {0};
    property_put_pair(&list, bytes_str("trace"), bytes_str("7"));
    property_put_pair(&list, bytes_str("order"), bytes_str("42"));
    property_put_pair(&list, bytes_str("order"), bytes_str("43"));
    struct bytes topic = bytes_str("orders/42");
    uint64_t of_topic = key_of_topic("orders/42");
    cr_assert_eq(
        share_key_of_message(bytes_str("order"), topic, buf_bytes(&list)),
        key_of_topic("42"));
    cr_assert_eq(
        share_key_of_message(bytes_str("none"), topic, buf_bytes(&list)),
        of_topic);
    cr_assert_eq(
        share_key_of_message((struct bytes){0}, topic, buf_bytes(&list)),
        of_topic);
    buf_close(&list);
}

/* Nodes of different versions and the log agree on it. */
Test(share_key, it_is_the_same_in_every_process)
{
    cr_assert_eq(key_of_topic("orders/42"), 0x4ca14cdb50612e5du);
}

Test(share_key, members_get_about_as_many_keys_each)
{
    enum { MEMBERS = 7, KEYS = 70000 };
    unsigned counts[MEMBERS] = {0};
    uint64_t identities[MEMBERS];
    for (unsigned i = 0; i < MEMBERS; i++) {
        char name[] = {'w', (char)('0' + i), '\0'};
        identities[i] = share_identity(bytes_str(name));
    }
    for (uint64_t key = 0; key < KEYS; key++) {
        unsigned best = 0;
        uint64_t hashed = share_key_of_publisher((uint32_t)key);
        for (unsigned i = 1; i < MEMBERS; i++) {
            if (share_rank(hashed, identities[i]) <
                share_rank(hashed, identities[best])) {
                best = i;
            }
        }
        counts[best]++;
    }
    for (unsigned i = 0; i < MEMBERS; i++) {
        cr_assert(counts[i] > 9600 && counts[i] < 10400, "%u", counts[i]);
    }
}
