#include "cluster/net/wire.h"

#include "base/error.h"

#include <criterion/criterion.h>

TestSuite(wire);

Test(wire, a_frame_comes_back_as_it_was_sent)
{
    struct buf b = {0};
    wire_encode(&b, WIRE_CORE, bytes_str("hello"));
    struct wire_frame f;
    long used = wire_decode(&f, buf_bytes(&b), 100);
    cr_assert_eq(used, (long)b.len);
    cr_assert_eq(used, (long)(WIRE_HEADER_LEN + 5));
    cr_assert_eq(f.kind, WIRE_CORE);
    cr_assert(bytes_equal_str(f.body, "hello"));
    buf_close(&b);
}

Test(wire, a_numbered_frame_begins_with_its_number)
{
    struct buf b = {0};
    wire_encode_numbered(&b, WIRE_REQUEST, 0x0102030405060708, bytes_str("x"));
    struct wire_frame f;
    cr_assert_gt(wire_decode(&f, buf_bytes(&b), 100), 0);
    struct reader r = reader_of(f.body);
    cr_assert_eq(reader_u64(&r), 0x0102030405060708);
    cr_assert_eq(reader_left(&r), 1);
    buf_close(&b);
}

Test(wire, every_truncation_is_incomplete_and_says_what_is_missing)
{
    struct buf b = {0};
    wire_encode(&b, WIRE_CORE, bytes_str("some bytes"));
    for (size_t len = 0; len < b.len; len++) {
        struct wire_frame f;
        struct bytes in = bytes_of(b.data, len);
        cr_assert_eq(wire_decode(&f, in, 100), 0);
        cr_assert_eq(wire_missing(in), len < 4 ? 1 : b.len - len);
    }
    buf_close(&b);
}

Test(wire, a_length_beyond_the_maximum_is_refused_at_once)
{
    const uint8_t huge[] = {0x02, 0, 0, 1}; /* nothing of the body is there */
    struct wire_frame f;
    cr_assert_eq(wire_decode(&f, bytes_of(huge, 4), WIRE_FRAME_MAX),
                 ERR_TOOBIG);
    const uint8_t all[] = {0xff, 0xff, 0xff, 0xff};
    cr_assert_eq(wire_decode(&f, bytes_of(all, 4), 10), ERR_TOOBIG);
}

Test(wire, a_frame_without_a_kind_is_corrupt)
{
    const uint8_t none[] = {0, 0, 0, 0, 17};
    struct wire_frame f;
    cr_assert_eq(wire_decode(&f, bytes_of(none, 5), 10), ERR_CORRUPT);
}

Test(wire, frames_follow_each_other)
{
    struct buf b = {0};
    wire_encode(&b, WIRE_PING, (struct bytes){0});
    wire_encode(&b, WIRE_CORE, bytes_str("b"));
    struct wire_frame f;
    long used = wire_decode(&f, buf_bytes(&b), 10);
    cr_assert_eq(used, (long)WIRE_HEADER_LEN);
    cr_assert_eq(f.kind, WIRE_PING);
    cr_assert_eq(f.body.len, 0);
    struct bytes rest = bytes_of(b.data + used, b.len - (size_t)used);
    cr_assert_eq(wire_decode(&f, rest, 10), (long)rest.len);
    cr_assert_eq(f.kind, WIRE_CORE);
    buf_close(&b);
}
