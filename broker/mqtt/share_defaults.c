#include "broker/mqtt/share_defaults.h"

/* Giving up on a job must neither lose it nor let later ones of its key pass.
 */
static bool may_give_up(const struct share_policy *p)
{
    return p->keep_dead_letters && !p->ordered;
}

void share_defaults_apply(struct share_policy *p, struct bytes group)
{
    unsigned retries = SHARE_MAX_DELIVERIES | SHARE_RETRY_MIN;
    unsigned offered = SHARE_LINGER | (may_give_up(p) ? retries : 0U);
    p->defaults = (uint8_t)(offered & ~(unsigned)p->named);
    p->has_defaults = true;
    p->queue = bytes_equal_str(group, "$queue");
    if (!p->queue) {
        return;
    }
    if (share_is_default(p, SHARE_LINGER)) {
        p->linger_s = SHARE_DEFAULT_LINGER_S;
    }
    if (share_is_default(p, SHARE_MAX_DELIVERIES)) {
        p->max_deliveries = SHARE_DEFAULT_DELIVERIES;
    }
    if (share_is_default(p, SHARE_RETRY_MIN)) {
        p->retry_min_s = SHARE_DEFAULT_RETRY_MIN_S;
    }
}
