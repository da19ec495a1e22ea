#include "broker/state/routing/receivers.h"

#include "base/mem.h"

uint64_t receivers_count(const struct machine *m)
{
    uint64_t count = 0;
    bool queues = false; /* subscriptions at QoS 0 alone queue nothing */
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        count += f->subs.count;
        queues |= f->durable > 0;
    }
    return queues ? count : 0;
}

/* m->sources is a binary heap in this order. */
static bool is_before(const struct receiver_source *a,
                      const struct receiver_source *b)
{
    return a->sub->session != b->sub->session
               ? a->sub->session->row.key < b->sub->session->row.key
               : a->sub->row.key < b->sub->row.key;
}

static void sift_down(struct receiver_source *heap, size_t count, size_t at)
{
    for (size_t child = 2 * at + 1; child < count; child = 2 * at + 1) {
        child += child + 1 < count && is_before(&heap[child + 1], &heap[child]);
        if (!is_before(&heap[child], &heap[at])) {
            return;
        }
        struct receiver_source parent = heap[at];
        heap[at] = heap[child];
        heap[child] = parent;
        at = child;
    }
}

struct receivers receivers_begin(struct machine *m, uint64_t from)
{
    struct receivers r = {.m = m};
    if (receivers_count(m) == 0) {
        return r;
    }
    if (m->matches.count > m->sources_cap) {
        m->sources = mem_grow(m->sources, &m->sources_cap, m->matches.count,
                              sizeof *m->sources);
        m->hits = mem_grow(m->hits, &m->hits_cap, m->sources_cap,
                           sizeof(struct subscription *));
    }
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        struct receiver_source *source = &m->sources[r.sources];
        source->subs = &f->subs;
        source->at = from == 0 ? ordered_first() : subscription_seek(f, from);
        source->sub = ordered_at(&f->subs, source->at);
        r.sources += source->sub != NULL;
    }
    for (size_t i = r.sources / 2; i-- > 0;) {
        sift_down(m->sources, r.sources, i);
    }
    return r;
}

size_t receivers_next(struct receivers *r)
{
    struct subscription **hits = r->m->hits;
    struct receiver_source *first = r->m->sources;
    size_t count = 0;
    while (r->sources > 0 &&
           (count == 0 || first->sub->session == hits[0]->session)) {
        hits[count++] = first->sub;
        first->at = ordered_next(first->subs, first->at);
        first->sub = ordered_at(first->subs, first->at);
        if (first->sub == NULL) {
            *first = first[--r->sources];
        }
        sift_down(first, r->sources, 0);
    }
    return count;
}
