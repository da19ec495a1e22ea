#include "broker/session/publish/refusal_pace.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/limits/user_connections.h"
#include "broker/session/core/host_state.h"

#include <stdatomic.h>

/* Logins with the same hash share their rate. */
#define LOGIN_SLOTS (USER_CONNECTIONS_CLOCKS / 2)
/* Up to this size, a connection waits only until its own last message is paid
 * for, so the login's connections take turns. A larger message waits for all of
 * them, or a client could pass by connecting again. */
#define SMALL_BYTES 4096U

/* The time in microseconds at which the login has paid for all its messages of
 * this kind. */
static _Atomic uint64_t *clock_of(const struct session *s, size_t bytes)
{
    struct host_state *st = host_state(s->host);
    if (s->host->users == NULL && st->refusal_clocks == NULL) {
        st->refusal_clocks =
            mem_zalloc(USER_CONNECTIONS_CLOCKS, sizeof *st->refusal_clocks);
    }
    _Atomic uint64_t *clocks = s->host->users != NULL
                                   ? user_connections_clocks(s->host->users)
                                   : st->refusal_clocks;
    struct bytes name = session_username(s);
    size_t slot = hash_bytes(name.p, name.len) % LOGIN_SLOTS;
    return &clocks[2 * slot + (bytes > SMALL_BYTES)];
}

static uint64_t due_ms_of(uint64_t clock_us)
{
    return saturating_sub(clock_us / 1000, REFUSAL_BURST_MS);
}

bool refusal_pace_admits(struct session *s, size_t bytes)
{
    struct session_extra *x = session_extra(s);
    x->refusal_wait_ms = bytes > SMALL_BYTES
                             ? due_ms_of(atomic_load(clock_of(s, bytes)))
                             : x->refusal_due_ms;
    return s->host->now_ms >= x->refusal_wait_ms;
}

void refusal_pace_charge(struct session *s, size_t bytes)
{
    _Atomic uint64_t *clock_us = clock_of(s, bytes);
    uint64_t cost = bytes + REFUSAL_COST_BYTES + session_client_id(s).len +
                    session_username(s).len;
    uint64_t before_us = atomic_load(clock_us);
    uint64_t after_us = 0;
    do {
        after_us = max_u64(before_us, s->host->now_ms * 1000) +
                   cost * 1000000 / REFUSAL_BYTES_PER_S;
    } while (!atomic_compare_exchange_weak(clock_us, &before_us, after_us));
    if (bytes <= SMALL_BYTES) {
        session_extra(s)->refusal_due_ms = due_ms_of(after_us);
    }
}
