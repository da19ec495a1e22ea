/* Connects a mesh link, and connects it again after a failure. */
#include "base/clock.h"
#include "base/log.h"
#include "broker/mesh/private.h"

#include <assert.h>
#include <string.h>

#define BACKOFF_MIN_MS 20U
#define BACKOFF_MAX_MS 500U

/* Once until the link is up. */
static void complain(struct mesh_link *l, const char *what)
{
    if (!l->complained) {
        l->complained = true;
        log_warning(
            "mesh",
            "link down worker=%u peer_node=%llu address=%s reason=\"%s\"",
            l->mesh->opt.worker, (unsigned long long)l->node,
            LOG_TEXT(l->address, strlen(l->address)), what);
    }
}

static void hang_up(struct mesh_link *l)
{
    dialer_destroy(l->dialer);
    l->dialer = NULL;
    mesh_wire_close(&l->wire);
    l->next = l->first; /* all of it, on the next connection */
}

void mesh_dial_close(struct mesh_link *l)
{
    hang_up(l);
    if (l->retry != NULL) {
        event_free(l->retry);
        l->retry = NULL;
    }
}

static void on_retry(evutil_socket_t fd, short what, void *arg)
{
    mesh_dial(arg);
}

void mesh_dial_again(struct mesh_link *l)
{
    if (l->state == MESH_LINK_DIALING) {
        complain(l, dialer_why(l->dialer));
    } else if (l->state == MESH_LINK_UP) {
        complain(l, "connection lost");
        l->complained = false;
    }
    hang_up(l);
    l->state = MESH_LINK_WAITING;
    l->backoff_ms = l->backoff_ms == 0 ? BACKOFF_MIN_MS : l->backoff_ms * 2;
    if (l->backoff_ms > BACKOFF_MAX_MS) {
        l->backoff_ms = BACKOFF_MAX_MS;
    }
    if (l->retry == NULL) {
        l->retry = event_new(l->mesh->opt.base, -1, 0, on_retry, l);
    }
    struct timeval wait = clock_timeval(l->backoff_ms);
    if (l->retry == NULL || event_add(l->retry, &wait) != 0) {
        fatal("mesh", "cannot add an event to the event base");
    }
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
    mesh_link_flush(arg);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_link *l = arg;
    int rc = mesh_wire_read(&l->wire);
    if (rc < 0) {
        mesh_dial_again(l);
    } else if (rc > 0) {
        mesh_link_readable(l);
    }
}

static void on_dialed(void *ctx, struct dialer_result *result)
{
    struct mesh_link *l = ctx;
    if (result->channel.fd < 0) {
        mesh_dial_again(l);
        return;
    }
    hang_up(l);
    l->handshake_ms = clock_boot_ms() - l->began_ms;
    struct mesh_wire_events events = {
        .readable = on_readable, .writable = on_writable, .arg = l};
    mesh_wire_open(&l->wire, l->mesh->opt.base, &result->channel, &events);
    /* The peer sends no frame before START, so this can wait for more input. */
    buf_add(&l->wire.in, result->rest.p, result->rest.len);
    mesh_link_start(l);
}

void mesh_dial(struct mesh_link *l)
{
    assert(l->state == MESH_LINK_WAITING);
    const struct mesh_options *opt = &l->mesh->opt;
    l->began_ms = clock_boot_ms();
    l->handshake_ms = 0;
    l->state = MESH_LINK_DIALING;
    l->dialer = dialer_create(&(struct dialer_options){
        .base = opt->base,
        .address = l->address,
        .node = l->node,
        .worker = opt->worker,
        .tls = opt->tls,
        .dead_ms = opt->unreachable_ms,
        .hello = opt->dialer,
        .done = on_dialed,
        .ctx = l,
    });
}
