/* The levels at which the content of a dead letter changes. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/levels/both_sides.h"

#define DELAY_MS 2000U

/* The due time in the only dead letter of a list. */
static uint64_t letter_due_ms(const char *name)
{
    cr_assert_eq(read_letters(name), 1);
    return jobs[1].letter_due_ms;
}

/* Returns the time at which the job is due. */
static uint64_t schedule_job(void)
{
    cr_assert_eq(publish_job(1, "t/a", 1, DELAY_MS).reason, REASON_SUCCESS);
    return delayed_last(machine_delayed(f->m[0]));
}

static void start_rejecting_consumer(void)
{
    set_policy("declared=true");
    consumers[0].answer = reject_all;
    join(0, 1, false);
}

static void replay(const char *name)
{
    (void)request_letters(name, true, 0);
    settle();
}

Test(letter_levels, a_rejected_job_keeps_its_due_time, .init = open_previous,
     .fini = world_close)
{
    start_rejecting_consumer();
    uint64_t due_ms = schedule_job();
    pass_seconds(3);
    replay(GROUP);
    cr_assert_eq(jobs[1].deliveries, 2);
    cr_assert_eq(letter_due_ms(GROUP), due_ms);
}

Test(letter_levels, an_unmatched_job_keeps_its_due_time, .init = open_previous,
     .fini = world_close)
{
    uint64_t due_ms = schedule_job();
    pass_seconds(3);
    start_rejecting_consumer();
    replay(LETTERS_UNMATCHED);
    cr_assert_eq(letter_due_ms(GROUP), due_ms);
}

Test(letter_levels, a_denied_job_keeps_its_due_time, .init = open_previous,
     .fini = world_close)
{
    uint64_t id = publish_job(1, "t/a", 1, DELAY_MS).id;
    uint64_t due_ms = delayed_last(machine_delayed(f->m[0]));
    struct buf denials = {0};
    command_right_put(&denials, &(struct command_right){id, false});
    f->at.stamp_ms = due_ms + DELAY_MS;
    const struct command fire = {
        .type = COMMAND_FIRE,
        .fire = {.until_ms = f->at.stamp_ms,
                 .max = 1,
                 .rights = {true, buf_bytes(&denials), 1}}};
    (void)fixture_apply(f, 1, &fire);
    buf_close(&denials);
    cr_assert_eq(letter_due_ms(LETTERS_UNMATCHED), due_ms);
    cr_assert_eq(jobs[1].reason, LETTER_DENIED);
}
