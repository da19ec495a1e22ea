#include "broker/trace/trace.h"

#include <criterion/criterion.h>
#include <string.h>

static struct trace_packet packet(uint8_t type, uint8_t flags, const void *body,
                                  size_t len)
{
    return (struct trace_packet){.received = true,
                                 .version = MQTT_5_0,
                                 .type = type,
                                 .flags = flags,
                                 .remaining = (uint32_t)len,
                                 .body = bytes_of(body, len)};
}
#define PACKET(type, flags, body) packet(type, flags, body, sizeof(body) - 1)

static void expect(struct trace_packet p, enum trace_payload form,
                   const char *wanted)
{
    struct buf text = {0};
    trace_packet_text(&p, form, &text);
    buf_add_u8(&text, 0);
    cr_assert_str_eq((const char *)text.data, wanted);
    buf_close(&text);
}

Test(trace, a_payload_is_shown_when_that_was_asked_for)
{
    struct trace_packet p = PACKET(PACKET_PUBLISH, 3, "\0\3a/b\0\7\0hi\n");
    expect(p, TRACE_HIDDEN,
           "client->broker PUBLISH qos=1 retain=1 dup=0 id=7 topic=\"a/b\" "
           "payload=(3 bytes)");
    expect(p, TRACE_HEX,
           "client->broker PUBLISH qos=1 retain=1 dup=0 id=7 topic=\"a/b\" "
           "payload=(3 bytes)68690a");
}

Test(trace, what_is_cut_off_is_counted)
{
    struct trace_packet p = PACKET(PACKET_PUBLISH, 0, "\0\1a\0xyz");
    p.remaining += 1000;
    expect(p, TRACE_HIDDEN,
           "client->broker PUBLISH qos=0 retain=0 dup=0 topic=\"a\" "
           "payload=(1003 bytes)");
}

Test(trace, malformed_packets_end_early)
{
    expect(PACKET(PACKET_SUBSCRIBE, 2, "\0\1\0\0\11a"), TRACE_HIDDEN,
           "client->broker SUBSCRIBE id=1 filter=\"a\" qos=0");
    expect(PACKET(PACKET_CONNECT, 0, "\0\4MQ"), TRACE_HIDDEN,
           "client->broker CONNECT");
    expect(PACKET(PACKET_PUBLISH, 2, ""), TRACE_TEXT,
           "client->broker PUBLISH qos=1 retain=0 dup=0 id=0 topic=\"\" "
           "payload=(0 bytes)\"\"");
}

Test(trace, a_topic_is_found_where_it_is_named)
{
    struct trace_packet publish = PACKET(PACKET_PUBLISH, 0, "\0\3a/b\0");
    struct trace_packet subscribe =
        PACKET(PACKET_SUBSCRIBE, 2, "\0\1\0\0\1x\0\0\3a/+\1");
    struct trace_packet ping = PACKET(PACKET_PINGREQ, 0, "");
    cr_assert(trace_packet_is_about(&publish, bytes_str("a/+")));
    cr_assert_not(trace_packet_is_about(&publish, bytes_str("b/+")));
    cr_assert(trace_packet_is_about(&subscribe, bytes_str("a/+")));
    cr_assert_not(trace_packet_is_about(&subscribe, bytes_str("a/b")));
    struct trace_packet step =
        PACKET(PACKET_PUBLISH, 0, "\0\27$dedup/k/$delayed/5/a/b\0");
    cr_assert(trace_packet_is_about(&step, bytes_str("a/+")));
    cr_assert(trace_packet_is_about(&step, bytes_str("$delayed/#")));
    cr_assert_not(trace_packet_is_about(&step, bytes_str("b/+")));
    cr_assert_not(trace_packet_is_about(&ping, bytes_str("#")));
}

Test(trace, a_file_holds_so_much_and_no_more)
{
    static char line[1 << 16];
    struct buf read = {0};
    struct trace *t =
        trace_create(TRACE_CLIENT, bytes_str("x"), TRACE_HIDDEN, "/tmp");
    cr_assert_not_null(t);
    memset(line, 'a', sizeof line);
    for (size_t i = 0; i < 2 * TRACE_BYTES_MAX / sizeof line; i++) {
        trace_write(t, bytes_of(line, sizeof line));
    }
    cr_assert_eq(trace_size(t), TRACE_BYTES_MAX);
    cr_assert(trace_is_truncated(t));
    trace_read(t, TRACE_BYTES_MAX - 10, 100, &read);
    cr_assert_eq(read.len, 10u);
    buf_close(&read);
    trace_unref(t);
}

