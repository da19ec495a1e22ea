#include "broker/limits/admission.h"

#include "base/mem.h"
#include "broker/limits/address.h"
#include "broker/limits/guesses.h"
#include "broker/limits/redirects.h"
#include "broker/limits/tally.h"
#include "broker/limits/user_connections.h"

#include <assert.h>
#include <stdatomic.h>

struct admission {
    _Atomic uint32_t count;
    struct tally *addresses;
    struct tally *banned;
    struct guesses *guesses;
    struct redirects *redirects;
    struct user_connections *users;
};

struct admission *admission_create(void)
{
    struct admission *a = mem_zalloc(1, sizeof *a);
    a->addresses = tally_create();
    a->banned = tally_create();
    a->guesses = guesses_create();
    a->redirects = redirects_create();
    a->users = user_connections_create();
    return a;
}

void admission_destroy(struct admission *a)
{
    if (a == NULL) {
        return;
    }
    assert(tally_keys(a->addresses) == 0);
    tally_destroy(a->addresses);
    tally_destroy(a->banned);
    guesses_destroy(a->guesses);
    redirects_destroy(a->redirects);
    user_connections_destroy(a->users);
    mem_free(a);
}

bool admission_enter(struct admission *a, uint32_t max)
{
    uint32_t before =
        atomic_fetch_add_explicit(&a->count, 1, memory_order_relaxed);
    if (max > 0 && before >= max) {
        admission_leave(a);
        return false;
    }
    return true;
}

void admission_leave(struct admission *a)
{
    uint32_t before =
        atomic_fetch_sub_explicit(&a->count, 1, memory_order_relaxed);
    assert(before > 0);
}

uint32_t admission_count(const struct admission *a)
{
    return atomic_load_explicit(&a->count, memory_order_relaxed);
}

bool admission_enter_address(struct admission *a, const char *address,
                             uint32_t max, uint64_t *ticket)
{
    *ticket = 0;
    uint64_t key = max == 0 ? 0 : address_key(address, ADDRESS_NETWORK);
    if (key == 0) {
        return true;
    }
    if (!tally_enter(a->addresses, key, max)) {
        return false;
    }
    *ticket = key;
    return true;
}

void admission_leave_address(struct admission *a, uint64_t ticket)
{
    if (ticket != 0) {
        tally_leave(a->addresses, ticket);
    }
}

void admission_set_banned(struct admission *a, const char *address, bool banned)
{
    uint64_t key = address_key(address, ADDRESS_WHOLE);
    if (key == 0 || banned == (tally_count(a->banned, key) > 0)) {
        return;
    }
    if (banned) {
        (void)tally_enter(a->banned, key, 1);
    } else {
        tally_leave(a->banned, key);
    }
}

bool admission_is_banned(const struct admission *a, const char *address)
{
    uint64_t key = address_key(address, ADDRESS_WHOLE);
    return key != 0 && tally_count(a->banned, key) > 0;
}

struct user_connections *admission_users(struct admission *a)
{
    return a->users;
}

struct guesses *admission_guesses(struct admission *a)
{
    return a->guesses;
}

struct redirects *admission_redirects(struct admission *a)
{
    return a->redirects;
}
