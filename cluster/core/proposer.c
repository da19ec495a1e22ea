#include "cluster/core/proposer.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/mem.h"

#include <assert.h>

static struct proposal *slot(const struct proposer *p, uint64_t number)
{
    return &p->ring[number & (p->cap - 1)];
}

void proposer_init(struct proposer *p, size_t bytes_max, size_t count_max)
{
    *p = (struct proposer){.first = 1,
                           .next = 1,
                           .cursor = 1,
                           .bytes_max = bytes_max,
                           .count_max = count_max};
}

static uint64_t drop_first(struct proposer *p)
{
    struct proposal *s = slot(p, p->first);
    uint64_t cookie = s->cookie;
    p->bytes -= s->len;
    p->first++;
    mem_free(s->data);
    return cookie;
}

void proposer_destroy(struct proposer *p)
{
    while (p->first < p->next) {
        (void)drop_first(p);
    }
    mem_free(p->ring);
    p->ring = NULL;
    p->cap = 0;
}

void proposer_open(struct proposer *p, uint64_t incarnation)
{
    assert(p->incarnation == 0 && p->first == p->next && incarnation != 0);
    p->incarnation = incarnation;
    p->first = 1;
    p->next = 1;
    p->cursor = 1;
}

void proposer_close(struct proposer *p,
                    void (*lost)(void *ctx, uint64_t cookie), void *ctx)
{
    p->incarnation = 0;
    while (p->first < p->next) {
        lost(ctx, drop_first(p));
    }
}

static void grow(struct proposer *p)
{
    struct proposer old = *p;
    p->cap = old.cap == 0 ? 64 : old.cap * 2;
    p->ring = mem_alloc(p->cap * sizeof(*p->ring));
    for (uint64_t i = old.first; i < old.next; i++) {
        *slot(p, i) = *slot(&old, i);
    }
    mem_free(old.ring);
}

int proposer_add(struct proposer *p, struct bytes payload, uint64_t cookie,
                 uint64_t now_ms)
{
    if (p->incarnation == 0) {
        return ERR_CLOSED;
    }
    size_t count = (size_t)(p->next - p->first);
    if (count > 0 &&
        (count >= p->count_max || p->bytes + payload.len > p->bytes_max)) {
        return ERR_FULL;
    }
    if (count == p->cap) {
        grow(p);
    }
    *slot(p, p->next) =
        (struct proposal){.data = mem_dup(payload.p, payload.len),
                          .len = payload.len,
                          .cookie = cookie,
                          .made_ms = now_ms};
    p->next++;
    p->bytes += payload.len;
    return 0;
}

const struct proposal *proposer_get(const struct proposer *p, uint64_t number)
{
    assert(number >= p->first && number < p->next);
    return slot(p, number);
}

uint64_t proposer_applied(struct proposer *p, uint64_t number)
{
    assert(number == p->first && number < p->next);
    uint64_t cookie = drop_first(p);
    if (p->cursor < p->first) {
        p->cursor = p->first;
    }
    return cookie;
}

void proposer_rewind(struct proposer *p, uint64_t number)
{
    uint64_t sent = p->cursor;
    p->cursor = number < p->first ? p->first : number;
    if (p->cursor > p->next) {
        p->cursor = p->next;
    }
    if (p->cursor < sent) {
        counter_add(COUNTER_CLUSTER_REPROPOSED, sent - p->cursor);
    }
}

size_t proposer_batch(const struct proposer *p, size_t bytes)
{
    size_t n = 0;
    size_t sum = 0;
    while (p->cursor + n < p->next) {
        sum += slot(p, p->cursor + n)->len;
        if (n > 0 && sum > bytes) {
            break;
        }
        n++;
    }
    return n;
}

/* ---- at the leader */

void intake_set(struct intake *in, uint64_t node, uint64_t incarnation,
                uint64_t last)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    in->nodes[node] =
        (struct intake_node){.incarnation = incarnation, .last = last};
}

enum intake_verdict intake_judge(const struct intake *in, uint64_t node,
                                 uint64_t incarnation, uint64_t number)
{
    const struct intake_node *n = &in->nodes[node];
    if (incarnation != n->incarnation || number <= n->last) {
        return INTAKE_OLD;
    }
    return number == n->last + 1 ? INTAKE_TAKE : INTAKE_GAP;
}

void intake_took(struct intake *in, uint64_t node, uint64_t number)
{
    struct intake_node *n = &in->nodes[node];
    assert(number == n->last + 1);
    n->last = number;
    n->gap_told = false;
}
