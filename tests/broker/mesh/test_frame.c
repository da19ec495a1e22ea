#include "broker/mesh/frame.h"

#include <criterion/criterion.h>
#include <string.h>

Test(mesh_frame, what_is_encoded_is_decoded)
{
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("a/b"), .payload = bytes_str("xyz"), .qos = 2});
    struct mesh_data data = {
        .seq = UINT64_MAX, .after = 1, .group = 300, .member = 70000};
    struct buf b = {0};
    mesh_frame_data(&b, &data, m);
    struct mesh_frame f;
    for (size_t len = 0; len < b.len; len++) {
        cr_assert_eq(mesh_frame_decode(&f, b.data, len), 0);
    }
    cr_assert_eq(mesh_frame_decode(&f, b.data, b.len), (ssize_t)b.len);
    cr_assert_eq(f.kind, MESH_FRAME_DATA);
    cr_assert_eq(memcmp(&f.data, &data, sizeof data), 0);
    cr_assert(bytes_equal_str(f.parts.topic, "a/b"));
    cr_assert(bytes_equal_str(f.parts.payload, "xyz"));
    message_unref(m);
    buf_close(&b);
}

Test(mesh_frame, nonsense_is_refused)
{
    struct mesh_frame f;
    cr_assert_lt(mesh_frame_decode(&f, (const uint8_t *)"\0\0\0\0", 4), 0);
    cr_assert_lt(mesh_frame_decode(&f, (const uint8_t *)"\xFF\xFF\xFF\xFF", 4),
                 0);
    cr_assert_lt(mesh_frame_decode(&f, (const uint8_t *)"\0\0\0\1\x09", 5), 0);
    cr_assert_lt(mesh_frame_decode(&f, (const uint8_t *)"\0\0\0\2\x04\0", 6),
                 0); /* PING with a body */
    cr_assert_lt(mesh_frame_decode(&f, (const uint8_t *)"\0\0\0\1\x02", 5), 0);
}

Test(mesh_frame, a_lag_notice_names_a_subscriber)
{
    struct buf b = {0};
    struct mesh_frame f;
    mesh_frame_lag(&b, &(struct lag_notice){UINT64_MAX, 7, true});
    cr_assert_eq(mesh_frame_decode(&f, b.data, b.len), (ssize_t)b.len);
    cr_assert(f.kind == MESH_FRAME_LAG && f.lag.subscriber == UINT64_MAX &&
              f.lag.publisher == 7 && f.lag.is_sole);
    b.data[b.len - 1] = 2;
    cr_assert_lt(mesh_frame_decode(&f, b.data, b.len), 0);
    buf_clear(&b);
    mesh_frame_lag(&b, &(struct lag_notice){.publisher = 7});
    cr_assert_lt(mesh_frame_decode(&f, b.data, b.len), 0);
    buf_close(&b);
}
