#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "storage/log.h"
#include "tests/storage/scratch.h"

#include <signal.h>

static struct entry_log *lg;
static struct env_options opt;

static void open_log(void)
{
    cr_assert_eq(entry_log_open(&lg, &opt, error_line), 0, "%s", error_line);
}

static void reopen(void)
{
    entry_log_close(lg);
    open_log();
}

static void set_up(void)
{
    scratch_make();
    opt = scratch_options("log", "log");
    static char path[128];
    (void)snprintf(path, sizeof path, "%s", opt.path);
    opt.path = path;
    open_log();
}

static void tear_down(void)
{
    entry_log_close(lg);
    scratch_remove();
}

TestSuite(entry_log, .init = set_up, .fini = tear_down);

/* ---- helpers: the payload of an entry is its term and index as text */

static char texts[300][32];
static struct entry_record records[300];

static const struct entry_record *make(uint64_t from, size_t n, uint64_t term)
{
    for (size_t i = 0; i < n; i++) {
        int len = snprintf(texts[i], sizeof texts[i], "%lu/%lu",
                           (unsigned long)term, (unsigned long)(from + i));
        records[i] = (struct entry_record){
            .index = from + i,
            .term = term,
            .type = (uint8_t)(from + i),
            .payload = bytes_of(texts[i], (size_t)len),
        };
    }
    return records;
}

static void append(uint64_t from, size_t n, uint64_t term)
{
    struct entry_log_batch b = {.records = make(from, n, term), .n = n};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
}

static void assert_bounds(uint64_t want_first, uint64_t want_last)
{
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(lg, &first, &last);
    cr_assert_eq(first, want_first, "first %lu", (unsigned long)first);
    cr_assert_eq(last, want_last, "last %lu", (unsigned long)last);
}

struct seen {
    uint64_t next;
    uint64_t term; /* expected; 0: any */
    size_t n;
    size_t stop_after; /* 0: never */
};

static int see(void *ctx, const struct entry_record *rec)
{
    struct seen *s = ctx;
    char text[32];
    cr_assert_eq(rec->index, s->next);
    cr_assert(s->term == 0 || rec->term == s->term);
    cr_assert_eq(rec->type, (uint8_t)rec->index);
    (void)snprintf(text, sizeof text, "%lu/%lu", (unsigned long)rec->term,
                   (unsigned long)rec->index);
    cr_assert(bytes_equal_str(rec->payload, text));
    s->next++;
    s->n++;
    return s->n == s->stop_after ? 42 : 0;
}

static void assert_entries(uint64_t from, uint64_t to, uint64_t term)
{
    struct seen s = {.next = from, .term = term};
    cr_assert_eq(entry_log_read(lg, from, to, see, &s), 0);
    cr_assert_eq(s.n, to - from + 1);
}

/* ---- tests */

Test(entry_log, a_new_log_is_empty_and_starts_at_one)
{
    uint64_t term = 9;
    uint64_t vote = 9;
    assert_bounds(1, 0);
    cr_assert_eq(entry_log_vote(lg, &term, &vote), 0);
    cr_assert_eq(term, 0);
    cr_assert_eq(vote, 0);
    reopen();
    assert_bounds(1, 0);
}

Test(entry_log, entries_come_back_as_they_were)
{
    append(1, 100, 1);
    append(101, 1, 2);
    assert_bounds(1, 101);
    assert_entries(1, 100, 1);
    assert_entries(101, 101, 2);
    reopen();
    assert_bounds(1, 101);
    assert_entries(1, 101, 0);
    assert_entries(50, 60, 1);
}

Test(entry_log, payloads_may_be_empty_or_large)
{
    size_t large = 3u << 20;
    uint8_t *data = mem_alloc(large);
    memset(data, 0xa5, large);
    const struct entry_record two[2] = {
        {.index = 1, .term = 1},
        {.index = 2, .term = 1, .payload = bytes_of(data, large)},
    };
    struct entry_log_batch b = {.records = two, .n = 2};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    reopen();
    assert_bounds(1, 2);
    mem_free(data);
}

