/* What the product stands on, in simulated time: clocks, random numbers,
 * inboxes, threads and events. Takes the place of base/inbox.c and
 * thread.c, of libevent's events, and of two calls of the system. */
#include "tests/sim/sim_world.h"

#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"

#include <event2/event.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* ---- who runs, and when */

void sim_run_as(struct sim_node *n, unsigned thread)
{
    n->sim->running = n;
    n->sim->thread = thread;
}

void sim_wake_at(struct sim_node *n, unsigned thread, uint64_t at)
{
    struct sim_thread *t = &n->threads[thread];
    if (t->wake_at != 0 && t->wake_at <= at) {
        return;
    }
    uint64_t now = n->sim->now;
    uint64_t delay = at > now ? at - now : 0;
    t->wake_at = now + delay;
    sim_schedule(
        n->sim, delay,
        (struct sim_event){
            .kind = SIM_WAKE, .node = n->id, .life = n->life, .a = thread});
}

void sim_wake(struct sim_node *n, unsigned thread)
{
    struct sim *s = n->sim;
    bool preempted = n->hardware == NULL && sim_below(s, 30) == 0;
    uint64_t longest = preempted ? 20 * SIM_MS : 300;
    sim_wake_at(n, thread, s->now + 20 + sim_below(s, longest));
}

/* ---- the system */

int clock_gettime(clockid_t id, struct timespec *out)
{
    const struct sim_node *n =
        sim_current == NULL ? NULL : sim_current->running;
    if (n == NULL) {
        return (int)syscall(SYS_clock_gettime, id, out);
    }
    uint64_t ms = id == CLOCK_REALTIME ? sim_wall_ms(n) : sim_boot_ms(n);
    *out = (struct timespec){.tv_sec = (time_t)(ms / 1000),
                             .tv_nsec = (long)(ms % 1000 * 1000000)};
    return 0;
}

/* Keys of hash tables: the order in them is the same in each run. */
ssize_t getrandom(void *out, size_t len, unsigned flags)
{
    memset(out, 7, len);
    return (ssize_t)len;
}

/* ---- threads: they run when they are woken, so that starting one is only to
 * let it say what it will do then */

struct thread {
    bool joined;
};

struct thread *thread_start(const char *name, void (*fn)(void *arg), void *arg)
{
    fn(arg);
    return mem_zalloc(1, sizeof(struct thread));
}

void thread_join(struct thread *t)
{
    mem_free(t);
}

unsigned thread_self(void)
{
    return 1;
}

/* ---- inboxes */

struct inbox {
    inbox_fn *fn;
    void *ctx;
    struct inbox_item *first, **last;
    struct sim_node *node;
    unsigned thread;
};

struct inbox *inbox_create(struct event_base *base, inbox_fn *fn, void *ctx)
{
    struct inbox *in = mem_zalloc(1, sizeof(*in));
    *in = (struct inbox){.fn = fn,
                         .ctx = ctx,
                         .last = &in->first,
                         .node = sim_current->running,
                         .thread = sim_current->thread};
    return in;
}

static void post(struct inbox *in, struct inbox_item *first,
                 struct inbox_item *last)
{
    last->next = NULL;
    *in->last = first;
    in->last = &last->next;
    sim_wake(in->node, in->thread);
}

/* Another thread may run between any two things that one tells others. Once in
 * a while the cluster thread is stopped there: what it tells the workers from
 * then on comes when it runs again. */
static bool is_stopped(const struct inbox *in)
{
    struct sim *s = sim_current;
    struct sim_node *n = in->node;
    if (s->running != n || s->thread != 0 || in->thread == 0) {
        return false;
    }
    if (n->late_n == 0 && !s->calm && sim_below(s, 8) == 0) {
        n->stopped_until = s->now + sim_below(s, 5 * SIM_MS);
        sim_wake_at(n, 0, n->stopped_until);
        return true;
    }
    return n->late_n > 0;
}

void inbox_post_chain(struct inbox *in, struct inbox_item *first,
                      struct inbox_item *last)
{
    struct sim_node *n = in->node;
    if (!is_stopped(in)) {
        post(in, first, last);
        return;
    }
    n->late = mem_grow(n->late, &n->late_cap, n->late_n + 1, sizeof(*n->late));
    n->late[n->late_n++] = (struct sim_post){in, first, last};
}

