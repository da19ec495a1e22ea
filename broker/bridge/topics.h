/* Which topics a bridge carries, and what they are called on either side:
 * Mosquitto's `topic` lines. Pure. A zeroed list is empty. */
#ifndef PLUGINS_BRIDGE_TOPICS_H
#define PLUGINS_BRIDGE_TOPICS_H

#include "base/bytes.h"

enum side { SIDE_LOCAL, SIDE_REMOTE };

struct topics {
    struct topic_rule {
        char *filter[2]; /* by side: prefix and pattern */
        char *subscription[2]; /* the same, after a $share or $queue prefix */
        size_t prefix[2];
        bool from[2]; /* is it carried from that side? */
        uint8_t qos;  /* 0 or 1 */
    } * v;
    size_t count, cap;
};

/* "PATTERN [out|in|both [QOS [LOCAL [REMOTE]]]]", where "" is an empty word. An
 * omitted or empty QOS means 1. 0, or -1 with a sentence in error. */
int topics_add(struct topics *t, const char *line, char *error,
               size_t error_size);
void topics_close(struct topics *t);

/* *out is what a topic that came from `side` is called on the other one. The
 * rule, or NULL: it is not carried. */
const struct topic_rule *topics_carry(const struct topics *t, enum side side,
                                      struct bytes topic, struct buf *out);

#endif
