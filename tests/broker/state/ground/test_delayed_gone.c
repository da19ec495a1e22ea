/* Deferred deletion and the search by signature, against a model. */
#include "base/error.h"
#include "base/hash.h"
#include "base/rand.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/ground/delayed_gone.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define IDS           70000u
#define TOPICS        1000u
#define ROWS_PER_PAGE 32u
#define FAR_MS        (UINT64_C(1) << 40)

static struct {
    struct rows *rows;
    struct delayed *delayed;
    uint32_t level;
    uint64_t now_ms, last_id;
    struct buf messages[IDS], journal[IDS]; /* the store, by key */
    bool pending[IDS], frozen[IDS], written[IDS];
    size_t pages_written;
} w;

static int read_row(void *ctx, uint8_t table, uint64_t key, struct bytes *out)
{
    *out = buf_bytes(&w.messages[key]);
    return out->len > 0 ? 0 : ERR_NOTFOUND;
}

/* Loses everything that no checkpoint has written. */
static void restart(void)
{
    const struct delayed_options opt = {.read = read_row, .level = &w.level};
    delayed_destroy(w.delayed);
    rows_destroy(w.rows);
    w.rows = rows_create();
    w.delayed = delayed_create(w.rows, &opt);
    int rc = 0;
    for (uint64_t key = 0; key < IDS; key++) {
        if (w.journal[key].len > 0) {
            rc |= removals_load(delayed_removals(w.delayed), key,
                                buf_bytes(&w.journal[key]));
        }
    }
    for (uint64_t id = 0; id <= w.last_id; id++) {
        if (w.messages[id].len > 0) {
            rc |= delayed_load(w.delayed, id, buf_bytes(&w.messages[id]));
        }
    }
    cr_assert_eq(rc, 0);
    delayed_loaded(w.delayed);
    memcpy(w.pending, w.written, sizeof w.pending);
}

static void set_up(void)
{
    hash_init();
    w.level = REMOVALS_LEVEL;
    restart();
}

TestSuite(delayed_gone, .init = set_up);

/* Begins a checkpoint, or ends the one that has begun. */
static void advance_checkpoint(void)
{
    if (rows_freeze(w.rows)) {
        memcpy(w.frozen, w.pending, sizeof w.frozen);
        return;
    }
    (void)rows_encode_slice(w.rows, SIZE_MAX);
    size_t count = 0;
    const struct table_write *v = rows_frozen_writes(w.rows, &count);
    for (size_t i = 0; i < count; i++) {
        bool message = v[i].table == ROW_DELAYED;
        struct buf *row = &(message ? w.messages : w.journal)[v[i].key];
        buf_close(row);
        buf_add(row, v[i].value.p, v[i].value.len);
        w.pages_written +=
            !message || i == 0 ||
            v[i].key / ROWS_PER_PAGE != v[i - 1].key / ROWS_PER_PAGE;
    }
    rows_frozen_done(w.rows);
    memcpy(w.written, w.frozen, sizeof w.written);
}

static void checkpoint(void)
{
    while (delayed_step(w.delayed, w.now_ms, 0)) {
    }
    advance_checkpoint();
    advance_checkpoint();
}

static struct bytes topic_of(uint64_t id)
{
    static char text[32];
    (void)snprintf(text, sizeof text, "orders/%u", (unsigned)(id % TOPICS));
    return bytes_str(text);
}

static void add(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        uint64_t id = ++w.last_id;
        const struct delayed_view v = {
            .id = id, .due_ms = FAR_MS, .message.topic = topic_of(id)};
        delayed_add(w.delayed, &v);
        w.pending[id] = true;
    }
}

static void cancel(uint64_t id)
{
    if (w.pending[id]) {
        delayed_remove(w.delayed, id);
        w.pending[id] = false;
    }
}

static size_t stored(const struct buf *table)
{
    size_t count = 0;
    for (size_t key = 0; key < IDS; key++) {
        count += table[key].len > 0;
    }
    return count;
}

static void check_pending(void)
{
    size_t count = 0;
    size_t wrong = 0;
    for (uint64_t id = 1; id <= w.last_id; id++) {
        struct delayed_view v;
        wrong += delayed_get(w.delayed, id, &v) != w.pending[id];
        count += w.pending[id];
    }
    cr_assert_eq(wrong, 0);
    cr_assert_eq(delayed_count(w.delayed), count);
}

