/* The options and names of a listener. The configuration fills them in, and
 * workers read them. */
#ifndef BROKER_NET_OPTIONS_H
#define BROKER_NET_OPTIONS_H

#include "base/bytes.h"
#include "broker/session/options.h"
#include "broker/transport/tls.h"

enum listener_protocol { LISTENER_MQTT, LISTENER_WEBSOCKETS };

/* Texts are owned by the configuration, which outlives the workers. */
struct listener_options {
    char name[64];            /* "tcp:default", "ssl:8883", "ws:8083" …; for
                                 clients of one that came later both names:
                                 see listener_names_of() */
    char address[108];        /* IP literal or host, "" for any; with
                                 port 0 an absolute path: unix socket */
    uint16_t port;            /* 0: the kernel picks (tests) */
    uint32_t connections_max; /* 0: none */
    int fd;                   /* >= 0: inherited (socket activation), else -1 */
    bool shared;              /* another worker is bound to it already */
    bool dormant;             /* not bound before worker_wake_listener() */
    uint8_t protocol;         /* enum listener_protocol */
    uint8_t family;           /* socket_domain: 4, 6; 0: both */
    const char *interface;    /* bind_interface; NULL: all */
    /* PROXY protocol: a header of this version, 1 or 2, must come first; 0:
     * none is expected. */
    uint8_t proxy;
    bool proxy_requires_tls; /* proxy_protocol_v2_require_tls */
    bool proxy_identity;     /* use_identity_as_username from its TLV */
    const char *ws_path;     /* websockets_path; NULL: any path is taken */
    const char *ws_origins;  /* blank-separated; NULL: any origin */
    struct tls_settings tls; /* tls.enabled */
    struct session_listener policy;
    /* Connections of all workers, for connections_max; NULL: each worker
     * counts its own. Outlives the workers. */
    _Atomic uint32_t *connections;
};

/* "tcp:guests/tcp:default" is a listener that came later, and the one whose
 * settings and rights its clients have. Otherwise they are the same. */
struct listener_names {
    struct bytes own, like;
};
struct listener_names listener_names_of(struct bytes name);

#endif
