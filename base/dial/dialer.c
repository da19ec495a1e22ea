#include "base/dial/dialer.h"

#include "base/address.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/net/endpoint.h"
#include "base/net/linked_hosts.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <stdio.h>
#include <string.h>

/* Further ones wait for the next attempt. */
#define CANDIDATES_MAX (2 * (size_t)ENDPOINTS_MAX)
/* From a failure to its repetition within the attempt. */
#define RETRY_MS 200U
/* More than a peer sends in one step of a hello. */
#define READ_SIZE 512U

enum stage {
    STAGE_UNTRIED,
    STAGE_FAILED,
    STAGE_CONNECTING,
    STAGE_SECURING,
    STAGE_HELLO,
};

struct candidate {
    struct dialer *dialer;
    struct endpoint at;
    bool is_at_address;
    bool is_repeated;
    enum stage stage;
    /* The rest is in use from STAGE_CONNECTING on. */
    struct channel channel;
    struct event *event;
    bool is_answered; /* the peer has sent something */
    bool has_replied; /* the hello has continued after that */
    void *hello;
    struct buf in;
};

struct dialer {
    struct dialer_options opt;
    struct host_port address;
    bool is_name;
    struct endpoint_lookup *lookup; /* NULL: none is running */
    struct event *timer;
    struct candidate candidates[CANDIDATES_MAX];
    size_t count;
    /* Several candidates may lead to the node, which keeps only the last
     * connection that it has accepted. So only one answered connection
     * continues its hello, and the others pause until it fails. */
    struct candidate *favorite;
    uint64_t began_ms, progress_ms;
    uint64_t retry_ms; /* 0: nothing has failed since the last repetition */
    enum stage why_stage;
    char why[160];
};

static void on_socket(evutil_socket_t fd, short what, void *arg);

static void add_event(struct event *e, const struct timeval *wait)
{
    if (e == NULL || event_add(e, wait) != 0) {
        fatal("dialer", "cannot add an event to the event base");
    }
}

static void note_failure(struct dialer *d, enum stage stage, const char *why)
{
    if (d->retry_ms == 0) {
        d->retry_ms = clock_boot_ms() + RETRY_MS;
    }
    if (why != NULL && stage >= d->why_stage) {
        d->why_stage = stage;
        (void)snprintf(d->why, sizeof d->why, "%s", why);
    }
}

/* ---- one candidate */

/* `what` is EV_READ, EV_WRITE, or 0 for no events. */
static void watch(struct candidate *c, short what)
{
    if (c->event != NULL) {
        event_free(c->event);
        c->event = NULL;
    }
    if (what != 0) {
        c->event = event_new(c->dialer->opt.base, c->channel.fd,
                             (short)(what | EV_PERSIST), on_socket, c);
        add_event(c->event, NULL);
    }
}

static void hang_up(struct candidate *c)
{
    watch(c, 0);
    channel_close(&c->channel);
    if (c->hello != NULL) {
        c->dialer->opt.hello.end(c->hello);
        c->hello = NULL;
    }
    buf_close(&c->in);
    c->is_answered = false;
    c->has_replied = false;
    c->stage = STAGE_FAILED;
}

/* Returns -1. */
static int fail(struct candidate *c, const char *why)
{
    struct dialer *d = c->dialer;
    note_failure(d, c->stage, c->is_at_address ? why : NULL);
    hang_up(c);
    if (d->favorite != c) {
        return -1;
    }
    d->favorite = NULL;
    for (size_t i = 0; i < d->count; i++) {
        struct candidate *paused = &d->candidates[i];
        if (paused->stage == STAGE_HELLO && paused->event == NULL) {
            watch(paused, EV_WRITE); /* which it is at once */
        }
    }
    return -1;
}

static void dial(struct candidate *c)
{
    const struct dialer_options *opt = &c->dialer->opt;
    c->stage = STAGE_CONNECTING;
    int fd = endpoint_dial(&c->at);
    if (fd < 0) {
        (void)fail(c, strerror(errno));
        return;
    }
    endpoint_tune(fd, opt->dead_ms);
    c->channel = channel_dial(fd, opt->tls, opt->node);
    watch(c, EV_WRITE);
}

/* The steps of a handshake return 1 if they are complete, 0 if they wait, and
 * -1 if the candidate has failed. */

static int receive(struct candidate *c)
{
    ssize_t n =
        channel_recv(&c->channel, buf_reserve(&c->in, READ_SIZE), READ_SIZE);
    if (n == 0) {
        return fail(c, "the peer closed the connection");
    }
    if (n < 0 && errno != EAGAIN && errno != EINTR) {
        return fail(c, channel_why(&c->channel));
    }
    c->in.len += n > 0 ? (size_t)n : 0;
    return 1;
}

