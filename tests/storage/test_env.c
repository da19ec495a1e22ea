#include "base/error.h"
#include "base/io/file.h"
#include "storage/env_lmdb.h"
#include "tests/storage/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>

TestSuite(env, .init = scratch_make, .fini = scratch_remove);

static int open_and_close(const struct env_options *opt)
{
    struct env *e = NULL;
    int rc = env_open(&e, opt, error_line);
    cr_assert_eq(e == NULL, rc != 0);
    cr_assert_eq(error_line[0] == '\0', rc == 0, "%s", error_line);
    env_close(e);
    return rc;
}

Test(env, a_new_directory_is_made_and_opens_again)
{
    struct env_options opt = scratch_options("e", "log");
    struct env *e = NULL;
    opt.sync = true;
    cr_assert_eq(env_open(&e, &opt, error_line), 0);
    cr_assert_str_eq(env_path(e), opt.path);
    cr_assert_eq(env_version(e), 3);
    cr_assert_gt(env_used_bytes(e), 0);
    env_close(e);
    cr_assert_eq(open_and_close(&opt), 0);
}

Test(env, a_missing_parent_is_an_error_with_a_sentence)
{
    struct env_options opt = scratch_options("no/such", "log");
    cr_assert_eq(open_and_close(&opt), ERR_IO);
    cr_assert_not_null(strstr(error_line, opt.path));
}

Test(env, a_lack_of_address_space_is_not_blamed_on_the_disk)
{
    struct env_options opt = scratch_options("e", "log");
    opt.map_bytes = (size_t)1 << 30;
    cr_assert_neq(mmap(NULL, 8 * opt.map_bytes, PROT_NONE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0),
                  MAP_FAILED);
    struct buf pages = {0};
    cr_assert_eq(file_read(&pages, "/proc/self/statm", 256), 0);
    buf_add_u8(&pages, 0);
    struct rlimit before;
    cr_assert_eq(getrlimit(RLIMIT_AS, &before), 0);
    struct rlimit tight = before;
    tight.rlim_cur =
        strtoul((char *)pages.data, NULL, 10) * (size_t)getpagesize() +
        opt.map_bytes / 2;
    buf_close(&pages);
    cr_assert_eq(setrlimit(RLIMIT_AS, &tight), 0);
    int rc = open_and_close(&opt);
    cr_assert_eq(setrlimit(RLIMIT_AS, &before), 0);
    cr_assert_eq(rc, ERR_IO);
    cr_assert_not_null(strstr(error_line, "storage_map_size"), "%s",
                       error_line);
}

Test(env, the_other_kind_is_refused)
{
    struct env_options opt = scratch_options("e", "log");
    cr_assert_eq(open_and_close(&opt), 0);
    opt.kind = "state";
    cr_assert_eq(open_and_close(&opt), ERR_INVALID);
    cr_assert_not_null(strstr(error_line, "'log'"));
}

Test(env, a_newer_version_is_refused_and_an_older_one_taken_over)
{
    struct env_options opt = scratch_options("e", "log");
    cr_assert_eq(open_and_close(&opt), 0);
    opt.version = 2;
    cr_assert_eq(open_and_close(&opt), ERR_VERSION);
    cr_assert_not_null(strstr(error_line, "format 3"));
    opt.version = 4;
    cr_assert_eq(open_and_close(&opt), 0);
    opt.version = 3;
    cr_assert_eq(open_and_close(&opt), ERR_VERSION);
}

Test(env, one_that_is_too_old_is_refused_and_stays_as_it_is)
{
    struct env_options opt = scratch_options("e", "log");
    cr_assert_eq(open_and_close(&opt), 0);
    opt.version = 5;
    opt.version_min = 4;
    cr_assert_eq(open_and_close(&opt), ERR_VERSION);
    cr_assert_not_null(strstr(error_line, "format 3, supported: 4 to 5"));
    opt.version = 3;
    opt.version_min = 0;
    cr_assert_eq(open_and_close(&opt), 0); /* by the older program */
}

Test(env, an_older_one_stays_that_for_who_only_looks)
{
    struct env_options opt = scratch_options("e", "log");
    cr_assert_eq(open_and_close(&opt), 0);
    opt.version = 4;
    opt.stamp_stays = true;
    cr_assert_eq(open_and_close(&opt), 0);
    opt.version = 3;
    cr_assert_eq(open_and_close(&opt), 0); /* by the older program */
}

Test(env, a_second_open_in_the_process_is_refused)
{
    struct env_options opt = scratch_options("e", "log");
    struct env *e = NULL;
    cr_assert_eq(env_open(&e, &opt, error_line), 0);
    cr_assert_eq(open_and_close(&opt), ERR_BUSY);
    env_close(e);
    cr_assert_eq(open_and_close(&opt), 0);
}

