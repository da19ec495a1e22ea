/* Listeners: the lines that make one, and the options that belong to it. */
#include "broker/config/parser.h"

#include "base/mem.h"
#include "broker/mqtt/topic.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <net/if.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

struct config_rights *config_listener_rights(struct config_parser *p,
                                             const struct listener_options *l)
{
    if (l == &p->standard.options) {
        l = p->standard.place;
    }
    return l == &p->lost ? &p->own[CONFIG_LISTENERS_MAX]
                         : &p->own[l - p->config->listeners];
}

/* ---- listener */
void config_listener_init(struct listener_options *l)
{
    config_listener_close(l);
    *l = (struct listener_options){.fd = -1,
                                   .policy = {.versions = SESSION_VERSIONS_ALL,
                                              .qos_max = 2,
                                              .topic_alias_max = 10,
                                              .topic_alias_broker_max = 10}};
}

/* The options that follow have a listener to go to, good or not: only the line
 * itself is complained about. */
static struct listener_options *lose(struct config_parser *p)
{
    config_listener_init(&p->lost);
    p->listener = &p->lost;
    return p->listener;
}

struct listener_options *config_listener_reserve(struct config_parser *p)
{
    struct config *c = p->config;
    struct listener_options *l = &p->lost;
    if (c->listener_count == CONFIG_LISTENERS_MAX) {
        config_complain(p, "too many listeners; the limit is %u",
                        CONFIG_LISTENERS_MAX);
    } else {
        c->listener_lines[c->listener_count] = p->at;
        l = &c->listeners[c->listener_count++];
    }
    config_listener_init(l);
    return l;
}

static struct listener_options *add(struct config_parser *p)
{
    p->listener = config_listener_reserve(p);
    return p->listener;
}

void config_listener_set_address(struct config_parser *p,
                                 struct listener_options *l, const char *text)
{
    char directory[PATH_MAX];
    bool relative = l->port == 0 && text[0] != '/';
    if (relative && getcwd(directory, sizeof(directory)) == NULL) {
        config_complain(p, "%s: cannot resolve the relative socket path: %s",
                        p->option, strerror(errno));
        return;
    }
    char *full =
        relative ? mem_printf("%s/%s", directory, text) : mem_strdup(text);
    if (strlen(full) >= sizeof(l->address)) {
        config_complain(p, "%s: the %s is longer than %zu bytes", p->option,
                        l->port == 0 ? "absolute path of the Unix socket"
                                     : "address",
                        sizeof(l->address) - 1);
    } else {
        memcpy(l->address, full, strlen(full) + 1);
    }
    mem_free(full);
}

void config_take_listener(struct config_parser *p, char **words, size_t n)
{
    uint64_t port;
    if (!config_parse_number(p, words[0], 0, 65535, &port)) {
        (void)lose(p);
        return;
    }
    if (port == 0 && n < 2) {
        config_complain(p, "listener 0 requires the path of a Unix socket");
        (void)lose(p);
        return;
    }
    struct listener_options *l = add(p);
    l->port = (uint16_t)port;
    if (n > 1) {
        config_listener_set_address(p, l, words[1]);
    }
}

struct listener_options *config_listener_add(struct config_parser *p,
                                             const char *path)
{
    unsigned failures = p->failures;
    struct listener_options *l = add(p);
    config_listener_set_address(p, l, path);
    return p->failures == failures ? l : NULL;
}

/* ---- options of a listener */
void config_take_bind_interface(struct config_parser *p, char **words, size_t n)
{
    if (strlen(words[0]) >= IFNAMSIZ) {
        config_complain(
            p,
            "bind_interface must be the name of a network interface, not '%s'",
            config_show(p, words[0]));
        return;
    }
    config_set_text((char **)&p->listener->interface, words[0]);
}

void config_take_socket_domain(struct config_parser *p, char **words, size_t n)
{
    if (strcasecmp(words[0], "ipv4") == 0) {
        p->listener->family = 4;
    } else if (strcasecmp(words[0], "ipv6") == 0) {
        p->listener->family = 6;
    } else {
        config_complain(p, "socket_domain must be ipv4 or ipv6, not '%s'",
                        config_show(p, words[0]));
    }
}

void config_take_protocol(struct config_parser *p, char **words, size_t n)
{
    if (strcasecmp(words[0], "mqtt") == 0) {
        p->listener->protocol = LISTENER_MQTT;
    } else if (strcasecmp(words[0], "websockets") == 0) {
        p->listener->protocol = LISTENER_WEBSOCKETS;
    } else if (strcasecmp(words[0], "http_api") == 0) {
        config_complain(p, "protocol http_api is not supported: use "
                           "admin_listener HOST:PORT for the HTTP API");
    } else {
        config_complain(p, "protocol must be mqtt or websockets, not '%s'",
                        config_show(p, words[0]));
    }
}

