/* Loads the router's entries for upcoming PUBLISH packets into the CPU cache.
 *
 * In an index that is larger than the cache, a lookup waits for memory twice.
 * When one read brings several packets, their waits can overlap. This changes
 * no state, and the packets need not be valid. Owner: the router's worker. */
#ifndef BROKER_ROUTE_PREFETCH_H
#define BROKER_ROUTE_PREFETCH_H

#include "broker/route/router.h"

/* Below these sizes, hashing each topic twice costs more than it saves. */
#define PREFETCH_FILTERS_MIN 65536U
#define PREFETCH_BYTES_MIN   256U

/* Scans up to FILTER_PREFETCH_MAX packets at the front of `input`, and returns
 * their size in bytes. Returns input.len if the rest is not worth a scan: it is
 * incomplete or malformed, or these packets had fewer than two topics. */
size_t prefetch_routes(const struct router *r, struct bytes input);

#endif
