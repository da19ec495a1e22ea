#include "admin/avocetd/notify.h"

#include "base/clock.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "broker/broker.h"
#include "broker/net/worker.h"
#include "broker/route/exchange.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* ---- one datagram to NOTIFY_SOCKET */

void daemon_notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    if (path == NULL || strlen(path) >= sizeof addr.sun_path) {
        return;
    }
    memcpy(addr.sun_path, path, strlen(path));
    if (addr.sun_path[0] == '@') {
        addr.sun_path[0] = '\0';
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        socklen_t len =
            (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path));
        (void)sendto(fd, state, strlen(state), MSG_NOSIGNAL,
                     (struct sockaddr *)&addr, len);
        (void)close(fd);
    }
}

void daemon_notify_reloading(void)
{
    char state[64];
    (void)snprintf(state, sizeof state, "RELOADING=1\nMONOTONIC_USEC=%llu",
                   (unsigned long long)clock_mono_us());
    daemon_notify(state);
}

/* ---- signs of life: a call to each worker and back. The cluster thread is not
 * asked: a slow disk or a large snapshot may hold it up, the others then go on
 * without this node, and a restart would only begin anew. */
#define WATCHDOG_IDLE_S 3600

struct watchdog {
    struct broker *broker;
    struct inbox *back;
    unsigned waiting; /* calls that are out */
    long period_ms;
    struct exchange_call calls[EXCHANGE_WORKERS_MAX];
};

static void nothing(void *owner, struct exchange_call *call)
{
}

static void answered(void *ctx, struct inbox_item *item)
{
    struct watchdog *w = ctx;
    w->waiting--;
}

static void ask(struct watchdog *w)
{
    for (unsigned i = 0; i < broker_worker_count(w->broker); i++) {
        w->calls[i] = (struct exchange_call){.item = {.type = EXCHANGE_CALL},
                                             .fn = nothing,
                                             .reply_to = w->back};
        w->waiting++;
        inbox_post(worker_inbox(broker_worker(w->broker, i)),
                   &w->calls[i].item);
    }
}

struct watchdog *watchdog_create(struct broker *b)
{
    const char *text = getenv("WATCHDOG_USEC");
    const char *pid = getenv("WATCHDOG_PID");
    long long us = text == NULL ? 0 : strtoll(text, NULL, 10);
    if (us < 4000 ||
        (pid != NULL && strtoll(pid, NULL, 10) != (long long)getpid())) {
        return NULL;
    }
    struct watchdog *w = mem_zalloc(1, sizeof *w);
    w->broker = b;
    w->period_ms = (long)(us / 4000); /* four times within its patience */
    w->back = inbox_create(NULL, answered, w);
    ask(w);
    return w;
}

int watchdog_sigwait(struct watchdog *w, const sigset_t *signals)
{
    struct timespec period = {.tv_sec = WATCHDOG_IDLE_S};
    if (w != NULL) {
        period.tv_sec = w->period_ms / 1000;
        period.tv_nsec = w->period_ms % 1000 * 1000000;
    }
    int sig = sigtimedwait(signals, NULL, &period);
    if (sig > 0) {
        return sig;
    }
    if (w != NULL && errno == EAGAIN) {
        (void)inbox_wait(w->back, 0);
        if (w->waiting == 0) {
            daemon_notify("WATCHDOG=1");
            ask(w);
        }
    }
    return 0;
}

void watchdog_destroy(struct watchdog *w)
{
    if (w != NULL) {
        inbox_destroy(w->back);
        mem_free(w);
    }
}
