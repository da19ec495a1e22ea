#include "tests/broker/state/ground/groups/groups_fixture.h"

Test(groups, members_are_served_in_turn)
{
    struct fixture *f = fixture_open();
    for (uint64_t session = 1; session <= 3; session++) {
        (void)join(f, session, true, 1000);
    }
    for (size_t i = 0; i < 10; i++) {
        uint64_t id = enqueue(f, 1);
        expect_assigned(f, i, id, i % 3 + 1, 1);
    }
    fixture_close(f);
}

Test(groups, a_member_without_room_is_passed_over)
{
    struct fixture *f = fixture_open();
    (void)join(f, 1, true, 1000);
    (void)join(f, 2, true, 1);
    uint64_t e[5];
    for (size_t i = 0; i < 5; i++) {
        e[i] = enqueue(f, 1);
    }
    expect_assigned(f, 0, e[0], 1, 1);
    expect_assigned(f, 1, e[1], 2, 1);
    expect_assigned(f, 2, e[2], 1, 1);
    expect_assigned(f, 3, e[3], 1, 1);
    cr_assert_eq(groups_done(f->groups, the_group(f), e[1]), 0);
    uint64_t last = enqueue(f, 1);
    expect_assigned(f, 5, last, 2, 1);
    fixture_close(f);
}

Test(groups, the_window_is_a_hundred_however_much_the_client_takes)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 65535);
    uint64_t first = enqueue(f, 1);
    for (size_t i = 1; i < GROUP_MEMBER_WINDOW + 5; i++) {
        (void)enqueue(f, 1);
    }
    cr_assert_eq(m->assigned, GROUP_MEMBER_WINDOW);
    cr_assert_eq(group_waiting(the_group(f)), 5);
    cr_assert_eq(groups_done(f->groups, the_group(f), first), 0);
    cr_assert_eq(m->assigned, GROUP_MEMBER_WINDOW);
    cr_assert_eq(group_waiting(the_group(f)), 4);
    cr_assert_eq(groups_done(f->groups, the_group(f), first), ERR_NOTFOUND);
    fixture_close(f);
}

Test(groups, what_a_leaving_member_had_goes_to_others_before_what_waits)
{
    struct fixture *f = fixture_open();
    struct group_member *gone = join(f, 1, true, 2);
    (void)join(f, 2, true, 2);
    uint64_t e[6];
    for (size_t i = 0; i < 6; i++) {
        e[i] = enqueue(f, 1);
    }
    /* 1 has e0 and e2, 2 has e1 and e3, e4 and e5 wait. */
    groups_leave(f->groups, gone);
    cr_assert_eq(f->n, 4);
    cr_assert_eq(group_waiting(the_group(f)), 4);
    cr_assert_eq(f->left, 1);
    static const size_t order[] = {0, 2, 4, 5};
    (void)groups_done(f->groups, the_group(f), e[1]);
    (void)groups_done(f->groups, the_group(f), e[3]);
    (void)groups_done(f->groups, the_group(f), e[0]);
    (void)groups_done(f->groups, the_group(f), e[2]);
    for (size_t i = 0; i < 4; i++) {
        expect_assigned(f, 4 + i, e[order[i]], 2, i < 2 ? 2 : 1);
    }
    fixture_close(f);
}

Test(groups, a_durable_group_keeps_messages_while_nobody_is_there)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 10);
    groups_member_offline(f->groups, m);
    uint64_t e[3];
    for (size_t i = 0; i < 3; i++) {
        e[i] = enqueue(f, 1);
    }
    groups_leave(f->groups, m);
    cr_assert_not_null(the_group(f));
    cr_assert_eq(f->ended, 0);
    cr_assert_eq(f->n, 0);
    m = join(f, 2, false, 10);
    cr_assert(the_group(f)->durable, "it stays durable");
    cr_assert_eq(f->n, 3);
    for (size_t i = 0; i < 3; i++) {
        expect_assigned(f, i, e[i], 2, 1);
    }
    groups_leave(f->groups, m);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_not_null(the_group(f));
        cr_assert_eq(groups_done(f->groups, the_group(f), e[i]), 0);
    }
    cr_assert_null(the_group(f));
    cr_assert_eq(f->ended, 1);
    cr_assert_eq(bodies_count(f->bodies), 0);
    cr_assert_eq(rows_dirty_count(f->rows), 0);
    fixture_close(f);
}

