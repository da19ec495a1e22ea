/* The ids with the highest scores that a walk has seen. Pure. */
#ifndef ADMIN_HTTP_WALK_RANKING_H
#define ADMIN_HTTP_WALK_RANKING_H

#include <stddef.h>
#include <stdint.h>

#define RANKING_MAX 256u

/* Zero-initialised is empty and valid. */
struct ranking {
    struct ranked {
        uint64_t id, score;
    } v[RANKING_MAX + 1]; /* by falling score; the earlier of equals first */
    size_t count;
};

/* Keeps at most `max` ids, up to RANKING_MAX. Returns the id that drops out,
 * which may be the new one, or 0 if there was room. */
uint64_t ranking_add(struct ranking *r, size_t max, uint64_t id,
                     uint64_t score);

#endif
