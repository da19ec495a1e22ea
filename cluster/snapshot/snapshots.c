#include "cluster/snapshot/snapshots.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/common/message.h"
#include "cluster/common/types.h"
#include "cluster/net/hello_dialer.h"
#include "cluster/snapshot/receive.h"
#include "cluster/snapshot/stream.h"
#include "storage/dir.h"

#include <assert.h>
#include <unistd.h>

enum sending_state {
    SENDING_NONE,
    SENDING_ASKED,    /* asks for a checkpoint at the next tick */
    SENDING_WAITS,    /* for a checkpoint; `due` */
    SENDING_DIALS,    /* `due` */
    SENDING_STREAMS,
    SENDING_FAILED, /* `sent` is called at the next tick */
};

struct sending {
    struct snapshots *snapshots;
    uint64_t node;
    enum sending_state state;
    uint64_t at_least;
    uint64_t due;
    char address[sizeof((struct cluster_member *)0)->address];
    int fd; /* of an export, until its stream has it; else -1 */
    struct dialer *dialer;
    struct snapshot_stream *stream;
    bool unpinned; /* snapshots_unpin() has cancelled that stream */
};

struct snapshots {
    struct snapshots_options opt;
    struct hello_origin origin;
    struct tables *state;
    struct sending sending[CLUSTER_NODES_MAX + 1]; /* by node; 0: the export */
    uint64_t highest; /* node that has used its place; bounds the loops */
    struct snapshot_receive *receiving;
    struct thread *remover; /* of a discarded snapshot, or NULL */
    _Atomic bool removing;  /* that thread is still at work */
    bool stopped; /* no events any more */
    bool staged;  /* the staging directory is in use by what was received */
    uint64_t pause_ms;  /* of the last pause; 0: the last snapshot did fit */
    uint64_t resume_ms; /* clock_mono_ms() at the end of that pause */
};

struct snapshots *snapshots_create(const struct snapshots_options *opt)
{
    struct snapshots *s = mem_zalloc(1, sizeof *s);
    s->opt = *opt;
    s->opt.tls = channel_context_ref(opt->tls);
    s->origin = (struct hello_origin){.self = opt->self,
                                      .incarnation = opt->incarnation,
                                      .purpose = HELLO_SNAPSHOT};
    for (uint64_t node = 0; node <= CLUSTER_NODES_MAX; node++) {
        s->sending[node].snapshots = s;
        s->sending[node].node = node;
        s->sending[node].fd = -1;
    }
    return s;
}

void snapshots_stop(struct snapshots *s)
{
    s->stopped = true;
    for (uint64_t node = 0; node <= CLUSTER_NODES_MAX; node++) {
        struct sending *to = &s->sending[node];
        dialer_destroy(to->dialer);
        to->dialer = NULL;
        if (to->stream != NULL) {
            snapshot_stream_interrupt(to->stream);
        }
    }
    if (s->receiving != NULL) {
        snapshot_receive_interrupt(s->receiving);
        snapshot_receive_join(s->receiving);
    }
    for (uint64_t node = 0; node <= CLUSTER_NODES_MAX; node++) {
        if (s->sending[node].stream != NULL) {
            snapshot_stream_join(s->sending[node].stream);
        }
    }
}

/* Whoever reads it sees that the end is missing. */
static void close_export(struct sending *to)
{
    if (to->fd >= 0) {
        (void)close(to->fd);
        to->fd = -1;
    }
}

static void join_remover(struct snapshots *s)
{
    if (s->remover != NULL) {
        thread_join(s->remover);
        s->remover = NULL;
    }
}

void snapshots_destroy(struct snapshots *s)
{
    if (s == NULL) {
        return;
    }
    for (uint64_t node = 0; node <= CLUSTER_NODES_MAX; node++) {
        assert(s->sending[node].stream == NULL);
        assert(s->sending[node].dialer == NULL);
        close_export(&s->sending[node]);
    }
    assert(s->receiving == NULL);
    join_remover(s);
    channel_context_unref(s->opt.tls);
    mem_free(s);
}

void snapshots_set_tls(struct snapshots *s, struct channel_context *tls)
{
    channel_context_unref(s->opt.tls);
    s->opt.tls = channel_context_ref(tls);
}

/* ---- out */

static void sending_failed(struct sending *to, const char *why)
{
    log_warning("cluster", "snapshot not sent peer_node=%llu reason=\"%s\"",
                (unsigned long long)to->node, why);
    dialer_destroy(to->dialer);
    to->dialer = NULL;
    close_export(to);
    to->state = SENDING_FAILED;
    to->due = 0; /* at the next tick: the caller may be in mid-turn */
}

