#include "broker/replica/shortage.h"

#include "base/saturating.h"

#include <assert.h>
#include <stddef.h>

/* The least that a node sets aside. It stands for another node's reserve, whose
 * rest is unknown here. */
#define LEAST_RESERVE_BYTES (8U << 20)
#define DISK_PART_DIVISOR   8U  /* of the reserve */
#define MEMORY_PART_DIVISOR 64U /* of the memory limit */

static bool leaves_half_the_reserve(const struct shortage_facts *f,
                                    uint64_t size)
{
    return f->disk_available >= f->disk_reserve / 2 + size;
}

/* Like results, payments owe no more than the state has really grown. Those
 * that have only moved from memory to disk still count. */
static void refill_payments(struct payment_account *account,
                            const struct shortage_facts *f)
{
    uint64_t growth = 0;
    for (enum shortage_resource i = 0; i < SHORTAGE_RESOURCES; i++) {
        if (!account->is_open) {
            account->baseline[i] = f->stored[i];
        }
        if (i == SHORTAGE_DISK || f->lacks[i]) {
            growth = max_u64(growth, saturating_sub(f->stored[i] + f->unapplied,
                                                    account->baseline[i]));
        }
    }
    account->is_open = true;
    account->drawn = min_u64(account->drawn, growth);
}

/* Payments also get a small allowance beyond the memory limit, which a
 * checkpoint's buffers can reach for a moment. */
static bool admits_payment(struct shortage_ledger *ledger,
                           const struct shortage_facts *f, uint64_t size)
{
    if (!leaves_half_the_reserve(f, size)) {
        return false;
    }
    uint64_t allowance = LEAST_RESERVE_BYTES;
    if (f->memory_used + size > f->memory_limit) {
        allowance = f->memory_limit / MEMORY_PART_DIVISOR;
    } else if (f->is_local) {
        return true;
    }
    refill_payments(&ledger->payments, f);
    if (ledger->payments.drawn + size > allowance) {
        return false;
    }
    ledger->payments.drawn += size;
    ledger->newly_drawn += size;
    return true;
}

/* ---- results */

/* For all nodes together. */
static uint64_t result_allowance(const struct shortage_facts *f,
                                 enum shortage_resource resource)
{
    uint64_t bytes =
        resource == SHORTAGE_DISK
            ? min_u64(f->disk_available, f->disk_reserve) / DISK_PART_DIVISOR
            : f->memory_limit / MEMORY_PART_DIVISOR;
    return f->is_local ? bytes : min_u64(bytes, LEAST_RESERVE_BYTES / 2);
}

/* A finished job frees no memory for long: the next one takes its place. */
static uint64_t growth_by(const struct result_footprint *result,
                          enum shortage_resource resource)
{
    return resource == SHORTAGE_MEMORY && result->stays_in_memory
               ? result->added
               : saturating_sub(result->added, result->freed);
}

void shortage_note_payment(struct shortage_ledger *ledger, uint64_t added)
{
    for (enum shortage_resource i = 0; i < SHORTAGE_RESOURCES; i++) {
        ledger->results[i].paid += added;
    }
}

/* Results owe no more than the state has really grown, so freed space refills
 * their allowance. */
static void refill(struct result_account *account, uint64_t stored,
                   uint64_t unapplied)
{
    if (!account->is_open) {
        *account = (struct result_account){.is_open = true, .baseline = stored};
    }
    account->paid =
        min_u64(account->paid, saturating_sub(stored, account->baseline));
    account->drawn = min_u64(
        account->drawn, saturating_sub(stored + unapplied, account->baseline));
}

/* Each node has an equal share, which a single result may exceed while the
 * state has not grown. Results that are larger than their jobs leave half to
 * the smaller ones, which may free more than was estimated. */
static bool has_room(const struct result_account *account,
                     const struct shortage_facts *f,
                     const struct result_footprint *result,
                     enum shortage_resource resource)
{
    uint64_t allowance =
        result_allowance(f, resource) / (result->added > result->job ? 2 : 1);
    bool is_first =
        account->drawn == 0 && f->stored[resource] <= account->baseline;
    return account->drawn + growth_by(result, resource) <=
           (is_first ? allowance : allowance / f->nodes);
}

static bool admits_result(struct shortage_ledger *ledger,
                          const struct shortage_facts *f,
                          const struct result_footprint *result)
{
    uint64_t growth[SHORTAGE_RESOURCES] = {0};
    for (enum shortage_resource i = 0; i < SHORTAGE_RESOURCES; i++) {
        growth[i] = f->lacks[i] ? growth_by(result, i) : 0;
        if (growth[i] == 0) {
            continue;
        }
        refill(&ledger->results[i], f->stored[i], f->unapplied);
        /* Waiting payments hide the refill, and may be the very jobs that need
         * it. So they do not count for a result whose queues are empty. They
         * do for others, which would replace each payment that is consumed. */
        struct result_account account = ledger->results[i];
        if (result->is_awaited) {
            account.baseline += account.paid;
            refill(&account, f->stored[i], f->unapplied);
        }
        if (!has_room(&account, f, result, i)) {
            return false;
        }
    }
    for (enum shortage_resource i = 0; i < SHORTAGE_RESOURCES; i++) {
        ledger->results[i].drawn += growth[i];
    }
    ledger->newly_drawn +=
        max_u64(growth[SHORTAGE_DISK], growth[SHORTAGE_MEMORY]);
    return true;
}

/* ---- the decisions */

bool shortage_admits_message(struct shortage_ledger *ledger,
                             const struct shortage_facts *facts,
                             const struct shortage_message *message)
{
    assert(facts->lacks[SHORTAGE_DISK] || facts->lacks[SHORTAGE_MEMORY]);
    assert(facts->nodes > 0);
    assert(message->kind != CLASS_RESULT || message->result != NULL);
    return (message->kind == CLASS_PAYMENT &&
            admits_payment(ledger, facts, message->size)) ||
           (message->result != NULL &&
            admits_result(ledger, facts, message->result));
}

bool shortage_admits_session(const struct shortage_facts *facts)
{
    return facts->lacks[SHORTAGE_DISK] && leaves_half_the_reserve(facts, 0);
}

uint64_t shortage_timeout_allowance(uint64_t disk_reserve)
{
    return max_u64(disk_reserve / DISK_PART_DIVISOR, LEAST_RESERVE_BYTES / 2);
}
