/* Warns of options of shipped plugins that are accepted but do not take effect
 * as written. Earlier versions started with them, so they are not errors. */
#ifndef BROKER_CONFIG_PLUGIN_LISTS_H
#define BROKER_CONFIG_PLUGIN_LISTS_H

#include "broker/config/parser.h"

/* Checks the option that was added last. No warning quotes its value, which may
 * be a secret. */
void config_check_plugin_option(struct config_parser *p,
                                const struct plugin_spec *spec);

#endif
