#include "base/error.h"
#include "storage/dir.h"
#include "tests/storage/scratch.h"

#include <errno.h>

TestSuite(dir, .init = scratch_make, .fini = scratch_remove);

static void touch(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
    close(fd);
}

Test(dir, create_is_for_the_owner_alone)
{
    struct stat st;
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    cr_assert_eq(stat(scratch_path("a"), &st), 0);
    cr_assert_eq(st.st_mode & 0777, 0700);
}

Test(dir, create_fails_where_a_file_or_no_parent_is)
{
    touch(scratch_path("file"));
    cr_assert_eq(dir_create(scratch_path("file")), ERR_IO);
    cr_assert_eq(dir_create(scratch_path("no/such")), ERR_IO);
}

Test(dir, is_for_one_at_a_time)
{
    int first;
    int second;
    cr_assert_eq(dir_lock(scratch_path("a"), &first), ERR_IO);
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    cr_assert_eq(dir_lock(scratch_path("a"), &first), 0);
    cr_assert_eq(dir_lock(scratch_path("a"), &second), ERR_BUSY);
    (void)close(first);
    cr_assert_eq(dir_lock(scratch_path("a"), &second), 0);
    (void)close(second);
}

Test(dir, remove_takes_the_files_along)
{
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    touch(scratch_path("a/x"));
    touch(scratch_path("a/.y"));
    cr_assert_eq(dir_mark(scratch_path("a")), 0);
    cr_assert_eq(dir_remove(scratch_path("a")), 0);
    cr_assert_not(dir_exists(scratch_path("a")));
    cr_assert_eq(dir_remove(scratch_path("a")), 0);
}

Test(dir, remove_stops_at_a_directory_inside)
{
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    cr_assert_eq(dir_create(scratch_path("a/b")), 0);
    cr_assert_eq(dir_remove(scratch_path("a")), ERR_IO);
    cr_assert(dir_exists(scratch_path("a/b")));
}

Test(dir, a_mark_comes_and_goes)
{
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    cr_assert_not(dir_marked(scratch_path("a")));
    cr_assert_eq(dir_mark(scratch_path("a")), 0);
    cr_assert(dir_marked(scratch_path("a")));
    cr_assert_eq(dir_unmark(scratch_path("a")), 0);
    cr_assert_not(dir_marked(scratch_path("a")));
    cr_assert_eq(dir_unmark(scratch_path("a")), 0);
    cr_assert_eq(dir_mark(scratch_path("none")), ERR_IO);
}

Test(dir, the_parent_is_found_in_every_spelling)
{
    cr_assert_eq(dir_create(scratch_path("a")), 0);
    cr_assert_eq(dir_sync_parent(scratch_path("a")), 0);
    cr_assert_eq(dir_sync_parent(scratch_path("a//")), 0);
    cr_assert_eq(dir_sync_parent("a"), 0);
    cr_assert_eq(dir_sync_parent("/"), 0);
    cr_assert_eq(dir_sync_parent(scratch_path("no/such")), ERR_IO);
}

Test(dir, a_full_disk_has_its_own_code)
{
    cr_assert_eq(dir_error(ENOSPC), ERR_NOSPACE);
    cr_assert_eq(dir_error(EDQUOT), ERR_NOSPACE);
    cr_assert_eq(dir_error(EACCES), ERR_DENIED);
    cr_assert_eq(dir_error(EROFS), ERR_READONLY);
}
