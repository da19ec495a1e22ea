#include "broker/session/control/succession.h"

#include "base/mem.h"
#include "broker/session/core/host_state.h"
#include "broker/session/flow/forward.h"

/* In host_state.late_wills, the oldest first, and in .late_wills_by_conn. */
struct late_will {
    struct list link;
    struct exchange_command *closed;
    uint64_t ticket_end; /* the mesh tickets below this are awaited */
    uint64_t until_ms;
};

/* In host_state.late_takeovers. */
struct late_takeover {
    struct list link;
    uint64_t conn;
    uint64_t until_ms;
};

/* A successor must not wait for a frozen node, and neither must a shutdown. */
static bool will_must_wait(const struct session *s)
{
    const struct kept_will *w = s->extra != NULL ? s->extra->will : NULL;
    return w != NULL && !s->discard_will && s->publisher != NULL &&
           !s->has_successor && !host_state(s->host)->draining &&
           pending_has(&s->publisher->pending,
                       pending_hash(bytes_of(w->topic, w->topic_len)),
                       PENDING_MESH);
}

void succession_post_closed(struct session *s, const struct command_closed *c)
{
    struct session_host *h = s->host;
    struct host_state *st = host_state(h);
    struct exchange_command *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_COMMAND;
    x->worker = h->worker;
    x->conn = s->conn;
    command_encode(&x->command,
                   &(struct command){.type = COMMAND_CLOSED, .closed = *c});
    forward_post(h);
    if (!will_must_wait(s)) {
        inbox_post(h->cluster, &x->item);
        return;
    }
    struct late_will *w = mem_alloc(sizeof(*w));
    *w = (struct late_will){.closed = x,
                            .ticket_end = st->ticket_next,
                            .until_ms = h->now_ms + SUCCESSION_WILL_WAIT_MS};
    list_push_back(&st->late_wills, &w->link);
    (void)u64map_put(&st->late_wills_by_conn, s->conn, w);
}

static struct inbox_item *take_closed(struct host_state *st,
                                      struct late_will *w)
{
    struct exchange_command *x = w->closed;
    (void)u64map_remove(&st->late_wills_by_conn, x->conn);
    list_remove(&w->link);
    mem_free(w);
    return &x->item;
}

void succession_hurry(struct session_host *h, uint64_t conn)
{
    struct late_will *w = u64map_get(&host_state(h)->late_wills_by_conn, conn);
    if (w != NULL) {
        inbox_post(h->cluster, take_closed(host_state(h), w));
    }
}

bool succession_postpones_takeover(struct session *s)
{
    if (s->state != SESSION_CONNECTED || !s->sequencing ||
        !pending_any(&s->publisher->pending, PENDING_MESH)) {
        return false;
    }
    struct late_takeover *t = mem_alloc(sizeof(*t));
    t->conn = s->conn;
    t->until_ms = s->host->now_ms + SUCCESSION_TAKEOVER_WAIT_MS;
    list_push_back(&host_state(s->host)->late_takeovers, &t->link);
    return true;
}

struct session *succession_next_takeover(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->late_takeovers) {
        struct late_takeover *t = container_of(it, struct late_takeover, link);
        struct session *s = session_connected(h, t->conn, 0);
        if (s != NULL && h->now_ms < t->until_ms &&
            pending_any(&s->publisher->pending, PENDING_MESH)) {
            continue;
        }
        list_remove(&t->link);
        mem_free(t);
        if (s != NULL) {
            return s;
        }
    }
    return NULL;
}

void succession_take_opened(struct session_host *h, struct exchange_opened *o)
{
    list_push_back(&host_state(h)->successors, &o->link);
}

void succession_flush(struct session_host *h)
{
    struct host_state *st = host_state(h);
    LIST_FOREACH_SAFE (it, &st->late_wills) {
        struct late_will *w = container_of(it, struct late_will, link);
        if (st->ticket_first < w->ticket_end && h->now_ms < w->until_ms &&
            !st->draining) {
            break;
        }
        inbox_post(h->cluster, take_closed(st, w));
    }
    LIST_FOREACH_SAFE (it, &st->successors) {
        struct exchange_opened *o =
            container_of(it, struct exchange_opened, link);
        if (session_by_conn(h, o->predecessor) == NULL) {
            list_remove(&o->link);
            o->predecessor = 0;
            inbox_post(h->inboxes[EXCHANGE_CONN_WORKER(o->conn)], &o->item);
        }
    }
}

void succession_close(struct session_host *h)
{
    struct host_state *st = host_state(h);
    LIST_FOREACH_SAFE (it, &st->late_wills) {
        exchange_free(
            take_closed(st, container_of(it, struct late_will, link)));
    }
    u64map_close(&st->late_wills_by_conn);
    LIST_FOREACH_SAFE (it, &st->late_takeovers) {
        mem_free(container_of(it, struct late_takeover, link));
    }
    LIST_FOREACH_SAFE (it, &st->successors) {
        exchange_free(&container_of(it, struct exchange_opened, link)->item);
    }
}
