/* Numeric options: units, the spellings of "no limit", and ranges. */
#include "broker/config/parser.h"

#include "base/units.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS   "0123456789"
#define MONTH_MS (30 * UNITS_DAY_MS)

static bool is_digits(const char *text)
{
    return text[0] != '\0' && text[strspn(text, DIGITS)] == '\0';
}

static bool means_no_limit(const char *text)
{
    return strcmp(text, "0") == 0 || (text[0] == '-' && is_digits(text + 1)) ||
           units_is_infinite(bytes_str(text));
}

/* The parsers' messages quote the value, which a variable may have supplied. */
static bool reject(struct config_parser *p, const char *error)
{
    if (p->expanded) {
        config_complain(p, "%s: the value of '%s' is not valid", p->option,
                        p->written);
    } else {
        config_complain(p, "%s: %s", p->option, error);
    }
    return false;
}

static enum value_unit unit_of(const struct config_option *o)
{
    if ((o->flags & CONFIG_BYTES) != 0) {
        return UNIT_BYTES;
    }
    if ((o->flags & CONFIG_SECONDS) != 0) {
        return UNIT_SECONDS;
    }
    return (o->flags & CONFIG_MILLISECONDS) != 0 ? UNIT_MILLISECONDS
                                                 : UNIT_NONE;
}

static bool check_range(struct config_parser *p, const struct config_option *o,
                        uint64_t *value)
{
    const char *unit = (o->flags & CONFIG_BYTES) != 0     ? "bytes"
                       : (o->flags & CONFIG_SECONDS) != 0 ? "seconds"
                                                          : "milliseconds";
    uint64_t nearest = *value < o->min   ? o->min
                       : *value > o->max ? o->max
                                         : *value;
    if (nearest == *value) {
        return true;
    }
    if (*value > o->max && (o->flags & CONFIG_CLAMP) != 0 && !p->strict) {
        config_warn_at(p, p->at,
                       "%s %s is above the maximum; using %" PRIu64 " %s",
                       p->option, config_show(p, p->value), nearest, unit);
        *value = nearest;
        return true;
    }
    config_complain(p,
                    "%s must be from %" PRIu64 " to %" PRIu64 " %s, not '%s'",
                    p->option, o->min, o->max, unit, config_show(p, p->value));
    return false;
}

bool config_parse_quantity(struct config_parser *p,
                           const struct config_option *o, uint64_t *out)
{
    if ((o->flags & CONFIG_LIMIT) != 0 && means_no_limit(p->value)) {
        *out = o->min == 0 ? 0 : o->max;
        return true;
    }
    if (unit_of(o) == UNIT_NONE) {
        bool is_valid = config_parse_number(p, p->value, o->min, o->max, out);
        if (!is_valid && o->why != NULL && is_digits(p->value) &&
            strtoull(p->value, NULL, 10) < o->min) {
            config_warn(p, o->why);
        }
        return is_valid;
    }
    char error[UNITS_ERROR_SIZE];
    if (units_parse_quantity(bytes_str(p->value), unit_of(o), out, error) !=
        0) {
        return reject(p, error);
    }
    return check_range(p, o, out);
}

bool config_parse_expiry(struct config_parser *p, uint32_t *out_s)
{
    char error[UNITS_ERROR_SIZE];
    struct bytes text = bytes_of(p->value, strlen(p->value));
    /* In Mosquitto, "3m" is three months. Minutes are "3min". */
    size_t number = strspn(p->value, DIGITS ".");
    const char *unit = p->value + number + strspn(p->value + number, " \t");
    bool months =
        number > 0 && (strcmp(unit, "m") == 0 || strcmp(unit, "M") == 0);
    uint64_t ms = 0;
    if (units_parse_duration(months ? bytes_of(text.p, number) : text,
                             months ? MONTH_MS : 0, &ms, error) != 0) {
        return reject(p, error);
    }
    uint64_t seconds = ms / UNITS_SECOND_MS;
    if (seconds == 0) {
        config_complain(p, "%s must be at least 1s, not '%s'", p->option,
                        config_show(p, p->value));
        return false;
    }
    if (months) {
        config_warn(p, "reads 'm' as months, as Mosquitto does; write 'min' "
                       "for minutes, or 'd' for days");
    }
    /* UINT32_MAX means "never", so the longest expiry is 136 years. */
    *out_s = seconds < UINT32_MAX ? (uint32_t)seconds : UINT32_MAX - 1;
    return true;
}
