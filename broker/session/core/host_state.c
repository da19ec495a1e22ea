#include "broker/session/core/host_state.h"

#include "base/clock.h"
#include "broker/session/session.h"

bool host_has_lease(const struct session_host *h)
{
    return atomic_load_explicit(h->lease, memory_order_acquire) >
           clock_boot_ms();
}
