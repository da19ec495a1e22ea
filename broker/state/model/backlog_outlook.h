/* Which bound a backlog will reach next, for the warnings that precede a loss.
 * admission.h has the rules. Pure. */
#ifndef BROKER_STATE_MODEL_BACKLOG_OUTLOOK_H
#define BROKER_STATE_MODEL_BACKLOG_OUTLOOK_H

#include <stdbool.h>
#include <stdint.h>

/* The marks of admission.h from which a leftover, a dormant queue, and any
 * other unused receiver can skip messages. */
#define BACKLOG_LEFTOVER_PERCENT 40U
#define BACKLOG_DORMANT_PERCENT  55U
#define BACKLOG_UNUSED_PERCENT   70U
/* From DISK_SHARES_LEVEL on, the last two have shares of this percentage. */
#define BACKLOG_SKIP_PERCENT 85U

/* A bound is near if the backlogs would reach it by growing this much. */
static inline uint64_t backlog_grown(uint64_t size)
{
    return size + size / 5;
}

enum backlog_risk {
    BACKLOG_RISK_NONE,
    BACKLOG_RISK_CLUSTER, /* a mark of queue_disk_max */
    BACKLOG_RISK_TENANT,  /* a mark of its tenant's max_disk */
    BACKLOG_RISK_OWN,     /* backlog_bytes_max */
    BACKLOG_RISK_STREAM,  /* the streams' share of queue_disk_max */
    BACKLOG_RISKS
};

struct backlog_outlook {
    enum backlog_risk risk; /* the bound that is near, or reached */
    bool is_skipped;        /* it misses new messages already */
    uint64_t bytes;         /* in memory and on disk */
};

#endif
