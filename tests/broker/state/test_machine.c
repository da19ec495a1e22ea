#include "tests/broker/state/levels/fixture_worker.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(machine, .init = setup, .fini = teardown);

Test(machine, thin_path_open_subscribe_publish_ack_close_resume)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 7, .client = "c", .expiry_s = 60);
    cr_assert_neq(s, 0);
    const struct effect *e = effect_at(f, EFFECT_OPENED, 0);
    cr_assert(e->durable && !e->present);
    cr_assert_eq(e->conn, 7);

    struct machine_result r = SUBSCRIBE(f, .node = 1, .conn = 7, .session = s,
                                        .filter = "a/+", .qos = 1);
    cr_assert_eq(r.reason_count, 1);
    cr_assert_eq(r.reasons[0], 1);
    cr_assert(effect_at(f, EFFECT_ROUTE, 0)->durable);

    r = PUBLISH(f, .node = 2, .topic = "a/b", .payload = "x", .qos = 2);
    cr_assert_eq(r.reason, 0);
    e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert_eq(e->seq, 1);
    cr_assert_eq(e->qos, 1);
    cr_assert_str_eq(e->payload, "x");
    cr_assert(!e->dup);

    (void)PUBLISH(f, .node = 2, .topic = "a/c", .payload = "y", .qos = 1);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 1);
    cr_assert_eq(session_of(f, "c").inflight, 1);

    (void)CLOSE(f, .node = 1, .conn = 7, .session = s);
    (void)PUBLISH(f, .node = 2, .topic = "a/d", .payload = "z", .qos = 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);

    cr_assert_eq(OPEN(f, .node = 2, .conn = 9, .client = "c", .expiry_s = 60),
                 s);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->present);
    cr_assert_str_eq(effect_at(f, EFFECT_SUBSCRIPTION, 0)->topic, "a/+");
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
    e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert(e->dup && e->seq == 2 && e->node == 2 && e->conn == 9);
    e = effect_at(f, EFFECT_DELIVER, 1);
    cr_assert(!e->dup && e->seq == 3);
    (void)fixture_ack(f, 2, COMMAND_ACK_DONE, s, 2, 2);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.queued, 0);
    cr_assert_eq(counts.bodies, 0);
}

Test(machine, ids_rise_and_are_never_given_twice)
{
    uint64_t a = OPEN(f, .node = 1, .conn = 1, .client = "a");
    cr_assert_eq(a >> 16, f->at.index);
    uint64_t b = OPEN(f, .node = 1, .conn = 2, .client = "b");
    cr_assert_gt(b, a);
}

Test(machine, an_entry_may_make_more_objects_than_its_index_has_numbers)
{
    struct buf batch = {0};
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay = 1000,
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str("t")}}};
    for (int i = 0; i < 70000; i++) {
        command_encode(&batch, &c);
    }
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    buf_close(&batch);
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 70000);
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert_gt(r.id, f->at.index << 16, "what follows goes on behind them");
}

Test(machine, results_are_one_per_command)
{
    struct buf batch = {0};
    for (uint64_t i = 0; i < 3; i++) {
        const struct command c = {.type = COMMAND_CANCEL, .cancel = {.id = i}};
        command_encode(&batch, &c);
    }
    struct machine_result results[2];
    f->at.index++;
    cr_assert_eq(machine_apply(f->m[0], &f->at, buf_bytes(&batch), results, 2),
                 3);
    cr_assert(results[0].ignored && results[1].ignored);
    cr_assert_eq(machine_apply(f->m[1], &f->at, buf_bytes(&batch), NULL, 0), 3);
    buf_close(&batch);
}

Test(machine, reasons_of_several_commands_stand_side_by_side)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 9);
    struct buf batch = {0};
    for (uint8_t qos = 0; qos < 3; qos++) {
        struct buf list = {0};
        for (int i = 0; i < 50; i++) {
            const struct command_filter filter = {.full = bytes_str("a/b"),
                                                  .qos = qos};
            command_filter_put(&list, &filter);
        }
        const struct command c = {.type = COMMAND_SUBSCRIBE,
                                  .subscribe = {.session = s,
                                                .conn = 1,
                                                .filters = buf_bytes(&list),
                                                .count = 50}};
        command_encode(&batch, &c);
        buf_close(&list);
    }
    struct machine_result results[3];
    f->at.index++;
    for (size_t m = 0; m < 2; m++) {
        cr_assert_eq(
            machine_apply(f->m[m], &f->at, buf_bytes(&batch), results, 3), 3);
    }
    buf_close(&batch);
    for (uint8_t qos = 0; qos < 3; qos++) {
        cr_assert_eq(results[qos].reason_count, 50);
        for (size_t i = 0; i < 50; i++) {
            cr_assert_eq(results[qos].reasons[i], qos);
        }
    }
}

