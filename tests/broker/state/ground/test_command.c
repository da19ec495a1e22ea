#include "base/error.h"
#include "broker/state/ground/command.h"

#include <criterion/criterion.h>

static struct buf out;

static void teardown(void)
{
    buf_close(&out);
}

TestSuite(command, .fini = teardown);

/* Encodes, decodes, and encodes again: the same bytes. */
static struct command again(const struct command *c)
{
    buf_clear(&out);
    command_encode(&out, c);
    struct reader r = reader_of(buf_bytes(&out));
    struct command decoded;
    cr_assert_eq(command_next(&r, &decoded), 1);
    cr_assert_eq(decoded.type, c->type);
    struct command none;
    cr_assert_eq(command_next(&r, &none), 0);
    struct buf second = {0};
    command_encode(&second, &decoded);
    cr_assert(bytes_equal(buf_bytes(&out), buf_bytes(&second)));
    buf_close(&second);
    return decoded;
}

Test(command, a_move_and_a_cancellation_keep_their_caller)
{
    const struct bytes caller = bytes_str("key:shop");
    for (int on_calendar = 0; on_calendar < 2; on_calendar++) {
        const struct command d = again(&(struct command){
            .type = COMMAND_MOVE, .move = {1, 2, on_calendar, caller}});
        cr_assert_eq(d.move.on_calendar, on_calendar);
        cr_assert(bytes_equal(d.move.caller, caller));
    }
    const struct command d =
        again(&(struct command){.type = COMMAND_CANCEL, .cancel = {1, caller}});
    cr_assert(bytes_equal(d.cancel.caller, caller));
}

Test(command, open_keeps_every_field)
{
    const struct command c = {
        .type = COMMAND_OPEN,
        .open = {.client_id = bytes_str("client"),
                 .conn = UINT64_MAX,
                 .clean_start = true,
                 .expiry_s = UINT32_MAX,
                 .receive_max = 65535,
                 .queue_max = 1000,
                 .queue_bytes_max = 1u << 30,
                 .version = 5,
                 .keep_alive = 65535,
                 .port = 1883,
                 .username = bytes_str("user"),
                 .peer = bytes_str("::1"),
                 .listener = bytes_str("tcp:default"),
                 .will = {.present = true,
                          .qos = 2,
                          .retain = true,
                          .delay_s = 7,
                          .expiry_s = 8,
                          .topic = bytes_str("t"),
                          .properties = bytes_str("p"),
                          .payload = bytes_str("payload")}}};
    struct command d = again(&c);
    cr_assert(bytes_equal_str(d.open.client_id, "client"));
    cr_assert_eq(d.open.conn, UINT64_MAX);
    cr_assert(d.open.clean_start);
    cr_assert_eq(d.open.expiry_s, UINT32_MAX);
    cr_assert_eq(d.open.receive_max, 65535);
    cr_assert_eq(d.open.queue_max, 1000);
    cr_assert_eq(d.open.queue_bytes_max, 1u << 30);
    cr_assert_eq(d.open.version, 5);
    cr_assert_eq(d.open.keep_alive, 65535);
    cr_assert_eq(d.open.port, 1883);
    cr_assert(bytes_equal_str(d.open.listener, "tcp:default"));
    cr_assert(d.open.will.present && d.open.will.retain);
    cr_assert_eq(d.open.will.qos, 2);
    cr_assert_eq(d.open.will.delay_s, 7);
    cr_assert_eq(d.open.will.expiry_s, 8);
    cr_assert(bytes_equal_str(d.open.will.payload, "payload"));
}

Test(command, open_without_will_has_none)
{
    const struct command c = {.type = COMMAND_OPEN,
                              .open = {.client_id = bytes_str("c")}};
    cr_assert(!again(&c).open.will.present);
}

