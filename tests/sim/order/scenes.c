/* One program for each rule of order. The seed draws its details. */
#include "tests/sim/order/order.h"

#include <stdio.h>

#define BURST 24U
/* Together, more than one connection may have waiting or proposed. */
#define FLOOD       160U
#define FLOOD_BYTES (32U << 10)

static bool one_in(struct order_run *run, uint64_t count)
{
    return sim_below(run->sim, count) == 0;
}

static uint8_t any_qos(struct order_run *run)
{
    return (uint8_t)sim_below(run->sim, 3);
}

static void maybe_pause(struct order_run *run)
{
    if (one_in(run, 3)) {
        actors_wait(run, sim_below(run->sim, 4 * run->sim->delay_max));
    }
}

static struct actor *client(struct order_run *run, const char *name,
                            bool persistent)
{
    return actor_connect(
        run, (struct actor_options){.name = name, .persistent = persistent});
}

static struct actor *subscribed(struct actor *a, const char *filter)
{
    actor_subscribe(a, "", filter, any_qos(a->run));
    actor_await_answers(a);
    return a;
}

/* `service` gets the request, and `sender` publishes the reply. */
static void ask(struct actor *device, struct actor *service,
                struct actor *sender, const char *rule)
{
    struct order_run *run = device->run;
    actor_await(service, actor_publish(device, "ask", any_qos(run), false),
                rule);
    actor_await(device, actor_publish(sender, "reply", any_qos(run), false),
                rule);
}

static void request(struct order_run *run)
{
    struct actor *service =
        subscribed(client(run, "service", one_in(run, 3)), "ask");
    struct actor *device = client(run, "device", one_in(run, 3));
    actor_subscribe(device, "", "reply", any_qos(run));
    maybe_pause(run);
    ask(device, service, service, "A-new");
}

/* The service answers over a second connection, as it may on a single node. */
static void relayed_request(struct order_run *run)
{
    struct actor *service = subscribed(client(run, "service", false), "ask");
    struct actor *device = client(run, "device", one_in(run, 3));
    struct actor *sender = actor_connect(
        run, (struct actor_options){.name = "sender", .beside = device});
    actor_subscribe(device, "", "reply", any_qos(run));
    ask(device, service, sender, "A-new");
}

static void resumed_request(struct order_run *run)
{
    struct actor *service =
        subscribed(client(run, "service", one_in(run, 3)), "ask");
    struct actor *old = subscribed(client(run, "device", true), "reply");
    if (!one_in(run, 4)) {
        actor_hang_up(old);
        maybe_pause(run);
    }
    ask(client(run, "device", true), service, service, "A-resumed");
}

static void own_job(struct order_run *run)
{
    struct actor *worker = client(run, "worker", one_in(run, 3));
    const char *group = one_in(run, 2) ? "$queue/" : "$share/g/";
    actor_subscribe(worker, group, "job", any_qos(run));
    actor_await(worker, actor_publish(worker, "job", any_qos(run), false),
                "A-group");
}

static void snapshot(struct order_run *run)
{
    struct actor *loader = client(run, "loader", false);
    unsigned count =
        one_in(run, 20) ? 600 : 1 + (unsigned)sim_below(run->sim, 30);
    for (unsigned i = 1; i <= count; i++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "%u", i);
        (void)actor_publish(loader, topic, 1, true);
        if (i % 50 == 0 || i == count) {
            actor_await_answers(loader);
        }
    }
    struct actor *reader = client(run, "reader", one_in(run, 3));
    actor_subscribe(reader, "", "+", any_qos(run));
    unsigned marker = actor_publish(reader, "marker", any_qos(run), false);
    for (unsigned value = 0; value < count; value++) {
        actor_await_pair(reader, value, marker, "B-first");
    }
}

static void newer_values(struct order_run *run)
{
    struct actor *sensor = client(run, "sensor", false);
    unsigned retained = actor_publish(sensor, "value", 1, true);
    actor_await_answers(sensor);
    if (one_in(run, 2)) {
        (void)subscribed(client(run, "neighbour", false), "value");
    }
    struct actor *reader = client(run, "reader", one_in(run, 3));
    actor_subscribe(reader, "", "value", any_qos(run));
    for (unsigned i = 0; i < BURST; i++) {
        (void)actor_publish(sensor, "value", any_qos(run), false);
        maybe_pause(run);
    }
    actor_await(reader, retained, "B-current");
    if (reader->position[retained] > 1) {
        sim_fail("B-current: the old value of scene %u follows a newer one",
                 run->scene);
    }
}

/* The reader's node may not have applied the values that the worker's node has
 * acknowledged. */