Test(machine, damage_and_unknown_commands_are_reported)
{
    cr_assert_eq(
        machine_apply(f->m[0], &f->at, bytes_str("\x0a\x03\x05"), NULL, 0),
        ERR_CORRUPT);
    cr_assert_eq(
        machine_apply(f->m[0], &f->at, bytes_str("\x70\x02\x05"), NULL, 0),
        ERR_VERSION);
}

Test(machine, settings_are_set_changed_and_removed)
{
    (void)fixture_setting(f, "b", "1");
    (void)fixture_setting(f, "a", "x");
    (void)fixture_setting(f, "b", "22");
    const struct effect *e = effect_at(f, EFFECT_SETTING, 0);
    cr_assert_str_eq(e->topic, "b");
    cr_assert_str_eq(e->payload, "22");
    cr_assert(bytes_equal_str(machine_setting(f->m[0], bytes_str("b")), "22"));
    fixture_reload(f, 0);
    cr_assert(bytes_equal_str(machine_setting(f->m[0], bytes_str("a")), "x"));
    (void)fixture_setting(f, "a", "");
    cr_assert_eq(machine_setting(f->m[0], bytes_str("a")).len, 0);
    cr_assert(fixture_setting(f, "a", "").ignored);
}

Test(machine, limits_hold_again_after_a_restart)
{
    (void)fixture_setting(f, "delayed_max", "1");
    fixture_reload(f, 0);
    fixture_reload(f, 1);
    for (int i = 0; i < 2; i++) {
        struct machine_result r = PUBLISH(f, .topic = "t", .payload = "x",
                                          .delayed = true, .delay_ms = 9);
        cr_assert_eq(r.reason, i == 0 ? 0 : REASON_QUOTA_EXCEEDED);
    }
}

Test(machine, announces_what_there_is)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 9);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                    .filter = "$share/g/b", .qos = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "zero");
    (void)fixture_interest(f, 2, true, "zero");
    (void)fixture_setting(f, "name", "value");
    f->count = 0;
    fixture_reload(f, 0);
    cr_assert_eq(f->count, 0, "loading is silent");
    machine_announce(f->m[0]);
    cr_assert_eq(effects_of(f, EFFECT_ROUTE), 2);
    cr_assert_eq(effects_of(f, EFFECT_GROUP), 1);
    cr_assert_eq(effects_of(f, EFFECT_SETTING), 1 + is_current_run(),
                 "a new cluster records its level");
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.routes, 2);
    cr_assert_eq(counts.subscriptions, 3);
    cr_assert_eq(counts.online, 1);
}

Test(machine, a_damaged_row_is_refused_with_a_sentence)
{
    (void)OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 9);
    char dir[] = "/tmp/machine-XXXXXX";
    struct tables *t = fixture_tables(dir);
    const struct table_write bad = {
        .table = ROW_SESSION, .key = 77, .value = bytes_str("\x01\x05garbage")};
    cr_assert_eq(tables_commit(t, &bad, 1, bytes_str("position")), 0);
    struct tables_view *v = NULL;
    cr_assert_eq(tables_view_open(t, &v), 0);
    struct machine *m = fixture_machine(f, 1);
    char error[256] = "";
    cr_assert_eq(machine_load(m, v, error), ERR_CORRUPT);
    cr_assert_not_null(strstr(error, "session"));
    machine_destroy(m);
    tables_view_close(v);
    tables_close(t);
    fixture_remove(dir);
}

/* What loading says to a checkpoint of the first machine as it is. */
static int load_status(void)
{
    char dir[] = "/tmp/machine-XXXXXX";
    struct tables *t = fixture_tables(dir);
    fixture_checkpoint(f->m[0], t);
    struct tables_view *v = NULL;
    cr_assert_eq(tables_view_open(t, &v), 0);
    struct machine *m = fixture_machine(f, 1);
    char error[256] = "";
    int status = machine_load(m, v, error);
    machine_destroy(m);
    tables_view_close(v);
    tables_close(t);
    fixture_remove(dir);
    return status;
}

