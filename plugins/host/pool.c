#include "plugins/host/pool.h"

#include "base/inbox.h"
#include "base/mem.h"
#include "base/sched/background.h"
#include "base/thread.h"

#include <assert.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdint.h>

enum item_type { ITEM_JOB, ITEM_END };

struct job {
    struct inbox_item item;
    void (*fn)(void *arg, int cancelled);
    void *arg;
};

struct lane {
    struct pool *pool;
    struct inbox *inbox;
    struct thread *_Atomic thread; /* NULL: the first lane stands in */
    atomic_bool started;
    _Atomic unsigned waiting;     /* jobs, the one that runs included */
    bool ended;                   /* the thread's own */
    struct background background; /* the thread's own */
};

struct pool {
    struct lane lanes[POOL_THREADS];
    _Atomic unsigned waiting; /* of all lanes */
    _Atomic unsigned callers; /* within pool_run() */
    atomic_bool stopped;
};

static void on_item(void *ctx, struct inbox_item *item)
{
    struct lane *lane = ctx;
    if (item->type == ITEM_END) {
        lane->ended = true;
        mem_free(item);
        return;
    }
    struct job *job = (struct job *)(void *)item;
    background_begin_job(&lane->background);
    job->fn(job->arg, atomic_load(&lane->pool->stopped) ? 1 : 0);
    mem_free(job);
    atomic_fetch_sub(&lane->pool->waiting, 1);
    /* A lane that pauses counts as busy, so a new job prefers another one. */
    background_end_job(&lane->background);
    atomic_fetch_sub(&lane->waiting, 1);
}

static void run_lane(void *arg)
{
    struct lane *lane = arg;
    background_init(&lane->background);
    while (!lane->ended) {
        (void)inbox_wait(lane->inbox, -1);
    }
    background_close(&lane->background);
}

/* False if it cannot start, or another caller is just starting it. */
static bool ensure_thread(struct lane *lane)
{
    if (lane->thread == NULL && !atomic_exchange(&lane->started, true)) {
        lane->thread = thread_try_start("plugins", run_lane, lane);
        lane->started = lane->thread != NULL;
    }
    return lane->thread != NULL;
}

struct pool *pool_create(void)
{
    struct pool *p = mem_zalloc(1, sizeof *p);
    for (unsigned i = 0; i < POOL_THREADS; i++) {
        struct lane *lane = &p->lanes[i];
        lane->pool = p;
        lane->inbox = inbox_create(NULL, on_item, lane);
    }
    (void)ensure_thread(&p->lanes[0]); /* each job tries again */
    return p;
}

/* The one with the least to do. */
static struct lane *choose_lane(struct pool *p)
{
    struct lane *best = &p->lanes[0];
    for (unsigned i = 1; i < POOL_THREADS; i++) {
        if (atomic_load(&p->lanes[i].waiting) < atomic_load(&best->waiting)) {
            best = &p->lanes[i];
        }
    }
    return best;
}

static void post(struct lane *lane, enum item_type type, struct job *job)
{
    job->item.type = (int)type;
    atomic_fetch_add(&lane->waiting, 1);
    inbox_post(lane->inbox, &job->item);
}

static bool try_run(struct pool *p, void (*fn)(void *arg, int cancelled),
                    void *arg)
{
    if (atomic_load(&p->stopped) || !ensure_thread(&p->lanes[0])) {
        return false;
    }
    if (atomic_fetch_add(&p->waiting, 1) >= POOL_QUEUE_MAX) {
        atomic_fetch_sub(&p->waiting, 1);
        return false;
    }
    struct job *job = mem_zalloc(1, sizeof *job);
    job->fn = fn;
    job->arg = arg;
    struct lane *lane = choose_lane(p);
    post(ensure_thread(lane) ? lane : &p->lanes[0], ITEM_JOB, job);
    return true;
}

bool pool_run(struct pool *p, void (*fn)(void *arg, int cancelled), void *arg)
{
    assert(fn != NULL);
    atomic_fetch_add(&p->callers, 1);
    bool taken = try_run(p, fn, arg);
    atomic_fetch_sub(&p->callers, 1);
    return taken;
}

void pool_stop(struct pool *p)
{
    if (atomic_exchange(&p->stopped, true)) {
        return;
    }
    /* Whoever saw the pool open is through in a moment. */
    while (atomic_load(&p->callers) > 0) {
        (void)sched_yield();
    }
    for (unsigned i = 0; i < POOL_THREADS; i++) {
        struct lane *lane = &p->lanes[i];
        if (lane->thread != NULL) {
            post(lane, ITEM_END, mem_zalloc(1, sizeof(struct job)));
            thread_join(lane->thread);
        }
    }
}

void pool_destroy(struct pool *p)
{
    if (p == NULL) {
        return;
    }
    pool_stop(p);
    for (unsigned i = 0; i < POOL_THREADS; i++) {
        inbox_destroy(p->lanes[i].inbox);
    }
    mem_free(p);
}
