/* BRIDGE commands for any session, whatever it has in flight, and the incoming
 * messages of one bridge. */
#ifndef TESTS_BROKER_STATE_BRIDGES_RANDOM_BRIDGE_H
#define TESTS_BROKER_STATE_BRIDGES_RANDOM_BRIDGE_H

#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/id_set.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/held_plan.h"
#include "broker/state/backlog/incoming_plan.h"
#include "broker/state/model/bridges.h"
#include "tests/broker/state/random_world.h"

#define RANDOM_BRIDGE "up"
/* It has no consumer, and is mostly full. */
#define SMALL_GROUP "shared_group/small/+/in"

/* Only listed messages may have left the window. check_resume() expects
 * all others again.
 */
static inline void forget_departed(struct known *k, struct bytes ids)
{
    struct id_set listed;
    struct id_set in_flight = {0};
    id_set_init(&listed, ids);
    bridge_add_in_flight(w->f->m[0], k->session, &in_flight);
    for (uint64_t seq = 1; seq <= k->last; seq++) {
        uint16_t id = command_delivery_id(k->base + seq);
        if (k->seqs[seq].handed && id_set_has(&listed, id)) {
            k->seqs[seq].handed = id_set_has(&in_flight, id);
        }
    }
}

static inline void record_bridge(void)
{
    char name[BRIDGE_SETTING_SIZE];
    struct buf value = {0};
    const struct bridge_record record = {.local_id = bytes_str(RANDOM_BRIDGE)};
    bridge_record_encode(&value, &record);
    const struct command cmd = {
        .type = COMMAND_SETTING,
        .setting = {bridge_setting_name(name, record.local_id),
                    buf_bytes(&value)}};
    const struct command policy = {
        .type = COMMAND_SETTING,
        .setting = {
            bytes_str(SMALL_GROUP),
            bytes_str(below(3) == 0
                          ? "max_messages=2 max_age_s=5 overflow=drop_oldest"
                          : "max_messages=2 max_age_s=5")}};
    put(1, &cmd);
    put(1, &policy);
    buf_close(&value);
}

static inline struct command incoming_deletion(void)
{
    static const char id[] = BRIDGE_INCOMING_PREFIX RANDOM_BRIDGE;
    return (struct command){.type = COMMAND_KICK,
                            .kick = {bytes_of(id, sizeof id - 1), true}};
}

static inline void end_incoming(struct fixture *f)
{
    const struct command cmd = incoming_deletion();
    while (bridge_incoming_session(f->m[0], bytes_str(RANDOM_BRIDGE)) != NULL) {
        cr_assert_not(fixture_apply(f, 1, &cmd).ignored);
        fixture_expire(f);
    }
    if (f->at.level >= BRIDGE_INCOMING_LEVEL) {
        (void)fixture_setting(f, SMALL_GROUP, "");
        (void)PUBLISH(f, .topic = "p/in", .payload = "", .retain = true);
        (void)PUBLISH(f, .topic = "s/in", .payload = "", .retain = true);
    }
}

static inline void random_incoming(void)
{
    static const char *const topics[] = {"p/a", "p/in", "s/a", "s/in"};
    struct command cmd = {.type = COMMAND_PUBLISH,
                          .publish = {.bridged = true,
                                      .client_id = bytes_str(RANDOM_BRIDGE),
                                      .message.qos = 1}};
    struct command_publish *p = &cmd.publish;
    p->wanted = below(4) == 0;
    p->expiry_s = below(3) == 0 ? (uint32_t)below(60) : NEVER;
    p->message.topic = bytes_str(topics[below(4)]);
    p->message.payload = bytes_str(below(5) == 0 ? "" : "x");
    p->message.retain = below(4) == 0;
    if (below(100) == 0) {
        cmd = incoming_deletion();
    } else if (below(20) == 0) {
        record_bridge();
    }
    put(1 + below(2), &cmd);
    flush();
    incoming_plan_grant(w->f->m[below(2)], bytes_str(RANDOM_BRIDGE),
                        w->f->at.stamp_ms);
}

static inline void random_bridge(const char *const filters[static 7])
{
    if (w->f->at.level >= BRIDGE_INCOMING_LEVEL && below(6) == 0) {
        random_incoming();
    }
    if (w->f->at.level < BRIDGE_LEVEL || below(10) != 0) {
        return;
    }
    flush();
    const struct conn *c = any_open();
    if (c == NULL) {
        return;
    }
    struct known *k = known_of(c->session);
    struct buf ids = {0};
    for (uint64_t seq = 1; seq <= k->last; seq++) {
        if (below(4) != 0) {
            buf_add_u16(&ids, command_delivery_id(k->base + seq));
        }
    }
    struct command cmd = {
        .type = COMMAND_BRIDGE,
        .bridge = {.session = c->session, .ids = buf_bytes(&ids)}};
    cmd.bridge.action =
        (enum command_bridge_action)below(COMMAND_BRIDGE_ACTIONS);
    cmd.bridge.conn = number_of(c) + (below(10) == 0);
    cmd.bridge.text = bytes_str(filters[below(7)]);
    put(c->node, &cmd);
    flush();
    forget_departed(k, buf_bytes(&ids));
    held_plan_grant(w->f->m[0], c->session, w->f->at.stamp_ms + 1000, 2);
    buf_close(&ids);
}

#endif