/* ---- a worker's side */

void session_info(const struct session *s, struct session_info *out)
{
    *out = (struct session_info){.client_id = bytes_str("c"),
                                 .address = "127.0.0.1",
                                 .version = MQTT_5_0};
}

struct bytes session_alias_topic(const struct session *s, bool from_client,
                                 uint16_t alias)
{
    return bytes_str("old");
}

static const char output[] = "\x40\2\0\1"        /* PUBACK */
                             "\x30\7\0\1a\0xyz"  /* PUBLISH */
                             "\x30\x85\1\0\1b\0" /* a longer one */
                             "0123456789012345678901234567890123456789"
                             "0123456789012345678901234567890123456789"
                             "0123456789012345678901234567890123456789"
                             "012345678"
                             "\xD0\0"; /* PINGRESP */

/* Written in steps. With `skipped`, the trace begins after the first byte, and
 * the output up to `skipped` is blocked. Returns the number of packets that were noted. */
static size_t lines_of(size_t step, size_t skipped)
{
    struct trace *trace =
        trace_create(TRACE_CLIENT, bytes_str("c"), TRACE_HIDDEN, "/tmp");
    struct tracer *t = tracer_create(&trace, 1);
    const struct trace_end to = {.connection = &to, .session = (void *)&to};
    struct buf text = {0};
    if (skipped > 0) {
        tracer_blocked(t, &to, skipped - 1);
    }
    for (size_t at = skipped > 0; at < sizeof output - 1; at += step) {
        size_t left = sizeof output - 1 - at;
        size_t n = left < step ? left : step;
        struct iovec iov = {.iov_base = (char *)(uintptr_t)output + at,
                            .iov_len = n};
        tracer_sent(t, &to, &iov, n);
    }
    trace_read(trace, 0, 4096, &text);
    size_t lines = 0;
    for (size_t i = 0; i < text.len; i++) {
        lines += text.data[i] == '\n';
    }
    buf_add_u8(&text, 0);
    cr_assert_not_null(
        strstr((const char *)text.data, "topic=\"b\" payload=(129 bytes)"));
    buf_close(&text);
    tracer_destroy(t);
    trace_unref(trace);
    return lines;
}

Test(trace, what_goes_out_is_cut_anywhere)
{
    for (size_t step = 1; step < sizeof output; step++) {
        cr_assert_eq(lines_of(step, 0), 4u, "%zu", step);
    }
}

Test(trace, output_that_was_blocked_before_the_trace_is_skipped)
{
    for (size_t step = 1; step < sizeof output; step++) {
        cr_assert_eq(lines_of(step, 13), 2u, "%zu", step);
    }
}

/* Reports a packet to the tracer; true if the trace has recorded it. */
static bool records(struct tracer *t, struct trace *trace, bool received,
                    const char *packet)
{
    const struct trace_end end = {.connection = t, .session = (void *)t};
    uint64_t before = trace_size(trace);
    struct iovec iov = {(void *)(uintptr_t)packet, 2 + (size_t)packet[1]};
    if (received) {
        tracer_received(t, &end, bytes_of(packet, iov.iov_len));
    } else {
        tracer_sent(t, &end, &iov, iov.iov_len);
    }
    return trace_size(trace) > before;
}

Test(trace, a_topic_trace_follows_packet_ids_and_aliases)
{
    struct trace *trace =
        trace_create(TRACE_TOPIC, bytes_str("old"), TRACE_HIDDEN, "/tmp");
    struct tracer *t = tracer_create(&trace, 1);
    const char *puback = "\x40\2\0\1";
    const char *by_alias = "\x30\6\0\0\3\x23\0\1";

    cr_assert(records(t, trace, true, "\x32\10\0\3old\0\1\0"));
    cr_assert_not(records(t, trace, true, puback), "the other direction");
    cr_assert(records(t, trace, false, puback));
    cr_assert_not(records(t, trace, true, "\x32\10\0\3new\0\1\0"));
    cr_assert_not(records(t, trace, false, puback), "the id was reused");

    cr_assert(records(t, trace, true, by_alias));
    cr_assert_not(records(t, trace, true, "\x30\11\0\3new\3\x23\0\1"));
    cr_assert_not(records(t, trace, true, by_alias), "it was reassigned");
    cr_assert(records(t, trace, false, by_alias));
    tracer_destroy(t);
    trace_unref(trace);
}
