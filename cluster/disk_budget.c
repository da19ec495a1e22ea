#include "cluster/disk_budget.h"

#include "base/saturating.h"
#include "cluster/space.h"

#include <assert.h>

/* A node with little data needs less than half of its reserve to drain it, and
 * has less if another program has filled its disk. */
#define DRAIN_DATA_DIVISOR 4U
#define DRAIN_BYTES_MIN    (UINT64_C(4) << 20)
#define SIGNIFICANT_BITS   4

/* The floors, in eighths of drain_bytes. */
enum {
    FLOOR_RESERVE = 16, /* at least */
    FLOOR_RESULT = 12,
    FLOOR_TIMEOUT = 10,
    FLOOR_PAYMENT = 8,
    FLOOR_AWAITED_RESULT = 6,
    FLOOR_DEAD_LETTER = 3,
};
#define LETTER_BYTES_MIN (UINT64_C(1) << 20)

static_assert(FLOOR_RESERVE > FLOOR_RESULT, "new messages stop first");
static_assert(FLOOR_RESULT > FLOOR_TIMEOUT, "results leave room for orders");
static_assert(FLOOR_TIMEOUT > FLOOR_PAYMENT, "no payment loses to a time-out");
static_assert(FLOOR_PAYMENT > FLOOR_AWAITED_RESULT, "payments can be consumed");
static_assert(FLOOR_AWAITED_RESULT > FLOOR_DEAD_LETTER &&
                  LETTER_BYTES_MIN > DISK_BUDGET_TRICKLE,
              "dead letters can be made, and then replayed");
static_assert(DISK_BUDGET_AMPLE > 4 * SPACE_RESERVE_MAX,
              "an ample budget is far above every floor");

static const struct {
    unsigned eighths;
    uint64_t least_bytes;
} floors[DISK_CLASSES] = {
    [DISK_RESULT] = {FLOOR_RESULT, LETTER_BYTES_MIN},
    [DISK_TIMEOUT] = {FLOOR_TIMEOUT, LETTER_BYTES_MIN},
    [DISK_PAYMENT] = {FLOOR_PAYMENT, LETTER_BYTES_MIN},
    [DISK_AWAITED_RESULT] = {FLOOR_AWAITED_RESULT, LETTER_BYTES_MIN},
    [DISK_DEAD_LETTER] = {FLOOR_DEAD_LETTER, LETTER_BYTES_MIN},
    [DISK_REPLAY] = {0, DISK_BUDGET_TRICKLE},
    [DISK_DELIVERY] = {0, DISK_BUDGET_NONE},
};

struct disk_budget disk_budget_of(uint64_t bytes, uint64_t reserve,
                                  uint64_t data)
{
    uint64_t most = (reserve != 0 ? reserve : SPACE_RESERVE_MAX) / 2;
    return (struct disk_budget){
        .bytes = bytes != 0 ? bytes : DISK_BUDGET_AMPLE,
        .drain_bytes =
            min_u64(most, max_u64(data / DRAIN_DATA_DIVISOR, DRAIN_BYTES_MIN))};
}

uint64_t disk_budget_spare(struct disk_budget budget, enum disk_class kind)
{
    assert(kind < DISK_CLASSES);
    return saturating_sub(budget.bytes,
                          max_u64(budget.drain_bytes / 8 * floors[kind].eighths,
                                  floors[kind].least_bytes));
}

uint64_t disk_budget_round(uint64_t bytes)
{
    bytes = min_u64(max_u64(bytes, DISK_BUDGET_NONE), DISK_BUDGET_AMPLE);
    int dropped = 64 - __builtin_clzll(bytes) - SIGNIFICANT_BITS;
    return dropped > 0 ? bytes >> dropped << dropped : bytes;
}
