#include "broker/state/commands/import.h"

#include "broker/mqtt/levels.h"
#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;

static void set_up(void)
{
    f = fixture_open();
    f->at.level = IMPORT_LEVEL;
}

static void tear_down(void)
{
    fixture_check(f);
    fixture_close(f);
}

TestSuite(import, .init = set_up, .fini = tear_down);

static enum import_status apply(const struct import_record *r)
{
    struct buf encoded = {0};
    import_record_encode(&encoded, r);
    const struct command c = {.type = COMMAND_IMPORT,
                              .import = buf_bytes(&encoded)};
    enum import_status status = (enum import_status)fixture_apply(f, 1, &c).id;
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH) + effects_of(f, EFFECT_DELIVER),
                 0);
    buf_close(&encoded);
    return status;
}

static enum import_status retained(const char *topic, const char *payload)
{
    return apply(
        &(struct import_record){.type = IMPORT_RETAINED,
                                .message = {.topic = bytes_str(topic),
                                            .payload = bytes_str(payload),
                                            .qos = 1}});
}

static enum import_status session(const char *client, uint32_t expiry_s)
{
    return apply(&(struct import_record){
        .type = IMPORT_SESSION,
        .client_id = bytes_str(client),
        .session = {.expiry_s = expiry_s, .queue_max = 1}});
}

static enum import_status queued(const char *client, const char *payload)
{
    struct buf list = {0};
    import_target_put(&list, &(struct import_target){
                                 .client_id = bytes_str(client), .qos = 1});
    enum import_status status =
        apply(&(struct import_record){.type = IMPORT_QUEUED,
                                      .message = {.topic = bytes_str("t"),
                                                  .payload = bytes_str(payload),
                                                  .qos = 1},
                                      .list = buf_bytes(&list)});
    buf_close(&list);
    return status;
}

static enum import_status subscription(const char *client, const char *filter)
{
    struct buf list = {0};
    command_filter_put(
        &list, &(struct command_filter){.full = bytes_str(filter), .qos = 1});
    enum import_status status =
        apply(&(struct import_record){.type = IMPORT_SUBSCRIPTIONS,
                                      .client_id = bytes_str(client),
                                      .list = buf_bytes(&list)});
    buf_close(&list);
    return status;
}

static void expect_on_connect(const char *client, const char *payloads)
{
    OPEN(f, .node = 1, .conn = 1, .client = client, .expiry_s = 60);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->present);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), strlen(payloads));
    for (size_t i = 0; payloads[i] != '\0'; i++) {
        cr_assert_eq(effect_at(f, EFFECT_DELIVER, i)->payload[0], payloads[i]);
    }
}

Test(import, a_client_resumes_its_imported_session)
{
    cr_assert_eq(retained("t", "r"), IMPORT_DONE);
    cr_assert_eq(session("c", NEVER), IMPORT_DONE);
    cr_assert_eq(queued("c", "1"), IMPORT_DONE);
    cr_assert_eq(queued("c", "2"), IMPORT_DONE,
                 "the queue limit does not apply");
    cr_assert_eq(subscription("c", "t"), IMPORT_DONE);
    fixture_reload(f, 0);
    expect_on_connect("c", "12");
    cr_assert_eq(effects_of(f, EFFECT_SUBSCRIPTION), 1);
}

Test(import, repeating_an_import_duplicates_nothing)
{
    session("c", NEVER);
    queued("c", "1");
    cr_assert_eq(session("c", NEVER), IMPORT_DONE,
                 "unfinished, so it starts over");
    queued("c", "1");
    subscription("c", "t");
    cr_assert_eq(session("c", NEVER), IMPORT_PRESENT);
    cr_assert_eq(queued("c", "1"), IMPORT_IN_USE);
    cr_assert_eq(subscription("c", "t"), IMPORT_DONE);
    expect_on_connect("c", "1");
}

Test(import, existing_state_wins)
{
    uint64_t id = OPEN(f, .node = 1, .conn = 7, .client = "c", .expiry_s = 60);
    SUBSCRIBE(f, .node = 1, .conn = 7, .session = id, .filter = "#", .qos = 1);
    cr_assert_eq(retained("t", "first"), IMPORT_DONE);
    cr_assert_eq(retained("t", "second"), IMPORT_PRESENT);
    CLOSE(f, .node = 1, .conn = 7, .session = id);
    cr_assert_eq(session("c", NEVER), IMPORT_IN_USE);
    cr_assert_eq(queued("c", "1"), IMPORT_IN_USE);
    cr_assert_eq(subscription("c", "t"), IMPORT_IN_USE);
    expect_on_connect("c", "");
}

Test(import, an_imported_session_expires)
{
    struct machine_session found;
    session("c", 5);
    fixture_expire(f);
    cr_assert(machine_session_get(f->m[0], bytes_str("c"), &found));
    f->at.stamp_ms += 6000;
    fixture_expire(f);
    cr_assert_not(machine_session_get(f->m[0], bytes_str("c"), &found));
}

Test(import, limits_and_invalid_records)
{
    fixture_setting(f, "retained_max", "1");
    fixture_setting(f, "clients_max", "1");
    cr_assert_eq(retained("a", "x"), IMPORT_DONE);
    cr_assert_eq(retained("b", "x"), IMPORT_FULL);
    cr_assert_eq(session("a", NEVER), IMPORT_DONE);
    cr_assert_eq(session("b", NEVER), IMPORT_FULL);
    cr_assert_eq(retained("$SYS/x", "x"), IMPORT_INVALID);
    cr_assert_eq(retained("a/#", "x"), IMPORT_INVALID);
    cr_assert_eq(session("", NEVER), IMPORT_INVALID);
    cr_assert_eq(session("a", 0), IMPORT_INVALID);
    cr_assert_eq(subscription("a", "$share/g/t"), IMPORT_INVALID);
}

Test(import, a_command_below_its_feature_level_is_ignored, RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(IMPORT_LEVEL);
    struct buf encoded = {0};
    import_record_encode(
        &encoded, &(struct import_record){.type = IMPORT_RETAINED,
                                          .message = {.topic = bytes_str("t"),
                                                      .payload = bytes_str("x"),
                                                      .qos = 1}});
    const struct command c = {.type = COMMAND_IMPORT,
                              .import = buf_bytes(&encoded)};
    f->at.level = IMPORT_LEVEL - 1;
    cr_assert(fixture_apply(f, 1, &c).ignored);
    f->at.level = IMPORT_LEVEL;
    cr_assert_eq(retained("t", "x"), IMPORT_DONE);
    buf_close(&encoded);
}
