#include "tests/sim/streams/streams.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/mem.h"
#include "broker/state/model/clock.h"
#include "broker/state/model/streams_private.h"

#include <inttypes.h>

#define HASH_EVERY 64U
#define PROBE_MS   500U
#define SMALL_MAX  (8U << 10) /* bytes: about 180 messages */
#define DISK_MAX   134217728
#define TEXT_OF(x) #x
#define TEXT(x)    TEXT_OF(x)

static struct streams_run *run_of(const struct mq_node *n)
{
    void **shared = sim_node_shared(n->node);
    if (*shared == NULL) {
        struct streams_run *run = mem_zalloc(1, sizeof *run);
        run->trims = sim_below(sim_current, 3) == 0;
        run->evicts = run->trims && sim_current->opt.seed % 2 == 1;
        run->evicted_before = counter_sum(COUNTER_STREAMS_EVICTED);
        *shared = run;
    }
    return *shared;
}

static bool find_stream(const struct mq_node *n, struct stream_info *out)
{
    return stream_find(replica_machine(n->replica), bytes_str(STREAMS_NAME),
                       out);
}

/* ---- life */

static void node_destroy(void *m)
{
    struct streams_run *run = run_of(m);
    default_node_close(m, run->conns, run->conn_count);
    mem_free(m);
}

static uint64_t evicted_in(const struct streams_run *run)
{
    return counter_sum(COUNTER_STREAMS_EVICTED) - run->evicted_before;
}

static void forget(void *shared)
{
    struct streams_run *run = shared;
    if (run != NULL) {
        sim_totals.stream_evictions += evicted_in(run);
        readers_close(run);
        size_t cursor = 0;
        uint64_t index = 0;
        void *count = NULL;
        while ((count = u64map_next(&run->counts, &cursor, &index)) != NULL) {
            mem_free(count);
        }
        u64map_close(&run->counts);
        mem_free(run);
    }
}

/* ---- the log */

static void note_message(struct streams_run *run, struct bytes payload,
                         uint64_t stamp_ms)
{
    struct reader r = reader_of(payload);
    uint64_t last_ts = run->next > 0 ? run->log[run->next - 1].ts : 0;
    uint64_t ts = stamp_ms * 1000 > last_ts ? stamp_ms * 1000 : last_ts + 1;
    run->log[run->next++] =
        (struct logged_message){.payload = reader_u64(&r), .ts = ts};
}

/* A new leader may apply entries that its predecessor has counted already. */
static void note_evictions(struct streams_run *run, const struct mq_node *n,
                           uint64_t index)
{
    uint64_t count = evicted_in(run) - run->evicted;
    run->evicted += count;
    if (count == 0) {
        return;
    }
    const struct eviction_count *first = u64map_get(&run->counts, index);
    if (first == NULL) {
        const struct eviction_count own = {n->node->id, count};
        (void)u64map_put(&run->counts, index, mem_dup(&own, sizeof own));
    } else if (cluster_is_leader(replica_cluster(n->replica)) &&
               n->node->incarnation != 0 && n->node->id != first->node &&
               count == first->count) {
        run->recounted += count;
    }
}

/* A node publishes only when it has the stream, so that stores each message. */
static void after_entry(void *m, const struct cluster_entry *e)
{
    struct streams_run *run = run_of(m);
    struct stream_info stream;
    note_evictions(run, m, e->index);
    if (e->index <= run->index) {
        return;
    }
    run->index = e->index;
    const struct machine *machine =
        replica_machine(((struct mq_node *)m)->replica);
    int64_t skew_ms = machine_clock(machine)->calendar.skew_ms;
    if (!find_stream(m, &stream)) {
        run->skew_ms = skew_ms;
        return;
    }
    run->first = stream.first;
    struct reader r = reader_of(e->payload);
    struct command c;
    while (command_next(&r, &c) == 1) {
        run->skew_ms = c.type == COMMAND_CLOCK ? skew_ms : run->skew_ms;
        uint64_t date_ms = calendar_shift(e->stamp_ms, run->skew_ms);
        if (c.type == COMMAND_PUBLISH) {
            note_message(run, c.publish.message.payload, date_ms);
        }
    }
    if (stream.next != run->next || (stream.first > 0 && !run->trims)) {
        sim_fail("S1: the stream differs from the log at %" PRIu64, e->index);
    }
}

/* ---- load */

/* An empty stream takes the rest of the streams' share. So the other one is
 * limited by its pages, while the disk has room for every publisher. */
