#include "base/hash.h"
#include "plugins/api/avocet_plugin.h"
#include "plugins/http/cache.h"

#include <criterion/criterion.h>
#include <string.h>

#define LIFETIME_MS 60000U
#define CLIENTS     1000U

static struct cache cache;
static uint64_t now_ms = 1000;
static unsigned requests;
static unsigned waits; /* requests that a client has waited for */

static void setup(void)
{
    cache_init(&cache, CLIENTS);
}

static void teardown(void)
{
    cache_close(&cache);
}

TestSuite(permission_cache, .init = setup, .fini = teardown);

static const struct verdict allow = {.answer = AVOCET_ALLOW};
static const struct verdict deny = {.answer = AVOCET_DENY};
static const struct verdict forbidden = {.answer = AVOCET_DENY, .status = 403};
static const struct verdict not_found = {.answer = AVOCET_DENY, .status = 404};

/* As the plugin uses the cache, with a server that would answer `reply`. */
static struct verdict ask(unsigned client, struct verdict reply,
                          bool background)
{
    uint8_t key[CACHE_KEY_SIZE] = {0};
    uint64_t hash = hash_u64(client);
    memcpy(key, &hash, sizeof hash);
    bool refresh = false;
    const struct verdict *known = cache_get(&cache, key, now_ms, &refresh);
    const struct verdict cached = known != NULL ? *known : deny;
    if (known != NULL && !refresh) {
        return cached;
    }
    waits += refresh ? 0 : 1;
    requests++;
    cache_put_permission(&cache, key, &reply, background,
                         (struct cache_time){now_ms, now_ms + LIFETIME_MS});
    return refresh ? cached : reply;
}

Test(permission_cache, a_definite_denial_is_cached_for_its_lifetime)
{
    cr_assert_not(ask(0, deny, true).revoked);
    cr_assert_not(ask(1, forbidden, false).revoked);
    now_ms += LIFETIME_MS - 1;
    for (unsigned client = 0; client < 2; client++) {
        cr_assert_eq(ask(client, allow, false).answer, AVOCET_DENY);
    }
    now_ms++;
    cr_assert_eq(ask(0, allow, false).answer, AVOCET_ALLOW);
}

Test(permission_cache, a_provisional_denial_is_asked_again_soon)
{
    (void)ask(0, allow, false);
    now_ms += LIFETIME_MS;
    cr_assert(ask(0, forbidden, false).revoked);
    cr_assert(ask(1, forbidden, true).revoked);
    cr_assert_not(ask(2, not_found, false).revoked);
    now_ms += CACHE_RETRY_MS - 1;
    cr_assert_eq(ask(0, allow, false).answer, AVOCET_DENY);
    now_ms++;
    for (unsigned client = 0; client < 3; client++) {
        cr_assert_eq(ask(client, allow, false).answer, AVOCET_ALLOW);
    }
}

Test(permission_cache, a_long_outage_costs_few_requests_and_ends_for_all)
{
    const unsigned seconds = 3 * LIFETIME_MS / 1000 - 10;
    for (unsigned second = 0; second < seconds; second++, now_ms += 1000) {
        for (unsigned client = 0; client < CLIENTS; client++) {
            cr_assert(ask(client, not_found, second == 0).revoked);
        }
    }
    cr_assert_leq(requests, 3 * CLIENTS + seconds * CACHE_RETRY_RATE_MAX);
    requests = 0;
    for (unsigned n = 0; n < 2 * CLIENTS; n++, now_ms++) {
        cr_assert_eq(ask(n % CLIENTS, allow, false).answer, AVOCET_ALLOW);
    }
    cr_assert_eq(requests, CLIENTS);
}

static void deny_for(unsigned seconds)
{
    for (unsigned n = 0; n < seconds; n++, now_ms += 1000) {
        cr_assert_eq(ask(0, not_found, false).answer, AVOCET_DENY);
    }
}

Test(permission_cache, a_confirmed_denial_is_refreshed_in_the_background)
{
    deny_for(200);
    cr_assert_eq(requests, 200);
    cr_assert_eq(waits, 2);
    cr_assert_eq(ask(0, allow, false).answer, AVOCET_DENY);
    cr_assert_eq(ask(0, allow, false).answer, AVOCET_ALLOW);
}

Test(permission_cache, a_revocation_is_confirmed_late)
{
    const unsigned recent_s = CACHE_REVOKED_MS / 1000;
    (void)ask(0, not_found, true);
    now_ms += 1000;
    (void)ask(1, allow, false);
    waits = 0;
    deny_for(3 * recent_s);
    cr_assert_eq(waits, recent_s);
}

Test(permission_cache, new_permissions_of_others_cause_one_more_wait)
{
    deny_for(2);
    unsigned own_waits = 0;
    for (unsigned other = 1; other < 10; other++) {
        (void)ask(other, not_found, false);
        now_ms += 1000;
        (void)ask(other, allow, false);
        waits = 0;
        deny_for(1);
        own_waits += waits;
    }
    cr_assert_eq(own_waits, 1);
}

Test(permission_cache, only_a_confirmed_status_ends_a_subscription)
{
    for (unsigned ms = 0; ms < CACHE_FORBIDDEN_MS; ms += 5000, now_ms += 5000) {
        cr_assert_not(ask(0, forbidden, true).ends_subscription);
        cr_assert_not(ask(1, not_found, true).ends_subscription);
    }
    cr_assert(ask(0, forbidden, true).ends_subscription);
    cr_assert_not(ask(1, not_found, true).ends_subscription);
    cr_assert_eq(ask(2, allow, false).answer, AVOCET_ALLOW);
    now_ms += CACHE_RETRY_MS;
    cr_assert(ask(1, not_found, true).ends_subscription);
}
