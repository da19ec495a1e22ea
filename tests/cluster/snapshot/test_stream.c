#include "cluster/snapshot/stream.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/mem.h"
#include "cluster/common/message.h"
#include "cluster/net/gate.h"
#include "cluster/net/hello_dialer.h"
#include "cluster/net/wire.h"
#include "cluster/snapshot/receive.h"
#include "cluster/snapshot/snapshots.h"
#include "storage/snapshot.h"
#include "tests/storage/scratch.h"
#include "tests/support/skip.h"

#include <event2/event.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#define ROWS        5000u
#define PATIENCE_MS 15000u

static struct event_base *base;
static struct inbox *inbox;
static struct tables *state;
static struct gate *gate;
static struct hello_self sender = {.id = 1, .secrets.primary = "s"};
static struct hello_self receiver = {.id = 2, .secrets.primary = "s"};
static _Atomic uint64_t incarnation;
static char address[64];
static bool swallow; /* accept the connection, but never read from it */
static struct channel arrived_channel = {.fd = -1};

static struct snapshot_stream *sent;
static struct snapshot_receive *received;

static struct snapshot_receive *receive_channel(struct channel *channel,
                                                struct bytes rest);

static void on_arrived(struct gate_arrival *a)
{
    cr_assert_eq(a->intro.purpose, HELLO_SNAPSHOT);
    cr_assert_eq(a->intro.from, 1);
    if (swallow) {
        arrived_channel = a->channel;
        a->channel.fd = -1;
    } else {
        (void)receive_channel(&a->channel, buf_bytes(&a->rest));
    }
    gate_arrival_free(a);
}

static void on_message(void *ctx, struct inbox_item *item)
{
    if (item->type == CLUSTER_STREAM_ENDED) {
        sent = (struct snapshot_stream *)(void *)item;
    } else if (item->type == CLUSTER_ARRIVED) {
        on_arrived((struct gate_arrival *)(void *)item);
    } else {
        cr_assert_eq(item->type, CLUSTER_RECEIVE_ENDED);
        received = (struct snapshot_receive *)(void *)item;
    }
}

static struct snapshot_receive *receive_channel(struct channel *channel,
                                                struct bytes rest)
{
    struct snapshot_receive_options opt = {
        .node = 1,
        .staging = scratch_options("staging", "state"),
        .done = inbox};
    return snapshot_receive_start(&opt, channel, rest);
}

static struct snapshot_receive *receive_from(int fd, struct bytes rest)
{
    struct channel channel = {.fd = fd};
    return receive_channel(&channel, rest);
}

static void fill_state(void)
{
    static uint8_t value[1000];
    static struct table_write writes[ROWS];
    for (uint64_t i = 0; i < ROWS; i++) {
        writes[i] = (struct table_write){
            .table = 3, .key = i, .value = bytes_of(value, sizeof value)};
    }
    struct buf meta = {0};
    buf_add_blob(&meta, bytes_str("position"));
    buf_add_str(&meta, "machine");
    cr_assert_eq(tables_commit(state, writes, ROWS, buf_bytes(&meta)), 0);
    buf_close(&meta);
}

/* Listens on a port that was free a moment ago. */
static void open_gate(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(bind(fd, (struct sockaddr *)&at, len), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&at, &len), 0);
    close(fd);
    (void)snprintf(address, sizeof address, "127.0.0.1:%u",
                   (unsigned)ntohs(at.sin_port));
    struct gate_options opt = {.listen = address,
                               .self = &receiver,
                               .incarnation = &incarnation,
                               .dead_ms = 5000,
                               .arrived = inbox};
    cr_assert_eq(gate_open(&gate, &opt, error_line), 0, "%s", error_line);
}

static void set_up(void)
{
    scratch_make();
    struct env_options opt = scratch_options("state", "state");
    cr_assert_eq(tables_open(&state, &opt, error_line), 0, "%s", error_line);
    fill_state();
    base = event_base_new();
    inbox = inbox_create(base, on_message, NULL);
    open_gate();
}

static void tear_down(void)
{
    gate_close(gate);
    inbox_destroy(inbox);
    event_base_free(base);
    tables_close(state);
    scratch_remove();
}

/* One limit for all: Criterion forgets and leaks a running test's limit when
 * a test with an earlier one starts. */
TestSuite(snapshot_stream, .init = set_up, .fini = tear_down, .timeout = 200);

static void run_until(bool (*done)(void))
{
    uint64_t end = clock_mono_ms() + PATIENCE_MS;
    while (!done()) {
        cr_assert_lt(clock_mono_ms(), end, "timed out");
        event_base_loop(base, EVLOOP_ONCE);
    }
}

static struct dialer *dialer;
static struct channel dialed;

