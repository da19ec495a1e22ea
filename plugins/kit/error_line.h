/* Error messages that quote text from a server or a library. Pure. */
#ifndef PLUGINS_KIT_ERROR_LINE_H
#define PLUGINS_KIT_ERROR_LINE_H

#include <stdarg.h>

#define ERROR_LINE_SIZE 320u

/* Formats one line into `error` (ERROR_LINE_SIZE bytes). Runs of white space
 * become one space, and other unsafe bytes become '?'. Returns -1. */
int error_line(char *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
int error_line_va(char *error, const char *format, va_list arguments)
    __attribute__((format(printf, 2, 0)));

#endif
