#include "base/thread.h"

#include "base/budget.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>

#define NAME_MAX_BYTES 15u /* what the kernel keeps */

struct thread {
    pthread_t id;
    char name[NAME_MAX_BYTES + 1];
    void (*fn)(void *arg);
    void *arg;
    atomic_bool released; /* by the first of the thread and thread_detach() */
};

static void *run(void *arg)
{
    struct thread *t = arg;
    /* The allocator makes a thread's arena at its first allocation, and crashes
     * when there is no memory for it: so it is made now, not when it is late.
     */
    budget_attach_thread();
    mem_free(mem_alloc(1));
    t->fn(t->arg);
    if (atomic_exchange(&t->released, true)) {
        mem_free(t);
    }
    return NULL;
}

struct thread *thread_try_start(const char *name, void (*fn)(void *arg),
                                void *arg)
{
    size_t len = strlen(name);
    assert(len > 0 && len <= NAME_MAX_BYTES);
    assert(fn != NULL);

    struct thread *t = mem_zalloc(1, sizeof *t);
    memcpy(t->name, name, len);
    t->fn = fn;
    t->arg = arg;

    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    int rc = pthread_sigmask(SIG_SETMASK, &all, &before);
    assert(rc == 0);
    int error = pthread_create(&t->id, NULL, run, t);
    rc = pthread_sigmask(SIG_SETMASK, &before, NULL);
    assert(rc == 0);
    if (error != 0) {
        mem_free(t);
        errno = error;
        return NULL;
    }
    /* From here and not from the thread, so that the name is there when this
     * returns; only decoration, a failure is of no consequence. */
    (void)pthread_setname_np(t->id, t->name);
    return t;
}

struct thread *thread_start(const char *name, void (*fn)(void *arg), void *arg)
{
    struct thread *t = thread_try_start(name, fn, arg);
    if (t == NULL) {
        fatal("thread", "cannot start thread=%s: %m", name);
    }
    return t;
}

void thread_join(struct thread *t)
{
    int rc = pthread_join(t->id, NULL);
    assert(rc == 0);
    mem_free(t);
}

void thread_detach(struct thread *t)
{
    int rc = pthread_detach(t->id);
    assert(rc == 0);
    if (atomic_exchange(&t->released, true)) {
        mem_free(t);
    }
}

unsigned thread_self(void)
{
    static atomic_uint last;
    static _Thread_local unsigned mine;
    if (mine == 0) {
        mine = atomic_fetch_add_explicit(&last, 1, memory_order_relaxed) + 1;
        assert(mine != 0);
    }
    return mine;
}