Test(groups, a_full_queue_refuses_unless_somebody_has_room)
{
    struct fixture *f = fixture_open();
    policy(f, "max_messages=1");
    struct group_member *m = join(f, 1, true, 1);
    uint64_t id = 0;
    (void)enqueue(f, 1);
    (void)enqueue(f, 1);
    cr_assert_eq(try_enqueue(f, &(struct new_message){.qos = 1}, &id),
                 ERR_FULL);
    cr_assert_eq(f->dropped[GROUP_DROP_FULL], 1);
    cr_assert_eq(group_waiting(the_group(f)), 1);
    cr_assert_eq(bodies_count(f->bodies), 2);
    cr_assert_eq(m->assigned, 1);
    fixture_close(f);
}

/* [MQTT-4.8.2-4] */
Test(groups, qos_2_that_has_begun_stays_with_its_durable_member)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 2);
    uint64_t begun = enqueue(f, 2);
    uint64_t other = enqueue(f, 2);
    f->refuse = begun;
    groups_member_offline(f->groups, m);
    cr_assert_eq(groups_entry(f->groups, begun)->state, GROUP_ENTRY_STUCK);
    cr_assert_eq(groups_entry(f->groups, begun)->member, m);
    cr_assert_eq(groups_entry(f->groups, other)->state, GROUP_ENTRY_WAITING);
    (void)join(f, 2, true, 2);
    expect_assigned(f, 2, other, 2, 2);
    groups_member_online(f->groups, m, 1, 9, 1);
    cr_assert_not(m->has_room, "what has begun counts");
    cr_assert_eq(groups_done(f->groups, the_group(f), begun), 0);
    cr_assert(m->has_room);
    fixture_close(f);
}

Test(groups, qos_2_that_has_begun_is_the_sessions_alone_once_it_left)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 2);
    (void)join(f, 2, true, 2);
    uint64_t begun = enqueue(f, 2);
    f->refuse = begun;
    groups_leave(f->groups, m);
    cr_assert_null(groups_entry(f->groups, begun));
    cr_assert_eq(f->n, 1, "nobody else gets it");
    cr_assert_eq(f->dropped[GROUP_DROP_MEMBER], 0);
    fixture_close(f);
}

/* [MQTT-4.8.2-5] */
Test(groups, qos_2_of_a_transient_member_that_is_gone_is_dropped)
{
    struct fixture *f = fixture_open();
    struct group_member *offline = join(f, 9, true, 2);
    groups_member_offline(f->groups, offline);
    struct group_member *m = join(f, 1, false, 10);
    uint64_t exactly = enqueue(f, 2);
    uint64_t least = enqueue(f, 1);
    groups_leave(f->groups, m);
    cr_assert_eq(f->dropped[GROUP_DROP_MEMBER], 1);
    cr_assert_null(groups_entry(f->groups, exactly));
    cr_assert_eq(groups_entry(f->groups, least)->state, GROUP_ENTRY_WAITING);
    fixture_close(f);
}

Test(groups, an_entry_may_end_while_it_is_assigned)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 1);
    groups_member_offline(f->groups, m);
    f->expired = enqueue(f, 1);
    uint64_t next = enqueue(f, 1);
    groups_member_online(f->groups, m, 1, 1, 1);
    cr_assert_eq(f->n, 2);
    expect_assigned(f, 1, next, 1, 1);
    cr_assert_eq(bodies_count(f->bodies), 1);
    f->expired = enqueue(f, 1);
    cr_assert_eq(group_waiting(the_group(f)), 1);
    cr_assert_eq(groups_done(f->groups, the_group(f), next), 0);
    cr_assert_eq(bodies_count(f->bodies), 0);
    fixture_close(f);
}

Test(groups, draining_takes_the_oldest_that_wait)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 1);
    uint64_t e[4];
    for (size_t i = 0; i < 4; i++) {
        e[i] = enqueue(f, 1);
    }
    struct group *g = the_group(f);
    cr_assert_eq(groups_drain(f->groups, g, 2), 2);
    cr_assert_eq(group_waiting(g), 1);
    cr_assert_eq(g->counts.dropped[GROUP_DROP_DRAINED], 2);
    cr_assert_eq(groups_drain(f->groups, g, 2), 1);
    cr_assert_eq(f->dropped[GROUP_DROP_DRAINED], 3);
    cr_assert_eq(groups_entry(f->groups, e[0])->member, m);
    groups_member_offline(f->groups, m);
    groups_leave(f->groups, m);
    cr_assert_eq(groups_drain(f->groups, g, 9), 1);
    cr_assert_null(the_group(f), "nothing is left of it");
    fixture_close(f);
}

Test(groups, it_is_counted_what_members_get)
{
    struct fixture *f = fixture_open();
    struct group_member *first = join(f, 1, true, 1);
    struct group_member *m = join(f, 2, true, 2);
    (void)enqueue(f, 1);
    (void)enqueue(f, 1);
    groups_leave(f->groups, first);
    struct group *g = the_group(f);
    cr_assert(g->counts.delivered == 3 && g->counts.redelivered == 1);
    cr_assert(m->delivered == 2 && m->redelivered == 1);
    cr_assert_eq(group_oldest_ms(g), f->now_ms, "held messages count");
    cr_assert_str_eq(group_drop_name(GROUP_DROP_FULL), "queue_full");
    cr_assert_null(group_drop_name(GROUP_DROPS));
    fixture_close(f);
}

