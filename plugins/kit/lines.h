/* Reads a line-oriented file, such as a password, ACL or PSK file. It may be
 * UTF-8 or UTF-16 with a byte order mark, with any kind of line end. Blank
 * lines and comment lines are skipped. The content is wiped when the file is
 * closed. Owner: one thread. Limits: LINES_FILE_MAX bytes. */
#ifndef PLUGINS_LINES_H
#define PLUGINS_LINES_H

#include "base/bytes.h"

#include <stdbool.h>

#define LINES_FILE_MAX     (64u << 20)
#define LINES_WARNINGS_MAX 20u /* logged per file */

struct avocet_host;

struct lines {
    const char *path; /* the caller's */
    char *text;
    size_t size, at;
    unsigned number;                /* of the line last given, from 1 */
    bool world_readable;            /* everybody may read the file */
    const struct avocet_host *host; /* receives warnings; may be NULL */
    unsigned warnings;
    unsigned skipped; /* invalid lines, by lines_read_entries() */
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

/* Logs "FILE:LINE: message" as a warning. */
void lines_warn(struct lines *l, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* Cuts a trailing comment off: a space or tab, '#' and more text, at or after
 * the offset `from`. */
struct bytes lines_cut_comment(struct bytes line, size_t from);
/* Compares a word with a keyword in any letter case. */
bool lines_is_keyword(struct bytes word, const char *keyword);

/* Handles one entry. Returns 0, or the result of lines_error(). */
typedef int lines_entry_fn(void *ctx, struct lines *l, struct bytes name,
                           struct bytes value, char *error, size_t error_size);
/* Reads a file of NAME:VALUE lines; `form` names the two parts in messages.
 * Spaces around either part and a trailing comment are removed. An invalid line
 * grants nothing, so it is skipped with a warning. If no line is valid, returns
 * ERR_SYNTAX with the first error: it is probably the wrong file. */
int lines_read_entries(struct lines *l, const char *form, lines_entry_fn *fn,
                       void *ctx, char *error, size_t error_size);

/* The one option "file" of a plugin that reads a file: NULL with a sentence
 * when it is not given, or anything else is. */
struct avocet_option;
const char *lines_option(const struct avocet_option *options, size_t count,
                         const char *plugin, char *error, size_t error_size);

#endif
