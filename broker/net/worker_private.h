/* A worker's insides: shared by worker.c (life, turns) and worker_accept.c
 * (listeners, and who comes through them). */
#ifndef BROKER_NET_WORKER_PRIVATE_H
#define BROKER_NET_WORKER_PRIVATE_H

#include "broker/net/connection.h"
#include "broker/net/listener.h"
#include "broker/net/opener.h"
#include "broker/net/pacer.h"

#include <semaphore.h>
#include <stdatomic.h>

struct worker {
    struct event_base *base;
    struct inbox *inbox;
    struct thread *thread;
    struct opener *opener;
    struct worker_options opt; /* listeners point to our copy */
    struct session_host host;
    struct connections connections;
    struct listener *listeners[WORKER_LISTENERS_MAX]; /* NULL: not here */
    /* Listener that a listener's clients are treated as, and whose TLS it has:
     * itself, or for one that came later another. */
    uint16_t like[WORKER_LISTENERS_MAX];
    /* Own ones, for listeners without any. */
    _Atomic uint32_t counts[WORKER_LISTENERS_MAX];
    struct admission *own_admission;   /* where none is shared, else NULL */
    struct session_listener *policies; /* made from listeners; may be NULL */
    struct tls_context **tls;          /* references; NULL: no TLS */
    unsigned next_worker;              /* for accepted sockets handed round */
    bool listeners_wait;               /* too many handshakes are pending */
    struct event *tick;
    struct event *wake; /* ends the wait while something is polled for */
    struct event *acks_due; /* ends it at session_host.acks_due_ms */
    bool acks_scheduled;
    struct event *jobs_due; /* ends it at session_host.jobs_due_ms */
    uint64_t jobs_scheduled_ms;

    atomic_bool starting;
    struct exchange_call serve;

    bool ended;    /* the loop is left */
    bool draining; /* a stop waits for the consumers of shared groups */
    bool stopping; /* DISCONNECT was sent to all */
    bool drained;  /* it waits for worker_release(), and for a late relay */
    sem_t on_drained;
    bool timer_fired; /* it ends a spin */
    atomic_bool released;
    uint64_t relays_until_ms; /* see review_relay(); 0: it need not */
    uint64_t stop_at_ms;
    atomic_flag stop_asked;
    struct exchange_call stop;
    unsigned grace_ms;

    uint64_t slept_at_us; /* end of the last turn with work */
    bool spins;           /* the last gap was short */
    struct pacer pacer;
    struct cpu_meter cpu; /* open while the thread runs */
};

/* Copies what the options say of listeners, and what belongs to them. */
void worker_take_listeners(struct worker *w, const struct worker_options *opt);
void worker_free_listeners(struct worker *w);
/* Takes over the contexts that are given. */
void worker_take_contexts(struct worker *w, struct tls_context *const *tls);
/* Restarts the listeners that wait, if the worker can take handshakes again. */
void worker_end_listeners_wait(struct worker *w);

/* Events of listeners and connections; ctx is the worker. */
struct listener_events worker_listener_events(struct worker *w);
bool worker_on_arrived(void *ctx, unsigned listener,
                       const struct stream_peer *peer, uint64_t *ticket);
void worker_on_left(void *ctx, unsigned listener, uint64_t ticket);
bool worker_may_linger(void *ctx, unsigned listener);
/* A socket that was accepted, here or by another worker. Takes it. */
void worker_adopt(struct worker *w, unsigned listener, int fd,
                  const struct stream_peer *peer);

#endif
