/* A worker: one thread, one event loop, its connections and their sessions.
 * A turn: wait; read each ready connection once (shared 256 KiB buffer) and
 * feed its session; unless gather_interval_us is 0, gather until input is dry
 * (at most 200 us); post batches; write deliveries, then acknowledgements, one
 * writev per connection.
 * Handshakes are left to a second thread, its opener. */
#ifndef BROKER_NET_WORKER_H
#define BROKER_NET_WORKER_H

#include "broker/limits/admission.h"
#include "broker/net/options.h"
#include "broker/session/session.h"
#include "broker/transport/tls.h"

struct worker;
struct trace;

/* Listeners at a time, those of the options and those that came later. */
#define WORKER_LISTENERS_MAX 288u

/* One that comes while the worker runs. */
struct worker_listener {
    unsigned place; /* not one of the options', free, below …_MAX */
    unsigned like;  /* the one of the options whose settings it has, but for: */
    const char *name;
    const char *address; /* IP literal, "" for any */
    uint16_t port;
    uint8_t protocol; /* enum listener_protocol */
    uint32_t connections_max;
    _Atomic uint32_t *connections; /* as in struct listener_options */
};

/* What a reload changes on one worker. */
struct worker_settings {
    struct session_limits limits;
    const struct session_listener *listeners; /* array as long as before;
                                                 outlives the worker or the
                                                 next worker_apply() */
    struct session_access access;
    struct tls_context *const *tls;   /* one for each listener: the worker takes
                                         its own references; NULL: as before */
    struct channel_context *mesh_tls; /* the worker takes a reference */
};

struct worker_options {
    unsigned number, workers;
    const struct listener_options *listeners; /* same on all workers */
    size_t listener_count;
    struct session_limits limits;
    /* What sessions see of the listeners: an array of listener_count, which may
     * be replaced by worker_apply(); NULL: made from `listeners`. */
    const struct session_listener *policies;
    struct session_access access;
    /* Contexts of listeners with TLS; the worker takes references; NULL: none
     * has TLS. */
    struct tls_context *const *tls;
    /* Of all workers of the node, outlives them; NULL: limits on connections
     * are this worker's alone. */
    struct admission *admission;
    struct inbox *cluster; /* posted to */
    const _Atomic uint64_t *lease;
    const _Atomic bool *paused; /* may be NULL */
    const _Atomic int64_t *time_offset;
    const _Atomic uint64_t *retained_count;
    bool alone;
    bool starting; /* logins wait for worker_serve() */
    struct dialer_hello dialer;
    struct channel_context *mesh_tls; /* the worker takes a reference; NULL: the
                                         mesh is not encrypted */
    unsigned unreachable_ms;
    size_t mesh_bytes_max;
    unsigned gather_us;    /* 200 */
    unsigned busy_poll_us; /* 0: off */
    /* See pacer.h. 0: off; also off with busy_poll_us. */
    unsigned gather_interval_us;
    uint64_t quota_millicpus; /* see pacer.h; 0: that of the control group */
};

/* Makes the worker and its inbox; binds nothing yet. The options are copied:
 * with port 0, the other workers are made after worker 0 listens. */
struct worker *worker_create(const struct worker_options *opt);
struct inbox *worker_inbox(struct worker *w);
/* Tells it the inboxes of all workers (before worker_start). */
void worker_connect(struct worker *w, struct inbox *const *inboxes, unsigned n);
/* Binds the listeners with SO_REUSEPORT (a unix socket or an inherited fd: on
 * worker 0 only, which hands connections round). Returns 0 or an ERR_* with a
 * sentence (256 bytes). With port 0, listeners[i].port is the one chosen by
 * worker 0 and passed to the others by the caller. */
int worker_listen(struct worker *w, char *error);
uint16_t worker_listener_port(const struct worker *w, size_t listener);
void worker_start(struct worker *w);
/* Any thread, once: the node has caught up. worker_is_starting() turns false
 * when the worker listens and checks logins. */
void worker_serve(struct worker *w);
bool worker_is_starting(const struct worker *w);
/* From another thread: worker 0 binds a dormant Unix socket. Waits, and returns
 * as worker_listen() does. */
int worker_wake_listener(struct worker *w, unsigned place, char *error);
/* Any thread: stop accepting, wait up to grace_ms for the deliveries of shared
 * groups that are in flight, send DISCONNECT 0x8B to all, flush and pass on
 * the messages of transient groups. It takes at most twice grace_ms. */
void worker_stop(struct worker *w, unsigned grace_ms);
/* Once, after worker_stop(): waits until that is done. The worker then still
 * answers the other nodes, which would otherwise wait for a live node, and
 * report it as unreachable. */
void worker_await_drained(struct worker *w);
/* Any thread: lets the worker end when it has drained. */
void worker_release(struct worker *w);
/* After worker_stop: releases it, and waits for the thread's end. Workers
 * post to one another, so join all of them before the first is destroyed. */
void worker_join(struct worker *w);
/* Joins, if that was not done, and frees. */
void worker_destroy(struct worker *w);

/* For exchange_call functions (owner is the worker). A call whose reply_to is
 * this worker's inbox is one of its own that has come back: done is run. */
struct session_host *worker_sessions(struct worker *w);
size_t worker_connections(const struct worker *w);
/* A TCP listener refuses who comes, or accepts again; connections stay. False:
 * it cannot. */
bool worker_accept(struct worker *w, size_t listener, bool accept);
/* Binds and accepts; 0 or an ERR_* with a sentence (256 bytes). */
int worker_add_listener(struct worker *w, const struct worker_listener *l,
                        char *error);
/* Connections stay. */
void worker_remove_listener(struct worker *w, unsigned place);
/* Asks up to `max` clients to go on at another server (0x9C), which may be
 * named (NULL: as configured); those on unix sockets have no other. Returns how
 * many it asked. */
size_t worker_evict(struct worker *w, size_t max, const char *elsewhere);
/* See connections_trace(). */
void worker_trace(struct worker *w, struct trace *const *traces, size_t count);
/* Takes over what a reload changed, and has rights decided anew. */
void worker_apply(struct worker *w, const struct worker_settings *settings);

#endif
