/* A SUBSCRIBE that has nothing to propose waits for a read index instead of a
 * commit. Either way, its node then has every retained value that was
 * acknowledged before. The SUBACK's barrier proves that too, but it waits for
 * every node, and the client's next message does not wait for it.
 * Private to broker/replica. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_CATCH_UP_H
#define BROKER_REPLICA_CATCH_UP_H

#include "broker/replica/subscribe.h"

/* After this time, or without a leader, the node's own state has to do. */
#define CATCH_UP_MS 1000U

/* Calls replica_subscribe_applied() now or later; answers keep their order.
 * No proposal may be pending. The workers limit the number of requests. */
void replica_catch_up(struct replica *r, struct subscribing *s);
/* Ends every wait, so that a later request does not overtake them. */
void replica_catch_up_finish(struct replica *r);
/* The same with replica_subscribe_lost(), when the incarnation is closed. */
void replica_catch_up_fail(struct replica *r);
/* Call after cluster_close(). */
void replica_catch_up_close(struct replica *r);

#endif
