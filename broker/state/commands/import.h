/* Applies import records (import_record.h) to the state machine.
 *
 * Existing state always wins: a retained topic keeps its message, and a session
 * that a client has connected to is not touched. An imported session counts as
 * complete once it has a subscription. Until then, importing it again starts it
 * over, so no message is queued twice. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_IMPORT_H
#define BROKER_STATE_COMMANDS_IMPORT_H

#include "broker/state/ground/import_record.h"
#include "broker/state/model/events.h"

/* What the cluster-wide limits leave; UINT64_MAX: no limit. */
struct import_capacity {
    uint64_t retained, retained_bytes, sessions;
};
struct import_capacity import_capacity(struct machine *m);

/* Predicts the outcome of a retained message or a session, ignoring limits. The
 * other records depend on earlier ones and are always IMPORT_DONE. */
enum import_status import_preview(struct machine *m,
                                  const struct import_record *r);

#endif
