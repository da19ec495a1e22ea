/* Parses Mosquitto's persistence file, mosquitto.db, in format 5 (Mosquitto
 * 1.6) or 6 (Mosquitto 2), as a little-endian host writes it. This checks the
 * structure only; mosquitto_records.h checks the content. All views point into
 * the file. Pure. */
#ifndef ADMIN_IMPORT_MOSQUITTO_DB_H
#define ADMIN_IMPORT_MOSQUITTO_DB_H

#include "admin/import/report.h"
#include "broker/state/ground/command.h"

#define MOSQUITTO_DB_SIZE_MAX (UINT64_C(2) << 30) /* bytes */

struct mosquitto_message {
    uint64_t id;
    uint64_t expires_ms; /* UNIX time; 0: never */
    uint8_t qos;
    struct bytes topic, payload;
    struct bytes properties; /* in MQTT's encoding, with length; or empty */
};

struct mosquitto_client {
    struct bytes id, username;
    uint32_t expiry_s;
    uint64_t expires_ms; /* UNIX time; 0: not set */
};

/* A message in a client's queue. */
struct mosquitto_queued {
    struct bytes client_id;
    uint64_t message_id;
    uint8_t qos;
    bool retain;
    bool inbound;  /* QoS 2 from the client, waiting for its PUBREL */
    bool sent;     /* the client may have received it */
    bool received; /* QoS 2: the client has sent PUBREC */
    uint32_t subscription_id;
};

struct mosquitto_subscription {
    struct bytes client_id;
    struct command_filter filter;
};

#define MOSQUITTO_ARRAY(type)                                                  \
    struct {                                                                   \
        type *items;                                                           \
        size_t count, cap;                                                     \
    }

struct mosquitto_db {
    bool stopped; /* written at shutdown, not by a periodic save */
    MOSQUITTO_ARRAY(struct mosquitto_message) messages; /* sorted by ID */
    MOSQUITTO_ARRAY(struct mosquitto_client) clients;   /* sorted by ID */
    /* In the order of the file. */
    MOSQUITTO_ARRAY(struct mosquitto_queued) queued;
    MOSQUITTO_ARRAY(struct mosquitto_subscription) subscriptions;
    MOSQUITTO_ARRAY(uint64_t) retained; /* message IDs */
};

/* Returns false with the reason in the report. Close `out` either way. */
bool mosquitto_db_parse(struct mosquitto_db *out, struct bytes file,
                        struct report *report);
void mosquitto_db_close(struct mosquitto_db *db);

/* The order of db->clients, as for qsort(). */
int mosquitto_db_compare_ids(struct bytes a, struct bytes b);
/* NULL if there is none. */
const struct mosquitto_message *
mosquitto_db_message(const struct mosquitto_db *db, uint64_t id);
const struct mosquitto_client *
mosquitto_db_client(const struct mosquitto_db *db, struct bytes id);

#endif
