/* A text file of lines, as password, ACL and PSK files are: read as a whole and
 * checked, blank lines and comments left out. What it held is wiped.
 * Owner: one thread. Limits: LINES_FILE_MAX bytes. */
#ifndef PLUGINS_LINES_H
#define PLUGINS_LINES_H

#include "base/bytes.h"

#include <stdbool.h>

#define LINES_FILE_MAX (64u << 20)

struct lines {
    const char *path; /* the caller's */
    char *text;
    size_t size, at;
    unsigned number;     /* of the line last given, from 1 */
    bool world_readable; /* everybody may read the file */
};

/* Reads the file. 0, or an ERR_* with a sentence in error. */
int lines_open(struct lines *l, const char *path, char *error,
               size_t error_size);
/* The same of a text; `path` is what errors call it. */
void lines_of(struct lines *l, struct bytes text, const char *path);
void lines_close(struct lines *l);

/* The next line that is not empty and does not begin with '#', without blanks
 * around it; false at the end. The view is good until lines_close(). */
bool lines_next(struct lines *l, struct bytes *out);

/* Writes "FILE:LINE: sentence"; returns ERR_SYNTAX. */
int lines_error(const struct lines *l, char *error, size_t error_size,
                const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* The one option "file" of a plugin that reads a file: NULL with a sentence
 * when it is not given, or anything else is. */
struct avocet_option;
const char *lines_option(const struct avocet_option *options, size_t count,
                         const char *plugin, char *error, size_t error_size);

#endif