static void sending_stream(struct sending *to, struct channel channel,
                           struct bytes rest)
{
    struct snapshots *s = to->snapshots;
    struct snapshot_stream_options opt = {
        .node = to->node,
        .channel = channel,
        .rest = rest,
        .state = s->state,
        .at_least = to->at_least,
        .done = s->opt.done,
    };
    to->fd = -1;
    to->state = SENDING_STREAMS;
    to->due = UINT64_MAX;
    to->unpinned = false;
    to->stream = snapshot_stream_start(&opt);
    if (to->node == 0) {
        log_notice("cluster", "backup started");
        return;
    }
    log_notice("cluster",
               "snapshot transfer started peer_node=%llu min_index=%llu",
               (unsigned long long)to->node, (unsigned long long)to->at_least);
}

static void on_dialed(void *ctx, struct dialer_result *result)
{
    struct sending *to = ctx;
    if (result->channel.fd < 0) {
        sending_failed(to, dialer_why(to->dialer));
        return;
    }
    dialer_destroy(to->dialer);
    to->dialer = NULL;
    sending_stream(to, result->channel, result->rest);
}

static void sending_begin(struct sending *to)
{
    struct snapshots *s = to->snapshots;
    if (to->node == 0) {
        sending_stream(to, (struct channel){.fd = to->fd}, (struct bytes){0});
        return;
    }
    to->state = SENDING_DIALS;
    to->due = clock_mono_ms() + STREAM_STALL_MS;
    to->dialer = dialer_create(&(struct dialer_options){
        .base = s->opt.base,
        .address = to->address,
        .node = to->node,
        .tls = s->opt.tls,
        .dead_ms = STREAM_STALL_MS,
        .hello = hello_for_dialer(&s->origin),
        .done = on_dialed,
        .ctx = to,
    });
}

void snapshots_state(struct snapshots *s, struct tables *state)
{
    s->state = state;
}

void snapshots_checkpointed(struct snapshots *s, uint64_t index)
{
    for (uint64_t node = 0; node <= s->highest; node++) {
        struct sending *to = &s->sending[node];
        if (to->state == SENDING_WAITS && index >= to->at_least) {
            sending_begin(to);
        }
    }
}

static struct sending *sending_of(struct snapshots *s, uint64_t node)
{
    assert(node != 0 && node <= CLUSTER_NODES_MAX);
    s->highest = node > s->highest ? node : s->highest;
    return &s->sending[node];
}

void snapshots_send(struct snapshots *s, uint64_t node, const char *address,
                    uint64_t at_least)
{
    struct sending *to = sending_of(s, node);
    if (to->state != SENDING_NONE) {
        return;
    }
    to->at_least = at_least;
    if (address == NULL || s->state == NULL) {
        sending_failed(to, "the address is unknown");
        return;
    }
    size_t len = strnlen(address, sizeof to->address - 1);
    memcpy(to->address, address, len);
    to->address[len] = '\0';
    /* A fresh one even if an old one would do: then what follows it in the log
     * is short. Asked for at the next tick: the caller may be in mid-turn. */
    to->state = SENDING_ASKED;
    to->due = 0;
}

void snapshots_skip(struct snapshots *s, uint64_t node)
{
    struct sending *to = sending_of(s, node);
    if (to->state == SENDING_NONE) {
        to->state = SENDING_FAILED;
        to->due = 0;
    }
}

int snapshots_export(struct snapshots *s, int fd, uint64_t at_least)
{
    struct sending *to = &s->sending[0];
    if (to->state != SENDING_NONE || s->state == NULL) {
        (void)close(fd);
        return ERR_BUSY;
    }
    *to = (struct sending){
        .snapshots = s, .fd = fd, .at_least = at_least, .state = SENDING_ASKED};
    return 0;
}

void snapshots_fail_export(struct snapshots *s, const char *why)
{
    if (s->sending[0].state == SENDING_WAITS) {
        sending_failed(&s->sending[0], why);
    }
}

static bool any_sending(const struct snapshots *s, enum sending_state state)
{
    for (uint64_t node = 0; node <= s->highest; node++) {
        if (s->sending[node].state == state) {
            return true;
        }
    }
    return false;
}

bool snapshots_sending(const struct snapshots *s)
{
    return any_sending(s, SENDING_STREAMS);
}

bool snapshots_waiting(const struct snapshots *s)
{
    return any_sending(s, SENDING_WAITS);
}

