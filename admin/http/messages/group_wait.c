#include "admin/http/messages/group_wait.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

const char *wait_reason_name(enum wait_reason reason)
{
    static const char *const names[WAIT_REASONS] = {
        [WAIT_NO_CONSUMER] = "no_consumer",
        [WAIT_CONSUMERS_BUSY] = "consumers_busy",
        [WAIT_PAUSED] = "paused",
        [WAIT_RATE_LIMIT] = "rate_limit",
        [WAIT_MAX_INFLIGHT] = "max_inflight",
        [WAIT_BLOCKED_KEYS] = "blocked_keys",
        [WAIT_RETRY_DELAY] = "retry_delay",
        [WAIT_DISK_SPACE] = "disk_space",
        [WAIT_QOS0_CONSUMERS] = "qos0_consumers",
    };
    assert((unsigned)reason < WAIT_REASONS);
    return names[reason];
}

const char *wait_remedy(char out[WAIT_REMEDY_SIZE], enum wait_reason reason,
                        const struct share_policy *p)
{
    switch (reason) {
    case WAIT_NO_CONSUMER:
        return "no consumer that may receive the jobs is online; start one, or "
               "check its permissions";
    case WAIT_CONSUMERS_BUSY:
        return p->strategy == SHARE_STICKY
                   ? "the active consumer is busy (strategy=sticky); check "
                     "that it acknowledges, or choose another strategy"
                   : "all consumers are busy; check that they acknowledge, or "
                     "add consumers; if one waits for a batch or has idle "
                     "threads, set prefetch to the jobs that it takes at once; "
                     "if long jobs hold up short ones, set prefetch=1";
    case WAIT_PAUSED:
        return "the group is paused; continue with avocetctl queues resume";
    case WAIT_RATE_LIMIT:
        (void)snprintf(out, WAIT_REMEDY_SIZE,
                       "the rate is at its limit (rate_messages=%" PRIu32
                       " rate_period_s=%" PRIu32 "); raise rate_messages",
                       p->rate_messages, p->rate_period_s);
        return out;
    case WAIT_MAX_INFLIGHT:
        (void)snprintf(
            out, WAIT_REMEDY_SIZE,
            "the jobs in flight are at their limit (max_inflight=%" PRIu32
            "); check that the consumers acknowledge, or raise it",
            p->max_inflight);
        return out;
    case WAIT_BLOCKED_KEYS:
        (void)snprintf(
            out, WAIT_REMEDY_SIZE,
            "jobs wait for their keys (ordered=%s max_inflight_per_key=%" PRIu32
            " strategy=%s); find them with avocetctl queues keys, and spread "
            "the jobs over more keys",
            p->ordered ? "true" : "false", p->max_inflight_per_key,
            share_strategy_name(p->strategy));
        return out;
    case WAIT_RETRY_DELAY:
        (void)snprintf(out, WAIT_REMEDY_SIZE,
                       "failed jobs wait for their retry (retry_min_s=%" PRIu32
                       "); correct the cause, and end the delay with avocetctl "
                       "queues retry",
                       p->retry_min_s);
        return out;
    case WAIT_DISK_SPACE:
        return "its jobs become dead letters, and the disks are full; correct "
               "the cause, and delete or replay its dead letters, or add disk "
               "space";
    case WAIT_QOS0_CONSUMERS:
        return "its consumers have subscribed at QoS 0, and so get no stored "
               "jobs; subscribe at QoS 1, or set allow_qos0=true if jobs may "
               "be lost";
    case WAIT_NONE:
    case WAIT_REASONS:
        break;
    }
    return NULL;
}
