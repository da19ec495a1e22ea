#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/retained.h"

#include <criterion/criterion.h>
#include <stdio.h>

struct fixture {
    struct rows *rows;
    struct bodies *bodies;
    struct retained *retained;
    uint64_t next_id;
};

static struct fixture fixture_open(void)
{
    hash_init();
    struct fixture f = {.rows = rows_create()};
    f.bodies = bodies_create(f.rows);
    f.retained = retained_create(f.rows, f.bodies, NULL);
    return f;
}

static void fixture_close(struct fixture *f)
{
    retained_destroy(f->retained);
    bodies_destroy(f->bodies);
    rows_destroy(f->rows);
}

static void set_expiring(struct fixture *f, const char *topic,
                         const char *payload, uint64_t expires_ms)
{
    struct message_parts parts = {.topic = bytes_str(topic),
                                  .payload = bytes_str(payload),
                                  .retain = true,
                                  .expires_ms = expires_ms};
    struct message *m = message_create(&parts);
    uint64_t id = ++f->next_id;
    struct body *body = body_add(f->bodies, id, m);
    retained_set(f->retained, id, body, id, (struct holder_id){0});
    body_unref(f->bodies, body);
    message_unref(m);
}

static void set(struct fixture *f, const char *topic, const char *payload)
{
    set_expiring(f, topic, payload, 0);
}

/* ---- scans: the topics found, each followed by a space */

struct found {
    struct buf text;
    size_t n;
};

static void on_item(void *ctx, const struct retained_item *item)
{
    struct found *found = ctx;
    struct bytes topic = message_topic(item->body->message);
    buf_add(&found->text, topic.p, topic.len);
    buf_add_u8(&found->text, ' ');
    found->n++;
}

static void expect_scan(struct fixture *f, const char *filter, size_t max,
                        uint64_t now_ms, const char *want)
{
    struct found found = {0};
    struct retained_cursor c = {0};
    while (!c.done) {
        size_t before = found.n;
        retained_scan(f->retained, bytes_str(filter), &c, max, now_ms, on_item,
                      &found);
        cr_assert_leq(found.n - before, max);
    }
    cr_assert(bytes_equal_str(buf_bytes(&found.text), want),
              "%s: got '%.*s', want '%s'", filter, (int)found.text.len,
              (const char *)found.text.data, want);
    retained_cursor_close(&c);
    buf_close(&found.text);
}

Test(retained, the_last_value_of_a_topic_is_kept)
{
    struct fixture f = fixture_open();
    cr_assert_null(retained_get(f.retained, bytes_str("a/b")));
    set(&f, "a/b", "1");
    set(&f, "a/b", "22");
    cr_assert_eq(retained_count(f.retained), 1);
    cr_assert_eq(bodies_count(f.bodies), 1);
    const struct retained_item *item =
        retained_get(f.retained, bytes_str("a/b"));
    cr_assert(bytes_equal_str(message_payload(item->body->message), "22"));
    cr_assert_eq(item->set_index, 2);
    cr_assert_eq(item->row.key, 1);
    cr_assert_eq(retained_bytes(f.retained), message_size(item->body->message));
    cr_assert(retained_clear(f.retained, bytes_str("a/b")));
    cr_assert_not(retained_clear(f.retained, bytes_str("a/b")));
    cr_assert_eq(retained_count(f.retained), 0);
    cr_assert_eq(retained_bytes(f.retained), 0);
    cr_assert_eq(bodies_count(f.bodies), 0);
    cr_assert_eq(rows_dirty_count(f.rows), 0);
    fixture_close(&f);
}

Test(retained, wildcards_find_what_matches_in_order_of_levels)
{
    struct fixture f = fixture_open();
    static const char *topics[] = {"b",  "a/b/c", "a",    "a b", "a/b",  "/",
                                   "/a", "a/",    "$s/a", "a/c", "b/b/c"};
    for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
        set(&f, topics[i], "x");
    }
    for (size_t max = 1; max < 5; max++) {
        expect_scan(&f, "#", max, 0, "/ /a a a/ a/b a/b/c a/c a b b b/b/c ");
        expect_scan(&f, "+", max, 0, "a a b b ");
        expect_scan(&f, "a/#", max, 0, "a a/ a/b a/b/c a/c ");
        expect_scan(&f, "a/+", max, 0, "a/ a/b a/c ");
        expect_scan(&f, "+/+", max, 0, "/ /a a/ a/b a/c ");
        expect_scan(&f, "+/b/c", max, 0, "a/b/c b/b/c ");
        expect_scan(&f, "+/b/#", max, 0, "a/b a/b/c b/b/c ");
        expect_scan(&f, "/+", max, 0, "/ /a ");
        expect_scan(&f, "+/", max, 0, "/ a/ ");
        expect_scan(&f, "a/b", max, 0, "a/b ");
        expect_scan(&f, "x/+", max, 0, "");
        expect_scan(&f, "+/a", max, 0, "/a ");
    }
    fixture_close(&f);
}

