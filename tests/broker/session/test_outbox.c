#include "broker/session/containers/outbox.h"

#include "base/mem.h"
#include "base/rand.h"

#include <criterion/criterion.h>
#include <string.h>

static struct outbox_pool pool;

static void setup(void)
{
    outbox_pool_init(&pool, 1 << 20);
}

static void teardown(void)
{
    outbox_pool_close(&pool);
}

TestSuite(outbox, .init = setup, .fini = teardown);

/* Takes at most `max` bytes out of the outbox, in pieces of `elements`. */
static void drain(struct outbox *o, struct buf *to, size_t max, int elements)
{
    while (o->bytes > 0 && max > 0) {
        struct iovec iov[16];
        int n = outbox_iov(o, iov, elements);
        cr_assert_gt(n, 0);
        size_t taken = 0;
        for (int i = 0; i < n && taken < max; i++) {
            size_t part = iov[i].iov_len;
            cr_assert_gt(part, 0);
            if (part > max - taken) {
                part = max - taken;
            }
            buf_add(to, iov[i].iov_base, part);
            taken += part;
        }
        outbox_consume(o, taken);
        max -= taken;
    }
}

static struct message *message_of(size_t payload)
{
    uint8_t *p = mem_alloc(payload);
    for (size_t i = 0; i < payload; i++) {
        p[i] = (uint8_t)(i * 7);
    }
    struct message *m =
        message_create(&(struct message_parts){.topic = bytes_str("room/one"),
                                               .payload = bytes_of(p, payload),
                                               .qos = 1,
                                               .expires_ms = 5000});
    mem_free(p);
    return m;
}

Test(outbox, an_empty_one_owns_nothing)
{
    struct outbox o;
    outbox_init(&o, &pool);
    struct iovec iov[4];
    cr_assert_eq(outbox_iov(&o, iov, 4), 0);
    outbox_add(&o, "abc", 3);
    cr_assert_eq(o.bytes, 3);
    cr_assert_eq(outbox_iov(&o, iov, 4), 1);
    cr_assert_eq(memcmp(iov[0].iov_base, "abc", 3), 0);
    outbox_consume(&o, 3);
    cr_assert_null(o.first);
    cr_assert_null(o.tail);
    outbox_close(&o);
}

Test(outbox, a_reservation_that_is_not_used_is_given_back)
{
    struct outbox o;
    outbox_init(&o, &pool);
    cr_assert_not_null(outbox_reserve(&o, 100));
    outbox_commit(&o, 0);
    outbox_consume(&o, 0);
    cr_assert_null(o.first);
    cr_assert_gt(pool.free_bytes, 0);
    outbox_close(&o);
}

Test(outbox, buffers_are_used_again_last_returned_first)
{
    struct outbox a;
    struct outbox b;
    outbox_init(&a, &pool);
    outbox_init(&b, &pool);
    const uint8_t *in_a = outbox_reserve(&a, 10);
    outbox_commit(&a, 10);
    outbox_consume(&a, 10);
    cr_assert_eq(outbox_reserve(&b, 10), in_a);
    outbox_close(&a);
    outbox_close(&b);
}

Test(outbox, the_pool_keeps_no_more_than_it_may)
{
    struct outbox_pool small;
    outbox_pool_init(&small, 10000);
    struct outbox o;
    outbox_init(&o, &small);
    uint8_t block[1000] = {0};
    for (int i = 0; i < 500; i++) {
        outbox_add(&o, block, sizeof block);
    }
    outbox_close(&o);
    cr_assert_leq(small.free_bytes, 10000);
    outbox_pool_close(&small);
}