void config_take_versions(struct config_parser *p, char **words, size_t n)
{
    unsigned versions = 0;
    const char *at = words[0];
    for (at += strspn(at, ", \t"); *at != '\0'; at += strspn(at, ", \t")) {
        size_t len = strcspn(at, ", \t");
        if (len != 1 || *at < '3' || *at > '5') {
            versions = 0;
            break;
        }
        versions |= SESSION_VERSION_BIT((unsigned)(*at - '0'));
        at += len;
    }
    if (versions == 0) {
        config_complain(p,
                        "accept_protocol_versions must be a list of 3, 4 and 5 "
                        "(MQTT 3.1, 3.1.1 and 5.0), not '%s'",
                        config_show(p, words[0]));
        return;
    }
    p->listener->policy.versions = (uint8_t)versions;
}

void config_take_mount_point(struct config_parser *p, char **words, size_t n)
{
    if (topic_name_check(bytes_str(words[0])) != 0 || words[0][0] == '$') {
        config_complain(
            p,
            "mount_point must be a UTF-8 topic prefix that contains no + or # "
            "and does not start with $, not '%s'",
            config_show(p, words[0]));
        return;
    }
    config_set_text((char **)&p->listener->policy.mount_point, words[0]);
}

void config_take_path(struct config_parser *p, char **words, size_t n)
{
    if (words[0][0] != '/') {
        config_complain(
            p,
            "websockets_path must be an absolute path such as /mqtt, not '%s'",
            config_show(p, words[0]));
        return;
    }
    config_set_text((char **)&p->listener->ws_path, words[0]);
}

void config_take_origin(struct config_parser *p, char **words, size_t n)
{
    struct listener_options *l = p->listener;
    const char *before = l->ws_origins;
    l->ws_origins = before == NULL ? mem_strdup(words[0])
                                   : mem_printf("%s %s", before, words[0]);
    mem_free((char *)before);
}

/* ---- TLS */
void config_take_tls_version(struct config_parser *p, char **words, size_t n)
{
    if (strcasecmp(words[0], "tlsv1.2") == 0) {
        p->listener->tls.version_min = 0x0303;
    } else if (strcasecmp(words[0], "tlsv1.3") == 0) {
        p->listener->tls.version_min = 0x0304;
    } else if (strcasecmp(words[0], "tlsv1.1") == 0 ||
               strcasecmp(words[0], "tlsv1") == 0) {
        config_warn(p, "below tlsv1.2 is not supported; using tlsv1.2");
        p->listener->tls.version_min = 0x0303;
    } else {
        config_complain(p, "tls_version must be tlsv1.2 or tlsv1.3, not '%s'",
                        config_show(p, words[0]));
    }
}

void config_take_tls_keyform(struct config_parser *p, char **words, size_t n)
{
    if (strcasecmp(words[0], "engine") == 0) {
        config_complain(
            p,
            "tls_keyform engine is not supported: set keyfile to a PEM file");
    } else if (strcasecmp(words[0], "pem") != 0) {
        config_complain(p, "tls_keyform must be pem, not '%s'",
                        config_show(p, words[0]));
    }
}

void config_take_tls_sni(struct config_parser *p, char **words, size_t n)
{
    static const struct config_option certificate = {.name = "tls_sni",
                                                     .kind = CONFIG_FILE};
    static const struct config_option key = {
        .name = "tls_sni", .kind = CONFIG_FILE, .flags = CONFIG_PRIVATE};
    struct tls_settings *tls = &p->listener->tls;
    if (n < 3) {
        config_complain(p, "tls_sni requires NAME CERTFILE KEYFILE");
        return;
    }
    tls->names =
        mem_realloc(tls->names, (tls->name_count + 1) * sizeof(*tls->names));
    struct tls_name *name = &tls->names[tls->name_count++];
    *name = (struct tls_name){.name = mem_strdup(words[0]),
                              .certfile = mem_strdup(words[1]),
                              .keyfile = mem_strdup(words[2])};
    config_note_file(p, name->certfile, name->certfile, &certificate);
    config_note_file(p, name->keyfile, name->keyfile, &key);
}

static void take_identity(struct config_parser *p, const char *word,
                          enum tls_identity identity)
{
    bool on;
    uint8_t *is = &p->listener->tls.identity;
    if (!config_parse_bool(p, word, &on)) {
        return;
    }
    if (on) {
        *is = (uint8_t)identity;
    } else if (*is == identity) {
        *is = TLS_IDENTITY_NONE;
    }
}

void config_take_identity(struct config_parser *p, char **words, size_t n)
{
    take_identity(p, words[0], TLS_IDENTITY_NAME);
}

void config_take_subject(struct config_parser *p, char **words, size_t n)
{
    take_identity(p, words[0], TLS_IDENTITY_SUBJECT);
}

