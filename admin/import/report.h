/* What a converter has to tell the operator. Messages quote the input without
 * escaping it and never contain passwords or hashes. Pure. */
#ifndef ADMIN_IMPORT_REPORT_H
#define ADMIN_IMPORT_REPORT_H

#include <jansson.h>
#include <stdbool.h>

#define REPORT_MESSAGE_SIZE 640u /* longer messages are truncated */

struct report {
    json_t *skipped; /* strings: each item that was not converted, and why */
    json_t *notes;   /* strings: converted, but the behaviour differs */
    char error[REPORT_MESSAGE_SIZE]; /* why the input was rejected, or "" */
};

#define REPORT_PRINTF __attribute__((format(printf, 2, 3)))

void report_init(struct report *r);
void report_skip(struct report *r, const char *format, ...) REPORT_PRINTF;
void report_note(struct report *r, const char *format, ...) REPORT_PRINTF;
/* Keeps the first error. Always returns false. */
bool report_fail(struct report *r, const char *format, ...) REPORT_PRINTF;
void report_close(struct report *r);

static inline bool report_ok(const struct report *r)
{
    return r->error[0] == '\0';
}

#endif