Test(outbox, a_small_publish_is_copied_as_the_codec_writes_it)
{
    struct outbox o;
    outbox_init(&o, &pool);
    struct message *m = message_of(100);
    const uint32_t ids[2] = {7, 70000};
    struct message_delivery d = {.version = MQTT_5_0,
                                 .qos = 1,
                                 .id = 99,
                                 .subscription_ids = ids,
                                 .subscription_id_count = 2,
                                 .now_ms = 1000};
    outbox_publish(&o, m, &d);
    cr_assert_eq(atomic_load(&m->refs), 1);
    struct buf want = {0};
    struct buf got = {0};
    message_publish_encode(&want, m, &d);
    drain(&o, &got, SIZE_MAX, 16);
    cr_assert(bytes_equal(buf_bytes(&want), buf_bytes(&got)));
    buf_close(&want);
    buf_close(&got);
    message_unref(m);
    outbox_close(&o);
}

Test(outbox, a_large_publish_refers_to_its_message_until_it_is_written)
{
    static const size_t sizes[] = {OUTBOX_COPY_MAX + 1, 16200, 70000, 2200000};
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct outbox o;
        outbox_init(&o, &pool);
        struct message *m = message_of(sizes[i]);
        for (int version = MQTT_3_1_1; version <= MQTT_5_0; version++) {
            struct message_delivery d = {
                .version = version, .qos = 2, .id = 5, .retain = true};
            outbox_publish(&o, m, &d);
            cr_assert_eq(atomic_load(&m->refs), 2);
            struct buf want = {0};
            struct buf got = {0};
            message_publish_encode(&want, m, &d);
            cr_assert_eq(o.bytes, want.len);
            drain(&o, &got, SIZE_MAX, 16);
            cr_assert(bytes_equal(buf_bytes(&want), buf_bytes(&got)));
            cr_assert_eq(atomic_load(&m->refs), 1);
            buf_close(&want);
            buf_close(&got);
        }
        message_unref(m);
        outbox_close(&o);
    }
}

Test(outbox, a_head_larger_than_any_buffer_still_goes_out)
{
    struct outbox o;
    outbox_init(&o, &pool);
    struct buf properties = {0};
    while (properties.len < 300000) {
        buf_add(&properties, "\x26\0\1a\0\1b", 7);
    }
    struct message *m = message_create(
        &(struct message_parts){.topic = bytes_str("t"),
                                .properties = buf_bytes(&properties),
                                .payload = bytes_str("payload"),
                                .qos = 0});
    struct message_delivery d = {.version = MQTT_5_0};
    outbox_publish(&o, m, &d);
    struct buf want = {0};
    struct buf got = {0};
    message_publish_encode(&want, m, &d);
    drain(&o, &got, SIZE_MAX, 3);
    cr_assert(bytes_equal(buf_bytes(&want), buf_bytes(&got)));
    buf_close(&want);
    buf_close(&got);
    buf_close(&properties);
    message_unref(m);
    outbox_close(&o);
}

/* Any mixture, taken in any portions, is the same stream of bytes. */
Test(outbox, order_is_kept_over_copies_references_and_partial_writes)
{
    struct rand r;
    rand_seed(&r, 4711);
    struct outbox o;
    outbox_init(&o, &pool);
    struct buf want = {0};
    struct buf got = {0};
    struct message *small = message_of(50);
    struct message *large = message_of(3000);
    uint8_t bytes[5000];
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)i;
    }
    struct message_delivery d = {.version = MQTT_3_1_1, .qos = 1, .id = 1};
    for (int step = 0; step < 4000; step++) {
        switch (rand_below(&r, 4)) {
        case 0: {
            size_t n = rand_below(&r, sizeof bytes);
            outbox_add(&o, bytes, n);
            buf_add(&want, bytes, n);
            break;
        }
        case 1:
            outbox_publish(&o, small, &d);
            message_publish_encode(&want, small, &d);
            break;
        case 2:
            outbox_publish(&o, large, &d);
            message_publish_encode(&want, large, &d);
            break;
        default:
            drain(&o, &got, rand_below(&r, 12000), 1 + (int)rand_below(&r, 16));
            break;
        }
        cr_assert_eq(o.bytes, want.len - got.len);
    }
    drain(&o, &got, SIZE_MAX, 16);
    cr_assert(bytes_equal(buf_bytes(&want), buf_bytes(&got)));
    cr_assert_eq(atomic_load(&large->refs), 1);
    buf_close(&want);
    buf_close(&got);
    message_unref(small);
    message_unref(large);
    outbox_close(&o);
}

