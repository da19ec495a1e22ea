#include "broker/replica/catch_up.h"

#include "base/clock.h"
#include "base/mem.h"
#include "broker/replica/internal.h"
#include "cluster/common/read.h"

/* A read cannot be cancelled, so it can outlive its request. */
struct catch_up {
    struct list link; /* in replica_subscriptions.reads or .obsolete_reads */
    struct cluster_read read;
    struct replica *replica;
    struct subscribing *request; /* NULL: obsolete */
};

static struct subscribing *take_oldest(struct replica *r)
{
    struct catch_up *c =
        container_of(r->subscriptions.reads.next, struct catch_up, link);
    struct subscribing *s = c->request;
    c->request = NULL;
    list_remove(&c->link);
    list_push_back(&r->subscriptions.obsolete_reads, &c->link);
    return s;
}

static void finish_oldest(struct replica *r)
{
    struct subscribing *s = take_oldest(r);
    replica_subscribe_applied(r, s, s->taken, NULL, 0);
}

static void on_read(struct cluster_read *read, bool current)
{
    struct catch_up *c = container_of(read, struct catch_up, read);
    while (c->request != NULL) {
        finish_oldest(c->replica);
    }
    list_remove(&c->link);
    mem_free(c);
}

void replica_catch_up(struct replica *r, struct subscribing *s)
{
    if (s->x->quiet ||
        (!s->x->send_retained && list_empty(&r->subscriptions.reads))) {
        replica_subscribe_applied(r, s, s->taken, NULL, 0);
        return;
    }
    struct catch_up *c = mem_alloc(sizeof(*c));
    *c = (struct catch_up){
        .read = {.deadline_ms = clock_boot_ms() + CATCH_UP_MS, .done = on_read},
        .replica = r,
        .request = s};
    list_push_back(&r->subscriptions.reads, &c->link);
    cluster_read(r->cluster, &c->read);
}

void replica_catch_up_finish(struct replica *r)
{
    while (!list_empty(&r->subscriptions.reads)) {
        finish_oldest(r);
    }
}

void replica_catch_up_fail(struct replica *r)
{
    while (!list_empty(&r->subscriptions.reads)) {
        replica_subscribe_lost(r, take_oldest(r));
    }
}

void replica_catch_up_close(struct replica *r)
{
    list_splice_back(&r->subscriptions.obsolete_reads, &r->subscriptions.reads);
    LIST_FOREACH_SAFE (it, &r->subscriptions.obsolete_reads) {
        mem_free(container_of(it, struct catch_up, link));
    }
}