Test(command, closed_keeps_its_flags)
{
    const struct command c = {.type = COMMAND_CLOSED,
                              .closed = {.session = 5,
                                         .conn = 6,
                                         .discard_will = true,
                                         .expiry_set = true,
                                         .expiry_s = 9,
                                         .reason = 0x8e,
                                         .unsent_from = 1u << 20}};
    struct command d = again(&c);
    cr_assert(d.closed.discard_will && d.closed.expiry_set);
    cr_assert_eq(d.closed.session, 5);
    cr_assert_eq(d.closed.conn, 6);
    cr_assert_eq(d.closed.expiry_s, 9);
    cr_assert_eq(d.closed.reason, 0x8e);
    cr_assert_eq(d.closed.unsent_from, 1u << 20);
}

Test(command, subscribe_lists_its_filters)
{
    struct buf list = {0};
    const struct command_filter f = {.full = bytes_str("$share/g/a/#"),
                                     .qos = 2,
                                     .no_local = true,
                                     .retain_as_published = true,
                                     .exempt = true,
                                     .retain_handling = 2,
                                     .subscription_id = 268435455};
    command_filter_put(&list, &f);
    command_filter_put(&list, &f);
    const struct command c = {
        .type = COMMAND_SUBSCRIBE,
        .subscribe = {
            .session = 1, .conn = 2, .filters = buf_bytes(&list), .count = 2}};
    struct command d = again(&c);
    cr_assert_eq(d.subscribe.count, 2);
    struct reader r = reader_of(d.subscribe.filters);
    struct command_filter g;
    for (int i = 0; i < 2; i++) {
        cr_assert(command_filter_next(&r, &g));
        cr_assert(bytes_equal(g.full, f.full));
        cr_assert(g.no_local && g.retain_as_published && g.exempt);
        cr_assert_eq(g.qos, 2);
        cr_assert_eq(g.retain_handling, 2);
        cr_assert_eq(g.subscription_id, 268435455);
    }
    cr_assert(!command_filter_next(&r, &g));
    buf_close(&list);
}

Test(command, publish_of_every_length_round_trips)
{
    static uint8_t payload[70000];
    const size_t lengths[] = {0,   1,   60,    100,   126,
                              127, 128, 16300, 16384, 70000};
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        const struct command c = {
            .type = COMMAND_PUBLISH,
            .publish = {.session = 1,
                        .conn = 2,
                        .packet_id = 65535,
                        .delayed = i % 2 == 1,
                        .delay = i % 2 == 1 ? 12345678901 : 0,
                        .expiry_s = UINT32_MAX,
                        .client_id = bytes_str(i % 3 == 0 ? "c" : ""),
                        .message = {.topic = bytes_str("a/b"),
                                    .payload = bytes_of(payload, lengths[i]),
                                    .qos = 2,
                                    .retain = true}}};
        struct command d = again(&c);
        cr_assert_eq(d.publish.message.payload.len, lengths[i]);
        cr_assert_eq(d.publish.packet_id, 65535);
        cr_assert_eq(d.publish.delay, c.publish.delay);
        cr_assert(bytes_equal(d.publish.client_id, c.publish.client_id));
        cr_assert(d.publish.message.retain);
        cr_assert_eq(d.publish.message.origin, 1);
    }
}

Test(command, a_step_round_trips_and_is_never_empty)
{
    struct command c = {
        .type = COMMAND_STEP,
        .publish = {.delayed = true,
                    .delay = 5,
                    .message = {.topic = bytes_str("a"), .qos = 1},
                    .step = {{1, UINT64_MAX},
                             UINT64_MAX,
                             bytes_str("name"),
                             bytes_str("key:k"),
                             .api = true,
                             .subscribed = true}}};
    const struct command_step s = again(&c).publish.step;
    cr_assert(s.digest.high == 1 && s.digest.low == UINT64_MAX && s.api &&
              s.job == UINT64_MAX && bytes_equal_str(s.cancel, "name") &&
              bytes_equal_str(s.owner, "key:k") && s.subscribed);

    struct pair first;
    cr_assert_eq(
        command_step_peek_digests(reader_of(buf_bytes(&out)), &first, 1), 1);
    cr_assert(first.high == 1 && first.low == UINT64_MAX);

    struct buf encoded = {0};
    c.publish.step = (struct command_step){.job = 1};
    command_encode(&encoded, &c);
    struct pair digest;
    cr_assert_eq(
        command_step_peek_digests(reader_of(buf_bytes(&encoded)), &digest, 1),
        0);
    cr_assert_eq(encoded.data[4], 1, "the job");
    encoded.data[4] = 0;
    struct reader r = reader_of(buf_bytes(&encoded));
    cr_assert_eq(command_next(&r, &c), ERR_CORRUPT);
    buf_close(&encoded);
}

