/* Listeners: the lines that make one, and the options that belong to it. */
#include "broker/config/parser.h"

#include "base/mem.h"
#include "broker/mqtt/topic.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <string.h>
#include <strings.h>

struct listener_options *config_listener(struct config_parser *p)
{
    if (p->listener == NULL) {
        config_complain(p, "%s must stand behind a listener line", p->option);
    }
    return p->listener;
}

struct config_rights *config_listener_rights(struct config_parser *p,
                                             const struct listener_options *l)
{
    return l == &p->lost ? &p->own[CONFIG_LISTENERS_MAX]
                         : &p->own[l - p->config->listeners];
}

/* ---- listener, port, bind_address */
static void begin(struct listener_options *l)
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
    begin(&p->lost);
    p->listener = &p->lost;
    return p->listener;
}

static struct listener_options *add(struct config_parser *p)
{
    struct config *c = p->config;
    if (c->listener_count == CONFIG_LISTENERS_MAX) {
        config_complain(p, "more than %u listeners", CONFIG_LISTENERS_MAX);
        return lose(p);
    }
    c->listener_lines[c->listener_count] = p->at;
    p->listener = &c->listeners[c->listener_count++];
    begin(p->listener);
    return p->listener;
}

static void set_address(struct config_parser *p, struct listener_options *l,
                        const char *text)
{
    if (strlen(text) >= sizeof(l->address)) {
        config_complain(p, "%s: the address is too long", p->option);
    } else if (l->port == 0 && text[0] != '/') {
        config_complain(p,
                        "%s: port 0 wants the absolute path of a unix socket, "
                        "not '%s'",
                        p->option, config_show(p, text));
    } else {
        memcpy(l->address, text, strlen(text) + 1);
    }
}

void config_take_listener(struct config_parser *p, char **words, size_t n)
{
    uint64_t port;
    if (!config_parse_number(p, words[0], 0, 65535, &port)) {
        (void)lose(p);
        return;
    }
    if (port == 0 && n < 2) {
        config_complain(p, "listener 0 wants the path of a unix socket");
        (void)lose(p);
        return;
    }
    struct listener_options *l = add(p);
    l->port = (uint16_t)port;
    if (n > 1) {
        set_address(p, l, words[1]);
    }
}

struct listener_options *config_listener_add(struct config_parser *p,
                                             const char *path)
{
    unsigned failures = p->failures;
    struct listener_options *l = add(p);
    set_address(p, l, path);
    return p->failures == failures ? l : NULL;
}

/* Mosquitto's default listener: what port and bind_address speak of. */
static struct listener_options *standard(struct config_parser *p)
{
    if (p->standard == NULL) {
        p->standard = add(p);
        p->standard->port = 1883;
    }
    p->listener = p->standard;
    return p->standard;
}

void config_take_port(struct config_parser *p, char **words, size_t n)
{
    uint64_t port;
    if (!config_parse_number(p, words[0], 1, 65535, &port)) {
        (void)lose(p);
        return;
    }
    if (p->port_set) {
        config_warn(p, "is given again: the last one holds");
    }
    standard(p)->port = (uint16_t)port;
    p->port_set = true;
}

void config_take_bind_address(struct config_parser *p, char **words, size_t n)
{
    set_address(p, standard(p), words[0]);
}

/* ---- options of a listener */
void config_take_bind_interface(struct config_parser *p, char **words, size_t n)
{
    if (strlen(words[0]) >= IFNAMSIZ) {
        config_complain(p,
                        "bind_interface wants the name of an interface, not "
                        "'%s'",
                        config_show(p, words[0]));
        return;
    }
    config_set_text((char **)&p->listener->interface, words[0]);
}

void config_take_socket_domain(struct config_parser *p, char **words, size_t n)
{
    if (strcmp(words[0], "ipv4") == 0) {
        p->listener->family = 4;
    } else if (strcmp(words[0], "ipv6") == 0) {
        p->listener->family = 6;
    } else {
        config_complain(p, "socket_domain wants ipv4 or ipv6, not '%s'",
                        config_show(p, words[0]));
    }
}

void config_take_protocol(struct config_parser *p, char **words, size_t n)
{
    if (strcmp(words[0], "mqtt") == 0) {
        p->listener->protocol = LISTENER_MQTT;
    } else if (strcmp(words[0], "websockets") == 0) {
        p->listener->protocol = LISTENER_WEBSOCKETS;
    } else if (strcmp(words[0], "http_api") == 0) {
        config_complain(p, "protocol http_api is not supported: the HTTP "
                           "interface is at admin_listener HOST:PORT");
    } else {
        config_complain(p, "protocol wants mqtt or websockets, not '%s'",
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
                        "accept_protocol_versions wants a list of 3, 4 and 5 "
                        "(MQTT 3.1, 3.1.1 and 5.0), not '%s'",
                        config_show(p, words[0]));
        return;
    }
    p->listener->policy.versions = (uint8_t)versions;
}

void config_take_mount_point(struct config_parser *p, char **words, size_t n)
{
    if (topic_name_check(bytes_str(words[0])) != 0 || words[0][0] == '$') {
        config_complain(p,
                        "mount_point wants what topics begin with, without + "
                        "and # and no $ in front, not '%s'",
                        config_show(p, words[0]));
        return;
    }
    config_set_text((char **)&p->listener->policy.mount_point, words[0]);
}

void config_take_path(struct config_parser *p, char **words, size_t n)
{
    if (words[0][0] != '/') {
        config_complain(p, "websockets_path wants a path like /mqtt, not '%s'",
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
    if (strcmp(words[0], "tlsv1.2") == 0) {
        p->listener->tls.version_min = 0x0303;
    } else if (strcmp(words[0], "tlsv1.3") == 0) {
        p->listener->tls.version_min = 0x0304;
    } else if (strcmp(words[0], "tlsv1.1") == 0 ||
               strcmp(words[0], "tlsv1") == 0) {
        config_complain(p,
                        "tls_version %s is not supported: it is not safe, use "
                        "tlsv1.2 or tlsv1.3",
                        words[0]);
    } else {
        config_complain(p, "tls_version wants tlsv1.2 or tlsv1.3, not '%s'",
                        config_show(p, words[0]));
    }
}

void config_take_tls_keyform(struct config_parser *p, char **words, size_t n)
{
    if (strcmp(words[0], "engine") == 0) {
        config_complain(p, "tls_keyform engine is not supported: give the "
                           "private key in a file, keyfile");
    } else if (strcmp(words[0], "pem") != 0) {
        config_complain(p, "tls_keyform wants pem, not '%s'",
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
        config_complain(p, "tls_sni wants NAME CERTFILE KEYFILE");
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

/* Mosquitto's local mode: without a listener line, this machine's clients. */
static void settle_local(struct config_parser *p)
{
    p->local = true;
    p->at.line = 0;
    struct listener_options *l = standard(p);
    memcpy(l->address, "127.0.0.1", sizeof("127.0.0.1"));
}

void config_listener_settle(struct config_parser *p)
{
    struct config *c = p->config;
    if (c->listener_count == 0) {
        settle_local(p);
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