Test(machine, a_row_with_a_value_that_cannot_be_is_refused)
{
    for (size_t i = 0; i < 6; i++) {
        uint64_t id =
            OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 9);
        uint64_t transient = OPEN(f, .node = 1, .conn = 2, .client = "t");
        (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = id, .filter = "a",
                        .qos = 1);
        (void)PUBLISH(f, .topic = "a", .payload = "x", .qos = 1);
        (void)OPEN(f, .node = 2, .conn = 1, .client = "c");
        struct session *s = session_by_id(f->m[0], id);
        struct subscription *sub = container_of(s->durable->subscriptions.next,
                                                struct subscription, link);
        const struct {
            uint8_t *place;
            uint8_t value;
        } wrong[] = {
            {&sub->qos, 2}, /* this one can be */
            {&sub->qos, 3},
            {&sub->retain_handling, 3},
            {&s->durable->queue.ring[1]->qos, 0},
            {&s->pending->command.data[0], COMMAND_KICK},
            {&session_by_id(f->m[0], transient)->node, 0},
        };
        uint8_t right = *wrong[i].place;
        *wrong[i].place = wrong[i].value;
        cr_expect_eq(load_status(), i == 0 ? 0 : ERR_CORRUPT, "case %zu", i);
        *wrong[i].place = right;
        teardown();
        setup();
    }
}

/* ---- a cluster of one: what is not in the log */

static struct machine_result apply_volatile(const struct command *c)
{
    struct machine_result r;
    struct buf b = {0};
    command_encode(&b, c);
    f->count = 0;
    cr_assert_eq(machine_apply_volatile(f->m[0], &f->at, buf_bytes(&b), &r, 1),
                 1);
    buf_close(&b);
    return r;
}

/* Only node 1's machine takes part: the other gets its rows at the end. */
static struct machine_result apply_logged(const struct command *c)
{
    struct machine_result r;
    struct buf b = {0};
    command_encode(&b, c);
    f->count = 0;
    f->at.index++;
    cr_assert_eq(machine_apply(f->m[0], &f->at, buf_bytes(&b), &r, 1), 1);
    buf_close(&b);
    return r;
}

static void alone_end(void)
{
    machine_destroy(f->m[1]);
    f->m[1] = f->m[0];
    f->m[0] = fixture_machine(f, 0);
    (void)snprintf(f->dirs[1], sizeof f->dirs[1], "/tmp/machine-XXXXXX");
    struct tables *t = fixture_tables(f->dirs[1]);
    f->tables[1] = t;
    fixture_checkpoint(f->m[1], t);
    fixture_load(f->m[0], t);
    cr_assert_eq(machine_hash(f->m[0]), machine_hash(f->m[1]),
                 "what is volatile is not part of the state");
    machine_destroy(f->m[1]);
    f->m[1] = fixture_machine(f, 1);
    fixture_load(f->m[1], t);
}

static struct command transient(const char *client, uint64_t conn)
{
    return open_command(
        &(struct open_options){.node = 1, .conn = conn, .client = client});
}

static struct command closed(uint64_t session, uint64_t conn)
{
    return (struct command){.type = COMMAND_CLOSED,
                            .closed = {.session = session, .conn = conn}};
}

Test(machine, transient_clients_need_no_log_on_a_cluster_of_one)
{
    struct command c = transient("c", 1);
    cr_assert(!machine_needs_log(f->m[0], &c));
    uint64_t hash = machine_hash(f->m[0]);
    (void)apply_volatile(&c);
    uint64_t s = f->session;
    cr_assert_neq(s >> 63, 0);
    cr_assert(session_of(f, "c").online);
    (void)fixture_interest(f, 1, true, "a");
    (void)PUBLISH(f, .topic = "a", .payload = "x", .qos = 1);
    c = closed(s, 1);
    cr_assert(!machine_needs_log(f->m[0], &c));
    (void)apply_volatile(&c);
    cr_assert_eq(session_of(f, "c").id, 0);
    cr_assert_neq(machine_hash(f->m[0]), hash, "the interest was logged");
}

Test(machine, a_volatile_interest_is_a_route_but_no_row)
{
    struct buf list = {0};
    buf_add_u8(&list, 1);
    buf_add_blob(&list, bytes_str("a"));
    struct command c = {.type = COMMAND_INTEREST,
                        .interest = {.changes = buf_bytes(&list), .count = 1}};
    uint64_t hash = machine_hash(f->m[0]);
    (void)apply_volatile(&c);
    cr_assert_eq(effect_at(f, EFFECT_ROUTE, 0)->n, 1u << 1);
    cr_assert_eq(machine_hash(f->m[0]), hash);
    list.data[0] = 0;
    (void)apply_volatile(&c);
    cr_assert_eq(effect_at(f, EFFECT_ROUTE, 0)->n, 0);
    buf_close(&list);
}

Test(machine, durable_sessions_wills_and_what_they_meet_need_the_log)
{
    struct command c = transient("c", 1);
    c.open.expiry_s = 5;
    cr_assert(machine_needs_log(f->m[0], &c));
    cr_assert(apply_volatile(&c).ignored, "and is refused without");
    c = transient("c", 1);
    c.open.will.present = true;
    c.open.will.topic = bytes_str("w");
    cr_assert(machine_needs_log(f->m[0], &c));
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "d", .expiry_s = 5);
    c = transient("d", 2);
    cr_assert(machine_needs_log(f->m[0], &c), "it takes over");
    c = closed(s, 1);
    cr_assert(machine_needs_log(f->m[0], &c));
}