static void on_dialed(void *ctx, struct dialer_result *result)
{
    cr_assert_geq(result->channel.fd, 0, "%s", dialer_why(dialer));
    dialed = result->channel;
    dialer_destroy(dialer);
    dialer = NULL;
}

static bool is_dialed(void)
{
    return dialer == NULL;
}

static struct snapshot_stream *stream(uint64_t at_least)
{
    struct hello_origin origin = {&sender, &incarnation, HELLO_SNAPSHOT};
    dialer = dialer_create(
        &(struct dialer_options){.base = base,
                                 .address = address,
                                 .node = 2,
                                 .dead_ms = STREAM_STALL_MS,
                                 .hello = hello_for_dialer(&origin),
                                 .done = on_dialed});
    run_until(is_dialed);
    struct snapshot_stream_options opt = {.node = 2,
                                          .channel = dialed,
                                          .state = state,
                                          .at_least = at_least,
                                          .done = inbox};
    return snapshot_stream_start(&opt);
}

static bool both_ended(void)
{
    return sent != NULL && received != NULL;
}

static bool sender_ended(void)
{
    return sent != NULL;
}

static bool receiver_ended(void)
{
    return received != NULL;
}

static bool arrived(void)
{
    return arrived_channel.fd >= 0;
}

static int count_row(void *ctx, uint64_t key, struct bytes value)
{
    size_t *n = ctx;
    cr_assert_eq(key, *n);
    cr_assert_eq(value.len, 1000);
    ++*n;
    return 0;
}

Test(snapshot_stream, a_state_arrives_whole)
{
    (void)stream(0);
    run_until(both_ended);
    cr_assert(sent->ok, "%s", sent->why);
    cr_assert(received->ok, "%s", received->why);
    cr_assert_eq(sent->node, 2);
    cr_assert_eq(received->node, 1);
    cr_assert_eq(sent->bytes, received->bytes);
    struct reader r = reader_of(buf_bytes(&received->meta));
    cr_assert(bytes_equal_str(reader_blob(&r), "position"));
    cr_assert_eq(reader_left(&r), strlen("machine"));

    struct tables *staged = NULL;
    struct tables_view *view = NULL;
    size_t rows = 0;
    struct env_options opt = scratch_options("staging", "state");
    cr_assert_eq(tables_open(&staged, &opt, error_line), 0);
    cr_assert_eq(tables_view_open(staged, &view), 0);
    cr_assert_eq(tables_view_foreach(view, 3, count_row, &rows), 0);
    cr_assert_eq(rows, ROWS);
    tables_view_close(view);
    tables_close(staged);
    snapshot_stream_finish(sent);
    snapshot_receive_finish(received);
}

Test(snapshot_stream, a_state_that_is_too_old_is_not_sent)
{
    (void)stream(1); /* its position is none, thus index 0 */
    run_until(both_ended);
    cr_assert_not(sent->ok);
    cr_assert_not_null(strstr(sent->why, "too old"), "%s", sent->why);
    cr_assert_not(received->ok);
    cr_assert_not(scratch_exists("staging"));
    snapshot_stream_finish(sent);
    snapshot_receive_finish(received);
}

Test(snapshot_stream, a_stream_whose_receiver_does_not_read_ends_at_once)
{
    swallow = true;
    struct snapshot_stream *s = stream(0);
    run_until(arrived);
    uint64_t start = clock_mono_ms();
    snapshot_stream_interrupt(s);
    run_until(sender_ended);
    cr_assert_lt(clock_mono_ms() - start, 2000);
    cr_assert_not(sent->ok);
    snapshot_stream_finish(sent);
    channel_close(&arrived_channel);
}

static void socket_pair(int fds[2])
{
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    evutil_make_socket_nonblocking(fds[1]);
}

Test(snapshot_stream, a_receiver_that_gets_nothing_ends_at_once)
{
    int fds[2];
    socket_pair(fds);
    struct snapshot_receive *r = receive_from(fds[1], (struct bytes){0});
    snapshot_receive_interrupt(r);
    run_until(receiver_ended);
    cr_assert_not(received->ok);
    snapshot_receive_finish(received);
    close(fds[0]);
}

/* The frames of the whole state, as the sender would send them. */
static void record(struct buf *out)
{
    struct snapshot_reader *reader = NULL;
    struct buf chunk = {0};
    cr_assert_eq(snapshot_reader_open(&reader, state), 0);
    int more = 1;
    while (more == 1) {
        buf_clear(&chunk);
        more = snapshot_reader_next(reader, &chunk, 100000);
        wire_encode(out, WIRE_SNAPSHOT_DATA, buf_bytes(&chunk));
    }
    cr_assert_eq(more, 0);
    snapshot_reader_close(reader);
    buf_close(&chunk);
}

