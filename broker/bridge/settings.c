#include "broker/bridge/settings.h"

#include "base/mem.h"
#include "base/address.h"
#include "base/units.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/topic.h"
#include "plugins/kit/options.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define KEEP_ALIVE_MIN_S 5u

/* What is read before it is understood. */
struct words {
    const char *version, *restart, *ignored;
    bool notifications, local_only;
};

static void report(const struct avocet_host *host, const struct settings *s,
                   int level, const char *message)
{
    char line[320];
    (void)snprintf(line, sizeof line, "connection=%.64s: %s", s->name, message);
    host->log(host, level, line);
}

/* ---- values */
static bool take_address(struct settings *s, const char *text, size_t size)
{
    struct address_parts parts = address_split(bytes_of(text, size));
    s->addresses = mem_grow(s->addresses, &s->address_cap, s->address_count + 1,
                            sizeof *s->addresses);
    struct address *a = &s->addresses[s->address_count++];
    if (!parts.has_port) {
        parts.port = bytes_str(s->has_tls ? "8883" : "1883");
    }
    a->host = mem_strndup((const char *)parts.host.p, parts.host.len);
    a->port = mem_strndup((const char *)parts.port.p, parts.port.len);
    /* A service name is left to getaddrinfo(). */
    char *end = NULL;
    unsigned long port = strtoul(a->port, &end, 10);
    return a->host[0] != '\0' && a->port[0] != '\0' &&
           (end == a->port ||
            (*end == '\0' && port >= 1 && port <= UINT16_MAX));
}

static bool take_addresses(struct settings *s,
                           const struct avocet_option *options, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(options[i].name, "address") != 0 &&
            strcmp(options[i].name, "addresses") != 0) {
            continue;
        }
        const char *c = options[i].value;
        while (*(c += strspn(c, " \t")) != '\0') {
            size_t size = strcspn(c, " \t");
            if (!take_address(s, c, size)) {
                return false;
            }
            c += size;
        }
    }
    return s->address_count > 0;
}

static bool parse_delay(struct bytes text, unsigned *out_ms)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t ms = 0;
    if (units_parse_duration(text, UNITS_SECOND_MS, &ms, error) != 0) {
        return false;
    }
    ms = ms > UNITS_SECOND_MS ? ms : UNITS_SECOND_MS;
    *out_ms = (unsigned)(ms < UNITS_DAY_MS ? ms : UNITS_DAY_MS);
    return true;
}

/* "BASE CAP [STABLE]" or "CONSTANT". STABLE has no effect. */
static bool take_restart(struct settings *s, const char *text)
{
    size_t count = 0;
    for (const char *c = text != NULL ? text : "5 30"; *c != '\0'; count++) {
        /* A unit may be a word of its own. */
        size_t size = strcspn(c, " \t");
        size += strcspn(c + size, "0123456789");
        unsigned ms = 0;
        if (!parse_delay(bytes_of(c, size), &ms)) {
            return false;
        }
        s->restart_min_ms = count == 0 ? ms : s->restart_min_ms;
        s->restart_max_ms = count <= 1 ? ms : s->restart_max_ms;
        c += size;
    }
    return s->restart_max_ms >= s->restart_min_ms;
}

static bool is_ip_address(const char *text)
{
    struct in6_addr address;
    return inet_pton(AF_INET, text, &address) == 1 ||
           inet_pton(AF_INET6, text, &address) == 1;
}

static bool take_version(struct settings *s, const char *text)
{
    s->version = text == NULL || strcmp(text, "mqttv311") == 0 ? MQTT_3_1_1
                 : strcmp(text, "mqttv31") == 0                ? MQTT_3_1
                 : strcmp(text, "mqttv50") == 0                ? MQTT_5_0
                                                               : 0;
    return s->version != 0;
}

static const char *wrong(struct settings *s, const struct words *w,
                         const struct avocet_option *options, size_t count)
{
    if (!take_addresses(s, options, count)) {
        return "address is required, as HOST[:PORT] with a port from 1 to "
               "65535";
    }
    if (!take_restart(s, w->restart)) {
        return "restart_timeout must be a duration such as 10 or 1m, or BASE "
               "CAP with CAP at least BASE";
    }
    if (!take_version(s, w->version)) {
        return "bridge_protocol_version must be mqttv31, mqttv311 or mqttv50";
    }
    if (s->bind_address != NULL && !is_ip_address(s->bind_address)) {
        return "bridge_bind_address must be an IP address";
    }
    if ((s->tls.identity == NULL) != (s->tls.psk == NULL)) {
        return "bridge_identity and bridge_psk must be set together";
    }
    return NULL;
}

