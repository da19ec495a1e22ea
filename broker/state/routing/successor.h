/* Guesses which queue has replaced one whose workers are gone. It is only for
 * advice, so apply must not use it. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_SUCCESSOR_H
#define BROKER_STATE_ROUTING_SUCCESSOR_H

struct group;
struct machine;

/* Another durable group that has a connected worker, and whose filter matches
 * one of a few of this group's waiting jobs. It prefers a newer group, and then
 * one with the same share name. NULL if there is none. */
const struct group *successor_find(const struct machine *m,
                                   const struct group *g);

#endif
