#include "admin/avocetctl/backup_directory.h"

#include "admin/json/text.h"
#include "base/clock.h"
#include "base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#define PATTERN "avocet-[0-9]???????T??????.???Z.backup"

static char *new_name(void)
{
    char date[32];
    struct tm utc;
    uint64_t now_ms = clock_wall_ms();
    time_t now_s = (time_t)(now_ms / 1000);
    (void)strftime(date, sizeof date, "%Y%m%dT%H%M%S", gmtime_r(&now_s, &utc));
    return mem_printf("avocet-%s.%03uZ.backup", date,
                      (unsigned)(now_ms % 1000));
}

/* Keeps `own`, even if the clock was set back, and the newest `others`. */
static int delete_old(int dir, const char *pattern, const char *own,
                      uint64_t others)
{
    struct dirent **files = NULL;
    int count = scandirat(dir, ".", &files, NULL, alphasort);
    int rc = count >= 0 ? DONE
                        : control_error("cannot list the backups: %s",
                                        strerror(errno));
    uint64_t seen = 0;
    for (int i = count - 1; i >= 0; i--) {
        const char *name = files[i]->d_name;
        if (fnmatch(pattern, name, 0) == 0 && strcmp(name, own) != 0 &&
            ++seen > others && unlinkat(dir, name, 0) != 0) {
            rc = control_error("cannot delete %s: %s", name, strerror(errno));
        }
        free(files[i]);
    }
    free(files);
    return rc;
}

int backup_directory_add(const struct control *c,
                         int (*write_file)(const struct control *c,
                                           const char *file))
{
    const char *path = c->words[0];
    uint64_t keep = 0;
    if (!text_number(bytes_str(c->keep), &keep) || keep == 0) {
        return control_usage("--keep must be at least 1");
    }
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return control_error("--keep needs a directory: %s: %s", path,
                             strerror(errno));
    }
    int rc = DONE;
    /* Other errors mean that the file system cannot lock a directory. */
    if (flock(dir, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        rc = control_error("another backup is being written to %s", path);
    }
    char *name = new_name();
    char *file = mem_printf("%s/%s", path, name);
    rc = rc != DONE ? rc : delete_old(dir, PATTERN ".part", name, 0);
    rc = rc != DONE ? rc : write_file(c, file);
    rc = rc != DONE ? rc : delete_old(dir, PATTERN, name, keep - 1);
    mem_free(file);
    mem_free(name);
    (void)close(dir);
    return rc;
}
