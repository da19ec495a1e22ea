/* STEP: what precedes and what follows the publishing of its message; see
 * broker/mqtt/step.h. Every decision rests on replicated state, never on this
 * node's subscribers. Private to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_STEP_H
#define BROKER_STATE_COMMANDS_STEP_H

#include "broker/mqtt/step.h"
#include "broker/state/model/events.h"

struct step_plan {
    uint64_t set;       /* the id of the job set that gets the job; 0: none */
    uint64_t delayed;   /* the id of the message to cancel; 0: none */
    bool job_is_shared; /* another consumer may still work on the job */
    struct bytes tag;   /* for its message; see history_step_tag() */
};

/* Checks the key and the conditions. If it returns false, the message must not
 * be published, and `result` says why. */
bool step_begin(struct machine *m, const struct command_publish *p,
                struct step_plan *plan, struct machine_result *result);
/* `result` is that of the message. Unless that was refused, this completes the
 * job, cancels the delayed message and stores the key. */
void step_end(struct machine *m, const struct command_publish *p,
              const struct step_plan *plan, struct machine_result *result);

/* Sets the refusal and its reason code. */
void step_refuse(struct machine_result *result, enum step_refusal refusal);

#endif
