/* The workloads. Each one is a row of progress_workloads, at the end. */
#include "tests/sim/progress/progress.h"

#include "broker/state/model/streams.h"

#define FLEET_TOPIC "fleet/command"
#define DAY_S       86400u

static uint64_t between(struct progress *p, uint64_t low, uint64_t high)
{
    return low + sim_below(p->sim, high - low + 1);
}

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static struct client *add_client(struct progress *p,
                                 const struct client_spec *spec)
{
    size_t index = clients_add(p, spec, p->home, 1);
    return p->clients[index];
}

static void add_offline_sessions(struct progress *p, size_t count,
                                 uint32_t expiry_s)
{
    const struct client_spec spec = {.name = "device",
                                     .expiry_s = expiry_s,
                                     .filter = FLEET_TOPIC,
                                     .leaves = true};
    p->work.first_session = clients_add(p, &spec, p->home, count);
    p->work.sessions = count;
}

static void add_publisher(struct progress *p, const char *topic, size_t bytes)
{
    const struct client_spec spec = {
        .name = "publisher", .topic = topic, .payload_bytes = bytes};
    p->work.publisher = add_client(p, &spec);
}

static void publish_all(struct progress *p)
{
    client_publish(p, p->work.publisher, p->work.messages);
}

/* Every offline session must get every message. Only a sample is read until
 * that sample is complete. */
static struct work measure_copies(const struct progress *p,
                                  const struct machine *m)
{
    const struct workload_state *w = &p->work;
    struct work work = {0};
    if (w->publisher != NULL) {
        work = (struct work){w->publisher->accepted, w->messages};
    }
    size_t stride = w->sessions / 16 + 1;
    for (size_t first = 0; first < stride && work.done >= work.total; first++) {
        for (size_t i = first; i < w->sessions; i += stride) {
            const char *id = p->clients[w->first_session + i]->id;
            struct machine_session session = {0};
            (void)machine_session_get(m, bytes_str(id), &session);
            work.done += min(session.queued, w->messages);
            work.total += w->messages;
        }
    }
    return work;
}

static struct work measure_nothing(const struct progress *p,
                                   const struct machine *m)
{
    return (struct work){0};
}

/* ---- bursts of messages for many offline sessions */

static void prepare_broadcast(struct progress *p)
{
    add_offline_sessions(p, between(p, 1000, 2500), DAY_S);
    add_publisher(p, FLEET_TOPIC, 16);
    p->work.messages = between(p, 100, 150);
}

static void prepare_flood(struct progress *p)
{
    add_offline_sessions(p, 10000, DAY_S);
    add_publisher(p, FLEET_TOPIC, 16);
    p->work.messages = 100;
}

/* ---- delayed messages that are due together */

static void prepare_delayed(struct progress *p)
{
    add_offline_sessions(p, between(p, 300, 500), DAY_S);
    add_publisher(p, "$delayed/2/" FLEET_TOPIC, 16);
    p->work.messages = between(p, 200, 300);
}

static void start_delayed(struct progress *p)
{
    publish_all(p);
    p->work.peak_at += 2 * SIM_SECOND;
}

/* ---- many clients with wills lose their connections together */

static void prepare_wills(struct progress *p)
{
    const struct client_spec spec = {.name = "mortal", .will = FLEET_TOPIC};
    add_offline_sessions(p, between(p, 600, 900), DAY_S);
    p->work.wills = between(p, 100, 150);
    p->work.first_will = clients_add(p, &spec, p->home, p->work.wills);
    p->work.messages = p->work.wills;
}

static void start_wills(struct progress *p)
{
    for (size_t i = 0; i < p->work.wills; i++) {
        client_hang_up(p->clients[p->work.first_will + i]);
    }
}

/* ---- many sessions with queues expire together */

#define EXPIRY_S 25u

static void prepare_expiry(struct progress *p)
{
    add_offline_sessions(p, between(p, 1000, 2000), EXPIRY_S);
    add_publisher(p, FLEET_TOPIC, 16);
    p->work.messages = between(p, 30, 60);
}

static void start_expiry(struct progress *p)
{
    publish_all(p);
    p->work.peak_at = p->work.prepared_at + EXPIRY_S * SIM_SECOND;
}

