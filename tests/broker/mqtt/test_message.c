#include "base/error.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/step_tag.h"
#include "broker/mqtt/timer_tag.h"
#include "tests/broker/mqtt/any_packet.h"
#include "tests/broker/mqtt/random_packet.h"

#include <criterion/criterion.h>

static struct message *make(const char *topic, const char *payload)
{
    struct message_parts parts = {
        .topic = bytes_str(topic), .payload = bytes_str(payload), .qos = 1};
    return message_create(&parts);
}

static struct message *make_random(struct rand *r, struct buf *pool)
{
    pool->len = 0;
    struct buf list = {0};
    static const enum property_id ids[] = {
        PROPERTY_PAYLOAD_FORMAT, PROPERTY_CONTENT_TYPE, PROPERTY_RESPONSE_TOPIC,
        PROPERTY_CORRELATION_DATA, PROPERTY_USER};
    for (size_t i = 0; i < 5; i++) {
        if (rand_below(r, 2) != 0) {
            random_value(&list, r, table_row_of(ids[i]));
        }
    }
    struct message_parts parts = {
        .topic = random_text(pool, r, 1, 30),
        .properties = buf_bytes(&list),
        .payload = random_binary(pool, r, 2000),
        .qos = (uint8_t)rand_below(r, 3),
        .retain = rand_below(r, 2) != 0,
        .origin = rand_u64(r),
        .published_ms = rand_u64(r) >> 20,
        .expires_ms = rand_below(r, 2) * 1000000,
    };
    parts.published_ms %= parts.expires_ms != 0 ? 500 : UINT64_MAX;
    struct message *m = message_create(&parts);
    buf_close(&list);
    return m;
}

Test(message, everything_is_copied)
{
    char topic[] = "a/b";
    char payload[] = "hello";
    struct message_parts parts = {.topic = bytes_str(topic),
                                  .properties = bytes_of("\1\1", 2),
                                  .payload = bytes_str(payload),
                                  .qos = 2,
                                  .retain = true,
                                  .origin = 5,
                                  .published_ms = 6,
                                  .expires_ms = 7};
    struct message *m = message_create(&parts);
    memset(topic, 0, sizeof topic);
    memset(payload, 0, sizeof payload);
    cr_assert(bytes_equal_str(message_topic(m), "a/b"));
    cr_assert(bytes_equal(message_properties(m), bytes_of("\1\1", 2)));
    cr_assert(bytes_equal_str(message_payload(m), "hello"));
    cr_assert_eq(m->qos, 2);
    cr_assert(m->retain);
    cr_assert_eq(m->origin, 5);
    cr_assert_eq(m->published_ms, 6);
    cr_assert_eq(m->expires_ms, 7);
    cr_assert_eq(message_size(m), sizeof *m + 3 + 2 + 5);
    message_unref(m);
}

Test(message, it_lives_as_long_as_it_is_held)
{
    struct message *m = make("t", "x");
    cr_assert_eq(message_ref(m), m);
    message_unref(m);
    cr_assert(bytes_equal_str(message_topic(m), "t"));
    cr_assert_eq(atomic_load(&m->refs), 1);
    message_unref(m);
    message_unref(NULL);
}

static void check_filtered(struct bytes list, struct bytes expected)
{
    struct buf in = {0};
    buf_add_u8(&in, (uint8_t)list.len);
    buf_add(&in, list.p, list.len);
    struct properties p;
    struct reader r = reader_of(buf_bytes(&in));
    cr_assert_eq(property_decode(&p, &r, PACKET_PUBLISH, true), 0);
    struct buf out = {0};
    message_filter_properties(&out, &p);
    cr_assert(bytes_equal(buf_bytes(&out), expected));
    buf_close(&in);
    buf_close(&out);
}

/* [MQTT-3.3.2-4] [MQTT-3.3.2-15] to [MQTT-3.3.2-18] [MQTT-3.3.2-20] */
Test(message, properties_that_are_forwarded_keep_their_order)
{
    struct bytes empty = {0};
    check_filtered(empty, empty);
    check_filtered(bytes_of("\x23\0\1", 3), empty);
    check_filtered(bytes_of("\x26\0\1b\0\0\1\1\x26\0\1a\0\0", 14),
                   bytes_of("\x26\0\1b\0\0\1\1\x26\0\1a\0\0", 14));
    check_filtered(
        bytes_of("\x26\0\1b\0\0\2\0\0\0\5\x26\0\1a\0\0\x23\0\1\3\0\1c", 24),
        bytes_of("\x26\0\1b\0\0\x26\0\1a\0\0\3\0\1c", 16));
}

