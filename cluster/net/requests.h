/* Questions that this node has asked others and that wait for an answer.
 * Pure table; answers and failures are handed to `done` exactly once each,
 * from requests_answer(), requests_lost() and requests_expire() only.
 *
 * Owner: the cluster thread. Limit: REQUESTS_MAX waiting; those beyond fail at
 * the next requests_expire(). */
#ifndef CLUSTER_REQUESTS_H
#define CLUSTER_REQUESTS_H

#include "base/bytes.h"

#define REQUESTS_MAX 4096u

typedef void requests_done_fn(void *ctx, uint64_t cookie, bool ok,
                              struct bytes body);

struct requests;

/* `seed`: random, so that an answer to an earlier life's question does not
 * match. */
struct requests *requests_create(uint64_t seed, requests_done_fn *done,
                                 void *ctx);
/* Forgets what waits; `done` is not called. */
void requests_destroy(struct requests *r);

/* Returns the number to send along, or 0 when it is not to be sent: it fails
 * at the next requests_expire(). `reachable`: the node's link is up. */
uint64_t requests_add(struct requests *r, uint64_t node, uint64_t cookie,
                      uint64_t deadline_ms, bool reachable);
/* An answer came; ignored when nobody waits for it from this node. */
void requests_answer(struct requests *r, uint64_t node, uint64_t number,
                     struct bytes body);
/* The link to this node broke. */
void requests_lost(struct requests *r, uint64_t node);
/* Earliest deadline, UINT64_MAX: none. */
uint64_t requests_next(const struct requests *r);
void requests_expire(struct requests *r, uint64_t now_ms);

#endif
