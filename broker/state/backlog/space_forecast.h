/* Forecasts the losses from a shortage of space. Nothing here changes the
 * state. Sizes are in bytes. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_SPACE_FORECAST_H
#define BROKER_STATE_BACKLOG_SPACE_FORECAST_H

#include "broker/state/model/backlog_outlook.h"
#include "broker/state/model/events.h"

/* Backlogs, retained and delayed messages, ended names and keys. */
uint64_t space_stored_bytes(const struct machine *m);
/* The memory of sessions, heads, retained and delayed messages, and keys. */
uint64_t space_resident_bytes(const struct machine *m);

/* The consequences if queue_disk_max were `disk_max`, which is not 0. */
struct space_forecast {
    uint64_t letter_bytes;  /* deleted, at the latest as backlogs grow */
    uint64_t stream_bytes;  /* deleted at once */
    uint64_t history_bytes; /* likewise */
    bool skips;             /* some receivers could miss new messages */
    bool refuses;           /* publishers would be refused */
};
struct space_forecast space_forecast_at(const struct machine *m,
                                        uint64_t disk_max);

/* False if no session, group or stream has a risk. It visits only streams. */
bool space_may_have_risks(const struct machine *m);
/* A session that does not exist, or stores no messages, has no risk. */
struct backlog_outlook space_outlook_of_session(const struct machine *m,
                                                uint64_t session);
/* The group may be a stream's. */
struct backlog_outlook space_outlook_of_group(const struct machine *m,
                                              const struct group *g);

#endif
