/* Guesses which queue has replaced one whose workers are gone. It is only for
 * advice, so apply must not use it. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_SUCCESSOR_H
#define BROKER_STATE_ROUTING_SUCCESSOR_H

#include "base/bytes.h"

struct group;
struct machine;

/* Another durable group whose filter matches one of a few of this group's
 * waiting jobs. It has a connected worker, or is older and has had one. A newer
 * group is preferred, then a served one, then one with the same share name.
 * NULL if there is none. */
const struct group *successor_find(const struct machine *m,
                                   const struct group *g);
/* The same for a subscription whose group may have ended, by the topic of one
 * of its jobs. The result may also be a declared group without workers. */
const struct group *successor_of_ended(const struct machine *m,
                                       struct bytes subscription,
                                       struct bytes topic);
/* After several deploys: a third queue without consumers, older than the
 * successor, that has received some of this group's jobs too. Moving both to
 * the successor would repeat those. Of several, the next one after this group
 * is preferred. NULL if there is none. */
const struct group *successor_find_link(const struct machine *m,
                                        const struct group *g,
                                        const struct group *successor);

#endif
