/* Two journal files, moves and format upgrades. A crash is a reopening: each
 * step is one journal write or one LMDB transaction, so the files are then as a
 * crash after that step leaves them. */
#include "base/inbox.h"
#include "base/os/descriptors.h"
#include "tests/storage/log_model.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>

static void set_up(void)
{
    open_model(ENTRY_LOG_PAIR_VERSION);
}

TestSuite(journal_set, .init = set_up, .fini = close_model);
TestSuite(log_formats, .fini = close_model);

static int try_append(size_t len)
{
    return write_with(entry_log_append, (struct entry_log_batch){0}, 1, 1, len);
}

/* Appends until the file that takes the appends is the other one. */
static void fill_one_file(void)
{
    while (!entry_log_move_begin(raft_log, 0)) {
        cr_assert_eq(try_append(PAYLOAD_MAX), 0);
    }
}

static void finish_move(void)
{
    entry_log_move_run(raft_log);
    cr_assert_eq(entry_log_move_end(raft_log), 0);
}

/* The first file gets `n` entries, of which the first one is to be trimmed. The
 * move has begun, and the second file is empty. */
static void rotate_after(size_t n)
{
    for (size_t i = 0; i < n; i++) {
        append(100);
    }
    cr_assert(entry_log_move_begin(raft_log, model.next - n));
}

/* A move may have deleted entries up to `trim_to`, and no others. */
static void accept_trim(uint64_t trim_to)
{
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert(first == model.first ||
              (first > model.first && first <= trim_to + 1));
    model.first = first;
}

Test(journal_set, appends_continue_during_a_move_until_both_files_are_full)
{
    for (unsigned round = 0; round < 3; round++) {
        fill_one_file();
        uint64_t before = model.next;
        while (try_append(PAYLOAD_MAX) == 0) {
        }
        cr_assert_geq(model.next - before, JOURNAL_BYTES / JOURNAL_SMALL_FRAME);
        check_log();
        entry_log_move_run(raft_log);
        cr_assert_eq(try_append(PAYLOAD_MAX), ERR_FULL, "not yet released");
        check_log();
        cr_assert_eq(entry_log_move_end(raft_log), 0);
        check_log();
    }
    reopen();
    check_log();
}

Test(journal_set, only_appends_bypass_lmdb)
{
    const struct entry_log_batch others[] = {
        {.vote_set = true, .term = 2},
        {.truncate_from = 2},
        {.wipe = true, .wipe_next = 9},
        {.trim_to = 1},
        {.meta = "name"},
    };
    rotate_after(3);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        cr_assert_eq(write_with(entry_log_append, others[i], 1, 2, 10),
                     ERR_FULL);
    }
    check_log();
}

Test(journal_set, a_large_append_takes_the_journal_only_during_a_move)
{
    static uint8_t old[JOURNAL_FRAME_MAX];
    const struct entry_log_batch plain = {0};
    cr_assert_eq(write_with(entry_log_append, plain, 2, 1, PAYLOAD_MAX),
                 ERR_FULL);
    const size_t sector_count = BATCH_MAX * PAYLOAD_MAX / SECTOR;
    for (size_t torn = 0; torn < sector_count; torn += 37) {
        append(100);
        rotate_after(1);
        cr_assert_eq(
            write_with(entry_log_append, plain, BATCH_MAX, 1, PAYLOAD_MAX), 0);
        size_t at = journal_frame_bytes(
            (struct entry_record[]){record_of(1, 1, BATCH_MAX * PAYLOAD_MAX)},
            1);
        transfer_file(SECOND_FILE, false, old, sizeof old, at);
        cr_assert_eq(
            write_with(entry_log_append, plain, BATCH_MAX, 1, PAYLOAD_MAX), 0);
        transfer_file(SECOND_FILE, true, old + torn * SECTOR, SECTOR,
                      at + torn * SECTOR);
        model.next -= BATCH_MAX;
        reopen();
        check_log();
    }
}

Test(journal_set, moves_trim_the_log_wherever_its_entries_are)
{
    rotate_after(5);
    finish_move();
    append(100);
    append(100);
    for (uint64_t trim_to = 2; trim_to < model.next; trim_to++) {
        cr_assert(entry_log_move_begin(raft_log, trim_to));
        finish_move();
        model.first = trim_to + 1;
        check_log();
        cr_assert_not(entry_log_move_begin(raft_log, trim_to));
    }
    reopen();
    check_log();
}

