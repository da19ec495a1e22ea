#include "broker/net/connection_private.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/net/pacer.h"
#include "broker/transport/mismatch.h"

#include <assert.h>
#include <string.h>

/* What is kept of a packet up to this size is copied in front of the next
 * read; of a larger one the rest is read in place. */
#define KEPT_COPY_MAX 4096u

/* One after the other, of a beginner whose stream has more: enough for the
 * largest CONNECT, however it is cut. Frames of control are no CONNECT. */
#define BEGINNER_READS_MAX 512u

/* Bytes that connection_probe() reads, and may keep, at a time. */
#define PROBE_SIZE 16u

static size_t kept_cap(const struct connection *c)
{
    return c->kept == NULL ? 0 : c->kept->cap;
}

size_t connection_beginner_bytes(const struct connection *c)
{
    return c->begun ? 0 : kept_cap(c) + c->weight_kib * (size_t)1024;
}

void connection_forget_kept(struct connection *c)
{
    if (c->kept == NULL) {
        return;
    }
    connection_forget_claim(c);
    c->set->input_bytes -= kept_cap(c);
    c->set->beginner_bytes -= c->begun ? 0 : kept_cap(c);
    mem_free(c->kept);
    c->kept = NULL;
    c->skips = false;
}

static uint32_t kept_size(const struct connection *c)
{
    return c->kept == NULL ? 0 : c->kept->len - c->kept->start;
}

static void kept_reserve(struct connection *c, size_t cap)
{
    assert(cap <= UINT32_MAX);
    if (c->kept != NULL && cap <= c->kept->cap) {
        return;
    }
    bool is_new = c->kept == NULL;
    c->set->beginner_bytes += c->begun ? 0 : cap - kept_cap(c);
    c->set->input_bytes += cap - kept_cap(c);
    c->kept = mem_realloc(c->kept, sizeof *c->kept + cap);
    if (is_new) {
        *c->kept = (struct connection_kept){0};
    }
    c->kept->cap = (uint32_t)cap;
}

static_assert(CONNECTION_BEGINNERS_MAX * KEPT_COPY_MAX <=
                  CONNECTION_BEGINNERS_BYTES / 2,
              "the connections that are spared fit within the limit");

/* Who comes with a CONNECT of usual size is not among those dropped. */
void connections_check_beginners(struct connections *cs)
{
    if (cs->beginner_bytes <= CONNECTION_BEGINNERS_BYTES) {
        return;
    }
    size_t spared = 0;
    LIST_FOREACH_SAFE (link, &cs->beginners) {
        struct connection *c = container_of(link, struct connection, link);
        if (cs->beginner_bytes <= CONNECTION_BEGINNERS_BYTES) {
            return;
        }
        size_t bytes = connection_beginner_bytes(c);
        if (bytes <= KEPT_COPY_MAX) {
            continue;
        }
        if (spared + bytes <= CONNECTION_BEGINNERS_BYTES / 2) {
            spared += bytes;
        } else {
            refusal_note(
                &cs->refusals, REFUSAL_BEGINNERS, cs->host->now_ms, NULL, NULL,
                "unauthenticated connections use too much memory; closing one");
            connection_kill(c);
        }
    }
}

void connection_weigh(struct connection *c, size_t bytes)
{
    size_t kib = bytes / 1024 < UINT8_MAX ? bytes / 1024 : UINT8_MAX;
    if (!c->begun && kib > c->weight_kib) {
        c->set->beginner_bytes += (kib - c->weight_kib) * 1024;
        c->weight_kib = (uint8_t)kib;
        connections_check_beginners(c->set);
    }
}

static void check_beginner(struct connection *c)
{
    if (c->begun) {
        return;
    }
    if (kept_size(c) > c->set->host->limits.connect_size_max) {
        connection_kill(c);
    }
    connections_check_beginners(c->set);
}