static int exchange_hello(struct candidate *c)
{
    struct dialer *d = c->dialer;
    const struct dialer_hello *hello = &d->opt.hello;
    if (c->is_answered && d->favorite == NULL) {
        d->favorite = c;
    }
    if (d->favorite != NULL && d->favorite != c) {
        watch(c, 0);
        return 0;
    }
    const bool is_first_step = c->hello == NULL;
    if (is_first_step) {
        c->hello = hello->begin(hello->ctx, d->opt.node, d->opt.worker);
    } else if (receive(c) < 0) {
        return -1;
    }
    struct buf out = {0};
    int rc = hello->step(c->hello, &c->in, &out);
    c->has_replied |= !is_first_step && out.len > 0;
    if (rc < 0) {
        rc = fail(c, hello->why(c->hello));
    } else if (out.len > 0 && channel_send(&c->channel, out.data, out.len) !=
                                  (ssize_t)out.len) {
        /* A new socket always has space for these few bytes. */
        rc = fail(c, channel_why(&c->channel));
    }
    buf_close(&out);
    return rc;
}

static int shake_hands(struct candidate *c)
{
    if (c->stage == STAGE_CONNECTING) {
        int cause = endpoint_dial_error(c->channel.fd);
        if (cause != 0) {
            return fail(c, strerror(cause));
        }
        c->stage = STAGE_SECURING;
    }
    if (c->stage == STAGE_SECURING) {
        int rc = channel_handshake(&c->channel);
        if (rc != 1) {
            return rc < 0 ? fail(c, channel_why(&c->channel)) : 0;
        }
        c->stage = STAGE_HELLO;
    }
    return exchange_hello(c);
}

/* ---- the list */

static void add_candidate(struct dialer *d, const struct endpoint *at,
                          bool is_at_address)
{
    for (size_t i = 0; i < d->count; i++) {
        struct candidate *c = &d->candidates[i];
        if (c->at.len == at->len &&
            memcmp(&c->at.addr, &at->addr, at->len) == 0) {
            c->is_at_address |= is_at_address;
            return;
        }
    }
    if (d->count < CANDIDATES_MAX) {
        d->candidates[d->count++] =
            (struct candidate){.dialer = d,
                               .at = *at,
                               .is_at_address = is_at_address,
                               .channel.fd = -1};
    }
}

static struct candidate *next_untried(struct dialer *d)
{
    struct candidate *next = NULL;
    for (size_t i = 0; i < d->count; i++) {
        struct candidate *c = &d->candidates[i];
        if (c->stage == STAGE_UNTRIED &&
            (next == NULL || (c->is_at_address && !next->is_at_address))) {
            next = c;
        }
    }
    return next;
}

static bool has_reached(const struct dialer *d, enum stage stage)
{
    for (size_t i = 0; i < d->count; i++) {
        if (d->candidates[i].stage >= stage) {
            return true;
        }
    }
    return false;
}

static void set_timer(struct dialer *d)
{
    struct timeval wait = clock_timeval(DIALER_STAGGER_MS);
    add_event(d->timer, &wait);
}

/* Dials one more candidate, or ends the attempt. May free `d`. */
static void advance(struct dialer *d)
{
    struct endpoint linked;
    if (d->is_name && linked_host_get(d->opt.node, d->address.port, &linked)) {
        add_candidate(d, &linked, false);
    }
    struct candidate *c = d->favorite == NULL ? next_untried(d) : NULL;
    for (; c != NULL; c = next_untried(d)) {
        dial(c);
        if (c->stage != STAGE_FAILED) {
            break;
        }
    }
    if (d->lookup != NULL || has_reached(d, STAGE_CONNECTING)) {
        set_timer(d);
        return;
    }
    d->opt.done(d->opt.ctx, &(struct dialer_result){.channel.fd = -1});
}

static void on_resolved(void *ctx, const struct endpoints *found)
{
    struct dialer *d = ctx;
    endpoint_lookup_cancel(d->lookup);
    d->lookup = NULL;
    if (found->count == 0) {
        note_failure(d, STAGE_FAILED, "the address cannot be resolved");
    }
    for (size_t i = 0; i < found->count; i++) {
        add_candidate(d, &found->v[i], true);
    }
    advance(d);
}

static void look_up(struct dialer *d)
{
    d->lookup = endpoint_lookup_start(d->opt.base, &d->address, on_resolved, d);
    if (d->lookup == NULL) {
        note_failure(d, STAGE_FAILED, strerror(errno));
    }
}

