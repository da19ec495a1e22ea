/* The sinks that receive presence events. routing/presence.h makes the events.
 *
 * Each event has two topics, because EMQX has two spellings. A sink gets an
 * event once, under the first topic that its filter matches. Such a sink gets
 * no other message, so no publisher can forge an event. All of this needs
 * machine level PRESENCE_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_PRESENCE_SINKS_H
#define BROKER_STATE_MODEL_PRESENCE_SINKS_H

#include "broker/state/model/sinks.h"

/* Bounds the work of one connection. Sinks from below PRESENCE_LEVEL may exceed
 * it. */
#define PRESENCE_SINKS_MAX 8U
/* This prefix and a node's id name the setting that holds the node's name. */
#define PRESENCE_NODE_SETTING "node_name/"

enum presence_event {
    PRESENCE_CONNECTED,
    PRESENCE_DISCONNECTED,
    PRESENCE_EVENTS
};

/* Not replicated: it follows from the settings. In order of name. */
struct presence_sinks {
    size_t count;
    struct presence_sink {
        uint64_t group;                      /* id */
        const char *topics[PRESENCE_EVENTS]; /* static; NULL: not wanted */
    } v[SINKS_MAX];
};

/* Does the filter match an event? Pure. */
bool presence_filter_matches(struct bytes filter);
/* Is it under $events, and matches no event? Pure. */
bool presence_filter_is_void(struct bytes filter);
#define PRESENCE_VOID_FILTER                                                   \
    "matches no event; $events has only $events/client_connected and "         \
    "$events/client_disconnected"

/* Call it after a sink's setting has changed, and after loading. */
void presence_sinks_review(struct machine *m);
/* True if connections cause events. */
bool presence_is_wanted(const struct machine *m);
/* Does the group with this id receive events, and therefore nothing else? */
bool presence_owns_group(const struct machine *m, uint64_t group);
/* May a new sink have this filter? */
bool presence_admits_filter(const struct machine *m, struct bytes filter);

#endif