Test(entry_log, reading_outside_the_bounds_finds_nothing)
{
    struct seen s = {.next = 5};
    append(1, 3, 1);
    cr_assert_eq(entry_log_read(lg, 0, 1, see, &s), ERR_NOTFOUND);
    cr_assert_eq(entry_log_read(lg, 3, 4, see, &s), ERR_NOTFOUND);
    cr_assert_eq(entry_log_read(lg, 3, 2, see, &s), 0);
    cr_assert_eq(s.n, 0);
}

Test(entry_log, a_reader_may_stop)
{
    struct seen s = {.next = 1, .stop_after = 2};
    append(1, 5, 1);
    cr_assert_eq(entry_log_read(lg, 1, 5, see, &s), 42);
    cr_assert_eq(s.n, 2);
}

Test(entry_log, term_and_vote_are_kept)
{
    uint64_t term = 0;
    uint64_t vote = 0;
    struct entry_log_batch b = {.vote_set = true, .term = 7, .voted_for = 3};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    reopen();
    cr_assert_eq(entry_log_vote(lg, &term, &vote), 0);
    cr_assert_eq(term, 7);
    cr_assert_eq(vote, 3);
    assert_bounds(1, 0);
}

/* Raft §5.3: a conflicting entry and all that follow it are replaced. */
Test(entry_log, a_conflicting_tail_is_replaced_in_one_step)
{
    append(1, 10, 1);
    struct entry_log_batch b = {
        .truncate_from = 6, .records = make(6, 2, 2), .n = 2};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(1, 7);
    reopen();
    assert_bounds(1, 7);
    assert_entries(1, 5, 1);
    assert_entries(6, 7, 2);
}

Test(entry_log, a_tail_can_be_cut_without_a_new_one)
{
    append(1, 10, 1);
    struct entry_log_batch b = {.truncate_from = 4};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(1, 3);
    append(4, 1, 2);
    assert_entries(4, 4, 2);
}

Test(entry_log, cutting_everything_keeps_the_place)
{
    append(1, 10, 1);
    struct entry_log_batch trim = {.trim_to = 4};
    cr_assert_eq(entry_log_commit(lg, &trim), 0);
    struct entry_log_batch cut = {.truncate_from = 5};
    cr_assert_eq(entry_log_commit(lg, &cut), 0);
    assert_bounds(5, 4);
    reopen();
    assert_bounds(5, 4);
    append(5, 1, 2);
    assert_bounds(5, 5);
}

Test(entry_log, trimming_removes_from_the_front)
{
    append(1, 10, 1);
    struct entry_log_batch b = {
        .records = make(11, 2, 1), .n = 2, .trim_to = 7};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(8, 12);
    reopen();
    assert_bounds(8, 12);
    assert_entries(8, 12, 1);
}

Test(entry_log, trimming_everything_keeps_the_place)
{
    append(1, 10, 1);
    struct entry_log_batch b = {.trim_to = 500};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(11, 10);
    reopen();
    assert_bounds(11, 10);
    append(11, 3, 1);
    assert_bounds(11, 13);
}

Test(entry_log, a_wipe_starts_anew_elsewhere)
{
    append(1, 10, 1);
    struct entry_log_batch b = {.wipe = true, .wipe_next = 1001};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(1001, 1000);
    reopen();
    assert_bounds(1001, 1000);
    append(1001, 2, 3);
    assert_entries(1001, 1002, 3);
}

Test(entry_log, a_wipe_may_bring_the_new_entries_and_the_vote)
{
    uint64_t term = 0;
    uint64_t vote = 0;
    append(1, 10, 1);
    struct entry_log_batch b = {
        .vote_set = true,
        .term = 5,
        .wipe = true,
        .wipe_next = 4, /* back */
        .records = make(4, 3, 5),
        .n = 3,
    };
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    reopen();
    assert_bounds(4, 6);
    assert_entries(4, 6, 5);
    cr_assert_eq(entry_log_vote(lg, &term, &vote), 0);
    cr_assert_eq(term, 5);
}

