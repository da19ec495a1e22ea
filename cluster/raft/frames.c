#include "cluster/raft/frames.h"

#include "base/mem.h"

struct held_frame {
    struct list link;
    uint64_t op;
    uint64_t node;
    bool ordered;
    struct buf frame;
};

void frames_init(struct frames *o, const struct core_world *world)
{
    *o = (struct frames){.world = world};
    list_init(&o->writes);
    list_init(&o->frames);
}

static struct held_frame *held_first(const struct frames *o)
{
    return container_of(o->frames.next, struct held_frame, link);
}

static void held_drop(struct frames *o)
{
    struct held_frame *h = held_first(o);
    o->held--;
    list_remove(&h->link);
    buf_close(&h->frame);
    mem_free(h);
}

void frames_close(struct frames *o)
{
    LIST_FOREACH_SAFE (it, &o->writes) {
        frames_free(container_of(it, struct frames_write_op, link));
    }
    while (o->held > 0) {
        held_drop(o);
    }
}

void frames_open(struct frames *o)
{
    if (o->opened) {
        return;
    }
    o->opened = true;
    LIST_FOREACH_LINK (it, &o->writes) {
        o->world->write(o->world->ctx,
                        &container_of(it, struct frames_write_op, link)->w);
    }
}

struct frames_write_op *frames_begin(struct frames *o)
{
    struct frames_write_op *w = mem_zalloc(1, sizeof(*w));
    list_init(&w->link);
    w->w.op = ++o->op;
    return w;
}

void frames_vote(struct frames *o, struct frames_write_op *w, uint64_t term,
                 uint64_t voted_for)
{
    w->w.vote_set = true;
    w->w.term = term;
    w->w.voted_for = voted_for;
    o->vote_op = w->w.op;
}

void frames_records(struct frames_write_op *w, const struct log_cache *cache,
                    uint64_t from)
{
    size_t n = (size_t)(cache->next - from);
    w->records = mem_alloc(n * sizeof(*w->records));
    w->blocks = mem_alloc(n * sizeof(struct log_block *));
    for (size_t i = 0; i < n; i++) {
        const struct log_entry *e = log_cache_get(cache, from + i);
        w->records[i] = (struct core_record){.index = from + i,
                                             .term = e->term,
                                             .type = e->type,
                                             .payload = e->payload};
        w->blocks[i] = log_block_ref(e->block);
    }
    w->w.records = w->records;
    w->w.n = n;
}

void frames_write(struct frames *o, struct frames_write_op *w)
{
    list_push_back(&o->writes, &w->link);
    if (o->opened) {
        o->world->write(o->world->ctx, &w->w);
    }
}

static void send_now(const struct frames *o, uint64_t node, bool ordered,
                     struct bytes frame)
{
    if (ordered) {
        core_world_send_ordered(o->world, node, frame);
    } else {
        o->world->send(o->world->ctx, node, frame);
    }
}

static void send_or_hold(struct frames *o, uint64_t node, bool ordered,
                         struct bytes frame)
{
    if (o->vote_op <= o->written) {
        send_now(o, node, ordered, frame);
        return;
    }
    if (o->held == FRAMES_HELD_MAX) {
        held_drop(o);
    }
    struct held_frame *h = mem_zalloc(1, sizeof(*h));
    h->op = o->vote_op;
    h->node = node;
    h->ordered = ordered;
    buf_add(&h->frame, frame.p, frame.len);
    list_push_back(&o->frames, &h->link);
    o->held++;
}

void frames_send(struct frames *o, uint64_t node, struct bytes frame)
{
    send_or_hold(o, node, false, frame);
}

void frames_send_ordered(struct frames *o, uint64_t node, struct bytes frame)
{
    send_or_hold(o, node, true, frame);
}

void frames_written(struct frames *o, uint64_t op)
{
    if (op > o->written) {
        o->written = op;
    }
    while (o->held > 0 && held_first(o)->op <= o->written) {
        const struct held_frame *h = held_first(o);
        send_now(o, h->node, h->ordered, buf_bytes(&h->frame));
        held_drop(o);
    }
}

struct frames_write_op *frames_done(struct frames *o)
{
    if (list_empty(&o->writes)) {
        return NULL;
    }
    struct frames_write_op *w =
        container_of(o->writes.next, struct frames_write_op, link);
    if (w->w.op > o->written) {
        return NULL;
    }
    list_remove(&w->link);
    return w;
}

void frames_free(struct frames_write_op *w)
{
    for (size_t i = 0; i < w->w.n; i++) {
        log_block_unref(w->blocks[i]);
    }
    list_remove(&w->link);
    mem_free(w->blocks);
    mem_free(w->records);
    mem_free(w);
}
