#include "broker/session/containers/ledger.h"

#include <assert.h>
#include <stdatomic.h>

/* An empty table with more slots than this is freed. */
#define HOLDERS_KEPT_SLOTS 4096u

static _Atomic size_t process_total;

void ledger_sync(struct ledger *l)
{
    size_t change = l->bytes - l->synced; /* wraps around for a decrease */
    l->synced = l->bytes;
    l->total = change == 0
                   ? atomic_load_explicit(&process_total, memory_order_relaxed)
                   : atomic_fetch_add_explicit(&process_total, change,
                                               memory_order_relaxed) +
                         change;
    l->pressure = l->limit != 0 && l->total > l->limit / 2;
}

static uintptr_t holds_of(const struct ledger *l, const struct message *m)
{
    return (uintptr_t)u64map_get(&l->holders, (uintptr_t)m);
}

static void set_holds(struct ledger *l, const struct message *m, uintptr_t n)
{
    (void)u64map_put(&l->holders, (uintptr_t)m, (void *)n);
}

void ledger_hold(struct ledger *l, const struct message *m)
{
    uintptr_t holds = holds_of(l, m);
    set_holds(l, m, holds + 1);
    if (holds == 0) {
        ledger_add(l, ledger_cost(m));
    }
}

void ledger_release(struct ledger *l, const struct message *m)
{
    uintptr_t holds = holds_of(l, m);
    assert(holds > 0);
    if (holds > 1) {
        set_holds(l, m, holds - 1);
        return;
    }
    (void)u64map_remove(&l->holders, (uintptr_t)m);
    ledger_subtract(l, ledger_cost(m));
    if (l->holders.count == 0 && l->holders.cap > HOLDERS_KEPT_SLOTS) {
        u64map_close(&l->holders);
    }
}

bool ledger_exceeds(const struct ledger *l, size_t bytes, unsigned workers)
{
    assert(workers > 0);
    return l->limit != 0 && l->total > bytes && l->synced >= l->total / workers;
}

void ledger_close(struct ledger *l)
{
    assert(l->bytes == 0 && l->holders.count == 0);
    ledger_sync(l);
    u64map_close(&l->holders);
}
