#include "cluster/log/writer.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/common/message.h"
#include "storage/env_lmdb.h"
#include "tests/storage/scratch.h"

#include <criterion/criterion.h>
#include <semaphore.h>

static struct entry_log *raft_log;
static struct inbox *done;
static uint64_t done_op, done_incarnation;
static int done_count;

static void on_done(void *ctx, struct inbox_item *item)
{
    cr_assert_eq(item->type, CLUSTER_LOG_DONE);
    struct log_done *d = (struct log_done *)(void *)item;
    done_count++;
    if (d->op != 0) {
        cr_assert_gt(d->op, done_op, "completions come in order");
        done_op = d->op;
    }
    done_incarnation = d->incarnation != 0 ? d->incarnation : done_incarnation;
    mem_free(d);
}

static void open_log(void)
{
    struct env_options opt = scratch_options("log", "log");
    cr_assert_eq(entry_log_open(&raft_log, &opt, error_line), 0, "%s",
                 error_line);
}

static void set_up(void)
{
    scratch_make();
    open_log();
    done = inbox_create(NULL, on_done, NULL);
}

static void tear_down(void)
{
    inbox_destroy(done);
    entry_log_close(raft_log);
    scratch_remove();
}

TestSuite(log_writer, .init = set_up, .fini = tear_down);

static struct core_record record(uint64_t index)
{
    return (struct core_record){
        .index = index, .term = 2, .type = 1, .payload = bytes_str("payload")};
}

static void await_op(struct log_writer *w, uint64_t op)
{
    log_writer_flush(w);
    while (done_op < op) {
        cr_assert(inbox_wait(done, 10000), "no completion");
    }
}

static int count_record(void *ctx, const struct entry_record *rec)
{
    cr_assert(bytes_equal_str(rec->payload, "payload"));
    ++*(int *)ctx;
    return 0;
}

Test(log_writer, what_is_reported_is_on_the_disk)
{
    struct log_writer *w = log_writer_start(raft_log, done);
    struct core_record records[2] = {record(1), record(2)};
    struct core_write write = {.op = 1,
                               .vote_set = true,
                               .term = 2,
                               .voted_for = 3,
                               .records = records,
                               .n = 2};
    log_writer_write(w, &write);
    await_op(w, 1);
    log_writer_stop(w);

    entry_log_close(raft_log);
    open_log();
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert_eq(first, 1);
    cr_assert_eq(last, 2);
    int n = 0;
    cr_assert_eq(entry_log_read(raft_log, 1, 2, count_record, &n), 0);
    cr_assert_eq(n, 2);
    uint64_t term = 0;
    uint64_t voted_for = 0;
    cr_assert_eq(entry_log_vote(raft_log, &term, &voted_for), 0);
    cr_assert_eq(term, 2);
    cr_assert_eq(voted_for, 3);
}

Test(log_writer, what_gathers_becomes_few_transactions)
{
    enum { WRITES = 2000 };
    static struct core_record records[WRITES];
    struct log_writer *w = log_writer_start(raft_log, done);
    for (uint64_t i = 0; i < WRITES; i++) {
        records[i] = record(i + 1);
        struct core_write write = {.op = i + 1, .records = &records[i], .n = 1};
        log_writer_write(w, &write);
    }
    log_writer_stop(w);
    while (inbox_drain(done)) {
    }
    cr_assert_eq(done_op, WRITES);
    cr_assert_lt(done_count, WRITES / 2);
    cr_assert_eq(counter_sum(COUNTER_LOG_COMMITS), (uint64_t)done_count);
    cr_assert_eq(counter_sum(COUNTER_LOG_BYTES), WRITES * strlen("payload"));
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert_eq(last, WRITES);
}

