#include "storage/compact.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/os/descriptors.h"
#include "storage/dir.h"
#include "storage/env_lmdb.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static uint64_t file_size(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

static int write_copy(struct env *e, const char *path)
{
    int fd = descriptors_open(path, O_WRONLY | O_CREAT | O_TRUNC);
    if (fd < 0) {
        return dir_error(errno);
    }
    int rc = env_copy_compact(e, fd);
    if (rc == 0 && fsync(fd) != 0) {
        rc = dir_error(errno);
    }
    if (close(fd) != 0 && rc == 0) {
        rc = dir_error(errno);
    }
    return rc;
}

int storage_compact(const struct env_options *opt, struct compact_report *out,
                    char *error)
{
    struct env *e = NULL;
    int rc = env_open(&e, opt, error);
    if (rc != 0) {
        return rc;
    }
    char *data = mem_printf("%s/data.mdb", opt->path);
    char *copy = mem_printf("%s/" ENV_COPY_FILE, opt->path);
    uint64_t before = file_size(data);
    rc = write_copy(e, copy);
    if (rc == 0 && rename(copy, data) != 0) {
        rc = dir_error(errno);
    }
    rc = rc != 0 ? rc : dir_sync(opt->path);
    if (rc == 0) {
        out->before += before;
        out->after += file_size(data);
    } else {
        (void)unlink(copy);
        env_explain(error, opt, rc, "write a compacted copy of the data");
    }
    env_close(e);
    mem_free(data);
    mem_free(copy);
    return rc;
}