Test(journal_set, a_crash_at_any_step_of_a_move_loses_only_a_torn_append)
{
    enum { STEPS = 4 };
    static uint8_t old[2 * BLOCK];
    for (unsigned round = 0; round < STEPS * 3; round++) {
        unsigned steps = round % STEPS;
        unsigned torn_block = round / STEPS; /* 2: none */
        append(100); /* after a reopening, this restarts the first file */
        rotate_after(3);
        uint64_t trim_to = model.next - 3;
        if (steps >= 1) {
            entry_log_move_run(raft_log);
        }
        if (steps >= 2) {
            cr_assert_eq(entry_log_move_end(raft_log), 0);
        }
        if (steps >= 3) { /* back to the first file */
            rotate_after(1);
            trim_to = model.next - 1;
        }
        const char *file = steps >= 3 ? FIRST_FILE : SECOND_FILE;
        transfer_file(file, false, old, sizeof old, 0);
        cr_assert_eq(try_append(6000), 0);
        if (torn_block < 2) {
            size_t at = torn_block * BLOCK;
            transfer_file(file, true, old + at, SECTOR, at);
            model.next--;
        }
        reopen();
        accept_trim(trim_to);
        check_log();
    }
}

Test(journal_set, a_lost_write_before_the_other_file_is_damage)
{
    static uint8_t old[3 * BLOCK];
    transfer(false, old, sizeof old, 0);
    rotate_after(3);
    cr_assert_eq(try_append(100), 0);
    for (size_t kept = 3; kept-- > 0;) {
        transfer(true, old + kept * BLOCK, BLOCK, kept * BLOCK);
        cr_assert_eq(try_reopen(), ERR_CORRUPT, "%zu frames kept", kept);
    }
}

Test(journal_set, a_damaged_or_missing_second_file_is_damage)
{
    static uint8_t zeros[SECTOR];
    rotate_after(1);
    cr_assert_eq(try_append(100), 0);
    transfer_file(SECOND_FILE, true, zeros, SECTOR, 0);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
    cr_assert_eq(unlink(scratch_path(SECOND_FILE)), 0);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
}

