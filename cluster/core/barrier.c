#include "cluster/core/barrier.h"

#include "base/mem.h"

void barrier_init(struct barrier *b)
{
    *b = (struct barrier){0};
    list_init(&b->rounds);
}

void barrier_round_free(struct barrier_round *r)
{
    list_remove(&r->link);
    mem_free(r->cookies);
    mem_free(r);
}

void barrier_close(struct barrier *b)
{
    LIST_FOREACH_SAFE (it, &b->rounds) {
        barrier_round_free(container_of(it, struct barrier_round, link));
    }
    if (b->open != NULL) {
        barrier_round_free(b->open);
        b->open = NULL;
    }
}

void barrier_wait(struct barrier *b, uint64_t index, uint64_t cookie)
{
    if (b->open == NULL) {
        b->open = mem_zalloc(1, sizeof(*b->open));
        list_init(&b->open->link);
    }
    struct barrier_round *r = b->open;
    r->index = index > r->index ? index : r->index;
    r->cookies = mem_grow(r->cookies, &r->cap, r->n + 1, sizeof(*r->cookies));
    r->cookies[r->n++] = cookie;
}

const struct barrier_round *barrier_begin(struct barrier *b)
{
    struct barrier_round *r = b->open;
    if (r != NULL) {
        r->seq = ++b->seq;
        list_push_back(&b->rounds, &r->link);
        b->open = NULL;
    }
    return r;
}

void barrier_answer(struct barrier *b, uint64_t node, uint64_t seq,
                    uint64_t applied)
{
    LIST_FOREACH_LINK (it, &b->rounds) {
        struct barrier_round *r = container_of(it, struct barrier_round, link);
        if (r->seq == seq) {
            r->answered |= CLUSTER_NODE_BIT(node);
            r->target = applied > r->target ? applied : r->target;
            return;
        }
    }
}

void barrier_forget(struct barrier *b, uint64_t node)
{
    LIST_FOREACH_LINK (it, &b->rounds) {
        container_of(it, struct barrier_round, link)->answered &=
            ~CLUSTER_NODE_BIT(node);
    }
}

static bool round_over(const struct barrier_round *r, uint64_t others,
                       uint64_t applied, uint64_t published)
{
    return (others & ~r->answered) == 0 && published >= r->index &&
           applied >= r->target;
}

struct barrier_round *barrier_take(struct barrier *b, uint64_t others,
                                   uint64_t applied, uint64_t published,
                                   bool all)
{
    if (!list_empty(&b->rounds)) {
        struct barrier_round *r =
            container_of(b->rounds.next, struct barrier_round, link);
        if (!all && !round_over(r, others, applied, published)) {
            return NULL;
        }
        list_remove(&r->link);
        return r;
    }
    struct barrier_round *last = all ? b->open : NULL;
    b->open = all ? NULL : b->open;
    return last;
}

void barrier_debts_close(struct barrier_debts *d)
{
    mem_free(d->items);
    *d = (struct barrier_debts){0};
}

void barrier_owe(struct barrier_debts *d, uint64_t node, uint64_t seq,
                 uint64_t index)
{
    for (size_t i = 0; i < d->n; i++) {
        if (d->items[i].node == node && d->items[i].seq == seq) {
            return;
        }
    }
    d->items = mem_grow(d->items, &d->cap, d->n + 1, sizeof(*d->items));
    d->items[d->n++] = (struct barrier_debt){node, seq, index};
}

bool barrier_pay(struct barrier_debts *d, uint64_t published,
                 struct barrier_debt *out)
{
    for (size_t i = 0; i < d->n; i++) {
        if (d->items[i].index <= published) {
            *out = d->items[i];
            d->items[i] = d->items[--d->n];
            return true;
        }
    }
    return false;
}

void barrier_debts_forget(struct barrier_debts *d, uint64_t node)
{
    size_t kept = 0;
    for (size_t i = 0; i < d->n; i++) {
        if (d->items[i].node != node) {
            d->items[kept++] = d->items[i];
        }
    }
    d->n = kept;
}
