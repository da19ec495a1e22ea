#include "plugins/webhook/event.h"

#include "base/mem.h"

#include <criterion/criterion.h>

static struct avocet_text text(const char *s)
{
    return (struct avocet_text){.data = s, .size = strlen(s)};
}

static const char *told(enum event_kind kind, const char *payload)
{
    static char out[512];
    const struct avocet_client client = {.client_id = text("c\"1"),
                                         .username = text(""),
                                         .address = text("::1")};
    const struct avocet_message m = {
        .qos = 1, .retain = 1, .topic = text("t/é"), .payload = text(payload)};
    struct event *e =
        event_create(kind, &client, kind == EVENT_PUBLISHED ? &m : NULL, 12345);
    struct buf b = {0};
    e->reason = 0x87;
    event_tell(&b, e);
    cr_assert_lt(b.len, sizeof out);
    memcpy(out, b.data, b.len);
    out[b.len] = '\0';
    buf_close(&b);
    mem_free(e);
    return out;
}

Test(event, is_told_in_json)
{
    cr_assert_str_eq(told(EVENT_CONNECTED, ""),
                     "{\"event\":\"client.connected\",\"timestamp\":12345,"
                     "\"clientid\":\"c\\\"1\",\"username\":\"\","
                     "\"peerhost\":\"::1\"}");
    cr_assert_str_eq(told(EVENT_DISCONNECTED, ""),
                     "{\"event\":\"client.disconnected\",\"timestamp\":12345,"
                     "\"clientid\":\"c\\\"1\",\"username\":\"\","
                     "\"peerhost\":\"::1\",\"reason_code\":135}");
    cr_assert_str_eq(told(EVENT_PUBLISHED, "x\n"),
                     "{\"event\":\"message.publish\",\"timestamp\":12345,"
                     "\"clientid\":\"c\\\"1\",\"username\":\"\","
                     "\"peerhost\":\"::1\",\"topic\":\"t/é\",\"qos\":1,"
                     "\"retain\":true,\"payload\":\"x\\n\","
                     "\"payload_encoding\":\"plain\"}");
}

Test(event, a_payload_that_is_no_text_is_in_base64)
{
    cr_assert_not_null(
        strstr(told(EVENT_PUBLISHED, "\xFF\xFE"),
               "\"payload\":\"//4=\",\"payload_encoding\":\"base64\"}"));
    cr_assert_not_null(
        strstr(told(EVENT_PUBLISHED, "\xFF\xFE\xFD"), "\"payload\":\"//79\""));
}