static void check_search(uint64_t topic)
{
    struct delayed_ids *ids = delayed_ids(w.delayed);
    struct delayed_pattern pattern = delayed_ids_pattern(
        ids, &(struct delayed_fields){.topic = topic_of(topic)});
    size_t missing = 0;
    size_t others = 0;
    for (uint64_t id = topic; id <= w.last_id; id += TOPICS) {
        missing += w.pending[id];
    }
    uint64_t id = 0;
    enum delayed_search result = DELAYED_SEARCH_PAUSED;
    while (result != DELAYED_SEARCH_ENDED) {
        result = delayed_ids_search(ids, pattern, &id);
        missing -= result == DELAYED_SEARCH_FOUND && id % TOPICS == topic;
        others += result == DELAYED_SEARCH_FOUND && id % TOPICS != topic;
    }
    cr_assert_eq(missing, 0);
    cr_assert_lt(others, 3 * IDS / TOPICS);
}

Test(delayed_gone, a_crash_neither_revives_nor_loses_a_message)
{
    struct rand random;
    rand_seed(&random, 1);
    add(9000);
    for (unsigned round = 0; round < 1500; round++) {
        add(rand_below(&random, 8));
        for (unsigned i = 0; i < 10; i++) {
            cancel(rand_below(&random, w.last_id + 1));
        }
        uint64_t id = rand_below(&random, w.last_id + 1);
        if (w.pending[id]) {
            delayed_move(w.delayed, id, FAR_MS + round);
        }
        w.now_ms += REMOVALS_AGE_MS / 8;
        (void)delayed_step(w.delayed, w.now_ms, 0);
        if (round < 2 || rand_below(&random, 3) == 0) {
            advance_checkpoint();
        } else if (rand_below(&random, 25) == 0) {
            check_pending();
            restart();
            check_pending();
        }
    }
    for (unsigned i = 0; i < 6; i++) {
        w.now_ms += REMOVALS_AGE_MS;
        checkpoint();
    }
    cr_assert_eq(stored(w.messages), delayed_count(w.delayed));
    cr_assert_eq(stored(w.journal), 0);
}

static size_t pages_for_27000_cancellations(void)
{
    add(30000);
    checkpoint();
    w.pages_written = 0;
    for (uint64_t i = 1; i <= 27000; i++) {
        cancel(1 + i * 7919 % 30000);
        if (i % 200 == 0) {
            checkpoint();
        }
    }
    return w.pages_written;
}

Test(delayed_gone, scattered_cancellations_share_their_pages)
{
    cr_assert_lt(pages_for_27000_cancellations(), 27000 / 7);
    cr_assert_leq(stored(w.messages), 2 * delayed_count(w.delayed));
}

Test(delayed_gone, below_level_4_rows_are_deleted_at_once)
{
    w.level = 3;
    cr_assert_gt(pages_for_27000_cancellations(), 27000 / 2);
    cr_assert_eq(stored(w.messages), 3000);
    cr_assert_eq(stored(w.journal), 0);
}

Test(delayed_gone, a_search_is_right_before_during_and_after_indexing)
{
    const struct delayed_ids *ids = delayed_ids(w.delayed);
    add(68000);
    checkpoint();
    for (uint64_t round = 0; round < 250; round++) {
        cr_assert(round > 50 || ids->by_topic.count == 0);
        add(5);
        cancel(round % 67 * TOPICS + round);
        check_search(round);
        (void)delayed_step(w.delayed, 0, 0);
    }
    cr_assert_eq(ids->by_topic.count, delayed_count(w.delayed));
}

Test(delayed_gone, many_searches_speed_up_the_index)
{
    add(24000);
    for (unsigned turn = 0; turn < 2; turn++) {
        for (uint64_t topic = 0; topic < 128; topic++) {
            check_search(topic);
        }
        (void)delayed_step(w.delayed, 0, 0);
    }
    cr_assert_eq(delayed_ids(w.delayed)->by_topic.count, 24000);
}

Test(delayed_gone, a_malformed_journal_is_refused)
{
    struct removals *g = delayed_removals(w.delayed);
    cr_assert_eq(removals_load(g, 5, bytes_str("1234567")), ERR_CORRUPT);
    cr_assert_eq(removals_load(g, 5, bytes_str("12345678")), 0);
    cr_assert_eq(removals_load(g, 7, bytes_str("abcdefgh")), ERR_CORRUPT);
    cr_assert_eq(removals_load(g, 6, bytes_str("12345678")), ERR_CORRUPT);
}
