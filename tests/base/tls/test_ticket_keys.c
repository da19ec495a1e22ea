/* The schedule of ticket keys, and their exchange between nodes. */
#include "base/error.h"
#include "base/tls/ticket_keys.h"

#include <criterion/criterion.h>

#define START_S    UINT64_C(1900000000)
#define LIFETIME_S 400U
#define PERIOD_S   100U

static uint8_t encoded[TICKET_KEYS_ENCODED_MAX];

static struct ticket_keys *node_at(uint32_t lifetime_s, uint64_t now_s)
{
    struct ticket_keys *k = ticket_keys_create();
    ticket_keys_set_lifetime(k, lifetime_s, now_s);
    ticket_keys_rotate(k, now_s);
    return k;
}

static size_t count_of(struct ticket_keys *k)
{
    return (ticket_keys_encode(k, encoded) - 10) / 60;
}

static void share(struct ticket_keys *from, struct ticket_keys *to,
                  uint64_t now_s)
{
    struct bytes all = bytes_of(encoded, ticket_keys_encode(from, encoded));
    cr_assert_eq(ticket_keys_merge(to, all, now_s), 0);
}

static bool knows(struct ticket_keys *k, const struct ticket_key *key,
                  uint64_t now_s)
{
    struct ticket_key found;
    return ticket_keys_find(k, key->name, now_s, &found) &&
           memcmp(found.secret, key->secret, sizeof key->secret) == 0;
}

Test(ticket_keys, a_key_outlives_its_last_ticket_and_no_more)
{
    struct ticket_keys *k = node_at(LIFETIME_S, START_S);
    struct ticket_key first;
    struct ticket_key key;
    ticket_keys_current(k, START_S, &first);
    for (uint64_t age_s = 0; age_s < 2000; age_s++) {
        ticket_keys_rotate(k, START_S + age_s);
        ticket_keys_current(k, START_S + age_s, &key);
        cr_assert_eq(key.start_s, START_S + age_s / PERIOD_S * PERIOD_S);
        cr_assert_eq(knows(k, &first, START_S + age_s),
                     age_s < PERIOD_S + LIFETIME_S);
        cr_assert_leq(count_of(k), 7);
    }
    cr_assert_not(knows(k, &first, START_S), "erased, not just hidden");
    ticket_keys_destroy(k);
}

Test(ticket_keys, another_node_has_a_key_before_its_first_ticket)
{
    struct ticket_keys *a = node_at(LIFETIME_S, START_S);
    struct ticket_keys *b = node_at(LIFETIME_S, START_S + 1);
    share(a, b, START_S + 1);
    for (uint64_t now_s = START_S + 1; now_s < START_S + 2000; now_s++) {
        ticket_keys_rotate(a, now_s);
        ticket_keys_rotate(b, now_s);
        struct ticket_key key;
        ticket_keys_current(a, now_s, &key);
        cr_assert(knows(b, &key, now_s));
        if (now_s % 37 == 0) {
            share(a, b, now_s);
            share(b, a, now_s);
        }
    }
    share(a, b, START_S + 2000);
    uint64_t version = ticket_keys_version(b);
    share(a, b, START_S + 2000);
    cr_assert_eq(ticket_keys_version(b), version, "the exchange ends");
    ticket_keys_destroy(a);
    ticket_keys_destroy(b);
}

Test(ticket_keys, the_shorter_lifetime_applies)
{
    struct ticket_keys *brief = node_at(40, START_S);
    struct ticket_keys *lasting = node_at(LIFETIME_S, START_S + 1);
    struct ticket_key key;
    share(brief, lasting, START_S + 1);
    share(lasting, brief, START_S + 1);
    ticket_keys_current(lasting, START_S + 1, &key);
    cr_assert_eq(key.lifetime_s, LIFETIME_S);
    cr_assert(knows(brief, &key, START_S + 50));
    cr_assert_not(knows(brief, &key, START_S + 51));

    ticket_keys_set_lifetime(lasting, 0, START_S + 1);
    share(brief, lasting, START_S + 1);
    ticket_keys_current(lasting, START_S + 1, &key);
    cr_assert_eq(count_of(lasting), 0);
    ticket_keys_destroy(brief);
    ticket_keys_destroy(lasting);
}

Test(ticket_keys, keys_from_a_wrong_clock_are_dropped)
{
    struct ticket_keys *k = node_at(LIFETIME_S, START_S);
    struct ticket_keys *ahead = node_at(LIFETIME_S, START_S + 100000);
    struct ticket_key key;
    ticket_keys_current(ahead, START_S + 100000, &key);
    share(ahead, k, START_S);
    cr_assert_eq(count_of(k), 1);
    ticket_keys_rotate(ahead, START_S); /* its clock is corrected */
    cr_assert_not(knows(ahead, &key, START_S + 100000));
    ticket_keys_destroy(k);
    ticket_keys_destroy(ahead);
}

Test(ticket_keys, a_full_set_still_rotates)
{
    struct ticket_keys *k = node_at(LIFETIME_S, START_S);
    for (unsigned i = 0; i < TICKET_KEYS_MAX + 5; i++) {
        struct ticket_keys *other = node_at(LIFETIME_S, START_S);
        share(other, k, START_S);
        ticket_keys_destroy(other);
    }
    struct ticket_key key;
    ticket_keys_current(k, START_S + PERIOD_S, &key);
    cr_assert(knows(k, &key, START_S + PERIOD_S));
    cr_assert_eq(count_of(k), TICKET_KEYS_MAX);
    ticket_keys_destroy(k);
}

Test(ticket_keys, a_torn_write_yields_no_weak_key)
{
    struct ticket_keys *from = node_at(LIFETIME_S, START_S);
    struct ticket_keys *to = ticket_keys_create();
    ticket_keys_set_lifetime(to, LIFETIME_S, START_S);
    size_t size = ticket_keys_encode(from, encoded);
    for (size_t cut = 0; cut < size; cut++) {
        cr_assert_eq(ticket_keys_merge(to, bytes_of(encoded, cut), START_S),
                     ERR_CORRUPT);
    }
    memset(encoded + size - 16, 0, 16);
    cr_assert_eq(ticket_keys_merge(to, bytes_of(encoded, size), START_S),
                 ERR_CORRUPT);
    cr_assert_eq(count_of(to), 0);
    ticket_keys_destroy(from);
    ticket_keys_destroy(to);
}
