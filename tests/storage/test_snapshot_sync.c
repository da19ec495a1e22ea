/* When the rows of a received snapshot reach the disk. This program replaces
 * the calls that send them there, and notes the size of the file at each. */
#include "base/error.h"
#include "storage/dir.h"
#include "storage/snapshot.h"
#include "tests/storage/scratch.h"

#include <errno.h>

enum { MIB = 1 << 20, ROWS = 200, ROW_BYTES = 100000, CHUNK_BYTES = 1 << 16 };

/* Bytes of the file: at the last call, and its largest growth between two. */
struct progress {
    off_t size, largest_step;
};

static struct progress written, synced;
static int write_back_errno, sync_errno;
static struct buf stream;

static void advance(struct progress *p, int fd)
{
    struct stat st;
    cr_assert_eq(fstat(fd, &st), 0);
    if (st.st_size - p->size > p->largest_step) {
        p->largest_step = st.st_size - p->size;
    }
    p->size = st.st_size;
}

static int result_of(int error)
{
    errno = error;
    return error == 0 ? 0 : -1;
}

// NOLINTNEXTLINE(bugprone-easily-swappable-parameters)
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
    advance(&written, fd);
    return result_of(write_back_errno);
}

int fdatasync(int fildes)
{
    advance(&written, fildes);
    advance(&synced, fildes);
    return result_of(sync_errno);
}

static void set_up(void)
{
    static const uint8_t value[ROW_BYTES];
    struct table_write writes[ROWS];
    for (size_t i = 0; i < ROWS; i++) {
        writes[i] =
            (struct table_write){.key = i, .value = bytes_of(value, ROW_BYTES)};
    }
    scratch_make();
    const struct env_options opt = scratch_options("state", "state");
    struct tables *t = NULL;
    struct snapshot_reader *r = NULL;
    cr_assert_eq(tables_open(&t, &opt, error_line), 0, "%s", error_line);
    cr_assert_eq(tables_commit(t, writes, ROWS, bytes_str("meta")), 0);
    cr_assert_eq(snapshot_reader_open(&r, t), 0);
    cr_assert_eq(snapshot_reader_next(r, &stream, SIZE_MAX), 0);
    snapshot_reader_close(r);
    tables_close(t);
}

static void tear_down(void)
{
    buf_close(&stream);
    scratch_remove();
}

TestSuite(snapshot_sync, .init = set_up, .fini = tear_down);

static struct snapshot_writer *feed_stream(void)
{
    struct env_options opt = scratch_options("staging", "state");
    opt.sync = true;
    struct snapshot_writer *w = NULL;
    cr_assert_eq(snapshot_writer_open(&w, &opt, error_line), 0);
    int rc = 0;
    for (size_t at = 0; rc == 0 && at < stream.len; at += CHUNK_BYTES) {
        size_t left = stream.len - at;
        size_t n = left < CHUNK_BYTES ? left : CHUNK_BYTES;
        rc = snapshot_writer_feed(w, bytes_of(stream.data + at, n));
    }
    return w;
}

static int finish(struct snapshot_writer *w)
{
    int rc = snapshot_writer_finish(w);
    snapshot_writer_close(w);
    cr_assert_eq(dir_marked(scratch_path("staging")), rc == 0);
    return rc;
}

static off_t staged_bytes(void)
{
    struct stat st;
    cr_assert_eq(stat(scratch_path("staging/" ENV_DATA_FILE), &st), 0);
    return st.st_size;
}

Test(snapshot_sync, rows_are_written_in_small_pieces_and_all_are_synced)
{
    cr_assert_eq(finish(feed_stream()), 0);
    cr_assert_lt(written.largest_step, (off_t)2 * MIB);
    cr_assert_gt(synced.largest_step, (off_t)4 * MIB);
    cr_assert_lt(synced.largest_step, (off_t)10 * MIB);
    cr_assert_eq(synced.size, staged_bytes());
}

Test(snapshot_sync, a_failed_write_back_discards_the_snapshot)
{
    write_back_errno = EIO;
    cr_assert_eq(finish(feed_stream()), ERR_IO);
    write_back_errno = ENOSPC;
    cr_assert_eq(finish(feed_stream()), ERR_NOSPACE);
}

Test(snapshot_sync, a_failed_last_sync_discards_the_snapshot)
{
    struct snapshot_writer *w = feed_stream();
    sync_errno = EIO;
    cr_assert_eq(finish(w), ERR_IO);
}

Test(snapshot_sync, a_system_without_write_back_relies_on_the_syncs)
{
    write_back_errno = ENOSYS;
    cr_assert_eq(finish(feed_stream()), 0);
    cr_assert_eq(synced.size, staged_bytes());
}