Test(command, ack_ranges_keep_their_kind)
{
    struct buf list = {0};
    for (int kind = COMMAND_ACK_DONE; kind <= COMMAND_ACK_GROUP; kind++) {
        const struct command_ack_range range = {
            .session = 1,
            .first = 2,
            .count = 3,
            .kind = (enum command_ack_kind)kind};
        command_ack_put(&list, &range);
    }
    const struct command c = {.type = COMMAND_ACK,
                              .ack = {.ranges = buf_bytes(&list), .count = 3}};
    struct command d = again(&c);
    struct reader r = reader_of(d.ack.ranges);
    struct command_ack_range range;
    for (int kind = COMMAND_ACK_DONE; kind <= COMMAND_ACK_GROUP; kind++) {
        cr_assert(command_ack_next(&r, &range));
        cr_assert_eq((int)range.kind, kind);
        cr_assert_eq(range.count, 3);
    }
    buf_close(&list);
}

Test(command, the_small_ones_round_trip)
{
    const struct command commands[] = {
        {.type = COMMAND_RELEASE,
         .release = {.session = 1, .conn = 2, .packet_id = 3}},
        {.type = COMMAND_FIRE, .fire = {.until_ms = 1ull << 50, .max = 256}},
        {.type = COMMAND_CANCEL, .cancel = {.id = UINT64_MAX}},
        {.type = COMMAND_MOVE, .move = {.id = 1, .due_ms = UINT64_MAX}},
        {.type = COMMAND_DRAIN,
         .drain = {.group = bytes_str("$queue/t"), .max = 1}},
        {.type = COMMAND_PASS,
         .pass = {.group = bytes_str("$share/g/t"),
                  .message = {.topic = bytes_str("t"), .qos = 2}}},
        {.type = COMMAND_JOBS,
         .jobs = {bytes_str("$queue/t"), COMMAND_JOBS_DELETE, UINT64_MAX}},
        {.type = COMMAND_SHELVE_BLOCKED,
         .shelve_blocked = {bytes_str("$queue/t"), UINT64_MAX}},
        {.type = COMMAND_PURGE,
         .purge = {COMMAND_PURGE_LETTERS,
                   {HOLDER_TENANT, bytes_str("b")},
                   bytes_str("$queue/t")}},
        {.type = COMMAND_END_GROUP,
         .end_group = {bytes_str("$queue/t"), bytes_str("$queue/#"), true,
                       true}},
        {.type = COMMAND_BRIDGE,
         .bridge = {COMMAND_BRIDGE_REJECT, UINT64_MAX, 7, bytes_str("id"),
                    bytes_str("error")}},
        {.type = COMMAND_SET_ASIDE, .set_aside = bytes_str("items")},
        {.type = COMMAND_SINK_HOLD,
         .sink_hold = {bytes_str("retries"), bytes_str("blockers")}},
        {.type = COMMAND_SEEK, .seek = {bytes_str("$queue/t"), UINT64_MAX}},
        {.type = COMMAND_REFILL, .refill.copies = bytes_str("copies")},
        {.type = COMMAND_EXPIRE, .expire = {.max = 7}},
        {.type = COMMAND_SETTLE,
         .settle = {.node = 63, .incarnation = 9, .max = 256}},
        {.type = COMMAND_REPLAY, .replay_max = 8},
        {.type = COMMAND_KICK, .kick = {.client_id = bytes_str("c")}},
        {.type = COMMAND_KICK,
         .kick = {.client_id = bytes_str("c"), .session = true}},
        {.type = COMMAND_SETTING,
         .setting = {.name = bytes_str("n"), .value = bytes_str("v")}},
    };
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        struct command d = again(&commands[i]);
        cr_assert_eq(d.type, commands[i].type);
    }
}

