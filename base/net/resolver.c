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
#include <string.h>
#include <unistd.h>

#define HOST_MAX 256u
#define PORT_MAX 16u
/* Every worker may look up every node at once. */
#define LOOKUP_STACK_BYTES ((size_t)1 << 20)

/* Splits at the last colon; removes the brackets of an IPv6 address. */
static int split(const char *text, char host[HOST_MAX], char port[PORT_MAX])
{
    const char *colon = strrchr(text, ':');
    if (colon == NULL || colon[1] == '\0' || strlen(colon + 1) >= PORT_MAX) {
        return ERR_INVALID;
    }
    size_t len = (size_t)(colon - text);
    if (len >= 2 && text[0] == '[' && text[len - 1] == ']') {
        text++;
        len -= 2;
    } else if (memchr(text, ':', len) != NULL) {
        return ERR_INVALID; /* IPv6 without brackets */
    }
    if (len >= HOST_MAX) {
        return ERR_INVALID;
    }
    memcpy(host, text, len);
    host[len] = '\0';
    memcpy(port, colon + 1, strlen(colon + 1) + 1);
    return 0;
}

static int resolve(const char *text, int flags, struct endpoints *out)
{
    char host[HOST_MAX];
    char port[PORT_MAX];
    int rc = split(text, host, port);
    if (rc != 0) {
        return rc;
    }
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
    return resolve(text, 0, out);
}

int endpoint_numeric(const char *text, struct endpoint *out)
{
    struct endpoints all;
    if (resolve(text, AI_NUMERICHOST, &all) != 0) {
        return ERR_INVALID;
    }
    *out = all.v[0];
    return 0;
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
    struct endpoints all;
};

struct lookup_job { /* the thread's */
    char *text;
    unsigned turn;
    int fd;
};

struct lookup_answer {
    int rc;
    struct endpoint endpoint;
    struct endpoints all;
};

static void *lookup_run(void *arg)
{
    struct lookup_job *job = arg;
    struct lookup_answer answer;
    memset(&answer, 0, sizeof answer);
    struct endpoints all;
    answer.rc = endpoint_resolve(job->text, &all);
    if (answer.rc == 0) {
        answer.endpoint = all.v[job->turn % all.count];
        answer.all = all;
    }
    /* Fails when the lookup was cancelled. */
    (void)send(job->fd, &answer, sizeof answer, MSG_NOSIGNAL);
    (void)close(job->fd);
    mem_free(job->text);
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
    struct lookup_answer answer;
    ssize_t n = recv(fd, &answer, sizeof answer, 0);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    event_del(l->event);
    if (n != (ssize_t)sizeof answer) {
        memset(&answer, 0, sizeof answer);
        answer.rc = ERR_NOTFOUND;
    }
    l->all = answer.all;
    l->done(l->ctx, answer.rc, &answer.endpoint); /* may free l */
}

struct endpoint_lookup *endpoint_lookup_start(struct event_base *base,
                                              const char *text, unsigned turn,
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
    job->text = mem_strdup(text);
    job->turn = turn;
    job->fd = fds[1];
    int rc = lookup_start_thread(job);
    if (rc != 0) {
        (void)close(job->fd);
        mem_free(job->text);
        mem_free(job);
        endpoint_lookup_cancel(l);
        errno = rc;
        return NULL;
    }
    return l;
}

const struct endpoints *
endpoint_lookup_addresses(const struct endpoint_lookup *l)
{
    return &l->all;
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
