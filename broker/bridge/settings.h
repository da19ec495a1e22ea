/* What the configuration says of one bridge, in Mosquitto's words. */
#ifndef PLUGINS_BRIDGE_SETTINGS_H
#define PLUGINS_BRIDGE_SETTINGS_H

#include "broker/bridge/link.h"
#include "broker/bridge/topics.h"
#include "plugins/api/avocet_plugin.h"

#define ADDRESSES_MAX 8u

struct settings {
    const char *name;
    struct address {
        char *host, *port;
    } addresses[ADDRESSES_MAX];
    size_t address_count;
    bool round_robin;
    const char *client_id, *username, *password;
    char *own_client_id; /* where none is given */
    unsigned keep_alive_s;
    unsigned version; /* enum mqtt_version */
    bool try_private, clean, outgoing_retain;
    unsigned restart_min_ms, restart_max_ms;
    bool notifications;
    const char *notification_topic; /* NULL: Mosquitto's */
    bool has_tls;
    struct link_tls tls;
    struct topics topics;
};

/* Reads the options of one `connection` line, which is the first of them. NULL
 * with a sentence in error. */
struct settings *settings_create(const struct avocet_option *options,
                                 size_t count, char *error, size_t error_size);
void settings_destroy(struct settings *s); /* accepts NULL */

#endif
