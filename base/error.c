#include "base/error.h"

const char *error_text(int code)
{
    switch (code) {
    case 0:
        return "ok";
#define ERROR_CASE(name, value, text)                                          \
    case name:                                                                 \
        return text;
        ERROR_CODES(ERROR_CASE)
#undef ERROR_CASE
    default:
        return "unknown error";
    }
}
