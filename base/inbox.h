/* The one primitive by which threads speak: a multi-producer, single-consumer
 * queue and an eventfd that is written only when the owner sleeps.
 *
 * A post is lock-free (one compare-and-swap per batch). Messages of one
 * producer arrive in order; and a post that happened before another (also
 * through a third thread) is handed over before it. */
#ifndef BROKER_BASE_INBOX_H
#define BROKER_BASE_INBOX_H

#include <stdbool.h>
#include <stdint.h>

struct event_base;

/* Embedded in every message; freed or sent back by whoever the message's own
 * contract names. `type` is the receiver's enum. */
struct inbox_item {
    struct inbox_item *next;
    int type;
};

struct inbox;

/* Called on the owner thread for each item, in order; takes the item. */
typedef void inbox_fn(void *ctx, struct inbox_item *item);

/* Without an event base (base NULL) the owner waits with inbox_wait().
 *
 * With a base, an event drains the inbox whenever the base wakes up, unless the
 * owner has called inbox_awake(): then it only wakes it. The inbox counts as
 * asleep (so that a post writes the eventfd) from its creation on and
 * again after every drain: an owner that only runs event_base_dispatch() need
 * do nothing else. Only from inbox_awake() to the next inbox_sleep() that
 * returns true no post writes the eventfd; the owner then drains by itself.
 *
 * May be created on another thread than the owner's, before that starts. */
struct inbox *inbox_create(struct event_base *base, inbox_fn *fn, void *ctx);

/* Hands over one item, or a chain linked by next (given in order). Any thread;
 * wakes the owner if it sleeps. Takes the items. */
void inbox_post(struct inbox *in, struct inbox_item *item);
void inbox_post_chain(struct inbox *in, struct inbox_item *first,
                      struct inbox_item *last);

/* Owner: handles what was there when it began (posts of fn itself come with the
 * next drain); returns whether there was anything. Also called by the event
 * when the base wakes up. Not to be called by fn. */
bool inbox_drain(struct inbox *in);
/* The same, but what is left after `max_us` waits for the next drain. Between
 * inbox_awake() and inbox_sleep() only. */
bool inbox_drain_some(struct inbox *in, uint64_t max_us);
/* Did the last drain leave items for lack of time? */
bool inbox_is_behind(const struct inbox *in);

/* Owner with an event base: says that it is about to sleep; returns false (and
 * does not mark) if something is there. An owner that calls inbox_awake() must
 * call this before it blocks in the event loop, and inbox_awake() after. */
bool inbox_sleep(struct inbox *in);
void inbox_awake(struct inbox *in);

/* Owner without an event base: blocks until something is there or timeout_ms
 * passed (negative: for ever), then drains; returns whether there was
 * anything. */
bool inbox_wait(struct inbox *in, int timeout_ms);

/* After all producers and the owner stopped, on any thread, or by the owner:
 * drains until empty (fn is called) and frees. The event base still exists. */
void inbox_destroy(struct inbox *in);

#endif
