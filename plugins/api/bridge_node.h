/* The private interface between the broker and the bridge plugin, which needs
 * the cluster's replicated state. It is not part of the plugin ABI and is not
 * installed.
 *
 * The cluster thread polls the plugin, so no thread of the plugin ever waits
 * for the broker. Owner: the cluster thread. */
#ifndef PLUGINS_API_BRIDGE_NODE_H
#define PLUGINS_API_BRIDGE_NODE_H

#include "base/bytes.h"
#include "plugins/api/avocet_plugin.h"
#include "plugins/api/bridge_port.h"

#define BRIDGE_POLL_SYMBOL "avocet_bridge_poll"
/* While this setting exists, no bridge connects to its remote broker. Only a
 * restore creates it, so it never has to stop a bridge that is running. */
#define BRIDGE_PAUSED_SETTING "bridges_paused"

/* Valid during one poll, as are the views that it returns. */
struct bridge_node {
    void *ctx;
    /* This node is the leader and its state is up to date. Only then may
     * store_setting() and publish_retained() be called. */
    bool leads;
    bool paused; /* by that setting, or because the cluster is frozen */

    struct bytes (*setting)(void *ctx, const char *name); /* empty: not set */
    bool (*has_session)(void *ctx, const char *client_id);
    /* Does the client's persistent session have this subscription? */
    bool (*is_subscribed)(void *ctx, const char *client_id, const char *filter);
    /* The client ID of the session that a bridge of this name has used. Empty
     * unless there is exactly one. */
    struct bytes (*session_of)(void *ctx, const char *name);
    /* Call once in each poll for each bridge. */
    void (*serve)(void *ctx, struct bridge_port *port);

    /* These propose a command. It is lost if leadership changes meanwhile. */
    void (*store_setting)(void *ctx, const char *name, const char *value);
    /* The topic may be under $SYS. */
    void (*publish_retained)(void *ctx, const char *topic, const char *payload);
};

/* Returns true if messages for all outgoing topics are being queued. */
typedef bool bridge_poll_fn(void *state, const struct bridge_node *node);
AVOCET_EXPORT bridge_poll_fn avocet_bridge_poll;

#endif
