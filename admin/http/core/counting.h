/* ?with_count=true: a search continues after its page, to count all matches.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_COUNTING_H
#define ADMIN_HTTP_CORE_COUNTING_H

#include "admin/json/text.h"
#include "base/clock.h"

/* A list of messages omits its count after this time. Clients and subscriptions
 * have no such limit. */
#define COUNTING_MS 1000U

static inline bool counting_is_wanted(const struct query *query)
{
    return bytes_equal_str(query_get(query, "with_count"), "true") &&
           query_get(query, "cursor").len == 0;
}

/* The boot time until which the request counts, or 0 if it does not. */
static inline uint64_t counting_deadline_ms(const struct query *query)
{
    return counting_is_wanted(query) ? clock_boot_ms() + COUNTING_MS : 0;
}

#endif