/* Appends to what is kept; `need` as session_input() told it last. */
static void keep(struct connection *c, const uint8_t *p, size_t len,
                 uint32_t need)
{
    if (len > 0) {
        kept_reserve(c, (c->kept == NULL ? 0 : c->kept->len) + len);
        memcpy(c->kept->bytes + c->kept->len, p, len);
        c->kept->len += (uint32_t)len;
    }
    if (kept_size(c) == 0) {
        connection_forget_kept(c);
        return;
    }
    c->kept->need = need;
    check_beginner(c);
}

/* It is a beginner as long as it is a stranger: what its session keeps of it
 * counts too. */
static void begin(struct connection *c)
{
    if (session_is_let_in(c->session)) {
        connection_not_beginner(c);
    } else {
        connection_weigh(c, session_stranger_bytes(c->session));
    }
    /* What limit follows CONNECT shows within a second. */
    keepalive_set(&c->set->wheel, &c->alive, 1);
}

/* The session has closed the connection for its first bytes. */
static void log_mismatch(const struct connection *c, struct bytes first)
{
    const char *advice = mismatch_advice(mismatch_guess(first), MISMATCH_MQTT);
    struct session_info info;
    session_info(c->session, &info);
    if (advice != NULL && info.version == 0) {
        refusal_log(&c->set->refusals, REFUSAL_MISMATCH, c->set->host->now_ms,
                    info.listener_name, info.address, advice);
    }
}

/* Gives the session p[0..len); returns how much it consumed, and the size of
 * the incomplete packet behind that. */
static size_t feed(struct connection *c, const uint8_t *p, size_t len,
                   uint32_t *need)
{
    size_t used = 0;
    size_t size = 0;
    bool had_begun = c->begun; /* a session that is held may say so */
    c->set->bulk_credit = 2 * len;
    enum session_verdict verdict =
        session_input(c->session, p, len, &used, &size);
    c->set->bulk_credit = 0;
    assert(used <= len && size <= UINT32_MAX);
    if (c->set->tracer != NULL && used > 0) {
        const struct trace_end from = {c, c->session};
        connection_trace_blocked(c);
        tracer_received(c->set->tracer, &from, bytes_of(p, used));
    }
    *need = (uint32_t)size;
    if (used > 0) {
        c->seen_ms = (uint32_t)c->set->host->now_ms;
        if (!had_begun) {
            begin(c);
        }
    }
    if (verdict == SESSION_CLOSE) {
        if (!had_begun) {
            log_mismatch(c, bytes_of(p, len));
        }
        connection_close(c);
    }
    return used;
}

/* What was read is the session's, whatever its rate: only reading waits. */
static bool takes_input(const struct connection *c)
{
    return c->state == CONNECTION_OPEN && !c->held;
}

static bool wants_input(const struct connection *c)
{
    return takes_input(c) && !c->throttled && !c->starved;
}

/* Moves the first `size` bytes into a buffer of that size. */
static void shrink_kept(struct connection *c, uint32_t size, uint32_t need)
{
    uint8_t *rest = mem_dup(c->kept->bytes + c->kept->start, size);
    connection_forget_kept(c);
    keep(c, rest, size, need);
    mem_free(rest);
}

bool connection_skip_packet(struct connection *c)
{
    const struct connection_kept *k = c->kept;
    uint32_t size = kept_size(c);
    assert(!c->skips && k->need > size);
    size_t head =
        session_skippable_head(c->session, bytes_of(k->bytes + k->start, size));
    if (head == 0) {
        return false;
    }
    shrink_kept(c, (uint32_t)head, k->need - size);
    c->skips = true;
    c->seen_ms = (uint32_t)c->set->host->now_ms;
    connection_set_reading(c);
    return true;
}

/* The answer waits for the packet's end, because a client may release a message
 * that it is still writing. */
static void feed_skipped(struct connection *c)
{
    const struct connection_kept *k = c->kept;
    if (k->need > 0) {
        return;
    }
    bool is_used = false;
    enum session_verdict verdict =
        session_input_skipped(c->session, bytes_of(k->bytes, k->len), &is_used);
    if (is_used) {
        connection_forget_kept(c);
    }
    if (verdict == SESSION_CLOSE) {
        connection_close(c);
    }
}

