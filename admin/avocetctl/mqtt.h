/* A blocking MQTT 3.1.1 client for avocetctl bench: what it is told of, it
 * acknowledges. */
#ifndef ADMIN_AVOCETCTL_MQTT_H
#define ADMIN_AVOCETCTL_MQTT_H

#include "admin/avocetctl/socket.h"

struct client;
struct client_options {
    struct node_address to;
    const char *cafile;                   /* see node_socket_open() */
    const char *id, *username, *password; /* the latter two may be NULL */
    bool clean;
};

/* NULL with a sentence in error (SOCKET_ERROR_SIZE). */
struct client *client_open(const struct client_options *opt, char *error);
void client_close(struct client *c); /* with DISCONNECT; accepts NULL */
bool client_subscribe(struct client *c, const char *topic, uint8_t qos);
/* Sends `n` messages at once, not more than CLIENT_BATCH, and waits until the
 * node has taken them over. */
#define CLIENT_BATCH 100u
bool client_publish(struct client *c, const char *topic, struct bytes payload,
                    uint8_t qos, unsigned n);
/* Waits for `n` messages. Each of these is false when the node closed, or said
 * nothing for SOCKET_TIMEOUT_S. */
bool client_receive(struct client *c, uint8_t qos, unsigned n);

#endif
