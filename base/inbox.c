#include "base/inbox.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/os/descriptors.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

/* `head` is a stack of items, the newest on top. It says two things at once:
 * NULL is "empty, owner awake", &asleep_mark is "empty, owner asleep". So one
 * compare-and-swap both adds an item and learns whether to wake the owner, and
 * one both finds the inbox empty and goes to sleep: no wake-up can be lost
 * between two words. */
struct inbox {
    _Atomic(struct inbox_item *) head;
    /* Producers that may still call wake(). The owner can take their item, and
     * begin to destroy the inbox, before they do. */
    _Atomic size_t waking;
    char pad[64 - 2 * sizeof(void *)]; /* the owner writes what follows */
    inbox_fn *fn;
    void *ctx;
    struct event *event; /* NULL without a base */
    int fd;
    bool edge;     /* the event is edge-triggered */
    bool awake;    /* between inbox_awake() and inbox_sleep() */
    bool paced;    /* the owner says when it is awake: it drains by itself */
    bool draining; /* fn is running */
    struct inbox_item *rest; /* taken already, oldest first */
};

static struct inbox_item asleep_mark;

static void wake(struct inbox *in)
{
    uint64_t one = 1;
    ssize_t n = 0;
    do {
        n = write(in->fd, &one, sizeof one);
    } while (n < 0 && errno == EINTR);
    /* EAGAIN: the eventfd's number is full, so it is readable. */
    if (n < 0 && errno != EAGAIN) {
        fatal("inbox", "write to eventfd: %m");
    }
}

static void clear_wakeups(struct inbox *in)
{
    uint64_t count = 0;
    ssize_t n = 0;
    do {
        n = read(in->fd, &count, sizeof count);
    } while (n < 0 && errno == EINTR);
}

static bool mark_asleep(struct inbox *in)
{
    struct inbox_item *expected = NULL;
    return atomic_compare_exchange_strong_explicit(
               &in->head, &expected, &asleep_mark, memory_order_relaxed,
               memory_order_relaxed) ||
           expected == &asleep_mark;
}

static void mark_awake(struct inbox *in)
{
    struct inbox_item *expected = &asleep_mark;
    (void)atomic_compare_exchange_strong_explicit(
        &in->head, &expected, NULL, memory_order_relaxed, memory_order_relaxed);
}

static void on_wakeup(evutil_socket_t fd, short what, void *ctx)
{
    struct inbox *in = ctx;
    if (!in->edge) {
        clear_wakeups(in);
    }
    if (!in->paced) {
        (void)inbox_drain(in);
    }
}

struct inbox *inbox_create(struct event_base *base, inbox_fn *fn, void *ctx)
{
    assert(fn != NULL);
    struct inbox *in = mem_zalloc(1, sizeof *in);
    in->fn = fn;
    in->ctx = ctx;
    in->fd = descriptors_eventfd();
    if (in->fd < 0) {
        fatal("inbox", "eventfd: %m");
    }
    in->awake = base == NULL; /* then only inbox_wait() sleeps */
    atomic_init(&in->head, base == NULL ? NULL : &asleep_mark);
    if (base == NULL) {
        /* A blocking read is a wait in one system call. A write never blocks,
         * because the eventfd's 64-bit number does not fill up. */
        if (fcntl(in->fd, F_SETFL, 0) != 0) {
            fatal("inbox", "cannot make an eventfd blocking: %m");
        }
        return in;
    }
    /* Edge-triggered: each write wakes the base once, so the eventfd is never
     * read. Its 64-bit number does not fill up. */
    in->edge = (event_base_get_features(base) & EV_FEATURE_ET) != 0;
    in->event =
        event_new(base, in->fd, EV_READ | EV_ET | EV_PERSIST, on_wakeup, in);
    if (in->event == NULL || event_add(in->event, NULL) != 0) {
        fatal("inbox", "cannot add an event to the event base");
    }
    return in;
}

void inbox_post_chain(struct inbox *in, struct inbox_item *first,
                      struct inbox_item *last)
{
    /* The stack is read backwards: the chain's last item goes on top. */
    struct inbox_item *below = NULL;
    struct inbox_item *item = first;
    while (item != last) {
        struct inbox_item *next = item->next;
        assert(next != NULL);
        item->next = below;
        below = item;
        item = next;
    }
    last->next = below;

