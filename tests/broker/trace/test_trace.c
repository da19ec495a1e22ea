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
           "received PUBLISH qos=1 retain=1 dup=0 id=7 topic=\"a/b\" "
           "payload=(3 bytes)");
    expect(p, TRACE_HEX,
           "received PUBLISH qos=1 retain=1 dup=0 id=7 topic=\"a/b\" "
           "payload=(3 bytes)68690a");
}

Test(trace, what_is_cut_off_is_counted)
{
    struct trace_packet p = PACKET(PACKET_PUBLISH, 0, "\0\1a\0xyz");
    p.remaining += 1000;
    expect(p, TRACE_HIDDEN,
           "received PUBLISH qos=0 retain=0 dup=0 topic=\"a\" "
           "payload=(1003 bytes)");
}

Test(trace, malformed_packets_end_early)
{
    expect(PACKET(PACKET_SUBSCRIBE, 2, "\0\1\0\0\11a"), TRACE_HIDDEN,
           "received SUBSCRIBE id=1 filter=\"a\" qos=0");
    expect(PACKET(PACKET_CONNECT, 0, "\0\4MQ"), TRACE_HIDDEN,
           "received CONNECT");
    expect(PACKET(PACKET_PUBLISH, 2, ""), TRACE_TEXT,
           "received PUBLISH qos=1 retain=0 dup=0 id=0 topic=\"\" "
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

static const char output[] = "\x40\2\0\1"        /* PUBACK */
                             "\x30\7\0\1a\0xyz"  /* PUBLISH */
                             "\x30\x85\1\0\1b\0" /* a longer one */
                             "0123456789012345678901234567890123456789"
                             "0123456789012345678901234567890123456789"
                             "0123456789012345678901234567890123456789"
                             "012345678"
                             "\xD0\0"; /* PINGRESP */

/* Written in steps; the packets that were noted. */
static size_t lines_of(size_t step, bool begun)
{
    struct trace *trace =
        trace_create(TRACE_CLIENT, bytes_str("c"), TRACE_HIDDEN, "/tmp");
    struct tracer *t = tracer_create(&trace, 1);
    const struct trace_end to = {.connection = &to, .session = (void *)&to};
    struct buf text = {0};
    if (begun) {
        tracer_received(t, &to, bytes_of("\xC0\0", 2), false);
    }
    for (size_t at = 0; at < sizeof output - 1; at += step) {
        size_t left = sizeof output - 1 - at;
        size_t n = left < step ? left : step;
        struct iovec iov = {.iov_base = (char *)(uintptr_t)output + at,
                            .iov_len = n};
        tracer_sent(t, &to, &iov, n, left - n);
    }
    trace_read(trace, 0, 4096, &text);
    size_t lines = 0;
    for (size_t i = 0; i < text.len; i++) {
        lines += text.data[i] == '\n';
    }
    if (begun) {
        buf_add_u8(&text, 0);
        cr_assert_not_null(
            strstr((const char *)text.data, "topic=\"b\" payload=(129 bytes)"));
    }
    buf_close(&text);
    tracer_destroy(t);
    trace_unref(trace);
    return lines;
}

Test(trace, what_goes_out_is_cut_anywhere)
{
    for (size_t step = 1; step < sizeof output; step++) {
        cr_assert_eq(lines_of(step, true), 5u, "%zu", step);
    }
}

/* The first write may begin within a packet: only behind one that left nothing
 * does a packet begin for certain. */
Test(trace, a_connection_that_is_known_late_begins_with_a_whole_packet)
{
    cr_assert_eq(lines_of(3, false), 0u);
}
