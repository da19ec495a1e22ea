#include "base/net/resolver.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Every worker may look up every node at once. */
#define LOOKUP_STACK_BYTES ((size_t)1 << 20)

static int resolve(const struct host_port *address, int flags,
                   struct endpoints *out)
{
    const char *host = address->host;
    char port[sizeof "65535"];
    (void)snprintf(port, sizeof port, "%u", (unsigned)address->port);
    struct addrinfo hints = {.ai_family = AF_UNSPEC,
                             .ai_socktype = SOCK_STREAM,
                             .ai_flags = flags | AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    if (getaddrinfo(host[0] == '\0' ? NULL : host, port, &hints, &found) != 0) {
        return ERR_NOTFOUND;
    }
    memset(out, 0, sizeof *out);
    for (const struct addrinfo *a = found;
         a != NULL && out->count < ENDPOINTS_MAX; a = a->ai_next) {
        struct endpoint *e = &out->v[out->count++];
        assert(a->ai_addrlen <= sizeof e->addr);
        memcpy(&e->addr, a->ai_addr, a->ai_addrlen);
        e->len = a->ai_addrlen;
    }
    assert(out->count > 0);
    freeaddrinfo(found);
    return 0;
}

int endpoint_resolve(const char *text, struct endpoints *out)
{
    struct host_port address;
    return address_parse(bytes_str(text), &address) ? resolve(&address, 0, out)
                                                    : ERR_INVALID;
}

int endpoint_of_ip(const struct host_port *address, struct endpoint *out)
{
    struct endpoints all;
    if (resolve(address, AI_NUMERICHOST, &all) != 0) {
        return ERR_INVALID;
    }
    *out = all.v[0];
    return 0;
}

int endpoint_numeric(const char *text, struct endpoint *out)
{
    struct host_port address;
    return address_parse(bytes_str(text), &address)
               ? endpoint_of_ip(&address, out)
               : ERR_INVALID;
}

/* ---- lookups
 *
 * A thread of its own per lookup, detached: getaddrinfo() cannot be
 * interrupted and may take as long as the name servers do, which must not hold
 * up a shutdown. The two sides share nothing but a socket pair: the thread
 * writes its answer as one packet, whether or not somebody still reads. */

struct endpoint_lookup {
    struct event *event;
    int fd;
    endpoint_lookup_fn *done;
    void *ctx;
};

struct lookup_job { /* the thread's */
    struct host_port address;
    int fd;
};

static void *lookup_run(void *arg)
{
    struct lookup_job *job = arg;
    struct endpoints answer;
    memset(&answer, 0, sizeof answer);
    (void)resolve(&job->address, 0, &answer); /* a failure leaves it empty */
    /* Fails when the lookup was cancelled. */
    (void)send(job->fd, &answer, sizeof answer, MSG_NOSIGNAL);
    (void)close(job->fd);
    mem_free(job);
    return NULL;
}

/* Returns 0 or an errno value. */
static int lookup_start_thread(struct lookup_job *job)
{
    pthread_attr_t attr;
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_t id;
    int rc = pthread_attr_init(&attr);
    assert(rc == 0);
    rc = pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    assert(rc == 0);
    rc = pthread_sigmask(SIG_SETMASK, &all, &before);
    assert(rc == 0);
    rc = pthread_attr_setstacksize(&attr, LOOKUP_STACK_BYTES);
    assert(rc == 0);
    int started = pthread_create(&id, &attr, lookup_run, job);
    rc = pthread_sigmask(SIG_SETMASK, &before, NULL);
    assert(rc == 0);
    (void)pthread_attr_destroy(&attr); /* cannot fail on Linux */
    return started;
}

static void on_answer(evutil_socket_t fd, short what, void *ctx)
{
    struct endpoint_lookup *l = ctx;
    struct endpoints answer;
    ssize_t n = recv(fd, &answer, sizeof answer, 0);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    event_del(l->event);
    if (n != (ssize_t)sizeof answer) {
        answer.count = 0;
    }
    l->done(l->ctx, &answer); /* may free l */
}

struct endpoint_lookup *endpoint_lookup_start(struct event_base *base,
                                              const struct host_port *address,
                                              endpoint_lookup_fn *done,
                                              void *ctx)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0) {
        return NULL;
    }
    if (evutil_make_socket_nonblocking(fds[0]) != 0) {
        fatal("resolver", "fcntl: %s", strerror(errno));
    }
    struct endpoint_lookup *l = mem_zalloc(1, sizeof *l);
    l->fd = fds[0];
    l->done = done;
    l->ctx = ctx;
    l->event = event_new(base, l->fd, EV_READ | EV_PERSIST, on_answer, l);
    if (l->event == NULL || event_add(l->event, NULL) != 0) {
        fatal("resolver", "cannot add an event to the event base");
    }
    struct lookup_job *job = mem_zalloc(1, sizeof *job);
    job->address = *address;
    job->fd = fds[1];
    int rc = lookup_start_thread(job);
    if (rc != 0) {
        (void)close(job->fd);
        mem_free(job);
        endpoint_lookup_cancel(l);
        errno = rc;
        return NULL;
    }
    return l;
}

void endpoint_lookup_cancel(struct endpoint_lookup *l)
{
    if (l == NULL) {
        return;
    }
    event_free(l->event);
    (void)close(l->fd);
    mem_free(l);
}
