#include "broker/bridge/settings.h"

#include "base/mem.h"
#include "broker/mqtt/packet.h"
#include "plugins/kit/options.h"

#include <stdio.h>

/* What is read before it is understood. */
struct words {
    struct option_list addresses, topics;
    const char *version, *restart, *start, *ignored, *bind, *ocsp;
    bool local_only, flag;
};

/* ---- values */
static bool take_address(struct settings *s, const char *text, size_t size)
{
    char *host = mem_strndup(text, size);
    char *colon = strrchr(host, ':');
    bool v6 = host[0] == '[';
    if (colon != NULL && (v6 ? colon[-1] == ']' : strchr(host, ':') == colon)) {
        *colon = '\0';
    } else {
        colon = NULL;
    }
    struct address *a = &s->addresses[s->address_count++];
    a->port =
        mem_strdup(colon != NULL ? colon + 1 : (s->has_tls ? "8883" : "1883"));
    size_t len = strlen(host);
    a->host = v6 && len > 2 ? mem_strndup(host + 1, len - 2) : mem_strdup(host);
    mem_free(host);
    return a->host[0] != '\0' && a->port[0] != '\0';
}

static bool take_addresses(struct settings *s, const struct option_list *lines)
{
    for (size_t i = 0; i < lines->count; i++) {
        const char *c = lines->v[i];
        while (*(c += strspn(c, " \t")) != '\0') {
            size_t size = strcspn(c, " \t");
            if (s->address_count == ADDRESSES_MAX ||
                !take_address(s, c, size)) {
                return false;
            }
            c += size;
        }
    }
    return s->address_count > 0;
}

/* "BASE CAP [STABLE]" or "CONSTANT", in seconds. */
static bool take_restart(struct settings *s, const char *text)
{
    unsigned base = 5;
    unsigned cap = 30;
    int n = text == NULL ? 2 : sscanf(text, "%u %u", &base, &cap);
    s->restart_min_ms = base * 1000;
    s->restart_max_ms = (n == 1 ? base : cap) * 1000;
    return n >= 1 && base >= 1 && base <= 3600 && cap <= 86400 &&
           (n == 1 || cap >= base);
}

static bool take_version(struct settings *s, const char *text)
{
    s->version = text == NULL || strcmp(text, "mqttv311") == 0 ? MQTT_3_1_1
                 : strcmp(text, "mqttv31") == 0                ? MQTT_3_1
                 : strcmp(text, "mqttv50") == 0                ? MQTT_5_0
                                                               : 0;
    return s->version != 0;
}

static const char *wrong(struct settings *s, const struct words *w)
{
    return s->name[0] == '\0'                  ? "connection wants a name"
           : !take_addresses(s, &w->addresses) ? "address wants HOST[:PORT]"
           : !take_restart(s, w->restart)      ? "restart_timeout wants "
                                                 "BASE CAP, in seconds"
           : !take_version(s, w->version)      ? "bridge_protocol_version "
                                                 "wants mqttv31, mqttv311 "
                                                 "or mqttv50"
           : w->bind != NULL                   ? "bridge_bind_address is not "
                                                 "supported"
           : w->ocsp != NULL && strcmp(w->ocsp, "true") == 0
               ? "bridge_require_ocsp is not supported"
           : w->topics.count == 0 ? "topic is needed"
           : (s->tls.identity == NULL) != (s->tls.psk == NULL)
               ? "bridge_identity and bridge_psk belong together"
               : NULL;
}

/* ---- the whole */
static int read_all(struct settings *s, struct words *w,
                    const struct avocet_option *options, size_t count,
                    char *error, size_t error_size)
{
    struct link_tls *t = &s->tls;
    const struct option_row rows[] = {
        {"connection", .text = &s->name},
        {"address", .list = &w->addresses},
        {"addresses", .list = &w->addresses},
        {"topic", .list = &w->topics},
        {"remote_clientid", .text = &s->client_id},
        {"clientid", .text = &s->client_id},
        {"remote_username", .text = &s->username},
        {"username", .text = &s->username},
        {"remote_password", .text = &s->password},
        {"password", .text = &s->password},
        {"cleansession", .flag = &s->clean},
        {"keepalive_interval", .number = &s->keep_alive_s, .min = 5,
         .max = 65535},
        {"restart_timeout", .text = &w->restart},
        {"round_robin", .flag = &s->round_robin},
        {"try_private", .flag = &s->try_private},
        {"notifications", .flag = &s->notifications},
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
        {"bridge_bind_address", .text = &w->bind},
        {"bridge_require_ocsp", .text = &w->ocsp},
        /* Connections begin with the node, and stay; what waits is limited as
         * that of any client. */
        {"start_type", .text = &w->ignored},
        {"idle_timeout", .text = &w->ignored},
        {"threshold", .text = &w->ignored},
        {"local_clientid", .text = &w->ignored},
        {"local_username", .text = &w->ignored},
        {"local_password", .text = &w->ignored},
        {"local_cleansession", .text = &w->ignored},
        {"bridge_attempt_unsubscribe", .text = &w->ignored},
        {"bridge_max_packet_size", .text = &w->ignored},
        {"bridge_max_topic_alias", .text = &w->ignored},
        {"bridge_receive_maximum", .text = &w->ignored},
        {"bridge_session_expiry_interval", .text = &w->ignored},
        {"bridge_reload_type", .text = &w->ignored},
        {"bridge_tcp_keepalive", .text = &w->ignored},
        {"bridge_tcp_user_timeout", .text = &w->ignored}};
    return options_take(rows, sizeof rows / sizeof rows[0], options, count,
                        "bridge", error, error_size);
}

static int take_topics(struct settings *s, const struct option_list *lines,
                       char *error, size_t error_size)
{
    char why[192];
    for (size_t i = 0; i < lines->count; i++) {
        if (topics_add(&s->topics, lines->v[i], why, sizeof why) != 0) {
            (void)snprintf(error, error_size, "bridge %.32s: %s", s->name, why);
            return -1;
        }
    }
    return 0;
}

struct settings *settings_create(const struct avocet_option *options,
                                 size_t count, char *error, size_t error_size)
{
    struct settings *s = mem_zalloc(1, sizeof *s);
    struct words w = {0};
    s->name = "";
    s->keep_alive_s = 60;
    s->try_private = true;
    s->notifications = true;
    s->outgoing_retain = true;
    int rc = read_all(s, &w, options, count, error, error_size);
    s->notifications = s->notifications && !w.local_only;
    s->has_tls = s->tls.cafile != NULL || s->tls.capath != NULL ||
                 s->tls.system_certs || s->tls.psk != NULL;
    const char *why = rc == 0 ? wrong(s, &w) : NULL;
    if (why != NULL) {
        (void)snprintf(error, error_size, "bridge %.32s: %s", s->name, why);
    }
    if (rc != 0 || why != NULL ||
        take_topics(s, &w.topics, error, error_size) != 0) {
        settings_destroy(s);
        return NULL;
    }
    if (s->client_id == NULL) {
        s->own_client_id = mem_printf("bridge.%s", s->name);
        s->client_id = s->own_client_id;
    }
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
    mem_free(s->own_client_id);
    mem_free(s);
}
