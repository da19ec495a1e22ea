/* Input, progress and the final report of the import commands. */
#ifndef ADMIN_AVOCETCTL_IMPORT_CONSOLE_H
#define ADMIN_AVOCETCTL_IMPORT_CONSOLE_H

#include "admin/avocetctl/call.h"
#include "admin/import/report.h"

/* The node may hash passwords or wait for its disk before it responds. */
#define CONSOLE_TIMEOUT_S 300u

/* Reads a file ("-": standard input) of at most `max` bytes. Returns DONE, or
 * FAILED after printing why. */
int console_read(struct buf *out, const char *path, uint64_t max);
/* The same, converted to UTF-8 with "\n" line ends. */
int console_read_text(struct buf *out, const char *path, uint64_t max);

/* Updates a status line, if standard error is a terminal. */
void console_progress(const char *format, ...) CONTROL_PRINTF;
void console_progress_end(void);

/* POSTs to `path`, ending the status line before it prints anything. Takes
 * ownership of `body`. Returns an exit code; close `out` either way. */
int console_post(const struct control *c, const char *path, json_t *body,
                 struct api_reply *out);

/* Says what state a failed import has left, and returns `rc`. `advice` is NULL
 * if it failed before any change. */
int console_failed(int rc, const char *advice);
/* Prints the outcome. Takes ownership of `counts`, an object of numbers. */
void console_report(const struct control *c, json_t *counts,
                    const struct report *report);

#endif
