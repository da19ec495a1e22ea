/* Records in the log whether several logins use the cluster, which decides
 * whether shares apply. Apply cannot tell: a cluster of one does not log its
 * clean sessions, and the state does not know the roles of API callers.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_LOGINS_H
#define BROKER_REPLICA_LOGINS_H

#include "base/bytes.h"

struct replica;

/* Zero-initialised is valid. Times are cluster time. */
struct replica_logins {
    bool seen_several; /* and the log may not say so yet */
    uint64_t seen_due_ms;
    uint64_t count_due_ms;
    uint64_t users;  /* MQTT users that held something in the last turn */
    uint64_t caller; /* hash of the one that was proposed last */
    uint64_t caller_due_ms;
};

/* A publish of this API caller, "key:NAME" or "user:NAME", has been applied.
 * Administrators do not count as logins, so do not call it for them. */
void replica_logins_note_caller(struct replica *r, struct bytes caller);
/* Call in each turn. Private to broker/replica. */
void replica_logins_step(struct replica *r);

#endif