/* [MQTT-4.7.2-1] */
Test(retained, a_wildcard_in_first_place_does_not_match_a_dollar_topic)
{
    struct fixture f = fixture_open();
    set(&f, "$SYS/a", "x");
    set(&f, "$", "x");
    set(&f, "#a", "x");
    set(&f, "%", "x");
    expect_scan(&f, "#", 10, 0, "#a % ");
    expect_scan(&f, "+", 10, 0, "#a % ");
    expect_scan(&f, "+/a", 10, 0, "");
    expect_scan(&f, "$SYS/#", 10, 0, "$SYS/a ");
    expect_scan(&f, "$SYS/+", 10, 0, "$SYS/a ");
    fixture_close(&f);
}

Test(retained, expired_ones_are_skipped_and_removed_in_order_of_expiry)
{
    struct fixture f = fixture_open();
    set_expiring(&f, "a/1", "x", 300);
    set_expiring(&f, "a/2", "x", 100);
    set_expiring(&f, "a/3", "x", 200);
    set_expiring(&f, "a/4", "x", 0);
    set_expiring(&f, "a/5", "x", 50);
    set(&f, "a/5", "stays");
    cr_assert_eq(retained_next_expiry(f.retained), 100);
    expect_scan(&f, "a/+", 10, 99, "a/1 a/2 a/3 a/4 a/5 ");
    expect_scan(&f, "a/+", 10, 100, "a/1 a/3 a/4 a/5 ");
    expect_scan(&f, "a/2", 10, 100, "");
    cr_assert_eq(retained_expire(f.retained, 99, 10), 0);
    cr_assert_eq(retained_expire(f.retained, 250, 1), 1);
    cr_assert_null(retained_get(f.retained, bytes_str("a/2")));
    cr_assert_eq(retained_expire(f.retained, 250, 10), 1);
    cr_assert_eq(retained_next_expiry(f.retained), 300);
    cr_assert(retained_clear(f.retained, bytes_str("a/1")));
    cr_assert_eq(retained_next_expiry(f.retained), UINT64_MAX);
    cr_assert_eq(retained_count(f.retained), 2);
    fixture_close(&f);
}

static void load_row(void *ctx, const struct row *row)
{
    struct fixture *pair = ctx; /* from, to */
    struct buf value = {0};
    rows_encode(pair[0].rows, row, &value);
    int rc = row->table == ROW_BODY
                 ? bodies_load(pair[1].bodies, row->key, buf_bytes(&value))
                 : retained_load(pair[1].retained, row->key, buf_bytes(&value));
    cr_assert_eq(rc, 0);
    buf_close(&value);
}

Test(retained, rows_bring_everything_back)
{
    struct fixture pair[2] = {fixture_open(), fixture_open()};
    set(&pair[0], "a/b", "1");
    set(&pair[0], "a", "2");
    set(&pair[0], "a/b", "3");
    set_expiring(&pair[0], "c", "4", 500);
    bodies_rows(pair[0].bodies, load_row, pair);
    retained_rows(pair[0].retained, load_row, pair);
    bodies_sweep(pair[1].bodies);
    expect_scan(&pair[1], "#", 10, 0, "a a/b c ");
    const struct retained_item *item =
        retained_get(pair[1].retained, bytes_str("a/b"));
    cr_assert(bytes_equal_str(message_payload(item->body->message), "3"));
    cr_assert_eq(item->set_index, 3);
    cr_assert_eq(retained_next_expiry(pair[1].retained), 500);
    cr_assert_eq(retained_bytes(pair[1].retained),
                 retained_bytes(pair[0].retained));
    cr_assert_eq(rows_dirty_count(pair[1].rows), 0);

    struct buf bad = {0};
    buf_add_u64(&bad, 999);
    buf_add_u64(&bad, 1);
    cr_assert_eq(retained_load(pair[1].retained, 9, buf_bytes(&bad)),
                 ERR_CORRUPT, "there is no such body");
    buf_clear(&bad);
    buf_add_u64(&bad, item->body->row.key);
    buf_add_u64(&bad, 1);
    cr_assert_eq(retained_load(pair[1].retained, 9, buf_bytes(&bad)),
                 ERR_CORRUPT, "the topic has one already");
    buf_close(&bad);
    fixture_close(&pair[0]);
    fixture_close(&pair[1]);
}

