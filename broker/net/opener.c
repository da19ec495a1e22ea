#include "broker/net/opener.h"

#include "base/list.h"
#include "base/mem.h"
#include "base/sched/background.h"
#include "base/thread.h"

#include <stdio.h>

struct opener {
    struct inbox *inbox;
    struct thread *thread; /* NULL: not started */
    struct exchange_call end;
    unsigned worker;
    bool ended;                   /* the thread's own */
    struct background background; /* the thread's own */
};

static void on_item(void *ctx, struct inbox_item *item)
{
    struct opener *o = ctx;
    struct exchange_call *call = container_of(item, struct exchange_call, item);
    struct inbox *reply_to = call->reply_to;
    background_begin_job(&o->background);
    call->fn(NULL, call);
    if (reply_to != NULL) {
        inbox_post(reply_to, item);
    }
    background_end_job(&o->background);
}

static void run(void *arg)
{
    struct opener *o = arg;
    background_init(&o->background);
    while (!o->ended) {
        (void)inbox_wait(o->inbox, -1);
    }
    background_close(&o->background);
}

struct opener *opener_create(unsigned worker)
{
    struct opener *o = mem_zalloc(1, sizeof *o);
    o->inbox = inbox_create(NULL, on_item, o);
    o->worker = worker;
    return o;
}

void opener_run(struct opener *o, struct exchange_call *call)
{
    if (o->thread == NULL) {
        char name[16];
        (void)snprintf(name, sizeof name, "opener-%u", o->worker);
        o->thread = thread_start(name, run, o);
    }
    inbox_post(o->inbox, &call->item);
}

static void end(void *owner, struct exchange_call *call)
{
    container_of(call, struct opener, end)->ended = true;
}

void opener_stop(struct opener *o)
{
    if (o->thread == NULL) {
        return;
    }
    o->end = (struct exchange_call){.item = {.type = EXCHANGE_CALL}, .fn = end};
    inbox_post(o->inbox, &o->end.item);
    thread_join(o->thread);
    o->thread = NULL;
}

void opener_destroy(struct opener *o)
{
    if (o != NULL) {
        opener_stop(o);
        inbox_destroy(o->inbox);
        mem_free(o);
    }
}
