/* The state machine refuses an OPEN if the session is another user's. This node
 * decides from its own copy of the state in two cases:
 *
 * - The session is a bridge's, which no option opens to a client.
 * - A cluster of one keeps transient sessions out of the log, so applying an
 *   entry must not look at them.
 *
 * It also returns an OPEN with `may_inherit` to its worker, for the plugins. */
#include "base/hash.h"
#include "broker/mqtt/levels.h"
#include "broker/replica/internal.h"

unsigned *replica_opens_in_flight(struct replica *r, struct bytes client_id)
{
    uint64_t hash = hash_bytes(client_id.p, client_id.len);
    return &r->opens_in_flight[hash % REPLICA_OPEN_BUCKETS];
}

static bool add_filter(void *list, const struct machine_subscription *s)
{
    command_filter_put(
        list, &(struct command_filter){.full = s->full, .qos = s->qos});
    return true;
}

/* Puts the subscriptions that the OPEN would inherit into `x`. True if they are
 * those that its worker has authorized already. */
static bool list_subscriptions(const struct replica *r,
                               const struct machine_session *s,
                               struct exchange_command *x)
{
    struct buf list = {0};
    if (s->durable) {
        machine_subscriptions_list(r->machine, s->id, add_filter, &list);
    }
    bool same = bytes_equal(buf_bytes(&list), buf_bytes(&x->subscriptions));
    buf_close(&x->subscriptions);
    x->subscriptions = list;
    return same;
}

/* `c` may point into the present command. */
static void replace_command(struct exchange_command *x, const struct command *c)
{
    struct buf changed = {0};
    command_encode(&changed, c);
    buf_close(&x->command);
    x->command = changed;
}

void replica_owner_downgrade(const struct replica *r,
                             struct exchange_command *x)
{
    struct reader reader = reader_of(buf_bytes(&x->command));
    struct command c;
    if (machine_level(r->machine) < CHECKED_SESSIONS_LEVEL &&
        command_next(&reader, &c) == 1 && c.type == COMMAND_OPEN) {
        c.open.name_checked = false;
        c.open.respects_owner = false;
        replace_command(x, &c);
    }
}

bool replica_owner_is_bridge(const struct replica *r,
                             const struct exchange_command *x)
{
    struct reader reader = reader_of(buf_bytes(&x->command));
    struct command c;
    struct machine_session s;
    return !x->own_bridge && command_next(&reader, &c) == 1 &&
           c.type == COMMAND_OPEN &&
           machine_session_get(r->machine, c.open.client_id, &s) && s.is_bridge;
}

bool replica_owner_takes(struct replica *r, struct exchange_command *x)
{
    struct reader reader = reader_of(buf_bytes(&x->command));
    struct command c;
    if (command_next(&reader, &c) != 1 || c.type != COMMAND_OPEN) {
        return false;
    }
    uint64_t now_ms = replica_now_ms(r);
    struct machine_session s = {0};
    bool exists = machine_session_get(r->machine, c.open.client_id, &s);
    if (s.unlogged && machine_forbids_open(r->machine, &c.open, now_ms)) {
        replica_refuse(r, x->conn, REASON_NOT_AUTHORIZED);
        exchange_free(&x->item);
        return true;
    }
    if (!x->may_inherit) {
        return false;
    }
    bool other = machine_has_other_user(r->machine, &c.open, now_ms);
    bool forbidden = machine_forbids_open(r->machine, &c.open, now_ms);
    bool imported_without_user =
        exists && s.connected_ms == 0 && s.username.len == 0;
    bool inherits = imported_without_user || (other && !forbidden);
    if (inherits && !list_subscriptions(r, &s, x)) {
        x->item.type = EXCHANGE_INHERIT;
        replica_post(r, x->worker, &x->item);
        return true;
    }
    /* The log may have a session that this node does not know yet. The flag
     * keeps a client from inheriting that one without a check. */
    if (!c.open.same_user && (!other || forbidden)) {
        c.open.same_user = true;
        replace_command(x, &c);
    }
    return false;
}
