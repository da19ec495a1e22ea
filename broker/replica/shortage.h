/* Who may use what is left while a node is short of disk space or memory.
 *
 *                       full disks           little memory
 *   ordinary message    refused              refused
 *   result that frees   passes               passes
 *   any other result    down to its floor    1/64 of the limit
 *   payment             down to its floor    up to the limit
 *   persistent session  like a payment       refused, if it is new
 *   any other command   passes               passes
 *
 * cluster/disk_budget.h has the floors, also of the leader's own commands. The
 * limits of backlogs and tenants apply besides; tests/jobs/test_shortages.py
 * has one table for all of them. Pure. All sizes are in bytes. */
#ifndef BROKER_REPLICA_SHORTAGE_H
#define BROKER_REPLICA_SHORTAGE_H

#include "broker/state/backlog/result_footprint.h"
#include "broker/state/ground/message_class.h"
#include "cluster/disk_budget.h"

struct shortage_facts {
    bool lacks_disk, lacks_memory; /* at least one is set */
    uint64_t nodes;                /* that may admit messages; at least 1 */
    struct disk_budget disk;
    uint64_t stored, resident; /* the replicated state on disk and in memory */
    /* Of this node. */
    bool is_local; /* it lacks memory itself */
    uint64_t memory_used, memory_limit;
    uint64_t unapplied; /* what its messages in flight have drawn */
};

/* The memory that one node has granted. Zero it when the shortage ends. */
struct shortage_ledger {
    struct payment_account {
        uint64_t drawn;
        uint64_t stored, resident; /* at its first draw */
        bool is_open;
    } payments;
    struct result_account {
        bool is_open;
        uint64_t baseline; /* `resident` when the first result drew on it */
        uint64_t drawn;
        uint64_t paid; /* at most so much above `baseline` is of payments */
    } results;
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

#endif
