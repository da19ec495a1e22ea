/* Decides which packets may pass a client's deferred messages
 * (core/deferred.h). Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_DISPATCH_OVERTAKE_H
#define BROKER_SESSION_DISPATCH_OVERTAKE_H

#include "broker/session/core/session_state.h"

enum overtake {
    OVERTAKE_PASS,  /* handle it now */
    OVERTAKE_QUEUE, /* defer it too */
    OVERTAKE_PAUSE, /* stop reading until the deferred packets are handled */
};

/* For a complete packet of a session that has deferred ones. */
enum overtake overtake_decide(struct session *s, uint8_t type,
                              struct bytes body);

#endif