Test(journal_set, a_lost_move_is_damage_once_its_file_is_reused)
{
    static uint8_t lmdb_headers[2 * BLOCK];
    transfer_file("log/" ENV_DATA_FILE, false, lmdb_headers, 2 * BLOCK, 0);
    rotate_after(2);
    finish_move();
    rotate_after(2);
    cr_assert_eq(try_append(100), 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    transfer_file("log/" ENV_DATA_FILE, true, lmdb_headers, 2 * BLOCK, 0);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
}

Test(journal_set, a_move_without_space_keeps_its_entries)
{
    opt.map_bytes = (size_t)1 << 20;
    reopen();
    append(100);
    fill_one_file();
    entry_log_move_run(raft_log);
    cr_assert_eq(entry_log_move_end(raft_log), ERR_NOSPACE);
    cr_assert_not(entry_log_can_move(raft_log));
    int rc = 0;
    while (rc == 0) {
        rc = commit((struct entry_log_batch){0}, 1, 1, PAYLOAD_MAX);
    }
    cr_assert_eq(rc, ERR_NOSPACE);
    check_log();
    reopen();
    check_log();
    struct entry_log_batch trim = {.trim_to = model.next - 3};
    cr_assert_eq(commit(trim, 0, 0, 0), 0);
    cr_assert(entry_log_can_move(raft_log));
    append(100);
    reopen();
    check_log();
}

static void limit_file_size(rlim_t bytes)
{
    struct rlimit limit;
    cr_assert(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes < limit.rlim_max ? bytes : limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

Test(journal_set, a_failed_append_is_not_followed_in_the_other_file)
{
    append(100);
    limit_file_size(2 * BLOCK);
    int rc = try_append(6000);
    limit_file_size(RLIM_INFINITY);
    cr_assert_eq(rc, ERR_FULL);
    cr_assert_not(entry_log_move_begin(raft_log, 1));
    cr_assert_eq(try_append(100), ERR_FULL);
    append(100);
    cr_assert_eq(try_append(100), 0);
    reopen();
    check_log();
}

Test(journal_set, rewinding_counts_entries_in_both_files)
{
    uint64_t first = 0;
    rotate_after(3);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_eq(try_append(287), 0);
    }
    reopen();
    cr_assert_eq(entry_log_rewind(raft_log, 6, 600 + 113, &first), 0);
    cr_assert_eq(first, 3);
}

/* The older file is released, and is due for reuse, during the scan. */
static int check_while_moved(void *ctx, const struct entry_record *rec)
{
    if (rec->index == 1) {
        finish_move();
        append(100);
        cr_assert(entry_log_move_begin(raft_log, model.next - 1));
        cr_assert_eq(try_append(500), ERR_FULL);
    }
    return check_record(ctx, rec);
}

Test(journal_set, a_file_is_not_reused_under_a_scan)
{
    uint64_t index = 1;
    rotate_after(3);
    cr_assert_eq(entry_log_scan(raft_log, 1, 3, check_while_moved, &index), 0);
    cr_assert_eq(try_append(500), 0);
}

/* Salvages the closed log, which must yield the entries from `first` on. */
static bool salvage_from(uint64_t first)
{
    struct log_salvage s = {.visit = check_record, .ctx = &first};
    cr_assert_eq(entry_log_salvage(&opt, 0, &s, error_line), 0);
    cr_assert(first == model.next && s.next == model.next);
    return s.end_lost;
}

static void lose_lmdb(void)
{
    static uint8_t zeros[2 * BLOCK];
    transfer_file("log/" ENV_DATA_FILE, true, zeros, sizeof zeros, 0);
}

Test(journal_set, salvage_reads_both_files_in_order)
{
    rotate_after(2);
    finish_move();
    rotate_after(2);
    cr_assert_eq(try_append(100), 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    cr_assert_not(salvage_from(2));
    lose_lmdb();
    cr_assert(salvage_from(3));
}

static void swap_files(void)
{
    char first[PATH_MAX];
    (void)snprintf(first, sizeof first, "%s", scratch_path(FIRST_FILE));
    cr_assert_eq(renameat2(AT_FDCWD, first, AT_FDCWD, scratch_path(SECOND_FILE),
                           RENAME_EXCHANGE),
                 0);
}

Test(journal_set, swapped_files_are_damage_that_salvage_repairs)
{
    rotate_after(2);
    finish_move();
    append(100);
    entry_log_close(raft_log);
    raft_log = NULL;
    swap_files();
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
    cr_assert_not(salvage_from(2));
}

Test(journal_set, swapped_files_that_both_have_entries_lose_nothing)
{
    rotate_after(2);
    cr_assert_eq(try_append(100), 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    swap_files();
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
    cr_assert_not(salvage_from(1));
}

Test(journal_set, an_old_copy_in_the_unused_file_is_ignored)
{
    static uint8_t copy[4 * BLOCK];
    append(100);
    transfer_file(FIRST_FILE, false, copy, sizeof copy, 0);
    append(100);
    entry_log_close(raft_log);
    raft_log = NULL;
    transfer_file(SECOND_FILE, true, copy, sizeof copy, 0);
    cr_assert_eq(try_reopen(), 0);
    check_log();
}

Test(journal_set, salvage_without_lmdb_revives_no_truncated_entry)
{
    rotate_after(2);
    finish_move();
    append(100);
    append(100);
    struct entry_log_batch cut = {.truncate_from = 3};
    cr_assert_eq(commit(cut, 0, 0, 0), 0);
    cr_assert_eq(commit((struct entry_log_batch){0}, 2, 2, 200), 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    lose_lmdb();
    cr_assert(salvage_from(3));
}

/* The lost move had entries 1 and 2, which the checkpoint covers. So no gap
 * shows that LMDB is outdated. */
Test(journal_set, salvage_after_a_lost_move_reads_the_reused_file)
{
    static uint8_t lmdb_headers[2 * BLOCK];
    transfer_file("log/" ENV_DATA_FILE, false, lmdb_headers, 2 * BLOCK, 0);
    rotate_after(2);
    finish_move();
    rotate_after(2);
    cr_assert_eq(try_append(6000), 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    transfer_file("log/" ENV_DATA_FILE, true, lmdb_headers, 2 * BLOCK, 0);
    cr_assert(salvage_from(3));
}

/* ---- all formats */

/* Whether a program that knows formats up to `version` opens the log. */
static bool opens_up_to(uint32_t version)
{
    struct env *e = NULL;
    struct env_options older = opt;
    older.version_max = version;
    entry_log_close(raft_log);
    raft_log = NULL;
    int rc = env_open(&e, &older, error_line);
    cr_assert(rc == 0 || rc == ERR_VERSION);
    env_close(e);
    reopen();
    return rc == 0;
}

static void check_upgrade(uint32_t from)
{
    open_model(from);
    append(100);
    append(6000);
    limit_file_size(JOURNAL_BYTES / 2);
    int rc = entry_log_upgrade(raft_log, ENTRY_LOG_PAIR_VERSION);
    limit_file_size(RLIM_INFINITY);
    cr_assert_eq(rc, ERR_NOSPACE);
    append(100);
    /* A crash while the second file is being created. */
    cr_assert_eq(close(creat(scratch_path(SECOND_FILE), 0600)), 0);
    cr_assert(opens_up_to(from));
    append(100);
    append(100);
    cr_assert_not(entry_log_can_move(raft_log));
    check_log();

    cr_assert_eq(entry_log_upgrade(raft_log, ENTRY_LOG_PAIR_VERSION), 0);
    check_log();
    cr_assert_not(opens_up_to(ENTRY_LOG_JOURNAL_VERSION));
    cr_assert_eq(entry_log_upgrade(raft_log, ENTRY_LOG_JOURNAL_VERSION), 0);
    append(100);
    fill_one_file();
    reopen();
    check_log();
}

Test(log_formats, format_1_is_upgraded_atomically)
{
    check_upgrade(1);
}

Test(log_formats, format_2_is_upgraded_atomically)
{
    check_upgrade(ENTRY_LOG_JOURNAL_VERSION);
}

static struct entry_log_batch random_batch(struct rand *r, uint64_t term)
{
    struct entry_log_batch b = {.term = term};
    uint64_t held = model.next - model.first;
    uint64_t recent = held < 12 ? held : 12;
    b.vote_set = rand_below(r, 30) == 0;
    if (rand_below(r, 200) == 0) {
        b.wipe = true;
        b.wipe_next = model.next + rand_below(r, 3);
    } else if (recent > 0 && rand_below(r, 25) == 0) {
        b.truncate_from = model.next - 1 - rand_below(r, recent);
    }
    if (rand_below(r, 15) == 0) {
        b.trim_to = model.first + rand_below(r, held + 3) - 1;
    }
    return b;
}

static size_t random_len(struct rand *r)
{
    return rand_below(r, rand_below(r, 8) ? 1100 : PAYLOAD_MAX);
}

/* Appends between the steps of a move, and may crash at each. */
static void random_move(struct rand *r, uint64_t term)
{
    uint64_t trim_to =
        model.first + rand_below(r, model.next - model.first + 1) - 1;
    if (!entry_log_move_begin(raft_log, trim_to)) {
        return;
    }
    for (unsigned step = 0; step < 2; step++) {
        (void)write_with(entry_log_append, (struct entry_log_batch){0},
                         rand_below(r, BATCH_MAX + 1), term, random_len(r));
        if (rand_below(r, 8) == 0) {
            reopen();
            break;
        }
        if (step == 0) {
            check_log();
            entry_log_move_run(raft_log);
        } else {
            cr_assert_eq(entry_log_move_end(raft_log), 0);
        }
    }
    accept_trim(trim_to);
}

static void check_random_batches(uint32_t version)
{
    struct rand r;
    rand_seed(&r, 7);
    open_model(version);
    for (uint64_t term = 1; term < 3000; term++) {
        struct entry_log_batch b = random_batch(&r, term);
        size_t n = rand_below(&r, BATCH_MAX + 1);
        cr_assert_eq(commit(b, n, term, random_len(&r)), 0);
        if (rand_below(&r, 20) == 0) {
            reopen();
        } else if (rand_below(&r, 5) == 0) {
            random_move(&r, term);
        }
        check_log();
    }
}

Test(log_formats, random_batches_and_restarts_agree_with_a_model)
{
    check_random_batches(ENTRY_LOG_JOURNAL_VERSION);
}

Test(log_formats, random_batches_moves_and_crashes_agree_with_a_model)
{
    check_random_batches(ENTRY_LOG_PAIR_VERSION);
}

static void take_all_descriptors(void)
{
    while (dup(STDIN_FILENO) >= 0) {
    }
    cr_assert_eq(errno, EMFILE);
}

static void ignore_item(void *ctx, struct inbox_item *item)
{
}

Test(log_formats, open_and_upgrade_when_connections_hold_all_descriptors)
{
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){256, 256}), 0);
    descriptors_set_limit();
    take_all_descriptors();
    open_model(ENTRY_LOG_JOURNAL_VERSION);
    cr_assert_eq(entry_log_upgrade(raft_log, ENTRY_LOG_PAIR_VERSION), 0);
    append(100);
    reopen();
    check_log();
    inbox_destroy(inbox_create(NULL, ignore_item, NULL));
    cr_assert_eq(dup(STDIN_FILENO), -1, "the reserve is closed again");
    descriptors_borrow_begin(); /* for the removal of the directory */
}