/* The number of the next transaction; the log is closed meanwhile. */
static size_t transactions(void)
{
    entry_log_close(lg);
    struct poke p = poke_begin(opt.path, "entries", MDB_INTEGERKEY);
    size_t id = mdb_txn_id(p.txn);
    mdb_txn_abort(p.txn);
    mdb_env_close(p.env);
    open_log();
    return id;
}

Test(entry_log, a_batch_that_changes_nothing_costs_no_transaction)
{
    append(1, 3, 1);
    size_t before = transactions();
    struct entry_log_batch b = {.truncate_from = 4};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    b = (struct entry_log_batch){.trim_to = 0};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(1, 3);
    cr_assert_eq(transactions(), before);
    append(4, 1, 1);
    cr_assert_eq(transactions(), before + 1);
}

Test(entry_log, a_gap_is_a_mistake, .signal = SIGABRT)
{
    struct entry_log_batch b = {.records = make(2, 1, 1), .n = 1};
    scratch_remove(); /* nothing runs after it */
    (void)entry_log_commit(lg, &b);
}

Test(entry_log, a_full_store_refuses_and_stays_as_it_was)
{
    entry_log_close(lg);
    opt.map_bytes = 512u << 10;
    open_log();
    append(1, 3, 1);
    uint8_t *data = mem_zalloc(1, 2u << 20);
    const struct entry_record big = {
        .index = 2, .term = 2, .payload = bytes_of(data, 2u << 20)};
    struct entry_log_batch b = {.vote_set = true,
                                .term = 2,
                                .truncate_from = 2,
                                .records = &big,
                                .n = 1,
                                .meta = "node",
                                .meta_value = bytes_str("n1")};
    cr_assert_eq(entry_log_commit(lg, &b), ERR_NOSPACE);
    mem_free(data);
    struct buf node = {0};
    cr_assert_eq(entry_log_meta_get(lg, "node", &node), ERR_NOTFOUND);
    buf_close(&node);
    uint64_t term = 9;
    uint64_t vote = 9;
    assert_bounds(1, 3);
    assert_entries(1, 3, 1);
    cr_assert_eq(entry_log_vote(lg, &term, &vote), 0);
    cr_assert_eq(term, 0);
    append(4, 1, 1);
    assert_bounds(1, 4);
}

Test(entry_log, every_damaged_bit_of_an_entry_is_found)
{
    uint64_t index = 2;
    append(1, 3, 1);
    for (size_t bit = 0;; bit++) {
        entry_log_close(lg);
        struct poke p = poke_begin(opt.path, "entries", MDB_INTEGERKEY);
        bool flipped = poke_flip(&p, &index, sizeof index, bit);
        poke_end(&p);
        open_log();
        if (!flipped) {
            cr_assert_eq(bit, (13 + 3) * 8);
            break;
        }
        struct seen s = {.next = 1};
        cr_assert_eq(entry_log_read(lg, 1, 3, see, &s), ERR_CORRUPT);
        cr_assert_eq(s.n, 1);
        entry_log_close(lg);
        p = poke_begin(opt.path, "entries", MDB_INTEGERKEY);
        (void)poke_flip(&p, &index, sizeof index, bit);
        poke_end(&p);
        open_log();
    }
    assert_entries(1, 3, 1);
}

Test(entry_log, an_entry_that_is_too_short_is_found)
{
    uint64_t index = 2;
    append(1, 3, 1);
    entry_log_close(lg);
    struct poke p = poke_begin(opt.path, "entries", MDB_INTEGERKEY);
    poke_set(&p, &index, sizeof index, "short");
    poke_end(&p);
    open_log();
    struct seen s = {.next = 1};
    cr_assert_eq(entry_log_read(lg, 1, 3, see, &s), ERR_CORRUPT);
}