Test(command, jobs_keeps_its_fields_and_refuses_an_unknown_action)
{
    struct command c = {
        .type = COMMAND_JOBS,
        .jobs = {bytes_str("$queue/t"), COMMAND_JOBS_RETRY, UINT64_MAX}};
    const struct command d = again(&c);
    cr_assert(bytes_equal(d.jobs.group, c.jobs.group));
    cr_assert(d.jobs.action == COMMAND_JOBS_RETRY && d.jobs.id == UINT64_MAX);
    c.jobs.action = COMMAND_JOBS_ACTIONS;
    buf_clear(&out);
    command_encode(&out, &c);
    struct reader r = reader_of(buf_bytes(&out));
    cr_assert_eq(command_next(&r, &c), ERR_CORRUPT);
}

static struct buf rights_list(void)
{
    struct buf list = {0};
    const struct command_right a = {.id = UINT64_MAX >> 1, .allowed = false};
    const struct command_right b = {.id = 1, .allowed = true};
    command_right_put(&list, &a);
    command_right_put(&list, &b);
    return list;
}

static void expect_rights(const struct command_rights *rights)
{
    cr_assert(rights->asked);
    cr_assert_eq(rights->count, 2);
    struct reader r = reader_of(rights->list);
    struct command_right right;
    cr_assert(command_right_next(&r, &right));
    cr_assert(right.id == UINT64_MAX >> 1 && !right.allowed);
    cr_assert(command_right_next(&r, &right));
    cr_assert(right.id == 1 && right.allowed);
    cr_assert(!command_right_next(&r, &right));
}

Test(command, rights_stand_at_the_end_of_those_that_publish_late)
{
    struct buf list = rights_list();
    const struct command_rights rights = {
        .asked = true, .list = buf_bytes(&list), .count = 2};
    struct command c = {.type = COMMAND_FIRE,
                        .fire = {.until_ms = 9, .max = 2, .rights = rights}};
    struct command d = again(&c);
    expect_rights(&d.fire.rights);
    cr_assert(d.fire.until_ms == 9 && d.fire.max == 2);
    buf_clear(&out);
    c = (struct command){.type = COMMAND_EXPIRE,
                         .expire = {.max = 7, .rights = rights}};
    d = again(&c);
    expect_rights(&d.expire.rights);
    cr_assert_eq(d.expire.max, 7);
    buf_clear(&out);
    c = (struct command){.type = COMMAND_SETTLE,
                         .settle = {.node = 2, .max = 7, .rights = rights}};
    d = again(&c);
    expect_rights(&d.settle.rights);
    buf_clear(&out);
    c = (struct command){
        .type = COMMAND_OPEN,
        .open = {.client_id = bytes_str("c"),
                 .will = {.present = true, .topic = bytes_str("w")},
                 .rights = rights}};
    d = again(&c);
    expect_rights(&d.open.rights);
    cr_assert(bytes_equal_str(d.open.will.topic, "w"));
    buf_close(&list);
}

Test(command, asked_about_nothing_is_not_the_same_as_not_asked)
{
    const struct command c = {.type = COMMAND_FIRE,
                              .fire = {.rights = {.asked = true}}};
    struct command d = again(&c);
    cr_assert(d.fire.rights.asked);
    cr_assert_eq(d.fire.rights.count, 0);
    buf_clear(&out);
    const struct command o = {.type = COMMAND_OPEN,
                              .open = {.rights = {.asked = true}}};
    d = again(&o);
    cr_assert(d.open.rights.asked);
}

