/* A log in a scratch directory, and a model of what it should hold. */
#ifndef TESTS_STORAGE_LOG_MODEL_H
#define TESTS_STORAGE_LOG_MODEL_H

#include "base/error.h"
#include "base/rand.h"
#include "storage/journal_set.h"
#include "tests/storage/scratch.h"

#define FIRST_FILE  "log/" JOURNAL_FILE
#define SECOND_FILE "log/" JOURNAL_SECOND_FILE
#define SECTOR      ((size_t)512)
#define BLOCK       ((size_t)4096)
#define PAYLOAD_MAX ((size_t)40000)
#define BATCH_MAX   ((size_t)4)
#define INDEX_MAX   ((size_t)20000)

static struct entry_log *raft_log;
static struct env_options opt;
static char path[128];

/* What the log should hold: each payload follows from these and its index. */
static struct {
    uint64_t first, next;
    uint64_t term[INDEX_MAX];
    size_t len[INDEX_MAX];
} model;
static uint8_t noise[PAYLOAD_MAX + 256];

static int try_reopen(void)
{
    entry_log_close(raft_log);
    return entry_log_open(&raft_log, &opt, error_line);
}

static void reopen(void)
{
    cr_assert_eq(try_reopen(), 0, "%s", error_line);
}

/* `version` is the format of the new log. */
static void open_model(uint32_t version)
{
    struct rand r;
    rand_seed(&r, 1);
    for (size_t i = 0; i < sizeof noise; i++) {
        noise[i] = (uint8_t)rand_below(&r, 256);
    }
    scratch_make();
    opt = scratch_options("log", "log");
    (void)snprintf(path, sizeof path, "%s", opt.path);
    opt.path = path;
    opt.version = 1;
    model.first = 1;
    model.next = 1;
    reopen();
    if (version > 1) {
        cr_assert_eq(entry_log_upgrade(raft_log, version), 0);
    }
}

static void close_model(void)
{
    entry_log_close(raft_log);
    scratch_remove();
}

static struct entry_record record_of(uint64_t index, uint64_t term, size_t len)
{
    return (struct entry_record){
        .index = index,
        .term = term,
        .type = (uint8_t)index,
        .payload = bytes_of(noise + (index + term) % 256, len)};
}

/* Writes `b` with `n` entries of `len` bytes, and updates the model. */
static int
write_with(int (*fn)(struct entry_log *l, const struct entry_log_batch *b),
           struct entry_log_batch b, size_t n, uint64_t term, size_t len)
{
    struct entry_record records[BATCH_MAX];
    uint64_t next = b.wipe ? b.wipe_next : model.next;
    next = b.truncate_from != 0 ? b.truncate_from : next;
    uint64_t first = b.wipe || next < model.first ? next : model.first;
    cr_assert(n <= BATCH_MAX && next + n < INDEX_MAX);
    for (size_t i = 0; i < n; i++) {
        records[i] = record_of(next + i, term, len);
    }
    b.records = records;
    b.n = n;
    int rc = fn(raft_log, &b);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < n; i++, next++) {
        model.term[next] = term;
        model.len[next] = len;
    }
    first = b.trim_to >= first ? b.trim_to + 1 : first;
    model.first = first < next ? first : next;
    model.next = next;
    return 0;
}

static int commit(struct entry_log_batch b, size_t n, uint64_t term, size_t len)
{
    return write_with(entry_log_commit, b, n, term, len);
}

static void append(size_t len)
{
    cr_assert_eq(commit((struct entry_log_batch){0}, 1, 1, len), 0);
}

static int check_record(void *ctx, const struct entry_record *rec)
{
    uint64_t *index = ctx;
    struct entry_record want =
        record_of(*index, model.term[*index], model.len[*index]);
    bool same = rec->index == want.index && rec->term == want.term &&
                rec->type == want.type &&
                bytes_equal(rec->payload, want.payload);
    ++*index;
    return same ? 0 : ERR_INVALID;
}

static void check_log(void)
{
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(raft_log, &first, &last);
    cr_assert(first == model.first && last + 1 == model.next);
    cr_assert_eq(entry_log_read(raft_log, first, last, check_record, &first),
                 0);
    cr_assert_eq(first, model.next);
}

static void transfer_file(const char *name, bool writes, uint8_t *data,
                          size_t len, size_t offset)
{
    int fd = open(scratch_path(name), O_RDWR);
    ssize_t n = writes ? pwrite(fd, data, len, (off_t)offset)
                       : pread(fd, data, len, (off_t)offset);
    cr_assert(n == (ssize_t)len && close(fd) == 0);
}

static void transfer(bool writes, uint8_t *data, size_t len, size_t offset)
{
    transfer_file(FIRST_FILE, writes, data, len, offset);
}

#endif
