/* Which plugins a configuration names, in which order, with which options.
 * Plain data, filled by broker/config/config.c and read by plugins/host/host.c. */
#ifndef PLUGINS_SPEC_H
#define PLUGINS_SPEC_H

#include <stddef.h>

struct plugin_option {
    char *name, *value;
};

struct plugin_spec {
    /* "/path/to.so", or the name of a plugin that ships with Avocet (see
     * plugins/host/load.h): "password-file", "acl-file", "http", … */
    char *plugin;
    struct plugin_option *options;
    size_t option_count;
    unsigned line; /* of the configuration, for messages */
};

/* Those that decide for one set of listeners, asked in this order. */
struct plugin_realm {
    struct plugin_spec *plugins;
    size_t plugin_count;
};

#endif
