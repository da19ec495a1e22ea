/* Keeps leftover groups (ground/groups/linger.h) from slowing a topic down.
 * Pods with random group names leave thousands of them, and each would get a
 * copy of every message for an hour. Private to broker/state.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_LEFTOVERS_H
#define BROKER_STATE_ROUTING_LEFTOVERS_H

#include "broker/state/model/machine_internal.h"

/* So many services of one topic can be away at once, at any rate of messages.
 */
#define LEFTOVERS_PER_TOPIC 100U

/* Call it for a message that cannot be served at once. Its groups are the first
 * `groups` of m->group_ids, and it has `receivers` durable receivers in all.
 *
 * Sheds the leftovers beyond LEFTOVERS_PER_TOPIC, or beyond a few if fan-outs
 * would otherwise refuse publishers. It keeps at least as many as there are
 * other receivers, because they are not the cause then. Returns whether it has
 * shed any. Frees no group. */
bool leftovers_shed(struct machine *m, size_t groups, uint64_t receivers);

#endif