void connection_feed_kept(struct connection *c)
{
    if (!takes_input(c) || kept_size(c) == 0) {
        return;
    }
    if (c->skips) {
        feed_skipped(c);
        return;
    }
    struct connection_kept *k = c->kept;
    k->start += (uint32_t)feed(c, k->bytes + k->start, kept_size(c), &k->need);
    if (kept_size(c) == 0) {
        connection_forget_kept(c);
    } else if (c->begun && k->start > KEPT_COPY_MAX && k->start >= k->cap / 2) {
        /* A large packet's buffer does not stay for the few bytes after it. */
        shrink_kept(c, kept_size(c), k->need);
    }
}

/* ---- reading: `n` bytes came */

static void received(struct connection *c, size_t n)
{
    c->set->busy = true;
    counter_add(COUNTER_BYTES_RECEIVED, n);
    uint32_t silent_ms = (uint32_t)c->set->host->now_ms - c->seen_ms;
    c->set->sporadic_reads += c->begun && silent_ms >= PACER_SILENCE_MS;
    if (c->begun && stream_is_progress(kept_size(c), n)) {
        c->seen_ms = (uint32_t)c->set->host->now_ms;
    }
}

/* The end of the stream, or nothing now. True if there are bytes. */
static bool came(struct connection *c, ssize_t n)
{
    size_t bytes = c->stream.own_bytes + (n > 0 ? (size_t)n : 0);
    if (bytes > 0) {
        connection_charge(c, bytes);
    }
    if (n > 0) {
        received(c, (size_t)n);
        return true;
    }
    if (n != STREAM_AGAIN && c->state == CONNECTION_OPEN &&
        session_postpones_end(c->session)) {
        c->hung_up = true;
        c->ended = n == STREAM_ENDED;
    } else if (n == STREAM_ENDED && c->state == CONNECTION_OPEN) {
        c->ended = true;
        connection_close(c);
    } else if (n != STREAM_AGAIN) {
        connection_kill(c);
    } else if (c->begun && (stream_wants(&c->stream) & STREAM_ADVANCED) != 0) {
        c->seen_ms = (uint32_t)c->set->host->now_ms;
    }
    return false;
}

/* Nothing or little is kept: all in the shared buffer. */
static void read_shared(struct connection *c)
{
    uint8_t *input = c->set->input;
    uint32_t before = kept_size(c);
    assert(before < CONNECTION_INPUT_SIZE);
    if (before > 0) {
        memcpy(input, c->kept->bytes + c->kept->start, before);
    }
    size_t room = connection_allowance(
        c, connection_read_size(c, CONNECTION_INPUT_SIZE - before));
    struct iovec iov = {.iov_base = input + before, .iov_len = room};
    ssize_t n = c->stream.ops->read(&c->stream, &iov, 1);
    if (!came(c, n)) {
        return;
    }
    size_t len = before + (size_t)n;
    uint32_t need = 0;
    if (c->kept != NULL) {
        c->kept->start = 0;
        c->kept->len = 0;
    }
    size_t used = feed(c, input, len, &need);
    keep(c, input + used, len - used, need);
}

/* Where the rest of the packet goes: behind its beginning. Memory grows with
 * what has arrived, not with what the header promises. */
static uint32_t make_room(struct connection *c)
{
    struct connection_kept *k = c->kept;
    if (k->start > 0) {
        k->len -= k->start;
        memmove(k->bytes, k->bytes + k->start, k->len);
        k->start = 0;
    }
    assert(k->need > k->len);
    if (k->len == k->cap) {
        kept_reserve(c, k->cap + connection_growth(c));
        k = c->kept;
    }
    return (k->cap < k->need ? k->cap : k->need) - k->len;
}

/* The packet is large: its rest goes where its beginning is, what follows it
 * into the shared buffer. */
