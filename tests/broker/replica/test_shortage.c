#include "broker/replica/shortage.h"

#include <criterion/criterion.h>

#define KIB(n) ((uint64_t)(n) << 10)
#define MIB(n) ((uint64_t)(n) << 20)
#define MANY   100000U

static const struct result_footprint smaller = {
    .added = KIB(1), .job = KIB(60), .freed = KIB(60)};
static const struct result_footprint larger = {
    .added = KIB(65), .job = KIB(1), .freed = KIB(1)};
static const struct result_footprint awaited = {
    .added = KIB(65), .job = KIB(1), .freed = KIB(1), .is_awaited = true};
static const struct result_footprint shared = {.added = KIB(64),
                                               .job = KIB(99)};
static const struct result_footprint retained = {.added = KIB(64),
                                                 .job = KIB(99),
                                                 .freed = KIB(99),
                                                 .stays_in_memory = true};

static struct shortage_ledger ledger;
static struct shortage_facts facts;

/* Results may take 8 MiB of memory. */
static void lack_memory(void)
{
    ledger = (struct shortage_ledger){0};
    facts = (struct shortage_facts){.lacks_memory = true,
                                    .stored = MIB(100),
                                    .resident = MIB(100),
                                    .is_local = true,
                                    .nodes = 1,
                                    .memory_used = MIB(470),
                                    .memory_limit = MIB(512)};
}

/* The floor of payments is 32 MiB. */
static void lack_disk(uint64_t budget)
{
    lack_memory();
    facts.lacks_memory = false;
    facts.lacks_disk = true;
    facts.disk = disk_budget_of(budget, MIB(64), MIB(200));
}

/* How many such messages are admitted while none of them is applied. */
static unsigned admitted(enum message_class kind,
                         const struct result_footprint *result)
{
    const struct shortage_message message = {kind, KIB(64), result};
    unsigned count = 0;
    while (count < MANY && shortage_admits_message(&ledger, &facts, &message)) {
        facts.unapplied = ledger.newly_drawn;
        count++;
    }
    return count;
}

static unsigned results(const struct result_footprint *result)
{
    return admitted(CLASS_RESULT, result);
}

static void apply(void)
{
    facts.stored += facts.unapplied;
    facts.resident += facts.unapplied;
    facts.unapplied = 0;
    ledger.newly_drawn = 0;
}

Test(shortage, freed_memory_refills_the_allowance_up_to_its_bound)
{
    lack_memory();
    cr_assert_eq(admitted(CLASS_ORDINARY, NULL), 0);
    cr_assert_eq(results(&larger), 64);
    apply();
    cr_assert_eq(results(&larger), 0);
    facts.resident -= MIB(1);
    cr_assert_eq(results(&larger), 16);
    apply();
    cr_assert_eq(facts.resident, MIB(104));
}

Test(shortage, waiting_payments_do_not_hide_that_results_were_consumed)
{
    lack_memory();
    cr_assert_eq(results(&awaited), 64);
    apply();
    shortage_note_payment(&ledger, MIB(10));
    facts.resident += MIB(10);
    cr_assert_eq(results(&awaited), 0);
    facts.resident -= MIB(4);
    cr_assert_eq(results(&awaited), 64);
}

Test(shortage, results_that_pile_up_gain_nothing_from_consumed_payments)
{
    lack_memory();
    cr_assert_eq(results(&awaited), 64);
    apply();
    shortage_note_payment(&ledger, MIB(10));
    cr_assert_eq(results(&larger), 0);
    const struct shortage_message for_an_empty_queue = {.kind = CLASS_RESULT,
                                                        .result = &awaited};
    cr_assert(shortage_admits_message(&ledger, &facts, &for_an_empty_queue));
    cr_assert_eq(results(&larger), 0);
}

Test(shortage, larger_results_leave_room_for_smaller_ones_and_for_payments)
{
    lack_memory();
    facts.is_local = false;
    cr_assert_eq(results(&larger), 32);
    cr_assert_eq(results(&shared), 32);
    cr_assert_eq(results(&smaller), MANY);
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 128);
}

Test(shortage, consumed_payments_refill_their_allowance_up_to_its_bound)
{
    lack_memory();
    facts.is_local = false;
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 128);
    apply();
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 0);
    facts.stored -= MIB(2);
    facts.resident -= MIB(2);
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 32);
}

Test(shortage, results_in_flight_stop_at_their_floor)
{
    lack_disk(MIB(52));
    cr_assert_eq(admitted(CLASS_ORDINARY, NULL), 0);
    cr_assert_eq(results(&larger), 64);
    cr_assert_eq(results(&smaller), MANY);
    cr_assert_gt(admitted(CLASS_PAYMENT, NULL), 0);
}

Test(shortage, a_payment_passes_whenever_a_time_out_can_fire)
{
    for (uint64_t budget = MIB(1); budget < MIB(64); budget += KIB(100)) {
        lack_disk(budget);
        const struct shortage_message payment = {.kind = CLASS_PAYMENT,
                                                 .size = MIB(16)};
        cr_assert(disk_budget_spare(facts.disk, DISK_TIMEOUT) == 0 ||
                  shortage_admits_message(&ledger, &facts, &payment));
    }
}

Test(shortage, results_go_on_when_payments_have_reached_their_floor)
{
    lack_disk(MIB(32));
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 0);
    cr_assert_eq(admitted(CLASS_PAYMENT, &smaller), MANY);
    cr_assert_eq(results(&larger), 0);
    cr_assert_eq(results(&awaited), 128);
}

Test(shortage, nodes_share_the_allowance_but_one_result_may_take_more)
{
    lack_memory();
    facts.nodes = 4;
    cr_assert_eq(results(&(struct result_footprint){.added = MIB(5)}), 0);
    cr_assert_eq(results(&(struct result_footprint){.added = MIB(2)}), 1);
    facts.unapplied = 0; /* apply has refused it */
    ledger.newly_drawn = 0;
    cr_assert_eq(results(&larger), 16);
}

Test(shortage, a_backlog_on_disk_cannot_turn_into_retained_messages_in_memory)
{
    lack_disk(MIB(32));
    cr_assert_eq(results(&retained), MANY);
    facts.lacks_memory = true;
    cr_assert_eq(results(&retained), 128);
}