Test(retained, a_slice_looks_at_a_bounded_number_of_topics)
{
    struct fixture f = fixture_open();
    char topic[64];
    for (int i = 0; i < 5000; i++) {
        (void)snprintf(topic, sizeof topic, "a/%d/x", i);
        set(&f, topic, "x");
    }
    struct found found = {0};
    struct retained_cursor c = {0};
    int slices = 0;
    while (!c.done) {
        retained_scan(f.retained, bytes_str("+/+/y"), &c, 1, 0, on_item,
                      &found);
        slices++;
    }
    cr_assert_eq(found.n, 0);
    cr_assert_geq(slices, 4);
    cr_assert_leq(slices, 6);
    retained_cursor_close(&c);
    buf_close(&found.text);
    fixture_close(&f);
}

/* ---- random topics, filters and slices against the naive matcher */

static const char *level_names[] = {"", "a", "b", "ab", "a b", "$x", "B", "!"};

static void random_text(struct rand *rnd, char *out, size_t size, bool filter)
{
    size_t len = 0;
    size_t levels = 1 + rand_below(rnd, 4);
    for (size_t i = 0; i < levels; i++) {
        const char *name = level_names[rand_below(rnd, 8)];
        if (filter && rand_below(rnd, 3) == 0) {
            name = "+";
        } else if (filter && i + 1 == levels && rand_below(rnd, 3) == 0) {
            name = "#";
        }
        len += (size_t)snprintf(out + len, size - len, "%s%s",
                                i == 0 ? "" : "/", name);
    }
    if (len == 0) {
        (void)snprintf(out, size, "/");
    }
}

struct check {
    struct bytes filter;
    uint64_t from; /* the last id given before the scan */
    uint64_t seen[4096];
    size_t n;
};

static void on_check(void *ctx, const struct retained_item *item)
{
    struct check *c = ctx;
    cr_assert(topic_matches(c->filter, message_topic(item->body->message)));
    cr_assert_lt(c->n, 4096);
    for (size_t i = 0; i < c->n; i++) {
        cr_assert_neq(c->seen[i], item->row.key, "handed over twice");
    }
    c->seen[c->n++] = item->row.key;
}

struct expect {
    struct check *check;
    size_t missed;
};

static void on_expected(void *ctx, const struct row *row)
{
    struct expect *e = ctx;
    const struct retained_item *item =
        container_of(row, const struct retained_item, row);
    if (row->key > e->check->from ||
        !topic_matches(e->check->filter, message_topic(item->body->message))) {
        return;
    }
    for (size_t i = 0; i < e->check->n; i++) {
        if (e->check->seen[i] == row->key) {
            return;
        }
    }
    e->missed++;
}

static void change_some(struct fixture *f, struct rand *rnd)
{
    char text[128];
    for (int i = 0; i < 3; i++) {
        random_text(rnd, text, sizeof text, false);
        if (rand_below(rnd, 3) == 0) {
            (void)retained_clear(f->retained, bytes_str(text));
        } else if (retained_count(f->retained) < 800) {
            set(f, text, "x");
        }
    }
}

static void check_scan(struct fixture *f, struct rand *rnd, const char *filter)
{
    struct check check = {.filter = bytes_str(filter), .from = f->next_id};
    struct retained_cursor c = {0};
    while (!c.done) {
        retained_scan(f->retained, check.filter, &c, 1 + rand_below(rnd, 20), 0,
                      on_check, &check);
        change_some(f, rnd);
    }
    /* What was there all the time has been found. */
    struct expect expect = {.check = &check};
    retained_rows(f->retained, on_expected, &expect);
    cr_assert_eq(expect.missed, 0, "filter %s", filter);
    retained_cursor_close(&c);
}

Test(retained, scans_agree_with_the_naive_matcher_while_topics_come_and_go)
{
    struct fixture f = fixture_open();
    struct rand rnd;
    rand_seed(&rnd, 7);
    for (int round = 0; round < 4000; round++) {
        char filter[128];
        random_text(&rnd, filter, sizeof filter, true);
        check_scan(&f, &rnd, filter);
    }
    cr_assert_gt(retained_count(f.retained), 100);
    fixture_close(&f);
}