Test(outbox, closing_gives_references_up)
{
    struct outbox o;
    outbox_init(&o, &pool);
    struct message *m = message_of(5000);
    struct message_delivery d = {.version = MQTT_5_0};
    outbox_publish(&o, m, &d);
    outbox_publish(&o, m, &d);
    cr_assert_eq(atomic_load(&m->refs), 3);
    outbox_mark_delivery(&o);
    outbox_close(&o);
    cr_assert_eq(atomic_load(&m->refs), 1);
    cr_assert(list_empty(&pool.deliveries));
    message_unref(m);
}

Test(outbox, deliveries_marked_last_come_first_and_acks_in_order)
{
    struct outbox o[4];
    for (int i = 0; i < 4; i++) {
        outbox_init(&o[i], &pool);
    }
    outbox_mark_ack(&o[0]);
    outbox_mark_ack(&o[1]);
    outbox_mark_ack(&o[2]);
    outbox_mark_delivery(&o[3]);
    outbox_mark_delivery(&o[1]); /* owes an ack, now has a delivery too */
    outbox_mark_ack(&o[1]);
    cr_assert_eq(pool.deliveries.next, &o[1].dirty);
    cr_assert_eq(pool.deliveries.prev, &o[3].dirty);
    cr_assert_eq(pool.acks.next, &o[0].dirty);
    cr_assert_eq(pool.acks.prev, &o[2].dirty);
    for (int i = 0; i < 4; i++) {
        outbox_unmark(&o[i]);
        outbox_close(&o[i]);
    }
    cr_assert(list_empty(&pool.acks));
}

static size_t written;
static void write_all(struct outbox *o)
{
    written += o->bytes;
    outbox_consume(o, o->bytes);
}

Test(outbox, what_is_more_than_fits_the_cache_is_written_in_mid_turn)
{
    pool.write = write_all;
    written = 0;
    struct outbox o;
    outbox_init(&o, &pool);
    struct message *m = message_of(500);
    struct message_delivery d = {.version = MQTT_3_1_1, .qos = 1, .id = 1};
    size_t one = message_publish_size(m, &d);
    size_t most = 0;
    for (int i = 0; i < 2000; i++) {
        outbox_publish(&o, m, &d);
        most = o.bytes > most ? o.bytes : most;
    }
    cr_assert_eq(written + o.bytes, 2000 * one);
    cr_assert_lt(most, 2 * OUTBOX_WRITE_AT);
    message_unref(m);
    m = message_of(20000);
    outbox_publish(&o, m, &d);
    for (int i = 0; i < 10; i++) {
        outbox_publish(&o, m, &d);
        cr_assert_lt(o.bytes, OUTBOX_WRITE_AT);
    }
    message_unref(m);
    outbox_close(&o);
}

Test(outbox, large_payloads_are_batched_up_to_a_limit_for_the_worker)
{
    pool.write = write_all;
    pool.batch_bytes = 250000;
    written = 0;
    struct outbox a;
    struct outbox b;
    outbox_init(&a, &pool);
    outbox_init(&b, &pool);
    struct message_delivery d = {.version = MQTT_3_1_1};
    struct message *m[3];
    for (size_t i = 0; i < 3; i++) {
        m[i] = message_of(100000);
    }
    size_t one = message_publish_size(m[0], &d);
    outbox_publish(&a, m[0], &d);
    outbox_publish(&a, m[1], &d);
    cr_assert_eq(written, 0);
    outbox_publish(&b, m[2], &d);
    cr_assert_eq(written, one);
    outbox_publish(&a, m[0], &d);
    cr_assert_eq(written, 4 * one);
    pool.ledger.pressure = true;
    outbox_publish(&a, m[0], &d);
    cr_assert_eq(written, 5 * one);
    for (size_t i = 0; i < 3; i++) {
        message_unref(m[i]);
    }
    outbox_close(&a);
    outbox_close(&b);
}
