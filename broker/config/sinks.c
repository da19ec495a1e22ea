/* "sink NAME" and the "sink_opt_KEY VALUE" lines after it. broker/sinks/file.c
 * validates them. */
#include "broker/config/parser.h"

#include <string.h>

void config_take_sink(struct config_parser *p, char **words, size_t n)
{
    struct plugin_realm *sinks = &p->config->sinks;
    for (size_t i = 0; i < sinks->plugin_count; i++) {
        if (strcmp(sinks->plugins[i].plugin, words[0]) == 0) {
            config_complain(p, "sink %s is already defined",
                            config_show(p, words[0]));
        }
    }
    config_realm_add(
        sinks, &(struct plugin_spec){.plugin = words[0], .line = p->at.line});
    p->in_sink = true;
}

void config_take_sink_option(struct config_parser *p, char **words, size_t n)
{
    const struct plugin_realm *sinks = &p->config->sinks;
    const char *key = p->option + strlen("sink_opt_");
    if (!p->in_sink) {
        config_complain(p, "%s must follow a sink line", p->option);
        return;
    }
    if (key[0] == '\0') {
        config_complain(
            p, "%s must be followed by an option name, as in sink_opt_url",
            p->option);
        return;
    }
    struct plugin_spec *sink = &sinks->plugins[sinks->plugin_count - 1];
    for (size_t i = 0; i < sink->option_count; i++) {
        if (strcmp(sink->options[i].name, key) == 0) {
            config_complain(p, "%s is already set for this sink", p->option);
        }
    }
    config_plugin_add_option(sink, key, words[0]);
}
