/* What connections wait for. They share one epoll instance, which is an event
 * of the worker's base: a descriptor's own event there takes 170 bytes. What a
 * connection wants no more stays watched until it comes up, for most are held
 * for a moment only. */
#include "broker/net/connection_private.h"

#include "base/log.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

/* Taken at a time; the others come next. */
#define READY_MAX 512

static uint8_t wanted(const struct connection *c)
{
    return (uint8_t)((c->reading ? EPOLLIN : 0) | (c->writing ? EPOLLOUT : 0));
}

/* The kernel has a limit for each user, and memory for no more. */
static void give_up(struct connection *c)
{
    char why[STREAM_WHY_SIZE];
    (void)snprintf(why, sizeof why,
                   "the epoll watch limit is reached "
                   "(fs.epoll.max_user_watches): %s",
                   strerror(errno));
    refusal_note(&c->set->refusals, REFUSAL_NODE, c->set->host->now_ms, NULL,
                 NULL, why);
    connection_kill(c);
}

static void watch(struct connection *c, uint8_t what)
{
    int op = c->watched == 0 ? EPOLL_CTL_ADD
             : what == 0     ? EPOLL_CTL_DEL
                             : EPOLL_CTL_MOD;
    struct epoll_event e = {.events = what, .data.ptr = c};
    if (epoll_ctl(c->set->epoll, op, c->stream.fd, &e) == 0) {
        c->watched = what;
    } else if (op == EPOLL_CTL_ADD) {
        give_up(c);
    } else {
        fatal("net", "cannot add a connection to epoll: %s", strerror(errno));
    }
}

void connection_watch(struct connection *c)
{
    uint8_t what = wanted(c);
    if ((what & ~c->watched) != 0) {
        watch(c, what);
    }
}

void connection_unwatch(struct connection *c)
{
    if (c->watched != 0) {
        watch(c, 0);
    }
}

static void take(struct connection *c, uint32_t events)
{
    if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
        events |= EPOLLIN | EPOLLOUT; /* reading or writing will tell */
    }
    if ((events & wanted(c)) == 0) {
        if ((events & EPOLLIN) == 0 || !connection_probe(c)) {
            watch(c, wanted(c));
        }
        return;
    }
    if ((events & EPOLLIN) != 0 && c->reading) {
        connection_on_readable(c);
    }
    if ((events & EPOLLOUT) != 0 && c->writing) {
        connection_on_writable(c);
    }
}

void connections_poll(struct connections *cs)
{
    struct epoll_event ready[READY_MAX];
    int n = epoll_wait(cs->epoll, ready, READY_MAX, 0);
    for (int i = 0; i < n; i++) {
        take(ready[i].data.ptr, ready[i].events);
    }
}

static void on_ready(evutil_socket_t fd, short what, void *arg)
{
    connections_poll(arg);
}

void connections_watch_begin(struct connections *cs)
{
    cs->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (cs->epoll < 0) {
        fatal("net", "cannot set up epoll: %s", strerror(errno));
    }
    cs->ready =
        event_new(cs->base, cs->epoll, EV_READ | EV_PERSIST, on_ready, cs);
    if (cs->ready == NULL || event_add(cs->ready, NULL) != 0) {
        fatal("net", "cannot add an event to the event base");
    }
}

void connections_watch_end(struct connections *cs)
{
    event_free(cs->ready);
    (void)close(cs->epoll); /* nothing is left in it */
}
