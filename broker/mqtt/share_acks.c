#include "broker/mqtt/share_acks.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/stream_filter.h"

/* A policy for many $share groups may cover some that only spread a load. */
static bool is_declared_queue(const struct share_policy *p, struct bytes group,
                              struct bytes own_words)
{
    char error[256];
    struct share_policy own = share_policy_default();
    (void)share_policy_apply(&own, own_words, error);
    return bytes_equal_str(group, "$queue") ? p->declared || own.durable
                                            : own.declared || own.durable;
}

/* Would it break the policy if a job that still runs were delivered again? */
static bool needs_exclusive_jobs(const struct share_policy *p)
{
    return p->ordered || p->strategy == SHARE_STICKY || p->max_inflight != 0 ||
           p->max_inflight_per_key != 0 || p->max_deliveries == 1 ||
           p->latest_only;
}

void share_acks_apply(struct share_policy *p, struct bytes group,
                      struct bytes filter, struct bytes own_words,
                      uint32_t level)
{
    /* A sink has no members, and a stream keeps its readers' messages. */
    bool has_jobs = !p->sink && !p->stream && !stream_is_named_by(filter);
    p->bars_qos0 = level >= QOS0_MEMBERS_LEVEL && has_jobs && !p->allow_qos0 &&
                   is_declared_queue(p, group, own_words);
    p->default_ack_timeout = level >= DEFAULT_ACK_TIMEOUT_LEVEL && has_jobs &&
                             (p->named & SHARE_ACK_TIMEOUT) == 0 &&
                             !needs_exclusive_jobs(p);
}
