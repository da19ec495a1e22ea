/* The key and the conditions of an inbound PUBLISH; see broker/mqtt/step.h.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_STEP_REQUEST_H
#define BROKER_SESSION_PUBLISH_STEP_REQUEST_H

#include "broker/session/publish/publishing.h"
#include "broker/state/ground/command.h"

/* False if step_request_read() would find nothing. */
static inline bool step_request_is_possible(const struct publishing *w)
{
    return property_has(&w->packet.properties, PROPERTY_USER) ||
           (!w->same_topic && w->packet.topic.p[0] == '$');
}

/* Adds what the packet asks for to w->step, and removes $dedup/KEY/ from its
 * topic. Call it again after plugins have changed the packet: they can add to
 * the request, but cannot remove or alter a part of it. */
enum step_refusal step_request_read(struct publishing *w);
/* May the client of this step write to its result topic? As rights_ask(). */
enum session_decision step_request_authorize(const struct publishing *w);
/* Answers the packet, or keeps it (refused.h). Otherwise its client is
 * disconnected. Returns an enum session_taken, or minus the reason code. */
int step_request_refuse(struct publishing *w, enum step_refusal refusal);
/* Turns the packet's command into a STEP, which is valid until the next call.
 */
void step_request_describe(const struct publishing *w,
                           const struct router_match *match, struct command *c);

#endif
