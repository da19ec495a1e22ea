#include "broker/net/connection_private.h"

#include "base/mem.h"
#include "broker/net/opener.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>

/* Enough to keep the opener busy while the worker has a long turn. */
#define OPENER_JOBS_MAX 64U

/* What is known until there is a session. While the connection is away, this
 * and the stream are the opener's, but for what is said here. */
struct connection_opening {
    struct opener_job job;
    struct connection *owner;
    struct stream_peer peer;
    enum stream_opened opened; /* how far it is */
    atomic_bool cancelled;     /* by the worker: nobody waits for it any more */
    const char *listener_name; /* the worker's */
    bool proxied;              /* the worker's: the address is not asked for */
    bool has_input;            /* the worker's: a step has begun */
};

void connection_forget_opening(struct connection *c)
{
    if (c->more != NULL && c->more->opening != NULL) {
        assert(!c->away);
        mem_free(c->more->opening->peer.username);
        mem_free(c->more->opening->peer.certificate_name);
        mem_free(c->more->opening->peer.psk_login);
        mem_free(c->more->opening);
        c->more->opening = NULL;
        connection_trim_more(c);
    }
}

void connection_log_timeout(struct connection *c)
{
    struct connections *cs = c->set;
    const char *listener = NULL;
    struct session_info info = {0};
    if (c->session != NULL) {
        session_info(c->session, &info);
    } else {
        const struct connection_opening *o = c->more->opening;
        listener = o->listener_name;
        info.address = c->away ? NULL : o->peer.address;
    }
    char why[STREAM_WHY_SIZE];
    (void)snprintf(why, sizeof why,
                   "%s was not complete within connect_timeout (%g s)",
                   c->session != NULL ? "CONNECT" : "the handshake",
                   cs->host->limits.connect_timeout_ms / 1000.0);
    refusal_log(&cs->refusals, REFUSAL_TIMEOUT, cs->host->now_ms, listener,
                info.address, why);
}

void connection_cancel_opening(struct connection *c)
{
    assert(c->away);
    atomic_store(&c->more->opening->cancelled, true);
}

bool connections_can_take_handshake(const struct connections *cs)
{
    return cs->opener_jobs < OPENER_JOBS_MAX;
}

void connection_begin_opening(struct connection *c,
                              const struct connection_origin *origin)
{
    if (c->state == CONNECTION_DEAD) {
        return; /* made room for itself */
    }
    if (c->stream.ops->open == NULL) {
        if (connection_arrive(c, origin->peer)) {
            connection_begin_session(c, origin->listener_name, origin->peer);
        }
        return;
    }
    struct connection_opening *o = mem_alloc(sizeof *o);
    *o = (struct connection_opening){.owner = c,
                                     .peer = *origin->peer,
                                     .listener_name = origin->listener_name,
                                     .proxied = origin->proxied};
    connection_more(c)->opening = o;
    if (o->proxied || connection_arrive(c, &o->peer)) {
        connection_set_reading(c);
    }
}

static void open_session(struct connection *c)
{
    struct connection_opening *o = c->more->opening;
    if (o->proxied && !connection_arrive(c, &o->peer)) {
        return;
    }
    connection_begin_session(c, o->listener_name, &o->peer);
    connection_forget_opening(c);
    /* What came with the end of the handshake no descriptor tells of. */
    connection_heed_stream(c);
    connection_on_readable(c);
}

static void refuse(struct connection *c, bool told)
{
    struct connections *cs = c->set;
    const struct connection_opening *o = c->more->opening;
    if (o->peer.why[0] != '\0') {
        refusal_note(&cs->refusals, o->peer.refusal, cs->host->now_ms,
                     o->listener_name, o->peer.address, o->peer.why);
    }
    if (told) {
        connection_linger(c);
        connection_forget_opening(c);
    } else {
        connection_kill(c);
    }
}

static void go_on(struct connection *c, enum stream_opened opened)
{
    switch (opened) {
    case STREAM_OPEN_DONE:
        open_session(c);
        return;
    case STREAM_OPEN_READ:
        connection_set_reading(c);
        return;
    case STREAM_OPEN_WRITE:
        connection_block(c);
        connection_set_reading(c);
        return;
    case STREAM_OPEN_REFUSED:
        refuse(c, true);
        return;
    case STREAM_OPEN_FAILED:
        refuse(c, false);
        return;
    }
}

/* On the opener's thread. */
static void open_stream(void *nobody, struct exchange_call *call)
{
    struct connection_opening *o =
        container_of(call, struct connection_opening, job.call);
    struct stream *s = &o->owner->stream;
    if (!atomic_load(&o->cancelled)) {
        o->opened = s->ops->open(s, &o->peer);
    }
}

static void come_back(struct exchange_call *call)
{
    struct connection_opening *o =
        container_of(call, struct connection_opening, job.call);
    struct connection *c = o->owner;
    c->away = false;
    assert(c->set->opener_jobs > 0);
    c->set->opener_jobs--;
    if (c->state == CONNECTION_DEAD) {
        connection_forget_opening(c);
        list_push_back(&c->set->dead, &c->link);
    } else {
        go_on(c, o->opened);
    }
}

void connection_step_opening(struct connection *c)
{
    struct connections *cs = c->set;
    struct connection_opening *o = c->more->opening;
    struct exchange_call *call = &o->job.call;
    assert(c->state == CONNECTION_OPENING && !c->away);
    *call = (struct exchange_call){.item = {.type = EXCHANGE_CALL},
                                   .fn = open_stream,
                                   .done = come_back,
                                   .reply_to = cs->inbox};
    o->job.is_first_step = !o->has_input;
    o->has_input = true;
    cs->opener_jobs++;
    cs->busy = true;
    c->away = true;
    connection_unblock(c);
    connection_set_reading(c); /* not now */
    if (cs->opener != NULL) {
        opener_run(cs->opener, &o->job);
    } else {
        open_stream(NULL, call);
        come_back(call);
    }
}
