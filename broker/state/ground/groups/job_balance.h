/* The bytes of a group's recently completed jobs, less those of its new dead
 * letters. While it is negative, delivering jobs frees no disk space. It is not
 * replicated, so apply must not read it. Pure. */
#ifndef BROKER_STATE_GROUND_GROUPS_JOB_BALANCE_H
#define BROKER_STATE_GROUND_GROUPS_JOB_BALANCE_H

#include <stdint.h>

/* Older jobs are forgotten beyond this, in either direction. */
#define JOB_BALANCE_BYTES_MAX (INT64_C(256) << 10)

static inline void job_balance_add(int64_t *balance, int64_t bytes)
{
    int64_t sum = *balance + bytes;
    sum = sum < JOB_BALANCE_BYTES_MAX ? sum : JOB_BALANCE_BYTES_MAX;
    *balance = sum > -JOB_BALANCE_BYTES_MAX ? sum : -JOB_BALANCE_BYTES_MAX;
}

#endif