Test(entry_log, a_hole_is_found_at_opening)
{
    uint64_t index = 2;
    append(1, 3, 1);
    entry_log_close(lg);
    struct poke p = poke_begin(opt.path, "entries", MDB_INTEGERKEY);
    poke_delete(&p, &index, sizeof index);
    poke_end(&p);
    cr_assert_eq(entry_log_open(&lg, &opt, error_line), ERR_CORRUPT);
    cr_assert_null(lg);
    cr_assert_neq(error_line[0], '\0');
}

Test(entry_log, a_damaged_vote_is_found)
{
    uint64_t term = 0;
    uint64_t vote = 0;
    struct entry_log_batch b = {.vote_set = true, .term = 7, .voted_for = 3};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    /* else opening finds it */
    cr_assert_eq(entry_log_upgrade(lg, ENTRY_LOG_PAIR_VERSION), 0);
    entry_log_close(lg);
    struct poke p = poke_begin(opt.path, "raft", 0);
    cr_assert(poke_flip(&p, "vote", 4, 60));
    poke_end(&p);
    open_log();
    cr_assert_eq(entry_log_vote(lg, &term, &vote), ERR_CORRUPT);
}

Test(entry_log, what_has_a_damaged_name_does_not_pass_for_never_written)
{
    uint64_t term = 0;
    uint64_t vote = 0;
    struct entry_log_batch b = {.vote_set = true, .term = 7, .voted_for = 3};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    /* else opening finds it */
    cr_assert_eq(entry_log_upgrade(lg, ENTRY_LOG_PAIR_VERSION), 0);
    entry_log_close(lg);
    poke_file(opt.path, "vote", poke_misspell);
    open_log();
    cr_assert_eq(entry_log_vote(lg, &term, &vote), ERR_CORRUPT);
    entry_log_close(lg);
    poke_file(opt.path, "entries", poke_misspell);
    cr_assert_eq(entry_log_open(&lg, &opt, error_line), ERR_CORRUPT);
}

static off_t file_size(void)
{
    struct stat st;
    cr_assert_eq(stat(scratch_path("log/data.mdb"), &st), 0);
    return st.st_size;
}

/* A commit that makes the file longer waits for the file system's journal. */
Test(entry_log, few_commits_make_the_file_longer)
{
    unsigned longer = 0;
    off_t before = file_size();
    for (uint64_t i = 1; i <= 30000; i += 100) {
        append(i, 100, 1);
        longer += file_size() != before;
        before = file_size();
    }
    cr_assert_leq(longer, 3, "%u of 300", longer);
    reopen();
    struct seen s = {.next = 1};
    cr_assert_eq(entry_log_read(lg, 1, 30000, see, &s), 0);
}

/* A file that lost its end must give an error and never a signal. */
Test(entry_log, a_file_that_lost_its_end_is_found)
{
    for (uint64_t i = 1; i <= 3000; i += 300) {
        append(i, 300, 1);
    }
    entry_log_close(lg);
    cr_assert_eq(truncate(scratch_path("log/data.mdb"), 4 * 4096), 0);
    int rc = entry_log_open(&lg, &opt, error_line);
    if (rc == 0) {
        struct seen s = {.next = 1};
        rc = entry_log_read(lg, 1, 3000, see, &s);
    }
    cr_assert_eq(rc, ERR_CORRUPT);
}

Test(entry_log, small_values_are_kept_by_name)
{
    struct buf out = {0};
    cr_assert_eq(entry_log_meta_get(lg, "node", &out), ERR_NOTFOUND);
    cr_assert_eq(entry_log_meta_put(lg, "node", bytes_str("n1")), 0);
    cr_assert_eq(entry_log_meta_put(lg, "vote", bytes_of(NULL, 0)), 0);
    cr_assert_eq(entry_log_meta_put(lg, "node", bytes_str("node-2")), 0);
    reopen();
    buf_add_str(&out, "is ");
    cr_assert_eq(entry_log_meta_get(lg, "node", &out), 0);
    cr_assert_eq(entry_log_meta_get(lg, "vote", &out), 0);
    cr_assert(bytes_equal_str(buf_bytes(&out), "is node-2"));
    struct entry_log_batch b = {.meta = "node", .meta_value = bytes_str("n3")};
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    buf_clear(&out);
    cr_assert_eq(entry_log_meta_get(lg, "node", &out), 0);
    cr_assert(bytes_equal_str(buf_bytes(&out), "n3"));
    buf_close(&out);
}

