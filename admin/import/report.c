#include "admin/import/report.h"

#include "admin/json/reply.h"

#include <stdarg.h>
#include <stdio.h>

void report_init(struct report *r)
{
    *r = (struct report){.skipped = json_array(), .notes = json_array()};
}

__attribute__((format(printf, 2, 0))) static void
append(json_t *list, const char *format, va_list arguments)
{
    char text[REPORT_MESSAGE_SIZE];
    (void)vsnprintf(text, sizeof text, format, arguments);
    json_array_append_new(list, json_bytes(bytes_str(text)));
}

void report_skip(struct report *r, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    append(r->skipped, format, arguments);
    va_end(arguments);
}

void report_note(struct report *r, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    append(r->notes, format, arguments);
    va_end(arguments);
}

bool report_fail(struct report *r, const char *format, ...)
{
    if (report_ok(r)) {
        va_list arguments;
        va_start(arguments, format);
        (void)vsnprintf(r->error, sizeof r->error, format, arguments);
        va_end(arguments);
    }
    return false;
}

void report_close(struct report *r)
{
    json_decref(r->skipped);
    json_decref(r->notes);
}
