#include "tests/storage/log_model.h"

static void set_up(void)
{
    open_model(ENTRY_LOG_PAIR_VERSION);
}

TestSuite(journal, .init = set_up, .fini = close_model);

static size_t transactions(void)
{
    MDB_envinfo info;
    entry_log_close(raft_log);
    raft_log = NULL;
    struct poke p = poke_begin(path, "raft", 0);
    cr_assert_eq(mdb_env_info(p.env, &info), 0);
    poke_end(&p);
    reopen();
    return info.me_last_txnid;
}

Test(journal, small_appends_rarely_reach_lmdb)
{
    size_t before = transactions();
    for (unsigned i = 0; i < 2000; i++) {
        append(200);
    }
    cr_assert_leq(transactions() - before, 5);
    check_log();
}

Test(journal, only_a_log_with_a_journal_is_closed_to_older_programs)
{
    struct env *e = NULL;
    entry_log_close(raft_log);
    cr_assert_eq(env_open(&e, &opt, error_line), ERR_VERSION);
    opt.path = scratch_path("plain");
    cr_assert_eq(entry_log_open(&raft_log, &opt, error_line), 0);
    append(10);
    entry_log_close(raft_log);
    raft_log = NULL;
    cr_assert_eq(env_open(&e, &opt, error_line), 0, "%s", error_line);
    env_close(e);
}

Test(journal, a_torn_append_is_dropped_whichever_sector_is_missing)
{
    static uint8_t old[2 * BLOCK];
    for (size_t missing = 0; missing < sizeof old; missing += SECTOR) {
        reopen();
        append(100); /* goes to LMDB, and restarts the journal */
        append(100);
        transfer(false, old, sizeof old, BLOCK);
        append(6000);
        transfer(true, old + missing, SECTOR, BLOCK + missing);
        model.next--;
        reopen();
        check_log();
    }
}

Test(journal, the_rest_of_a_torn_append_never_completes_a_later_one)
{
    static uint8_t old[SECTOR];
    static uint8_t torn[SECTOR];
    transfer(false, old, SECTOR, 0);
    append(1000);
    transfer(false, torn, SECTOR, SECTOR);
    transfer(true, old, SECTOR, 0);
    model.next--;
    reopen();
    cr_assert_eq(commit((struct entry_log_batch){0}, 1, 2, 1000), 0);
    cr_assert_eq(commit((struct entry_log_batch){0}, 1, 2, 1000), 0);
    transfer(true, torn, SECTOR, SECTOR);
    model.next--;
    reopen();
    check_log();
}

Test(journal, damage_does_not_pass_for_a_torn_append)
{
    append(700);
    append(700);
    for (size_t at = 0; at < 2 * BLOCK; at += 37) {
        uint8_t byte = 0;
        transfer(false, &byte, 1, at);
        byte ^= 4;
        transfer(true, &byte, 1, at);
        cr_assert_eq(try_reopen(), ERR_CORRUPT, "byte %zu", at);
        cr_assert_not_null(strstr(error_line, "--rejoin"));
        byte ^= 4;
        transfer(true, &byte, 1, at);
    }
    reopen();
    check_log();
    static uint8_t zeros[BLOCK];
    transfer(true, zeros, BLOCK, BLOCK);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
}

Test(journal, a_lost_write_before_the_last_frame_is_damage)
{
    static const size_t lengths[] = {100, 9000, 100, PAYLOAD_MAX, 5000};
    static uint8_t old[20 * BLOCK];
    static uint8_t written[BLOCK];
    transfer(false, old, sizeof old, 0);
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        append(lengths[i]);
    }
    const size_t last_frame = (1 + 3 + 1 + 11) * BLOCK;
    for (size_t at = 0; at < last_frame; at += BLOCK) {
        transfer(false, written, BLOCK, at);
        transfer(true, old + at, BLOCK, at);
        cr_assert_eq(try_reopen(), ERR_CORRUPT, "offset %zu", at);
        transfer(true, written, BLOCK, at);
    }
    reopen();
    check_log();
    transfer(true, old, last_frame, 0);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
}

Test(journal, any_subset_of_the_last_frame_is_a_torn_append)
{
    static uint8_t old[JOURNAL_SMALL_FRAME];
    struct rand r;
    rand_seed(&r, 3);
    for (unsigned round = 0; round < 100; round++) {
        reopen();
        append(100); /* goes to LMDB, and restarts the journal */
        transfer(false, old, sizeof old, 0);
        append(1 + rand_below(&r, PAYLOAD_MAX));
        size_t certain = rand_below(&r, BLOCK / SECTOR) * SECTOR;
        for (size_t at = 0; at < sizeof old; at += SECTOR) {
            if (at == certain || rand_below(&r, 4) == 0) {
                transfer(true, old + at, SECTOR, at);
            }
        }
        model.next--;
        reopen();
        check_log();
    }
}

Test(journal, a_payload_that_imitates_a_frame_raises_no_false_alarm)
{
    static uint8_t old[BLOCK];
    /* Entry 1 of term 1 starts at noise + 2, after 25 bytes of headers. */
    uint8_t *second_block = noise + 2 + BLOCK / SECTOR * 500 - 25;
    memset(second_block, 0, 25);
    (void)bytes_put_u64(bytes_put_u32(second_block, 25), 2);
    transfer(false, old, BLOCK, 0);
    append(6000);
    transfer(true, old, BLOCK, 0);
    reopen();
    check_log();
}

