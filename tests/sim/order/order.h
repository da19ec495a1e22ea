/* Clients that do not await answers, on a healthy cluster. The rules are in
 * tests/sim/README.md. Private to tests/sim/order. One thread.
 *
 * A scene is one short program, with topics and client ids of its own. A
 * payload is the message's number in its scene. Errors go to sim_fail(). */
#ifndef TESTS_SIM_ORDER_ORDER_H
#define TESTS_SIM_ORDER_ORDER_H

#include "tests/sim/sim_mqtt.h"

enum {
    ORDER_SCENES = 44,    /* in a run */
    ORDER_LOOKUPS = 4,    /* of those, the last ones */
    ORDER_ACTORS = 4,     /* connections in a scene, at most */
    ORDER_MESSAGES = 640, /* in a scene, at most */
};

struct actor_options {
    const char *name;
    bool persistent;
    const char *will; /* its topic, or NULL */
    /* It connects to the node of this one. NULL: to any node. */
    const struct actor *beside;
};

/* One connection. */
struct actor {
    struct order_run *run;
    struct mq_conn *conn;
    uint16_t packet_id;
    unsigned unanswered;
    unsigned will; /* its number */
    unsigned deliveries;
    bool looks_up;         /* it awaits the SUBACK of actor_look_up() */
    bool retained_sent;    /* as that SUBACK says */
    struct mq_packet last; /* the last packet before it */
    size_t padding;        /* bytes after the number in its payloads */
    /* By message: which delivery brought it, from 1; 0: none. */
    unsigned position[ORDER_MESSAGES];
};

struct order_run {
    struct sim *sim;
    unsigned scene, message_count, actor_count;
    struct actor actors[ORDER_ACTORS];
    struct mq_conn *conns[ORDER_SCENES * ORDER_ACTORS]; /* owned */
    size_t conn_count;
};

/* ---- actor.c */
/* Connects to a random node and worker, and awaits the CONNACK. */
struct actor *actor_connect(struct order_run *run,
                            struct actor_options options);
/* `group` is a prefix such as "$queue/", or "". Does not wait. */
void actor_subscribe(struct actor *a, const char *group, const char *filter,
                     uint8_t qos);
/* Subscribes with retained-lookup=true. Does not wait. The retained copy goes
 * into `last`, not `position`: a lagging node may also send that message live.
 */
void actor_look_up(struct actor *a, const char *topic, uint8_t qos);
/* Returns the message's number. Does not wait. */
unsigned actor_publish(struct actor *a, const char *topic, uint8_t qos,
                       bool retain);
/* Lets time pass, while all actors read and acknowledge. */
void actors_wait(struct order_run *run, uint64_t us);
void actor_await_answers(struct actor *a);
/* `rule` is violated unless the message comes. */
void actor_await(struct actor *a, unsigned message, const char *rule);
/* `rule` is violated unless both come, in this order. */
void actor_await_pair(struct actor *a, unsigned first, unsigned second,
                      const char *rule);
/* Closes the connection without a DISCONNECT. */
void actor_hang_up(struct actor *a);

/* ---- scenes.c */
void order_play_scene(struct order_run *run);

#endif
