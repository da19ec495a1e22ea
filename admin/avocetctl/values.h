/* Parses the NAME=VALUE arguments and the times of avocetctl's commands. Each
 * function prints a usage error before it returns NULL or false. */
#ifndef ADMIN_AVOCETCTL_VALUES_H
#define ADMIN_AVOCETCTL_VALUES_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns an object of strings. `names` lists the permitted names, separated by
 * spaces; NULL permits any. Empty values and repeated names are rejected. */
json_t *values_object(char *const *words, int count, const char *names);

/* Replaces the string member `from`, if present, with the integer `to`. */
bool values_number(json_t *object, const char *from, const char *to);
/* Converts the string member `name`, if present, to a boolean. */
bool values_boolean(json_t *object, const char *name);
/* Converts the string member `name`, if present, from any time that
 * base/units.h accepts to UNIX seconds (rounded up) or "infinity". A duration
 * with a unit and no sign, such as "3d", counts from now. */
bool values_deadline(json_t *object, const char *name, uint64_t now_ms);
/* Warns on standard error if a valid duration has the unit M, which other
 * programs read as months. */
void values_warn_of_months(const char *duration);
/* Prompts for a password and stores it as `name`. Returns an exit code. */
int values_password(json_t *object, const char *name);

struct due_time {
    uint64_t unix_ms; /* by the local clock, if the time was relative */
    /* For the API: "+SECONDS", which the cluster's clock resolves, or
     * RFC 3339. */
    char text[40];
};
/* `label` names the argument in the error message. */
bool values_due_time(struct due_time *out, const char *label, const char *text,
                     uint64_t now_ms);
/* The same for the time at which a message shall fire. There, a duration with
 * a unit and no sign, such as "15m", can only mean a delay. */
bool values_fire_time(struct due_time *out, const char *text, uint64_t now_ms);

#endif