/* ---- all of them */
bool config_listener_is_local(const struct listener_options *l)
{
    struct in_addr v4;
    struct in6_addr v6;
    if (l->proxy != 0) {
        return false; /* whoever talks to the proxy */
    }
    if (l->port == 0 && l->address[0] == '/') {
        return true;
    }
    if (inet_pton(AF_INET, l->address, &v4) == 1) {
        return ntohl(v4.s_addr) >> 24 == 127;
    }
    if (inet_pton(AF_INET6, l->address, &v6) == 1) {
        return IN6_IS_ADDR_LOOPBACK(&v6);
    }
    return strcasecmp(l->address, "localhost") == 0;
}

static const char *type_of(const struct listener_options *l)
{
    bool ws = l->protocol == LISTENER_WEBSOCKETS;
    if (l->port == 0) {
        return "unix";
    }
    if (l->tls.enabled) {
        return ws ? "wss" : "ssl";
    }
    return ws ? "ws" : "tcp";
}

static bool name_taken(const struct config *c, size_t before)
{
    for (size_t i = 0; i < before; i++) {
        if (strcmp(c->listeners[i].name, c->listeners[before].name) == 0) {
            return true;
        }
    }
    return false;
}

static void name_listener(const struct config *c, size_t i,
                          struct listener_options *l)
{
    char which[16];
    const char *slash = strrchr(l->address, '/');
    if (i == 0) {
        snprintf(which, sizeof(which), "default");
    } else if (l->port == 0) {
        snprintf(which, sizeof(which), "%s", slash == NULL ? "" : slash + 1);
    } else {
        snprintf(which, sizeof(which), "%u", l->port);
    }
    snprintf(l->name, sizeof(l->name), "%s:%s", type_of(l), which);
    for (unsigned n = 2; name_taken(c, i); n++) {
        snprintf(l->name, sizeof(l->name), "%s:%s-%u", type_of(l), which, n);
    }
}

/* Mosquitto ignores TLS options on a listener without a certificate or PSK.
 * Options that ask for a certificate or for authentication remain errors. */
static void settle_tls(struct config_parser *p, size_t i)
{
    struct listener_options *l = &p->config->listeners[i];
    struct config_origin at = p->config->listener_lines[i];
    struct tls_settings *tls = &l->tls;
    bool identity = tls->identity != TLS_IDENTITY_NONE;
    const char *option = tls->identity == TLS_IDENTITY_NAME
                             ? "use_identity_as_username"
                             : "use_subject_as_username";
    bool essential = tls->certfile != NULL || tls->keyfile != NULL ||
                     tls->psk_hint != NULL || tls->name_count > 0 ||
                     tls->require_certificate || identity;
    if (tls->enabled && !essential) {
        config_warn_at(p, at,
                       "this listener is not encrypted: its TLS options have "
                       "no effect without certfile and keyfile");
        tls->enabled = false;
    } else if (identity && !tls->enabled && l->proxy == 0) {
        config_warn_at(
            p, at, "%s has no effect on this listener, which does not use TLS",
            option);
        tls->identity = TLS_IDENTITY_NONE;
    } else if (identity && tls->certfile != NULL && tls->psk_hint == NULL &&
               !tls->require_certificate) {
        config_warn_at(p, at,
                       "%s implies require_certificate true on this listener",
                       option);
        tls->require_certificate = true;
    }
}

void config_listener_settle(struct config_parser *p)
{
    struct config *c = p->config;
    config_standard_settle(p);
    for (size_t i = 0; i < c->listener_count; i++) { /* not the bridge's */
        struct session_listener *policy = &c->listeners[i].policy;
        snprintf(policy->required_id_prefix, sizeof(policy->required_id_prefix),
                 "%s", p->required_prefix);
        settle_tls(p, i);
    }
    config_bridge_settle(p);
    for (size_t i = 0; i < c->listener_count; i++) {
        struct listener_options *l = &c->listeners[i];
        l->policy.retain_available = c->retain_available;
        if (l->tls.identity == TLS_IDENTITY_NAME && !l->tls.enabled &&
            l->proxy == 2) {
            l->tls.identity = TLS_IDENTITY_NONE;
            l->proxy_identity = true;
        }
        name_listener(c, i, l);
    }
    config_listener_close(&p->lost);
}

void config_reserve_bridge_listener(struct config *c)
{
    char directory[PATH_MAX] = "";
    struct listener_options l = {.fd = -1, .dormant = true}; /* admits none */
    bool relative = c->data_dir[0] != '/';
    if (c->listener_count == CONFIG_LISTENERS_MAX ||
        (relative && getcwd(directory, sizeof directory) == NULL) ||
        snprintf(l.address, sizeof l.address, "%s%s%s/" CONFIG_BRIDGE_SOCKET,
                 directory, relative ? "/" : "",
                 c->data_dir) >= (int)sizeof l.address) {
        return; /* a connection line would be an error, which names the cause */
    }
    for (size_t i = 0; i < c->listener_count; i++) {
        if (strcmp(c->listeners[i].address, l.address) == 0) {
            return;
        }
    }
    size_t at = c->listener_count++;
    c->listeners[at] = l;
    name_listener(c, at, &c->listeners[at]);
}
