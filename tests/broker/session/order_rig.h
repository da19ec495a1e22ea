/* A device and a watcher on one worker, whose log answers only at commit(). */
#ifndef TESTS_SESSION_ORDER_RIG_H
#define TESTS_SESSION_ORDER_RIG_H

#include "harness.h"

#include "broker/session/publish/gate.h"
#include "broker/session/publish/line.h"

static struct client *device, *watcher;
static unsigned logged, carried; /* messages that were committed */

static inline void order_rig_setup(void)
{
    rig_setup();
    device = connected(MQTT_3_1_1, "device");
    watcher = connected(MQTT_3_1_1, "watcher");
    subscribe(watcher, "event", 0);
    rig.manual = true;
}

static inline void watch(const char *filter, uint8_t qos)
{
    rig.manual = false;
    subscribe(watcher, filter, qos);
    rig.manual = true;
}

/* Delivers the messages of a batch as the cluster thread does, and returns it.
 */
static inline void apply_batch(struct exchange_batch *b)
{
    struct reader r = reader_of(buf_bytes(&b->commands));
    struct command c;
    struct exchange_deliveries *d = mem_zalloc(1, sizeof(*d));
    d->item.type = EXCHANGE_DELIVERIES;
    for (size_t i = 0; command_next(&r, &c) == 1; i++) {
        if (c.type == COMMAND_PUBLISH && !c.publish.delayed) {
            *exchange_deliveries_add(d) = (struct exchange_delivery){
                .kind = EXCHANGE_PUBLISH,
                .message = message_create(&c.publish.message)};
        }
        logged += command_publishes(&c);
        carried += b->waiters != NULL && b->waiters[i].is_carried;
    }
    if (d->count > 0) {
        session_host_receive(&rig.host, &d->item);
    } else {
        exchange_free(&d->item);
    }
    b->index = ++rig.index;
    b->results = mem_zalloc(b->count, sizeof(*b->results));
    session_host_receive(&rig.host, &b->item);
}

/* Answers all that has been proposed so far. False if there was nothing. */
static inline bool commit(void)
{
    inbox_drain(rig.cluster);
    struct inbox_item *item = rig.first;
    bool has_any = item != NULL;
    rig.first = NULL;
    rig.last = &rig.first;
    for (struct inbox_item *next = NULL; item != NULL; item = next) {
        next = item->next;
        if (item->type == EXCHANGE_BATCH) {
            apply_batch(container_of(item, struct exchange_batch, item));
            continue;
        }
        if (item->type == EXCHANGE_SUBSCRIBE) {
            give_no_retained(item);
        }
        rig_answer(item);
    }
    rig_turn();
    return has_any;
}

/* Returns how many commits it took. */
static inline unsigned commit_all(void)
{
    unsigned commits = 0;
    while (commit()) {
        cr_assert_lt(++commits, 10000);
    }
    return commits;
}

static inline void pass_time(uint64_t ms)
{
    rig.host.now_ms += ms;
    rig_turn();
}

static inline void send_state(uint8_t qos, uint16_t id)
{
    publish_with(device, "state", "on", qos, id, true, NULL);
}

static inline void send_pair(uint8_t qos, uint16_t id)
{
    send_state(qos, id);
    publish(device, "event", "x", qos, (uint16_t)(id + 1));
}

static inline void send_ping(void)
{
    struct buf ping = {0};
    packet_ping_encode(&ping, PACKET_PINGREQ);
    client_send(device, &ping);
    buf_close(&ping);
}

static inline void send_filter(const char *filter)
{
    send_subscribe(device, 1000,
                   &(struct packet_filter){.filter = bytes_str(filter)}, 1, 0);
}

static inline void send_subscription(void)
{
    send_filter("r");
}

static inline unsigned count_packets(struct client *c)
{
    unsigned count = 0;
    while (client_next(c).h.type != 0) {
        count++;
    }
    return count;
}

/* Another node subscribes to "event", and acknowledges no frame. */
static inline void add_remote_subscriber(void)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never dereferenced */
    rig.host.live = 0xE;
    rig.lease = UINT64_MAX;
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER,
                                        .nodes = 1U << 2},
               "event");
}

static inline size_t sequenced_bytes(void)
{
    return host_state(&rig.host)->sequenced_bytes;
}

#endif
