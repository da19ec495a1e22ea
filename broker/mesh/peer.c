#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mesh/private.h"

#include <assert.h>

/* Lag notices are dropped while a connection has so much unwritten output. */
#define NOTICE_BYTES_MAX (256U << 10)

/* The connection is over; the numbers stay, for the next one. */
static void disconnect(struct mesh_peer *p)
{
    mesh_wire_close(&p->wire);
    p->started = false;
    p->held = false;
    p->owes = false;
}

void mesh_peer_destroy(struct mesh_peer *p)
{
    disconnect(p);
    list_remove(&p->link);
    mem_free(p);
}

/* ---- frames */

/* The first frame: about which incarnations the dialer thinks it speaks. */
static bool take_start(struct mesh_peer *p, const struct mesh_start *s)
{
    if (p->started || s->sender != p->incarnation ||
        s->receiver != p->mesh->incarnation) {
        return false; /* one of us lags: it tries again soon */
    }
    if (s->base > p->seq + 1) {
        return false; /* what lies between is nowhere any more */
    }
    p->started = true;
    return true;
}

/* True when it is dealt with. */
static bool take_data(struct mesh_peer *p, const struct mesh_frame *f)
{
    if (f->data.seq <= p->seq) {
        return true; /* came on an earlier connection */
    }
    const struct mesh_events *e = &p->mesh->opt.events;
    struct message *m = message_create(&f->parts);
    bool taken =
        e->received(e->ctx, m, f->data.group, f->data.member, f->data.after);
    message_unref(m);
    if (taken) {
        p->seq = f->data.seq;
        counter_add(COUNTER_MESH_RECEIVED, 1);
    }
    return taken;
}

static bool is_allowed(const struct mesh_peer *p, const struct mesh_frame *f)
{
    switch ((enum mesh_frame_kind)f->kind) {
    case MESH_FRAME_START:
        return true;
    case MESH_FRAME_DATA:
        return p->started && f->data.seq <= p->seq + 1;
    case MESH_FRAME_PING:
        return p->started;
    case MESH_FRAME_ACK:
    case MESH_FRAME_LAG:
        return false;
    }
    return false;
}

/* Takes what frames there are; false when the peer breaks the rules. */
static bool take_frames(struct mesh_peer *p)
{
    size_t used = 0;
    bool valid = true;
    p->held = false;
    while (valid && !p->held) {
        struct mesh_frame f;
        ssize_t n = mesh_frame_decode(&f, p->wire.in.data + used,
                                      p->wire.in.len - used);
        if (n == 0) {
            break;
        }
        valid = n > 0 && is_allowed(p, &f);
        if (valid && f.kind == MESH_FRAME_START) {
            valid = take_start(p, &f.start);
        } else if (valid && f.kind == MESH_FRAME_DATA) {
            p->held = !take_data(p, &f);
        }
        if (valid && !p->held) {
            used += (size_t)n;
        }
    }
    mesh_wire_used(&p->wire, used);
    return valid;
}

/* At the end of a turn, when whom the messages are for has them: the other
 * workers of this node too. Also in the midst of a large frame: it is a sign of
 * life. */
void mesh_peer_flush(struct mesh_peer *p)
{
    if (!p->owes || !p->started) {
        return;
    }
    p->owes = false;
    mesh_frame_ack(&p->wire.out, p->seq);
    if (mesh_wire_write(&p->wire) != 0) {
        disconnect(p);
    }
}

static void work(struct mesh_peer *p)
{
    if (!take_frames(p)) {
        log_info("mesh",
                 "closing an incoming link after an invalid or outdated frame "
                 "worker=%u peer_node=%llu",
                 p->mesh->opt.worker, (unsigned long long)p->node);
        disconnect(p);
        return;
    }
    mesh_wire_set_reading(&p->wire, !p->held);
    p->owes = true;
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_peer *p = arg;
    int rc = mesh_wire_read(&p->wire);
    if (rc < 0) {
        disconnect(p);
    } else if (rc > 0) {
        work(p);
    }
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_peer *p = arg;
    if (mesh_wire_write(&p->wire) != 0) {
        disconnect(p);
    }
}

void mesh_peer_resume(struct mesh_peer *p)
{
    work(p);
}

void mesh_peer_report_lag(struct mesh_peer *p, const struct lag_notice *notice)
{
    if (p->started && mesh_wire_unwritten(&p->wire) < NOTICE_BYTES_MAX) {
        mesh_frame_lag(&p->wire.out, notice);
        p->owes = true;
    }
}

void mesh_peer_tick(struct mesh_peer *p)
{
    p->owes |= p->held; /* nothing is read now, but we are here */
}

/* ---- accepting */

static struct mesh_peer *find(const struct mesh *m,
                              const struct exchange_mesh *conn)
{
    LIST_FOREACH_LINK (link, &m->peers) {
        struct mesh_peer *p = container_of(link, struct mesh_peer, link);
        if (p->node == conn->node && p->worker == conn->worker) {
            return p;
        }
    }
    return NULL;
}

/* The numbers of another incarnation mean nothing. */
static struct mesh_peer *peer_for(struct mesh *m,
                                  const struct exchange_mesh *conn)
{
    struct mesh_peer *p = find(m, conn);
    if (p != NULL && p->incarnation > conn->incarnation) {
        return NULL;
    }
    if (p != NULL && p->incarnation < conn->incarnation) {
        mesh_peer_destroy(p);
        p = NULL;
    }
    if (p == NULL) {
        p = mem_zalloc(1, sizeof *p);
        p->mesh = m;
        p->node = conn->node;
        p->incarnation = conn->incarnation;
        p->worker = conn->worker;
        list_init(&p->link);
        list_push_back(&m->peers, &p->link);
        mesh_wire_init(&p->wire);
    }
    return p;
}

void mesh_peer_accept(struct mesh *m, const struct exchange_mesh *conn)
{
    struct mesh_peer *p = NULL;
    if (conn->node < MESH_NODES_MAX && conn->incarnation > 0 &&
        m->incarnation > 0 &&
        !mesh_is_closed(m, conn->node, conn->incarnation)) {
        p = peer_for(m, conn);
    }
    if (p == NULL) {
        struct channel refused = conn->channel;
        channel_close(&refused); /* it dials again if it is right */
        return;
    }
    disconnect(p); /* an earlier one, which is dead */
    struct mesh_wire_events events = {
        .readable = on_readable, .writable = on_writable, .arg = p};
    mesh_wire_open(&p->wire, m->opt.base, &conn->channel, &events);
    buf_add(&p->wire.in, conn->rest.data, conn->rest.len);
    if (conn->rest.len > 0) {
        work(p);
    }
}