void snapshots_interrupt(struct snapshots *s)
{
    for (uint64_t node = 0; node <= s->highest; node++) {
        struct sending *to = &s->sending[node];
        switch (to->state) {
        case SENDING_ASKED:
        case SENDING_WAITS:
        case SENDING_DIALS:
            sending_failed(to, "interrupted");
            break;
        case SENDING_STREAMS:
            snapshot_stream_interrupt(to->stream);
            break;
        case SENDING_NONE:
        case SENDING_FAILED:
            break;
        }
    }
}

static uint64_t version_of(const struct sending *to)
{
    return to->stream != NULL ? snapshot_stream_version(to->stream) : 0;
}

/* The node whose stream reads the oldest version; 0 also if none reads. */
static uint64_t oldest_reader(const struct snapshots *s)
{
    uint64_t oldest = 0;
    uint64_t oldest_version = UINT64_MAX;
    for (uint64_t node = 0; node <= s->highest; node++) {
        uint64_t version = version_of(&s->sending[node]);
        if (version != 0 && version < oldest_version) {
            oldest = node;
            oldest_version = version;
        }
    }
    return oldest;
}

uint64_t snapshots_oldest_version(const struct snapshots *s)
{
    return version_of(&s->sending[oldest_reader(s)]);
}

void snapshots_unpin(struct snapshots *s, uint64_t pinned_bytes)
{
    uint64_t node = version_of(&s->sending[0]) != 0 ? 0 : oldest_reader(s);
    struct sending *to = &s->sending[node];
    if (pinned_bytes == 0 || version_of(to) == 0 || to->unpinned) {
        return;
    }
    to->unpinned = true;
    snapshot_stream_interrupt(to->stream);
    counter_add(COUNTER_CLUSTER_SNAPSHOTS_CANCELLED, 1);
    log_warning("cluster",
                "%s cancelled: it keeps %llu MiB of the store from being "
                "reused, and space is running out; use a faster connection, "
                "wait for less traffic, or add disk space",
                node == 0 ? "backup" : "snapshot transfer",
                (unsigned long long)(pinned_bytes >> 20));
}

static void sending_ended(struct snapshots *s, struct snapshot_stream *stream)
{
    struct sending *to = &s->sending[stream->node];
    assert(to->stream == stream);
    bool ok = stream->ok;
    to->stream = NULL;
    to->state = SENDING_NONE;
    if (s->stopped) {
        snapshot_stream_finish(stream);
        return;
    }
    if (stream->damaged) {
        s->opt.events->damaged(s->opt.ctx);
    }
    if (ok) {
        counter_add(COUNTER_CLUSTER_SNAPSHOTS_SENT, 1);
        log_notice(
            "cluster", "snapshot sent peer_node=%llu index=%llu bytes=%llu",
            (unsigned long long)to->node, (unsigned long long)stream->index,
            (unsigned long long)stream->bytes);
    } else {
        log_warning("cluster", "snapshot not sent peer_node=%llu reason=\"%s\"",
                    (unsigned long long)to->node, stream->why);
    }
    snapshot_stream_finish(stream);
    if (to->node != 0) {
        s->opt.events->sent(s->opt.ctx, to->node, ok);
    }
}

/* ---- in */

void snapshots_receive(struct snapshots *s, struct channel *channel,
                       uint64_t node, struct bytes rest)
{
    if (snapshots_paused(s)) {
        channel_close(channel);
        return;
    }
    if (s->receiving != NULL || s->staged || s->removing || s->state == NULL) {
        log_notice("cluster",
                   "snapshot refused peer_node=%llu reason=\"another snapshot "
                   "is being received or installed\"",
                   (unsigned long long)node);
        channel_close(channel); /* the sender tries again later */
        return;
    }
    join_remover(s);
    const struct env *state = tables_env(s->state);
    struct snapshot_receive_options opt = {
        .node = node,
        .staging = {.path = s->opt.staging,
                    .kind = "state",
                    .version = env_version(state),
                    .version_min = env_version(state),
                    .version_max = env_version_max(state),
                    .map_bytes = s->opt.map_bytes,
                    .sync = true},
        .done = s->opt.done,
    };
    s->receiving = snapshot_receive_start(&opt, channel, rest);
}

bool snapshots_receiving(const struct snapshots *s)
{
    return s->receiving != NULL;
}

uint64_t snapshots_received_bytes(const struct snapshots *s)
{
    return s->receiving != NULL ? atomic_load(&s->receiving->bytes) : 0;
}

bool snapshots_no_space(const struct snapshots *s)
{
    return s->pause_ms != 0;
}