Test(message, the_flat_form_comes_back)
{
    struct rand r;
    rand_seed(&r, 3);
    struct buf pool = {0};
    pool_open(&pool);
    for (int round = 0; round < 300; round++) {
        struct message *m = make_random(&r, &pool);
        struct buf flat = {0};
        message_encode(&flat, m);
        buf_add_u8(&flat, 0xAA); /* the reader stops at the message's end */
        struct message_parts parts;
        struct reader in = reader_of(buf_bytes(&flat));
        cr_assert_eq(message_decode(&parts, &in), 0);
        cr_assert_eq(reader_left(&in), 1);
        cr_assert(bytes_equal(parts.topic, message_topic(m)));
        cr_assert(bytes_equal(parts.properties, message_properties(m)));
        cr_assert(bytes_equal(parts.payload, message_payload(m)));
        cr_assert_eq(parts.qos, m->qos);
        cr_assert_eq(parts.retain, m->retain);
        cr_assert_eq(parts.origin, m->origin);
        cr_assert_eq(parts.published_ms, m->published_ms);
        cr_assert_eq(parts.expires_ms, m->expires_ms);
        for (size_t len = 0; len + 1 < flat.len; len += 1 + len / 8) {
            in = reader_of(bytes_of(flat.data, len));
            cr_assert_eq(message_decode(&parts, &in), ERR_CORRUPT);
        }
        buf_close(&flat);
        message_unref(m);
    }
    buf_close(&pool);
}

static int decode_changed(const struct buf *flat, size_t at, uint8_t value)
{
    struct buf copy = {0};
    buf_add(&copy, flat->data, flat->len);
    copy.data[at] = value;
    struct message_parts parts;
    struct reader r = reader_of(buf_bytes(&copy));
    int rc = message_decode(&parts, &r);
    buf_close(&copy);
    return rc;
}

Test(message, nonsense_in_the_flat_form_is_corrupt)
{
    struct message *m = make("t", "x");
    struct buf flat = {0};
    message_encode(&flat, m);
    cr_assert_eq(decode_changed(&flat, 0, 6), 0);
    cr_assert_eq(decode_changed(&flat, 0, 3), ERR_CORRUPT);  /* QoS 3 */
    cr_assert_eq(decode_changed(&flat, 0, 8), ERR_CORRUPT);  /* unknown flag */
    cr_assert_eq(decode_changed(&flat, 25, 0), ERR_CORRUPT); /* no topic */
    cr_assert_eq(decode_changed(&flat, 25, 0x7F), ERR_CORRUPT);
    buf_close(&flat);
    message_unref(m);
}

static void decode_delivery(struct packet_publish *p, const struct buf *wire,
                            int version)
{
    struct any_packet any;
    cr_assert_eq(any_packet_decode(&any, version, false, buf_bytes(wire)), 0);
    cr_assert_eq(any.header.size + any.header.remaining, wire->len);
    *p = any.publish;
}

static void check_delivery(const struct message *m, struct rand *r, int version)
{
    uint32_t ids[4];
    for (size_t i = 0; i < 4; i++) {
        ids[i] = (uint32_t)(1 + rand_below(r, 268435455));
    }
    struct message_delivery d = {
        .version = version,
        .qos = (uint8_t)rand_below(r, 3),
        .dup = rand_below(r, 2) != 0,
        .retain = rand_below(r, 2) != 0,
        .subscription_ids = ids,
        .subscription_id_count = version == MQTT_5_0 ? rand_below(r, 5) : 0,
        .now_ms = 500,
    };
    d.id = d.qos > 0 ? (uint16_t)(1 + rand_below(r, 65535)) : 0;
    struct buf wire = {0};
    message_publish_encode(&wire, m, &d);
    cr_assert_eq(wire.len, message_publish_size(m, &d));
    struct packet_publish p;
    decode_delivery(&p, &wire, version);
    cr_assert(bytes_equal(p.topic, message_topic(m)));
    cr_assert(bytes_equal(p.payload, message_payload(m)));
    cr_assert_eq(p.qos, d.qos);
    cr_assert_eq(p.retain, d.retain);
    cr_assert_eq(p.dup, d.dup && d.qos > 0);
    cr_assert_eq(p.id, d.id);
    struct reader list = reader_of(p.properties.raw);
    struct property one;
    size_t seen = 0;
    struct buf rest = {0};
    while (version == MQTT_5_0 && property_next(&list, &one)) {
        if (one.id == PROPERTY_SUBSCRIPTION_ID) {
            cr_assert_eq(one.number, ids[seen]);
            seen++;
        } else if (one.id == PROPERTY_MESSAGE_EXPIRY) {
            cr_assert_neq(m->expires_ms, 0);
            cr_assert_eq(one.number, 1000); /* 999.5 s */
        } else {
            buf_add(&rest, one.raw.p, one.raw.len);
        }
    }
    cr_assert_eq(seen, d.subscription_id_count);
    if (version == MQTT_5_0) {
        cr_assert(bytes_equal(buf_bytes(&rest), message_properties(m)));
    }
    buf_close(&rest);
    buf_close(&wire);
}

