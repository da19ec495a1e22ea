#include "broker/mesh/wire.h"

#include "base/error.h"
#include "base/log.h"

#include <assert.h>
#include <errno.h>

#define READ_SIZE (64u * 1024)
/* An empty buffer that grew beyond this is given back. */
#define KEEP_SIZE (256u * 1024)

void mesh_wire_init(struct mesh_wire *w)
{
    *w = (struct mesh_wire){.channel.fd = -1};
}

static struct event *new_event(struct event_base *base, int fd, short what,
                               event_callback_fn fn, void *arg)
{
    struct event *e = event_new(base, fd, what, fn, arg);
    if (e == NULL) {
        fatal("mesh", "cannot create an event");
    }
    return e;
}

static void arm(struct event *e, bool on)
{
    if ((on ? event_add(e, NULL) : event_del(e)) != 0) {
        fatal("mesh", "cannot change an event of the event base");
    }
}

/* By way of a timer, so that others get their turn in between. */
static void read_on(struct mesh_wire *w)
{
    static const struct timeval now;
    if (channel_more(&w->channel) && event_add(w->again, &now) != 0) {
        fatal("mesh", "cannot add an event to the event base");
    }
}

void mesh_wire_open(struct mesh_wire *w, struct event_base *base,
                    const struct channel *channel,
                    const struct mesh_wire_events *events)
{
    int fd = channel->fd;
    assert(w->channel.fd < 0 && fd >= 0);
    w->channel = *channel;
    w->readable = new_event(base, fd, EV_READ | EV_PERSIST, events->readable,
                            events->arg);
    w->writable = new_event(base, fd, EV_WRITE | EV_PERSIST, events->writable,
                            events->arg);
    w->again = new_event(base, -1, 0, events->readable, events->arg);
    arm(w->readable, true);
    read_on(w);
}

void mesh_wire_close(struct mesh_wire *w)
{
    if (w->channel.fd < 0) {
        return;
    }
    event_free(w->readable);
    event_free(w->writable);
    event_free(w->again);
    channel_close(&w->channel); /* what matters is resent */
    buf_close(&w->in);
    buf_close(&w->out);
    mesh_wire_init(w);
}

int mesh_wire_read(struct mesh_wire *w)
{
    uint8_t *to = buf_reserve(&w->in, READ_SIZE);
    ssize_t n = channel_recv(&w->channel, to, w->in.cap - w->in.len);
    if (n > 0) {
        read_on(w);
        w->in.len += (size_t)n;
        return 1;
    }
    bool again =
        n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR);
    return again ? 0 : ERR_CLOSED;
}

void mesh_wire_used(struct mesh_wire *w, size_t used)
{
    buf_consume(&w->in, used);
    if (w->in.len == 0 && w->in.cap > KEEP_SIZE) {
        buf_close(&w->in);
    }
}

void mesh_wire_set_reading(struct mesh_wire *w, bool on)
{
    if (w->channel.fd < 0) {
        return;
    }
    arm(w->readable, on);
    if (on) {
        read_on(w);
    } else {
        arm(w->again, false);
    }
}

static void wait_writable(struct mesh_wire *w, bool on)
{
    if (w->waits != on) {
        w->waits = on;
        arm(w->writable, on);
    }
}

/* On a saturated link the buffer is refilled before it is empty. */
static void drop_written(struct mesh_wire *w)
{
    if (w->out_start > mesh_wire_unwritten(w)) {
        buf_consume(&w->out, w->out_start);
        w->out_start = 0;
    }
}

int mesh_wire_write(struct mesh_wire *w)
{
    while (mesh_wire_unwritten(w) > 0) {
        ssize_t n = channel_send(&w->channel, w->out.data + w->out_start,
                                 mesh_wire_unwritten(w));
        if (n >= 0) {
            w->out_start += (size_t)n;
            continue;
        }
        if (errno == EAGAIN || errno == EWOULDBLOCK) {
            drop_written(w);
            wait_writable(w, true);
            return 0;
        }
        if (errno != EINTR) {
            return ERR_CLOSED;
        }
    }
    wait_writable(w, false);
    w->out_start = 0;
    buf_clear(&w->out);
    if (w->out.cap > KEEP_SIZE) {
        buf_close(&w->out);
    }
    return 0;
}
