/* Mosquitto's bridges: their lines are the options of a plugin, which gets a
 * listener and a realm of its own, so that nobody else decides about its
 * clients and it about nobody else. */
#include "broker/config/parser.h"

#include "base/mem.h"

#include <string.h>
#include <strings.h>

#define ALWAYS_CONNECTED "has no effect: a bridge always stays connected"
#define NOT_AUTHENTICATED                                                      \
    "has no effect: a bridge needs no local login, and only its topic lines "  \
    "restrict it"
#define NOT_SUPPORTED "has no effect: it is not supported"

static const struct {
    const char *name;
    const char *harmless; /* the value that describes what happens anyway */
    const char *warning;
} without_effect[] = {
    {"start_type", "automatic", ALWAYS_CONNECTED},
    {"threshold", NULL, ALWAYS_CONNECTED},
    {"idle_timeout", NULL, ALWAYS_CONNECTED},
    {"local_username", NULL, NOT_AUTHENTICATED},
    {"local_password", NULL, NOT_AUTHENTICATED},
    {"bridge_max_topic_alias", "0", NOT_SUPPORTED},
    {"bridge_session_expiry_interval", NULL,
     "has no effect: the session never expires unless cleansession is true"},
    {"bridge_reload_type", "immediate",
     "has no effect: a reload always reconnects the bridge"},
    {"bridge_tcp_keepalive", NULL, "has no effect: use keepalive_interval"},
    {"bridge_tcp_user_timeout", NULL, "has no effect: use keepalive_interval"},
};

static void warn_if_without_effect(struct config_parser *p, const char *value)
{
    for (size_t i = 0; i < sizeof without_effect / sizeof *without_effect;
         i++) {
        const char *harmless = without_effect[i].harmless;
        if (strcmp(p->option, without_effect[i].name) == 0 &&
            (harmless == NULL || strcasecmp(value, harmless) != 0)) {
            config_warn(p, without_effect[i].warning);
        }
    }
}

/* Credentials and client IDs may contain " #", as in Mosquitto. */
static bool is_verbatim(const char *option)
{
    return strstr(option, "password") != NULL ||
           strstr(option, "username") != NULL ||
           strstr(option, "clientid") != NULL ||
           strcmp(option, "bridge_identity") == 0;
}

/* The length without a trailing comment. A '#' that comes first is a value. */
static size_t length_without_comment(const char *value)
{
    size_t length = 0;
    bool quoted = false;
    for (size_t i = 0; value[i] != '\0'; i++) {
        if (value[i] == '#' && !quoted && i > length) {
            break;
        }
        quoted = quoted != (value[i] == '"');
        length = value[i] == ' ' || value[i] == '\t' ? length : i + 1;
    }
    return length;
}

void config_take_bridge(struct config_parser *p, char **words, size_t n)
{
    bool begins = strcmp(p->option, "connection") == 0;
    p->bridging = p->bridging || begins;
    if (!p->bridging) {
        config_complain(p, "%s must follow a connection line", p->option);
        return;
    }
    if (p->bridge == NULL) {
        p->bridge = config_plugin_new(p, "bridge");
        config_plugin_add_option(&p->bridge->spec, "socket", "");
    }
    size_t whole = strlen(words[0]);
    size_t length = length_without_comment(words[0]);
    if (length < whole && is_verbatim(p->option) && !p->expanded) {
        config_warn(p, "includes the text from '#' on; put a comment on a line "
                       "of its own");
    }
    /* The plugin needs the whole connection line to find an older session. */
    char *value = mem_strndup(
        words[0], begins || is_verbatim(p->option) ? whole : length);
    warn_if_without_effect(p, value);
    config_plugin_add_option(&p->bridge->spec, p->option, value);
    explicit_bzero(value, strlen(value));
    mem_free(value);
}

void config_bridge_settle(struct config_parser *p)
{
    if (p->bridge == NULL) {
        return;
    }
    char *path = mem_printf("%s/" CONFIG_BRIDGE_SOCKET, p->config->data_dir);
    p->option = "connection";
    p->at.line = p->bridge->spec.line;
    p->bridge_listener = config_listener_add(p, path);
    config_set_text(&p->bridge->spec.options[0].value, path);
    mem_free(path);
    const struct session_limits *limits = &p->config->limits;
    if (!limits->inflight_adaptive) {
        char *max = mem_printf("%u", (unsigned)limits->inflight_max);
        config_plugin_add_option(&p->bridge->spec, "max_inflight_messages",
                                 max);
        mem_free(max);
    }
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
