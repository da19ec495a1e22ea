#include "broker/state/quota/session_charge.h"

static void add(struct holdings *hs, const struct session_charge *c,
                int64_t sign)
{
    holdings_add(hs, c->holder, c->unlogged ? USE_LOCAL_MEMORY : USE_MEMORY,
                 sign * c->bytes);
    holdings_add(hs, c->holder, c->unlogged ? USE_LOCAL_SESSIONS : USE_SESSIONS,
                 sign * c->counts);
    holdings_add(hs, c->holder, USE_RECEIVERS, sign * c->receives);
    holdings_add(hs, c->holder, USE_LOCAL_MEMORY, sign * c->local_bytes);
}

void session_charge_set(struct holdings *hs, struct session_charge *charge,
                        struct session_charge next)
{
    add(hs, charge, -1);
    add(hs, &next, 1);
    (void)holder_ref(next.holder);
    holdings_release(hs, charge->holder);
    *charge = next;
}
