/* The history is trimmed from the front, so it cannot spare one tenant. A
 * smaller reserve therefore takes a copy of each tenant's first records of a
 * day. This file decides which. Tenants are counted by a hash of their names,
 * so that the state has a fixed size. Pure. */
#ifndef BROKER_STATE_QUOTA_HISTORY_BUDGET_H
#define BROKER_STATE_QUOTA_HISTORY_BUDGET_H

#include "base/bytes.h"

#define HISTORY_BUDGET_SLOTS 1024U
/* The reserve holds the budgets of so many days. */
#define HISTORY_BUDGET_DAYS 4U
/* For one tenant and day. It bounds what the copies cost a busy one. */
#define HISTORY_BUDGET_TENANT_BYTES (2U << 20)

/* Zero-initialised is empty and valid. */
struct history_budget {
    uint64_t day; /* of cluster time, from 1 */
    uint64_t kept_bytes;
    uint64_t written_bytes[HISTORY_BUDGET_SLOTS];
};

uint32_t history_budget_slot(struct bytes tenant);
/* Counts a record. True if it is to be copied: its tenant is then within
 * `share` percent of what the others leave of the day's budget. */
bool history_budget_admit(struct history_budget *b, uint32_t slot,
                          uint64_t bytes, uint64_t reserve_bytes,
                          unsigned share, uint64_t now_ms);

/* An empty budget takes no bytes. Decoding reads to the end, or fails `r`. */
void history_budget_encode(struct buf *out, const struct history_budget *b);
void history_budget_decode(struct reader *r, struct history_budget *b);

#endif
