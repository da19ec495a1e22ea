#include "plugins/kit/lines.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/utf8.h"
#include "plugins/api/avocet_plugin.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define MESSAGE_SIZE 384
#define PATH_SHOWN   120 /* the end of a longer path, so that the rest fits */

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

/* Replaces the text by its UTF-8 form. Returns 0 or ERR_SYNTAX. */
static int decode(struct lines *l)
{
    struct buf text = {0};
    /* Enough for any result, so that no reallocation leaves a copy behind. */
    (void)buf_reserve(&text, l->size + l->size / 2 + 8);
    int rc = text_decode_file(&text, bytes_of(l->text, l->size));
    explicit_bzero(l->text, l->size);
    mem_free(l->text);
    l->text = (char *)text.data;
    l->size = text.len;
    explicit_bzero(text.data + text.len, text.cap - text.len);
    return rc;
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
    if (rc == 0 && (rc = decode(l)) != 0) {
        snprintf(error, error_size, "%s is not valid UTF-16; save it as UTF-8",
                 path);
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
    (void)decode(l);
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
        /* Concatenated files have byte order marks further down. */
        p = (const char *)utf8_without_bom(bytes_of(p, (size_t)(end - p))).p;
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

static void log_warning_line(struct lines *l, const char *message)
{
    if (++l->warnings > LINES_WARNINGS_MAX + 1 || l->host == NULL) {
        return;
    }
    char last[MESSAGE_SIZE];
    if (l->warnings > LINES_WARNINGS_MAX) {
        (void)lines_error(l, last, sizeof last,
                          "further warnings about this file are not logged");
        message = last;
    }
    l->host->log(l->host, AVOCET_LOG_WARNING, message);
}

void lines_warn(struct lines *l, const char *fmt, ...)
{
    char text[MESSAGE_SIZE];
    char message[MESSAGE_SIZE];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    (void)lines_error(l, message, sizeof message, "%s", text);
    log_warning_line(l, message);
}

static struct bytes trim(struct bytes text)
{
    while (text.len > 0 && is_blank((char)text.p[0])) {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    while (text.len > 0 && is_blank((char)text.p[text.len - 1])) {
        text.len--;
    }
    return text;
}

struct bytes lines_cut_comment(struct bytes line, size_t from)
{
    for (size_t i = from; i + 2 < line.len; i++) {
        if (is_blank((char)line.p[i]) && line.p[i + 1] == '#') {
            return trim(bytes_of(line.p, i));
        }
    }
    return line;
}

bool lines_is_keyword(struct bytes word, const char *keyword)
{
    return word.len == strlen(keyword) &&
           strncasecmp((const char *)word.p, keyword, word.len) == 0;
}

/* Messages never show the line: it may be a password. */
static int read_entry(struct lines *l, struct bytes line, const char *form,
                      lines_entry_fn *fn, void *ctx, char *error)
{
    const uint8_t *colon = memchr(line.p, ':', line.len);
    if (colon == NULL || colon == line.p) {
        return lines_error(l, error, MESSAGE_SIZE, "expected %s", form);
    }
    size_t at = (size_t)(colon - line.p);
    struct bytes value = bytes_of(colon + 1, line.len - at - 1);
    return fn(ctx, l, trim(bytes_of(line.p, at)),
              trim(lines_cut_comment(value, 0)), error, MESSAGE_SIZE);
}

int lines_read_entries(struct lines *l, const char *form, lines_entry_fn *fn,
                       void *ctx, char *error, size_t error_size)
{
    char first[MESSAGE_SIZE] = "";
    bool any_valid = false;
    struct bytes line;
    while (lines_next(l, &line)) {
        char problem[MESSAGE_SIZE];
        char message[MESSAGE_SIZE + 32];
        if (read_entry(l, line, form, fn, ctx, problem) == 0) {
            any_valid = true;
            continue;
        }
        l->skipped++;
        if (first[0] == '\0') {
            memcpy(first, problem, sizeof first);
        }
        (void)snprintf(message, sizeof message, "%s; the line is skipped",
                       problem);
        log_warning_line(l, message);
    }
    if (any_valid || first[0] == '\0') {
        return 0;
    }
    (void)snprintf(error, error_size, "%s", first);
    return ERR_SYNTAX;
}

const char *lines_option(const struct avocet_option *options, size_t count,
                         const char *plugin, char *error, size_t error_size)
{
    const char *file = NULL;
    for (size_t i = 0; i < count; i++) {
        if (strcmp(options[i].name, "file") != 0) {
            snprintf(
                error, error_size,
                "plugin %s: unknown option \"%s\"; the only option is \"file\"",
                plugin, options[i].name);
            return NULL;
        }
        file = options[i].value;
    }
    if (file == NULL || file[0] == '\0') {
        snprintf(error, error_size, "plugin %s requires the option \"file\"",
                 plugin);
        return NULL;
    }
    return file;
}
