/* The options of sessions. The configuration fills them in, and workers read
 * them. */
#ifndef BROKER_SESSION_OPTIONS_H
#define BROKER_SESSION_OPTIONS_H

#include "broker/limits/guesses.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Which sessions only their own user may open. */
enum session_owner {
    SESSION_OWNER_ANY,     /* none */
    SESSION_OWNER_USER,    /* all */
    SESSION_OWNER_CHECKED, /* see machine_forbids_open() */
};

/* Limits and policies, one copy per worker; replaced as a whole on reload. */
struct session_limits {
    uint32_t packet_size_max;    /* bytes, fixed header included */
    uint32_t connect_size_max;   /* before authentication */
    uint32_t message_size_max;   /* bytes of a PUBLISH's payload, 0: no limit
                                    (message_size_limit) */
    uint16_t receive_max;        /* inbound, announced to 5.0 */
    bool receive_max_lenient;    /* a client that exceeds it is counted, not
                                    closed (enforce_receive_maximum false) */
    bool receive_max_qos2_only;  /* enforce_receive_maximum is not set: a client
                                    that exceeds it at QoS 1 is paused */
    bool inflight_adaptive;      /* max_inflight_messages is not set: the window
                                    may grow beyond inflight_max */
    uint16_t inflight_max;       /* outbound default for 3.x clients and
                                    cap for 5.0 (max_inflight_messages) */
    uint64_t inflight_bytes_max; /* outbound, 0: none */
    uint32_t queued_max;         /* messages beyond the window, 0: none */
    uint64_t queued_bytes_max;   /* 0: the default, see overflow.h */
    size_t outbox_bytes_max;     /* QoS 0 is dropped beyond */
    uint16_t keep_alive_max;     /* s, 0: none */
    uint32_t session_expiry_max; /* s, 0xFFFFFFFF: none
                                    (persistent_client_expiration) */
    bool empty_client_id;        /* allow_zero_length_clientid */
    uint32_t subscriptions_max;  /* per client */
    uint32_t packet_filters_max; /* filters of one SUBSCRIBE, 0: no limit */
    uint16_t topic_levels_max;   /* of topics and filters, 0: no limit */
    uint16_t topic_length_max;   /* bytes, 0: no limit */
    unsigned connect_timeout_ms;
    /* Rates a second, 0: no limit. A client beyond its rate is not read until
     * it is within; a CONNECT beyond is refused (0x9F). */
    uint32_t client_messages_rate; /* PUBLISH packets of one client */
    uint64_t client_bytes_rate;    /* bytes of one client */
    uint32_t connect_rate;         /* CONNECTs of the node */
    uint32_t takeover_rate;        /* of one client id */
    struct guesses_limits guesses;
    /* Connections, 0: no limit. */
    uint32_t connections_max;         /* of the node */
    uint32_t address_connections_max; /* of one peer address */
    uint32_t unauthenticated_max;     /* not let in yet */
    bool log_connections;             /* connection_messages */
    bool system_publish; /* clients with the right may publish to $SYS */
    bool delayed_expiry_from_publish; /* delayed_expiry publish */
    bool refuse_without_quorum;       /* see apart.h */
    uint8_t session_owner;            /* enum session_owner */
    /* Texts a client may be given; empty: none. Owned by the configuration. */
    const char *response_information; /* prefix [MQTT-3.1.2-28] */
    const char *server_reference;     /* with 0x9C when the node is drained */
};

/* What a listener says of the clients that come through it. The array is shared
 * by all workers, and replaced on reload. */
#define SESSION_VERSION_BIT(v) (1u << (v)) /* of enum mqtt_version */
#define SESSION_VERSIONS_ALL                                                   \
    (SESSION_VERSION_BIT(3) | SESSION_VERSION_BIT(4) | SESSION_VERSION_BIT(5))
struct session_listener {
    bool anonymous;   /* may clients come without a user name */
    unsigned realm;   /* whose plugins decide: 0, or with
                         per_listener_settings the listener's own */
    uint8_t versions; /* accept_protocol_versions, SESSION_VERSION_BIT()s */
    uint8_t qos_max;
    bool retain_available;
    bool username_as_client_id;      /* use_username_as_clientid */
    bool refuse_empty_client_id;     /* though session_limits allows it */
    char client_id_prefix[64];       /* of assigned ids, "auto-" */
    char required_id_prefix[128];    /* clientid_prefixes; empty: none */
    uint16_t topic_alias_max;        /* inbound, announced */
    uint16_t topic_alias_broker_max; /* outbound, at most */
    uint32_t resend_interval_s;      /* 0: never; see flow/resend.h */
    const char *mount_point; /* before every topic of its clients; NULL: none;
                                owned by the configuration */
};

#endif
