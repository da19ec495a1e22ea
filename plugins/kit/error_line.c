#include "plugins/kit/error_line.h"

#include "base/text.h"

#include <stdio.h>

int error_line_va(char *error, const char *format, va_list arguments)
{
    char text[ERROR_LINE_SIZE];
    /* clang-tidy 14 can miss the va_start() in error_line(). */
    /* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized) */
    (void)vsnprintf(text, sizeof text, format, arguments);

    size_t used = 0;
    for (const char *p = text; *p != '\0';) {
        size_t spaces = strspn(p, " \t\r\n");
        size_t size = text_printable((const uint8_t *)p, strlen(p));
        if (spaces > 0) {
            p += spaces;
            if (used > 0 && *p != '\0') {
                error[used++] = ' ';
            }
        } else if (size == 0) {
            error[used++] = '?';
            p++;
        } else {
            memcpy(error + used, p, size);
            used += size;
            p += size;
        }
    }
    error[used] = '\0';
    return -1;
}

int error_line(char *error, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)error_line_va(error, format, arguments);
    va_end(arguments);
    return -1;
}
