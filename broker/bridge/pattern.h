/* Guesses which further topics will make a broker close the connection. After
 * orders/1, orders/2 and orders/3, the guess is orders/+. Without it, each new
 * topic of that kind would interrupt all other traffic.
 *
 * Pure. Zero-initialized is valid. */
#ifndef BROKER_BRIDGE_PATTERN_H
#define BROKER_BRIDGE_PATTERN_H

#include "base/bytes.h"

#define PATTERN_FILTERS 8U /* a further one replaces the oldest */

struct pattern {
    struct pattern_filter {
        struct buf text;
        unsigned topics; /* that it was made from; 0: not in use */
    } filters[PATTERN_FILTERS];
    unsigned oldest;
};

/* The topic has closed the connection. */
void pattern_add(struct pattern *p, struct bytes topic);
bool pattern_matches(const struct pattern *p, struct bytes topic);
/* The topic was accepted. Returns true if that disproves a guess. */
bool pattern_refute(struct pattern *p, struct bytes topic);
void pattern_close(struct pattern *p);

#endif