void sim_post_late(struct sim_node *n)
{
    for (size_t i = 0; i < n->late_n; i++) {
        post(n->late[i].to, n->late[i].first, n->late[i].last);
    }
    n->late_n = 0;
}

void inbox_post(struct inbox *in, struct inbox_item *item)
{
    inbox_post_chain(in, item, item);
}

bool inbox_drain(struct inbox *in)
{
    struct inbox_item *item = in->first;
    in->first = NULL;
    in->last = &in->first;
    bool any = item != NULL;
    while (item != NULL) {
        struct inbox_item *next = item->next;
        item->next = NULL;
        in->fn(in->ctx, item);
        item = next;
    }
    return any;
}

bool sim_inbox_step(struct inbox *in)
{
    struct inbox_item *item = in->first;
    if (item != NULL) {
        in->first = item->next;
        in->last = in->first != NULL ? in->last : &in->first;
        item->next = NULL;
        in->fn(in->ctx, item);
    }
    return in->first != NULL;
}

bool inbox_sleep(struct inbox *in)
{
    return in->first == NULL;
}

void inbox_awake(struct inbox *in)
{
}

void inbox_destroy(struct inbox *in)
{
    while (inbox_drain(in)) {
    }
    mem_free(in);
}

/* ---- events */

struct event {
    struct list link; /* in the thread's */
    struct sim_node *node;
    unsigned thread;
    evutil_socket_t fd;
    short what;
    bool added;
    event_callback_fn fn;
    void *arg;
    uint64_t due, period; /* us; 0: no time */
    uint64_t round;       /* called back in */
};

struct event *event_new(struct event_base *base, evutil_socket_t fd, short what,
                        event_callback_fn fn, void *arg)
{
    struct sim *s = sim_current;
    struct event *e = mem_zalloc(1, sizeof(*e));
    *e = (struct event){.node = s->running,
                        .thread = s->thread,
                        .fd = fd,
                        .what = what,
                        .fn = fn,
                        .arg = arg};
    list_init(&e->link);
    list_push_back(&e->node->threads[e->thread].events, &e->link);
    return e;
}

int event_add(struct event *e, const struct timeval *wait)
{
    e->added = true;
    e->period = 0;
    e->due = 0;
    if (wait != NULL) {
        e->period = (uint64_t)wait->tv_sec * 1000 * SIM_MS +
                    (uint64_t)wait->tv_usec + 1;
        e->due = e->node->sim->now + e->period;
    }
    return 0;
}

int event_del(struct event *e)
{
    e->added = false;
    return 0;
}

void event_free(struct event *e)
{
    list_remove(&e->link);
    mem_free(e);
}

/* What it has to be called back for now. */
static short readiness(const struct event *e)
{
    if (!e->added) {
        return 0;
    }
    short ready = 0;
    if (e->fd >= SIM_FD) {
        ready = (short)(sim_socket_ready(e->fd, e->thread) & e->what);
    }
    bool due = e->due != 0 && e->due <= e->node->sim->now;
    return (short)(ready | (due ? EV_TIMEOUT : 0));
}

static struct event *ready_event(struct sim_thread *t, uint64_t round)
{
    LIST_FOREACH_LINK (it, &t->events) {
        struct event *e = container_of(it, struct event, link);
        if (e->round != round && readiness(e) != 0) {
            return e;
        }
    }
    return NULL;
}

static void call_back(struct event *e, uint64_t round)
{
    short ready = readiness(e);
    e->round = round;
    if ((e->what & EV_PERSIST) == 0) {
        e->added = false;
    } else if (e->period != 0) {
        e->due = e->node->sim->now + e->period;
    }
    e->fn(e->fd, ready, e->arg);
}

void sim_loop(void)
{
    struct sim *s = sim_current;
    struct sim_thread *t = &s->running->threads[s->thread];
    uint64_t round = ++s->rounds;
    struct event *e = NULL;
    while ((e = ready_event(t, round)) != NULL) {
        call_back(e, round);
    }
}

void sim_rest(void)
{
    struct sim *s = sim_current;
    struct sim_node *n = s->running;
    LIST_FOREACH_LINK (it, &n->threads[s->thread].events) {
        const struct event *e = container_of(it, struct event, link);
        if (readiness(e) != 0) {
            sim_wake(n, s->thread);
        } else if (e->added && e->due != 0) {
            sim_wake_at(n, s->thread, e->due);
        }
    }
}
