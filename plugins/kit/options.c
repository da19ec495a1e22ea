#include "plugins/kit/options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool take_number(const struct option_row *row, const char *value)
{
    char *end = NULL;
    errno = 0;
    unsigned long n = strtoul(value, &end, 10);
    if (value[0] < '0' || value[0] > '9' || *end != '\0' || errno != 0 ||
        n < row->min || n > row->max) {
        return false;
    }
    *row->number = (unsigned)n;
    return true;
}

static bool take_flag(const struct option_row *row, const char *value)
{
    *row->flag = strcmp(value, "true") == 0 || strcmp(value, "1") == 0;
    return *row->flag || strcmp(value, "false") == 0 || strcmp(value, "0") == 0;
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
                "%s: %s must be a number from %u to %u, not \"%.32s\"", plugin,
                row->name, row->min, row->max, options[i].value);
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
