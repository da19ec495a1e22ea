/* Presence events: which connections cause them, and which sinks get them. */
#include "tests/broker/state/queue_world.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/presence_sinks.h"

static void open_at_level_3(void)
{
    world_open();
    f->at.level = 3;
}

TestSuite(presence, .init = open_at_level_3, .fini = world_close);

/* A NULL filter deletes the sink. Returns false if the command is ignored. */
static bool set_sink(const char *name, const char *filter)
{
    struct buf batch = {0};
    const struct sink_record record = {.filter = bytes_str(filter),
                                       .options = bytes_str("{}")};
    sink_propose_record(&batch, bytes_str(name),
                        filter != NULL ? &record : NULL);
    bool ignored = fixture_batch(f, 1, buf_bytes(&batch)).ignored;
    buf_close(&batch);
    return !ignored;
}

static const struct group *group_of(const char *sink)
{
    return sink_group(f->m[0], bytes_str(sink));
}

static uint64_t waiting(const char *sink)
{
    return group_waiting(group_of(sink));
}

/* Confirms the sink's oldest event, and returns its topic, a space and its
 * payload. The text lasts until the next call. */
static const char *take(const char *sink)
{
    static char text[16384];
    settle();
    cr_assert_gt(waiting(sink), 0);
    const struct group_entry *e = ordered_nth(&group_of(sink)->waiting, 0);
    struct bytes topic = message_topic(e->body->message);
    struct bytes payload = message_payload(e->body->message);
    (void)snprintf(text, sizeof text, "%.*s %.*s", (int)topic.len, topic.p,
                   (int)payload.len, payload.p);
    struct buf list = {0};
    buf_add_uvarint(&list, e->row.key);
    (void)fixture_apply(f, 1,
                        &(struct command){.type = COMMAND_SINK,
                                          .sink.delivered = buf_bytes(&list)});
    buf_close(&list);
    return text;
}

static void expect(const char *sink, const char *first, const char *second)
{
    const char *event = take(sink);
    cr_assert(strstr(event, first) != NULL && strstr(event, second) != NULL,
              "%s", event);
}

static void close_with(uint64_t node, struct command_closed closed)
{
    const struct command c = {.type = COMMAND_CLOSED, .closed = closed};
    cr_assert_not(fixture_apply(f, node, &c).ignored);
}

Test(presence, both_events_have_their_fields)
{
    cr_assert(set_sink("s", "$events/#"));
    (void)fixture_setting(f, PRESENCE_NODE_SETTING "2", "avocet@two");
    uint64_t id = OPEN(f, .node = 2, .conn = 1, .client = "c", .expiry_s = 9);
    f->at.stamp_ms += 5;
    fixture_again(f);
    close_with(2, (struct command_closed){
                      .session = id, .conn = 1, .by_client = true});
    cr_assert_str_eq(
        take("s"),
        "$events/client_connected {\"event\":\"client.connected\","
        "\"clientid\":\"c\",\"username\":\"user\",\"peername\":\"127.0.0.1:0\","
        "\"listener\":\"tcp:default\",\"node\":\"avocet@two\","
        "\"proto_name\":\"MQTT\",\"proto_ver\":5,\"timestamp\":1000000,"
        "\"connected_at\":1000000,\"keepalive\":60,\"clean_start\":false,"
        "\"expiry_interval\":9}");
    cr_assert_str_eq(
        take("s"),
        "$events/client_disconnected {\"event\":\"client.disconnected\","
        "\"clientid\":\"c\",\"username\":\"user\",\"peername\":\"127.0.0.1:0\","
        "\"listener\":\"tcp:default\",\"node\":\"avocet@two\","
        "\"proto_name\":\"MQTT\",\"proto_ver\":5,\"timestamp\":1000005,"
        "\"connected_at\":1000000,\"disconnected_at\":1000005,"
        "\"reason\":\"normal\",\"reason_code\":0}");
}

