/* Looks up who gets a PUBLISH, and whether it has to be stored. Inlined,
 * because every message passes here.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_ROUTE_H
#define BROKER_SESSION_PUBLISH_ROUTE_H

#include "broker/session/flow/backpressure.h"
#include "broker/session/publish/publishing.h"

/* The result is valid until the next look-up. */
INLINED const struct router_match *find_route(struct publishing *w)
{
    struct publisher *pub = w->publisher;
    struct router *r = w->session->host->router;
    uint64_t generation = router_generation(r);
    bool plain = w->topic.kind == TOPIC_PLAIN;
    if (plain && w->same_topic && pub->routed &&
        pub->route_generation == generation) {
        return &pub->route;
    }
    const struct router_match *match = router_match(r, w->topic.topic);
    backpressure_track(pub, match);
    if (plain && w->same_topic && match->count <= ROUTE_ENTRIES) {
        pub->route = *match;
        for (size_t i = 0; i < match->count; i++) {
            pub->entries[i] = match->entries[i];
        }
        pub->route.entries = pub->entries;
        pub->route_generation = generation;
        pub->routed = true;
    }
    return match;
}

/* A topic can have stored incoming messages after its last queue has ended, and
 * only the state machine knows which topics do. */
static inline bool may_follow_stored(const struct publishing *w)
{
    const struct session *s = w->session;
    return s->own_bridge && !s->none_stored && w->packet.qos == 1;
}

/* Other messages take the log only for their order; see line.h. */
INLINED bool takes_log(struct publishing *w, const struct router_match *match)
{
    const struct packet_publish *p = &w->packet;
    return p->retain || w->is_step || w->topic.kind == TOPIC_DELAYED ||
           (match->durable && (p->qos >= 1 || match->sink)) ||
           (p->qos == 2 && w->session->durable) || may_follow_stored(w);
}

#endif
