/* The options of a plugin: a table of what there is, filled from what the
 * configuration says. */
#ifndef PLUGINS_KIT_OPTIONS_H
#define PLUGINS_KIT_OPTIONS_H

#include "base/units.h"
#include "plugins/api/avocet_plugin.h"

#include <stdbool.h>

#define OPTION_LIST_MAX 32u

/* An option that may be given several times. */
struct option_list {
    const char *v[OPTION_LIST_MAX];
    size_t count;
};

/* Exactly one of text, number, flag and list says what it is and where it goes.
 * Texts stay the host's: they live as long as the instance. */
struct option_row {
    const char *name;
    const char **text;
    unsigned *number; /* min to max */
    bool *flag;       /* true or false */
    struct option_list *list;
    unsigned min, max;
    enum value_unit unit; /* of the number, which then also reads 30s or 1MB */
};

/* 0, or -1 with a sentence in error that names the plugin and the option. */
int options_take(const struct option_row *rows, size_t row_count,
                 const struct avocet_option *options, size_t count,
                 const char *plugin, char *error, size_t error_size);

#endif