/* Random batches against two numbers and an array of terms. */
Test(entry_log, random_batches_agree_with_a_model)
{
    static uint64_t terms[5000];
    uint64_t first = 1;
    uint64_t next = 1;
    struct rand rnd;
    rand_seed(&rnd, 21);
    for (uint64_t round = 1; round <= 400; round++) {
        struct entry_log_batch b = {0};
        if (rand_below(&rnd, 4) == 0 && next > first) {
            b.truncate_from = first + rand_below(&rnd, next - first + 2);
            next = b.truncate_from < next ? b.truncate_from : next;
        }
        b.n = rand_below(&rnd, 12);
        b.records = make(next, b.n, round);
        for (size_t i = 0; i < b.n; i++) {
            terms[next++] = round;
        }
        if (rand_below(&rnd, 4) == 0) {
            b.trim_to = first + rand_below(&rnd, next - first + 3);
            first = b.trim_to >= next ? next : b.trim_to + 1;
        }
        cr_assert_eq(entry_log_commit(lg, &b), 0);
        if (round % 20 == 0) {
            reopen();
        }
        assert_bounds(first, next - 1);
        for (uint64_t i = first; i < next; i++) {
            assert_entries(i, i, terms[i]);
        }
    }
}

Test(entry_log, a_full_store_can_be_trimmed_and_goes_on)
{
    static char big[64 << 10];
    entry_log_close(lg);
    opt.map_bytes = 1 << 20;
    open_log();
    struct entry_record r = {
        .index = 1, .term = 1, .payload = bytes_of(big, sizeof big)};
    struct entry_log_batch b = {.records = &r, .n = 1};
    while (entry_log_commit(lg, &b) == 0) {
        r.index++;
    }
    struct entry_log_batch cut = {.trim_to = r.index - 3};
    cr_assert_eq(entry_log_commit(lg, &cut), 0);
    cut.trim_to++; /* what a transaction frees the next but one may use */
    cr_assert_eq(entry_log_commit(lg, &cut), 0);
    cr_assert_eq(entry_log_commit(lg, &b), 0);
    assert_bounds(r.index - 1, r.index);
}

static int count_record(void *ctx, const struct entry_record *rec)
{
    ++*(size_t *)ctx;
    return 0;
}

Test(entry_log, a_scan_of_trimmed_entries_is_no_damage)
{
    size_t seen = 0;
    append(1, 20, 1);
    struct entry_log_batch trim = {.trim_to = 10};
    cr_assert_eq(entry_log_commit(lg, &trim), 0);
    cr_assert_eq(entry_log_scan(lg, 10, 20, count_record, &seen), ERR_NOTFOUND);
    cr_assert_eq(seen, 0);
    cr_assert_eq(entry_log_scan(lg, 11, 20, count_record, &seen), 0);
    cr_assert_eq(seen, 10);
}

Test(entry_log, rewinding_stops_at_the_byte_limit_or_the_first_entry)
{
    enum { STORED = 13 + 4 }; /* header and "1/NN" */
    uint64_t first = 0;
    append(1, 50, 1);
    cr_assert_eq(entry_log_rewind(lg, 40, 0, &first), 0);
    cr_assert_eq(first, 40);
    cr_assert_eq(entry_log_rewind(lg, 40, 5 * STORED + 1, &first), 0);
    cr_assert_eq(first, 35);
    cr_assert_eq(entry_log_rewind(lg, 40, UINT64_MAX, &first), 0);
    cr_assert_eq(first, 1);
}