/* The bystanders' sessions remain: one for each node. */
static struct work measure_expiry(const struct progress *p,
                                  const struct machine *m)
{
    struct machine_counts counts;
    machine_counts(m, &counts);
    uint64_t left = counts.durable_sessions - p->sim->opt.nodes;
    return (struct work){p->work.sessions - left, p->work.sessions};
}

/* ---- messages near max_packet_size */

static void prepare_large(struct progress *p)
{
    add_offline_sessions(p, 1, DAY_S);
    add_publisher(p, FLEET_TOPIC, between(p, 8000000, 15900000));
    p->work.messages = 1;
}

/* ---- a steady backlog of 1,400-byte messages: 3 MB/s, scaled down */

#define BACKLOG_SCALE 16u

static void prepare_backlog(struct progress *p)
{
    add_offline_sessions(p, 1, DAY_S);
    add_publisher(p, FLEET_TOPIC, 1400);
}

/* A publisher that is paused does not catch up later. */
static void step_steadily(struct progress *p)
{
    struct client *c = p->work.publisher;
    if (c->queued - c->answered < 100) {
        p->work.messages += 14;
        client_publish(p, c, 14);
    }
}

/* ---- a durable group with a member that keeps up */

static void prepare_group(struct progress *p)
{
    const struct client_spec spec = {
        .name = "member", .expiry_s = DAY_S, .filter = "$share/workers/jobs"};
    p->work.consumer = add_client(p, &spec);
    add_publisher(p, "jobs", 100);
}

static struct work measure_group(const struct progress *p,
                                 const struct machine *m)
{
    return (struct work){p->work.consumer->received, p->work.messages};
}

/* ---- readers that start at the beginning of a stream */

#define REPLAY_READERS 4U

static void prepare_replay(struct progress *p)
{
    const struct stream_record record = {
        bytes_str("events"), STREAM_RETENTION_DEFAULT_MS, 64U << 20, {0}};
    struct sim_node *leader = sim_leader(p->sim);
    struct buf command = {0};
    stream_propose_record(&command, bytes_str("s"), &record);
    sim_turn_begin(leader);
    replica_submit(progress_replica(leader), buf_bytes(&command), NULL, NULL);
    sim_turn_end(leader);
    buf_close(&command);
    add_publisher(p, "events", 400);
    p->work.messages = between(p, 2000, 3000);
}

static void step_replay(struct progress *p)
{
    const struct client_spec spec = {.name = "reader",
                                     .expiry_s = DAY_S,
                                     .filter = "$stream/s;offset=earliest"};
    if (p->work.sessions == 0 && p->work.publisher->accepted > 0) {
        p->work.first_session = clients_add(p, &spec, p->home, REPLAY_READERS);
        p->work.sessions = REPLAY_READERS;
    }
}

static struct work measure_replay(const struct progress *p,
                                  const struct machine *m)
{
    const struct workload_state *w = &p->work;
    struct work work = {w->publisher->accepted, w->messages};
    for (size_t i = 0; i < w->sessions; i++) {
        const struct client *reader = p->clients[w->first_session + i];
        work.done += min(reader->received, w->messages);
        work.total += w->messages;
    }
    return work;
}

const struct workload progress_workloads[] = {
    {.name = "idle", .measure = measure_nothing},
    {.name = "broadcast",
     .prepare = prepare_broadcast,
     .start = publish_all,
     .measure = measure_copies},
    {.name = "flood",
     .prepare = prepare_flood,
     .start = publish_all,
     .measure = measure_copies},
    {.name = "delayed",
     .prepare = prepare_delayed,
     .start = start_delayed,
     .measure = measure_copies},
    {.name = "wills",
     .prepare = prepare_wills,
     .start = start_wills,
     .measure = measure_copies},
    {.name = "expiry",
     .prepare = prepare_expiry,
     .start = start_expiry,
     .measure = measure_expiry},
    {.name = "large",
     .prepare = prepare_large,
     .start = publish_all,
     .measure = measure_copies},
    {.name = "backlog",
     .scale_down = BACKLOG_SCALE,
     .prepare = prepare_backlog,
     .step = step_steadily,
     .measure = measure_copies},
    {.name = "group",
     .prepare = prepare_group,
     .step = step_steadily,
     .measure = measure_group},
    {.name = "replay",
     .prepare = prepare_replay,
     .start = publish_all,
     .step = step_replay,
     .measure = measure_replay},
    {0},
};