/* Feeds the frames from the front; returns whether the receiver took them. */
static bool receives(struct bytes frames)
{
    int fds[2];
    socket_pair(fds);
    received = NULL;
    struct snapshot_receive *r = receive_from(fds[1], frames);
    cr_assert_eq(shutdown(fds[0], SHUT_WR), 0);
    run_until(receiver_ended);
    cr_assert_eq(r, received);
    bool ok = received->ok;
    snapshot_receive_finish(received);
    close(fds[0]);
    return ok;
}

Test(snapshot_stream, what_is_cut_or_damaged_is_refused)
{
    struct buf frames = {0};
    record(&frames);
    cr_assert_not(receives(buf_bytes(&frames)), "no end frame");
    wire_encode(&frames, WIRE_SNAPSHOT_END, (struct bytes){0});
    cr_assert(receives(buf_bytes(&frames)));

    frames.data[frames.len / 2] ^= 4;
    cr_assert_not(receives(buf_bytes(&frames)), "a flipped bit");
    frames.data[frames.len / 2] ^= 4;
    frames.len /= 2;
    wire_encode(&frames, WIRE_SNAPSHOT_END, (struct bytes){0});
    cr_assert_not(receives(buf_bytes(&frames)), "an end too early");
    cr_assert_not(scratch_exists("staging"));
    buf_close(&frames);
}

Test(snapshot_stream, a_snapshot_that_breaks_off_is_counted)
{
    struct env_options staging = scratch_options("staging", "state");
    struct snapshots_options opt = {.base = base,
                                    .done = inbox,
                                    .staging = staging.path,
                                    .map_bytes = staging.map_bytes};
    struct snapshots *s = snapshots_create(&opt);
    snapshots_state(s, state);
    for (uint64_t n = 1; n <= 2; n++) { /* one does not keep the next out */
        int fds[2];
        socket_pair(fds);
        received = NULL;
        snapshots_receive(s, &(struct channel){.fd = fds[1]}, 1,
                          (struct bytes){0});
        close(fds[0]);
        run_until(receiver_ended);
        snapshots_message(s, &received->item);
        cr_assert_eq(counter_sum(COUNTER_CLUSTER_SNAPSHOTS_FAILED), n);
    }
    snapshots_stop(s);
    snapshots_destroy(s);
}

static void discard_staged(void *ctx, struct bytes meta)
{
    cr_assert(scratch_exists("staging"));
    snapshots_discard(*(struct snapshots **)ctx);
}

Test(snapshot_stream, a_discarded_snapshot_frees_its_space)
{
    static const struct snapshots_events events = {.staged = discard_staged};
    struct env_options staging = scratch_options("staging", "state");
    struct snapshots *s = NULL;
    s = snapshots_create(
        &(struct snapshots_options){.done = inbox,
                                    .staging = staging.path,
                                    .map_bytes = staging.map_bytes,
                                    .events = &events,
                                    .ctx = (void *)&s});
    snapshots_state(s, state);
    struct buf frames = {0};
    record(&frames);
    wire_encode(&frames, WIRE_SNAPSHOT_END, (struct bytes){0});
    for (int taken = 0; taken < 2;) { /* it refuses while it removes */
        int fds[2];
        socket_pair(fds);
        received = NULL;
        snapshots_receive(s, &(struct channel){.fd = fds[1]}, 1,
                          buf_bytes(&frames));
        if (snapshots_receiving(s)) {
            run_until(receiver_ended);
            cr_assert(received->ok, "%s", received->why);
            snapshots_message(s, &received->item);
            taken++;
        }
        close(fds[0]);
        usleep(1000);
    }
    snapshots_stop(s);
    snapshots_destroy(s);
    cr_assert_not(scratch_exists("staging"));
    buf_close(&frames);
}

static void ignore_checkpoint(void *ctx)
{
}

static void expect_failure(void *ctx, uint64_t node, bool ok)
{
    cr_assert(node == 2 && !ok);
}

/* More than the sockets' buffers hold. */
static void grow_state(void)
{
    static uint8_t value[16u << 20];
    const struct table_write w = {.table = 4,
                                  .value = bytes_of(value, sizeof value)};
    cr_assert_eq(tables_commit_rows(state, &w, 1), 0);
}

static void start_streams(struct snapshots *s)
{
    snapshots_tick(s, clock_mono_ms());
    snapshots_checkpointed(s, 0);
}

/* Returns the node of the stream that was cancelled; 0 is the backup. */
static uint64_t unpin(struct snapshots *s)
{
    sent = NULL;
    snapshots_unpin(s, 1);
    run_until(sender_ended);
    uint64_t node = sent->node;
    snapshots_message(s, &sent->item);
    return node;
}