Test(presence, a_sink_gets_each_event_once_in_the_spelling_of_its_filter)
{
    cr_assert(set_sink("all", "$events/#"));
    cr_assert(set_sink("slash", "$events/client/+"));
    cr_assert(set_sink("down", "$events/client_disconnected"));
    cr_assert(set_sink("messages", "#"));
    uint64_t id = OPEN(f, .node = 1, .conn = 1, .client = "c");
    (void)CLOSE(f, .node = 1, .conn = 1, .session = id);
    cr_assert(waiting("all") == 2 && waiting("slash") == 2);
    cr_assert(waiting("down") == 1 && waiting("messages") == 0);
    expect("slash", "$events/client/connected ", "client.connected");
    expect("slash", "$events/client/disconnected ", "client.disconnected");
}

Test(presence, a_takeover_ends_one_connection_before_the_next_begins)
{
    cr_assert(set_sink("s", "$events/#"));
    uint64_t id = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 9);
    expect("s", "client.connected", "node1");
    struct command_closed closed = {
        .session = id, .conn = 1, .reason = REASON_SESSION_TAKEN_OVER};
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .clean = true);
    (void)OPEN(f, .node = 2, .conn = 3, .client = "c", .expiry_s = 9);
    cr_assert_eq(waiting("s"), 0, "neither has the session yet");
    close_with(1, closed);
    expect("s", "\"takenover\"", "node1");
    expect("s", "client.connected", "node2");

    (void)OPEN(f, .node = 1, .conn = 4, .client = "c", .clean = true);
    closed.conn = 3;
    close_with(2, closed);
    expect("s", "\"discarded\"", "node2");
    expect("s", "\"clean_start\":true", "node1");
    cr_assert_eq(waiting("s"), 0);
}

Test(presence, the_reason_tells_who_has_ended_the_connection)
{
    static const struct {
        struct command_closed closed;
        const char *word;
    } cases[] = {
        {{.reason = REASON_UNSPECIFIED, .lost = true}, "\"tcp_closed\"}"},
        {{.reason = REASON_KEEP_ALIVE_TIMEOUT}, "\"keepalive_timeout\""},
        {{.reason = REASON_ADMINISTRATIVE_ACTION}, "\"kicked\""},
        {{.reason = REASON_ADMINISTRATIVE_ACTION, .by_client = true},
         "\"normal\",\"reason_code\":152"},
        {{.reason = REASON_NOT_AUTHORIZED}, "\"not_authorized\""},
        {{.reason = REASON_PROTOCOL_ERROR}, "\"internal_error\""},
    };
    cr_assert(set_sink("s", "$events/client_disconnected"));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct command_closed closed = cases[i].closed;
        closed.conn = i + 1;
        closed.session = OPEN(f, .node = 1, .conn = i + 1, .client = "c");
        close_with(1, closed);
        expect("s", "\"reason\":", cases[i].word);
    }
}

Test(presence, a_client_that_returns_before_its_node_is_settled_has_one_end)
{
    cr_assert(set_sink("s", "$events/#"));
    (void)OPEN(f, .node = 2, .conn = 1, .client = "c");
    fixture_down(f, 2, 1);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "c");
    (void)fixture_work(f);
    expect("s", "client.connected", "node2");
    expect("s", "\"node_down\"", "node2");
    expect("s", "client.connected", "node1");
    cr_assert_eq(waiting("s"), 0);
}

static void open_many(unsigned count)
{
    struct buf batch = {0};
    for (unsigned i = 1; i <= count; i++) {
        char id[16];
        (void)snprintf(id, sizeof id, "c%u", i);
        const struct command c =
            open_command(&(struct open_options){.conn = i, .client = id});
        command_encode(&batch, &c);
        if (i % 1000 == 0 || i == count) {
            (void)fixture_batch(f, 2, buf_bytes(&batch));
            buf_clear(&batch);
        }
    }
    buf_close(&batch);
}

Test(presence, the_clients_of_a_dead_node_end_in_slices)
{
    const unsigned clients = 5000;
    (void)fixture_setting(f, "queue_head_max", "1000");
    open_many(clients);
    cr_assert(set_sink("s", "$events/#"));
    fixture_down(f, 2, 1);
    struct buf slice = {0};
    while (machine_work(f->m[0], NULL, &slice)) {
        uint64_t before = waiting("s");
        (void)fixture_batch(f, 1, buf_bytes(&slice));
        cr_assert_leq(waiting("s") - before, 256);
        buf_clear(&slice);
    }
    buf_close(&slice);
    cr_assert_eq(waiting("s"), clients);
    expect("s", "\"c1\"", "\"node_down\"");
}

