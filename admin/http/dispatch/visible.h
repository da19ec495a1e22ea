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

/* These two run on the cluster thread. `g` may be NULL. */
bool scope_has_group(const struct tenant *scope, const struct group *g);
/* Are all dead letters of this subscription the tenant's? */
bool scope_has_letters(const struct tenant *scope, struct machine *m,
                       struct bytes subscription);

#endif
