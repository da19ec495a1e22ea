/* Mosquitto's bridges: their lines are the options of a plugin, which gets a
 * listener and a realm of its own, so that nobody else decides about its
 * clients and it about nobody else. */
#include "broker/config/parser.h"

#include "base/mem.h"

#include <string.h>

void config_take_bridge(struct config_parser *p, char **words, size_t n)
{
    bool begins = strcmp(p->option, "connection") == 0;
    p->bridging = p->bridging || begins;
    if (!p->bridging) {
        config_complain(p, "%s must stand behind a connection line", p->option);
        return;
    }
    if (p->bridge == NULL) {
        p->bridge = config_plugin_new(p, "bridge");
        config_plugin_add_option(&p->bridge->spec, "socket", "");
    }
    config_plugin_add_option(&p->bridge->spec, p->option, words[0]);
}

void config_bridge_settle(struct config_parser *p)
{
    if (p->bridge == NULL) {
        return;
    }
    char *path = mem_printf("%s/bridge.sock", p->config->data_dir);
    p->option = "connection";
    p->at.line = p->bridge->spec.line;
    p->bridge_listener = config_listener_add(p, path);
    config_set_text(&p->bridge->spec.options[0].value, path);
    mem_free(path);
}

void config_bridge_settle_realm(struct config_parser *p)
{
    struct config *c = p->config;
    if (p->bridge_listener == NULL) {
        return;
    }
    size_t own = (size_t)(p->bridge_listener - c->listeners);
    size_t realm = c->realms_apart ? own : c->realm_count++;
    config_realm_close(&c->realms[realm]);
    config_realm_add(&c->realms[realm], &p->bridge->spec);
    p->bridge_listener->policy.realm = (unsigned)realm;
}
