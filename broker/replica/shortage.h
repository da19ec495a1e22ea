/* Who may use what is left while a node is short of disk space or memory.
 *
 *                       full disks                 little memory
 *   ordinary message    refused                    refused
 *   result that frees   passes                     passes
 *   any other result    1/8 of the reserve's rest  1/64 of the limit
 *   payment             until half of it is left   up to the limit
 *   due time-out        1/8 of the reserve         fires
 *   new dead letters    until half of it is left   pass
 *   persistent session  until half of it is left   refused, if it is new
 *   any other command   passes                     passes
 *
 * cluster/space.h sizes the reserve. The limits of backlogs and tenants apply
 * besides; tests/jobs/test_shortages.py has one table for all of them.
 * Pure. All sizes are in bytes. */
#ifndef BROKER_REPLICA_SHORTAGE_H
#define BROKER_REPLICA_SHORTAGE_H

#include "broker/state/backlog/result_footprint.h"
#include "broker/state/ground/message_class.h"

enum shortage_resource { SHORTAGE_DISK, SHORTAGE_MEMORY, SHORTAGE_RESOURCES };

struct shortage_facts {
    bool lacks[SHORTAGE_RESOURCES];      /* at least one is set */
    uint64_t stored[SHORTAGE_RESOURCES]; /* by the replicated state */
    bool is_local;  /* this node is short: of disk space, if any node is */
    uint64_t nodes; /* that may admit results; at least 1 */
    /* Of this node. */
    uint64_t disk_available, disk_reserve;
    uint64_t memory_used, memory_limit;
    uint64_t unapplied; /* what its messages in flight have drawn */
};

/* What one node has admitted. Zero it when the shortage ends. */
struct shortage_ledger {
    struct payment_account {
        uint64_t drawn;
        uint64_t baseline[SHORTAGE_RESOURCES]; /* `stored` at its first draw */
        bool is_open;
    } payments;
    struct result_account {
        bool is_open;
        uint64_t baseline; /* `stored` when the first result drew on it */
        uint64_t drawn;
        uint64_t paid; /* at most so much above `baseline` is of payments */
    } results[SHORTAGE_RESOURCES];
    /* The caller takes this, to keep track of `unapplied`. */
    uint64_t newly_drawn;
};

struct shortage_message {
    enum message_class kind; /* from message_class_of() */
    uint64_t size;
    const struct result_footprint *result; /* NULL unless it completes a job */
};

/* If it returns true, it has charged the message to the ledger. */
bool shortage_admits_message(struct shortage_ledger *ledger,
                             const struct shortage_facts *facts,
                             const struct shortage_message *message);
/* Call for each payment that is applied, whichever node has admitted it. */
void shortage_note_payment(struct shortage_ledger *ledger, uint64_t added);
/* For a new persistent session, which may be a consumer's. */
bool shortage_admits_session(const struct shortage_facts *facts);
/* By how much due time-outs may make the backlogs grow on full disks: through
 * heads, offline sessions, streams and the history. */
uint64_t shortage_timeout_allowance(uint64_t disk_reserve);

#endif
