/* No more connections than HTTP_CONNECTIONS_MAX at a time, and no more bytes of
 * strangers than STRANGERS_BYTES_MAX: their bodies are read before anybody
 * knows who they are, and shall take neither the memory nor the descriptors of
 * the node. When there is one more, one goes that never gave a right password:
 * the one that came first. */
#include "admin/http/core/connections.h"

#include "admin/http/core/context.h"
#include "base/counter.h"
#include "base/mem.h"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <sys/socket.h>

/* More than the largest body, or nobody could send that. */
#define STRANGERS_BYTES_MAX (48u << 20)

struct connections {
    struct connected {
        struct bufferevent *stream; /* a reference of ours */
        bool known;                 /* gave a right password */
        size_t held;                /* bytes of its request, until then */
    } v[HTTP_CONNECTIONS_MAX];      /* in the order in which they came */
    size_t count;
    size_t held; /* by all */
};

static void hold(struct connections *all, size_t i, size_t bytes)
{
    all->held = all->held - all->v[i].held + bytes;
    all->v[i].held = bytes;
}

static void forget(struct connections *all, size_t i)
{
    hold(all, i, 0);
    (void)bufferevent_decref(all->v[i].stream);
    all->count--;
    memmove(&all->v[i], &all->v[i + 1], (all->count - i) * sizeof all->v[0]);
}

/* evhttp has let go of it: that takes the callbacks away. */
static bool is_over(struct bufferevent *stream)
{
    bufferevent_event_cb on_event = NULL;
    bufferevent_getcb(stream, NULL, NULL, &on_event, NULL);
    return on_event == NULL;
}

void connections_sweep(struct connections *all)
{
    for (size_t i = all->count; i-- > 0;) {
        if (is_over(all->v[i].stream)) {
            forget(all, i);
        }
    }
}

/* The first stranger that holds so many bytes: evhttp reads the end, and
 * closes. */
static void end_one(struct connections *all, size_t least)
{
    size_t i = 0;
    while (i < all->count && (all->v[i].known || all->v[i].held < least)) {
        i++;
    }
    i = i < all->count ? i : 0;
    counter_add(COUNTER_ADMIN_REFUSED_CONNECTIONS, 1);
    (void)shutdown(bufferevent_getfd(all->v[i].stream), SHUT_RDWR);
    forget(all, i);
}

/* all->count: there is none. */
static size_t find(const struct connections *all,
                   const struct bufferevent *stream)
{
    size_t i = 0;
    while (i < all->count && all->v[i].stream != stream) {
        i++;
    }
    return i;
}

/* `known` connections are not counted. */
static void on_input(struct evbuffer *input,
                     const struct evbuffer_cb_info *info, void *arg)
{
    struct connections *all = arg;
    size_t i = 0;
    while (i < all->count && bufferevent_get_input(all->v[i].stream) != input) {
        i++;
    }
    if (i < all->count && !all->v[i].known) {
        hold(all, i, all->v[i].held + info->n_added);
    }
    while (all->held > STRANGERS_BYTES_MAX) {
        end_one(all, 1);
    }
}

void connections_hold(struct connections *all, const struct bufferevent *stream,
                      size_t bytes)
{
    size_t i = find(all, stream);
    if (i < all->count && !all->v[i].known) {
        hold(all, i, bytes);
    }
}

void connections_add(struct connections *all, struct bufferevent *stream)
{
    connections_sweep(all);
    if (all->count == HTTP_CONNECTIONS_MAX) {
        end_one(all, 0);
    }
    bufferevent_incref(stream);
    (void)evbuffer_add_cb(bufferevent_get_input(stream), on_input, all);
    all->v[all->count++] = (struct connected){.stream = stream};
}

void connections_know(struct connections *all, const struct bufferevent *stream)
{
    size_t i = find(all, stream);
    if (i < all->count) {
        hold(all, i, 0);
        all->v[i].known = true;
    }
}

struct connections *connections_create(void)
{
    return mem_zalloc(1, sizeof(struct connections));
}

void connections_destroy(struct connections *all)
{
    while (all->count > 0) {
        forget(all, all->count - 1);
    }
    mem_free(all);
}
