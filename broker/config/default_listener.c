/* Mosquitto's default listener. It receives `port`, `bind_address`, and the
 * listener options that precede the first `listener` line of a file. */
#include "broker/config/parser.h"

#include <assert.h>
#include <string.h>

#define DEFAULT_PORT 1883

void config_standard_init(struct config_parser *p)
{
    config_listener_init(&p->standard.options);
    p->standard.options.port = DEFAULT_PORT;
    p->listener = &p->standard.options;
}

/* The listener's position is that of its first `port` or `bind_address` line.
 * These lines do not end the section of a preceding `listener` line. */
static struct listener_options *open_standard(struct config_parser *p)
{
    if (p->standard.place == NULL) {
        p->standard.place = config_listener_reserve(p);
    }
    if (p->listener != &p->standard.options) {
        p->standard.interrupted = p->listener;
    }
    return &p->standard.options;
}

void config_take_port(struct config_parser *p, char **words, size_t n)
{
    uint64_t port = 0;
    struct listener_options *l = open_standard(p);
    if (!config_parse_number(p, words[0], 1, UINT16_MAX, &port)) {
        return;
    }
    if (p->standard.port_set) {
        config_warn(p, "appears more than once; the last value is used");
    }
    l->port = (uint16_t)port;
    p->standard.port_set = true;
}

void config_take_bind_address(struct config_parser *p, char **words, size_t n)
{
    config_listener_set_address(p, open_standard(p), words[0]);
}

/* A reader would attribute the option to the `port` line above it, but
 * Mosquitto gives it to the `listener` line before that. If the option protects
 * a port, either guess could leave the other port open. */
void config_check_section(struct config_parser *p, bool protects)
{
    if (p->listener != p->standard.interrupted) {
        return;
    }
    if (protects) {
        config_complain(p,
                        "%s is ambiguous: it follows both a listener line and "
                        "a port or bind_address line; replace port and "
                        "bind_address with 'listener PORT ADDRESS'",
                        p->option);
    } else {
        config_warn(p, "applies to the preceding listener line, not to the "
                       "port or bind_address line after it");
    }
}

struct listener_options *config_listener(struct config_parser *p,
                                         const struct config_option *o)
{
    struct config_standard *s = &p->standard;
    config_check_section(p, (o->flags & (CONFIG_TLS | CONFIG_PROTECTS)) != 0);
    if (p->listener != &s->options) {
        return p->listener;
    }
    if (s->place == NULL && (o->flags & CONFIG_EXPLICIT) != 0) {
        config_complain(p, "%s must follow a listener line", p->option);
        return NULL;
    }
    if (s->first_option == NULL) {
        s->first_option = o->name;
        s->first_at = p->at;
    }
    return p->listener;
}

/* The options for which Mosquitto 2.0 opens the default listener. */
static bool options_open_it(const struct listener_options *l)
{
    const struct tls_settings *tls = &l->tls;
    return l->connections_max != 0 || l->policy.qos_max != 2 ||
           l->policy.mount_point != NULL || l->policy.username_as_client_id ||
           l->protocol != LISTENER_MQTT || l->family != 0 ||
           l->interface != NULL || tls->cafile != NULL || tls->capath != NULL ||
           tls->certfile != NULL || tls->keyfile != NULL ||
           tls->ciphers != NULL || tls->ciphersuites != NULL ||
           tls->dhparamfile != NULL || tls->psk_hint != NULL ||
           tls->crlfile != NULL || tls->require_certificate ||
           tls->identity != TLS_IDENTITY_NONE;
}

static bool access_options_open_it(const struct config_parser *p)
{
    const struct config_rights *r = &p->rights;
    bool opens = r->empty_client_id == 0;
    for (size_t i = 0; i < r->plugin_count; i++) {
        opens = opens || strcmp(r->plugins[i]->spec.plugin, "acl-file") != 0;
    }
    return opens && p->config->per_listener_settings;
}

/* Without any listener line, only clients on this host can connect. */
static void open_locally(struct config_parser *p)
{
    struct config_standard *s = &p->standard;
    p->local = true;
    p->at.line = 0;
    s->place = config_listener_reserve(p);
    config_listener_set_address(p, &s->options,
                                s->options.family == 6 ? "::1" : "127.0.0.1");
    if (options_open_it(&s->options)) {
        config_warn_at(
            p, s->first_at,
            "there is no listener line, so only clients on this host can "
            "connect; add 'listener %d' before %s to accept others",
            DEFAULT_PORT, s->first_option);
    }
}

static void open_implicitly(struct config_parser *p, const char *option,
                            struct config_origin at)
{
    const struct config *c = p->config;
    for (size_t i = 0; i < c->listener_count; i++) {
        if (c->listeners[i].port == DEFAULT_PORT) {
            config_complain_at(
                p, at,
                "%s precedes the first listener line, so it would open a "
                "second listener on port %d; move it after a listener line",
                option, DEFAULT_PORT);
            return;
        }
    }
    config_warn_at(p, at,
                   "%s precedes the first listener line: as in Mosquitto, this "
                   "opens another listener on port %d%s, and "
                   "the option applies to that one only",
                   option, DEFAULT_PORT,
                   p->standard.options.interface == NULL ? " of all interfaces"
                                                         : "");
    struct config_origin before = p->at;
    p->at = at;
    p->standard.place = config_listener_reserve(p);
    p->at = before;
}

static void warn_unused(struct config_parser *p)
{
    const struct config_standard *s = &p->standard;
    struct listener_options defaults = {0};
    config_listener_init(&defaults);
    const struct session_listener *is = &s->options.policy;
    if (s->options.tls.enabled ||
        is->topic_alias_max != defaults.policy.topic_alias_max) {
        config_warn_at(p, s->first_at,
                       "%s has no effect before the first listener line",
                       s->first_option);
    }
}

void config_standard_settle(struct config_parser *p)
{
    struct config_standard *s = &p->standard;
    if (p->config->listener_count == 0) {
        open_locally(p);
    } else if (s->place != NULL) {
        /* It has a port or bind_address line. */
    } else if (options_open_it(&s->options)) {
        open_implicitly(p, s->first_option, s->first_at);
    } else if (access_options_open_it(p)) {
        open_implicitly(p, p->rights.option, p->rights.at);
    } else {
        warn_unused(p);
    }
    if (s->place != NULL) {
        config_listener_close(s->place);
        config_listener_copy(s->place, &s->options);
    }
    config_listener_close(&s->options);
    assert(p->config->listener_count > 0);
}
