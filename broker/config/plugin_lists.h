/* What the configuration parser knows about the options of shipped plugins. */
#ifndef BROKER_CONFIG_PLUGIN_LISTS_H
#define BROKER_CONFIG_PLUGIN_LISTS_H

#include "broker/config/parser.h"

/* Is `rest`, the end of an option's value, in a topic that takes %c and %u? */
bool config_plugin_has_template(const struct plugin_spec *spec,
                                const char *rest);

/* Warns if the option that was added last does not take effect as written.
 * Earlier versions started with it, so it is not an error. No warning quotes
 * the value, which may be a secret. */
void config_check_plugin_option(struct config_parser *p,
                                const struct plugin_spec *spec);

#endif
