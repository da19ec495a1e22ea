/* Deferred deletion of retained messages. Each checkpoint of the fixture is
 * loaded again, and compared with the machine that wrote it. */
#include "tests/broker/state/backlog_fixture.h"

#include "base/rand.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/retained_gone.h"
#include "broker/state/model/machine_internal.h"

static struct fixture *f;

static void set_up(void)
{
    f = fixture_open();
    f->at.level = REMOVALS_LEVEL;
}

static void tear_down(void)
{
    fixture_close(f);
}

TestSuite(retained_gone, .init = set_up, .fini = tear_down);

/* A size of 0 clears the topic. */
static void retain(uint64_t device, size_t size)
{
    char topic[32];
    char payload[2 * REMOVALS_ROW_BYTES_MAX] = "";
    (void)snprintf(topic, sizeof topic, "devices/%u", (unsigned)device);
    memset(payload, 'x', size);
    (void)PUBLISH(f, .topic = topic, .payload = payload, .qos = 1,
                  .retain = true);
}

static int count_row(void *ctx, uint64_t key, struct bytes value)
{
    ++*(size_t *)ctx;
    return 0;
}

static size_t stored(uint8_t table)
{
    size_t count = 0;
    struct tables_view *view = NULL;
    cr_assert_eq(tables_view_open(f->tables[1], &view), 0);
    cr_assert_eq(tables_view_foreach(view, table, count_row, &count), 0);
    tables_view_close(view);
    return count;
}

static void expect_no_garbage_in_the_end(void)
{
    for (unsigned i = 0; i < 4; i++) {
        f->at.stamp_ms += REMOVALS_AGE_MS;
        fixture_forget(f);
    }
    cr_assert_eq(stored(ROW_RETAINED), retained_count(f->m[0]->retained));
    cr_assert_eq(stored(ROW_BODY), bodies_count(f->m[0]->bodies));
    cr_assert_eq(stored(ROW_RETAINED_GONE), 0);
}

static uint64_t pages_for_5000_changes(void)
{
    enum { DEVICES = 4000 };
    for (uint64_t i = 0; i < DEVICES; i++) {
        retain(i, 100);
    }
    fixture_forget(f);
    uint64_t bytes = 0;
    for (uint64_t i = 1; i <= 5000; i++) {
        retain(i * 2477 % DEVICES, i % 4 == 0 ? 0 : 100);
        if (i % 100 == 0) {
            bytes += rows_dirty_page_bytes(f->m[1]->rows);
            fixture_forget(f);
        }
    }
    return bytes / ROWS_PAGE_BYTES;
}

Test(retained_gone, scattered_changes_share_their_pages)
{
    cr_assert_lt(pages_for_5000_changes(), 5000 / 8);
    cr_assert_leq(stored(ROW_BODY), bodies_count(f->m[0]->bodies) * 2);
    fixture_reload(f, 1);
    cr_assert_eq(rows_dirty_count(f->m[1]->rows), 0);
    expect_no_garbage_in_the_end();
}

Test(retained_gone, below_level_4_rows_are_changed_in_place,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(REMOVALS_LEVEL);
    f->at.level = 3;
    cr_assert_gt(pages_for_5000_changes(), 5000 / 2);
    cr_assert_eq(stored(ROW_BODY), bodies_count(f->m[0]->bodies));
    cr_assert_eq(stored(ROW_RETAINED_GONE), 0);
}

static void leave_one_of_ten_to_the_sweep(void)
{
    for (uint64_t i = 0; i < 10; i++) {
        retain(i, 100);
    }
    fixture_forget(f);
    retain(0, 0);
    fixture_forget(f);
    fixture_forget(f);
    cr_assert_eq(stored(ROW_BODY), 10);
}

Test(retained_gone, a_restart_does_not_postpone_the_sweep)
{
    leave_one_of_ten_to_the_sweep();
    fixture_reload(f, 1);
    fixture_forget(f);
    fixture_forget(f);
    cr_assert_eq(stored(ROW_BODY), 9);
}

Test(retained_gone, nothing_is_left_on_a_disk_that_is_nearly_full)
{
    leave_one_of_ten_to_the_sweep();
    struct removals *removals = retained_gone(f->m[1]->retained)->removals;
    removals_set_pace(removals, true, 0);
    cr_assert_not(retained_step(f->m[1]->retained, f->at.stamp_ms));
    cr_assert_not(removals_awaits_checkpoint(removals));
    removals_set_pace(removals, true, 16);
    cr_assert(retained_step(f->m[1]->retained, f->at.stamp_ms));
    cr_assert(removals_awaits_checkpoint(removals));
    retain(1, 0);
    fixture_forget(f);
    cr_assert_eq(stored(ROW_BODY), 8);
    cr_assert_not(removals_awaits_checkpoint(removals));
}

Test(retained_gone, a_sweep_copies_no_more_pages_than_the_disk_has_room_for)
{
    for (uint64_t i = 0; i < 400; i++) {
        retain(i, 800);
    }
    fixture_forget(f);
    for (uint64_t i = 0; i < 400; i += 4) {
        retain(i, 0);
    }
    removals_set_pace(retained_gone(f->m[1]->retained)->removals, true, 16);
    for (unsigned i = 0; i < 10; i++) {
        fixture_forget(f);
        /* The last message and the journal may each add one. */
        cr_assert_leq(rows_dirty_page_bytes(f->m[1]->rows) / ROWS_PAGE_BYTES,
                      18);
    }
    cr_assert_eq(stored(ROW_BODY), 300);
}

/* The session is behind, so bodies return from its backlog after their retained
 * message has gone. The level rises on the way. */
Test(retained_gone, a_restart_neither_revives_nor_loses_a_message)
{
    struct rand random;
    rand_seed(&random, 1);
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", "4");
    uint64_t session =
        OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = NEVER);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = session, .filter = "#",
                    .qos = 1);
    uint64_t published = 0;
    uint64_t delivered = 0;
    uint64_t acknowledged = 0;
    uint64_t frozen = 0;
    for (unsigned round = 0; round < 6000 || frozen != 0; round++) {
        static const size_t sizes[] = {0, 10, 10, REMOVALS_ROW_BYTES_MAX + 1};
        f->at.level = round < 300 ? 3 : REMOVALS_LEVEL;
        f->count = 0;
        uint64_t choice = rand_below(&random, 20);
        if (choice < 6 && published < acknowledged + 12) {
            retain(rand_below(&random, 8), sizes[rand_below(&random, 4)]);
            published++;
        } else if (choice < 11 && acknowledged < delivered) {
            (void)fixture_ack(f, 1, COMMAND_ACK_DONE, session, ++acknowledged,
                              1);
        } else if (choice < 14) {
            (void)fixture_refill_once(f);
        } else if (choice < 16) {
            (void)retained_step(f->m[1]->retained, f->at.stamp_ms);
        } else if (frozen != 0) {
            fixture_forget_frozen(f, frozen);
            frozen = 0;
        } else if (rand_below(&random, 10) == 0 && round < 3000) {
            fixture_reload(f, 1); /* not later: it would hide a leaked body */
        } else {
            fixture_freeze(f, 1);
            frozen = machine_hash(f->m[1]);
        }
        delivered += effects_of(f, EFFECT_DELIVER);
    }
    cr_assert_gt(acknowledged, 500);
    expect_no_garbage_in_the_end();
}
