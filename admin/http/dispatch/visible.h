/* Which objects a login sees if a tenant limits it. `scope` is that tenant, as
 * in struct request. With NULL, everything is visible. */
#ifndef ADMIN_HTTP_DISPATCH_VISIBLE_H
#define ADMIN_HTTP_DISPATCH_VISIBLE_H

#include "base/bytes.h"

struct group;
struct machine;
struct stream_record;
struct tenant;

/* Is a topic, or all that a filter matches, within its topics? Any thread. */
bool scope_has_topic(const struct tenant *scope, struct bytes filter);
bool scope_has_stream(const struct tenant *scope,
                      const struct stream_record *stream);

/* ---- groups, with their dead letters and alarms; on the cluster thread
 *
 * A tenant has full access to a group within its topics if it owns the group,
 * or consumes it while no other declared tenant owns it. The first and the
 * latest consumer count also after they have left. Outside its topics, it sees
 * the counts of a group whose policy names it, and of its readers of its own
 * streams. */

enum group_access {
    GROUP_HIDDEN,
    GROUP_COUNTS_ONLY, /* names, counts and alarms; no payloads or actions */
    GROUP_FULL_ACCESS,
};

/* Linear in the members, if no declared tenant owns the group. */
enum group_access scope_group_access(const struct tenant *scope,
                                     const struct machine *m,
                                     const struct group *g);
/* The same by name. The group may have ended, and left only dead letters. */
enum group_access scope_named_access(const struct tenant *scope,
                                     struct machine *m,
                                     struct bytes subscription);
/* Fills an empty buffer with the names of all tenants from which it is not
 * hidden, as blobs. */
void group_viewers(struct buf *out, struct machine *m,
                   struct bytes subscription);

#endif
