#include "base/error.h"
#include "broker/state/ground/store/bodies.h"

#include <criterion/criterion.h>

static struct message *message_of(const char *topic, const char *payload)
{
    struct message_parts parts = {.topic = bytes_str(topic),
                                  .payload = bytes_str(payload),
                                  .qos = 1,
                                  .retain = true,
                                  .origin = 77,
                                  .published_ms = 1000,
                                  .expires_ms = 2000};
    return message_create(&parts);
}

struct fixture {
    struct rows *rows;
    struct bodies *bodies;
};

static struct fixture fixture_open(void)
{
    struct fixture f = {.rows = rows_create()};
    f.bodies = bodies_create(f.rows);
    return f;
}

static void fixture_close(struct fixture *f)
{
    bodies_destroy(f->bodies);
    rows_destroy(f->rows);
}

static struct body *add(struct fixture *f, uint64_t id, const char *payload)
{
    struct message *m = message_of("t", payload);
    struct body *body = body_add(f->bodies, id, m);
    message_unref(m);
    return body;
}

Test(bodies, a_body_lives_as_long_as_somebody_refers_to_it)
{
    struct fixture f = fixture_open();
    struct body *body = add(&f, 5, "hello");
    cr_assert_eq(bodies_get(f.bodies, 5), body);
    cr_assert_eq(bodies_count(f.bodies), 1);
    cr_assert_eq(bodies_bytes(f.bodies), message_size(body->message));
    cr_assert_eq(body_ref(body), body);
    body_unref(f.bodies, body);
    cr_assert_eq(bodies_get(f.bodies, 5), body);
    body_unref(f.bodies, body);
    cr_assert_null(bodies_get(f.bodies, 5));
    cr_assert_eq(bodies_bytes(f.bodies), 0);
    cr_assert_eq(rows_dirty_count(f.rows), 0);
    fixture_close(&f);
}

Test(bodies, the_estimate_counts_large_payloads)
{
    struct fixture f = fixture_open();
    static char payload[50001];
    memset(payload, 'x', 50000);
    (void)add(&f, 5, payload);
    cr_assert_gt(rows_dirty_bytes(f.rows), 50000);
    fixture_close(&f);
}

Test(bodies, a_row_brings_the_whole_message_back)
{
    struct fixture f = fixture_open();
    struct body *body = add(&f, 5, "hello");
    struct buf value = {0};
    rows_encode(f.rows, &body->row, &value);

    struct fixture g = fixture_open();
    cr_assert_eq(bodies_load(g.bodies, 5, buf_bytes(&value)), 0);
    const struct message *m = bodies_get(g.bodies, 5)->message;
    cr_assert(bytes_equal_str(message_topic(m), "t"));
    cr_assert(bytes_equal_str(message_payload(m), "hello"));
    cr_assert_eq(m->qos, 1);
    cr_assert(m->retain);
    cr_assert_eq(m->origin, 77);
    cr_assert_eq(m->published_ms, 1000);
    cr_assert_eq(m->expires_ms, 2000);
    cr_assert_eq(bodies_bytes(g.bodies), bodies_bytes(f.bodies));
    cr_assert_eq(rows_dirty_count(g.rows), 0);
    buf_close(&value);
    fixture_close(&f);
    fixture_close(&g);
}

Test(bodies, corrupt_rows_are_refused)
{
    struct fixture f = fixture_open();
    struct body *body = add(&f, 5, "hello");
    struct buf value = {0};
    rows_encode(f.rows, &body->row, &value);
    struct bytes whole = buf_bytes(&value);
    cr_assert_eq(bodies_load(f.bodies, 5, whole), ERR_CORRUPT,
                 "the id is taken");
    for (size_t len = 0; len < whole.len; len++) {
        cr_assert_eq(bodies_load(f.bodies, 6, bytes_of(whole.p, len)),
                     ERR_CORRUPT);
    }
    buf_add_u8(&value, 0);
    cr_assert_eq(bodies_load(f.bodies, 6, buf_bytes(&value)), ERR_CORRUPT);
    buf_close(&value);
    fixture_close(&f);
}

Test(bodies, what_nobody_refers_to_after_a_load_is_swept)
{
    struct fixture f = fixture_open();
    struct body *body = add(&f, 5, "hello");
    struct buf value = {0};
    rows_encode(f.rows, &body->row, &value);
    struct fixture g = fixture_open();
    for (uint64_t id = 1; id <= 100; id++) {
        cr_assert_eq(bodies_load(g.bodies, id, buf_bytes(&value)), 0);
    }
    (void)body_ref(bodies_get(g.bodies, 50));
    bodies_sweep(g.bodies);
    cr_assert_eq(bodies_count(g.bodies), 1);
    cr_assert_not_null(bodies_get(g.bodies, 50));
    cr_assert_eq(rows_dirty_count(g.rows), 99, "a tombstone each");
    buf_close(&value);
    fixture_close(&f);
    fixture_close(&g);
}

static void count_row(void *ctx, const struct row *row)
{
    uint64_t *sum = ctx;
    cr_assert_eq(row->table, ROW_BODY);
    *sum += row->key;
}

Test(bodies, a_walk_visits_every_row)
{
    struct fixture f = fixture_open();
    for (uint64_t id = 1; id <= 100; id++) {
        (void)add(&f, id, "x");
    }
    uint64_t sum = 0;
    bodies_rows(f.bodies, count_row, &sum);
    cr_assert_eq(sum, 5050);
    fixture_close(&f);
}