/* [MQTT-3.3.4-3] [MQTT-3.3.4-4] */
Test(message, a_delivery_carries_what_its_receiver_needs)
{
    struct rand r;
    rand_seed(&r, 4);
    struct buf pool = {0};
    pool_open(&pool);
    for (int round = 0; round < 500; round++) {
        struct message *m = make_random(&r, &pool);
        check_delivery(m, &r, MQTT_3_1);
        check_delivery(m, &r, MQTT_3_1_1);
        check_delivery(m, &r, MQTT_5_0);
        message_unref(m);
    }
    buf_close(&pool);
}

static uint32_t expiry_at(uint64_t expires_ms, uint64_t now_ms)
{
    struct message_parts parts = {.topic = bytes_str("t"),
                                  .published_ms = 1000,
                                  .expires_ms = expires_ms};
    struct message *m = message_create(&parts);
    struct message_delivery d = {.version = MQTT_5_0, .now_ms = now_ms};
    struct buf wire = {0};
    message_publish_encode(&wire, m, &d);
    struct packet_publish p;
    decode_delivery(&p, &wire, MQTT_5_0);
    cr_assert(property_has(&p.properties, PROPERTY_MESSAGE_EXPIRY));
    uint32_t left = p.properties.message_expiry;
    buf_close(&wire);
    message_unref(m);
    return left;
}

/* [MQTT-3.3.2-6] */
Test(message, the_time_a_message_waited_is_taken_off_its_expiry)
{
    cr_assert_eq(expiry_at(61000, 1000), 60);
    cr_assert_eq(expiry_at(61000, 1001), 60);
    cr_assert_eq(expiry_at(61000, 2000), 59);
    cr_assert_eq(expiry_at(61000, 60999), 1);
    cr_assert_eq(expiry_at(61000, 61000), 0);
    cr_assert_eq(expiry_at(61000, 99999), 0);
    cr_assert_eq(expiry_at(UINT64_MAX, 0), UINT32_MAX);
    cr_assert_eq(expiry_at(1000 + UINT32_MAX * 1000ull, 0), UINT32_MAX);
}

Test(message, a_clock_that_is_behind_does_not_extend_the_expiry)
{
    cr_assert_eq(expiry_at(61000, 999), 60);
    cr_assert_eq(expiry_at(1000, 999), 0);
    cr_assert_eq(expiry_at(1000, 1000), 0);
}

Test(message, deliveries_are_appended)
{
    struct message *m = make("t", "x");
    struct message_delivery d = {.version = MQTT_3_1_1, .qos = 1, .id = 7};
    struct buf wire = {0};
    message_publish_encode(&wire, m, &d);
    d.qos = 0;
    message_publish_encode(&wire, m, &d);
    cr_assert(bytes_equal(buf_bytes(&wire),
                          bytes_of("\x32\6\0\1t\0\7x\x30\4\0\1tx", 14)));
    buf_close(&wire);
    message_unref(m);
}

/* [MQTT-3.3.2-11]: another name of the topic, an alias with it or instead. */
Test(message, a_receiver_may_have_its_own_name_of_the_topic)
{
    struct message_parts parts = {.topic = bytes_str("site/topic"),
                                  .payload = bytes_str("x"),
                                  .expires_ms = 5000};
    struct message *m = message_create(&parts);
    const struct {
        const char *topic;
        uint16_t alias;
        int version;
    } cases[] = {{"topic", 0, MQTT_5_0},
                 {"topic", 0, MQTT_3_1_1},
                 {"topic", 65535, MQTT_5_0},
                 {"", 3, MQTT_5_0}};
    for (size_t i = 0; i < 4; i++) {
        struct message_delivery d = {.version = cases[i].version,
                                     .named = true,
                                     .topic = bytes_str(cases[i].topic),
                                     .alias = cases[i].alias};
        struct buf wire = {0};
        message_publish_encode(&wire, m, &d);
        cr_assert_eq(wire.len, message_publish_size(m, &d));
        struct packet_publish p;
        decode_delivery(&p, &wire, cases[i].version);
        cr_assert(bytes_equal_str(p.topic, cases[i].topic));
        cr_assert_eq(p.properties.topic_alias, cases[i].alias);
        cr_assert(bytes_equal_str(p.payload, "x"));
        buf_close(&wire);
    }
    message_unref(m);
}

