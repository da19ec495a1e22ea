/* BRIDGE: the leader changes the session of a bridge. */
#ifndef BROKER_STATE_GROUND_COMMAND_BRIDGE_H
#define BROKER_STATE_GROUND_COMMAND_BRIDGE_H

#include "base/bytes.h"

/* What one command moves. One message may exceed the bytes. */
#define COMMAND_BRIDGE_ENTRIES_MAX 8192U
#define COMMAND_BRIDGE_BYTES_MAX   (8U << 20)

enum command_bridge_action {
    /* The listed messages, and the waiting ones of their topics, move to those
     * topics' lanes (model/held_topics.h). The newest move first, and a topic
     * stops at a message that is in flight and not listed. */
    COMMAND_BRIDGE_HOLD,
    /* The listed messages become dead letters, with `text` as their error. */
    COMMAND_BRIDGE_REJECT,
    /* Ends the subscription `text`, whichever connection the session has. */
    COMMAND_BRIDGE_UNSUBSCRIBE,
    COMMAND_BRIDGE_ACTIONS
};

/* It is ignored unless the session is persistent, and `conn` is its connection
 * on the proposing node. */
struct command_bridge {
    enum command_bridge_action action;
    uint64_t session, conn;
    struct bytes ids; /* packet ids of messages in flight, two bytes each */
    struct bytes text;
};

void command_bridge_encode(struct buf *out, const struct command_bridge *c);
/* Errors fail the reader. */
void command_bridge_decode(struct reader *r, struct command_bridge *c);

#endif
