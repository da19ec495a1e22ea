/* Simulated nodes have their own implementation of broker/auth/access.h,
 * without plugins and therefore without bridges. Instead, the topics of an
 * ordinary QoS 1 session are held now and then. It must still get every
 * message.
 */
#include "tests/sim/sim_mqtt.h"

#include "base/hash.h"
#include "broker/auth/access.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/held_plan.h"
#include "broker/state/model/bridges.h"

static bool find_session(const struct machine *m, struct machine_session *out)
{
    return machine_level(m) >= BRIDGE_LEVEL &&
           machine_session_get(m, bytes_str(mq_roles[0].id), out);
}

struct listing {
    struct mq_shared *shared;
    struct buf ids;
};

static bool list_id(void *ctx, const struct machine_queued *q)
{
    struct listing *l = ctx;
    struct reader payload = reader_of(message_payload(q->message));
    uint64_t number = reader_u64(&payload);
    if (q->inflight && number != 0) {
        mq_message(l->shared, number)->set_aside = true;
        buf_add_u16(&l->ids, command_delivery_id(q->seq));
    }
    return q->inflight;
}

/* The command has an effect only if this node has the connection. */
void mq_bridge_hold(struct mq_node *n)
{
    const struct machine *m = replica_machine(n->replica);
    struct machine_session s;
    struct listing l = {.shared = n->shared};
    if (find_session(m, &s) && s.inflight > 0 &&
        hash_stable(bridge_position(m), "", 0) % 8 == 0) {
        machine_queue_list(m, s.id, 0, list_id, &l);
        mq_submit(n, &(struct command){.type = COMMAND_BRIDGE,
                                       .bridge = {.action = COMMAND_BRIDGE_HOLD,
                                                  .session = s.id,
                                                  .conn = s.conn,
                                                  .ids = buf_bytes(&l.ids)}});
    }
    buf_close(&l.ids);
}

void mq_bridge_return(struct mq_node *n)
{
    struct machine *m = replica_machine(n->replica);
    struct machine_session s;
    if (replica_leads(n->replica) && find_session(m, &s)) {
        held_plan_grant(m, s.id, replica_now_ms(n->replica), 1);
    }
}

bool access_has_bridges(const struct access *a)
{
    return false;
}

bool access_poll_bridges(struct access *a, const struct bridge_node *node)
{
    return true;
}

void access_hold_logins(struct access *a, bool hold)
{
}