static void use_up_share(struct mq_node *n)
{
    struct buf command = {0};
    mq_submit(n, &(struct command){.type = COMMAND_SETTING,
                                   .setting = {bytes_str("queue_disk_max"),
                                               bytes_str(TEXT(DISK_MAX))}});
    stream_propose_record(&command, bytes_str("empty"),
                          &(struct stream_record){bytes_str("unused"),
                                                  STREAM_RETENTION_DEFAULT_MS,
                                                  DISK_MAX / 2 - SMALL_MAX,
                                                  {0}});
    replica_submit(n->replica, buf_bytes(&command), NULL, NULL);
    buf_close(&command);
}

static void define_stream(const struct streams_run *run, struct mq_node *n,
                          struct rand *random)
{
    static const char *const heads[] = {"4", "32", "200"};
    struct buf command = {0};
    mq_submit(n, &(struct command){
                     .type = COMMAND_SETTING,
                     .setting = {bytes_str("queue_head_max"),
                                 bytes_str(heads[rand_below(random, 3)])}});
    if (run->evicts) {
        use_up_share(n);
    }
    stream_propose_record(
        &command, bytes_str(STREAMS_NAME),
        &(struct stream_record){bytes_str("t/#"),
                                STREAM_RETENTION_DEFAULT_MS,
                                run->trims ? SMALL_MAX : 1U << 20,
                                {0}});
    replica_submit(n->replica, buf_bytes(&command), NULL, NULL);
    buf_close(&command);
}

static void publish_burst(struct streams_run *run, struct mq_node *n,
                          struct rand *random)
{
    uint64_t count = 1 + rand_below(random, rand_below(random, 8) ? 2 : 50);
    for (; count > 0 && run->published < STREAMS_MESSAGES_MAX - 1; count--) {
        uint8_t payload[8];
        uint32_t number = (uint32_t)++run->published;
        (void)bytes_put_u32(bytes_put_u32(payload, 0), number);
        const struct message_parts message = {
            .topic = bytes_str(number % 2 == 1 ? "t/1" : "t/0"),
            .payload = {payload, sizeof payload},
            .qos = (uint8_t)rand_below(random, 3)};
        mq_submit(n, &(struct command){.type = COMMAND_PUBLISH,
                                       .publish = {.expiry_s = UINT32_MAX,
                                                   .message = message}});
    }
}

static void node_step(void *m, struct rand *random, bool calm)
{
    struct mq_node *n = m;
    struct streams_run *run = run_of(n);
    struct stream_info stream;
    readers_step(run, n, random, calm);
    if (n->node->incarnation == 0) {
        return;
    }
    if (!find_stream(n, &stream)) {
        if (rand_below(random, 20) == 0) {
            define_stream(run, n, random);
        }
    } else if (!calm && rand_below(random, 20) == 0) {
        publish_burst(run, n, random);
    }
    /* In quiet times a command now and then shows that the log goes on. */
    if (calm && cluster_is_leader(replica_cluster(n->replica)) &&
        clock_boot_ms() - n->probe_ms >= PROBE_MS) {
        n->probe_ms = clock_boot_ms();
        mq_submit(n, &(struct command){.type = COMMAND_KICK});
    }
}

/* ---- the end */

static void add_lag(void *sum, const struct stream_reader_info *reader)
{
    *(uint64_t *)sum += reader->lag;
}

static bool node_rests(const void *m)
{
    const struct mq_node *n = m;
    uint64_t lag = 0;
    stream_each_reader(replica_machine(n->replica), bytes_str(STREAMS_NAME),
                       add_lag, &lag);
    struct stream_info stream;
    bool must_evict =
        find_stream(n, &stream) && stream.messages > 0 &&
        stream_lane_evicted_bytes(replica_machine(n->replica), stream.lane) > 0;
    return lag == 0 && !must_evict && readers_rest(run_of(n));
}

static void verdict(const void *m)
{
    const struct streams_run *run = run_of(m);
    readers_verdict(run);
    /* Only a leader counts, so a change of leader may leave some out. */
    uint64_t evicted = evicted_in(run) - run->recounted;
    if (evicted > (run->evicts ? run->first : 0)) {
        sim_fail("S5: %" PRIu64 " of %" PRIu64 " deleted messages are evicted",
                 evicted, run->first);
    }
}

const struct sim_machine sim_streams = {
    .name = "streams",
    .entry_bytes_max = 2 * (size_t)LANE_READ_BYTES,
    .create = default_node_create,
    .load = default_node_load,
    .destroy = node_destroy,
    .applied = after_entry,
    .install = default_node_install,
    .hash = default_node_hash,
    .hash_every = HASH_EVERY,
    .save = default_node_save,
    .run = default_node_run,
    .step = node_step,
    .rests = node_rests,
    .verdict = verdict,
    .forget = forget,
};
