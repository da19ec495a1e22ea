/* The input as TLS ticket keys from a file or another node: whatever is
 * accepted survives a round trip, leaves a usable key, and expires on time. */
#include "base/tls/ticket_keys.h"

#include <assert.h>

#define NOW_S      UINT64_C(1900000000)
#define LIFETIME_S 86400U

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); /* NOLINT */

static struct ticket_keys *create(void)
{
    struct ticket_keys *k = ticket_keys_create();
    ticket_keys_set_lifetime(k, LIFETIME_S, NOW_S);
    return k;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) /* NOLINT */
{
    static uint8_t first[TICKET_KEYS_ENCODED_MAX];
    static uint8_t second[TICKET_KEYS_ENCODED_MAX];
    struct ticket_keys *k = create();
    struct ticket_keys *copy = create();
    size_t empty_size = ticket_keys_encode(k, first);

    (void)ticket_keys_merge(k, bytes_of(data, size), NOW_S);
    struct bytes accepted = bytes_of(first, ticket_keys_encode(k, first));
    int rc = ticket_keys_merge(copy, accepted, NOW_S);
    struct bytes copied = bytes_of(second, ticket_keys_encode(copy, second));
    assert(rc == 0 && bytes_equal(accepted, copied));

    struct ticket_key key;
    struct ticket_key found;
    ticket_keys_rotate(k, NOW_S);
    ticket_keys_current(k, NOW_S, &key);
    bool usable = ticket_keys_find(k, key.name, NOW_S + LIFETIME_S, &found);
    assert(usable);

    ticket_keys_set_lifetime(k, LIFETIME_S, NOW_S + UINT64_C(2) * LIFETIME_S);
    size_t left_size = ticket_keys_encode(k, first);
    assert(left_size == empty_size);
    ticket_keys_destroy(k);
    ticket_keys_destroy(copy);
    return 0;
}
