/* The thread that hashes passwords: 20 ms each, in which the server answers
 * others. It is a background thread (base/sched/background.h). */
#include "admin/http/core/hasher.h"

#include "base/mem.h"
#include "base/sched/background.h"
#include "base/thread.h"
#include "broker/route/exchange.h"

struct hasher {
    struct thread *thread;
    struct inbox *inbox;
    bool stopping;                /* the thread's */
    struct background background; /* the thread's */
};

static void on_item(void *ctx, struct inbox_item *item)
{
    struct hasher *h = ctx;
    struct exchange_call *call = (struct exchange_call *)(void *)item;
    background_begin_job(&h->background);
    call->fn(h, call);
    if (call->reply_to != NULL) {
        inbox_post(call->reply_to, item);
    }
    background_end_job(&h->background);
}

static void run(void *arg)
{
    struct hasher *h = arg;
    background_init(&h->background);
    while (!h->stopping) {
        (void)inbox_wait(h->inbox, -1);
    }
    background_close(&h->background);
}

struct hasher *hasher_start(void)
{
    struct hasher *h = mem_zalloc(1, sizeof *h);
    h->inbox = inbox_create(NULL, on_item, h);
    h->thread = thread_start("hasher", run, h);
    return h;
}

struct inbox *hasher_inbox(struct hasher *h)
{
    return h->inbox;
}

static void end(void *owner, struct exchange_call *call)
{
    ((struct hasher *)owner)->stopping = true;
}

void hasher_stop(struct hasher *h)
{
    struct exchange_call last = {.item = {.type = EXCHANGE_CALL}, .fn = end};
    inbox_post(h->inbox, &last.item);
    thread_join(h->thread);
    inbox_destroy(h->inbox);
    mem_free(h);
}
