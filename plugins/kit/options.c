#include "plugins/kit/options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const unit_names[] = {
    [UNIT_NONE] = "",
    [UNIT_BYTES] = " bytes",
    [UNIT_MILLISECONDS] = " milliseconds",
    [UNIT_SECONDS] = " seconds",
};

static bool parse_number(const char *value, enum value_unit unit, uint64_t *out)
{
    if (unit != UNIT_NONE) {
        char error[UNITS_ERROR_SIZE];
        return units_parse_quantity(bytes_str(value), unit, out, error) == 0;
    }
    char *end = NULL;
    errno = 0;
    *out = strtoull(value, &end, 10);
    return value[0] >= '0' && value[0] <= '9' && *end == '\0' && errno == 0;
}

static bool take_number(const struct option_row *row, const char *value)
{
    uint64_t n = 0;
    if (!parse_number(value, row->unit, &n) || n < row->min || n > row->max) {
        return false;
    }
    *row->number = (unsigned)n;
    return true;
}

static bool take_flag(const struct option_row *row, const char *value)
{
    return units_parse_switch(bytes_str(value), row->flag);
}

/* What is wrong with the value, or NULL. */
static const char *take(const struct option_row *row, const char *value)
{
    if (row->number != NULL) {
        return take_number(row, value) ? NULL : "must be a number";
    }
    if (row->flag != NULL) {
        return take_flag(row, value) ? NULL : "must be true or false";
    }
    if (row->text != NULL) {
        *row->text = value;
        return value[0] != '\0' ? NULL : "requires a value";
    }
    if (row->list->count == OPTION_LIST_MAX) {
        return "may be repeated at most 32 times";
    }
    row->list->v[row->list->count++] = value;
    return NULL;
}

int options_take(const struct option_row *rows, size_t row_count,
                 const struct avocet_option *options, size_t count,
                 const char *plugin, char *error, size_t error_size)
{
    for (size_t i = 0; i < count; i++) {
        const struct option_row *row = rows;
        while (row < rows + row_count &&
               strcmp(row->name, options[i].name) != 0) {
            row++;
        }
        if (row == rows + row_count) {
            (void)snprintf(error, error_size, "%s: unknown option \"%s\"",
                           plugin, options[i].name);
            return -1;
        }
        const char *wanted = take(row, options[i].value);
        if (wanted != NULL && row->number != NULL) {
            (void)snprintf(
                error, error_size,
                "%s: %s must be a number from %u to %u%s, not \"%.32s\"",
                plugin, row->name, row->min, row->max, unit_names[row->unit],
                options[i].value);
        } else if (wanted != NULL) {
            (void)snprintf(error, error_size, "%s: %s %s", plugin, row->name,
                           wanted);
        }
        if (wanted != NULL) {
            return -1;
        }
    }
    return 0;
}