Test(machine, a_volatile_session_gives_way_at_once)
{
    struct command c = transient("c", 1);
    (void)apply_volatile(&c);
    uint64_t first = f->session;
    c = transient("c", 2);
    (void)apply_volatile(&c);
    cr_assert_neq(f->session, first);
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->conn, 1);
    cr_assert_eq(effect_at(f, EFFECT_OPENED, 0)->conn, 2);
    c = closed(first, 1);
    cr_assert(apply_volatile(&c).ignored);
    c.type = COMMAND_OPEN;
    c = transient("c", 3);
    c.open.expiry_s = 60;
    (void)apply_logged(&c);
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->conn, 2);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->durable);
    alone_end();
}

static struct command join(uint64_t session, uint64_t conn, struct buf *list)
{
    const struct command_filter filter = {.full = bytes_str("$share/g/t"),
                                          .qos = 1};
    buf_clear(list);
    command_filter_put(list, &filter);
    return (struct command){.type = COMMAND_SUBSCRIBE,
                            .subscribe = {.session = session,
                                          .conn = conn,
                                          .filters = buf_bytes(list),
                                          .count = 1}};
}

Test(machine, a_shared_subscription_writes_its_session_down)
{
    struct buf list = {0};
    struct command c = transient("c", 1);
    (void)apply_volatile(&c);
    uint64_t s = f->session;
    c = join(s, 1, &list);
    cr_assert(machine_needs_log(f->m[0], &c));
    struct machine_result r = apply_logged(&c);
    cr_assert(!r.ignored);
    cr_assert_eq(r.reasons[0], 1);
    c = closed(s, 1);
    cr_assert(machine_needs_log(f->m[0], &c), "from then on");
    alone_end();
    cr_assert_eq(session_of(f, "c").id, s);
    buf_close(&list);
}

/* What the log alone says after a restart decides the same. */
Test(machine, a_replayed_log_assigns_as_the_first_time)
{
    struct buf list = {0};
    struct command c = transient("c", 1);
    (void)apply_volatile(&c);
    uint64_t s = f->session;
    f->at.index++; /* the OPEN is not in the log of the other machine */
    c = join(s, 1, &list);
    (void)fixture_apply(f, 1, &c);
    uint64_t d = OPEN(f, .node = 1, .conn = 2, .client = "d", .expiry_s = 60);
    c = join(d, 2, &list);
    (void)fixture_apply(f, 1, &c);
    struct group *g = groups_next(machine_groups(f->m[0]), &(size_t){0});
    worker_set_window(f, g, d, 4);
    for (int i = 0; i < 4; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    }
    struct machine_session a;
    struct machine_session b;
    cr_assert(machine_session_by_id(f->m[0], d, &a));
    cr_assert(machine_session_by_id(f->m[1], d, &b));
    cr_assert_eq(a.inflight, 2);
    cr_assert_eq(b.inflight, 2);
    c = closed(s, 1);
    (void)fixture_apply(f, 1, &c);
    cr_assert_eq(session_of(f, "d").inflight, 4);
    buf_close(&list);
}

Test(machine, a_subscribe_on_its_way_to_the_log_is_followed_by_the_end)
{
    struct buf list = {0};
    struct command c = transient("c", 1);
    (void)apply_volatile(&c);
    uint64_t s = f->session;
    const struct command end = closed(s, 1);
    cr_assert(!machine_needs_log(f->m[0], &end));
    machine_subscribe_proposed(f->m[0], s);
    cr_assert(machine_needs_log(f->m[0], &end));
    c = transient("c", 2);
    cr_assert(machine_needs_log(f->m[0], &c), "it takes over");
    c = join(s, 1, &list);
    cr_assert(!apply_logged(&c).ignored);
    (void)apply_logged(&end);
    cr_assert_eq(session_of(f, "c").id, 0);
    alone_end();
    buf_close(&list);
}

Test(machine, a_volatile_membership_is_not_part_of_the_state)
{
    struct buf list = {0};
    struct command c = transient("c", 1);
    (void)apply_volatile(&c);
    uint64_t hash = machine_hash(f->m[0]);
    c = join(f->session, 1, &list);
    cr_assert_eq(apply_volatile(&c).reasons[0], 1);
    cr_assert_eq(machine_hash(f->m[0]), hash);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .retain = true);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
    buf_close(&list);
}
