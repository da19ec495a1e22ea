/* Chooses the lane for a bridge's stored incoming message (incoming.h). All the
 * stored messages of one topic are in one lane, which keeps their order.
 *
 * A topic normally has a lane of its own. But each topic may be used only once,
 * as orders/ID is. So when lanes get short, the topics that have the same
 * durable receivers share one; those are refused together anyway.
 *
 * Receivers come and go, and no list of a shared lane's topics is kept. A topic
 * stays in its lane because of three rules:
 *
 *   - A lane ignores the receivers that are younger than itself.
 *   - It stores its receivers' filters, which count for as long as it exists.
 *   - Of several lanes that fit a topic, the oldest one is used.
 *
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_INCOMING_LANES_H
#define BROKER_STATE_ROUTING_INCOMING_LANES_H

#include "broker/state/model/held_topics.h"

/* The lane that may have earlier messages of this topic, or NULL. Linear in the
 * shared lanes. Both functions overwrite m->matches and m->group_ids. */
struct held_topic *incoming_lane_find(struct machine *m,
                                      const struct session *s,
                                      const struct message *msg);
/* Like held_topics_open(), for a topic that has no lane. */
struct held_topic *incoming_lane_open(struct machine *m, struct session *s,
                                      const struct message *msg);

#endif
