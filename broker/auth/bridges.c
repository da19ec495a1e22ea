/* Polls the bridge plugin, and holds logins until its bridges have subscribed.
 */
#include "base/mem.h"
#include "broker/auth/internal.h"
#include "broker/mqtt/reason.h"

#define HELD_MAX 65536u /* logins; further clients are told "server busy" */

struct held_login {
    struct held_login *next;
    struct inbox *to;
    struct exchange_access *reply;
};

bool access_has_bridges(const struct access *a)
{
    return host_has_bridges(a->host);
}

bool access_poll_bridges(struct access *a, const struct bridge_node *node)
{
    return host_poll_bridges(a->host, node);
}

bool access_holds_logins(const struct access *a)
{
    return atomic_load(&a->holds_logins);
}

/* Any number of threads may call this at once. */
static void release_held(struct access *a)
{
    struct held_login *held = atomic_exchange(&a->held, NULL);
    while (held != NULL) {
        struct held_login *next = held->next;
        inbox_post(held->to, &held->reply->item);
        atomic_fetch_sub(&a->held_count, 1);
        mem_free(held);
        held = next;
    }
}

void access_hold_logins(struct access *a, bool hold)
{
    atomic_store(&a->holds_logins, hold);
    if (!hold) {
        release_held(a);
    }
}

bool access_holds_listener(const struct access *a,
                           const struct listener_options *l)
{
    return access_holds_logins(a) &&
           !host_realm_is_bridge(a->host, l->policy.realm);
}

void access_post_held(struct access *a, struct inbox *to,
                      struct exchange_access *reply)
{
    if (atomic_fetch_add(&a->held_count, 1) >= HELD_MAX) {
        atomic_fetch_sub(&a->held_count, 1);
        reply->reason = REASON_SERVER_BUSY;
        inbox_post(to, &reply->item);
        return;
    }
    struct held_login *held = mem_alloc(sizeof *held);
    *held = (struct held_login){.to = to, .reply = reply};
    struct held_login *first = atomic_load(&a->held);
    do {
        held->next = first;
    } while (!atomic_compare_exchange_weak(&a->held, &first, held));
    if (!access_holds_logins(a)) { /* the hold ended meanwhile */
        release_held(a);
    }
}
