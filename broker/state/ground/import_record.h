/* The records of COMMAND_IMPORT, which brings in the state of another broker.
 * avocetctl encodes them, the HTTP API validates them, and the state machine
 * applies them (import.c). Nothing is published to subscribers.
 *
 * A session is imported in three steps: IMPORT_SESSION, the IMPORT_QUEUED
 * records that name it, then IMPORT_SUBSCRIPTIONS. Requires machine
 * level IMPORT_LEVEL. Pure; decoded views point into the input. */
#ifndef BROKER_STATE_GROUND_IMPORT_RECORD_H
#define BROKER_STATE_GROUND_IMPORT_RECORD_H

#include "broker/state/ground/command.h"

#define IMPORT_BATCH_MAX   500u         /* records in one HTTP request */
#define IMPORT_ITEMS_MAX   500u         /* targets or filters in one record */
#define IMPORT_LIST_MAX    (256u << 10) /* bytes of those */
#define IMPORT_MESSAGE_MAX (15u << 20)  /* topic, properties and payload */

enum import_type {
    IMPORT_RETAINED = 1,  /* message */
    IMPORT_SESSION,       /* client_id and session */
    IMPORT_QUEUED,        /* message, and a list of struct import_target */
    IMPORT_SUBSCRIPTIONS, /* client_id, and a list of struct command_filter */
};

/* The outcome of a record. */
enum import_status {
    IMPORT_DONE,
    IMPORT_PRESENT, /* it is there already; the existing state is kept */
    IMPORT_IN_USE,  /* a client has connected with this client ID */
    IMPORT_FULL,    /* a cluster-wide limit is reached */
    IMPORT_INVALID,
};

/* As the HTTP API reports it: "done", "present", "in_use", ... */
const char *import_status_name(enum import_status status);

struct import_session {
    struct bytes username;
    uint32_t expiry_s;   /* above 0; UINT32_MAX: never */
    uint64_t expires_ms; /* UNIX time; 0: expiry_s after the import */
    /* Set by the node that proposes the record; 0: no limit. */
    uint32_t queue_max;
    uint64_t queue_bytes_max;
};

/* One queue that receives a message. */
struct import_target {
    struct bytes client_id;
    uint8_t qos; /* 1 or 2 */
    bool retain;
    uint32_t subscription_id; /* 0: none */
};

struct import_record {
    enum import_type type;
    struct bytes client_id;
    struct import_session session;
    struct message_parts message; /* expires_ms is UNIX time */
    struct bytes list;
};

void import_record_encode(struct buf *out, const struct import_record *r);
/* Returns false unless the record, with its list, is valid in every respect. */
bool import_record_decode(struct import_record *out, struct bytes encoded);

void import_target_put(struct buf *out, const struct import_target *t);
bool import_target_next(struct reader *r, struct import_target *out);

/* What message_size() will be; the limit on retained bytes counts this. */
static inline size_t import_message_size(const struct message_parts *m)
{
    return sizeof(struct message) + m->topic.len + m->properties.len +
           m->payload.len;
}

/* The checks of import_record_decode(), for a converter to apply per item. */
bool import_client_id_valid(struct bytes client_id);
bool import_message_valid(const struct message_parts *m);
/* A retained message must also have a payload and an ordinary topic. */
bool import_retained_valid(const struct message_parts *m);
/* Shared subscriptions cannot be imported. */
bool import_filter_valid(const struct command_filter *f);

#endif