static void repeat_failed(struct dialer *d)
{
    d->retry_ms = 0;
    for (size_t i = 0; i < d->count; i++) {
        struct candidate *c = &d->candidates[i];
        if (c->stage == STAGE_FAILED) {
            c->stage = STAGE_UNTRIED;
            c->is_repeated = true;
        }
    }
    if (d->is_name && d->lookup == NULL) {
        look_up(d);
    }
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct dialer *d = arg;
    if (d->retry_ms != 0 && clock_boot_ms() >= d->retry_ms &&
        d->favorite == NULL && next_untried(d) == NULL) {
        repeat_failed(d);
    }
    advance(d);
}

static void win(struct candidate *c)
{
    struct buf rest = c->in;
    struct dialer_result result = {.channel = c->channel,
                                   .rest = buf_bytes(&rest),
                                   .is_at_address = c->is_at_address};
    watch(c, 0);
    c->in = (struct buf){0};
    c->channel = (struct channel){.fd = -1};
    c->dialer->opt.done(c->dialer->opt.ctx, &result); /* frees `c` */
    buf_close(&rest);
}

/* Without TLS and a secret, the node accepts a connection at its first message,
 * so pausing comes too late. Another hello may then replace this one there. */
static bool may_be_replaced(const struct candidate *c)
{
    const struct dialer *d = c->dialer;
    for (size_t i = 0; i < d->count && !c->has_replied; i++) {
        if (&d->candidates[i] != c && d->candidates[i].hello != NULL) {
            return true;
        }
    }
    return false;
}

/* Closes every connection, and dials only this candidate. May free it. */
static void dial_alone(struct candidate *c)
{
    struct dialer *d = c->dialer;
    for (size_t i = 0; i < d->count; i++) {
        hang_up(&d->candidates[i]);
    }
    d->favorite = c;
    d->progress_ms = clock_boot_ms() - d->began_ms;
    dial(c);
    advance(d);
}

static void on_socket(evutil_socket_t fd, short what, void *arg)
{
    struct candidate *c = arg;
    struct dialer *d = c->dialer;
    assert(c->stage >= STAGE_CONNECTING);
    if ((what & EV_WRITE) != 0) {
        watch(c, EV_READ);
    } else {
        c->is_answered = true;
    }
    int rc = shake_hands(c);
    if (rc < 0) {
        advance(d);
    } else if (rc > 0 && may_be_replaced(c)) {
        dial_alone(c);
    } else if (rc > 0) {
        win(c);
    } else if (!c->is_repeated) {
        d->progress_ms = clock_boot_ms() - d->began_ms;
    }
}

/* ---- the attempt */

struct dialer *dialer_create(const struct dialer_options *opt)
{
    struct dialer *d = mem_zalloc(1, sizeof *d);
    d->opt = *opt;
    d->opt.address = NULL;
    d->opt.tls = channel_context_ref(opt->tls);
    d->began_ms = clock_boot_ms();
    d->timer = event_new(opt->base, -1, 0, on_timer, d);
    set_timer(d);
    struct endpoint at;
    if (!address_parse(bytes_str(opt->address), &d->address)) {
        note_failure(d, STAGE_FAILED, "the address is not HOST:PORT");
    } else if (endpoint_of_ip(&d->address, &at) == 0) {
        add_candidate(d, &at, true);
        dial(&d->candidates[0]);
    } else {
        d->is_name = true;
        look_up(d);
    }
    return d;
}

void dialer_hint(struct dialer *d, const char *ip)
{
    struct host_port hint = {.port = d->address.port};
    struct endpoint at;
    (void)snprintf(hint.host, sizeof hint.host, "%s", ip);
    if (d->is_name && endpoint_of_ip(&hint, &at) == 0) {
        add_candidate(d, &at, false);
    }
}

bool dialer_is_connected(const struct dialer *d)
{
    return has_reached(d, STAGE_SECURING);
}

uint64_t dialer_progress_ms(const struct dialer *d)
{
    return d->progress_ms;
}

const char *dialer_why(const struct dialer *d)
{
    if (d->why[0] != '\0') {
        return d->why;
    }
    for (size_t i = 0; i < d->count; i++) {
        if (d->candidates[i].is_at_address) {
            return "connection attempt timed out";
        }
    }
    return "name resolution timed out";
}

void dialer_destroy(struct dialer *d)
{
    if (d == NULL) {
        return;
    }
    for (size_t i = 0; i < d->count; i++) {
        hang_up(&d->candidates[i]);
    }
    endpoint_lookup_cancel(d->lookup);
    event_free(d->timer);
    channel_context_unref(d->opt.tls);
    mem_free(d);
}