static void read_kept(struct connection *c)
{
    uint32_t room = make_room(c);
    size_t size = connection_allowance(
        c, room + connection_read_size(c, CONNECTION_INPUT_SIZE));
    room = size < room ? (uint32_t)size : room;
    struct connection_kept *k = c->kept;
    bool whole = k->len + room == k->need;
    struct iovec iov[2] = {{.iov_base = k->bytes + k->len, .iov_len = room},
                           {.iov_base = c->set->input, .iov_len = size - room}};
    ssize_t n =
        c->stream.ops->read(&c->stream, iov, whole && size > room ? 2 : 1);
    if (!came(c, n)) {
        return;
    }
    if ((size_t)n < room || !whole) {
        k->len += (uint32_t)n;
        check_beginner(c);
        return;
    }
    k->len += room;
    size_t more = (size_t)n - room;
    connection_feed_kept(c);
    size_t used = 0;
    uint32_t need = kept_size(c) == 0 ? 0 : c->kept->need;
    if (more > 0 && kept_size(c) == 0 && takes_input(c)) {
        used = feed(c, c->set->input, more, &need);
    }
    keep(c, c->set->input + used, more - used, need);
}

static void read_skipped(struct connection *c)
{
    uint32_t left = c->kept->need;
    if (left > 0) {
        size_t size =
            left < CONNECTION_INPUT_SIZE ? left : CONNECTION_INPUT_SIZE;
        struct iovec iov = {.iov_base = c->set->input,
                            .iov_len = connection_allowance(c, size)};
        ssize_t n = c->stream.ops->read(&c->stream, &iov, 1);
        if (!came(c, n)) {
            return;
        }
        c->kept->need -= (uint32_t)n;
        c->seen_ms = (uint32_t)c->set->host->now_ms;
    }
    connection_feed_kept(c);
}

/* DRAINING: what comes is of no interest any more. */
static void read_away(struct connection *c)
{
    struct iovec iov = {.iov_base = c->set->input,
                        .iov_len = CONNECTION_INPUT_SIZE};
    (void)came(c, c->stream.ops->read(&c->stream, &iov, 1));
}

static void read_once(struct connection *c)
{
    if (c->state == CONNECTION_DRAINING) {
        read_away(c);
    } else if (!c->skips &&
               (kept_size(c) <= KEPT_COPY_MAX || c->kept->need == 0)) {
        read_shared(c);
    } else if (!c->skips && connection_may_grow(c)) {
        read_kept(c);
    } else if (c->skips) { /* perhaps from now on */
        read_skipped(c);
    }
    connection_heed_stream(c);
}

bool connection_probe(struct connection *c)
{
    if (c->state != CONNECTION_OPEN || !c->held || c->deaf || c->mute ||
        kept_size(c) > 0 || !session_awaits_login(c->session)) {
        return false;
    }
    connections_wake(c->set);
    uint8_t bytes[PROBE_SIZE];
    struct iovec iov = {.iov_base = bytes, .iov_len = sizeof bytes};
    ssize_t n = c->stream.ops->read(&c->stream, &iov, 1);
    if (n > 0 || n == STREAM_AGAIN) {
        if (came(c, n)) {
            keep(c, bytes, (size_t)n, 0);
        }
        connection_heed_stream(c);
        return true;
    }
    c->hung_up = true;
    c->ended = n == STREAM_ENDED;
    session_abandon_login(c->session);
    return true;
}

/* It was readability that its writing waited for. */
static void end_muteness(struct connection *c)
{
    connection_trace_blocked(c);
    c->mute = false;
    c->blocked = false;
    connection_flush(c);
    connection_set_reading(c);
}

void connection_on_readable(struct connection *c)
{
    connections_wake(c->set);
    if (c->state == CONNECTION_OPENING) {
        connection_step_opening(c);
        return;
    }
    if (c->mute) {
        end_muteness(c);
    }
    if (!wants_input(c) && c->state != CONNECTION_DRAINING) {
        return;
    }
    unsigned reads = 0;
    do {
        if (reads++ == BEGINNER_READS_MAX) {
            connection_kill(c); /* it keeps us here with nothing */
            return;
        }
        read_once(c);
        /* A beginner's link is in use: it is read on at once. */
    } while (c->again && !c->begun && wants_input(c));
}