Test(groups, joining_again_replaces_the_options)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, false, 10);
    cr_assert_not(the_group(f)->durable);
    cr_assert_eq(join(f, 1, true, 20), m);
    cr_assert_eq(m->receive_max, 20);
    cr_assert(the_group(f)->durable);
    cr_assert_eq(the_group(f)->member_count, 1);
    cr_assert_eq(f->joined, 2);
    cr_assert_eq(groups_member(f->groups, m->row.key), m);
    fixture_close(f);
}

/* Joins again: what it is granted counts for later messages. */
static void grant(struct fixture *f, const struct group_member *m, uint8_t qos)
{
    struct group_member options = *m;
    options.qos = qos;
    (void)groups_join(f->groups, 0, 0, bytes_str("g"), bytes_str("jobs/#"),
                      &options, NULL);
}

Test(groups, a_member_that_had_it_at_qos_1_leaves_it_to_others)
{
    struct fixture *f = fixture_open();
    policy(f, "declared=true");
    struct group_member *m = join(f, 1, false, 10);
    grant(f, m, 1);
    uint64_t e = enqueue(f, 2);
    grant(f, m, 2);
    groups_leave(f->groups, m);
    cr_assert_eq(f->dropped[GROUP_DROP_MEMBER], 0);
    (void)join(f, 2, true, 10);
    cr_assert_eq(holder(f, e), 2);
    fixture_close(f);
}

Test(groups, a_member_that_had_it_at_qos_2_keeps_it)
{
    struct fixture *f = fixture_open();
    policy(f, "ack_timeout_s=1");
    struct group_member *m = join(f, 1, true, 10);
    (void)join(f, 2, true, 10);
    uint64_t e = enqueue(f, 2);
    grant(f, m, 1);
    struct image *im = image_take(f);
    struct fixture *loaded = image_load(im);
    cr_assert_eq(groups_next_due(f->groups), UINT64_MAX);
    cr_assert_eq(groups_next_due(loaded->groups), UINT64_MAX);
    cr_assert_eq(holder(loaded, e), 1);
    image_free(im);
    fixture_close(f);
    fixture_close(loaded);
}

Test(groups, a_group_ends_with_its_last_member)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, false, 10);
    cr_assert_eq(groups_count(f->groups), 1);
    groups_leave(f->groups, m);
    cr_assert_eq(groups_count(f->groups), 0);
    cr_assert_eq(f->ended, 1);
    cr_assert_eq(rows_dirty_count(f->rows), 0);
    fixture_close(f);
}

Test(groups, picking_goes_round_among_those_on_live_nodes)
{
    struct fixture *f = fixture_open();
    struct group_member *m[4];
    for (uint64_t i = 0; i < 4; i++) {
        m[i] = join(f, i + 1, false, 10);
        groups_member_online(f->groups, m[i], i == 2 ? 7 : 1, 1, 10);
    }
    static const size_t order[] = {0, 1, 3, 0, 1, 3};
    for (size_t i = 0; i < 6; i++) {
        cr_assert_eq(pick(f, 1u << 1, i), m[order[i]]);
    }
    cr_assert_eq(pick(f, 1u << 7, 0), m[2]);
    cr_assert_null(pick(f, 1u << 5, 0));
    groups_member_offline(f->groups, m[2]);
    cr_assert_null(pick(f, 1u << 7, 0));
    fixture_close(f);
}

Test(groups, picking_in_a_durable_group_prefers_who_has_room)
{
    struct fixture *f = fixture_open();
    struct group_member *full = join(f, 1, true, 1);
    struct group_member *idle = join(f, 2, true, 2);
    (void)enqueue(f, 1);
    (void)enqueue(f, 1);
    cr_assert_eq(pick(f, 1u << 1, 0), idle);
    cr_assert_eq(pick(f, 1u << 1, 0), idle);
    (void)enqueue(f, 1);
    cr_assert_eq(pick(f, 1u << 1, 0), full);
    cr_assert_eq(pick(f, 1u << 1, 0), idle);
    fixture_close(f);
}

