#include "plugins/libpq/conninfo.h"

#include "plugins/kit/error_line.h"

#include <libpq-fe.h>
#include <stdbool.h>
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

/* libpq's own errors quote the string, which may contain a password. */
int postgresql_check_conninfo(const char *text, const char *timeout_option,
                              char *error)
{
    PQconninfoOption *options = PQconninfoParse(text, NULL);
    bool valid = options != NULL;
    bool has_connect_timeout = false;
    for (size_t i = 0; valid && options[i].keyword != NULL; i++) {
        if (options[i].val != NULL) {
            valid = !is_misparsed(&options[i], strstr(text, "://") != NULL);
            has_connect_timeout |=
                strcmp(options[i].keyword, "connect_timeout") == 0;
        }
    }
    PQconninfoFree(options);
    if (!valid) {
        return error_line(
            error, "connection is not a valid libpq connection string; use "
                   "\"host=HOST dbname=NAME user=USER\" or "
                   "postgresql://USER@HOST:PORT/NAME, and the password field");
    }
    if (has_connect_timeout) {
        return error_line(error,
                          "connection: connect_timeout has no effect; "
                          "use %s",
                          timeout_option);
    }
    return 0;
}