static bool is_set(const struct avocet_option *options, size_t count,
                   const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(options[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* An option that expects TLS although nothing turns it on, or NULL. */
static const char *idle_tls_option(const struct settings *s)
{
    const struct link_tls *t = &s->tls;
    return s->has_tls                ? NULL
           : t->version != NULL      ? "bridge_tls_version"
           : t->alpn != NULL         ? "bridge_alpn"
           : t->ciphers != NULL      ? "bridge_ciphers"
           : t->ciphersuites != NULL ? "bridge_ciphers_tls1.3"
           : t->insecure             ? "bridge_insecure"
           : t->require_ocsp         ? "bridge_require_ocsp"
                                     : NULL;
}

/* Corrects what Mosquitto corrects, and reports options that have no effect
 * because of other options. broker/config/bridge.c reports the rest. */
static void adjust(const struct avocet_host *host, struct settings *s)
{
    const struct link_tls *t = &s->tls;
    if (s->keep_alive_s < KEEP_ALIVE_MIN_S) {
        s->keep_alive_s = KEEP_ALIVE_MIN_S;
        report(host, s, AVOCET_LOG_WARNING,
               "keepalive_interval is too low; using 5 seconds");
    }
    if (idle_tls_option(s) != NULL) {
        report(host, s, AVOCET_LOG_WARNING,
               "the TLS options have no effect and the connection is not "
               "encrypted; set bridge_cafile, bridge_capath or "
               "bridge_tls_use_os_certs");
    }
    if (t->version != NULL && strcasecmp(t->version, "tlsv1.2") != 0 &&
        strcasecmp(t->version, "tlsv1.3") != 0) {
        report(host, s, AVOCET_LOG_WARNING,
               "bridge_tls_version must be tlsv1.2 or tlsv1.3; using TLS 1.2 "
               "or newer");
    }
    if (s->notification_topic != NULL &&
        topic_name_check(bytes_str(s->notification_topic)) != 0) {
        s->notify_local = s->notify_remote = false;
        report(host, s, AVOCET_LOG_WARNING,
               "notification_topic is not a valid topic name; the state is not "
               "published");
    }
}

/* ---- the whole */
static int read_all(struct settings *s, struct words *w,
                    const struct avocet_option *options, size_t count,
                    char *error, size_t error_size)
{
    struct link_tls *t = &s->tls;
    const struct option_row rows[] = {
        {"connection", .text = &s->written_name},
        /* These may be repeated, and are read later. */
        {"address", .text = &w->ignored},
        {"addresses", .text = &w->ignored},
        {"topic", .text = &w->ignored},
        {"local_clientid", .text = &s->local_client_id},
        {"local_cleansession", .flag = &s->local_clean},
        {"bridge_max_packet_size", .number = &s->packet_max, .max = UINT32_MAX,
         .unit = UNIT_BYTES},
        {"remote_clientid", .text = &s->client_id},
        {"clientid", .text = &s->client_id},
        {"remote_username", .text = &s->username},
        {"username", .text = &s->username},
        {"remote_password", .text = &s->password},
        {"password", .text = &s->password},
        {"cleansession", .flag = &s->clean},
        {"keepalive_interval", .number = &s->keep_alive_s, .max = 65535,
         .unit = UNIT_SECONDS},
        {"restart_timeout", .text = &w->restart},
        {"round_robin", .flag = &s->round_robin},
        {"try_private", .flag = &s->try_private},
        {"notifications", .flag = &w->notifications},
        {"notifications_local_only", .flag = &w->local_only},
        {"notification_topic", .text = &s->notification_topic},
        {"bridge_protocol_version", .text = &w->version},
        {"bridge_outgoing_retain", .flag = &s->outgoing_retain},
        {"bridge_cafile", .text = &t->cafile},
        {"bridge_capath", .text = &t->capath},
        {"bridge_tls_use_os_certs", .flag = &t->system_certs},
        {"bridge_certfile", .text = &t->certfile},
        {"bridge_keyfile", .text = &t->keyfile},
        {"bridge_insecure", .flag = &t->insecure},
        {"bridge_alpn", .text = &t->alpn},
        {"bridge_ciphers", .text = &t->ciphers},
        {"bridge_ciphers_tls1.3", .text = &t->ciphersuites},
        {"bridge_tls_version", .text = &t->version},
        {"bridge_identity", .text = &t->identity},
        {"bridge_psk", .text = &t->psk},
        {"bridge_bind_address", .text = &s->bind_address},
        {"bridge_require_ocsp", .flag = &t->require_ocsp},
        {"bridge_attempt_unsubscribe", .flag = &s->unsubscribes},
        {"bridge_receive_maximum", .number = &s->receive_max,
         .max = UINT16_MAX},
        /* These have no effect: broker/config/bridge.c warns about them. */
        {"start_type", .text = &w->ignored},
        {"idle_timeout", .text = &w->ignored},
        {"threshold", .text = &w->ignored},
        {"local_username", .text = &w->ignored},
        {"local_password", .text = &w->ignored},
        {"bridge_max_topic_alias", .text = &w->ignored},
        {"bridge_session_expiry_interval", .text = &w->ignored},
        {"bridge_reload_type", .text = &w->ignored},
        {"bridge_tcp_keepalive", .text = &w->ignored},
        {"bridge_tcp_user_timeout", .text = &w->ignored}};
    char prefix[48];
    (void)snprintf(prefix, sizeof prefix, "bridge %.32s", s->name);
    return options_take(rows, sizeof rows / sizeof rows[0], options, count,
                        prefix, error, error_size);
}

static int take_topics(struct settings *s, const struct avocet_option *options,
                       size_t count, char *error, size_t error_size)
{
    char why[208] = "at least one topic line is required";
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++) {
        if (strcmp(options[i].name, "topic") == 0) {
            rc = topics_add(&s->topics, options[i].value, why, sizeof why);
        }
    }
    if (rc != 0 || s->topics.count == 0) {
        (void)snprintf(error, error_size, "bridge %.32s: %s", s->name, why);
        return -1;
    }
    return 0;
}

static char *name_without_comment(const char *line)
{
    size_t size = 0; /* up to the end of the last word */
    for (const char *c = line; *c != '\0' && (c == line || *c != '#');
         c += strspn(c, " \t")) {
        c += strcspn(c, " \t");
        size = (size_t)(c - line);
    }
    return mem_strndup(line, size);
}

struct settings *settings_create(const struct avocet_host *host,
                                 const struct avocet_option *options,
                                 size_t count, char *error, size_t error_size)
{
    struct settings *s = mem_zalloc(1, sizeof *s);
    struct words w = {.notifications = true};
    s->name = name_without_comment(options[0].value);
    s->written_name = "";
    s->keep_alive_s = 60;
    s->try_private = true;
    s->unsubscribes = true;
    s->outgoing_retain = true;
    int rc = read_all(s, &w, options, count, error, error_size);
    s->notify_local = w.notifications;
    s->notify_remote = w.notifications && !w.local_only;
    s->has_tls = s->tls.cafile != NULL || s->tls.capath != NULL ||
                 s->tls.system_certs || s->tls.psk != NULL;
    if (!s->has_tls && (s->tls.certfile != NULL || s->tls.keyfile != NULL)) {
        s->has_tls = s->tls.system_certs = true;
    }
    const char *why = rc == 0 ? wrong(s, &w, options, count) : NULL;
    if (why != NULL) {
        (void)snprintf(error, error_size, "bridge %.32s: %s", s->name, why);
    } else if (rc == 0 && s->password != NULL && idle_tls_option(s) != NULL) {
        (void)snprintf(error, error_size,
                       "bridge %.32s: %s does not turn TLS on, so the password "
                       "would be sent in clear text; add bridge_cafile or "
                       "bridge_tls_use_os_certs true, or remove that option",
                       s->name, idle_tls_option(s));
        rc = -1;
    }
    if (rc != 0 || why != NULL ||
        take_topics(s, options, count, error, error_size) != 0) {
        settings_destroy(s);
        return NULL;
    }
    if (s->clean && !is_set(options, count, "local_cleansession")) {
        s->local_clean = true;
        report(host, s, AVOCET_LOG_NOTICE,
               "with cleansession true, messages are not queued while the "
               "bridge is "
               "disconnected; add local_cleansession false to queue them");
    }
    adjust(host, s);
    return s;
}

void settings_destroy(struct settings *s)
{
    if (s == NULL) {
        return;
    }
    for (size_t i = 0; i < s->address_count; i++) {
        mem_free(s->addresses[i].host);
        mem_free(s->addresses[i].port);
    }
    topics_close(&s->topics);
    mem_free(s->addresses);
    mem_free(s->name);
    mem_free(s);
}
