/* The thread on which a worker has its streams opened. A handshake computes for
 * as long as hundreds of messages take, and nothing interrupts a turn; here the
 * scheduler does, since it is a background thread (base/sched/background.h). It
 * starts with the first call: who serves plain sockets has none.
 * Owner: the worker. */
#ifndef BROKER_NET_OPENER_H
#define BROKER_NET_OPENER_H

#include "broker/route/exchange.h"

struct opener;

struct opener *opener_create(unsigned worker);
/* Has call->fn run there, with owner NULL; the call then comes back to its
 * reply_to. One after the other, in order. */
void opener_run(struct opener *o, struct exchange_call *call);
/* Waits until all calls are on their way back, and ends the thread. By whoever
 * has joined the worker. */
void opener_stop(struct opener *o);
/* Stops, if that was not done, and frees. */
void opener_destroy(struct opener *o); /* accepts NULL */

#endif
