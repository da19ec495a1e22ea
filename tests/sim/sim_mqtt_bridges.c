/* Simulated nodes have their own implementation of broker/auth/access.h,
 * without plugins and therefore without bridges. */
#include "broker/auth/access.h"

bool access_has_bridges(const struct access *a)
{
    return false;
}

bool access_poll_bridges(struct access *a, const struct bridge_node *node)
{
    return true;
}

void access_hold_logins(struct access *a, bool hold)
{
}
