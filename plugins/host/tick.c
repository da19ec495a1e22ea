/* A second passed: one thread tells all plugins that want to know. */
#include "base/clock.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"
#include "plugins/host/private.h"

#define TICK_MS 1000u

struct ticker {
    struct host *host;
    struct thread *thread;
    struct inbox *inbox; /* gets `end`, and nothing else */
    struct inbox_item end;
    bool ended; /* the thread's own */
};

static void on_end(void *ctx, struct inbox_item *item)
{
    ((struct ticker *)ctx)->ended = true;
}

static void tick_all(struct host *h)
{
    for (size_t n = 0; n < h->realm_count; n++) {
        for (size_t p = 0; p < h->realms[n].count; p++) {
            struct instance *i = &h->realms[n].v[p];
            if (i->load.plugin.tick != NULL) {
                i->load.plugin.tick(i->state);
            }
        }
    }
}

static void run(void *arg)
{
    struct ticker *t = arg;
    while (!t->ended) {
        if (!inbox_wait(t->inbox, (int)(TICK_MS - clock_mono_ms() % TICK_MS))) {
            tick_all(t->host);
        }
    }
}

struct ticker *ticker_start(struct host *h)
{
    bool wanted = false;
    for (size_t n = 0; n < h->realm_count; n++) {
        wanted |= h->realms[n].ticks;
    }
    if (!wanted) {
        return NULL;
    }
    struct ticker *t = mem_zalloc(1, sizeof *t);
    t->host = h;
    t->inbox = inbox_create(NULL, on_end, t);
    t->thread = thread_start("plugin-tick", run, t);
    return t;
}

void ticker_stop(struct ticker *t)
{
    if (t == NULL) {
        return;
    }
    inbox_post(t->inbox, &t->end);
    thread_join(t->thread);
    inbox_destroy(t->inbox);
    mem_free(t);
}
