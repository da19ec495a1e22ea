#include "broker/replica/shortage.h"

#include "base/saturating.h"

#include <assert.h>
#include <stddef.h>

/* For payments, if another node lacks memory: what it has left is unknown. */
#define REMOTE_ALLOWANCE_BYTES (8U << 20)
#define MEMORY_PART_DIVISOR    64U /* of the memory limit */

/* ---- the disk */

/* The other nodes may have as much in flight. */
static bool fits_disk(const struct shortage_facts *f, enum disk_class kind,
                      uint64_t bytes)
{
    return f->unapplied * f->nodes + bytes <= disk_budget_spare(f->disk, kind);
}

/* A payment may cross its floor. Otherwise a large one could be refused while
 * its time-out can still fire. */
static bool payment_fits_disk(const struct shortage_facts *f, uint64_t size)
{
    return disk_budget_spare(f->disk, DISK_PAYMENT) > 0 &&
           fits_disk(f, DISK_DEAD_LETTER, size);
}

/* ---- the memory */

/* Like results, payments owe no more than the state has really grown. Those
 * that have only moved from memory to disk still count. */
static void refill_payments(struct payment_account *account,
                            const struct shortage_facts *f)
{
    if (!account->is_open) {
        *account = (struct payment_account){
            .is_open = true, .stored = f->stored, .resident = f->resident};
    }
    uint64_t growth =
        max_u64(saturating_sub(f->stored + f->unapplied, account->stored),
                saturating_sub(f->resident + f->unapplied, account->resident));
    account->drawn = min_u64(account->drawn, growth);
}

/* Payments also get a small allowance beyond the memory limit, which a
 * checkpoint's buffers can reach for a moment. */
static bool draws_payment(struct payment_account *account,
                          const struct shortage_facts *f, uint64_t size)
{
    uint64_t allowance = REMOTE_ALLOWANCE_BYTES;
    if (f->memory_used + size > f->memory_limit) {
        allowance = f->memory_limit / MEMORY_PART_DIVISOR;
    } else if (f->is_local) {
        return true;
    }
    refill_payments(account, f);
    if (account->drawn + size > allowance) {
        return false;
    }
    account->drawn += size;
    return true;
}

void shortage_note_payment(struct shortage_ledger *ledger, uint64_t added)
{
    ledger->results.paid += added;
}

/* Results owe no more than the state has really grown, so freed memory refills
 * their allowance. */
static void refill(struct result_account *account,
                   const struct shortage_facts *f)
{
    if (!account->is_open) {
        *account =
            (struct result_account){.is_open = true, .baseline = f->resident};
    }
    account->paid =
        min_u64(account->paid, saturating_sub(f->resident, account->baseline));
    account->drawn =
        min_u64(account->drawn,
                saturating_sub(f->resident + f->unapplied, account->baseline));
}

/* Each node has an equal share, which a single result may exceed while the
 * state has not grown. Results that are larger than their jobs leave half to
 * the smaller ones, which may free more than was estimated. */
static bool draws_result(struct result_account *results,
                         const struct shortage_facts *f,
                         const struct result_footprint *result, uint64_t growth)
{
    refill(results, f);
    /* Waiting payments hide the refill, and may be the very jobs that need it.
     * So they do not count for a result whose queues are empty. They do for
     * others, which would replace each payment that is consumed. */
    struct result_account account = *results;
    if (result->is_awaited) {
        account.baseline += account.paid;
        refill(&account, f);
    }
    uint64_t allowance = f->memory_limit / MEMORY_PART_DIVISOR;
    if (!f->is_local) {
        allowance = min_u64(allowance, REMOTE_ALLOWANCE_BYTES / 2);
    }
    allowance /= result->added > result->job ? 2 : 1;
    bool is_first = account.drawn == 0 && f->resident <= account.baseline;
    if (account.drawn + growth >
        (is_first ? allowance : allowance / f->nodes)) {
        return false;
    }
    results->drawn += growth;
    return true;
}

/* ---- the decisions */

static bool admits_payment(struct shortage_ledger *ledger,
                           const struct shortage_facts *f, uint64_t size)
{
    if ((f->lacks_disk && !payment_fits_disk(f, size)) ||
        (f->lacks_memory && !draws_payment(&ledger->payments, f, size))) {
        return false;
    }
    ledger->newly_drawn += size;
    return true;
}

static bool admits_result(struct shortage_ledger *ledger,
                          const struct shortage_facts *f,
                          const struct result_footprint *result)
{
    uint64_t net = saturating_sub(result->added, result->freed);
    uint64_t disk = f->lacks_disk ? net : 0;
    /* A finished job frees no memory for long: the next one takes its place. */
    uint64_t kept = result->stays_in_memory ? result->added : net;
    uint64_t memory = f->lacks_memory ? kept : 0;
    enum disk_class kind =
        result->is_awaited ? DISK_AWAITED_RESULT : DISK_RESULT;
    if ((disk > 0 && !fits_disk(f, kind, disk)) ||
        (memory > 0 && !draws_result(&ledger->results, f, result, memory))) {
        return false;
    }
    ledger->newly_drawn += max_u64(disk, memory);
    return true;
}

bool shortage_admits_message(struct shortage_ledger *ledger,
                             const struct shortage_facts *facts,
                             const struct shortage_message *message)
{
    assert(facts->lacks_disk || facts->lacks_memory);
    assert(facts->nodes > 0);
    assert(message->kind != CLASS_RESULT || message->result != NULL);
    return (message->kind == CLASS_PAYMENT &&
            admits_payment(ledger, facts, message->size)) ||
           (message->result != NULL &&
            admits_result(ledger, facts, message->result));
}