Test(command, publish_says_all_about_a_delayed_message)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delayed_id = bytes_str("order-1"),
                    .every_s = 60,
                    .times = 10,
                    .until_ms = 1u << 30,
                    .expiry_from_publish = true,
                    .client_id = bytes_str("c"),
                    .username = bytes_str("u"),
                    .listener = bytes_str("ssl:8883"),
                    .message = {.topic = bytes_str("t")}}};
    struct command d = again(&c);
    cr_assert(bytes_equal_str(d.publish.delayed_id, "order-1"));
    cr_assert_eq(d.publish.every_s, 60);
    cr_assert_eq(d.publish.times, 10);
    cr_assert_eq(d.publish.until_ms, 1u << 30);
    cr_assert(d.publish.expiry_from_publish);
    cr_assert(bytes_equal_str(d.publish.client_id, "c"));
    cr_assert(bytes_equal_str(d.publish.username, "u"));
    cr_assert(bytes_equal_str(d.publish.listener, "ssl:8883"));
}

Test(command, a_batch_is_read_in_order)
{
    for (uint64_t id = 1; id <= 3; id++) {
        const struct command c = {.type = COMMAND_CANCEL, .cancel = {.id = id}};
        command_encode(&out, &c);
    }
    struct reader r = reader_of(buf_bytes(&out));
    struct command c;
    for (uint64_t id = 1; id <= 3; id++) {
        cr_assert_eq(command_next(&r, &c), 1);
        cr_assert_eq(c.cancel.id, id);
    }
    cr_assert_eq(command_next(&r, &c), 0);
}

static int decode(const char *bytes, size_t len)
{
    struct reader r = reader_of(bytes_of(bytes, len));
    struct command c;
    return command_next(&r, &c);
}

Test(command, unknown_types_and_versions_stop_the_node)
{
    cr_assert_eq(decode("\x00\x01\x00", 3), ERR_VERSION);
    cr_assert_eq(decode("\x7f\x01\x00", 3), ERR_VERSION);
    cr_assert_eq(decode("\x0a\x01\x01\x05", 4), ERR_VERSION);
}

Test(command, damage_is_found)
{
    cr_assert_eq(decode("\x0a", 1), ERR_CORRUPT);
    cr_assert_eq(decode("\x0a\x03", 2), ERR_CORRUPT);
    cr_assert_eq(decode("\x0a\x03\x02\x05", 4), ERR_CORRUPT, "cut");
    cr_assert_eq(decode("\x0a\x03\x02\x05\x05", 5), ERR_CORRUPT, "surplus");
    cr_assert_eq(decode("\x0a\x03\x01\x05", 4), 1);
}

Test(command, every_cut_of_a_command_is_corrupt)
{
    struct buf list = {0};
    const struct command_filter f = {.full = bytes_str("a/b"), .qos = 1};
    command_filter_put(&list, &f);
    const struct command c = {
        .type = COMMAND_SUBSCRIBE,
        .subscribe = {
            .session = 1, .conn = 2, .filters = buf_bytes(&list), .count = 1}};
    command_encode(&out, &c);
    for (size_t len = 1; len < out.len; len++) {
        cr_assert_eq(decode((const char *)out.data, len), ERR_CORRUPT);
    }
    buf_close(&list);
}

Test(command, a_count_that_does_not_fit_the_rights_is_corrupt)
{
    struct buf list = rights_list();
    const struct command c = {
        .type = COMMAND_EXPIRE,
        .expire = {
            .rights = {.asked = true, .list = buf_bytes(&list), .count = 3}}};
    command_encode(&out, &c);
    cr_assert_eq(decode((const char *)out.data, out.len), ERR_CORRUPT);
    buf_close(&list);
}

Test(command, a_count_that_does_not_fit_its_list_is_corrupt)
{
    struct buf list = {0};
    const struct command_filter f = {.full = bytes_str("a/b"), .qos = 1};
    command_filter_put(&list, &f);
    const struct command c = {
        .type = COMMAND_SUBSCRIBE,
        .subscribe = {
            .session = 1, .conn = 2, .filters = buf_bytes(&list), .count = 2}};
    command_encode(&out, &c);
    cr_assert_eq(decode((const char *)out.data, out.len), ERR_CORRUPT);
    buf_close(&list);
}
