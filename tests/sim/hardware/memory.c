/* A node's memory is what the product really allocates while that node runs.
 * The allocator's own counters measure it, so libraft's memory is included.
 * Takes the place of base/budget.c. */
#include "tests/sim/hardware/hardware.h"

#include "base/budget.h"
#include "base/log.h"

/* Of a node without hardware. */
#define AMPLE_BYTES (UINT64_C(1) << 34)

/* A program has jemalloc or a sanitizer's allocator. */
extern int mallctl(const char *name, void *old_value, size_t *old_size,
                   void *new_value, size_t new_size) __attribute__((weak));
extern size_t
sanitizer_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes")
    __attribute__((weak));

/* jemalloc would return each large buffer to the system at once. */
const char *malloc_conf = "oversize_threshold:0";

static struct sim_node *account;
static uint64_t account_opened_bytes;

static const volatile uint64_t *jemalloc_counter(const char *name)
{
    uint64_t *counter = NULL;
    size_t size = sizeof(uint64_t *);
    if (mallctl == NULL || mallctl(name, &counter, &size, NULL, 0) != 0) {
        fatal("sim", "cannot measure memory: the allocator has no %s", name);
    }
    return counter;
}

static uint64_t process_heap_bytes(void)
{
    static const volatile uint64_t *allocated;
    static const volatile uint64_t *freed;
    if (sanitizer_bytes != NULL) {
        return sanitizer_bytes();
    }
    if (allocated == NULL) {
        allocated = jemalloc_counter("thread.allocatedp");
        freed = jemalloc_counter("thread.deallocatedp");
    }
    return *allocated - *freed;
}

struct sim_node *hardware_memory_account(struct sim_node *n)
{
    struct sim_node *previous = account;
    account = n != NULL && n->hardware != NULL ? n : NULL;
    if (previous == NULL && account == NULL) {
        return NULL;
    }
    uint64_t bytes = process_heap_bytes();
    if (previous != NULL) {
        previous->hardware->process.heap_bytes +=
            (int64_t)(bytes - account_opened_bytes);
    }
    account_opened_bytes = bytes;
    return previous;
}

uint64_t hardware_memory_used(struct sim_node *n)
{
    (void)hardware_memory_account(account);
    int64_t heap = n->hardware->process.heap_bytes;
    return n->hardware->spec.memory_fixed + (heap > 0 ? (uint64_t)heap : 0);
}

/* ---- base/budget.h, for the node that is running */

static struct sim_node *running_hardware(void)
{
    struct sim_node *n = sim_current == NULL ? NULL : sim_current->running;
    return n != NULL && n->hardware != NULL ? n : NULL;
}

uint64_t budget_limit(void)
{
    const struct sim_node *n = running_hardware();
    return n == NULL ? AMPLE_BYTES : n->hardware->spec.memory_limit;
}

uint64_t budget_used(void)
{
    struct sim_node *n = running_hardware();
    return n == NULL ? 0 : hardware_memory_used(n);
}

bool budget_is_tight(void)
{
    const struct sim_node *n = running_hardware();
    if (n == NULL) {
        return false;
    }
    bool *tight = &n->hardware->process.memory_tight;
    uint64_t percent = *tight ? BUDGET_RELAXED_PERCENT : BUDGET_TIGHT_PERCENT;
    *tight = budget_used() >= budget_limit() / 100 * percent;
    return *tight;
}