/* Nobody asks for the slices behind the first one. */
Test(log_writer, much_is_deleted_in_slices)
{
    enum { WRITES = 5000 };
    static struct core_record records[WRITES];
    for (uint64_t i = 0; i < WRITES; i++) {
        records[i] = record(i + 1);
    }
    struct log_writer *w = log_writer_start(raft_log, done);
    struct core_write write = {.op = 1, .records = records, .n = WRITES};
    struct core_write trim = {.op = 2, .trim_to = WRITES - 10};
    log_writer_write(w, &write);
    await_op(w, 1);
    log_writer_write(w, &trim);
    log_writer_flush(w);
    for (int i = 0; i < 10000 && counter_sum(COUNTER_LOG_COMMITS) < 11; i++) {
        (void)inbox_wait(done, 1);
    }
    log_writer_stop(w);
    while (inbox_drain(done)) {
    }
    cr_assert_eq(done_count, 2);
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert_eq(first, WRITES - 9);
    cr_assert_eq(last, WRITES);
}

Test(log_writer, steps_that_do_not_fit_one_transaction_keep_their_order)
{
    struct log_writer *w = log_writer_start(raft_log, done);
    struct core_record old[3] = {record(1), record(2), record(3)};
    struct core_record replaced = record(2);
    struct core_record far = record(101);
    struct core_write writes[] = {
        {.op = 1, .records = old, .n = 3},
        {.op = 2, .truncate_from = 2, .records = &replaced, .n = 1},
        {.op = 3, .trim_to = 1},
        {.op = 4, .wipe = true, .wipe_next = 101},
        {.op = 5, .records = &far, .n = 1},
    };
    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        log_writer_write(w, &writes[i]);
    }
    await_op(w, 5);
    log_writer_stop(w);
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert_eq(first, 101);
    cr_assert_eq(last, 101);
}

Test(log_writer, the_incarnation_is_stored_before_it_is_reported)
{
    struct log_writer *w = log_writer_start(raft_log, done);
    log_writer_incarnation(w, 7);
    while (done_incarnation == 0) {
        cr_assert(inbox_wait(done, 10000), "no completion");
    }
    log_writer_stop(w);
    cr_assert_eq(done_incarnation, 7);
    struct buf b = {0};
    cr_assert_eq(entry_log_meta_get(raft_log, LOG_INCARNATION, &b), 0);
    struct reader r = reader_of(buf_bytes(&b));
    cr_assert_eq(reader_u64(&r), 7);
    buf_close(&b);
}

Test(log_writer, what_the_disk_has_no_room_for_is_never_reported)
{
    entry_log_close(raft_log);
    struct env_options opt = scratch_options("small", "log");
    opt.map_bytes = (size_t)256 << 10;
    cr_assert_eq(entry_log_open(&raft_log, &opt, error_line), 0, "%s",
                 error_line);
    static const uint8_t large[1 << 20];
    struct core_record small = record(1);
    struct core_record rec = {
        .index = 2, .term = 2, .payload = bytes_of(large, sizeof large)};
    struct core_write fits = {.op = 1, .records = &small, .n = 1};
    struct core_write does_not = {.op = 2, .records = &rec, .n = 1};
    struct log_writer *w = log_writer_start(raft_log, done);
    log_writer_write(w, &fits);
    await_op(w, 1);
    log_writer_write(w, &does_not);
    log_writer_stop(w);
    while (inbox_drain(done)) {
    }
    cr_assert_eq(done_op, 1);
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert_eq(last, 1);
}

static uint64_t next_op = 1;

/* Numbers the write, adds an entry of `len` bytes, and starts it. */
static void submit(struct log_writer *w, struct core_write write,
                   uint64_t index, size_t len)
{
    static const uint8_t payload[30000];
    static struct core_record rec;
    rec = record(index);
    rec.payload = bytes_of(payload, len);
    write.op = next_op++;
    write.records = &rec;
    write.n = 1;
    log_writer_write(w, &write);
    log_writer_flush(w);
}

static void append_range(struct log_writer *w, uint64_t from, uint64_t to,
                         uint64_t trim_to)
{
    for (uint64_t index = from; index <= to; index++) {
        submit(w, (struct core_write){.trim_to = trim_to}, index, 30000);
        await_op(w, next_op - 1);
    }
}

static sem_t lmdb_held, lmdb_wanted;

/* Like a disk that hangs in a transaction. */
static void hold_lmdb(void *arg)
{
    MDB_txn *txn = NULL;
    if (env_begin(entry_log_env(raft_log), 0, &txn) != 0 ||
        sem_post(&lmdb_held) != 0 || sem_wait(&lmdb_wanted) != 0) {
        abort();
    }
    mdb_txn_abort(txn);
}

