/* BRIDGE commands for any session, whatever it has in flight. */
#ifndef TESTS_BROKER_STATE_BRIDGES_RANDOM_BRIDGE_H
#define TESTS_BROKER_STATE_BRIDGES_RANDOM_BRIDGE_H

#include "broker/mqtt/id_set.h"
#include "broker/state/backlog/held_plan.h"
#include "broker/state/model/bridges.h"
#include "tests/broker/state/random_world.h"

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

static inline void random_bridge(const char *const filters[static 7])
{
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