    struct inbox_item *old =
        atomic_load_explicit(&in->head, memory_order_relaxed);
    bool counted = false;
    do {
        if (old == &asleep_mark && !counted) {
            atomic_fetch_add_explicit(&in->waking, 1, memory_order_relaxed);
            counted = true;
        }
        first->next = old == &asleep_mark ? NULL : old;
    } while (!atomic_compare_exchange_weak_explicit(
        &in->head, &old, last, memory_order_release, memory_order_relaxed));
    if (old == &asleep_mark) {
        wake(in);
    }
    if (counted) {
        atomic_fetch_sub_explicit(&in->waking, 1, memory_order_release);
    }
}

void inbox_post(struct inbox *in, struct inbox_item *item)
{
    inbox_post_chain(in, item, item);
}

/* Everything there is, oldest first; the owner counts as awake after it. */
static struct inbox_item *take_all(struct inbox *in)
{
    struct inbox_item *item =
        atomic_exchange_explicit(&in->head, NULL, memory_order_acquire);
    if (item == &asleep_mark) {
        return NULL;
    }
    struct inbox_item *oldest = NULL;
    while (item != NULL) {
        struct inbox_item *older = item->next;
        item->next = oldest;
        oldest = item;
        item = older;
    }
    return oldest;
}

/* Returns what is left when the time is over. */
static struct inbox_item *handle(struct inbox *in, struct inbox_item *item,
                                 uint64_t until_us)
{
    while (item != NULL) {
        struct inbox_item *next = item->next;
        item->next = NULL;
        in->fn(in->ctx, item);
        item = next;
        if (until_us != UINT64_MAX && clock_mono_us() >= until_us) {
            break;
        }
    }
    return item;
}

static bool drain(struct inbox *in, uint64_t until_us)
{
    assert(!in->draining); /* a nested drain would overtake the outer one */
    in->draining = true;
    bool any = in->rest != NULL;
    in->rest = handle(in, in->rest, until_us);
    if (in->rest == NULL) {
        struct inbox_item *item = take_all(in);
        any |= item != NULL;
        in->rest = handle(in, item, until_us);
    }
    in->draining = false;
    return any;
}

bool inbox_drain_some(struct inbox *in, uint64_t max_us)
{
    assert(in->awake);
    return drain(in, clock_mono_us() + max_us);
}

bool inbox_is_behind(const struct inbox *in)
{
    return in->rest != NULL;
}

bool inbox_drain(struct inbox *in)
{
    bool any = drain(in, UINT64_MAX);
    if (!in->awake && !mark_asleep(in)) {
        /* More came meanwhile: in the loop's next round, after others. */
        wake(in);
    }
    return any;
}

bool inbox_sleep(struct inbox *in)
{
    assert(in->event != NULL);
    if (in->rest != NULL || !mark_asleep(in)) {
        return false;
    }
    in->awake = false;
    return true;
}

void inbox_awake(struct inbox *in)
{
    assert(in->event != NULL);
    in->awake = true;
    in->paced = true;
    mark_awake(in);
}

/* Waits for the eventfd, and clears it; false when timeout_ms (negative: none) passed. */
static bool await_wakeup(struct inbox *in, int timeout_ms)
{
    if (timeout_ms < 0) {
        clear_wakeups(in);
        return true;
    }
    struct pollfd p = {.fd = in->fd, .events = POLLIN};
    int n = poll(&p, 1, timeout_ms);
    if (n < 0 && errno != EINTR) {
        fatal("inbox", "poll: %m");
    }
    if (n > 0) {
        clear_wakeups(in);
    }
    return n != 0;
}

bool inbox_wait(struct inbox *in, int timeout_ms)
{
    assert(in->event == NULL);
    uint64_t end =
        timeout_ms < 0 ? UINT64_MAX : clock_mono_ms() + (unsigned)timeout_ms;
    int left = timeout_ms;
    /* Loops: a late wake-up of an item that was drained already is none. */
    while (mark_asleep(in)) {
        bool readable = await_wakeup(in, left);
        mark_awake(in);
        if (!readable) {
            break;
        }
        if (timeout_ms >= 0) {
            uint64_t now = clock_mono_ms();
            left = now >= end ? 0 : (int)(end - now);
        }
    }
    return inbox_drain(in);
}

void inbox_destroy(struct inbox *in)
{
    if (in == NULL) {
        return;
    }
    while (inbox_drain(in)) {
    }
    while (atomic_load_explicit(&in->waking, memory_order_acquire) > 0) {
        (void)poll(NULL, 0, 1);
    }
    if (in->event != NULL) {
        event_free(in->event);
    }
    (void)close(in->fd); /* an eventfd has nothing left to write */
    mem_free(in);
}
