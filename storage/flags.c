#include "storage/flags.h"

#include "base/mem.h"
#include "base/os/descriptors.h"
#include "storage/dir.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static int create_file(const char *path)
{
    int fd = descriptors_open(path, O_WRONLY | O_CREAT | O_NOFOLLOW);
    if (fd < 0) {
        return dir_error(errno);
    }
    int rc = fsync(fd) == 0 ? 0 : dir_error(errno);
    (void)close(fd); /* nothing was written to it */
    return rc;
}

int flag_store(const char *directory, const char *flag, bool set)
{
    char *path = mem_printf("%s/%s", directory, flag);
    int rc = 0;
    if (set) {
        rc = create_file(path);
    } else if (unlink(path) != 0 && errno != ENOENT) {
        rc = dir_error(errno);
    }
    mem_free(path);
    return rc != 0 ? rc : dir_sync(directory);
}

bool flag_is_set(const char *directory, const char *flag)
{
    char *path = mem_printf("%s/%s", directory, flag);
    bool set = access(path, F_OK) == 0;
    mem_free(path);
    return set;
}