static int note_salvaged(void *ctx, const struct entry_record *rec)
{
    uint64_t index = rec->index;
    *(uint64_t *)ctx |= UINT64_C(1) << index;
    return check_record(&index, rec);
}

Test(journal, salvage_skips_exactly_the_frames_that_lost_a_block)
{
    enum { FRAMES = 12, BLOCKS = 2 * FRAMES };
    static uint8_t old[BLOCKS * BLOCK];
    static uint8_t written[BLOCKS * BLOCK];
    struct rand r;
    rand_seed(&r, 5);
    transfer(false, old, sizeof old, 0);
    for (unsigned i = 0; i < FRAMES; i++) {
        append(6000);
    }
    transfer(false, written, sizeof written, 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    for (unsigned round = 0; round < 200; round++) {
        uint64_t expected = (UINT64_C(2) << FRAMES) - 2;
        size_t flipped = rand_below(&r, sizeof written);
        written[flipped] ^= 16;
        transfer(true, written, sizeof written, 0);
        written[flipped] ^= 16;
        for (uint64_t n = rand_below(&r, 6); n > 0; n--) {
            size_t block = rand_below(&r, BLOCKS - 2);
            transfer(true, old + block * BLOCK, BLOCK, block * BLOCK);
            expected &= ~(UINT64_C(2) << block / 2);
        }
        uint64_t found = 0;
        struct log_salvage s = {.visit = note_salvaged, .ctx = &found};
        cr_assert_eq(entry_log_salvage(&opt, 0, &s, error_line), 0);
        cr_assert(found == expected && !s.end_lost && s.next == model.next);
    }
}

Test(journal, salvage_misses_no_entry_that_the_checkpoint_has)
{
    uint64_t last = 2;
    reopen();
    cr_assert_eq(commit((struct entry_log_batch){0}, 2, 1, 100), 0);
    entry_log_close(raft_log);
    raft_log = NULL;
    struct poke p = poke_begin(path, "entries", MDB_INTEGERKEY);
    poke_set(&p, &last, sizeof last, "this was the last entry");
    poke_end(&p);
    for (uint64_t checkpoint = 1; checkpoint <= last; checkpoint++) {
        uint64_t found = 0;
        struct log_salvage s = {.visit = note_salvaged, .ctx = &found};
        cr_assert_eq(entry_log_salvage(&opt, checkpoint, &s, error_line), 0);
        cr_assert(s.end_lost == (checkpoint < last) && found >> last == 0);
    }
}

Test(journal, a_short_or_missing_journal_is_damage)
{
    append(100);
    append(100);
    cr_assert_eq(truncate(scratch_path(FIRST_FILE), BLOCK), 0);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
    cr_assert_eq(unlink(scratch_path(FIRST_FILE)), 0);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
}

Test(journal, a_damaged_name_does_not_hide_the_journal)
{
    append(100);
    poke_file(path, "journal", poke_misspell);
    cr_assert_eq(try_reopen(), ERR_CORRUPT);
}

Test(journal, rewinding_counts_entries_in_both_places)
{
    uint64_t first = 0;
    reopen();
    cr_assert_eq(commit((struct entry_log_batch){0}, 3, 1, 87), 0);
    cr_assert_eq(commit((struct entry_log_batch){0}, 3, 1, 87), 0);
    for (uint64_t bytes = 0; bytes < 700; bytes += 50) {
        cr_assert_eq(entry_log_rewind(raft_log, 6, bytes, &first), 0);
        cr_assert_eq(first, bytes >= 500 ? 1 : 6 - bytes / 100);
    }
}

/* The log's thread goes on while the scan looks at its first entry. */
static int check_while_written(void *ctx, const struct entry_record *rec)
{
    if (rec->index == 1) {
        cr_assert_eq(commit((struct entry_log_batch){0}, 4, 2, PAYLOAD_MAX), 0);
        append(500);
        append(500);
    }
    return check_record(ctx, rec);
}

Test(journal, a_scan_keeps_its_entries_while_they_move_to_lmdb)
{
    uint64_t index = 1;
    append(100);
    append(100);
    cr_assert_eq(entry_log_scan(raft_log, 1, 2, check_while_written, &index),
                 0);
    check_log();
}

Test(journal, a_full_store_keeps_its_entries_and_can_be_trimmed)
{
    opt.map_bytes = (size_t)3 << 20;
    reopen();
    int rc = 0;
    while (rc == 0) {
        rc = commit((struct entry_log_batch){0}, 1, 1, 3000);
    }
    cr_assert_eq(rc, ERR_NOSPACE);
    check_log();
    reopen();
    check_log();
    for (uint64_t keep = 3; keep > 0; keep--) {
        struct entry_log_batch trim = {.trim_to = model.next - keep - 1};
        cr_assert_eq(commit(trim, 0, 0, 0), 0);
    }
    append(3000);
    reopen();
    check_log();
}
