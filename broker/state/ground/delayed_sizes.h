/* The sizes of the private indexes of delayed.h, for tests that recount them.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_SIZES_H
#define BROKER_STATE_GROUND_DELAYED_SIZES_H

#include <stddef.h>

struct delayed;

struct delayed_sizes {
    size_t upcoming, held, named;
};
struct delayed_sizes delayed_sizes(const struct delayed *d);

#endif
