/* Named threads and ownership checks. */
#ifndef BROKER_BASE_THREAD_H
#define BROKER_BASE_THREAD_H

#include <stdbool.h>

struct thread;

/* Starts `fn(arg)` with all signals blocked; `name` (<= 15 chars) shows in ps.
 * Stops the process when no thread can be had. */
struct thread *thread_start(const char *name, void (*fn)(void *arg), void *arg);
/* For a node that already serves: returns NULL instead, and sets errno. */
struct thread *thread_try_start(const char *name, void (*fn)(void *arg),
                                void *arg);
#define THREAD_START_ERROR                                                     \
    "cannot start a thread; check the limits on tasks and memory"

/* Waits for the end and frees. */
void thread_join(struct thread *t);
/* Instead of thread_join(), for a thread that may never end. */
void thread_detach(struct thread *t);

/* A number that is unique per running thread, never 0. */
unsigned thread_self(void);

/* For owned objects: note the owner with thread_self() at creation, assert it
 * in every public function. */
#define thread_assert_owner(owner) assert((owner) == thread_self())

#endif
