/* A bundle is the JSON document that takes one host into a cluster. It holds
 * values only: the installer chooses all paths and options. Pure. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_BUNDLE_H
#define ADMIN_AVOCETCTL_DEPLOY_BUNDLE_H

#include "admin/avocetctl/certs.h"

#include <jansson.h>
#include <stdbool.h>

#define BUNDLE_PEER_PORT "7880"
#define BUNDLE_MQTT_PORT "8883"
#define BUNDLE_API_PORT  "18083"
#define BUNDLE_MQTT_USER "app"
#define BUNDLE_HOST_MAX                                                        \
    58U /* with the port, a cluster address has 63 bytes                       \
         */

/* The strings of both structs are borrowed. */
struct hosts {
    const char *by_id[CERTS_NODES_MAX + 1]; /* NULL: there is no such node */
};

struct bundle {
    unsigned id;
    struct hosts hosts;
    const char *ca, *certificate, *key; /* PEM */
    const char *admin_password, *mqtt_password;
};

/* A host name or an IP address, without a port or brackets. */
bool host_is_valid(const char *host);
/* "HOST:PORT", with brackets for IPv6. The caller frees it. */
char *host_address(const char *host, const char *port);

/* The node id of `host`, or 0. */
unsigned hosts_find(const struct hosts *hosts, const char *host);
unsigned hosts_count(const struct hosts *hosts);
json_t *hosts_encode(const struct hosts *hosts);
bool hosts_decode(struct hosts *out, json_t *object);

/* NULL if a string is not UTF-8. */
json_t *bundle_encode(const struct bundle *bundle);
bool bundle_decode(struct bundle *out, json_t *object);

#endif
