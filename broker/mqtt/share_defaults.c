#include "broker/mqtt/share_defaults.h"

#include "broker/mqtt/levels.h"

/* A job that is never given up runs again within this time of a repair. */
#define ENDLESS_RETRY_MAX_S 60U

/* Giving up on a job must neither lose it nor let later ones of its key pass.
 */
static bool may_give_up(const struct share_policy *p)
{
    return p->keep_dead_letters && !p->ordered;
}

/* The oldest job goes first, so without a back-off a few jobs that keep failing
 * fill every window. */
static bool needs_backoff(const struct share_policy *p)
{
    return p->queue || (p->ordered && p->on_reject == SHARE_ON_REJECT_RETRY);
}

/* Each of these keywords says whether the group is durable. */
static bool names_durability(const struct share_policy *p)
{
    return p->declared || (p->named & (SHARE_DURABLE | SHARE_LINGER)) != 0;
}

void share_defaults_apply(struct share_policy *p, struct bytes group,
                          uint32_t level)
{
    p->has_defaults = true;
    p->lasting = bytes_equal_str(group, "$queue");
    p->queue = p->lasting || level >= SHARED_QUEUES_LEVEL;
    p->durable_by_default = p->queue && !p->lasting && !names_durability(p);
    unsigned offered = SHARE_LINGER;
    if (may_give_up(p)) {
        offered |= SHARE_MAX_DELIVERIES | SHARE_RETRY_MIN;
    } else if (needs_backoff(p)) {
        offered |= SHARE_RETRY_MIN;
    }
    p->defaults = (uint8_t)(offered & ~(unsigned)p->named);
    if (p->lasting && share_is_default(p, SHARE_LINGER)) {
        p->linger_s = SHARE_DEFAULT_LINGER_S;
    }
    if (p->queue && share_is_default(p, SHARE_MAX_DELIVERIES)) {
        p->max_deliveries = SHARE_DEFAULT_DELIVERIES;
    }
    if (needs_backoff(p) && share_is_default(p, SHARE_RETRY_MIN)) {
        p->retry_min_s = SHARE_DEFAULT_RETRY_MIN_S;
        if (!may_give_up(p) && p->retry_max_s == 0) {
            p->retry_max_s = ENDLESS_RETRY_MAX_S;
        }
    }
}

void share_defaults_promote(struct share_policy *p, bool is_job_queue,
                            uint32_t level)
{
    if ((is_job_queue || p->durable) && !p->sink && !p->stream &&
        !p->private_reader) {
        share_defaults_apply(p, bytes_str("$queue"), level);
    }
}