Test(presence, no_message_of_a_publisher_reaches_such_a_sink)
{
    const char *topic = "$events/client_connected";
    cr_assert(set_sink("s", topic));
    (void)PUBLISH(f, .topic = topic, .payload = "1", .qos = 1);
    (void)PUBLISH(f, .topic = topic, .payload = "2");
    (void)PUBLISH(f, .topic = topic, .payload = "3", .qos = 1, .delayed = true,
                  .delay_ms = 1000);
    pass_seconds(2);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 1);
    uint64_t id = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = topic,
                       .will_qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = id);
    cr_assert_eq(waiting("s"), 1);
    expect("s", "client.connected", "\"c\"");
}

Test(presence, a_name_cannot_change_the_structure_or_the_size_of_an_event)
{
    char long_id[1100];
    memset(long_id, 'x', sizeof long_id - 1);
    long_id[sizeof long_id - 1] = '\0';
    long_id[1023] = '\xc3'; /* a character across the limit */
    long_id[1024] = '\xa4';
    cr_assert(set_sink("s", "$events/#"));
    (void)OPEN(f, .node = 1, .conn = 1, .client = "\"\\\n\xff\xc3\xa4");
    (void)OPEN(f, .node = 1, .conn = 2, .client = long_id);
    expect("s", "\"clientid\":", "\"\\\"\\\\\\u000a\\ufffd\xc3\xa4\",");
    expect("s", "xx\",\"username\"", "\"truncated\":true");
}

Test(presence, a_full_disk_drops_pairs_of_events)
{
    (void)fixture_setting(f, "queue_head_max", "1");
    cr_assert(set_sink("s", "$events/#"));
    (void)OPEN(f, .node = 1, .conn = 1, .client = "first");
    uint64_t early = OPEN(f, .node = 1, .conn = 2, .client = "early");
    (void)fixture_setting(f, "queue_disk_max", "1");
    uint64_t late = OPEN(f, .node = 1, .conn = 3, .client = "late");
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL), 1);
    fixture_reload(f, 0);
    (void)CLOSE(f, .node = 1, .conn = 3, .session = late);
    cr_assert_eq(waiting("s"), 2);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = early);
    cr_assert_eq(waiting("s"), 3);
}

Test(presence, a_clean_session_needs_the_log_only_while_there_is_such_a_sink)
{
    const struct command c =
        open_command(&(struct open_options){.conn = 1, .client = "c"});
    cr_assert(set_sink("messages", "#"));
    cr_assert_not(machine_needs_log(f->m[0], &c));
    cr_assert(set_sink("s", "$events/#"));
    cr_assert(machine_needs_log(f->m[0], &c));
    cr_assert(set_sink("s", NULL));
    cr_assert_not(machine_needs_log(f->m[0], &c));
}

Test(presence, new_sinks_are_limited_and_must_match_an_event)
{
    cr_assert_not(set_sink("void", "$events/message_dropped"));
    cr_assert_not(set_sink("void", "$events"));
    for (unsigned i = 0; i <= PRESENCE_SINKS_MAX; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        cr_assert_eq(set_sink(name, "$events/+"), i < PRESENCE_SINKS_MAX);
    }
    cr_assert(set_sink("a", "$events/+"), "one that exists can change");
    cr_assert(set_sink("other", "$eventsx/a"));
}

Test(presence, sinks_of_level_2_keep_their_meaning_until_level_3,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(PRESENCE_LEVEL);
    f->at.level = 2;
    cr_assert(set_sink("s", "$events/#"));
    cr_assert(set_sink("void", "$events/mine"));
    uint64_t id = OPEN(f, .node = 1, .conn = 1, .client = "c");
    (void)PUBLISH(f, .topic = "$events/mine", .payload = "1", .qos = 1);
    cr_assert(waiting("s") == 1 && waiting("void") == 1);

    f->at.level = 3;
    (void)CLOSE(f, .node = 1, .conn = 1, .session = id);
    fixture_reload(f, 0);
    cr_assert(set_sink("void", "$events/mine"));
    expect("void", "$events/mine", " 1");
    expect("s", "$events/mine", " 1");
    expect("s", "client.disconnected", "\"c\"");
}
