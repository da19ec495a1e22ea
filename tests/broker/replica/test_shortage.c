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

/* Results may take 8 MiB of either resource. */
static void run_short(enum shortage_resource resource)
{
    ledger = (struct shortage_ledger){0};
    facts = (struct shortage_facts){.stored = {MIB(100), MIB(100)},
                                    .is_local = true,
                                    .nodes = 1,
                                    .disk_available = MIB(64),
                                    .disk_reserve = MIB(64),
                                    .memory_used = MIB(470),
                                    .memory_limit = MIB(512)};
    facts.lacks[resource] = true;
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

static void apply(enum shortage_resource resource)
{
    facts.stored[resource] += facts.unapplied;
    facts.unapplied = 0;
    ledger.newly_drawn = 0;
}

Test(shortage, freed_space_refills_the_allowance_up_to_its_bound)
{
    for (enum shortage_resource i = 0; i < SHORTAGE_RESOURCES; i++) {
        run_short(i);
        cr_assert_eq(admitted(CLASS_ORDINARY, NULL), 0);
        cr_assert_eq(results(&larger), 64);
        apply(i);
        cr_assert_eq(results(&larger), 0);
        facts.stored[i] -= MIB(1);
        cr_assert_eq(results(&larger), 16);
        apply(i);
        cr_assert_eq(facts.stored[i], MIB(104));
    }
}

Test(shortage, waiting_payments_do_not_hide_that_results_were_consumed)
{
    run_short(SHORTAGE_DISK);
    cr_assert_eq(results(&awaited), 64);
    apply(SHORTAGE_DISK);
    shortage_note_payment(&ledger, MIB(10));
    facts.stored[SHORTAGE_DISK] += MIB(10);
    cr_assert_eq(results(&awaited), 0);
    facts.stored[SHORTAGE_DISK] -= MIB(4);
    cr_assert_eq(results(&awaited), 64);
}

Test(shortage, results_that_pile_up_gain_nothing_from_consumed_payments)
{
    run_short(SHORTAGE_DISK);
    cr_assert_eq(results(&awaited), 64);
    apply(SHORTAGE_DISK);
    shortage_note_payment(&ledger, MIB(10));
    cr_assert_eq(results(&larger), 0);
    const struct shortage_message for_an_empty_queue = {.kind = CLASS_RESULT,
                                                        .result = &awaited};
    cr_assert(shortage_admits_message(&ledger, &facts, &for_an_empty_queue));
    cr_assert_eq(results(&larger), 0);
}

Test(shortage, larger_results_leave_room_for_smaller_ones_and_for_payments)
{
    run_short(SHORTAGE_DISK);
    facts.is_local = false;
    cr_assert_eq(results(&larger), 32);
    cr_assert_eq(results(&shared), 32);
    cr_assert_eq(results(&smaller), MANY);
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 128);
}

/* Applies the payments in flight, which are stored and in memory. */
static void apply_payments(void)
{
    facts.stored[SHORTAGE_MEMORY] += facts.unapplied;
    apply(SHORTAGE_DISK);
}

Test(shortage, consumed_payments_refill_their_allowance_up_to_its_bound)
{
    for (enum shortage_resource i = 0; i < SHORTAGE_RESOURCES; i++) {
        run_short(i);
        facts.is_local = false;
        cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 128);
        cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 0);
        apply_payments();
        cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 0);
        facts.stored[SHORTAGE_DISK] -= MIB(2);
        facts.stored[SHORTAGE_MEMORY] -= MIB(2);
        cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 32);
        apply_payments();
        cr_assert_eq(facts.stored[i], MIB(108));
    }
}

Test(shortage, results_go_on_when_payments_have_used_their_half)
{
    run_short(SHORTAGE_DISK);
    facts.disk_available = MIB(32);
    cr_assert_eq(admitted(CLASS_PAYMENT, NULL), 0);
    cr_assert_eq(admitted(CLASS_PAYMENT, &smaller), MANY);
    cr_assert_eq(results(&larger), 32);
}

Test(shortage, nodes_share_the_allowance_but_one_result_may_take_more)
{
    run_short(SHORTAGE_DISK);
    facts.nodes = 4;
    cr_assert_eq(results(&(struct result_footprint){.added = MIB(5)}), 0);
    cr_assert_eq(results(&(struct result_footprint){.added = MIB(2)}), 1);
    facts.unapplied = 0; /* apply has refused it */
    ledger.newly_drawn = 0;
    cr_assert_eq(results(&larger), 16);
}

Test(shortage, a_backlog_on_disk_cannot_turn_into_retained_messages_in_memory)
{
    run_short(SHORTAGE_DISK);
    cr_assert_eq(results(&retained), MANY);
    facts.lacks[SHORTAGE_MEMORY] = true;
    cr_assert_eq(results(&retained), 128);
}
