/* Turns a parsed mosquitto.db into import records, in the order in which they
 * must be applied. Pure. */
#ifndef ADMIN_IMPORT_MOSQUITTO_RECORDS_H
#define ADMIN_IMPORT_MOSQUITTO_RECORDS_H

#include "admin/import/mosquitto_db.h"
#include "broker/state/ground/import_record.h"

struct mosquitto_conversion {
    const struct mosquitto_db *db;
    uint64_t now_ms; /* UNIX time */
    /* Indexed like db->clients, and read after the sessions were flushed: the
     * outcome of each. Queues are emitted only for IMPORT_DONE, subscriptions
     * also for IMPORT_PRESENT. */
    const enum import_status *sessions;
    struct report *report; /* receives what cannot be converted */
    /* Receives each record with its number of targets or filters (otherwise 1).
     * The record is valid during the call. Returning false ends the run. */
    bool (*emit)(void *ctx, const struct import_record *record, size_t items);
    /* Called after the last record of each type. */
    bool (*flush)(void *ctx);
    void *ctx;
};

/* Returns false if a callback did. */
bool mosquitto_records(const struct mosquitto_conversion *conversion);

#endif
