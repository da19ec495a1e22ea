#include "broker/session/publish/refusal_pace.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/session/core/host_state.h"

/* Logins with the same hash share their rate. */
#define LOGIN_SLOTS 4096U
/* Up to this size, a connection waits only until its own last message is paid
 * for, so the login's connections take turns. A larger message waits for all of
 * them, or a client could pass by connecting again. */
#define SMALL_BYTES 4096U

/* The time in microseconds at which the login has paid for all its messages of
 * this kind. */
static uint64_t *clock_of(const struct session *s, size_t bytes)
{
    struct host_state *st = host_state(s->host);
    if (st->refusal_clocks == NULL) {
        st->refusal_clocks = mem_zalloc(LOGIN_SLOTS, 2 * sizeof(uint64_t));
    }
    struct bytes name = session_username(s);
    size_t slot = hash_bytes(name.p, name.len) % LOGIN_SLOTS;
    return &st->refusal_clocks[2 * slot + (bytes > SMALL_BYTES)];
}

static uint64_t due_ms_of(uint64_t clock_us)
{
    return saturating_sub(clock_us / 1000, REFUSAL_BURST_MS);
}

bool refusal_pace_admits(struct session *s, size_t bytes)
{
    struct session_extra *x = session_extra(s);
    x->refusal_wait_ms = bytes > SMALL_BYTES ? due_ms_of(*clock_of(s, bytes))
                                             : x->refusal_due_ms;
    return s->host->now_ms >= x->refusal_wait_ms;
}

void refusal_pace_charge(struct session *s, size_t bytes)
{
    uint64_t *clock_us = clock_of(s, bytes);
    uint64_t cost = bytes + REFUSAL_COST_BYTES + session_client_id(s).len +
                    session_username(s).len;
    *clock_us = max_u64(*clock_us, s->host->now_ms * 1000) +
                cost * 1000000 / REFUSAL_BYTES_PER_S;
    if (bytes <= SMALL_BYTES) {
        session_extra(s)->refusal_due_ms = due_ms_of(*clock_us);
    }
}
