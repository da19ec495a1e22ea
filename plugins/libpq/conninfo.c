#include "plugins/libpq/conninfo.h"

#include "plugins/kit/error_line.h"

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* A password with an unencoded '@' or '/' spills from a URI into these options,
 * where it would not be hidden. */
static bool is_misparsed(const PQconninfoOption *option, bool is_uri)
{
    const char *value = option->val;
    if (strcmp(option->keyword, "port") == 0) {
        return value[strspn(value, "0123456789,")] != '\0';
    }
    return is_uri && strchr(value, '@') != NULL &&
           (strcmp(option->keyword, "host") == 0 ||
            strcmp(option->keyword, "dbname") == 0);
}

/* Leaves `seconds` unchanged without the option. False if it is no number. */
static bool read_connect_timeout(const char *text, long *seconds)
{
    PQconninfoOption *options = PQconninfoParse(text, NULL);
    bool valid = true;
    for (size_t i = 0; options != NULL && options[i].keyword != NULL; i++) {
        if (options[i].val != NULL &&
            strcmp(options[i].keyword, "connect_timeout") == 0) {
            char *end = NULL;
            *seconds = strtol(options[i].val, &end, 10);
            valid = end != options[i].val && *end == '\0';
        }
    }
    PQconninfoFree(options);
    return valid;
}

/* libpq's own errors quote the string, which may contain a password. */
int postgresql_check_conninfo(const char *text, char *error)
{
    PQconninfoOption *options = PQconninfoParse(text, NULL);
    bool valid = options != NULL;
    for (size_t i = 0; valid && options[i].keyword != NULL; i++) {
        if (options[i].val != NULL) {
            valid = !is_misparsed(&options[i], strstr(text, "://") != NULL);
        }
    }
    PQconninfoFree(options);
    if (!valid) {
        return error_line(
            error, "connection is not a valid libpq connection string; use "
                   "\"host=HOST dbname=NAME user=USER\" or "
                   "postgresql://USER@HOST:PORT/NAME, and the password field");
    }
    long seconds = 0;
    if (!read_connect_timeout(text, &seconds)) {
        return error_line(
            error,
            "connection: connect_timeout must be a whole number of seconds");
    }
    return 0;
}

unsigned postgresql_connect_timeout_ms(const char *text, unsigned max_ms)
{
    long seconds = 0;
    (void)read_connect_timeout(text, &seconds);
    return seconds > 0 && seconds <= (long)(max_ms / 1000)
               ? (unsigned)seconds * 1000
               : max_ms;
}
