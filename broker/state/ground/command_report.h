/* Reports of a connection's worker thread about its deliveries. They are
 * elements of the list in COMMAND_ACK, and are applied in order with the
 * acknowledgements. A report counts only while `conn` owns `session`. Repeating
 * or reordering reports does no harm.
 *
 * They need feature level 3. Workers do not know the level: below it, the
 * replica removes the reports before it proposes the command. */
#ifndef BROKER_STATE_GROUND_COMMAND_REPORT_H
#define BROKER_STATE_GROUND_COMMAND_REPORT_H

#include "base/bytes.h"
#include "broker/mqtt/share_job.h"

#include <stdbool.h>
#include <stdint.h>

/* A larger window or allowance is reduced to this. */
#define REPORT_ALLOWANCE_MAX 4096U

enum report_kind {
    /* The connection's `window`, `limit` and `allowance` for `member`, and
     * whether that membership is `stalled`. With member 0, `allowance` is how
     * many ordinary messages a persistent session may be handed. */
    REPORT_PACE,
    /* The assignments of `member` above `number` were never sent, and the
     * worker discards all others of `epoch` that arrive. They wait again
     * without using an attempt, and the member's epoch rises. */
    REPORT_RETURN,
    /* Assignment `number` of `member`, which is `job`, has timed out. The state
     * machine answers with EXCHANGE_REVOKE if the member still has it. */
    REPORT_TIMED_OUT,
    /* Access rules have changed since the session refused a job. */
    REPORT_RIGHTS,
    /* The client has reported a `failure` of assignment `number` of `member`,
     * which is `job`. The command's reason is 0x10 if that assignment has
     * ended. Workers send this only from feature level 4 on. */
    REPORT_FAILED,
    /* The client has extended a job after an UNSUBSCRIBE, which restarts
     * GROUP_LEAVE_MS for its leaving members. Also from feature level 4 on. */
    REPORT_EXTENDED,
};

/* Fields that the kind does not use are not encoded. */
struct command_report {
    enum report_kind kind;
    uint32_t epoch; /* RETURN: of the latest delivery or recall */
    uint64_t session, conn;
    uint64_t member; /* share_job.member */
    /* RETURN: the highest share_job.number that this connection has sent for
     * the member, in any epoch; 0: none. TIMED_OUT: that of the job. */
    uint64_t number;
    uint64_t job;    /* TIMED_OUT: share_job.id */
    uint64_t serial; /* PACE: from 1; rises with each one of the connection */
    uint32_t window; /* PACE: a member with fewer jobs is served first */
    /* PACE: the window, or more while silence has raised it. It is the
     * allowance in a group with a rate or max_inflight. */
    uint32_t limit;
    uint32_t allowance; /* PACE: reserved, sent and uncommitted jobs */
    /* PACE: true from when a reservation has waited for 500 ms until the
     * connection could send a job again, even if none is left by then. A
     * stalled member is assigned nothing, and RETURN does not clear the flag.
     */
    bool stalled;
    bool excused; /* TIMED_OUT: it waited behind a stuck job */
    struct job_failure
        failure; /* FAILED; a decoded error points into the list */
};

/* Appends one element to the list of a COMMAND_ACK. It counts as one range. */
void command_report_put(struct buf *out, const struct command_report *report);
/* Reads what follows the element's first byte. Bad input fails the reader. */
void command_report_take(struct reader *r, struct command_report *out);
/* The same, but returns the bytes that it has checked. */
struct bytes command_report_skip(struct reader *r);

/* An element of command_closed.sent. */
struct command_sent {
    uint64_t member;
    uint64_t number; /* as in RETURN */
};
void command_sent_put(struct buf *out, const struct command_sent *sent);
/* False at the end of the list, or if the reader fails. */
bool command_sent_next(struct reader *r, struct command_sent *out);
/* Checks and returns the rest of the reader as such a list. */
struct bytes command_sent_take(struct reader *r);

#endif