/* A journal file takes 64 of these entries. */
Test(log_writer, appends_do_not_wait_for_a_move_but_a_vote_and_a_cut_do)
{
    struct log_writer *w = log_writer_start(raft_log, done);
    log_writer_level(w, 3);
    append_range(w, 1, 10, 0);
    cr_assert(sem_init(&lmdb_held, 0, 0) == 0 &&
              sem_init(&lmdb_wanted, 0, 0) == 0);
    struct thread *holder = thread_start("holder", hold_lmdb, NULL);
    cr_assert_eq(sem_wait(&lmdb_held), 0);
    append_range(w, 11, 80, 0);
    append_range(w, 81, 120, 5);

    submit(w,
           (struct core_write){
               .vote_set = true, .term = 3, .truncate_from = 60},
           60, 7);
    cr_assert_not(inbox_wait(done, 20));
    cr_assert_eq(sem_post(&lmdb_wanted), 0);
    thread_join(holder);
    await_op(w, next_op - 1);
    log_writer_stop(w);

    entry_log_close(raft_log);
    open_log();
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert(first == 6 && last == 60);
    uint64_t term = 0;
    uint64_t voted_for = 0;
    cr_assert_eq(entry_log_vote(raft_log, &term, &voted_for), 0);
    cr_assert_eq(term, 3);
}

static int ignore_record(void *ctx, const struct entry_record *rec)
{
    return 0;
}

static bool has_entry(uint64_t index)
{
    return entry_log_scan(raft_log, index, index, ignore_record, NULL) == 0;
}

Test(log_writer, the_mover_trims_an_idle_log_in_slices)
{
    enum { WRITES = 5000 };
    static struct core_record records[WRITES];
    for (uint64_t i = 0; i < WRITES; i++) {
        records[i] = record(i + 1);
    }
    struct log_writer *w = log_writer_start(raft_log, done);
    log_writer_level(w, 3);
    struct core_write write = {
        .op = next_op++, .records = records, .n = WRITES};
    log_writer_write(w, &write);
    await_op(w, write.op);
    append_range(w, WRITES + 1, WRITES + 2, 0);
    append_range(w, WRITES + 3, WRITES + 3, WRITES + 1);
    for (int i = 0; i < 60000 && has_entry(WRITES + 1); i++) {
        (void)inbox_wait(done, 1);
    }
    log_writer_stop(w);
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert(first == WRITES + 2 && last == WRITES + 3);
}

Test(log_writer, a_move_without_space_is_made_up_for_by_a_trim)
{
    entry_log_close(raft_log);
    struct env_options opt = scratch_options("small", "log");
    opt.map_bytes = (size_t)1 << 20;
    cr_assert_eq(entry_log_open(&raft_log, &opt, error_line), 0, "%s",
                 error_line);
    struct log_writer *w = log_writer_start(raft_log, done);
    log_writer_level(w, 3);
    append_range(w, 1, 128, 0);
    submit(w, (struct core_write){0}, 129, 30000);
    for (int i = 0; i < 60000 && !log_writer_full(w); i++) {
        cr_assert_not(inbox_wait(done, 1));
    }
    cr_assert(log_writer_full(w));
    struct core_write trim = {.op = next_op++, .trim_to = 125};
    log_writer_write(w, &trim);
    await_op(w, trim.op);
    cr_assert_not(log_writer_full(w));
    log_writer_stop(w);
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert(first == 126 && last == 129);
}

Test(log_writer, the_format_follows_the_feature_level)
{
    for (unsigned level = 1; level <= 3; level++) {
        entry_log_close(raft_log);
        struct env_options opt = scratch_options("levels", "log");
        opt.version = 1;
        cr_assert_eq(entry_log_open(&raft_log, &opt, error_line), 0);
        struct log_writer *w = log_writer_start(raft_log, done);
        log_writer_level(w, level);
        append_range(w, level, level, 0);
        log_writer_stop(w);
        entry_log_close(raft_log);
        cr_assert_eq(entry_log_open(&raft_log, &opt, error_line), 0);
        cr_assert_eq(env_stamp(entry_log_env(raft_log)), level);
    }
}