static void expect_names(struct bytes publisher, const char *client_id,
                         const char *username)
{
    struct bytes found_id;
    struct bytes found_name;
    message_publisher_decode(publisher, &found_id, &found_name);
    cr_assert(bytes_equal(found_id, bytes_str(client_id)));
    cr_assert(bytes_equal(found_name, bytes_str(username)));
}

Test(message, the_publisher_is_kept_and_encoded)
{
    uint8_t names[MESSAGE_PUBLISHER_MAX];
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("t"),
        .payload = bytes_str("payload"),
        .publisher = message_publisher_encode(names, bytes_str("till"),
                                              bytes_str("shop"))});
    struct buf flat = {0};
    message_encode(&flat, m);
    struct message_parts parts;
    struct reader r = reader_of(buf_bytes(&flat));
    cr_assert_eq(message_decode(&parts, &r), 0);
    cr_assert(reader_done(&r));
    cr_assert(bytes_equal(parts.payload, bytes_str("payload")));
    expect_names(parts.publisher, "till", "shop");

    r = reader_of(bytes_of(flat.data, flat.len - 1));
    cr_assert_eq(message_decode(&parts, &r), ERR_CORRUPT);
    buf_close(&flat);
    message_unref(m);
}

Test(message, a_publisher_name_that_is_too_long_is_left_out)
{
    static const uint8_t name[MESSAGE_NAME_MAX + 1] = {'x'};
    const struct bytes too_long = bytes_of(name, sizeof name);
    uint8_t names[MESSAGE_PUBLISHER_MAX];
    expect_names(message_publisher_encode(names, too_long, bytes_str("shop")),
                 "", "shop");
    expect_names(message_publisher_encode(names, bytes_str("till"), too_long),
                 "till", "");
}

Test(message, a_step_tag_is_stored_but_not_counted)
{
    static uint8_t text[MESSAGE_NAME_MAX];
    memset(text, 'x', sizeof text);
    struct buf tag = {0};
    step_tag_encode(&tag, &(struct step_tag){UINT64_MAX,
                                             bytes_of(text, SCHEDULE_ID_MAX),
                                             bytes_of(text, sizeof text)});
    cr_assert_eq(tag.len, STEP_TAG_MAX);
    for (size_t publisher_len = 0; publisher_len < 4; publisher_len += 3) {
        struct message_parts parts = {.topic = bytes_str("t"),
                                      .publisher =
                                          bytes_of("\0\1c", publisher_len)};
        size_t size = message_parts_size(&parts);
        parts.step_tag = buf_bytes(&tag);
        struct message *m = message_create(&parts);
        cr_assert_eq(message_size(m), size);
        struct buf flat = {0};
        message_encode(&flat, m);
        struct reader r = reader_of(buf_bytes(&flat));
        cr_assert_eq(message_decode(&parts, &r), 0);
        cr_assert_eq(parts.publisher.len, publisher_len);
        const struct step_tag found = step_tag_decode(parts.step_tag);
        cr_assert(found.id == UINT64_MAX && found.name.len == SCHEDULE_ID_MAX &&
                  found.owner.len == STEP_TAG_OWNER_MAX);
        buf_close(&flat);
        message_unref(m);
    }
    buf_close(&tag);
}

Test(message, a_timer_tag_precedes_the_names)
{
    uint8_t publisher[TIMER_TAG_MAX + MESSAGE_PUBLISHER_MAX];
    size_t length = timer_tag_encode(publisher, bytes_str("order-42"), 7).len;
    expect_names(bytes_of(publisher, length), "", "");
    cr_assert_eq(timer_tag_decode(bytes_of(publisher, length - 1)).name.len, 0);
    struct bytes names = message_publisher_encode(
        publisher + length, bytes_str("till"), bytes_str("shop"));
    const struct bytes both = bytes_of(publisher, length + names.len);
    expect_names(both, "till", "shop");
    const struct timer_tag tag = timer_tag_decode(both);
    cr_assert(bytes_equal_str(tag.name, "order-42") && tag.id == 7);
    cr_assert_eq(timer_tag_decode(names).encoded.len, 0);
    cr_assert_eq(timer_tag_encode(publisher, bytes_str(""), 7).len, 0);
}
