#include "plugins/kit/lines.h"

#include "base/error.h"
#include "base/mem.h"
#include "plugins/api/avocet_plugin.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define PATH_SHOWN 120 /* the end of a longer path, so that the rest fits */

static int check_file(struct lines *l, int fd, size_t *size, char *error,
                      size_t error_size)
{
    struct stat st;
    if (fstat(fd, &st) != 0) {
        snprintf(error, error_size, "%s cannot be read: %s", l->path,
                 strerror(errno));
        return ERR_IO;
    }
    if (!S_ISREG(st.st_mode)) {
        snprintf(error, error_size, "%s is not a regular file", l->path);
        return ERR_INVALID;
    }
    if (st.st_size > (off_t)LINES_FILE_MAX) {
        snprintf(error, error_size, "%s is larger than %u bytes", l->path,
                 LINES_FILE_MAX);
        return ERR_TOOBIG;
    }
    l->world_readable = (st.st_mode & S_IROTH) != 0;
    *size = (size_t)st.st_size;
    return 0;
}

static int read_all(struct lines *l, int fd, size_t size)
{
    l->text = mem_alloc(size + 1);
    while (l->size < size) {
        ssize_t n = read(fd, l->text + l->size, size - l->size);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return ERR_IO;
        }
        if (n == 0) {
            break; /* it became shorter meanwhile */
        }
        l->size += (size_t)n;
    }
    return 0;
}

int lines_open(struct lines *l, const char *path, char *error,
               size_t error_size)
{
    *l = (struct lines){.path = path};
    /* Not to hang at a FIFO before it is seen that it is one. */
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        snprintf(error, error_size, "%s cannot be opened: %s", path,
                 strerror(errno));
        return ERR_IO;
    }
    size_t size = 0;
    int rc = check_file(l, fd, &size, error, error_size);
    if (rc == 0 && (rc = read_all(l, fd, size)) != 0) {
        snprintf(error, error_size, "%s cannot be read: %s", path,
                 strerror(errno));
    }
    (void)close(fd);
    if (rc != 0) {
        lines_close(l);
    }
    return rc;
}

void lines_of(struct lines *l, struct bytes text, const char *path)
{
    *l = (struct lines){.path = path, .size = text.len};
    l->text = mem_alloc(text.len + 1);
    if (text.len > 0) {
        memcpy(l->text, text.p, text.len);
    }
}

void lines_close(struct lines *l)
{
    if (l->text != NULL) {
        explicit_bzero(l->text, l->size);
        mem_free(l->text);
    }
    *l = (struct lines){0};
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

bool lines_next(struct lines *l, struct bytes *out)
{
    while (l->at < l->size) {
        const char *p = l->text + l->at;
        const char *end = memchr(p, '\n', l->size - l->at);
        const char *next = end == NULL ? l->text + l->size : end + 1;
        end = end == NULL ? next : end;
        l->at = (size_t)(next - l->text);
        l->number++;
        while (p < end && is_blank(*p)) {
            p++;
        }
        while (end > p && is_blank(end[-1])) {
            end--;
        }
        if (p < end && *p != '#') {
            *out = bytes_of(p, (size_t)(end - p));
            return true;
        }
    }
    return false;
}

int lines_error(const struct lines *l, char *error, size_t error_size,
                const char *fmt, ...)
{
    size_t len = strlen(l->path);
    bool cut = len > PATH_SHOWN;
    int n = snprintf(error, error_size, "%s%s:%u: ", cut ? "..." : "",
                     l->path + (cut ? len - PATH_SHOWN : 0), l->number);
    if (n > 0 && (size_t)n < error_size) {
        va_list args;
        va_start(args, fmt);
        (void)vsnprintf(error + n, error_size - (size_t)n, fmt, args);
        va_end(args);
    }
    return ERR_SYNTAX;
}

const char *lines_option(const struct avocet_option *options, size_t count,
                         const char *plugin, char *error, size_t error_size)
{
    const char *file = NULL;
    for (size_t i = 0; i < count; i++) {
        if (strcmp(options[i].name, "file") != 0) {
            snprintf(error, error_size,
                     "plugin %s has no option \"%s\", only \"file\"", plugin,
                     options[i].name);
            return NULL;
        }
        file = options[i].value;
    }
    if (file == NULL || file[0] == '\0') {
        snprintf(error, error_size, "plugin %s needs the option \"file\"",
                 plugin);
        return NULL;
    }
    return file;
}
