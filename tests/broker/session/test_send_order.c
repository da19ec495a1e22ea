/* send_order.h against a model that counts for each message. */
#include "broker/session/containers/send_order.h"

#include "base/rand.h"

#include <criterion/criterion.h>

#define MESSAGES 2000U

static struct inflight table;
static struct send_order order;
static unsigned passes[MESSAGES + 1]; /* by packet id */

static void finish(struct inflight_entry *e, bool acked)
{
    for (unsigned id = 1; id < e->id; id++) {
        passes[id] += acked;
    }
    send_order_remove(&order, &table, e, acked);
    inflight_remove(&table, e);
    while ((e = send_order_pop_passed(&order, &table)) != NULL) {
        send_order_skip(&order, &table, e, 0);
    }
}

static bool matches_model(void)
{
    bool matches = true;
    unsigned skipped = 0;
    uint32_t cursor = 0;
    const struct inflight_entry *e = NULL;
    while ((e = inflight_next(&table, &cursor)) != NULL) {
        matches &= e->skipped == (passes[e->id] >= SEND_ORDER_PASSES);
        skipped += e->skipped;
    }
    return matches && skipped == order.skipped_count;
}

Test(send_order, random_acknowledgements_and_time_outs_match_the_model)
{
    struct rand random;
    rand_seed(&random, 1);
    for (uint16_t id = 1; id <= MESSAGES; id++) {
        send_order_add(&order, &table, inflight_add(&table, id));
        for (unsigned i = 0; i < 2; i++) {
            uint64_t age = rand_below(&random, id < 80 ? id : 80);
            struct inflight_entry *e =
                inflight_find(&table, (uint16_t)(id - age));
            if (e != NULL) {
                finish(e, rand_below(&random, 8) != 0);
            }
        }
        cr_assert(matches_model(), "after message %u", id);
    }
    cr_assert_gt(order.skipped_count, 100);
    inflight_close(&table);
}
