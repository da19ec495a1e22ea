/* The configuration of one bridge, in Mosquitto's options. Strings that are not
 * marked as owned point into the plugin's options. */
#ifndef PLUGINS_BRIDGE_SETTINGS_H
#define PLUGINS_BRIDGE_SETTINGS_H

#include "broker/bridge/link.h"
#include "broker/bridge/topics.h"
#include "plugins/api/avocet_plugin.h"

struct settings {
    char *name;               /* owned; without a trailing comment */
    const char *written_name; /* the whole rest of the connection line */
    struct address {
        char *host, *port;
    } * addresses; /* owned */
    size_t address_count, address_cap;
    const char *bind_address; /* NULL: any */
    bool round_robin;
    const char *client_id, *local_client_id; /* NULL: see identity.h */
    bool shares_client_id; /* with another bridge of this configuration */
    const char *username, *password;
    unsigned keep_alive_s;
    unsigned version;    /* enum mqtt_version */
    unsigned packet_max; /* bytes sent to the remote broker; 0: no limit */
    unsigned receive_max;  /* incoming messages in flight, with MQTT 5.0 */
    unsigned inflight_max; /* the node's max_inflight_messages; 0: not set */
    bool unsubscribes;     /* from incoming filters that were removed */
    /* All bridges of this configuration. The plugin sets these. */
    struct settings *const *siblings;
    size_t sibling_count;
    bool try_private, clean, local_clean, outgoing_retain;
    unsigned restart_min_ms, restart_max_ms;
    bool notify_local, notify_remote;
    const char *notification_topic; /* NULL: Mosquitto's */
    bool has_tls;
    struct link_tls tls;
    struct topics topics;
};

/* Reads the options of one `connection` line, which is the first of them, and
 * logs warnings through `host`. Returns NULL with a message in error. */
struct settings *settings_create(const struct avocet_host *host,
                                 const struct avocet_option *options,
                                 size_t count, char *error, size_t error_size);
void settings_destroy(struct settings *s); /* accepts NULL */

#endif