Test(env, a_second_process_is_refused)
{
    struct env_options opt = scratch_options("e", "log");
    struct env *e = NULL;
    cr_assert_eq(env_open(&e, &opt, error_line), 0);
    pid_t child = fork();
    if (child == 0) {
        struct env *mine = NULL;
        _exit(-env_open(&mine, &opt, error_line));
    }
    int status = 0;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status));
    cr_assert_eq(WEXITSTATUS(status), -ERR_BUSY);
    env_close(e);
}

Test(env, a_file_that_is_no_store_is_refused)
{
    struct env_options opt = scratch_options("e", "log");
    cr_assert_eq(mkdir(opt.path, 0700), 0);
    FILE *f = fopen(scratch_path("e/data.mdb"), "w");
    for (int i = 0; i < 10000; i++) {
        (void)fputs("no such thing ", f);
    }
    (void)fclose(f);
    cr_assert_eq(open_and_close(&opt), ERR_CORRUPT);
}

Test(env, someone_elses_store_is_refused)
{
    struct env_options opt = scratch_options("e", "log");
    cr_assert_eq(mkdir(opt.path, 0700), 0);
    struct poke p = poke_begin(opt.path, "theirs", MDB_CREATE);
    poke_set(&p, "k", 1, "v");
    poke_end(&p);
    cr_assert_eq(open_and_close(&opt), ERR_CORRUPT);
}

Test(env, a_damaged_stamp_is_refused)
{
    for (size_t bit = 0;; bit++) {
        char name[32];
        (void)snprintf(name, sizeof name, "e%zu", bit);
        struct env_options opt = scratch_options(name, "log");
        cr_assert_eq(open_and_close(&opt), 0);
        struct poke p = poke_begin(opt.path, "format", 0);
        bool flipped = poke_flip(&p, "version", 7, bit);
        poke_end(&p);
        if (!flipped) {
            cr_assert_eq(bit, 64);
            break;
        }
        cr_assert_eq(open_and_close(&opt), ERR_CORRUPT);
    }
}

/* Writes 64 KiB in one transaction; the data file may grow by `room` bytes. */
static int write_with_room(struct env *e, size_t room)
{
    struct stat st;
    char path[256];
    (void)snprintf(path, sizeof path, "%s/data.mdb", env_path(e));
    cr_assert_eq(stat(path, &st), 0);
    struct rlimit limit;
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = (rlim_t)st.st_size + room;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    MDB_txn *txn = NULL;
    MDB_dbi db;
    cr_assert_eq(env_begin(e, 0, &txn), 0);
    cr_assert_eq(env_db(txn, "big", MDB_CREATE, &db), 0);
    static char value[64 << 10];
    MDB_val key = env_val("k", 1);
    MDB_val val = env_val(value, sizeof value);
    cr_assert_eq(mdb_put(txn, db, &key, &val, 0), 0);
    int rc = env_commit(txn);
    limit.rlim_cur = limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    return rc;
}

Test(env, a_write_cut_short_is_a_full_disk_and_can_be_repeated)
{
    struct env_options opt = scratch_options("e", "log");
    struct env *e = NULL;
    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(env_open(&e, &opt, error_line), 0);
    cr_assert_eq(write_with_room(e, 0), ERR_NOSPACE);
    cr_assert_eq(write_with_room(e, 10000), ERR_NOSPACE);
    cr_assert_eq(write_with_room(e, 1 << 20), 0);
    env_close(e);
}

Test(env, trimming_frees_what_a_failed_commit_has_written)
{
    struct env_options opt = scratch_options("e", "log");
    struct env *e = NULL;
    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(env_open(&e, &opt, error_line), 0);
    int fd = open(opt.path, O_PATH | O_CLOEXEC);
    struct stat st;
    cr_assert_eq(write_with_room(e, 40000), ERR_NOSPACE);
    cr_assert_eq(fstatat(fd, ENV_DATA_FILE, &st, 0), 0);
    cr_assert_gt((uint64_t)st.st_size, env_used_bytes(e));
    env_trim(e);
    cr_assert_eq(fstatat(fd, ENV_DATA_FILE, &st, 0), 0);
    cr_assert_eq((uint64_t)st.st_size, env_used_bytes(e));
    cr_assert_eq(write_with_room(e, 1 << 20), 0);
    cr_assert_eq(close(fd), 0);
    env_close(e);
}

Test(env, codes_of_the_library_become_ours)
{
    cr_assert_eq(env_error(0), 0);
    cr_assert_eq(env_error(MDB_MAP_FULL), ERR_FULL);
    cr_assert_eq(env_error(ENOSPC), ERR_NOSPACE);
    cr_assert_eq(env_error(EFBIG), ERR_NOSPACE);
    cr_assert_eq(env_error(EIO), ERR_IO);
    cr_assert_eq(env_error(MDB_PANIC), ERR_IO);
    cr_assert_eq(env_error(MDB_CORRUPTED), ERR_CORRUPT);
    cr_assert_eq(env_error(MDB_NOTFOUND), ERR_NOTFOUND);
}
