/* The clients that are most behind: those for which the most messages wait. A
 * list of fixed length that is offered many, on whichever thread holds them.
 * Owner: whoever made it. */
#ifndef ADMIN_HTTP_SLOW_TOP_H
#define ADMIN_HTTP_SLOW_TOP_H

#include "base/bytes.h"

#define SLOW_TOP_MAX 100u

struct slow_client {
    struct bytes client_id, topic; /* topic: of the oldest message */
    uint64_t node;                 /* 0: it is away */
    uint64_t queued, inflight;     /* not sent; not acknowledged */
    uint64_t oldest_ms; /* when the oldest was published; 0: not known */
    uint64_t silent_ms; /* while it holds jobs; 0: it is not silent */
};

/* Zero-initialised is empty and valid. */
struct slow_top {
    struct slow_place {
        struct slow_client client;
        struct buf texts;
    } v[SLOW_TOP_MAX];
    size_t count;
};

static inline uint64_t slow_behind(const struct slow_client *c)
{
    return c->queued + c->inflight;
}
/* Silent holders of jobs come first, however few they hold. */
static inline uint64_t slow_rank(const struct slow_client *c)
{
    return slow_behind(c) + (c->silent_ms != 0 ? UINT64_C(1) << 62 : 0);
}
/* Copies it, unless as many have a higher rank. */
void slow_top_offer(struct slow_top *top, const struct slow_client *c);
void slow_top_close(struct slow_top *top);

#endif