Test(snapshot_stream, the_backup_is_cancelled_before_an_older_snapshot)
{
    static const struct snapshots_events events = {
        .checkpoint_wanted = ignore_checkpoint, .sent = expect_failure};
    const struct snapshots_options opt = {.base = base,
                                          .done = inbox,
                                          .self = &sender,
                                          .incarnation = &incarnation,
                                          .events = &events};
    struct snapshots *s = snapshots_create(&opt);
    grow_state();
    swallow = true;
    snapshots_state(s, state);
    snapshots_send(s, 2, address, 0);
    start_streams(s);
    run_until(arrived);
    char byte = 0;
    while (snapshots_oldest_version(s) == 0) {
        usleep(1000);
    }
    uint64_t version = snapshots_oldest_version(s);
    grow_state();
    int fds[2];
    socket_pair(fds);
    cr_assert_eq(snapshots_export(s, fds[1], 0), 0);
    start_streams(s);
    while (read(fds[0], &byte, 1) != 1) {
        usleep(1000);
    }

    cr_assert_eq(unpin(s), 0);
    cr_assert_eq(snapshots_oldest_version(s), version);
    cr_assert_eq(unpin(s), 2);
    cr_assert_eq(snapshots_oldest_version(s), 0);
    cr_assert_eq(counter_sum(COUNTER_CLUSTER_SNAPSHOTS_CANCELLED), 2);
    snapshots_stop(s);
    snapshots_destroy(s);
    close(fds[0]);
    channel_close(&arrived_channel);
}

/* ---- long waits */

Test(snapshot_stream, a_checkpoint_may_take_a_minute)
{
    static const struct snapshots_events events = {
        .checkpoint_wanted = ignore_checkpoint, .sent = expect_failure};
    struct snapshots *s =
        snapshots_create(&(struct snapshots_options){.events = &events});
    snapshots_state(s, state);
    snapshots_send(s, 2, address, 0);
    snapshots_tick(s, 1);
    snapshots_tick(s, SNAPSHOT_CHECKPOINT_MS);
    cr_assert(snapshots_waiting(s));
    snapshots_tick(s, SNAPSHOT_CHECKPOINT_MS + 1);
    cr_assert_not(snapshots_waiting(s));
    snapshots_stop(s);
    snapshots_destroy(s);
}

static _Atomic time_t shift_s;

/* Replaces the C library's, so that a test can let time pass. */
int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    int rc = (int)syscall(SYS_clock_gettime, clock_id, tp);
    tp->tv_sec += rc == 0 ? shift_s : 0;
    return rc;
}

Test(snapshot_stream, the_pause_without_space_doubles_up_to_ten_minutes)
{
    static const time_t pauses_s[] = {10, 20, 40, 80, 160, 320, 600, 600};
    struct env_options staging = scratch_options("staging", "state");
    struct snapshots *s = snapshots_create(
        &(struct snapshots_options){.done = inbox,
                                    .staging = staging.path,
                                    .map_bytes = staging.map_bytes});
    snapshots_state(s, state);
    for (size_t i = 0; i < sizeof pauses_s / sizeof pauses_s[0]; i++) {
        int fds[2];
        socket_pair(fds);
        received = NULL;
        snapshots_receive(s, &(struct channel){.fd = fds[1]}, 1,
                          (struct bytes){0});
        close(fds[0]);
        run_until(receiver_ended);
        received->no_space = true;
        snapshots_message(s, &received->item);
        shift_s += pauses_s[i] - 9;
        cr_assert(snapshots_paused(s));
        shift_s += 9;
        cr_assert_not(snapshots_paused(s));
    }
    shift_s = 0;
    snapshots_stop(s);
    snapshots_destroy(s);
}

/* In real time, because the kernel measures this wait. */
Test(snapshot_stream, a_confirmation_may_take_two_minutes)
{
    const char *tier = getenv("AVOCET_TEST_TIER");
    if (tier == NULL || strcmp(tier, "deep") != 0) {
        SKIP_TEST("only in the deep tier");
    }
    static char ignored[1 << 20];
    uint64_t began_ms = clock_mono_ms();
    swallow = true;
    (void)stream(0);
    run_until(arrived);
    while (!sender_ended()) {
        (void)recv(arrived_channel.fd, ignored, sizeof ignored, MSG_DONTWAIT);
        event_base_loop(base, EVLOOP_NONBLOCK);
        usleep(10000);
    }
    cr_assert_geq(clock_mono_ms() - began_ms, STREAM_RESULT_MS);
    cr_assert_not_null(strstr(sent->why, "no confirmation"), "%s", sent->why);
    snapshot_stream_finish(sent);
    channel_close(&arrived_channel);
}
