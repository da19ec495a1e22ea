/* Threads for work that takes its time: a few, before each a queue; the queues
 * together are bounded. One starts at once, the others when work comes.
 * Owner: any thread, but for stop and destroy. */
#ifndef PLUGINS_POOL_H
#define PLUGINS_POOL_H

#include <stdbool.h>
#include <stddef.h>

#define POOL_THREADS   2u
#define POOL_QUEUE_MAX 1024u

struct pool;

struct pool *pool_create(void);
/* Has fn(arg, cancelled) called once by one of the threads; false when the
 * queue is full, no thread starts or the pool stopped: fn is not called. */
bool pool_run(struct pool *p, void (*fn)(void *arg, int cancelled), void *arg);
/* Takes nothing more; has what waits called as cancelled, ends the threads.
 * Idempotent. Not by one of the threads. */
void pool_stop(struct pool *p);
/* Stops, if that was not done, and frees. Nobody calls pool_run() any more. */
void pool_destroy(struct pool *p); /* accepts NULL */

#endif