static void lookup(struct order_run *run)
{
    struct actor *reader = client(run, "reader", one_in(run, 3));
    struct actor *worker = client(run, "worker", false);
    unsigned values = (unsigned)sim_below(run->sim, 3);
    for (unsigned i = 0; i < values; i++) {
        (void)actor_publish(worker, "result", 1, true);
    }
    actor_await_answers(worker);
    actor_look_up(reader, "result", any_qos(run));
    actor_await_answers(reader);
    bool has_value = reader->last.retain;
    if (has_value != (values > 0) || reader->retained_sent != has_value ||
        (has_value && reader->last.message != values - 1)) {
        sim_fail("lookup: scene %u does not get the last of %u values",
                 run->scene, values);
    }
    actor_await(reader, actor_publish(worker, "result", 1, true), "lookup");
}

static void burst(struct order_run *run)
{
    enum { RETAINED, ARCHIVED, TRANSIENT, TOPICS = 4 };
    static const char *const topics[TOPICS] = {"state", "order", "a", "b"};
    struct actor *watcher = subscribed(client(run, "watcher", false), "+");
    struct actor *archive = client(run, "archive", true);
    actor_subscribe(archive, "", topics[ARCHIVED], 1);
    actor_await_answers(archive);
    struct actor *shop = client(run, "shop", false);
    uint8_t qos[BURST];
    bool stored[BURST];
    bool pauses = one_in(run, 2);
    for (unsigned i = 0; i < BURST; i++) {
        uint64_t topic = sim_below(run->sim, TOPICS);
        qos[i] = i == 0 || one_in(run, 3) ? any_qos(run) : qos[0];
        topic = topic == ARCHIVED && qos[i] == 0 ? RETAINED : topic;
        stored[i] = topic < TRANSIENT;
        (void)actor_publish(shop, topics[topic], qos[i], topic == RETAINED);
        if (pauses) {
            maybe_pause(run);
        }
    }
    if (one_in(run, 4)) {
        actor_hang_up(shop);
    }
    for (unsigned i = 0; i < BURST; i++) {
        for (unsigned later = i + 1; later < BURST; later++) {
            /* QoS 0 passes messages that wait for room in the window. */
            bool may_pass = i >= MQ_INFLIGHT && qos[i] > 0 && qos[later] == 0;
            if (stored[i] ? qos[i] == qos[later]
                          : !stored[later] && !may_pass) {
                actor_await_pair(watcher, i, later,
                                 stored[i] ? "C-stored" : "C-transient");
            }
        }
    }
}

/* Reaches the bounds at which input is paused. */
static void flood(struct order_run *run)
{
    struct actor *watcher = client(run, "watcher", false);
    bool is_group = one_in(run, 4);
    actor_subscribe(watcher, is_group ? "$share/g/" : "", "record", 1);
    actor_await_answers(watcher);
    struct actor *loader = client(run, "loader", false);
    struct session_limits *limits = &loader->conn->worker->host.limits;
    limits->client_messages_rate = one_in(run, 5) ? FLOOD / 2 : 0;
    loader->padding = FLOOD_BYTES;
    if (one_in(run, 2)) {
        actor_subscribe(loader, "", "commands", 1);
    }
    static const unsigned periods[] = {1, 20, FLOOD};
    unsigned period = periods[sim_below(run->sim, 3)];
    for (unsigned i = 0; i < FLOOD; i++) {
        (void)actor_publish(loader, "record", 1, i % period == 0);
    }
    for (unsigned i = 0; i < FLOOD; i++) {
        actor_await(watcher, i, "one topic");
        if (i > 0 && !is_group) {
            actor_await_pair(watcher, i - 1, i, "one topic");
        }
    }
    actor_await_answers(loader);
    limits->client_messages_rate = 0;
}

static void last_words(struct order_run *run)
{
    const struct actor_options options = {
        .name = "device", .persistent = one_in(run, 3), .will = "status"};
    struct actor *watcher = subscribed(client(run, "watcher", false), "status");
    struct actor *device = actor_connect(run, options);
    if (one_in(run, 3)) {
        actor_subscribe(device, "", "commands", any_qos(run));
    }
    unsigned online = actor_publish(device, "status", any_qos(run), false);
    bool returns = one_in(run, 3);
    if (!returns || one_in(run, 2)) {
        actor_hang_up(device);
    }
    if (returns) {
        struct actor *next = actor_connect(run, options);
        online = actor_publish(next, "status", any_qos(run), false);
        actor_await_pair(watcher, device->will, online, "D-successor");
    } else {
        actor_await_pair(watcher, online, device->will, "D-will");
    }
}

void order_play_scene(struct order_run *run)
{
    static void (*const scenes[])(struct order_run *) = {
        request,  relayed_request, resumed_request, own_job,
        snapshot, newer_values,    burst,           last_words};
    run->message_count = run->actor_count = 0;
    if (run->scene >= ORDER_SCENES - ORDER_LOOKUPS) {
        lookup(run);
    } else if (run->scene == ORDER_SCENES - ORDER_LOOKUPS - 1) {
        flood(run); /* it costs as much as all others */
    } else {
        scenes[sim_below(run->sim, sizeof scenes / sizeof *scenes)](run);
    }
    for (unsigned i = 0; i < run->actor_count; i++) {
        actor_hang_up(&run->actors[i]);
    }
}
