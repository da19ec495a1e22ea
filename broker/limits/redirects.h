/* The client ids that a node has recently told to use another node. Libraries
 * with a list of servers try the next one only if CONNECT fails, so the node
 * refuses these ids while it still cannot serve them.
 *
 * Owner: any thread; the workers of a node share one table.
 * Limit: REDIRECTS_SLOTS ids, 1 MiB when used. A new id can displace an older
 * one, whose client is then accepted and redirected once more. */
#ifndef BROKER_LIMITS_REDIRECTS_H
#define BROKER_LIMITS_REDIRECTS_H

#include "base/bytes.h"

#define REDIRECTS_SLOTS 65536U
/* Longer than the usual delay before a library reconnects, up to 10 s. */
#define REDIRECT_MS 15000U

struct redirects;

struct redirects *redirects_create(void);
void redirects_destroy(struct redirects *r);

/* Times are those of a monotonic clock. */
void redirects_add(struct redirects *r, struct bytes client_id,
                   uint64_t now_ms);
/* Was this id added less than REDIRECT_MS ago? */
bool redirects_contain(struct redirects *r, struct bytes client_id,
                       uint64_t now_ms);

#endif
