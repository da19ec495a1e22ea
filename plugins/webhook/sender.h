/* Tells a server of events, in their order, by a thread of its own: one request
 * at a time, with all that waits meanwhile in the next. What the server does
 * not take is tried again, later and later; what it refuses (4xx) is not.
 *
 * Owner: any thread may add. Limits: `queue_max` events and `bytes_max` bytes;
 * beyond, new ones are dropped and counted. */
#ifndef PLUGINS_WEBHOOK_SENDER_H
#define PLUGINS_WEBHOOK_SENDER_H

#include "plugins/kit/endpoint.h"
#include "plugins/kit/options.h"
#include "plugins/webhook/event.h"

enum sender_count {
    SENDER_SENT,
    SENDER_DROPPED,
    SENDER_REFUSED,
    SENDER_FAILED
};
#define SENDER_COUNTS 4u

struct sender_options {
    const char *url;
    struct option_list headers;
    unsigned retry_ms;  /* at most, between two tries */
    unsigned batch_max; /* events of a request; 1: no list */
    unsigned queue_max, bytes_max;
    struct endpoint_options endpoint;
};

struct sender;

/* NULL when libcurl fails. `options` is copied, texts are the caller's. */
struct sender *sender_create(const struct avocet_host *host,
                             const struct sender_options *options);
/* Takes `e`. */
void sender_add(struct sender *s, struct event *e);
/* Gives what waits two seconds; the rest is dropped. Nobody adds meanwhile. */
void sender_destroy(struct sender *s);

#endif