bool snapshots_paused(const struct snapshots *s)
{
    return snapshots_no_space(s) && clock_mono_ms() < s->resume_ms;
}

void snapshots_resume(struct snapshots *s)
{
    s->resume_ms = 0;
}

void snapshots_forget_no_space(struct snapshots *s)
{
    s->pause_ms = 0;
}

static void pause_receiving(struct snapshots *s)
{
    uint64_t ms = s->pause_ms == 0 ? SNAPSHOT_PAUSE_MIN_MS : 2 * s->pause_ms;
    s->pause_ms = ms < SNAPSHOT_PAUSE_MAX_MS ? ms : SNAPSHOT_PAUSE_MAX_MS;
    s->resume_ms = clock_mono_ms() + s->pause_ms;
    log_error("cluster",
              "the leader's snapshot does not fit beside this node's old "
              "state; free disk space, or stop the node, run avocetd "
              "--rejoin and delete the data that it moves aside; retrying in %llu s",
              (unsigned long long)(s->pause_ms / 1000));
}

static void receiving_ended(struct snapshots *s)
{
    struct snapshot_receive *r = s->receiving;
    s->receiving = NULL;
    if (s->stopped) {
        snapshot_receive_finish(r);
        return;
    }
    if (r->ok) {
        log_notice("cluster", "snapshot received peer_node=%llu bytes=%llu",
                   (unsigned long long)r->node, (unsigned long long)r->bytes);
        s->staged = true;
        snapshots_forget_no_space(s);
        s->opt.events->staged(s->opt.ctx, buf_bytes(&r->meta));
    } else {
        counter_add(COUNTER_CLUSTER_SNAPSHOTS_FAILED, 1);
        log_warning("cluster",
                    "snapshot not received peer_node=%llu reason=\"%s\"",
                    (unsigned long long)r->node, r->why);
    }
    if (r->no_space) {
        pause_receiving(s);
    }
    snapshot_receive_finish(r);
}

void snapshots_unstage(struct snapshots *s)
{
    assert(s->staged);
    s->staged = false; /* the directory is emptied before its next use */
}

static void remove_staging(void *arg)
{
    struct snapshots *s = arg;
    (void)dir_remove(s->opt.staging);
    s->removing = false;
}

/* Unlinking a large file can take seconds. If it fails, or the thread cannot
 * start, the space returns with the next snapshot. */
void snapshots_discard(struct snapshots *s)
{
    assert(s->remover == NULL);
    snapshots_unstage(s);
    s->removing = true;
    s->remover = thread_try_start("snapshot-remove", remove_staging, s);
    if (s->remover == NULL) {
        s->removing = false;
    }
}

void snapshots_message(struct snapshots *s, struct inbox_item *item)
{
    if (item->type == CLUSTER_STREAM_ENDED) {
        sending_ended(s, (struct snapshot_stream *)(void *)item);
        return;
    }
    assert(item->type == CLUSTER_RECEIVE_ENDED);
    assert(item == &s->receiving->item);
    receiving_ended(s);
}

/* ---- time */

uint64_t snapshots_next(const struct snapshots *s)
{
    uint64_t next = UINT64_MAX;
    for (uint64_t node = 0; node <= s->highest; node++) {
        const struct sending *to = &s->sending[node];
        if (to->state != SENDING_NONE && to->due < next) {
            next = to->due;
        }
    }
    return next;
}

static void sending_tick(struct sending *to, uint64_t now_ms)
{
    const struct snapshots_options *opt = &to->snapshots->opt;
    switch (to->state) {
    case SENDING_ASKED:
        to->state = SENDING_WAITS;
        to->due = now_ms + SNAPSHOT_CHECKPOINT_MS;
        opt->events->checkpoint_wanted(opt->ctx);
        break;
    case SENDING_WAITS:
        sending_failed(to, "timed out waiting for a checkpoint");
        break;
    case SENDING_DIALS:
        sending_failed(to, dialer_why(to->dialer));
        break;
    case SENDING_FAILED:
        to->state = SENDING_NONE;
        if (to->node != 0) {
            opt->events->sent(opt->ctx, to->node, false);
        }
        break;
    case SENDING_NONE:
    case SENDING_STREAMS:
        break;
    }
}

void snapshots_tick(struct snapshots *s, uint64_t now_ms)
{
    for (uint64_t node = 0; node <= s->highest; node++) {
        struct sending *to = &s->sending[node];
        if (to->state != SENDING_NONE && to->due <= now_ms) {
            sending_tick(to, now_ms);
        }
    }
}
