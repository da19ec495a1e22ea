/* Charges a session to its user. Owner: the machine's thread. */
#ifndef BROKER_STATE_QUOTA_SESSION_CHARGE_H
#define BROKER_STATE_QUOTA_SESSION_CHARGE_H

#include "broker/state/ground/store/holdings.h"

/* Estimated memory. A connection's buffers are not included. */
#define SESSION_PRICE_BYTES 900U
#define MEMBER_PRICE_BYTES  1000U
static inline uint64_t subscription_price(struct bytes filter)
{
    return 600 + 3 * (uint64_t)filter.len;
}

/* Zero-initialised, it charges nothing. Sizes stop at SESSION_CHARGE_MAX. */
#define SESSION_CHARGE_MAX 0x1FFFFFFFU
struct session_charge {
    struct holder *holder;
    uint32_t bytes : 29;
    uint32_t counts : 1;   /* among the sessions */
    uint32_t receives : 1; /* it can have a backlog */
    uint32_t unlogged
        : 1; /* a cluster of one has kept its OPEN out of the log */
    uint32_t local_bytes; /* of the subscriptions that only its node knows */
};

/* Replaces the charge, which keeps a reference to its holder. */
void session_charge_set(struct holdings *hs, struct session_charge *charge,
                        struct session_charge next);

struct machine;
/* Adds to local_bytes. Does nothing if there is no such session. */
void machine_charge_locally(struct machine *m, uint64_t session, int64_t bytes);
/* NULL if there is no such session. */
const struct session_charge *machine_session_charge(const struct machine *m,
                                                    uint64_t session);

#endif