Test(groups, the_random_strategy_follows_the_draw)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=random");
    struct group_member *m[3];
    for (uint64_t i = 0; i < 3; i++) {
        m[i] = join(f, i + 1, true, 65535);
    }
    struct group *g = the_group(f);
    cr_assert_eq(pick(f, 2, 4), m[1]);
    cr_assert_eq(pick(f, 2, 4), m[1]);
    size_t n[4] = {0};
    for (size_t i = 0; i < 900; i++) {
        uint64_t id = enqueue(f, 1);
        n[f->assigned[i].session]++;
        cr_assert_eq(groups_done(f->groups, g, id), 0);
    }
    for (size_t i = 1; i <= 3; i++) {
        cr_assert_gt(n[i], 240);
        cr_assert_lt(n[i], 360);
    }
    fixture_close(f);
}

Test(groups, a_volatile_member_is_not_stored_and_its_group_follows)
{
    struct fixture *f = fixture_open();
    struct group_member options = {.session = 1, .node = 1, .receive_max = 9};
    options.row.volatile_row = true;
    (void)groups_join(f->groups, 1, 2, bytes_str("g"), bytes_str("jobs/#"),
                      &options, NULL);
    cr_assert_eq(rows_dirty_count(f->rows), 0);
    f->next_id = 10;
    (void)join(f, 2, true, 10);
    cr_assert_eq(rows_dirty_count(f->rows), 2, "the group and one member");
    fixture_close(f);
}

/* ---- rows */

Test(groups, what_a_volatile_member_had_waits_again_after_a_restart)
{
    struct fixture *f = fixture_open();
    groups_member_offline(f->groups, join(f, 1, true, 10));
    struct group_member options = {.session = 2,
                                   .node = 1,
                                   .qos = 2,
                                   .receive_max = 9,
                                   .row.volatile_row = true};
    (void)groups_join(f->groups, 100, 101, bytes_str("g"), bytes_str("jobs/#"),
                      &options, NULL);
    f->next_id = 200;
    uint64_t least = enqueue(f, 1);
    uint64_t exactly = enqueue(f, 2);
    cr_assert_eq(f->n, 2);
    struct image *im = image_take(f);
    struct fixture *g = image_load(im);
    cr_assert_eq(groups_entry(g->groups, least)->state, GROUP_ENTRY_WAITING);
    cr_assert_null(groups_entry(g->groups, exactly));
    cr_assert_eq(g->dropped[GROUP_DROP_MEMBER], 1);
    image_free(im);
    fixture_close(f);
    fixture_close(g);
}

Test(groups, a_stored_group_that_only_volatile_members_had_is_swept)
{
    struct fixture *f = fixture_open();
    struct group_member *stored = join(f, 1, true, 10);
    struct group_member options = {.session = 2, .row.volatile_row = true};
    (void)groups_join(f->groups, 100, 101, bytes_str("g"), bytes_str("jobs/#"),
                      &options, NULL);
    groups_leave(f->groups, stored);
    struct image *im = image_take(f);
    cr_assert_eq(im->n, 1);
    struct fixture *g = image_load(im);
    cr_assert_eq(groups_count(g->groups), 0);
    image_free(im);
    fixture_close(f);
    fixture_close(g);
}

Test(groups, corrupt_rows_are_refused)
{
    struct fixture *f = fixture_open();
    (void)join(f, 1, true, 1);
    (void)enqueue(f, 1);
    (void)enqueue(f, 2);
    struct image *im = image_take(f);
    struct fixture *g = fixture_open();
    for (size_t i = 0; i < im->n; i++) {
        struct image_row cut = im->rows[i];
        for (cut.value.len = 0; cut.value.len < im->rows[i].value.len;
             cut.value.len++) {
            cr_assert_eq(load_row(g, &cut), ERR_CORRUPT);
        }
        cr_assert_eq(load_row(g, &im->rows[i]), 0);
        cr_assert_eq(load_row(g, &im->rows[i]), ERR_CORRUPT, "twice");
    }
    fixture_close(g);
    /* Nothing is loaded before what it refers to. */
    g = fixture_open();
    for (size_t i = 0; i < im->n; i++) {
        if (im->rows[i].table > ROW_GROUP) {
            cr_assert_eq(load_row(g, &im->rows[i]), ERR_CORRUPT);
        }
    }
    image_free(im);
    fixture_close(f);
    fixture_close(g);
}

Test(groups, round_robin_differs_by_one_at_most)
{
    struct fixture *f = fixture_open();
    for (uint64_t session = 1; session <= 7; session++) {
        (void)join(f, session, true, 100);
    }
    size_t n[8] = {0};
    for (size_t i = 0; i < 1000; i++) {
        uint64_t id = enqueue(f, 1);
        n[f->assigned[i].session]++;
        if (i % 3 != 0) {
            cr_assert_eq(groups_done(f->groups, the_group(f), id), 0);
        }
    }
    for (size_t i = 1; i <= 7; i++) {
        cr_assert(n[i] == 142 || n[i] == 143, "%zu", n[i]);
    }
    fixture_close(f);
}
